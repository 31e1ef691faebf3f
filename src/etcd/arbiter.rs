//! The decisions that only the arbiter's member needs: whether its disk may vote, and when it hands leadership back.

use super::change::{Facts, successor};
use super::cluster::MemberList;
use super::cluster::advice::Advice;
use super::cluster::claim::Claimed;
use super::cluster::fit::own;
use super::service::settings::quota_bytes;
use super::{Action, CareStep, Desired, Observed};
use crate::upkeep::space::is_nearly_full;
use quorate_base::code::Code;
use quorate_base::plan::Step;
use quorate_model::manifest::scalar::Size;

/// Returns whether this master is the arbiter, and leads.
pub fn leads(desired: &Desired, view: &MemberList) -> bool {
    desired.is_arbiter(desired.me.as_str()) && own(desired, view).is_some_and(|own| own.id == view.leader)
}

/// Returns the hand-over to a healthy server, if one is due. The holder of a claim is about to stop its member.
pub fn hand_back(facts: Facts<'_>) -> Option<Step<Action>> {
    let Facts { desired, view, .. } = facts;
    let own = own(desired, view).filter(|_| leads(desired, view))?;
    let next = successor(facts, own)?;
    let is_claimed = matches!(&view.claimed, Claimed::By(claim) if claim.holder.as_str() == next.name);
    let why = format!("every write waits for the leader's disk, and {} is a server", next.name);
    (!is_claimed).then_some(Step { action: Action::Care(CareStep::HandBack { to: next.id }), why })
}

/// Returns the cause and the remedy if this is the arbiter, and its member could be full before a server's.
pub fn too_small(desired: &Desired, seen: &Observed) -> Option<(String, String)> {
    let free = seen.free_mib.map(|mib| mib << 20);
    judge_size(desired.settings.quota, seen.disk_bytes, free, seen.largest_database)
        .filter(|_| desired.is_arbiter(desired.me.as_str()))
}

/// Returns the note for an arbiter that votes already, once a higher quota has outgrown its disk.
pub fn outgrown(desired: &Desired, seen: &Observed) -> Option<Advice> {
    let votes = desired.is_arbiter(desired.me.as_str()) && seen.database_bytes.is_some();
    let (what, remedy) = judge_size(desired.settings.quota, seen.disk_bytes, None, None).filter(|_| votes)?;
    // A lower quota is no remedy for a database that fills it.
    let remedy =
        judge_size(desired.settings.quota, seen.disk_bytes, None, seen.database_bytes).map_or(remedy, |it| it.1);
    Some(Advice { code: Code::ArbiterDiskSmall, what, remedy })
}

/// Takes the servers' disks for unlimited: a later replacement may have a larger one.
fn judge_size(
    wanted: Option<Size>,
    disk: Option<u64>,
    free: Option<u64>,
    database: Option<u64>,
) -> Option<(String, String)> {
    let (needed, own) = (quota_bytes(wanted, Some(u64::MAX)), quota_bytes(wanted, disk));
    // A defragmentation needs a second copy.
    let room = free.map_or(own, |free| own.min(free / 2));
    if room < needed {
        let fits = quota_bytes(Some(Size(needed)), free.or(disk));
        let remedy = if database.is_some_and(|bytes| is_nearly_full(bytes, fits)) {
            format!("replace the arbiter by one with {} of free disk space", Size(2 * needed))
        } else {
            format!("use a larger disk, or set 'spec.etcd.quota' to {} and run 'quorate apply --key KEY'", Size(fits))
        };
        return Some((
            format!(
                "the arbiter's disk has room for a database of {}, and a server's may grow to {}",
                Size(room),
                Size(needed)
            ),
            remedy,
        ));
    }
    database.filter(|bytes| is_nearly_full(*bytes, own)).map(|bytes| {
        (
            format!("the database has {} MiB, and would fill the arbiter's quota of {}", bytes >> 20, Size(own)),
            "raise 'spec.etcd.quota', and give the arbiter a disk of twice that size".into(),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_arbiter_needs_room_for_the_whole_quota() {
        let gib = |count: u64| Some(count << 30);
        for (quota, disk, free, database, remedy) in [
            (None, 32, 30, None, None),
            (None, 29, 28, None, Some("to 8GiB")),
            (gib(8), 29, 28, gib(1), None),
            (None, 7, 6, None, Some("to 2GiB")),
            (gib(2), 7, 6, None, None),
            (None, 100, 3, None, Some("to 1GiB")),
            (gib(2), 7, 6, gib(3), Some("raise")),
            (gib(4), 7, 6, gib(2), Some("replace the arbiter by one with 8GiB")),
        ] {
            let found = judge_size(quota.map(Size), gib(disk), gib(free), database);
            assert_eq!(found.is_some(), remedy.is_some(), "{quota:?} {disk} {free}: {found:?}");
            assert!(found.unwrap_or_default().1.contains(remedy.unwrap_or_default()), "{remedy:?}");
        }
    }
}
