//! Manages this master's etcd member: formation, membership, recovery and upkeep (spec/etcd.md).
//!
//! A run goes from [`observe`] through [`plan`] to [`driver`]. What it finds is an [`Observed`], and a step is an
//! [`Action`]. [`capacity`] has the thresholds of disk space.
//!
//! etcd trusts its configuration: it forms a cluster on a wiped disk, even with the old id, and never reports lost writes
//! (experiments E2, E2c and E3 in tests/rules). So these rules hold:
//!
//! - A member with data starts without waiting for peers. An empty one starts as `new` only through [`genesis`].
//! - A member is never removed for being unreachable, and nothing changes without a quorum read.
//! - Data directories are archived by a rename, and never deleted.
//!
//! It may use `base`, `model` and `system`, and builds only on Linux.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

mod action;
pub mod arbiter;
pub mod capacity;
pub mod change;
pub mod client;
pub mod cluster;
pub mod driver;
mod error;
pub mod genesis;
pub mod local;
pub mod marker;
pub mod measure;
pub mod observe;
mod observed;
pub mod plan;
pub mod recovery;
pub mod service;
pub mod survey;
pub mod task;
pub mod upkeep;

pub use action::{Action, CareStep, RecoveryStep};
pub use error::EtcdError;
pub use local::{DataDirectory, Local, LocalStatus, Places};
pub use observed::{Observed, Recent, RecoverySeen};

use quorate_base::ident::{ClusterId, Digest, Generation, NodeName};
use quorate_model::manifest::earlier::Earlier;
use quorate_model::manifest::settings::EtcdSettings;
use quorate_model::manifest::{EtcdPhase, Manifest, Master};
use quorate_model::quorum::policy::Acknowledgements;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

pub use quorate_model::protocol::{AGENT_PORT, CLIENT_PORT, PEER_PORT};

/// The role of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It counts for the quorum.
    Voter,
    /// It receives the log and does not vote yet.
    Learner,
}

/// The etcd member that the manifest asks of this master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Desired {
    /// This master; also the name of its member.
    pub me: NodeName,
    /// Its address.
    pub address: IpAddr,
    /// Every master and its address, this one included.
    pub members: BTreeMap<NodeName, IpAddr>,
    /// The one of them that only votes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arbiter: Option<NodeName>,
    /// The masters of earlier generations that this host knows of and the manifest no longer names. While none of
    /// [`Self::members`] is a member, one of them may be.
    pub former: BTreeMap<NodeName, IpAddr>,
    /// The phase of the cluster: still to be formed, or formed.
    pub phase: EtcdPhase,
    /// `formed.follows`: the etcd cluster that was given up for the one in [`Self::phase`].
    pub follows: Option<u64>,
    /// The knowledge of this host about recoveries before the one in [`Self::phase`].
    pub earlier: Earlier,
    /// The manifest's cluster id.
    pub cluster: ClusterId,
    /// The manifest's generation.
    pub generation: Generation,
    /// The manifest's date.
    #[serde(default)]
    pub issued_at: jiff::Timestamp,
    /// Risks that the signer took knowingly.
    pub acknowledged: Acknowledgements,
    /// The manifest's digest; what masters compare when they attest.
    pub digest: Digest,
    /// The settings that its member starts with.
    pub settings: EtcdSettings,
}

impl Desired {
    /// Returns what `manifest` asks of `master`, which knows this of `earlier` recoveries.
    pub fn new(manifest: &Manifest, master: &Master, earlier: Earlier) -> Self {
        Self {
            me: master.name.clone(),
            address: master.address,
            members: manifest.voters.iter().map(|master| (master.name.clone(), master.address)).collect(),
            arbiter: manifest.arbiter().map(|arbiter| arbiter.name.clone()),
            former: BTreeMap::new(),
            phase: manifest.etcd.clone(),
            follows: manifest.follows,
            earlier,
            cluster: manifest.cluster_id.clone(),
            generation: manifest.generation,
            issued_at: manifest.issued_at,
            acknowledged: manifest.acknowledged.clone(),
            digest: manifest.digest,
            settings: manifest.settings.clone(),
        }
    }

