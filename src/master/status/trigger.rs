//! Decides when a change in the cluster starts a reconcile run, so that the status file and the metrics follow. Pure.

use super::live::UNITS;
use quorate_base::ident::NodeName;
use quorate_system::systemd::{Unit, UnitSeen, UnitState};
use quorate_vrrp::machine::VoteView;
use quorate_vrrp::state::ObservedState;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// The number of runs that may start without a pause: enough for a loss, an election and a return.
const BURST: u32 = 6;
/// The time between runs once the burst is used up, as with a flapping peer.
const SPACING: Duration = Duration::from_secs(10);

/// The facts whose change starts a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Signs {
    /// The members that answer, each with the leader that it knows.
    leaders: BTreeMap<NodeName, Option<u64>>,
    /// The number of transitions, the Active and the voters of each virtual router.
    routers: Vec<(u64, Option<IpAddr>, Option<VoteView>)>,
    /// The number of probes that fail. A run tells the others of a failure, so another must tell them of its end.
    failing_probes: usize,
    /// True while a router hears a later incarnation.
    hears_successor: bool,
}

impl Signs {
    /// Returns the signs in the members' answers and the VRRP daemon's state.
    pub fn new(leaders: BTreeMap<NodeName, Option<u64>>, vrrp: &ObservedState) -> Self {
        let ObservedState::Present(state) = vrrp else { return Self { leaders, ..Self::default() } };
        let routers =
            state.routers.iter().map(|router| (router.transitions, router.active, router.vote.clone())).collect();
        let hears_successor = state.routers.iter().any(|router| router.hears_successor);
        Self { leaders, routers, failing_probes: state.unhealthy.len(), hears_successor }
    }
}

/// The changes that no run has followed yet, and the limit on runs. Times count from any fixed start.
#[derive(Debug, Default)]
pub struct Trigger {
    last: Signs,
    has_changed: bool,
    /// The time at which the whole burst is available again.
    rested_at: Duration,
    /// The time since which a due run waits for one that is under way.
    postponed_at: Option<Duration>,
}

impl Trigger {
    /// Takes the newest signs and returns whether a run is due. It stays due until [`Trigger::settle`].
    pub fn is_due(&mut self, signs: Signs, now: Duration) -> bool {
        self.has_changed |= signs != self.last;
        self.last = signs;
        self.has_changed && self.rested_at < now + SPACING * BURST
    }

    /// Notes that a run is still under way, and returns the pause before the next look. It grows with the wait, because
    /// each look slows a busy host down further.
    pub fn postpone(&mut self, now: Duration) -> Duration {
        (now.saturating_sub(*self.postponed_at.get_or_insert(now)) / 4).min(SPACING)
    }

    /// Notes that the changes so far are dealt with.
    pub fn settle(&mut self, now: Duration) {
        (self.has_changed, self.postponed_at) = (false, None);
        self.rested_at = self.rested_at.max(now) + SPACING;
    }
}

/// Returns whether one of [`UNITS`] is stopped on purpose. A run would undo that sooner than the administrator expects.
pub fn is_paused(units: &[UnitSeen], in_maintenance: bool) -> bool {
    // Maintenance stops the VRRP daemon, and a run leaves it stopped.
    let counts = |name: &str| UNITS.contains(&name) && !(in_maintenance && name == Unit::Vrrpd.name());
    units.iter().any(|seen| counts(&seen.unit) && matches!(seen.state, UnitState::Inactive | UnitState::Missing))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_system::systemd::TIMER;

    fn answering(members: &[&str]) -> Signs {
        Signs::new(members.iter().map(|name| (name.parse().unwrap(), Some(1))).collect(), &ObservedState::Absent)
    }

    #[test]
    fn a_change_stays_due_until_it_is_settled_even_if_it_is_undone() {
        let (mut trigger, now) = (Trigger::default(), Duration::ZERO);
        assert!(trigger.is_due(answering(&["m1", "m2"]), now));
        trigger.settle(now);
        assert!(!trigger.is_due(answering(&["m1", "m2"]), now));
        assert!(trigger.is_due(answering(&["m1"]), now));
        assert!(trigger.is_due(answering(&["m1", "m2"]), now), "a run under way may have seen the loss");
    }

    #[test]
    fn the_pause_grows_during_a_long_run_and_begins_anew_with_the_next() {
        let mut trigger = Trigger::default();
        let pauses = [100, 108, 700].map(|second| trigger.postpone(Duration::from_secs(second)).as_secs());
        assert_eq!(pauses, [0, 2, 10]);
        trigger.settle(Duration::from_secs(710));
        assert_eq!(trigger.postpone(Duration::from_secs(711)), Duration::ZERO);
    }

    #[test]
    fn a_flapping_peer_starts_a_limited_number_of_runs_and_its_last_change_is_followed() {
        let (mut trigger, mut starts) = (Trigger::default(), Vec::new());
        for second in 0..700 {
            let signs = answering(if second < 595 && second % 2 == 0 { &["m1"] } else { &["m1", "m2"] });
            if trigger.is_due(signs, Duration::from_secs(second)) {
                trigger.settle(Duration::from_secs(second));
                starts.push(second);
            }
        }
        assert_eq!(starts[..9], [0, 1, 2, 3, 4, 5, 6, 11, 21]);
        assert_eq!((starts.len(), starts.last()), (67, Some(&601)));
    }

    #[test]
    fn a_stopped_unit_pauses_the_trigger_and_a_crashed_one_does_not() {
        let crashed = UnitState::Failed { result: "signal".into(), status: None };
        let table = [
            (TIMER, UnitState::Inactive, true, true),
            (Unit::Etcd.name(), UnitState::Inactive, false, true),
            (Unit::Etcd.name(), crashed, false, false),
            (Unit::Vrrpd.name(), UnitState::Inactive, false, true),
            (Unit::Vrrpd.name(), UnitState::Inactive, true, false),
        ];
        for (unit, state, in_maintenance, expected) in table {
            let seen = [UnitSeen { unit: unit.into(), state, since: None }];
            assert_eq!(is_paused(&seen, in_maintenance), expected, "{seen:?} {in_maintenance}");
        }
    }
}
