//! Decides what pods need from the masters: memory, Ready nodes, and working Services and DNS.

use super::{Error, Node, documents, items};
use quorate_base::sanitize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The memory for etcd's heap, kubelet and the runtime, beside etcd's database.
const BESIDE_DATABASE_BYTES: u64 = 1 << 30;
/// A small host keeps three quarters of its memory for pods.
const MEMORY_SHARE: u64 = 4;
const FLAGS_START: &str = "KUBELET_KUBEADM_ARGS=\"";
/// The most pods that one message names.
const PODS_SHOWN: usize = 3;

/// Returns kubeadm-flags.env with memory reserved for etcd, which runs outside pods and so unseen by the scheduler.
/// Returns none if `flags` or kubelet's `config` have a reservation. A flag is needed because workers share `config`.
pub fn reserve(flags: &str, config: &Value, quota_bytes: u64, memory_bytes: u64) -> Option<String> {
    let has_flag = flags.contains("--system-reserved=") || flags.contains("--kube-reserved=");
    if has_flag || ["systemReserved", "kubeReserved"].iter().any(|key| !config[key]["memory"].is_null()) {
        return None;
    }
    let mebibytes = (quota_bytes + BESIDE_DATABASE_BYTES).min(memory_bytes / MEMORY_SHARE) >> 20;
    // The flag replaces the whole mapping.
    let others = config["systemReserved"].as_object().into_iter().flatten();
    let others: String = others.filter_map(|(name, amount)| Some(format!(",{name}={}", amount.as_str()?))).collect();
    Some(flags.replacen(FLAGS_START, &format!("{FLAGS_START}--system-reserved=memory={mebibytes}Mi{others} "), 1))
}

/// Returns the nodes that have ever been Ready, each with its present state, from the API's table of nodes.
pub fn track(before: &BTreeMap<String, bool>, table: &Value) -> BTreeMap<String, bool> {
    let node = |row: &Value| {
        let mut columns = items(&row["cells"]).filter_map(Value::as_str);
        let (name, is_ready) = (columns.next()?, columns.next()?.split(',').any(|word| word == "Ready"));
        (is_ready || before.contains_key(name)).then(|| (name.to_owned(), is_ready))
    };
    items(&table["rows"]).filter_map(node).collect()
}

/// Returns why pods cannot use Services and DNS yet. `dns` lists the DNS Deployments, and `pods` their pods and
/// those of the masters.
pub fn obstacle(masters: &[Node], dns: &Value, pods: &Value) -> Option<String> {
    let is_on_master = |pod: &&Value| masters.iter().any(|node| pod["spec"]["nodeName"] == node.name);
    let is_app = |pod: &Value, name: &str| pod["metadata"]["labels"]["k8s-app"] == name;
    let unready = || items(&pods["items"]).filter(|pod| !is_ready(pod) && pod["status"]["phase"] != "Succeeded");
    let is_short = |it: &Value| it["status"]["readyReplicas"].as_u64().or(Some(0)) < it["spec"]["replicas"].as_u64();
    let what = if let Some(node) = masters.iter().find(|node| !node.is_ready) {
        format!("the node {} is not Ready", node.name)
    } else if unready().filter(is_on_master).any(|pod| is_app(pod, "kube-proxy")) {
        "kube-proxy is not ready".into()
    } else if items(&dns["items"]).any(is_short) {
        "CoreDNS is not ready".into()
    } else {
        return None;
    };
    let causes = unready().filter(|pod| is_on_master(pod) || is_app(pod, "kube-dns")).filter_map(failure);
    Some([what].into_iter().chain(causes.take(PODS_SHOWN)).collect::<Vec<_>>().join("; "))
}

/// Returns the error for `objects` that kubectl has refused with this `message`.
pub fn refusal(message: &str, objects: &str) -> Error {
    // kubectl counts lines from the start of each document.
    if message.contains("error parsing")
        && let Err(error) = documents(objects)
    {
        return Error::Failed(error.to_string());
    }
    // The group of a custom resource has a dot.
    let is_custom = |rest: &str| rest.split('"').nth(3).is_some_and(|version| version.contains('.'));
    match message.split("no matches for kind").skip(1).map(is_custom).min() {
        Some(true) => Error::Waiting(message.into()),
        _ => Error::Failed(message.into()),
    }
}

/// Returns one of the ready `pods` if there are several, and all are on one node.
pub fn crowded(pods: &Value) -> Option<&str> {
    let ready: Vec<_> =
        items(&pods["items"]).filter(|pod| is_ready(pod) && pod["metadata"]["deletionTimestamp"].is_null()).collect();
    let shares_node = ready.iter().all(|pod| pod["spec"]["nodeName"] == ready[0]["spec"]["nodeName"]);
    ready.get(1).filter(|_| shares_node)?["metadata"]["name"].as_str()
}

