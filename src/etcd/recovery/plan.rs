//! The part of a recovery that this master has (spec/etcd.md, "Recovery"), before the ordinary rows are looked at.
//!
//! Pure. It speaks up for a master that has begun a recovery, that a directive names, that has data of a cluster which
//! is given up, or that has no data while a directive is in force. For all others the ordinary rows hold.

mod begun;

use super::{RECOVER, begin, current, live};
use crate::action::aside::{Ended, put_aside};
use crate::cluster::{MemberList, PeerSeen};
use crate::marker::Marker;
use crate::{Action, DataDirectory, Desired, Observed, RecoveryStep as Step, peer_url};
use quorate_base::code::Code;
use quorate_base::plan::{Blocked, Plan};
use quorate_model::manifest::{EtcdPhase, Recovery};
use quorate_system::systemd::{Unit, UnitAction, UnitState, Verb};

/// The master whose turn it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Turn {
    /// The ordinary rows hold.
    Ordinary,
    /// The ordinary rows hold, and this is not done beside them.
    Beside(Blocked),
    /// This is done instead.
    Instead(Plan<Action>),
}

/// Returns what the recovery, if there is one, asks of this master.
pub fn turn(desired: &Desired, seen: &Observed, marker: Option<&Marker>) -> Turn {
    match (marker, &seen.data, &desired.phase) {
        (_, DataDirectory::Unknown { .. } | DataDirectory::Foreign { .. }, _) => Turn::Ordinary,
        (Some(Marker::Recovering { begun, .. }), _, _) => begun::under_way(desired, seen, marker, begun),
        (Some(Marker::Removed { .. }), DataDirectory::HasWal, _) => Turn::Ordinary,
        (_, DataDirectory::HasWal, phase) => match (given_up(desired, seen, marker), phase) {
            // An unreadable record holds back every plan that archives, so the stop needs a plan of its own.
            (Some(_), _)
                if seen.unit == UnitState::Active
                    && seen.view.as_ref().is_some_and(|view| view.unreadable.is_some()) =>
            {
                Turn::Instead(stop(seen, REPLACED))
            }
            (Some(ended), _) => Turn::Instead(put_aside(seen, &ended, marker, REPLACED)),
            (None, _) if let Some(ended) = superseded(desired, seen, marker) => {
                Turn::Instead(put_aside(seen, &ended, marker, SUPERSEDED))
            }
            (None, _) if let Some(blocked) = current::obstacle(desired, seen) => {
                let mut plan = stop(seen, &blocked.why);
                // The note comes second, so that a full disk cannot keep the member running.
                plan.extend(current::note(desired, seen));
                plan.block(blocked);
                Turn::Instead(plan)
            }
            (None, _) if seen.replaced.is_some() => Turn::Instead(current::note(desired, seen)),
            (None, EtcdPhase::Recovery(order)) if own_cluster(seen, marker) == Some(order.lost) => {
                with_data(desired, seen, order, marker)
            }
            (None, EtcdPhase::Formed { cluster_id }) => match seen.data_cluster().filter(|own| own != cluster_id) {
                Some(own) => refuted(desired, seen, own).unwrap_or(Turn::Ordinary),
                None => Turn::Ordinary,
            },
            _ => Turn::Ordinary,
        },
        (_, DataDirectory::Absent | DataDirectory::Empty, EtcdPhase::Recovery(order)) => {
            without_data(desired, seen, order, marker)
        }
        _ => Turn::Ordinary,
    }
}

/// Returns the turn of a master that refutes the order to give up `cluster`, or has done so.
fn refuted(desired: &Desired, seen: &Observed, cluster: u64) -> Option<Turn> {
    let refusal = || live::refusal(desired, seen, cluster).map(Turn::Beside);
    live::refutation(desired, seen, cluster).map(Turn::Instead).or_else(refusal)
}

