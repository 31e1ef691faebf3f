//! Kubernetes' control plane on the masters. kubeadm does the work; quorate adds order and proof of health.
//!
//! The workstation collects a [`Survey`] from each master, decides in [`plan`], and sends one [`Request`] at a time over
//! SSH. The master package carries it out with kubeadm and kubectl.
//!
//! It may use the folders `manifest`, `pki`, `reboot_lock` and `yaml`.

pub mod change;
pub mod cni;
pub mod drift;
pub mod encryption;
pub mod endpoint;
pub mod eviction;
pub mod generated;
pub mod hardening;
pub mod input;
pub mod kubeconfig;
pub mod marks;
pub mod older;
pub mod plan;
pub mod pod;
pub mod presence;
pub mod proof;
pub mod proxy;
pub mod relief;
pub mod retirement;
pub mod service;
pub mod serving;
pub mod settings;
pub mod state;
pub mod version;
pub mod withdrawal;
pub mod workers;
pub mod workloads;

use change::{Change, Files, Reach};
use quorate_base::ident::{ClusterId, Digest, NodeName};
use serde::{Deserialize, Serialize};
use settings::Settings;
use std::collections::BTreeMap;
use std::path::PathBuf;
use version::Version;

/// The place on a master of the kubeadm that an upgrade brings along.
pub const UPLOADED_KUBEADM: &str = "/var/lib/quorate/kubeadm";

/// The reason of an upgrade's hold on the reboot lock.
pub const UPGRADE_REASON: &str = "Kubernetes upgrade; if interrupted, repeat 'quorate kubernetes upgrade'";

/// The reason why a command stops.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request is wrong or unsafe.
    #[error("{0}")]
    Refused(String),
    /// A program or a file operation failed.
    #[error("{0}")]
    Failed(String),
    /// The same request may succeed later.
    #[error("{0}")]
    Waiting(String),
}

impl From<quorate_base::durable::DurableError> for Error {
    fn from(error: quorate_base::durable::DurableError) -> Self {
        Self::Failed(quorate_base::journal::chain(&error))
    }
}

/// A result with this module's error.
pub type Result<T = ()> = std::result::Result<T, Error>;

/// The unfinished work, in status, of a control plane that has run on a given-up etcd cluster.
pub const RESTART: &str = "restart";

/// A change to one master.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Work {
    /// The first master of a new cluster.
    Init,
    /// The first master of a cluster whose etcd was restored.
    Restore,
    /// A further master.
    Join,
    /// New certificates.
    Renew,
    /// A new version of the control plane.
    Upgrade,
    /// New settings, names or addresses.
    Configure,
}

impl std::fmt::Display for Work {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// The state of one master.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Survey {
    /// The master.
    pub name: NodeName,
    /// True when it holds the VIP.
    pub holds_vip: bool,
    /// True when a quorum read found Kubernetes' keys in etcd.
    pub etcd_has_cluster: bool,
    /// The digest of Kubernetes' CA certificate.
    pub ca: Option<Digest>,
    /// The oldest version among its static pods; none without any.
    pub control_plane: Option<Version>,
    /// The installed kubeadm.
    pub kubeadm: Version,
    /// The installed kubelet.
    pub kubelet: Version,
    /// The work that has begun and not ended.
    pub unfinished: Vec<Work>,
    /// The target of an upgrade that has held the reboot lock since it began.
    pub upgrading_to: Option<Version>,
    /// The reason why its control plane is not known to be healthy.
    pub unhealthy: Option<String>,
}

/// One of Kubernetes' Node objects.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Node {
    /// Its name.
    pub name: String,
    /// The version that its kubelet reports.
    pub kubelet: Option<Version>,
    /// True when it has the control plane's label.
    pub is_master: bool,
    /// True when it is Ready.
    pub is_ready: bool,
    /// Its addresses.
    pub addresses: Vec<std::net::IpAddr>,
}

/// Everything beside etcd that a blank master needs to serve the same cluster.
#[derive(Clone, Serialize, Deserialize)]
pub struct Keys {
    /// The manifest's cluster id.
    pub cluster: ClusterId,
    /// The CAs, the service account key and the API server's configuration files.
    pub files: BTreeMap<PathBuf, String>,
    /// kubeadm's configuration.
    pub settings: Settings,
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.files.keys()).finish()
    }
}

