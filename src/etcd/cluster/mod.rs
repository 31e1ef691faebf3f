//! The types that describe the cluster: its member list, alarms and hashes, and what the peers' ports show.
//!
//! A list from a peer port ([`PeerSeen::Members`]) proves that a cluster exists, but may be stale. Changes rest only on a
//! [`MemberList`] (M2).
//!
//! It may use the folders `local` and `marker`.

pub mod advice;
pub mod alarm;
pub mod claim;
pub mod compare;
pub mod condition;
pub mod fit;
pub mod list;
pub mod sample;
pub mod seats;

use super::local::highwater::seal::Sealed;
use super::marker::round::Nonce;
use claim::Claimed;
use list::Listed;
use quorate_base::ident::{Generation, NodeName};
pub use quorate_model::manifest::edition::Edition;
use quorate_model::reboot_lock::LockState;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The condition of a member, as its own endpoint answers. Plan, summary, status, metrics and page all show this one
/// verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Condition {
    /// It answers as that member of that cluster, follows the same leader, and has no alarm.
    Healthy,
    /// It was asked, and does not.
    Unhealthy {
        /// The thing that it lacks, in words.
        why: String,
    },
    /// It was not asked, so nothing is known of it. It never counts as healthy, and it is never shown as down.
    NotAsked {
        /// The reason why this master could not ask.
        why: String,
    },
}

/// The answer of the peer port of another master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerSeen {
    /// The host answers, and nothing listens there.
    NotListening,
    /// A member shows its list; possibly stale.
    Members {
        /// The etcd cluster id.
        cluster: u64,
        /// Its list.
        members: Vec<Listed>,
    },
    /// No answer, or none that proves who it is. It may hold anything.
    Silent {
        /// The error, as text.
        why: String,
    },
    /// It proves who it is, and closes the connection without a TLS alert, as etcd does for a revoked certificate. Or
    /// its certificate is from a CA that this host does not know.
    HangsUp {
        /// The error, as text.
        why: String,
    },
}

/// etcd's member list, read after a linearizable read at the same endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberList {
    /// The etcd cluster id.
    pub cluster: u64,
    /// All members, voters and learners.
    pub members: Vec<Listed>,
    /// The leader's member id.
    pub leader: u64,
    /// The genesis that the cluster came from, as recorded in it.
    pub genesis: Option<Nonce>,
    /// The newest manifest by which the member list was changed, as recorded in it.
    pub generation: Option<Generation>,
    /// The recovery that the cluster came out of, as recorded in it.
    pub recovered: Option<Recovered>,
    /// The latest manifest under which its members ran; none if they run a release up to 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edition: Option<Edition>,
    /// The latest generation that has fenced it, if it takes no writes for that reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<Generation>,
    /// The error, if the record of the genesis, a change or a recovery cannot be read. No membership changes while this is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreadable: Option<String>,
    /// The furthest state that each master recorded of its own member; any master could have written it.
    pub marks: BTreeMap<NodeName, Sealed>,
    /// The error for each master whose mark cannot be read.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unreadable_marks: BTreeMap<NodeName, String>,
    /// The master that is away on purpose, as recorded in it.
    pub turn: LockState,
    /// The claim of the master that is at work on its own member, as recorded in it.
    #[serde(default)]
    pub claimed: Claimed,
    /// The master that gave it.
    pub from: NodeName,
}

impl MemberList {
    /// Returns the entry of that member id.
    pub fn member(&self, id: u64) -> Option<&Listed> {
        self.members.iter().find(|listed| listed.id == id)
    }

    /// Returns whether this cluster records that one of its recoveries gave up `cluster`.
    pub fn replaces(&self, cluster: u64) -> bool {
        self.recovered.as_ref().is_some_and(|recovered| recovered.given_up.contains(&cluster))
    }
}

