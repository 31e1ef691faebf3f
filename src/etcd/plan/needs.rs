//! The facts beyond this host that a plan needs, beside the rows that use them. The driver asks for that and for
//! nothing else: each question costs the time that dead or starting masters take not to answer.
//!
//! `tests/needs.rs` holds it against the rows: a fact that is not asked for never changes what is decided.

use super::{replaced, unfit};
use crate::cluster::MemberList;
use crate::cluster::compare::Comparison;
use crate::cluster::fit::{Fit, fit, own};
use crate::marker::{Marker, MarkerState};
use crate::recovery::plan::superseded;
use crate::upkeep::{defragment, restart};
use crate::{DataDirectory, Desired, Local, Observed, Role, arbiter};
use quorate_model::manifest::EtcdPhase;
use quorate_system::systemd::UnitState;

/// Returns whether the other masters' ports and lists can change what is done here. Not while this host's member reads
/// with quorum; and an existing data directory is started without them, as is a start that all have agreed to.
pub fn others(desired: &Desired, seen: &Observed) -> bool {
    if seen.view.is_some() {
        return false;
    }
    if desired.is_leaving() || given_up(desired, &seen.held) || unfit(desired, seen).is_some() {
        return true;
    }
    match (&seen.data, &seen.held, &seen.unit) {
        (DataDirectory::HasWal, MarkerState::Nothing | MarkerState::Unknown { .. }, _) => true,
        (DataDirectory::HasWal, _, UnitState::Inactive) => false,
        // A member that was removed while it was away may hang in its start for ever (E16); one that is being formed
        // is waited for.
        (DataDirectory::HasWal, MarkerState::Marker(Marker::Executed { .. }), UnitState::Changing) => false,
        (DataDirectory::Absent | DataDirectory::Empty, MarkerState::Marker(Marker::Committed { round }), _) => {
            !(desired.phase == EtcdPhase::Genesis && round.fits(&desired.cluster, &desired.members))
        }
        _ => true,
    }
}

/// Returns the cluster of this master's data, if a peer that runs its successor would change the plan. That is so
/// even with a quorum, unless the own member's view already ends the membership.
pub fn successor_of(desired: &Desired, seen: &Observed) -> Option<u64> {
    let MarkerState::Marker(marker) = &seen.held else { return None };
    seen.data_cluster().filter(|_| superseded(desired, seen, Some(marker)).is_none())
}

/// Returns whether the manifest asks for a recovery or one is under way, or this master's data may be that of a cluster
/// which was given up: then the time and this host's own peer port are needed.
pub fn given_up(desired: &Desired, held: &MarkerState) -> bool {
    match (&desired.phase, held) {
        (EtcdPhase::Recovery(_), _) | (_, MarkerState::Marker(Marker::Recovering { .. })) => true,
        // Which cluster it is of, only its own port tells.
        (EtcdPhase::Formed { .. }, MarkerState::Marker(Marker::Executed { .. })) => true,
        (
            EtcdPhase::Formed { cluster_id },
            MarkerState::Marker(Marker::Formed { etcd, .. } | Marker::Joining { etcd, .. }),
        ) => cluster_id != etcd,
        _ => false,
    }
}

/// Returns whether the members' data is compared once more: the daily comparison, `noted`, found this master's to
/// differ.
pub fn hashes(desired: &Desired, seen: &Observed, noted: Option<&Comparison>) -> bool {
    seen.unit == UnitState::Active
        && matches!(seen.held, MarkerState::Marker(Marker::Formed { .. }))
        && noted.is_some_and(|noted| replaced::is_odd(noted, desired))
}

/// Returns whether a change of the member list is at stake: it differs from the manifest, or this master may have to
/// change it to get in. Then every listed member says how it is, how far, and of which version.
pub fn members(desired: &Desired, seen: &Observed, view: &MemberList) -> bool {
    seen.data != DataDirectory::HasWal
        || arbiter::leads(desired, view)
        || restart::is_due(desired, seen)
        || defragment::is_due(desired, seen)
        || matches!(&seen.local, Local::Answers(status) if !status.alarms.is_empty())
        || view.claimed.of(&desired.me).is_some()
        || seen.vanished.is_some()
        || seen.damage.is_some()
        || matches!(&seen.held, MarkerState::Marker(marker) if replaced::panics(seen, Some(marker)).is_some())
        || seen.hashes.is_some()
        || own(desired, view).is_none()
        || view
            .members
            .iter()
            .any(|listed| listed.role == Role::Learner || !matches!(fit(desired, listed), Fit::Master(_)))
}
