//! Tells whether the host had processor time to spare, so that a server that wanted to run did run.

use std::time::Duration;

/// The unit of `/proc/stat` on x86-64 and arm64.
const TICK_MS: u64 = 10;

/// The time of all processors since boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Times {
    idle: Duration,
    /// Waiting for a disk, as a page fault does, or stolen by the hypervisor.
    withheld: Duration,
}

impl Times {
    /// Reads them, if the kernel shows them.
    pub(super) fn read() -> Option<Self> {
        Self::parse(&std::fs::read_to_string("/proc/stat").ok()?)
    }

    fn parse(stat: &str) -> Option<Self> {
        let columns = stat.lines().next()?.strip_prefix("cpu ")?.split_whitespace();
        let ticks = columns.map(|it| it.parse().ok()).collect::<Option<Vec<u64>>>()?;
        let &[_user, _nice, _system, idle, iowait, _irq, _softirq, steal, ..] = ticks.as_slice() else { return None };
        let time = |ticks: u64| Duration::from_millis(ticks.saturating_mul(TICK_MS));
        Some(Self { idle: time(idle), withheld: time(iowait.saturating_add(steal)) })
    }

    /// Returns whether less than half a processor was idle in the `time` since `before`.
    pub(super) fn was_saturated(self, before: Self, time: Duration) -> bool {
        self.idle.saturating_sub(before.idle) < time / 2
    }

    /// Returns whether half a processor was idle in the `time` since `before`, and little was withheld.
    pub(super) fn had_spare_time(self, before: Self, time: Duration) -> bool {
        !self.was_saturated(before, time) && self.withheld.saturating_sub(before.withheld) <= time / 3
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_has_no_spare_time_if_it_is_busy_waits_for_its_disk_or_is_stolen_from() {
        let before = Times::parse("cpu  900 0 90 5000 70 0 0 30 0 0\ncpu0 1 2 3 4 5 6 7 8 9 10\n").unwrap();
        for (after, expected) in [
            ("cpu  903 0 90 5015 71 0 0 31 0 0", true),
            ("cpu  918 0 90 5002 70 0 0 30 0 0", false),
            ("cpu  900 0 90 5011 79 0 0 30 0 0", false),
            ("cpu  900 0 90 5011 70 0 0 39 0 0", false),
        ] {
            assert_eq!(
                Times::parse(after).unwrap().had_spare_time(before, Duration::from_millis(100)),
                expected,
                "{after}"
            );
        }
        assert_eq!([Times::parse(""), Times::parse("cpu  1 2 3")], [None; 2]);
        assert!(Times::read().is_some());
    }
}
