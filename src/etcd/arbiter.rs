//! The decisions that only the arbiter's member needs: whether its disk may vote, and when it hands leadership back.

use super::change::{Facts, successor};
use super::cluster::MemberList;
use super::cluster::advice::Advice;
use super::cluster::claim::Claimed;
use super::cluster::fit::own;
use super::{Action, CareStep, Desired, Observed};
use crate::capacity::judge_arbiter;
use quorate_base::code::Code;
use quorate_base::plan::Step;
use std::collections::BTreeSet;

/// Returns whether this master is the arbiter, and leads.
pub fn leads(desired: &Desired, view: &MemberList) -> bool {
    desired.is_arbiter(desired.me.as_str()) && own(desired, view).is_some_and(|own| own.id == view.leader)
}

/// Returns the hand-over to a healthy server, if one is due. The holder of a claim is about to stop its member, and under
/// a `parted` leader, another member would have none.
pub fn hand_back(facts: Facts<'_>, parted: &BTreeSet<u64>) -> Option<Step<Action>> {
    let Facts { desired, view, .. } = facts;
    let own = own(desired, view).filter(|_| leads(desired, view))?;
    let next = successor(facts, own).filter(|next| !parted.contains(&next.id))?;
    let is_claimed = matches!(&view.claimed, Claimed::By(claim) if claim.holder.as_str() == next.name);
    let why = format!("every write waits for the leader's disk, and {} is a server", next.name);
    (!is_claimed).then_some(Step { action: Action::Care(CareStep::HandBack { to: next.id }), why })
}

/// Returns the cause and the remedy if this is the arbiter, and its member could be full before a server's.
pub fn too_small(desired: &Desired, seen: &Observed) -> Option<(String, String)> {
    let free = seen.free_mib.map(|mib| mib << 20);
    judge_arbiter(desired.settings.quota, seen.disk_bytes, free, seen.largest_database)
        .filter(|_| desired.is_arbiter(desired.me.as_str()))
}

/// Returns the note for an arbiter that votes already, once a higher quota has outgrown its disk.
pub fn outgrown(desired: &Desired, seen: &Observed) -> Option<Advice> {
    let votes = desired.is_arbiter(desired.me.as_str()) && seen.database_bytes.is_some();
    let (what, remedy) = judge_arbiter(desired.settings.quota, seen.disk_bytes, None, None).filter(|_| votes)?;
    // A lower quota is no remedy for a database that fills it.
    let remedy =
        judge_arbiter(desired.settings.quota, seen.disk_bytes, None, seen.database_bytes).map_or(remedy, |it| it.1);
    Some(Advice { code: Code::ArbiterDiskSmall, what, remedy })
}