/// Returns whether a node or pod has the condition Ready.
pub fn is_ready(object: &Value) -> bool {
    items(&object["status"]["conditions"]).any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// Describes a pod with a container that fails to start.
fn failure(pod: &Value) -> Option<String> {
    let containers = items(&pod["status"]["initContainerStatuses"]).chain(items(&pod["status"]["containerStatuses"]));
    let mut reasons = containers.filter_map(|container| container["state"]["waiting"]["reason"].as_str());
    let reason = reasons.find(|reason| !["ContainerCreating", "PodInitializing"].contains(reason))?;
    let (namespace, name) = (pod["metadata"]["namespace"].as_str()?, pod["metadata"]["name"].as_str()?);
    let verb = if reason == "CrashLoopBackOff" { "logs" } else { "describe pod" };
    Some(sanitize::line(&format!("{reason}, see 'kubectl -n {namespace} {verb} {name}'")))
}

/// Returns the namespace and name of a DaemonSet's pod on the host's network.
pub fn node_agent(pod: &Value) -> Option<(&str, &str)> {
    let metadata = &pod["metadata"];
    let is_agent =
        pod["spec"]["hostNetwork"] == true && items(&metadata["ownerReferences"]).any(|it| it["kind"] == "DaemonSet");
    metadata["namespace"].as_str().zip(metadata["name"].as_str()).filter(|_| is_agent)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn memory_is_reserved_once_and_never_over_the_users_own_value() {
        let flags = "KUBELET_KUBEADM_ARGS=\"--node-ip=10.0.0.1\"\n";
        let large = reserve(flags, &json!({ "systemReserved": { "cpu": "1" } }), 8 << 30, 64 << 30).unwrap();
        assert_eq!(large, "KUBELET_KUBEADM_ARGS=\"--system-reserved=memory=9216Mi,cpu=1 --node-ip=10.0.0.1\"\n");
        assert!(reserve(flags, &Value::Null, 8 << 30, 8 << 30).unwrap().contains("memory=2048Mi "));
        assert_eq!(reserve(&large, &Value::Null, 8 << 30, 64 << 30), None);
        assert_eq!(reserve(flags, &json!({ "kubeReserved": { "memory": "1Gi" } }), 8 << 30, 64 << 30), None);
    }

    #[test]
    fn a_node_counts_from_its_first_ready_until_it_is_deleted() {
        let table =
            |rows: &[[&str; 2]]| json!({ "rows": Vec::from_iter(rows.iter().map(|it| json!({ "cells": it }))) });
        let all = [["m1", "Ready,SchedulingDisabled"], ["m2", "NotReady"], ["w1", "Ready"], ["w2", "Ready"]];
        let first = track(&BTreeMap::new(), &table(&all));
        let second = track(&first, &table(&[["m1", "NotReady"], ["m2", "NotReady"], ["w1", "Ready"]]));
        assert_eq!(second, [("m1".into(), false), ("w1".into(), true)].into());
    }

    #[test]
    fn a_dns_pod_moves_only_from_a_node_with_another_ready_one() {
        let pod = |name, node, ready| {
            let status = json!({ "conditions": [{ "type": "Ready", "status": ready }] });
            json!({ "metadata": { "name": name }, "spec": { "nodeName": node }, "status": status })
        };
        for (node, ready, moved) in [("m1", "True", Some("b")), ("m2", "True", None), ("m1", "False", None)] {
            assert_eq!(crowded(&json!({ "items": [pod("a", node, ready), pod("b", "m1", "True")] })), moved);
        }
    }

    #[test]
    fn only_a_custom_resource_waits_for_its_definition() {
        let unknown = |version| refusal(&format!("no matches for kind \"X\" in version \"{version}\""), "");
        assert!(matches!(
            [unknown("operator.tigera.io/v1"), unknown("apps/v1")],
            [Error::Waiting(_), Error::Failed(_)]
        ));
        assert!(refusal("error parsing: line 1", "a: 1\n---\nb: c: d\n").to_string().starts_with("line 3 "));
    }

    #[test]
    fn the_wait_names_the_failing_pod_and_ignores_workers() {
        let m1 =
            |is_ready| [Node { name: "m1".into(), kubelet: None, is_master: true, is_ready, addresses: Vec::new() }];
        let proxy = |node| {
            json!({ "items": [{
                "metadata": { "name": "p", "namespace": "n", "labels": { "k8s-app": "kube-proxy" } },
                "spec": { "nodeName": node },
                "status": { "containerStatuses": [{ "state": { "waiting": { "reason": "ErrImagePull" } } }] },
            }] })
        };
        let dns = |ready: Option<u8>| json!({ "items": [{ "spec": { "replicas": 2 }, "status": { "readyReplicas": ready } }] });
        let failing = "kube-proxy is not ready; ErrImagePull, see 'kubectl -n n describe pod p'";
        assert_eq!(obstacle(&m1(true), &dns(Some(2)), &proxy("m1")).unwrap(), failing);
        assert_eq!(obstacle(&m1(false), &dns(Some(2)), &proxy("w1")).unwrap(), "the node m1 is not Ready");
        assert_eq!(obstacle(&m1(true), &dns(None), &proxy("w1")).unwrap(), "CoreDNS is not ready");
        assert_eq!(obstacle(&m1(true), &dns(Some(2)), &proxy("w1")), None);
        assert_eq!(obstacle(&m1(true), &json!({ "items": [] }), &proxy("w1")), None);
    }
}
