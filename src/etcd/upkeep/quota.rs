//! Decides when a full member restarts with a raised quota. A full database takes no claim, so `quorate apply` or the
//! operator orders these restarts, one at a time, until a quorum has room. The remaining members restart by themselves.

use super::{restart, space};
use crate::capacity::{self, quota_bytes};
use crate::cluster::MemberList;
use crate::cluster::fit::{Fit, fit};
use crate::{Action, CareStep, Desired, Local, LocalStatus, Observed, Role};
use quorate_base::code::Code;
use quorate_base::plan::Plan;
use quorate_model::quorum::quorum;
use quorate_model::reboot_lock::permission::may_change_members;

const REMEDY: &str =
    "'quorate apply --key KEY' on the workstation, or 'quorate etcd raise-quota' on each master in turn";

/// Returns whether the manifest gives this member a larger quota than it runs with.
pub fn is_raised(desired: &Desired, seen: &Observed) -> bool {
    seen.running_quota.is_some_and(|running| running < quota_bytes(desired.settings.quota, seen.disk_bytes))
}

/// Returns whether a peer runs with a larger `quota` than this member, and has room below it.
pub fn is_roomy(seen: &Observed, peer: &LocalStatus, quota: u64) -> bool {
    seen.running_quota.is_some_and(|own| own < quota) && !capacity::is_nearly_full(peer.database_bytes, quota)
}

fn is_nearly_full(seen: &Observed, status: &LocalStatus) -> bool {
    seen.running_quota.is_some_and(|quota| capacity::is_nearly_full(status.database_bytes, quota))
}

fn voters(view: &MemberList) -> usize {
    view.members.iter().filter(|listed| listed.role == Role::Voter).count()
}

fn check_locks(desired: &Desired, view: &MemberList) -> Result<(), String> {
    may_change_members(&view.turn.among(desired.members.keys()), &desired.me).map_err(|(why, _)| why)?;
    view.claimed.in_the_way(desired).map_or(Ok(()), Err)
}

/// Returns the plan of a member that runs with its old quota and cannot write the claim for a restart.
pub fn plan(desired: &Desired, seen: &Observed, status: &LocalStatus, view: &MemberList) -> Option<Plan<Action>> {
    // If another master has cleared the alarm, the write of a claim would raise it again.
    let refuses_writes = !space::full(status).is_empty() || seen.running_quota <= Some(status.database_bytes);
    if !is_raised(desired, seen) || !refuses_writes {
        return None;
    }
    // These members have restarted already, so their quorum stays however many others restart now.
    let mut staying = space::order(view, &seen.roomy);
    staying.retain(|listed| listed.id != status.member);
    staying.sort_by_key(|listed| desired.is_arbiter(&listed.name));
    let is_spared =
        is_nearly_full(seen, status) && staying.len() >= quorum(voters(view)) && check_locks(desired, view).is_ok();
    let mut plan = Plan::default();
    match staying.first().filter(|_| is_spared).map(|peer| (peer.id, fit(desired, peer))) {
        // The next look shows whether the others follow a leader that stays.
        Some((to, _)) if view.leader == status.member => {
            plan.step(Action::Care(CareStep::MoveLeader { to }), "it has to restart with the raised quota");
        }
        Some((_, Fit::Master(through))) => {
            restart::stop(&mut plan);
            let clear = CareStep::ClearNoSpace { member: status.member, through };
            plan.step(Action::Care(clear), "the other members have room");
            restart::start(&mut plan, desired, seen);
        }
        _ => {
            let why = "this member runs with its old quota, and NOSPACE keeps it from claiming a restart";
            plan.block(Code::QuotaNeedsRestart.waiting(space::WHAT, why, REMEDY));
        }
    }
    Some(plan)
}

/// Returns whether the member restarts on request; false if there is no need. With `accepts_pause`, the others need be
/// no quorum.
///
/// # Errors
/// The obstacle and its remedy.
pub fn may_restart(desired: &Desired, seen: &Observed, accepts_pause: bool) -> Result<bool, String> {
    let (Local::Answers(status), Some(view)) = (&seen.local, &seen.view) else {
        return Err("this member does not read with quorum; see 'quorate status'".into());
    };
    let has_alarm = !space::full(status).is_empty();
    // The first member to restart clears the alarm, until the next large write.
    if !is_raised(desired, seen) || !(has_alarm || is_nearly_full(seen, status)) {
        return Ok(false);
    }
    if !has_alarm {
        check_locks(desired, view)?;
    }
    let others = space::order(view, &seen.serving).iter().filter(|listed| listed.id != status.member).count();
    if others >= quorum(voters(view)) || voters(view) < 3 || accepts_pause {
        return Ok(true);
    }
    Err("another member is down, so etcd would not even read during the restart; add '--yes' to accept that".into())
}
