//! Decides when a full member restarts with a raised quota. A full database takes no claim, so `quorate apply` or the
//! operator orders these restarts, one at a time.

use super::space;
use crate::etcd::service::settings::quota_bytes;
use crate::etcd::{Desired, Local, Observed, Role};
use crate::quorum::quorum;
use crate::turn::permission::may_change_members;

/// The event that status names.
pub const REMEDY: &str =
    "'quorate apply --key KEY' on the workstation, or 'quorate etcd raise-quota' on each master in turn";

/// Returns whether the manifest gives this member a larger quota than it runs with.
pub fn is_raised(desired: &Desired, seen: &Observed) -> bool {
    seen.running_quota.is_some_and(|running| running < quota_bytes(desired.settings.quota, seen.disk_bytes))
}

/// Returns whether the member restarts now; false if there is no need. With `accepts_pause`, the others need be no quorum.
///
/// # Errors
/// The obstacle and its remedy.
pub fn may_restart(desired: &Desired, seen: &Observed, accepts_pause: bool) -> Result<bool, String> {
    let (Local::Answers(status), Some(view)) = (&seen.local, &seen.view) else {
        return Err("this member does not read with quorum; see 'quorate status'".into());
    };
    let has_alarm = !space::full(status).is_empty();
    // The first member to restart clears the alarm, until the next write.
    let is_full = has_alarm || seen.running_quota.is_some_and(|it| space::is_nearly_full(status.database_bytes, it));
    if !is_full || !is_raised(desired, seen) {
        return Ok(false);
    }
    if !has_alarm {
        may_change_members(&view.turn.among(desired.members.keys()), &desired.me).map_err(|(why, _)| why)?;
        view.claimed.in_the_way(desired).map_or(Ok(()), Err)?;
    }
    let voters = view.members.iter().filter(|listed| listed.role == Role::Voter).count();
    let others = space::order(view, &seen.serving).iter().filter(|listed| listed.id != status.member).count();
    if others >= quorum(voters) || voters < 3 || accepts_pause {
        return Ok(true);
    }
    Err("another member is down, so etcd would not even read during the restart; add '--yes' to accept that".into())
}
