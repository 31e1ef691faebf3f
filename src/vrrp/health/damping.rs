//! Keeps the VIP from going round the masters when its clients overload whichever API server has them.
//!
//! A master that took the VIP from an unhealthy one, and then is slow itself, shows that the move did not help. It keeps
//! the VIP for a while. A dead or frozen server still loses it at once.

use super::{Health, ProbeTable};
use crate::machine::Reason;
use crate::time::Time;
use std::time::Duration;

/// The time after such a takeover in which slowness does not count: enough for all clients to list and watch again.
pub const HELD_FOR: Duration = Duration::from_secs(60);

/// The damping of one router.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Damping {
    /// The time of the takeover for health, until the next transition or failure.
    since: Option<Time>,
    holds: bool,
}

impl Damping {
    /// Records a transition of the router.
    pub fn moved(&mut self, why: Reason, now: Time) {
        self.since = (why == Reason::ActiveUnhealthy).then_some(now);
    }

    /// Returns the health that the router advertises.
    pub fn health(&mut self, probes: &ProbeTable, now: Time) -> Health {
        let fails = probes.health() == Health::Unhealthy;
        self.since = self.since.filter(|since| now.since(*since) < HELD_FOR && (!fails || probes.is_only_slow()));
        self.holds = fails && self.since.is_some();
        if self.holds { Health::Healthy } else { probes.health() }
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
    fn only_slowness_soon_after_a_takeover_for_health_is_hidden() {
        let at = |seconds: u64| Time::from_nanos(seconds * 1_000_000_000);
        for (why, steps, expected) in [
            (Reason::ActiveUnhealthy, &[(9, "++ssss"), (59, "++ssss--")][..], Health::Healthy),
            (Reason::ActiveUnhealthy, &[(9, "++ssss"), (60, "++ssss")], Health::Unhealthy),
            (Reason::ActiveUnhealthy, &[(9, "++ssssf")], Health::Unhealthy),
            (Reason::ActiveUnhealthy, &[(9, "++ssssr")], Health::Unhealthy),
            (Reason::ActiveUnhealthy, &[(9, "++---")], Health::Unhealthy),
            (Reason::ActiveUnhealthy, &[(9, "++x"), (20, "++xs")], Health::Unhealthy),
            (Reason::Resignation, &[(9, "++ssss")], Health::Unhealthy),
        ] {
            let mut damping = Damping::default();
            damping.moved(why, at(0));
            let all: Vec<_> =
                steps.iter().map(|(second, attempts)| damping.health(&table_after(attempts), at(*second))).collect();
            assert_eq!(all.last(), Some(&expected), "{why:?} {steps:?}");
        }
    }
}
