//! A worker's Node, and the patch that gives it the manifest's labels and taints.

use crate::kubernetes::version::Version;
use crate::kubernetes::{Node, items, marks, workloads};
use crate::manifest::worker::Worker;
use crate::manifest::worker::marks::{Marks, Taint};
use quorate_base::ident::NodeName;
use quorate_base::sanitize;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::net::IpAddr;

/// The annotation with a Node's [`Listing`]. quorate removes no Node that lacks it.
pub const ANNOTATION: &str = "quorate/worker";

/// The entry of the manifest that a Node last had. It tells quorate's labels and taints from those of others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    pub name: NodeName,
    pub address: IpAddr,
    /// True once the Node was seen Ready, and the API server has reached its kubelet.
    pub verified: bool,
    #[serde(flatten)]
    pub marks: Marks,
}

impl Listing {
    pub fn of(worker: &Worker) -> Self {
        Self { name: worker.name.clone(), address: worker.address, verified: true, marks: worker.marks.clone() }
    }

    /// Returns whether it is the entry of `worker`, whatever its labels and taints.
    pub fn is_of(&self, worker: &Worker) -> bool {
        self.name == worker.name && self.address == worker.address
    }
}

/// A Node, with the fields that the work on workers reads.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WorkerNode {
    #[serde(flatten)]
    pub node: Node,
    pub is_cordoned: bool,
    /// The boot from which its kubelet last reported.
    pub boot: String,
    pub marks: Marks,
    pub listing: Option<Listing>,
}

impl std::ops::Deref for WorkerNode {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Node {
    /// Reads the API's `object`.
    pub fn read(object: &Value) -> Self {
        let status = &object["status"];
        Self {
            name: sanitize::line(object["metadata"]["name"].as_str().unwrap_or_default()),
            kubelet: status["nodeInfo"]["kubeletVersion"].as_str().and_then(Version::within),
            is_master: object["metadata"]["labels"].get(marks::CONTROL_PLANE).is_some(),
            is_ready: workloads::is_ready(object),
            addresses: items(&status["addresses"]).filter_map(|it| it["address"].as_str()?.parse().ok()).collect(),
        }
    }
}

impl WorkerNode {
    /// Reads the API's `object`.
    pub fn read(object: &Value) -> Self {
        let metadata = &object["metadata"];
        Self {
            node: Node::read(object),
            is_cordoned: object["spec"]["unschedulable"] == true,
            boot: object["status"]["nodeInfo"]["bootID"].as_str().unwrap_or_default().into(),
            marks: Marks {
                labels: Deserialize::deserialize(&metadata["labels"]).unwrap_or_default(),
                taints: Deserialize::deserialize(&object["spec"]["taints"]).unwrap_or_default(),
            },
            listing: metadata["annotations"][ANNOTATION].as_str().and_then(|text| serde_json::from_str(text).ok()),
        }
    }

    /// Returns whether it is Ready and Kubernetes has lifted its taints for a node that is not, which happens later.
    pub fn takes_pods(&self) -> bool {
        let keys = ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];
        self.is_ready && !self.marks.taints.iter().any(|it| it.effect == "NoSchedule" && keys.contains(&&*it.key))
    }

    /// Returns the merge patch that gives it `wanted`; none if it has that. The patch replaces the whole list of taints, so
    /// it needs the Node's resource version.
    pub fn patch(&self, wanted: &Listing) -> Option<Value> {
        let (old, new) = (self.listing.as_ref().map(|it| it.marks.clone()).unwrap_or_default(), &wanted.marks);
        let has = |taint: &Taint| self.marks.taints.iter().any(|it| it.is_like(taint) && it.value == taint.value);
        let has_labels = new.labels.iter().all(|(key, value)| self.marks.labels.get(key) == Some(value));
        if self.listing.as_ref() == Some(wanted) && has_labels && new.taints.iter().all(has) {
            return None;
        }
        let mut labels: Map<_, _> = old.labels.into_keys().map(|key| (key, Value::Null)).collect();
        labels.extend(new.labels.iter().map(|(key, value)| (key.clone(), json!(value))));
        let is_foreign = |taint: &&Taint| !old.taints.iter().chain(&new.taints).any(|it| it.is_like(taint));
        let taints: Vec<_> = self.marks.taints.iter().filter(is_foreign).chain(&new.taints).collect();
        let annotations = json!({ ANNOTATION: json!(wanted).to_string() });
        Some(json!({ "metadata": { "labels": labels, "annotations": annotations }, "spec": { "taints": taints } }))
    }
}
