//! Defragmentation, which writes a member's database anew without what was freed in it: one member at a time, the
//! leader last and as a follower by then, and only where that gives the disk back enough. Pure.

use super::{may_begin, space};
use crate::change::Facts;
use crate::cluster::claim::{Claim, Claimed, Work};
use crate::cluster::fit::own;
use crate::cluster::{Condition, MemberList};
use crate::service::version;
use crate::{CareStep, Desired, LocalStatus, Observed, Role};
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::Plan;
use quorate_model::manifest::settings::Defragment;
use quorate_model::reboot_lock::LockState;
use quorate_model::reboot_lock::permission::may_change_members;
use std::time::Duration;

/// A member that was defragmented is left alone for so long, whatever it says of its size: each time costs it a moment
/// in which it answers no client.
pub const NOT_AGAIN_WITHIN: Duration = Duration::from_secs(300);

/// Returns whether so much of the database is free that writing it anew is worth the moment.
pub fn is_worth(status: &LocalStatus, bounds: Defragment) -> bool {
    let LocalStatus { database_bytes, in_use_bytes, .. } = *status;
    let free = database_bytes.saturating_sub(in_use_bytes);
    // One that does not say how much it uses says nothing of what is free.
    in_use_bytes > 0
        && free >= bounds.size.0
        && free.saturating_mul(100) >= database_bytes.saturating_mul(bounds.share.0)
}

/// Returns whether this host's own member should be defragmented, by what it says of itself and what is remembered
/// here.
pub fn is_due(desired: &Desired, seen: &Observed) -> bool {
    let crate::Local::Answers(status) = &seen.local else { return false };
    let rested = seen.defragmented_ago.is_none_or(|ago| ago >= NOT_AGAIN_WITHIN);
    let fits = seen.room_for_copy.is_none_or(|room| room >= status.in_use_bytes);
    !desired.is_leaving() && rested && fits && is_worth(status, desired.settings.defragment)
}

/// Returns what is next for a member that runs and votes. Nothing when there is little to gain and it holds no claim.
pub fn plan(desired: &Desired, seen: &Observed, status: &LocalStatus, view: &MemberList) -> Plan<crate::Action> {
    let mut plan = Plan::default();
    let claim = Claim { holder: desired.me.clone(), work: Work::Defragment };
    let mine = view.claimed.of(&desired.me) == Some(&claim);
    if !is_due(desired, seen) {
        let healthy =
            own(desired, view).and_then(|listed| seen.conditions.get(&listed.id)) == Some(&Condition::Healthy);
        if mine && healthy {
            plan.step(crate::Action::Care(CareStep::Give { claim }), "its member is done and healthy");
        } else if mine {
            plan.block(Code::DefragmentPending.waiting(WHAT, "its member is not healthy yet", "it being healthy"));
        }
        return plan;
    }
    let held = |blocked| Plan { steps: Vec::new(), blocked: vec![blocked] };
    if let Some(why) = version::defragmentation(&status.version) {
        return held(Code::EtcdVersionFaulty.refused(WHAT, format!("this master {why}"), "an image with a newer etcd"));
    }
    if let Some(blocked) = super::spares_api(WHAT, seen, mine) {
        return held(blocked);
    }
    // Handing leadership on costs a moment of its own: it is worth that once. A member that stays as it is until it has
    // another version is not waited for.
    let stays = |id: &u64| seen.versions.get(id).is_some_and(|version| version::defragmentation(version).is_some());
    let is_next = |id: &u64| *id != status.member && seen.fragmented.contains(id) && !stays(id);
    let other = view.members.iter().find(|listed| is_next(&listed.id));
    if let Some(other) = other.filter(|_| view.leader == status.member && !mine) {
        let why = "it leads, and others are defragmented first";
        return held(Code::DefragmentPending.waiting(WHAT, why, format!("{} being done", other.name)));
    }
    let facts = Facts { desired, view, conditions: &seen.conditions, applied: &seen.watched.applied };
    if let Err((why, until)) = may_begin(facts) {
        return held(Code::DefragmentPending.waiting(WHAT, why, until));
    }
    let free = status.database_bytes.saturating_sub(status.in_use_bytes) >> 20;
    let why = format!("{free} MiB of its {} MiB are free inside the database", status.database_bytes >> 20);
    plan.step(crate::Action::Care(CareStep::Take { claim }), "one master at a time is at work");
    plan.step(crate::Action::Care(CareStep::Defragment), why);
    plan
}

/// Judges whether `me` may defragment its own member because a person there says so. The others have to answer
/// and to follow the leader, unless the database is full.
///
/// # Errors
/// What is in the way, and what to do first.
pub fn by_hand(
    me: &NodeName,
    held: &LockState,
    claimed: &Claimed,
    leader: Option<u64>,
    members: &[(&str, Role, Option<&LocalStatus>)],
) -> Result<(), String> {
    let is_full = members.iter().any(|(.., status)| status.is_some_and(|status| !space::full(status).is_empty()));
    if is_full && leader.is_some() {
        return Ok(());
    }
    if let Claimed::By(claim) = claimed
        && claim.holder != *me
    {
        return Err(format!("{claim}; 'quorate etcd health' shows when it is done"));
    }
    // Under an alarm no lock can be released, and this command is the cure.
    if members.iter().all(|(.., status)| status.is_none_or(|status| status.alarms.is_empty())) {
        let names: Vec<NodeName> = members.iter().filter_map(|(name, ..)| name.parse().ok()).collect();
        may_change_members(&held.among(&names), me).map_err(|(why, until)| format!("{why}; this waits for {until}"))?;
        if let Claimed::Unreadable { why } = claimed {
            return Err(format!("this version cannot read '/quorate/care' in etcd: {why}"));
        }
    }
    let Some(leader) = leader else {
        return Err("no member reads with quorum, and a member that is defragmented answers no client".into());
    };
    let serves = |status: &Option<&LocalStatus>| status.is_some_and(|status| status.leader == Some(leader));
    match members.iter().find(|(name, role, status)| *name != me.as_str() && *role == Role::Voter && !serves(status)) {
        Some((name, ..)) => Err(format!(
            "{name} does not serve, and a member that is defragmented answers no client: bring it back first"
        )),
        None => Ok(()),
    }
}

const WHAT: &str = "the database of etcd is not defragmented";
