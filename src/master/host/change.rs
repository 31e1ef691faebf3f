//! The decisions of a network change: whether it needs the reboot lock, and whether it is kept.

use quorate_base::ident::NodeName;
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
