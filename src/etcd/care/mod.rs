//! The care that keeps a cluster well over the years and takes a member away for a moment: one master at a time, by a
//! claim.
//!
//! The *claim* is a key in etcd that says which master is at work on its own member. It has no lease: one that ended by
//! time would let the second master begin while the first is still away. Its holder gives it back when its member is
//! healthy again; a run that was killed goes on where it was, for the claim and this host tell how far that is. The
//! claim of a master that the manifest no longer names is void.
//!
//! Pure; `etcd/client/claim` is the key, [`attend`] takes and gives it.

pub mod attend;
pub mod daily;
pub mod defragment;
pub mod rest;
pub mod restart;
pub mod room;
pub mod space;

use super::Role;
use super::change::Facts;
use super::cluster::Condition;
use super::cluster::fit::{Fit, fit};
use crate::ident::NodeName;
use crate::turn::permission::may_change_members;

/// Judges whether this master may take its member away for a moment: every master of the manifest is a healthy voter,
/// no other member is listed, and no other master is at work. The plan asks, and the driver again with the lock on the
/// member list.
///
/// # Errors
/// The fact in the way, and what that waits for.
pub fn may_begin(facts: Facts<'_>) -> Result<(), (String, String)> {
    let Facts { desired, view, conditions, .. } = facts;
    if let Some(in_the_way) = view.claimed.in_the_way(desired) {
        return Err(in_the_way);
    }
    // A member that is taken out for a moment beside a master that is away on purpose would cost the quorum.
    may_change_members(&view.turn.among(desired.members.keys()), &desired.me)?;
    if let Some(newest) = view.generation.filter(|newest| *newest > desired.generation) {
        let why = format!("generation {newest} has changed the members, this master runs {}", desired.generation);
        return Err((why, format!("generation {newest} being dropped here")));
    }
    for listed in &view.members {
        match fit(desired, listed) {
            Fit::Master(_) => {}
            Fit::Foreign => {
                return Err((format!("member {} is not in the manifest", listed.label()), "its removal".into()));
            }
        }
        if listed.role == Role::Learner {
            return Err((format!("{} is still learning", listed.label()), "that learner becoming a voter".into()));
        }
        let why = match conditions.get(&listed.id) {
            Some(Condition::Healthy) => continue,
            Some(Condition::Unhealthy { why } | Condition::NotAsked { why }) => why.as_str(),
            None => "not asked",
        };
        return Err((format!("{} is not healthy: {why}", listed.label()), "every member being healthy".into()));
    }
    let is_listed =
        |name: &&NodeName| view.members.iter().any(|listed| fit(desired, listed) == Fit::Master((*name).clone()));
    match desired.members.keys().find(|name| !is_listed(name)) {
        Some(missing) => Err((format!("{missing} is no member of etcd"), format!("{missing} joining"))),
        None => Ok(()),
    }
}

#[cfg(test)]
pub(in crate::etcd) mod tests;