/// Returns this master's membership in a cluster that came out of one recovery, where a signed manifest goes on with
/// the one that came out of another recovery of the same lost cluster.
pub(crate) fn superseded(desired: &Desired, seen: &Observed, marker: Option<&Marker>) -> Option<Ended> {
    let own = own_cluster(seen, marker)?;
    let view = seen.view.as_ref().filter(|view| view.cluster == own)?;
    let follows = |lost: u64| view.replaces(lost);
    let superseded = match &desired.phase {
        EtcdPhase::Formed { cluster_id } => *cluster_id != own && desired.follows.is_some_and(follows),
        EtcdPhase::Recovery(order) => {
            let by = view.recovered.as_ref().and_then(|recovered| recovered.by.as_ref());
            by.is_some() && by == order.instead_of.as_ref() && follows(order.lost)
        }
        EtcdPhase::Genesis => false,
    };
    superseded.then(|| Ended { etcd: own, member: own_member(desired, seen, marker) })
}

/// Returns this master's membership in a cluster that was given up, as the cluster that followed it records (M9).
fn given_up(desired: &Desired, seen: &Observed, marker: Option<&Marker>) -> Option<Ended> {
    let view = seen.view.as_ref()?;
    let own = own_cluster(seen, marker).or(seen.data_cluster()).filter(|own| *own != view.cluster)?;
    let accepted = match &desired.phase {
        EtcdPhase::Recovery(order) => order.lost != view.cluster,
        EtcdPhase::Formed { cluster_id } => *cluster_id == view.cluster,
        EtcdPhase::Genesis => false,
    };
    (accepted && view.replaces(own)).then(|| Ended { etcd: own, member: own_member(desired, seen, marker) })
}

/// Returns a master with data of the cluster that the directive gives up.
fn with_data(desired: &Desired, seen: &Observed, order: &Recovery, marker: Option<&Marker>) -> Turn {
    if let Some(turn) = refuted(desired, seen, order.lost) {
        return turn;
    }
    if let Some(blocked) = not_its_turn(desired, seen, order).or_else(|| begin::hindrance(desired, seen, order)) {
        return Turn::Beside(blocked);
    }
    let shows_it = matches!(
        seen.recovery.as_ref().map(|recovery| &recovery.own_port),
        Some(PeerSeen::Members { cluster, .. }) if *cluster == order.lost
    );
    if order.snapshot.is_none() && !shows_it {
        return Turn::Beside(Code::RecoveryNoData.waiting(
            RECOVER,
            format!("etcd does not run here as a member of etcd cluster {:x}", order.lost),
            "etcd running on its data; if it cannot, a recovery that names a snapshot",
        ));
    }
    Turn::Instead(affirm(order, own_member(desired, seen, marker)))
}

/// Returns a master without data while a directive is in force.
fn without_data(desired: &Desired, seen: &Observed, order: &Recovery, marker: Option<&Marker>) -> Turn {
    if matches!(seen.unit, UnitState::Active | UnitState::Changing) {
        return Turn::Ordinary;
    }
    match (&seen.view, refuted(desired, seen, order.lost)) {
        (Some(view), _) if view.replaces(order.lost) => return Turn::Ordinary,
        (_, Some(Turn::Beside(blocked))) => return only(blocked),
        (_, Some(turn)) => return turn,
        (_, None) if let Some(blocked) = not_its_turn(desired, seen, order) => return only(blocked),
        (_, None) => {}
    }
    if let Some(marker) = marker.filter(|marker| {
        matches!(marker, Marker::Removed { .. }) || own_cluster(seen, Some(marker)).is_some_and(|own| own != order.lost)
    }) {
        return only(Code::DataDeleted.waiting(
            RECOVER,
            format!("the recovery was carried out before, this master is {marker}, and its data is gone"),
            "the other members of that cluster",
        ));
    }
    if order.snapshot.is_none() {
        // Either it was named by mistake, or it did this, was wiped, and its new cluster is away.
        return only(Code::RecoveryNoData.waiting(
            RECOVER,
            format!(
                "this master has no data of etcd cluster {:x}, and no recovered cluster can be reached",
                order.lost
            ),
            "the other members, if the new cluster exists; otherwise a recovery that names a master with data, or \
                 a snapshot",
        ));
    }
    match begin::hindrance(desired, seen, order) {
        Some(blocked) => only(blocked),
        None => Turn::Instead(affirm(order, 0)),
    }
}

