//! Takes a running cluster over from other software, and gives it back (spec/migration.md).
//!
//! [`plan`] orders the steps and [`admission`] judges the cluster; `stages` drives them on one master.
//!
//! It may use the folders `downtime`, `preflight` and `vip`.

pub mod admission;
mod checks;
mod data;
pub mod discover;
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

use quorate_model::protocol::Consent;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

/// The administrator's kubeconfig on a master that kubeadm set up.
pub const ADMIN_CONF: &str = "/etc/kubernetes/admin.conf";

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

/// Checks that the operator has accepted each loss, given by its word and its description.
///
/// # Errors
/// Names all the others, and the option that accepts them.
pub fn require_consent(consent: &Consent, losses: impl IntoIterator<Item = (String, String)>) -> Result {
    let (words, texts): (Vec<_>, Vec<_>) = losses.into_iter().filter(|it| !consent.accepted.contains(&it.0)).unzip();
    if words.is_empty() {
        return Ok(());
    }
    Err(Error::Refused(format!("{}. To go on anyway, add '--accept {}'", texts.join(". "), words.join(","))))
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
                quorate_etcd::plan::MIGRATE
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
