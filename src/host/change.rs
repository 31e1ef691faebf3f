//! The decisions of a network change: whether it needs the reboot lock, and whether it is kept.

use super::render;
use crate::ident::NodeName;
use crate::manifest::host::{Network, Port, joined};
use crate::network::Link;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// A member that has reached no peer's etcd for this long is no part of a quorum, and could never get the lock.
const ISOLATED_AFTER: Duration = Duration::from_secs(60);

/// The quality of the path to a peer, worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Path {
    /// Nothing answers.
    Silent,
    /// A connection opens, and full-size frames are lost.
    SmallFrames,
    /// The host answers, and its etcd does not listen.
    HostOnly,
    /// Its etcd receives full-size frames.
    Whole,
}

/// The paths to all other masters.
pub type Peers = BTreeMap<NodeName, Path>;

/// The way in which a change is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    /// Without a trial: there is no working network to return to.
    AtOnce,
    /// As a trial without the lock: this host's absence cannot cost a quorum.
    Unlocked,
    /// As a trial under the reboot lock.
    Locked,
}

/// Chooses the method. `has_address` says that the host holds its address of the manifest already.
/// `isolated` is the time since the path to any peer was last whole.
pub fn method(may_vote: bool, has_address: bool, peers: &Peers, isolated: Duration) -> Method {
    match may_vote {
        false if !has_address || peers.values().all(|path| *path == Path::Silent) => Method::AtOnce,
        true if !peers.is_empty() && isolated < ISOLATED_AFTER => Method::Locked,
        _ => Method::Unlocked,
    }
}

/// Returns the links that `network` uses as ports.
///
/// # Errors
/// Names a port that this host lacks: networkd would ignore it, and the next boot would have no network.
pub fn ports<'a>(network: &Network, links: &'a [Link]) -> Result<Vec<&'a Link>, String> {
    let find = |port: &Port| match port {
        Port::Name(name) => links.iter().find(|link| link.name == *name || link.alt_names.contains(name)),
        Port::Mac(mac) => {
            let permanent = links.iter().find(|link| link.permanent_macs.contains(mac));
            permanent.or_else(|| links.iter().find(|link| link.mac == Some(*mac) && network.bond.is_none()))
        }
    };
    let missing = |port| format!("this host has no network port '{port}'; it has: {}", joined(links, "; "));
    network.ports.iter().map(|port| find(port).ok_or_else(|| missing(port))).collect()
}

/// Returns the link that holds the master's `address`.
///
/// # Errors
/// It is not the top link of `network`: peers that answer then prove nothing about the new configuration.
pub fn carrier<'a>(network: Option<&Network>, address: IpAddr, links: &'a [Link]) -> Result<&'a Link, String> {
    let top = match network {
        None => None,
        Some(Network { vlan: Some(_), .. }) => Some(render::VLAN),
        Some(Network { bond: Some(_), .. }) => Some(render::BOND),
        Some(network) => ports(network, links)?.first().map(|port| port.name.as_str()),
    };
    match links.iter().filter(|link| link.holds(address)).collect::<Vec<_>>()[..] {
        [link] if top.is_none_or(|top| link.name == top) => Ok(link),
        _ => Err(format!(
            "{} did not come up with {address}; links: {}",
            top.unwrap_or("the network"),
            joined(links, "; ")
        )),
    }
}

/// Judges one look at a network on trial.
///
/// # Errors
/// Names what works less well than `before`.
pub fn verdict(before: &Peers, after: &Peers, silent_gateways: &[IpAddr]) -> Result<(), String> {
    match after.iter().find(|(name, path)| Some(*path) < before.get(*name)) {
        Some((name, Path::SmallFrames)) => Err(format!("full-size frames do not reach {name}: the MTU is too large")),
        Some((name, _)) => Err(format!("{name} does not answer over the new network")),
        None if after.values().max().is_some_and(|best| *best < Path::HostOnly) => {
            Err("no other master answers over the new network".into())
        }
        None => silent_gateways.first().map_or(Ok(()), |gateway| Err(format!("the gateway {gateway} does not answer"))),
    }
}

#[cfg(test)]
mod tests;