    /// Returns the same for a host that lacks its new address, and stays the member `name` at `address` of the etcd
    /// `cluster`. A recovery waits for the new address too.
    #[must_use]
    pub fn keeping(mut self, name: &NodeName, address: IpAddr, cluster: u64) -> Self {
        if self.members.insert(name.clone(), address).is_none() {
            self.members.remove(&self.me);
        }
        if matches!(self.phase, EtcdPhase::Recovery(_)) {
            self.phase = EtcdPhase::Formed { cluster_id: cluster };
        }
        Self { me: name.clone(), address, ..self }
    }

    /// Returns whether the manifest no longer names this master: not under this name at this address.
    pub fn is_leaving(&self) -> bool {
        self.members.get(&self.me) != Some(&self.address)
    }

    /// Returns whether `cluster` can be the etcd cluster that the manifest means.
    pub fn may_be(&self, cluster: u64) -> bool {
        match &self.phase {
            EtcdPhase::Formed { cluster_id } => *cluster_id == cluster,
            EtcdPhase::Recovery(order) => order.lost != cluster,
            EtcdPhase::Genesis => true,
        }
    }

    /// Returns the date and generation of the manifest.
    pub fn edition(&self) -> cluster::Edition {
        cluster::Edition { issued_at: self.issued_at, generation: self.generation }
    }

    /// Returns the recovery that the manifest orders.
    pub fn recovery(&self) -> Option<&quorate_model::manifest::Recovery> {
        if let EtcdPhase::Recovery(order) = &self.phase { Some(order) } else { None }
    }

    /// Returns whether `formed.follows` gives up `cluster`.
    pub fn gives_up(&self, cluster: u64) -> bool {
        self.follows == Some(cluster) && !self.may_be(cluster)
    }

    /// Returns whether the member of this name is the arbiter's. It is the last choice for a leader.
    pub fn is_arbiter(&self, name: &str) -> bool {
        self.arbiter.as_ref().is_some_and(|arbiter| arbiter.as_str() == name)
    }

    /// Returns the other masters that can serve the API.
    pub fn other_servers(&self) -> impl Iterator<Item = (&NodeName, &IpAddr)> {
        self.peers().filter(|(name, _)| !self.is_arbiter(name.as_str()))
    }

    /// Returns whether this is a server in a cluster with an arbiter, where a spare vote need not mean a spare server.
    pub fn is_beside_arbiter(&self) -> bool {
        self.arbiter.as_ref().is_some_and(|arbiter| *arbiter != self.me)
    }

    /// Returns the other masters.
    pub fn peers(&self) -> impl Iterator<Item = (&NodeName, &IpAddr)> {
        self.members.iter().filter(|(_, address)| **address != self.address)
    }
}

/// Returns the peer URL of a member at `address`.
pub fn peer_url(address: IpAddr) -> String {
    format!("https://{}", SocketAddr::new(address, PEER_PORT))
}

/// Returns the client URL of a member at `address`.
pub fn client_url(address: IpAddr) -> String {
    format!("https://{}", SocketAddr::new(address, CLIENT_PORT))
}

/// The port of etcd's metrics and health, as with kubeadm.
pub const METRICS_PORT: u16 = 2381;

/// Returns the URL for health probes of the member at `address`. They hold no certificate, so it is on loopback.
pub fn metrics_url(address: IpAddr) -> String {
    format!("http://{}", metrics_address(address))
}

fn metrics_address(address: IpAddr) -> SocketAddr {
    let own = if address.is_loopback() { address } else { IpAddr::from([127, 0, 0, 1]) };
    SocketAddr::new(own, METRICS_PORT)
}
