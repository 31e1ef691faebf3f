//! Takes a running cluster over from other software, and gives it back (spec/migration.md).
//!
//! [`plan`] orders the steps and [`admission`] judges the cluster; `stages` drives them on one master.

pub mod admission;
mod checks;
mod data;
pub mod flags;
pub mod identify;
mod kubeadm;
pub mod listen;
pub mod old_etcd;
pub mod plan;
pub mod pod;
pub mod ports;
pub mod run;
mod service;
pub(crate) mod stages;
mod steps;
pub mod store;
pub mod wire;

use crate::ident::NodeName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

/// The administrator's kubeconfig on a master that kubeadm set up.
pub const ADMIN_CONF: &str = "/etc/kubernetes/admin.conf";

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

/// The etcd member that other software runs on this host, with paths as the host sees them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OldEtcd {
    /// The address that it advertises to clients.
    pub address: IpAddr,
    /// Its TLS client port.
    pub port: u16,
    /// Its data directory.
    pub data: PathBuf,
    /// The user and group that own the data.
    pub owner: (u32, u32),
    /// The CA files for its clients and peers.
    pub ca_files: BTreeSet<PathBuf>,
    /// Its peer certificate, which serves as a client's too.
    pub certificate: PathBuf,
    /// The key of that certificate.
    pub key: PathBuf,
}

/// The operator's decisions for one run.
#[derive(Debug, Clone, Default)]
pub struct Consent {
    /// The masters that are lost for good.
    pub without: BTreeSet<NodeName>,
    /// The losses that are accepted, each by the word that its refusal names.
    pub accepted: BTreeSet<String>,
}

impl Consent {
    /// Checks that the operator has accepted each loss, given by its word and its description.
    ///
    /// # Errors
    /// Names all the others, and the option that accepts them.
    pub fn covers(&self, losses: impl IntoIterator<Item = (String, String)>) -> Result {
        let (words, texts): (Vec<_>, Vec<_>) = losses.into_iter().filter(|it| !self.accepted.contains(&it.0)).unzip();
        if words.is_empty() {
            return Ok(());
        }
        Err(Error::Refused(format!("{}. To go on anyway, add '--accept {}'", texts.join(". "), words.join(","))))
    }
}

/// Another program at etcd's ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stranger {
    /// The program and the port, as a sentence.
    pub what: String,
    /// True when it looks like a member of a cluster.
    pub is_etcd: bool,
}

impl Stranger {
    /// Returns what an administrator can do.
    pub fn remedy(&self) -> String {
        match self.is_etcd {
            true => format!(
                "{}. If that etcd is not needed, stop and disable it, then run 'rm /var/lib/quorate/etcd/other-etcd'",
                crate::etcd::plan::MIGRATE
            ),
            false => "stop that program or give it another port; 'ss -ltnp' shows it".into(),
        }
    }
}

/// The reason why a migration does not go on. The text includes the remedy.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An administrator has to change something first.
    #[error("{0}")]
    Refused(String),
    /// Another master, or etcd, is not ready.
    #[error("{0}")]
    Waiting(String),
    /// A step did not work.
    #[error("{0}")]
    Failed(String),
}

/// The result of a part of the migration.
pub type Result<T = ()> = std::result::Result<T, Error>;
