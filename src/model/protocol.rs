//! The requests and answers that pass between the workstation and a master over SSH. One side may run the previous release.

use jiff::Timestamp;
use quorate_base::ident::NodeName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

/// The input of `quorate receive`. Both sides ignore fields that they do not know.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Delivery {
    /// The master that the receiving host has to be under this manifest; none for one that the manifest removes.
    pub master: Option<NodeName>,
    /// The manifest.
    pub manifest: String,
    /// Its signatures.
    pub signature: String,
    /// The master's node bundle.
    pub bundle: Option<String>,
    /// For a dry run without signatures: the fingerprints of the keys that would sign, as far as they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signers: Option<Vec<String>>,
}

/// The output of `quorate receive`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Receipt {
    /// The time before the files were dropped, by the master's clock.
    pub at: Timestamp,
}

/// A part of the migration. All masters finish one before any begins the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// The master is checked and has a snapshot.
    Snapshot,
    /// quorate holds the VIP.
    Vip,
    /// The old etcd trusts quorate's CA.
    Trust,
    /// quorate runs the member.
    Etcd,
    /// kubeadm knows that etcd is external.
    Kubeadm,
}

impl Stage {
    /// All stages in order.
    pub const ALL: [Self; 5] = [Self::Snapshot, Self::Vip, Self::Trust, Self::Etcd, Self::Kubeadm];
    /// The final stage.
    pub const LAST: Self = Self::Kubeadm;

    /// Returns the stage before this one.
    pub fn previous(self) -> Option<Self> {
        Self::ALL.into_iter().rfind(|stage| *stage < self)
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}").to_lowercase())
    }
}

/// The progress of one master.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// The last stage that is complete.
    pub done: Option<Stage>,
    /// The stage after it, while that is partly done or partly undone. The master has the reboot lock then.
    pub partial: Option<Stage>,
    /// True when quorate's VRRP daemon may run.
    pub owns_vip: bool,
}

impl Progress {
    /// Returns whether the migration has begun here and not ended.
    pub fn is_midway(&self) -> bool {
        self.touched().is_some() && self.done != Some(Stage::LAST)
    }

    /// Returns the last stage that has changed anything.
    pub fn touched(&self) -> Option<Stage> {
        self.partial.or(self.done)
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.partial, self.done) {
            (Some(stage), _) => write!(f, "stage '{stage}' is under way here, or was interrupted"),
            (None, Some(Stage::LAST)) => f.write_str("quorate runs this master, and the way back is open"),
            (None, Some(stage)) => write!(f, "stage '{stage}' is done here"),
            (None, None) => f.write_str("the former software runs this master"),
        }
    }
}

/// The operator's decisions for one run.
#[derive(Debug, Clone, Default)]
pub struct Consent {
    /// The masters that are lost for good.
    pub without: BTreeSet<NodeName>,
    /// The losses that are accepted, each by the word that its refusal names.
    pub accepted: BTreeSet<String>,
}

/// The port at which etcd serves clients.
pub const CLIENT_PORT: u16 = 2379;
/// The port at which etcd's members speak to each other.
pub const PEER_PORT: u16 = 2380;
/// The port of the genesis agent. It is next to etcd's, and unassigned.
pub const AGENT_PORT: u16 = 2382;
/// The port at which API servers reach a kubelet.
pub const KUBELET_PORT: u16 = 10250;

/// A kind of traffic between masters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Traffic {
    /// A TCP port.
    Tcp(u16),
    /// A UDP port.
    Udp(u16),
    /// IP protocol 112.
    Vrrp,
}

/// A result that needs the operator. Masters are given by their addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Problem {
    /// Packets do not arrive.
    Blocked {
        /// The receiver.
        to: IpAddr,
        /// The packets.
        traffic: Traffic,
        /// The sender.
        from: IpAddr,
    },
    /// Another program listens at quorate's own port on this master.
    PortTaken(IpAddr),
}

/// The two ways on from a return to a backup that has fenced its cluster.
pub const FINISH_OR_CANCEL: &str = "'quorate apply --key KEY --discard-newer-data' finishes the return, and \
                                    'quorate apply --key KEY --cancel-recovery' keeps the present data";
/// A return to a backup takes no further step once the operator's command has been silent for so long.
pub const ATTENDED_FOR: std::time::Duration = std::time::Duration::from_secs(10);

/// The note that a workstation leaves on each master when it has copied a backup into the site's folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupCopy {
    /// The time of the backup.
    pub taken_at: Timestamp,
    /// The workstation and its folder.
    pub place: String,
}

/// The remedy if no operator's key can open the backups.
pub const ADD_RECIPIENT: &str = "run 'ssh-keygen -t ed25519 -f ~/.ssh/quorate-backup', list the line of its .pub file in \
                                 'spec.backup.recipients', and run 'quorate apply --key KEY'";
