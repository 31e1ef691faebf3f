//! Rows of a master that the manifest no longer names: it leaves by itself, and its data is put aside.
//!
//! It keeps serving until the cluster can spare it. Others remove it only when it does not go
//! ([`crate::change::due`]).

use super::{GONE, changing, existing};
use crate::action::aside::{Ended, put_aside};
use crate::change::Wanted;
use crate::cluster::MemberList;
use crate::cluster::list::Listed;
use crate::marker::Marker;
use crate::service::material::TlsCredentials;
use crate::{Action, DataDirectory, Desired, Observed, peer_url};
use quorate_base::code::Code;
use quorate_base::plan::Plan;
use quorate_system::systemd::UnitState;

/// Returns what a leaving master does next. First match wins.
pub(super) fn leave(
    desired: &Desired,
    seen: &Observed,
    material: &TlsCredentials,
    marker: Option<&Marker>,
) -> Plan<Action> {
    let mut plan = Plan::default();
    let (cluster, member) = match marker {
        Some(Marker::Joining { etcd, member, .. } | Marker::Formed { etcd, member, .. }) => {
            (Some(*etcd), Some(*member))
        }
        // It began and was never seen as a member: only its address tells which entry is its.
        Some(Marker::Executed { .. } | Marker::Recovering { .. }) => (None, None),
        Some(Marker::Removed { etcd, member, .. }) => {
            let has_left = seen.data != DataDirectory::HasWal;
            return if has_left {
                left(desired)
            } else {
                put_aside(seen, &Ended { etcd: *etcd, member: *member }, marker, GONE)
            };
        }
        None | Some(Marker::Prepared { .. } | Marker::Committed { .. }) => return left(desired),
    };
    let Some(view) = &seen.view else {
        // Its vote may be the one that is missing.
        if seen.data == DataDirectory::HasWal {
            return existing(desired, seen, material, marker);
        }
        plan.block(Code::NoQuorum.waiting(LEAVE, "no member reads with quorum", "a majority of the members being up"));
        return plan;
    };
    if let Some(cluster) = cluster.filter(|cluster| *cluster != view.cluster) {
        let why = format!("its data is of etcd cluster {cluster:x}, the masters run {:x}", view.cluster);
        plan.block(Code::MemberLeft.refused(LEAVE, why, "switch this host off; it is not a member of their cluster"));
        return plan;
    }
    let Some(entry) = entry(desired, view, member) else {
        return gone(seen, &Ended { etcd: view.cluster, member: member.unwrap_or_default() }, marker);
    };
    let wanted = Wanted::RemoveMember { cluster: view.cluster, entry: entry.clone() };
    let going =
        changing(desired, seen, view, wanted, &format!("generation {} does not name this master", desired.generation));
    // Until then it is a member like any other, also after a reboot.
    if !going.blocked.is_empty() && seen.data == DataDirectory::HasWal && seen.unit != UnitState::Active {
        plan = existing(desired, seen, material, marker);
    }
    plan.extend(going);
    plan
}

fn entry<'a>(desired: &Desired, view: &'a MemberList, member: Option<u64>) -> Option<&'a Listed> {
    let at = |listed: &&Listed| {
        listed.peer_urls == [peer_url(desired.address)]
            && (listed.name == desired.me.as_str() || listed.name.is_empty())
    };
    match member {
        Some(member) => view.member(member),
        None => view.members.iter().find(at),
    }
}

/// Decides for a member that the list no longer has.
fn gone(seen: &Observed, ended: &Ended, marker: Option<&Marker>) -> Plan<Action> {
    if seen.data == DataDirectory::HasWal {
        return put_aside(seen, ended, marker, GONE);
    }
    let mut plan = Plan::default();
    if let Some(marker) = marker {
        let removed = Marker::Removed { cluster: marker.cluster().clone(), etcd: ended.etcd, member: ended.member };
        plan.step(Action::WriteMarker { marker: removed }, GONE);
    }
    plan
}

/// Nothing is left to be done here.
fn left(desired: &Desired) -> Plan<Action> {
    let mut plan = Plan::default();
    plan.block(Code::MemberLeft.refused(
        "this host is not a member of etcd",
        format!("generation {} does not name this master, and the cluster does not list it", desired.generation),
        "switch it off, or add it to the manifest and it joins as a new member",
    ));
    plan
}

const LEAVE: &str = "this member has not left the cluster";
