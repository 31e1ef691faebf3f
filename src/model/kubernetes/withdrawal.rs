//! Chooses the pods of dead masters that leave their Services, for `spec.api.withdrawPods`.

use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The reason in the `Ready` condition of a withdrawn pod.
pub const REASON: &str = "MasterUnreachable";
const SERVICE_LABEL: &str = "kubernetes.io/service-name";
const MANAGER_LABEL: &str = "endpointslice.kubernetes.io/managed-by";
const CONTROLLER: &str = "endpointslice-controller.k8s.io";

/// An answer to a list request. The types below keep only the fields that are read, because lists can be large.
#[derive(Debug, Deserialize)]
pub struct List<Item> {
    /// The objects.
    pub items: Vec<Item>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    namespace: String,
    name: String,
    resource_version: String,
    labels: BTreeMap<String, String>,
}

/// A Service.
#[derive(Debug, Deserialize)]
pub struct Service {
    metadata: Metadata,
    spec: ServiceSpec,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ServiceSpec {
    publish_not_ready_addresses: bool,
}

/// An `EndpointSlice`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Slice {
    metadata: Metadata,
    address_type: String,
    endpoints: Option<Vec<Endpoint>>,
    ports: Option<Vec<Port>>,
}

#[derive(Debug, Deserialize)]
struct Port {
    name: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Endpoint {
    #[serde(default)]
    conditions: Conditions,
    node_name: Option<String>,
    target_ref: Option<Pod>,
}

#[derive(Debug, Default, Deserialize)]
struct Conditions {
    /// None means ready.
    ready: Option<bool>,
}

/// The pod behind an endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(default)]
pub struct Pod {
    namespace: String,
    name: String,
    uid: String,
}

/// The writes for one slice: first its pods, then the slice. A running controller would undo the latter alone.
#[derive(Debug, PartialEq, Eq)]
pub struct Withdrawal {
    /// The pods that no earlier withdrawal names.
    pub pods: Vec<Pod>,
    /// The slice's path in the API.
    pub path: String,
    /// A JSON patch that fails with a conflict if the slice has changed.
    pub patch: Value,
}

impl Pod {
    /// Returns the path of its status in the API.
    pub fn path(&self) -> String {
        format!("/api/v1/namespaces/{}/pods/{}/status", self.namespace, self.name)
    }

    /// Returns a strategic merge patch that marks it as not ready. The API refuses it for a new pod of the same name.
    pub fn patch(&self, now: jiff::Timestamp) -> Value {
        let condition = json!({
            "type": "Ready", "status": "False", "reason": REASON, "lastTransitionTime": format!("{now:.0}"),
            "message": "most masters have lost this pod's node (quorate)",
        });
        json!({ "metadata": { "uid": self.uid }, "status": { "conditions": [condition] } })
    }
}

impl Slice {
    fn label(&self, name: &str) -> &str {
        self.metadata.labels.get(name).map_or("", String::as_str)
    }

    fn service(&self) -> (&str, &str) {
        (&self.metadata.namespace, self.label(SERVICE_LABEL))
    }

    /// Returns what its endpoints serve. Pods of one Service can differ in address family and named ports.
    fn offers(&self) -> Vec<((&str, &str), &str, &str)> {
        let mut ports: Vec<_> = self.ports.iter().flatten().map(|port| port.name.as_deref().unwrap_or("")).collect();
        ports.resize(ports.len().max(1), "");
        ports.into_iter().map(|port| (self.service(), self.address_type.as_str(), port)).collect()
    }