/// Returns the etcd cluster of this master's data. A master that was killed in genesis knows it only once etcd runs.
fn own_cluster(seen: &Observed, marker: Option<&Marker>) -> Option<u64> {
    match marker? {
        Marker::Formed { etcd, .. } | Marker::Joining { etcd, .. } | Marker::Removed { etcd, .. } => Some(*etcd),
        Marker::Executed { .. } => match &seen.recovery.as_ref()?.own_port {
            PeerSeen::Members { cluster, .. } => Some(*cluster),
            PeerSeen::NotListening | PeerSeen::Silent { .. } | PeerSeen::HangsUp { .. } => None,
        },
        Marker::Recovering { .. } | Marker::Prepared { .. } | Marker::Committed { .. } => None,
    }
}

fn own_member(desired: &Desired, seen: &Observed, marker: Option<&Marker>) -> u64 {
    match marker {
        Some(Marker::Formed { member, .. } | Marker::Joining { member, .. }) => *member,
        _ => match seen.recovery.as_ref().map(|recovery| &recovery.own_port) {
            Some(PeerSeen::Members { members, .. }) => {
                let url = peer_url(desired.address);
                members.iter().find(|listed| listed.peer_urls.contains(&url)).map_or(0, |listed| listed.id)
            }
            _ => 0,
        },
    }
}

fn affirm(order: &Recovery, member: u64) -> Plan<Action> {
    let step = Step::Affirm { lost: order.lost, member, snapshot: order.snapshot };
    one(Action::Recovery(step), "spec.etcd.recovery names this master")
}

/// Returns why this master begins nothing: a cluster has a quorum, or the order names another master.
fn not_its_turn(desired: &Desired, seen: &Observed, order: &Recovery) -> Option<Blocked> {
    let Recovery { lost, from, .. } = order;
    match &seen.view {
        Some(MemberList { cluster, .. }) if cluster != lost => Some(Code::RecoveryPending.waiting(
            RECOVER,
            format!("etcd cluster {cluster:x} has no record that it was recovered from {lost:x}"),
            format!("{from} recording it; if it never does, find out whose cluster it is"),
        )),
        // Only the recovering master knows that no new cluster exists, so the others do not advise cancelling.
        Some(_) if !order.discards_live_cluster() => Some(Code::RecoveryNotNeeded.refused(
            RECOVER,
            format!("etcd cluster {lost:x} reads with quorum: it is not lost"),
            format!(
                "connect this master to {from}, which may have recovered already, and follow 'quorate status' there"
            ),
        )),
        _ if *from == desired.me => None,
        _ => live::unattended(seen, order).or_else(|| {
            let why = format!("etcd cluster {lost:x} is declared lost and has not been recovered yet");
            Some(Code::RecoveryPending.waiting(RECOVER, why, format!("{from} restoring its data as a new cluster")))
        }),
    }
}

fn only(blocked: Blocked) -> Turn {
    let mut plan = Plan::default();
    plan.block(blocked);
    Turn::Instead(plan)
}

fn stop(seen: &Observed, why: &str) -> Plan<Action> {
    match seen.unit {
        UnitState::Active | UnitState::Changing => {
            one(Action::Unit(UnitAction { unit: Unit::Etcd, verb: Verb::Stop }), why)
        }
        _ => Plan::default(),
    }
}

fn one(action: Action, why: impl Into<String>) -> Plan<Action> {
    let mut plan = Plan::default();
    plan.step(action, why);
    plan
}

const REPLACED: &str = "a recovery replaced its cluster";
const SUPERSEDED: &str = "the manifest names the cluster from another recovery";

#[cfg(test)]
mod tests;
