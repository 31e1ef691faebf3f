//! Checks that etcd starts in an image on trial.

use crate::status::{EtcdStatus, Status};
use anyhow::{Result, ensure};
use quorate_base::code::Code;
use quorate_base::paths::Paths;
use quorate_etcd::capacity::ROOM_MIB;
use quorate_etcd::local::storage;
use quorate_system::systemd::bus::Bus;
use quorate_system::systemd::{Unit, UnitSeen, UnitState};
use std::time::Duration;

/// A member that is active from one look to the next has started.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Two minutes, after the run at boot has waited for the member too.
const LOOKS: usize = 24;
/// One restart changes the unit up to twice.
const CRASH_LOOP_CHANGES: usize = 3;

/// The reasons outside the image for a member that does not run.
#[derive(Debug, Clone, Copy, Default)]
struct Excuses {
    /// No rollout asked for this boot, so the member may not have run before it.
    may_be_stopped: bool,
    /// Its peers are no quorum, or refuse it.
    lacks_peers: bool,
    /// Its disk is full.
    is_full: bool,
}

/// Returns whether the other masters explain a member that does not start. A single master has none to blame.
fn lacks_peers(is_quorum_lost: bool, masters: usize, warnings: &[Code]) -> bool {
    warnings.contains(&Code::EtcdUnknown) || (is_quorum_lost && masters > 1)
}

/// Returns whether the image passes after these looks at etcd's unit; none while that needs another look.
fn passes(looks: &[UnitSeen], excuses: Excuses) -> Option<bool> {
    let (last, earlier) = looks.split_last()?;
    let changes = looks.windows(2).filter(|pair| pair[0] != pair[1]).count();
    match last.state {
        _ if excuses.is_full => Some(true),
        UnitState::Active if earlier.last() == Some(last) => Some(true),
        UnitState::Inactive if excuses.may_be_stopped => Some(true),
        UnitState::Failed { .. } | UnitState::Missing => Some(false),
        _ if looks.len() < LOOKS => None,
        _ => Some(excuses.lacks_peers && changes < CRASH_LOOP_CHANGES),
    }
}

/// Watches the member after the run that ended with `status`. A rollout reboots only a master whose member works.
pub async fn check(paths: &Paths, status: &Status, is_rollout: bool) -> Result<()> {
    if status.host.is_none() || (status.etcd == EtcdStatus::Unformed && !is_rollout) {
        return Ok(());
    }
    let warnings: Vec<_> = status.warnings.iter().map(|warning| warning.code).collect();
    let lacks_peers = lacks_peers(matches!(status.etcd, EtcdStatus::NoQuorum { .. }), status.masters.len(), &warnings);
    let is_full = storage::free_mib(paths).is_some_and(|free| free < ROOM_MIB);
    let excuses = Excuses { may_be_stopped: !is_rollout, lacks_peers, is_full };
    let (bus, mut looks) = (Bus::connect().await?, Vec::new());
    loop {
        looks.push(bus.look(Unit::Etcd.name()).await);
        if let Some(has_passed) = passes(&looks, excuses) {
            ensure!(has_passed, "etcd does not start; see 'journalctl -u quorate-etcd'");
            return Ok(());
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the verdict on a unit that is in `state` at each look, and has restarted before so many of them.
    fn verdict(state: &UnitState, restarts: i64, excuses: Excuses) -> bool {
        let since = |look: i64| jiff::Timestamp::from_second(look.min(restarts)).ok();
        let looks: Vec<_> = (0..)
            .map(|look| UnitSeen { unit: String::new(), state: state.clone(), since: since(look) })
            .take(LOOKS)
            .collect();
        (1..=LOOKS).find_map(|count| passes(&looks[..count], excuses)).unwrap()
    }

    #[test]
    fn peers_that_refuse_a_member_or_have_no_quorum_excuse_it() {
        assert!(lacks_peers(false, 3, &[Code::EtcdUnknown]) && lacks_peers(true, 3, &[]));
        assert!(!lacks_peers(false, 3, &[Code::NoSpare]) && !lacks_peers(true, 1, &[]));
    }

    #[test]
    fn a_member_that_does_not_run_fails_the_image_unless_something_else_explains_it() {
        let none = Excuses::default();
        let excuses = [none, Excuses { lacks_peers: true, ..none }, Excuses { may_be_stopped: true, ..none }];
        for (state, restarts, expected) in [
            (UnitState::Active, 1, [true; 3]),
            (UnitState::Active, 99, [false; 3]),
            (UnitState::Changing, 4, [false; 3]),
            (UnitState::Failed { result: "exit-code".into(), status: Some(1) }, 0, [false; 3]),
            (UnitState::Changing, 1, [false, true, false]),
            (UnitState::Inactive, 0, [false, true, true]),
        ] {
            assert_eq!(excuses.map(|it| verdict(&state, restarts, it)), expected, "{state:?}, {restarts} restarts");
            assert!(verdict(&state, restarts, Excuses { is_full: true, ..none }));
        }
    }
}
