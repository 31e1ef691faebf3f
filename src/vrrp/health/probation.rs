//! Delays preemption by a master whose probes have failed, so that a service in a crash loop does not bounce the VIP.
//!
//! The master still takes over at once from an Active that is unhealthy or gone.

use super::Health;
use crate::machine::Preempt;
use crate::time::Time;
use std::time::Duration;

/// Milliseconds of unbroken health after one failure.
const AFTER_ONE_MS: u32 = 10_000;
/// The same after another failure within [`REMEMBERED`].
const AFTER_MORE_MS: u32 = 120_000;
/// Twice kubelet's longest pause between two starts of a container.
const REMEMBERED: Duration = Duration::from_secs(600);

/// The recent failures of one router's probes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Probation {
    healthy: bool,
    /// The time of the last failure, and the delay that it causes in milliseconds.
    last: Option<(Time, u32)>,
}

impl Probation {
    /// Records the health at `now`. Probes that have not succeeded yet are no failure.
    pub fn record(&mut self, health: Health, now: Time) {
        let healthy = health == Health::Healthy;
        if self.healthy && !healthy {
            self.last = Some((now, if self.delay_ms(now).is_some() { AFTER_MORE_MS } else { AFTER_ONE_MS }));
        }
        self.healthy = healthy;
    }

    /// Returns the rule that applies at `now` in place of the `configured` one.
    pub fn preempt(&self, configured: Preempt, now: Time) -> Preempt {
        match (configured, self.delay_ms(now)) {
            (Preempt::AtOnce, Some(delay)) => Preempt::AfterMs(delay),
            (Preempt::AfterMs(own), Some(delay)) => Preempt::AfterMs(own.max(delay)),
            _ => configured,
        }
    }

    fn delay_ms(&self, now: Time) -> Option<u32> {
        self.last.filter(|(at, _)| now.since(*at) < REMEMBERED).map(|(_, delay)| delay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::from_nanos(seconds * 1_000_000_000)
    }

    #[test]
    fn each_failure_delays_preemption_until_it_is_ten_minutes_old() {
        let mut probation = Probation::default();
        for (second, health, expected) in [
            (0, Health::Unhealthy, Preempt::AtOnce),
            (1, Health::Healthy, Preempt::AtOnce),
            (2, Health::Unhealthy, Preempt::AfterMs(10_000)),
            (3, Health::Unhealthy, Preempt::AfterMs(10_000)),
            (4, Health::Healthy, Preempt::AfterMs(10_000)),
            (5, Health::Unhealthy, Preempt::AfterMs(120_000)),
            (604, Health::Healthy, Preempt::AfterMs(120_000)),
            (605, Health::Healthy, Preempt::AtOnce),
            (606, Health::Unhealthy, Preempt::AfterMs(10_000)),
        ] {
            probation.record(health, at(second));
            assert_eq!(probation.preempt(Preempt::AtOnce, at(second)), expected, "{second}");
        }
        assert_eq!(probation.preempt(Preempt::Never, at(606)), Preempt::Never);
        assert_eq!(probation.preempt(Preempt::AfterMs(30_000), at(606)), Preempt::AfterMs(30_000));
    }
}
