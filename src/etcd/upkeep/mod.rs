//! Routine work on members: restarts, defragmentation, freeing a full database, and daily hash comparisons.
//!
//! A master that pauses its member first takes the *claim*, a key in etcd. The claim has no lease, or a second master could
//! begin while the first is still down. Its holder releases it when its member is healthy, and a killed run resumes from it.
//! The claim of a master that the manifest no longer lists is void. [`attend`] takes and releases it.
//!
//! It may use the folders `change`, `client`, `cluster`, `local`, `service` and `task`.

pub mod attend;
pub mod cramped;
pub mod daily;
pub mod defragment;
pub mod quota;
pub mod rest;
pub mod restart;
pub mod room;
pub mod space;

use super::change::Facts;
use super::cluster::fit::own;
use super::cluster::seats;
use quorate_base::code::Code;
use quorate_base::plan::Blocked;
use quorate_model::quorum::membership::Safety;
use quorate_model::reboot_lock::owner::Waiver;
use quorate_model::reboot_lock::permission;
use quorate_model::reboot_lock::permission::{Cluster, Wait};

/// All masters are due at once, so none has converged. A cluster of one or two must be able to change its settings.
const WAIVERS: &[Waiver] = &[Waiver::PeerReports, Waiver::SmallCluster];

/// Holds care back on the last server. Care that has the claim goes on, because the claim would block the other's repair.
fn spares_api(what: &str, seen: &super::Observed, has_claim: bool) -> Option<Blocked> {
    let (why, until) = (seen.is_last_server && !has_claim).then(permission::last_server)?;
    Some(Code::LastServer.waiting(what, why, until))
}

/// Judges by the rule of the reboot lock whether this master may take its healthy member away for a moment. The plan
/// asks, and the driver again with the lock on the member list.
///
/// # Errors
/// The fact in the way, and what that waits for.
pub fn may_begin(Facts { desired, view, conditions, .. }: Facts<'_>) -> Result<(), Wait> {
    let cluster = Cluster::Read(seats::list(desired, view, conditions));
    let facts = permission::Facts { me: desired.me.clone(), generation: desired.generation, cluster };
    let unhealthy = seats::unhealthy(conditions, own(desired, view))
        .map(|why| (format!("{} is not healthy: {why}", desired.me), "every member being healthy".to_owned()));
    match permission::judge(&facts, WAIVERS, |_| unhealthy.clone()) {
        Safety::Safe => Ok(()),
        Safety::NotNow { why, until } | Safety::Never { why, instead: until } => Err((why, until)),
    }
}

#[cfg(test)]
pub(crate) mod tests;
