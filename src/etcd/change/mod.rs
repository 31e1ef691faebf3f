//! Decides whether the member list may be changed, and by which master (M1 to M7 of spec/etcd.md).
//!
//! Every change goes through `permit`, once in the plan and again in the driver. The model's `quorum::membership` has the
//! rules for the counts.
//!
//! It may use the folder `cluster`.

mod next;
mod permit;
pub mod watch;

pub use next::{Next, next};
pub use permit::{Facts, First, Permit, Ruling, Wanted, first, rule, successor};

use super::cluster::fit::{Fit, fit, moved};
use super::cluster::list::Listed;
use super::cluster::{Condition, MemberList};
use super::{Desired, Role};
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::Blocked;
use std::collections::BTreeMap;
use watch::{EVICT_AFTER, LEAVE_WITHIN, Watched};

/// A change that the member list asks of this master beyond its own membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Due {
    /// Nothing.
    Nothing,
    /// This master makes that change: it removes a member of no manifest, or a stuck learner of another master.
    Change(Permit),
    /// Something is in the way, or another master's turn.
    Blocked(Blocked),
}

/// Returns what is removed next, one at a time, by the lowest-named healthy master: a member that is not in the
/// manifest, or a learner that keeps all others from joining.
pub fn due(facts: Facts<'_>, watched: &Watched) -> Due {
    let Facts { desired, view, conditions, .. } = facts;
    let mut foreign = Vec::new();
    let mut stuck = None;
    for listed in &view.members {
        match fit(desired, listed) {
            Fit::Master(name) => {
                let evictable = listed.role == Role::Learner && name != desired.me;
                if evictable && watched.stuck_for(view, listed.id, EVICT_AFTER) {
                    stuck = Some((listed, name));
                }
            }
            Fit::Foreign => foreign.push(listed),
        }
    }
    // Learners first: they cost nothing, and one without an owner keeps every master from joining (fault 8). Then
    // those that do not answer: removing a dead voter never lowers what the cluster can lose. Last those that
    // their own master removes.
    foreign.sort_by_key(|listed| {
        (
            listed.role == Role::Voter,
            moved(desired, listed).is_some(),
            conditions.get(&listed.id) == Some(&HEALTHY),
            listed.id,
        )
    });
    let wait = |why: String, until: String| Due::Blocked(Code::MembersDiffer.waiting(MEMBERS, why, until));
    // What is held up is about the list and not about this master: whoever asks what this one lacks goes by that name.
    let held = |why: &str, held: Blocked| {
        Due::Blocked(Code::MembersDiffer.blocked(held.hold, MEMBERS, format!("{why}; {}", held.why), held.unblock))
    };
    let Some(turn) = turn(desired, view, conditions) else {
        // Nothing is due only when nothing is left; who acts is not known as long as no member answers.
        let left = foreign.first().copied().or(stuck.as_ref().map(|(learner, _)| *learner));
        let unblock = "a master of the manifest that answers as a healthy voter";
        return left
            .map_or(Due::Nothing, |left| wait(format!("member {} must be removed", left.label()), unblock.into()));
    };
    if let Some(target) = foreign.first() {
        let why = format!("member {} is not in the manifest", target.label());
        let lives = target.role == Role::Voter && conditions.get(&target.id) == Some(&HEALTHY);
        let wanted = Wanted::RemoveMember { cluster: view.cluster, entry: (*target).clone() };
        return match rule(wanted, facts) {
            Ruling::Done => Due::Nothing,
            Ruling::Held(blocked) if *turn == desired.me || lives || moved(desired, target).is_some() => {
                held(&why, blocked)
            }
            Ruling::Permitted(_) if lives && !watched.still_for(target.id, LEAVE_WITHIN) => {
                wait(why, "that member removing itself".into())
            }
            Ruling::Permitted(permit) if *turn == desired.me => Due::Change(permit),
            Ruling::Permitted(_) | Ruling::Held(_) => wait(why, format!("{turn} removing it")),
        };
    }
    let Some((learner, owner)) = stuck else { return Due::Nothing };
    let why =
        format!("the learner {} has made no progress for {} minutes", learner.label(), EVICT_AFTER.as_secs() / 60);
    // Its own master gives it up and joins anew, or on-call looks why that does not happen.
    if watched.answering.contains(&owner) {
        return wait(why, format!("{owner} rejoining; its host answers"));
    }
    if *turn != desired.me {
        return wait(why, format!("{turn} removing it"));
    }
    let applied = watched.applied.get(&learner.id).copied();
    match rule(Wanted::EvictLearner { cluster: view.cluster, entry: learner.clone(), applied }, facts) {
        Ruling::Permitted(permit) => Due::Change(permit),
        Ruling::Done => Due::Nothing,
        Ruling::Held(blocked) => held(&why, blocked),
    }
}

/// Returns a voter that no manifest names and that does not answer, as long as no master of the manifest has a vote
/// that could remove it: who joins has to, for beside an unhealthy voter it would not be let in.
pub fn in_the_way<'a>(facts: Facts<'a>) -> Option<&'a Listed> {
    let Facts { desired, view, conditions, .. } = facts;
    let fails = |listed: &Listed| matches!(conditions.get(&listed.id), Some(Condition::Unhealthy { .. }));
    let is_dead = |listed: &&Listed| listed.role == Role::Voter && fails(listed);
    let mut dead = view.members.iter().filter(is_dead).filter(|listed| fit(desired, listed) == Fit::Foreign);
    dead.find(|listed| moved(desired, listed).is_none()).filter(|_| turn(desired, view, conditions).is_none())
}

/// Returns the master that acts for all: the lowest-named one that is healthy.
fn turn<'a>(desired: &'a Desired, view: &MemberList, conditions: &BTreeMap<u64, Condition>) -> Option<&'a NodeName> {
    desired.members.keys().find(|name| {
        view.members.iter().any(|listed| {
            fit(desired, listed) == Fit::Master((*name).clone())
                && listed.role == Role::Voter
                && conditions.get(&listed.id) == Some(&HEALTHY)
        })
    })
}

/// Returns the condition of a listed member; one that was not asked is not known to be healthy.
fn condition(conditions: &BTreeMap<u64, Condition>, listed: &Listed) -> Condition {
    conditions.get(&listed.id).cloned().unwrap_or(Condition::Unhealthy { why: "not asked".into() })
}

const HEALTHY: Condition = Condition::Healthy;
const MEMBERS: &str = "the members of etcd are not those of the manifest";

/// The codes that concern the member list as a whole, and say nothing against this master's own member.
pub const MEMBER_LIST: [Code; 3] = [Code::MembersDiffer, Code::MembersLocked, Code::MembersNewer];

#[cfg(test)]
mod tests;
