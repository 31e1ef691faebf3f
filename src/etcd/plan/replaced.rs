//! A master whose data serves no longer replaces itself: with the others' quorum its data is put aside, then its entry
//! is removed and it joins as a new member. Until then the data is kept as it is.

use super::*;
use crate::cluster::Condition;
use crate::cluster::compare::Comparison;
use crate::local::wal::damage::Damage;
use crate::local::wal::tail::Log;
use quorate_base::code::Code;
use quorate_base::file::Owner;
use std::collections::BTreeSet;

/// Returns a log that etcd will never start from again (fault 19).
pub(super) fn damaged(desired: &Desired, seen: &Observed, damage: &Damage, marker: Option<&Marker>) -> Plan<Action> {
    let mut plan = Plan::default();
    let why = format!("{damage}; the data is kept");
    let Some(Marker::Joining { etcd, member, .. } | Marker::Formed { etcd, member, .. }) = marker else {
        plan.block(Code::DataNotOwn.refused(START, why, or_archive(OWN_DISK)));
        return plan;
    };
    let Some(view) = &seen.view else {
        let unblock = "the other masters having a quorum; this one then joins as a new member";
        plan.block(Code::DataDamaged.waiting(START, why, unblock));
        return plan;
    };
    let ended = Ended { etcd: *etcd, member: *member };
    match replaceable(desired, seen, view, &ended) {
        Replaceable::Now => put_aside(seen, &ended, marker, &damage.to_string()),
        Replaceable::Held(held) => {
            plan.block(Code::DataDamaged.blocked(held.hold, START, why, format!("{} ({})", held.unblock, held.why)));
            plan
        }
        Replaceable::Unknown => {
            plan.block(Code::DataNotOwn.refused(START, why, or_archive(OWN_DISK)));
            plan
        }
    }
}

/// Decides for a running member whose files were deleted: a snapshot and a report to the others first. It serves on
/// until the cluster can do without it.
pub(super) fn vanished(desired: &Desired, seen: &Observed, marker: Option<&Marker>) -> Option<Plan<Action>> {
    const WHY: &str = "the member's files were deleted while it ran";
    let Some(&Marker::Formed { etcd, member, .. }) = marker else { return None };
    let mut plan = Plan::default();
    let is_reported = seen.conditions.get(&member) != Some(&Condition::Healthy);
    let Some(snapshot) = seen.vanished.as_ref()?.snapshot.as_ref().filter(|_| is_reported) else {
        plan.step(Action::Rescue { etcd, member }, WHY);
        return Some(plan);
    };
    if matches!(seen.data, DataDirectory::Unknown { .. } | DataDirectory::Absent) {
        return None;
    }
    let ended = Ended { etcd, member };
    if seen.view.as_ref().is_some_and(|view| matches!(replaceable(desired, seen, view, &ended), Replaceable::Now)) {
        return Some(put_aside(seen, &ended, marker, WHY));
    }
    plan.block(Code::DataDeleted.waiting(
        HEALTHY,
        format!("{WHY}; a snapshot is in '{}'", snapshot.display()),
        "a healthy majority of the others, which this master then rejoins; without one, 'quorate help recovery'",
    ));
    Some(plan)
}

/// The exit status of a program in Go that panicked.
pub const PANICKED: i32 = 2;

/// The name of the note, beside the rendered files, of the log with which etcd was started again after a panic.
pub const NOTE: &str = "panicked";

/// Returns the log from which etcd panics at each start, if it does: a damaged database, a snapshot that is missing, or
/// fewer entries than its leader knows it to have (E5). systemd has tried it five times by then. Not while the disk is
/// full, and not with an etcd that never ran on this data: then the data need not be the reason.
pub(super) fn panics<'a>(seen: &'a Observed, marker: Option<&Marker>) -> Option<&'a Log> {
    let panicked = matches!(seen.unit, UnitState::Failed { status: Some(PANICKED), .. });
    let is_reason = seen.room.is_ok() && seen.programs.own == seen.programs.ran;
    let is_member = matches!(marker, Some(Marker::Formed { .. }));
    seen.past.log.as_ref().filter(|_| panicked && is_reason && is_member)
}

/// Returns the note that etcd is started from `log` once more: a disk that was full may have room again, and another
/// leader remembers less.
pub(super) fn once_more(seen: &Observed, log: &Log) -> RenderedFile {
    let path = seen.places.run.join(NOTE);
    RenderedFile { path, mode: 0o644, owner: Owner::Root, content: format!("{}\n", log.last).into_bytes() }
}

/// Returns how a master gives up data from which etcd panicked again, if the others can do without its member. It goes
/// on being started otherwise.
pub(super) fn panicked(desired: &Desired, seen: &Observed, marker: Option<&Marker>, log: &Log) -> Option<Plan<Action>> {
    let note = once_more(seen, log);
    seen.files.get(&note.path).filter(|observed| observed.is(&note))?;
    let ended = Ended { etcd: log.cluster, member: log.member };
    let why = format!("etcd panics whenever it starts from this data, which ends at entry {}", log.last);
    match replaceable(desired, seen, seen.view.as_ref()?, &ended) {
        Replaceable::Now => Some(put_aside(seen, &ended, marker, &why)),
        Replaceable::Held(_) | Replaceable::Unknown => None,
    }
}

/// Data that differs from what the others agree on: a daily comparison found it, and the one of this look finds it
/// again. Members of different versions may hash the same data differently (etcd#18274), so these are only named.
pub(super) fn odd(
    desired: &Desired,
    seen: &Observed,
    view: &MemberList,
    marker: Option<&Marker>,
) -> Option<Plan<Action>> {
    let Some(Marker::Formed { etcd, member, .. }) = marker else { return None };
    if !seen.hashes.as_ref().is_some_and(|hashes| is_odd(hashes, desired)) {
        return None;
    }
    let versions: BTreeSet<_> = seen.versions.values().collect();
    if versions.len() != 1 || seen.versions.len() < view.members.len() {
        return None;
    }
    let ended = Ended { etcd: *etcd, member: *member };
    let why = "its data differs from what a majority of the members agrees on";
    match replaceable(desired, seen, view, &ended) {
        Replaceable::Now => Some(put_aside(seen, &ended, marker, why)),
        Replaceable::Held(held) => {
            let mut plan = Plan::default();
            plan.block(Code::DataDiffers.blocked(
                held.hold,
                HEALTHY,
                format!("{why}; it keeps running for now: {}", held.why),
                held.unblock,
            ));
            Some(plan)
        }
        Replaceable::Unknown => None,
    }
}

/// Returns whether a comparison says that this master's data is the one that differs, and that the others agree.
pub(super) fn is_odd(hashes: &Comparison, desired: &Desired) -> bool {
    matches!(hashes, Comparison::Differ { odd, agreed: true } if odd.iter().any(|name| name == desired.me.as_str()))
}

/// The answer to whether the cluster can do without this master's member until it is back as a new one.
enum Replaceable {
    Now,
    Held(Blocked),
    /// The cluster does not list it.
    Unknown,
}

fn replaceable(desired: &Desired, seen: &Observed, view: &MemberList, ended: &Ended) -> Replaceable {
    let Some(own) = view.member(ended.member).filter(|_| view.cluster == ended.etcd) else {
        return Replaceable::Unknown;
    };
    let removal = Wanted::RemoveMember { cluster: view.cluster, entry: own.clone() };
    match change::rule(removal, facts(desired, seen, view)) {
        Ruling::Permitted(_) | Ruling::Done => Replaceable::Now,
        Ruling::Held(held) => Replaceable::Held(held),
    }
}