/// The health of all members, read with quorum. The rules of the reboot lock use it.
#[derive(Debug, Clone)]
pub struct ClusterHealth {
    /// The member list.
    pub view: MemberList,
    /// The condition of each listed member, by member id.
    pub conditions: BTreeMap<u64, Condition>,
    /// The log index that each member had applied, of those that answered.
    pub applied: BTreeMap<u64, u64>,
    /// The alarms that they name.
    pub alarms: Vec<String>,
    /// The last notice of each master.
    pub notices: BTreeMap<NodeName, Vec<u8>>,
}

/// The record in a cluster that came out of a recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Recovered {
    /// The nonce of the recovery that made it.
    pub nonce: Nonce,
    /// The master that restored it; none in the record of an older program.
    #[serde(default)]
    pub by: Option<NodeName>,
    /// Every etcd cluster that was given up on the way, oldest first.
    pub given_up: Vec<u64>,
}

/// The evidence of the peers' ports and of a quorum read about whether a cluster exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence<'a> {
    /// It exists and its member list was read with quorum.
    Quorum(&'a MemberList),
    /// A peer shows a cluster that has run, and no quorum read succeeded.
    NoQuorum {
        /// The etcd cluster id shown.
        cluster: u64,
    },
    /// Members are up whose cluster has not run yet.
    Forming,
    /// Every other master answered, and none of them runs etcd.
    None,
    /// No peer shows a cluster, and not all answered.
    Unknown,
}

/// Reads the evidence.
pub fn evidence<'a>(view: Option<&'a MemberList>, peers: &BTreeMap<NodeName, PeerSeen>) -> Evidence<'a> {
    if let Some(view) = view {
        return Evidence::Quorum(view);
    }
    let mut forming = Evidence::None;
    for seen in peers.values() {
        match seen {
            PeerSeen::Members { cluster, members } if members.iter().any(Listed::has_run) => {
                return Evidence::NoQuorum { cluster: *cluster };
            }
            PeerSeen::Members { .. } => forming = Evidence::Forming,
            PeerSeen::Silent { .. } | PeerSeen::HangsUp { .. } if forming == Evidence::None => {
                forming = Evidence::Unknown;
            }
            PeerSeen::Silent { .. } | PeerSeen::HangsUp { .. } | PeerSeen::NotListening => {}
        }
    }
    forming
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Role;

    fn listed(client_urls: &[&str]) -> Listed {
        Listed {
            id: 1,
            name: "m1".into(),
            peer_urls: vec!["https://10.0.0.1:2380".into()],
            client_urls: client_urls.iter().map(|url| (*url).to_owned()).collect(),
            role: Role::Voter,
        }
    }

    #[test]
    fn a_silent_peer_makes_the_absence_of_a_cluster_unknown() {
        let name = |text: &str| text.parse::<NodeName>().unwrap();
        let silent = || PeerSeen::Silent { why: "timed out".into() };
        let members = |urls| PeerSeen::Members { cluster: 7, members: vec![listed(urls)] };
        let table = [
            (PeerSeen::NotListening, PeerSeen::NotListening, Evidence::None),
            (PeerSeen::NotListening, silent(), Evidence::Unknown),
            (silent(), PeerSeen::NotListening, Evidence::Unknown),
            (PeerSeen::HangsUp { why: "closed".into() }, PeerSeen::NotListening, Evidence::Unknown),
            (silent(), members(&[]), Evidence::Forming),
            (members(&[]), silent(), Evidence::Forming),
            (silent(), members(&["https://10.0.0.1:2379"]), Evidence::NoQuorum { cluster: 7 }),
            (members(&[]), members(&["https://10.0.0.1:2379"]), Evidence::NoQuorum { cluster: 7 }),
        ];
        for (first, second, expected) in table {
            let peers = BTreeMap::from([(name("m2"), first), (name("m3"), second)]);
            assert_eq!(evidence(None, &peers), expected, "{peers:?}");
        }
    }
}
