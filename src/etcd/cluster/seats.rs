//! The member list in the terms of the reboot lock's rule.

use super::fit::{Fit, fit, own};
use super::list::Listed;
use super::{Condition, MemberList};
use crate::{Desired, Role};
use quorate_base::ident::NodeName;
use quorate_model::reboot_lock::permission::{List, Membership, Peer};
use std::collections::BTreeMap;

/// Returns the list, without alarms and the masters' reports.
pub fn list(desired: &Desired, view: &MemberList, conditions: &BTreeMap<u64, Condition>) -> List {
    let strangers = view.members.iter().filter(|listed| fit(desired, listed) == Fit::Foreign);
    let peer = |name: &NodeName| {
        let listed = entry(desired, view, name);
        Peer { name: name.clone(), seat: seat(listed), unhealthy: unhealthy(conditions, listed), told: None }
    };
    List {
        own: seat(own(desired, view)),
        leads: own(desired, view).is_some_and(|own| own.id == view.leader),
        peers: desired.peers().map(|(name, _)| peer(name)).collect(),
        strangers: strangers.map(|listed| (format!("member {}", listed.label()), seat(Some(listed)))).collect(),
        changed_by: view.generation,
        held: view.turn.among(desired.members.keys()),
        at_work: view.claimed.in_the_way(desired),
        alarms: Vec::new(),
    }
}

pub fn seat(listed: Option<&Listed>) -> Membership {
    listed.map_or(
        Membership::Absent,
        |listed| if listed.role == Role::Voter { Membership::Voter } else { Membership::Learner },
    )
}

pub fn entry<'a>(desired: &Desired, view: &'a MemberList, name: &NodeName) -> Option<&'a Listed> {
    view.members.iter().find(|listed| fit(desired, listed) == Fit::Master(name.clone()))
}

/// Returns why a member is not known to be healthy.
pub fn unhealthy(conditions: &BTreeMap<u64, Condition>, listed: Option<&Listed>) -> Option<String> {
    match listed.and_then(|listed| conditions.get(&listed.id)) {
        Some(Condition::Healthy) => None,
        Some(Condition::Unhealthy { why } | Condition::NotAsked { why }) => Some(why.clone()),
        None => Some("it was not asked".into()),
    }
}
