//! Keeps the VIP on a slow API server while a move would not help.
//!
//! After every takeover, all clients reconnect to one server. A second move would only repeat that load elsewhere. A
//! dead or frozen server still loses the VIP at once.

use super::{Health, ProbeTable, STALL};
use crate::machine::{PeerQuorum, State};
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
    /// Since this time, only this master's etcd member answers no read, as with a hung disk. No move causes that.
    lags_since: Option<Time>,
}

impl Damping {
    /// Records a transition of the router.
    pub fn moved(&mut self, to: State, now: Time) {
        self.until = if to == State::Active { now.after(HELD_FOR) } else { now };
        self.lags_since = None;
    }

    /// Records that the holder is saturated. The time starts anew only after its probes have passed again.
    pub fn saturated(&mut self, now: Time) {
        if !self.holds {
            self.until = now.after(HELD_FOR);
        }
    }

    /// Records whether the holder's etcd member `reads` with quorum, and what the peers say of theirs.
    pub fn etcd(&mut self, reads: bool, peers: PeerQuorum, now: Time) {
        let is_shared = matches!(peers, PeerQuorum::Lost | PeerQuorum::Slow);
        self.lags_since = (!reads && !is_shared).then(|| self.lags_since.unwrap_or(now));
        // The first API server to recover from a stall of all members is no better than this one.
        if !reads && is_shared {
            self.until = self.until.max(now.after(RECOVERS_WITHIN));
        }
    }

    /// Returns the health that the router advertises.
    pub fn health(&mut self, probes: &ProbeTable, now: Time) -> Health {
        let fails = probes.health() == Health::Unhealthy;
        let lags = self.lags_since.is_some_and(|since| now.since(since) >= STALL);
        self.holds = fails && !lags && self.is_healthy && probes.is_only_slow() && now < self.until;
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
    fn a_saturated_holder_gets_one_minute_to_pass_its_probes_again() {
        let mut damping = Damping::default();
        let healths = [(99, "++s"), (100, "++ssss"), (159, "++ssss"), (160, "++ssss"), (161, "++ssss")].map(|step| {
            let now = Time::from_nanos(step.0 * 1_000_000_000);
            damping.saturated(now);
            damping.health(&table_after(step.1), now) == Health::Healthy
        });
        assert_eq!(healths, [true, true, true, false, false]);
    }

    #[test]
    fn a_stall_of_etcd_is_hidden_only_if_the_peers_share_it() {
        let at = |seconds: u64| Time::from_nanos(seconds * 1_000_000_000);
        for (second, reads, peers, expected) in [
            (10, false, PeerQuorum::Present, Health::Unhealthy),
            (10, false, PeerQuorum::Unknown, Health::Unhealthy),
            (10, true, PeerQuorum::Present, Health::Healthy),
            (99, false, PeerQuorum::Slow, Health::Healthy),
            (99, false, PeerQuorum::Lost, Health::Healthy),
            (99, true, PeerQuorum::Slow, Health::Unhealthy),
        ] {
            let mut damping = Damping::default();
            damping.health(&table_after("++"), at(0));
            damping.moved(State::Active, at(0));
            damping.etcd(reads, peers, at(second));
            assert_eq!(damping.health(&table_after("++ssss"), at(second + 6)), expected, "{second} {reads} {peers:?}");
        }
    }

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