    fn ready(&self) -> impl Iterator<Item = (usize, &Endpoint)> {
        self.endpoints.iter().flatten().enumerate().filter(|(_, endpoint)| endpoint.conditions.ready != Some(false))
    }
}

/// Returns the writes that take the pods on the `dead` nodes out of their Services, DNS first. A pod stays if any of its
/// Services has no ready endpoint on another node.
pub fn plan(slices: &[Slice], services: &[Service], dead: &BTreeSet<String>) -> Vec<Withdrawal> {
    let ignoring = services.iter().filter(|service| service.spec.publish_not_ready_addresses);
    let ignoring: BTreeSet<_> =
        ignoring.map(|it| (it.metadata.namespace.as_str(), it.metadata.name.as_str())).collect();
    let mut slices: Vec<_> = slices.iter().filter(|slice| !ignoring.contains(&slice.service())).collect();
    slices.sort_by_key(|slice| slice.service() != ("kube-system", "kube-dns"));
    let is_dead = |endpoint: &Endpoint| endpoint.node_name.as_ref().is_some_and(|node| dead.contains(node));
    let surviving = slices.iter().filter(|slice| slice.ready().any(|(_, endpoint)| !is_dead(endpoint)));
    let served: BTreeSet<_> = surviving.flat_map(|slice| slice.offers()).collect();
    let last = slices.iter().filter(|slice| slice.offers().iter().any(|offer| !served.contains(offer)));
    let needed: BTreeSet<_> = last.flat_map(|slice| slice.ready()).filter_map(|it| it.1.target_ref.as_ref()).collect();
    let (mut marked, mut all) = (BTreeSet::new(), Vec::new());
    for slice in slices.iter().filter(|slice| slice.label(MANAGER_LABEL) == CONTROLLER) {
        let Metadata { namespace, name, resource_version, .. } = &slice.metadata;
        let mut patch =
            vec![json!({ "op": "replace", "path": "/metadata/resourceVersion", "value": resource_version })];
        let mut pods = Vec::new();
        for (at, endpoint) in slice.ready().filter(|(_, endpoint)| is_dead(endpoint)) {
            let Some(pod) = endpoint.target_ref.as_ref().filter(|pod| !needed.contains(pod)) else { continue };
            let unset =
                |key| json!({ "op": "add", "path": format!("/endpoints/{at}/conditions/{key}"), "value": false });
            patch.extend(["ready", "serving"].map(unset));
            pods.extend(marked.insert(pod).then(|| pod.clone()));
        }
        if patch.len() > 1 {
            let path = format!("/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices/{name}");
            all.push(Withdrawal { pods, path, patch: patch.into() });
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each endpoint is `POD@NODE`, with `!` in front if it is not ready.
    fn slice(service: &str, endpoints: &str, changes: &Value) -> Slice {
        let endpoint = |text: &str| {
            let (pod, node) = text.trim_start_matches('!').split_once('@').unwrap();
            let target = json!({ "kind": "Pod", "namespace": "kube-system", "name": pod, "uid": pod });
            json!({ "conditions": { "ready": !text.starts_with('!') }, "nodeName": node, "targetRef": target })
        };
        let labels = json!({ SERVICE_LABEL: service, MANAGER_LABEL: CONTROLLER });
        let mut slice = json!({
            "metadata": { "namespace": "kube-system", "name": service, "resourceVersion": "7", "labels": labels },
            "addressType": "IPv4", "endpoints": endpoints.split(' ').map(endpoint).collect::<Vec<_>>(),
        });
        super::super::settings::merge(&mut slice, changes);
        serde_json::from_value(slice).unwrap()
    }

    fn planned(slices: &[Slice]) -> Vec<Withdrawal> {
        let open = json!([{ "metadata": { "namespace": "kube-system", "name": "open" }, "spec": { "publishNotReadyAddresses": true } }]);
        let services: Vec<Service> = serde_json::from_value(open).unwrap();
        plan(slices, &services, &["m1".into(), "m2".into()].into())
    }

    #[test]
    fn a_pod_leaves_only_if_each_of_its_services_keeps_a_ready_endpoint() {
        let plain = |service, endpoints| slice(service, endpoints, &json!({}));
        let (v6, port) = (json!({ "addressType": "IPv6" }), json!({ "ports": [{ "name": "admin" }] }));
        let foreign = json!({ "metadata": { "labels": { MANAGER_LABEL: "mesh" } } });
        for (case, slices, expected) in [
            ("a replica survives", vec![plain("web", "a@m1 b@w1")], "a"),
            ("in another slice", vec![plain("web", "a@m1"), plain("web", "b@w1")], "a"),
            ("one replica", vec![plain("web", "a@m1")], ""),
            ("the other is not ready", vec![plain("web", "a@m1 !b@w1")], ""),
            ("the other is dead too", vec![plain("web", "a@m1 b@m2")], ""),
            ("a database's primary", vec![plain("read", "a@m1 b@w1 c@m2"), plain("write", "a@m1")], "c"),
            ("the last of its family", vec![plain("web", "a@m1 b@w1"), slice("web", "a@m1", &v6)], ""),
            ("the last with its port", vec![plain("web", "b@w1"), slice("web", "a@m1", &port)], ""),
            ("readiness is ignored", vec![plain("open", "a@m1 b@w1")], ""),
            ("and so needs no endpoint", vec![plain("open", "a@m1"), plain("web", "a@m1 b@w1")], "a"),
            ("another controller's", vec![slice("web", "a@m1 b@w1", &foreign)], ""),
            ("whose last endpoint counts", vec![slice("x", "a@m1", &foreign), plain("web", "a@m1 b@w1")], ""),
            ("already withdrawn", vec![plain("web", "!a@m1 b@w1")], ""),
        ] {
            let pods: String = planned(&slices).iter().flat_map(|it| &it.pods).map(|pod| pod.name.clone()).collect();
            assert_eq!(pods, expected, "{case}");
        }
    }

    #[test]
    fn dns_comes_first_and_a_pod_is_marked_once_before_its_slices() {
        let slices = ["web", "kube-dns"].map(|service| slice(service, "b@w1 a@m1", &json!({})));
        let [dns, web] = &planned(&slices)[..] else { panic!("not two withdrawals") };
        assert!(dns.path.ends_with("/kube-system/endpointslices/kube-dns"));
        assert_eq!((dns.pods.len(), web.pods.len()), (1, 0));
        let paths: Vec<_> = web.patch.as_array().unwrap().iter().map(|step| step["path"].as_str().unwrap()).collect();
        assert_eq!(
            paths,
            ["/metadata/resourceVersion", "/endpoints/1/conditions/ready", "/endpoints/1/conditions/serving"]
        );
    }
}
