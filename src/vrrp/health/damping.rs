//! Keeps the VIP on a slow API server while a move would not help.
//!
//! After every takeover, all clients reconnect to one server. A second move would only repeat that load elsewhere. A
//! dead or frozen server still loses the VIP at once.

use super::{Health, ProbeTable};
use crate::machine::State;
use crate::time::Time;
use std::time::Duration;

/// The time after a takeover in which slowness does not count: enough for all clients to list and watch again.
pub const HELD_FOR: Duration = Duration::from_secs(60);

/// The time that an API server gets to recover after etcd has.
const RECOVERS_WITHIN: Duration = Duration::from_secs(10);

/// The damping of one router.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Damping {
    /// Slowness does not count before this time.
    until: Time,
    /// True when the router advertises good health. Damping prolongs that, and never restores it.
    is_healthy: bool,
    holds: bool,
}

impl Damping {
    /// Records a transition of the router.
    pub fn moved(&mut self, to: State, now: Time) {
        self.until = if to == State::Active { now.after(HELD_FOR) } else { now };
    }

    /// Records that no peer's etcd member answers in time. The first API server to recover from that is no better.
    pub fn shared_stall(&mut self, now: Time) {
        self.until = self.until.max(now.after(RECOVERS_WITHIN));
    }

    /// Returns the health that the router advertises.
    pub fn health(&mut self, probes: &ProbeTable, now: Time) -> Health {
        let fails = probes.health() == Health::Unhealthy;
        self.holds = fails && self.is_healthy && probes.is_only_slow() && now < self.until;
        self.is_healthy = self.holds || !fails;
        if self.is_healthy { Health::Healthy } else { Health::Unhealthy }
    }

    /// Returns whether the last answer of [`Self::health`] hid a failure.
    pub fn holds(&self) -> bool {
        self.holds
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::table_after;
    use super::*;

    #[test]
    fn only_slowness_soon_after_a_takeover_is_hidden() {
        let at = |seconds: u64| Time::from_nanos(seconds * 1_000_000_000);
        for (to, steps, expected) in [
            (State::Active, &[(9, "++ssss"), (59, "++ssss--")][..], Health::Healthy),
            (State::Active, &[(9, "++ssst")], Health::Healthy),
            (State::Active, &[(9, "++ssss"), (60, "++ssss")], Health::Unhealthy),
            (State::Active, &[(9, "++ssssf")], Health::Unhealthy),
            (State::Active, &[(9, "++ssssr")], Health::Unhealthy),
            (State::Active, &[(9, "++---")], Health::Unhealthy),
            (State::Active, &[(9, "++tt")], Health::Unhealthy),
            (State::Active, &[(9, "++x"), (20, "++xs")], Health::Unhealthy),
            (State::Active, &[(9, "++x"), (10, "++x++"), (20, "++x++ssss")], Health::Healthy),
            (State::Backup, &[(9, "++ssss")], Health::Unhealthy),
        ] {
            let mut damping = Damping::default();
            damping.health(&table_after("++"), at(0));
            damping.moved(to, at(0));
            let all: Vec<_> =
                steps.iter().map(|(second, attempts)| damping.health(&table_after(attempts), at(*second))).collect();
            assert_eq!(all.last(), Some(&expected), "{to:?} {steps:?}");
        }
    }
}
