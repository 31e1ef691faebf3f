//! The messages by which the workstation manages workers. It sends a [`Task`] to a worker, and a [`Call`] to a master,
//! because only masters may change the cluster's objects.

pub mod claims;
pub mod node;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

use super::settings::{API_VERSION, INIT, JOIN, Settings, UPGRADE, merge, node_ip};
use super::version::Version;
use crate::manifest::host::Network;
use crate::manifest::worker::Worker;
use crate::reboot_lock::rollout::slot::Slot;
use claims::{Claims, Edit};
use node::{Listing, WorkerNode};
use quorate_base::ident::{ClusterId, Digest, Generation, NodeName};
use quorate_base::version::ImageVersion;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A request to a master.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Call {
    /// Answer with the [`Fleet`], if this master has a control plane.
    List,
    /// Answer with this Node, if it exists.
    Node(String),
    /// Give these Nodes the labels and taints of this generation.
    Mark(Generation, Vec<(String, Listing)>),
    /// Answer with a new [`Invitation`].
    Invite,
    /// Delete the token with this id.
    Withdraw(String),
    /// Succeed once the API server reaches this Node's kubelet.
    Reach(String),
    /// Edit the claims, and answer with them.
    Claim(Edit),
}

/// The cluster's side of its workers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Fleet {
    /// All Nodes by name, the masters' included.
    pub nodes: std::collections::BTreeMap<String, WorkerNode>,
    pub claims: Claims,
    /// The fingerprint of Kubernetes' CA.
    pub ca: Digest,
    /// The address by which nodes reach the API.
    pub endpoint: String,
    /// The versions of the API servers.
    pub servers: Vec<Version>,
    /// The result of [`shared`].
    pub settings: Settings,
}

/// The credentials for one join.
#[derive(Clone, Serialize, Deserialize)]
pub struct Invitation {
    /// The public part of the token.
    pub id: String,
    /// A kubeconfig with the endpoint, the CA's certificate and the token.
    pub kubeconfig: String,
}

impl std::fmt::Debug for Invitation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.id)
    }
}

/// The input of `quorate kubernetes worker`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    /// The cluster and the worker that the host has to be, except for a survey.
    pub cluster: ClusterId,
    pub worker: NodeName,
    pub task: Task,
}

/// A request to a worker. It answers each with its [`State`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Task {
    /// Change nothing.
    Survey,
    /// Record that the host has to reboot, to clear its former Node's network.
    NoteRejoin,
    /// Run `kubeadm join`.
    Join(Invitation, Settings),
    /// Point kubelet at the endpoint and restart it, which also registers a deleted Node again.
    Reconnect { endpoint: String },
    /// Run `kubeadm upgrade node`.
    Upgrade(super::Upgrade, Settings),
    /// Install the manifest's image into the spare slot.
    Stage,
    /// Reboot, unless this boot is over.
    Reboot(String),
}

/// The state of a host at a worker's address.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct State {
    /// The cluster and the digest of its manifest in force.
    pub manifest: Option<(ClusterId, Digest)>,
    /// The worker that it is under that manifest.
    pub name: Option<NodeName>,
    /// True if it is a master, or still has a master's keys.
    pub is_master: bool,
    /// The version of its newest trust file.
    pub trust: u64,
    /// The id of this boot.
    pub boot: String,
    /// True if it got a new Node in this boot. Its CNI plugin's links may still have the old Node's addresses.
    pub has_rejoined: bool,
    /// True if its kubelet has a Node's certificate, in use or not.
    #[serde(default)]
    pub was_node: bool,
    /// The last network that worked.
    pub network: Option<Network>,
    pub settings: HostSettings,
    /// True if its disk is encrypted, and no workstation has the recovery key.
    pub lacks_recovery_key: bool,
    /// The installed programs.
    pub kubeadm: Option<Version>,
    pub kubelet: Option<Version>,
    pub membership: Option<Membership>,
    /// None on a host that runs no image.
    pub image: Option<Image>,
}

/// The progress of `spec.host`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostSettings {
    #[default]
    Applied,
    Pending,
    /// The new network has failed its trial, for this reason.
    Reverted(String),
    Failed(String),
}

/// The cluster that a host's kubelet has joined.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Membership {
    /// The name of its Node.
    pub node: String,
    /// The fingerprint of the cluster's CA.
    pub ca: Digest,
    /// The URL of the API.
    pub server: String,
    pub has_expired: bool,
    /// The kubeadm that last wrote kubelet's settings, if quorate ran it.
    pub configured_by: Option<Version>,
}

/// The running image, and the slot of the one that the manifest names.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Image {
    pub runs: ImageVersion,
    /// True while the boot loader may still fall back.
    pub is_on_trial: bool,
    pub slot: Slot,
    /// The kubelet in that slot.
    pub kubelet: Option<Version>,
}

/// Returns the part of the masters' `settings` that applies to workers too. The rest may hold secrets, or names their files.
pub fn shared(settings: &Settings) -> Settings {
    let mut registration = json!({});
    for kind in [INIT, JOIN] {
        for key in ["ignorePreflightErrors", "imagePullPolicy", "imagePullSerial"] {
            if let Some(value) = settings.of(kind)["nodeRegistration"].get(key) {
                registration[key] = value.clone();
            }
        }
    }
    let node = json!({ "ignorePreflightErrors": settings.of(UPGRADE)["node"]["ignorePreflightErrors"] });
    let document = |kind: &str, key: &str, value: Value| {
        (kind.into(), json!({ "apiVersion": API_VERSION, "kind": kind, key: value }))
    };
    Settings([document(JOIN, "nodeRegistration", registration), document(UPGRADE, "node", node)].into())
}

/// Returns the file for `kubeadm join`. The Node registers with its taints, so that no pod lands there before them.
pub fn join_configuration(worker: &Worker, shared: &Settings, kubeconfig: &str) -> String {
    let flags = [json!({ "name": "node-ip", "value": node_ip(worker.address, worker.network.as_ref()) })];
    let registration = json!({ "name": worker.name, "taints": worker.marks.taints, "kubeletExtraArgs": flags });
    let mut join = shared.of(JOIN);
    merge(
        &mut join,
        &json!({ "nodeRegistration": registration, "discovery": { "file": { "kubeConfigPath": kubeconfig } } }),
    );
    join.to_string()
}

#[cfg(test)]
mod tests;
