//! The owner of an entry of the member list (M5 of spec/etcd.md).

use super::MemberList;
use super::list::Listed;
use crate::{Desired, Role, peer_url};
use quorate_base::ident::NodeName;
use std::net::IpAddr;

/// The relation of an entry of the member list to the manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fit {
    /// It is this master's.
    Master(NodeName),
    /// It is no master's of the manifest.
    Foreign,
}

/// Finds whose entry it is. The URL decides; a name may be missing (never started) and may not contradict.
pub fn fit(desired: &Desired, listed: &Listed) -> Fit {
    let at = |address| listed.peer_urls == [peer_url(address)];
    match desired.members.iter().find(|(_, address)| at(**address)) {
        Some((name, _)) if listed.name.is_empty() || listed.name == name.as_str() => Fit::Master(name.clone()),
        // With another name or address, a master is another member: the old entry belongs to no master.
        Some(_) | None => Fit::Foreign,
    }
}

/// Returns this master's entry.
pub fn own<'a>(desired: &Desired, view: &'a MemberList) -> Option<&'a Listed> {
    view.members.iter().find(|listed| fit(desired, listed) == Fit::Master(desired.me.clone()))
}

/// Returns the master that takes over this voter's address under a new name, or else its name at a new address. Only
/// that master removes the voter, because only it knows that the change is no typing error.
pub fn moved<'a>(desired: &'a Desired, listed: &Listed) -> Option<(&'a NodeName, &'a IpAddr)> {
    let there = desired.members.iter().find(|(_, address)| listed.peer_urls == [peer_url(**address)]);
    let named = desired.members.iter().find(|(name, _)| name.as_str() == listed.name);
    there.or(named).filter(|_| listed.role == Role::Voter && fit(desired, listed) == Fit::Foreign)
}

/// Returns the voter that this master had at its former address or under its former name.
pub fn former_own<'a>(desired: &Desired, view: &'a MemberList) -> Option<&'a Listed> {
    view.members.iter().find(|listed| moved(desired, listed) == Some((&desired.me, &desired.address)))
}