/// The input of `quorate kubernetes step`. It travels on standard input, because it may hold keys.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    /// The cluster that the receiving host has to belong to.
    pub cluster: ClusterId,
    /// The master that it has to be.
    pub master: NodeName,
    /// Documents that replace the stored ones of their kinds.
    pub settings: Settings,
    /// The task.
    pub step: Step,
}

/// One task of a master.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Step {
    /// Answer with a [`Survey`].
    Survey,
    /// Answer with every [`Node`].
    Nodes,
    /// Answer with the [`Keys`].
    Keys,
    /// Answer with a new kubeconfig for an administrator.
    Kubeconfig,
    /// Wait until the control plane is healthy.
    Verify,
    /// Have kubeadm check the request's settings.
    Validate,
    /// Store the user's files on a master that has yet to be set up.
    Place(Files),
    /// Answer with the cluster's [`Settings`].
    Settings,
    /// Answer with the [`change::Difference`] that this change would make.
    Compare(Change),
    /// Make the change, or undo it if it fails.
    Configure(Change),
    /// Undo an interrupted change.
    Undo,
    /// Store the settings that all masters now run, and answer with the changes to the cluster's records.
    Publish {
        /// The extent of the change.
        reach: Reach,
        /// True to change nothing.
        is_dry_run: bool,
    },
    /// Create the cluster.
    Init,
    /// Start a control plane on a restored etcd.
    Restore(Keys),
    /// Join the running cluster.
    Join(Keys),
    /// Restart the control plane after a recovery of etcd.
    Restart,
    /// Evict the pods from the Node of a worker, or of a master that is about to leave.
    Drain(String),
    /// Drains this master's node for that kubelet. The node takes pods again when the master releases the reboot lock.
    DrainFor(Version),
    /// Archive and delete the Node of a former master whose containers the workstation has stopped.
    RemoveNode(String),
    /// Do the same for any other former master, if its host is off.
    RemoveNodeIfOff(String),
    /// Let ordinary pods run on this master, or keep them off.
    Schedule(bool),
    /// Apply the objects in this YAML text.
    Apply(String),
    /// Succeed if the masters are Ready and kube-proxy and CoreDNS run.
    Ready,
    /// Move one of CoreDNS's pods if all are on one node.
    SpreadDns,
    /// Renew kubeadm's certificates.
    Renew,
    /// Run the upgrade's checks and pull its images.
    Prepare(Upgrade),
    /// Upgrade the control plane.
    Upgrade(Upgrade),
    /// Do the cluster's part of the work on workers.
    Workers(workers::Call),
}

/// The upgrade of one master.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Upgrade {
    /// The target.
    pub to: Version,
    /// True for the master that also upgrades the cluster's stored configuration.
    pub is_first: bool,
    /// True to run [`UPLOADED_KUBEADM`] in place of the installed one.
    pub is_uploaded: bool,
}

/// Returns the items of a list, and none of anything else.
pub fn items(list: &serde_json::Value) -> impl Iterator<Item = &serde_json::Value> {
    list.as_array().into_iter().flatten()
}

/// Reads YAML mappings. The error leaves out the text, which may hold a key.
fn documents(text: &str) -> Result<Vec<serde_json::Value>> {
    let read = serde_saphyr::from_multiple(text.trim_start_matches('\u{feff}')).map_err(|error| {
        let line = error.location().map_or(1, |at| at.line());
        Error::Refused(format!("line {line} is not valid in a YAML mapping; correct it"))
    })?;
    Ok(read.into_iter().map(serde_json::Value::Object).collect())
}

/// Reads a YAML file of one mapping; an empty file is null.
pub fn document(text: &str) -> Result<serde_json::Value> {
    let mut all = documents(text)?;
    if all.len() > 1 {
        return Err(Error::Refused("it has several YAML documents; keep one".into()));
    }
    Ok(all.pop().unwrap_or_default())
}

pub fn yaml(value: &serde_json::Value) -> Result<String> {
    serde_saphyr::to_string(value).map_err(|error| Error::Failed(format!("cannot write YAML: {error}")))
}

#[cfg(test)]
mod tests;
