//! Decides which pods leave a master before it reboots, and in what order.

use super::items;
use super::workloads::is_ready;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

/// The time after a pod's grace period by which its controller has replaced it, even across a leader election.
const OVERDUE: SignedDuration = SignedDuration::from_secs(30);

/// Returns the pods in this list that a controller would start elsewhere. Any other would be lost, or come back here.
pub fn movable(pods: &Value) -> Vec<&Value> {
    let moves = |pod: &Value| controller(pod).is_some_and(|it| it["kind"] != "DaemonSet" && it["kind"] != "Node");
    items(&pods["items"]).filter(|pod| moves(pod) && !has_ended(pod)).collect()
}

/// Returns the movable pods that a drain may wait for. On a dead node, a deleted pod stays listed long after it was replaced.
/// Only a StatefulSet does not replace it.
pub fn replicas(pods: &Value, now: Timestamp) -> Vec<&Value> {
    let is_replaced = |pod: &Value| {
        let due = pod["metadata"]["deletionTimestamp"].as_str().and_then(|it| it.parse::<Timestamp>().ok());
        due.is_some_and(|due| now.duration_since(due) > OVERDUE)
            && controller(pod).is_some_and(|it| it["kind"] != "StatefulSet")
    };
    movable(pods).into_iter().filter(|pod| !is_replaced(pod)).collect()
}

/// Returns a pod in this list that would be lost with its node.
pub fn unmanaged(pods: &Value) -> Option<&Value> {
    items(&pods["items"]).find(|pod| controller(pod).is_none() && !has_ended(pod) && !is_leaving(pod))
}

/// Returns whether `pod`, one of those `here`, may be evicted now. While no replica on another node is ready, only one
/// goes: CoreDNS has no disruption budget, and both of its pods may be here.
pub fn may_go(pod: &Value, here: &[&Value], elsewhere: &[&Value]) -> bool {
    let is_sibling = |other: &&&Value| controller(other).map(|it| &it["uid"]) == controller(pod).map(|it| &it["uid"]);
    let (here, elsewhere) = (|| here.iter().filter(is_sibling), || elsewhere.iter().filter(is_sibling));
    let is_first = here().next() == Some(&pod) && !here().any(|it| is_leaving(it)) && elsewhere().next().is_none();
    !is_leaving(pod) && (is_first || !is_ready(pod) || elsewhere().any(|it| is_ready(it) && !is_leaving(it)))
}

/// Returns a label selector that covers every replica of `pod`, or none if [`may_go`] needs no replicas. It uses only
/// labels that the controller sets, since others can differ between replicas. For other controllers it is empty.
/// It also covers the replicas of the other pods `here` with that label, so that they share one request.
pub fn replica_selector(pod: &Value, here: &[&Value]) -> Option<String> {
    let same = |key: &str| {
        let beside = here.iter().filter(|it| it["metadata"]["namespace"] == pod["metadata"]["namespace"]);
        let values: Vec<_> = beside.filter_map(|it| it["metadata"]["labels"][key].as_str()).collect();
        pod["metadata"]["labels"][key].is_string().then(|| format!("{key} in ({})", values.join(",")))
    };
    let any = |key: &str| same(key).map(|_| key.to_owned());
    let selector = match controller(pod)?["kind"].as_str() {
        Some("ReplicaSet") => same("pod-template-hash"),
        Some("Job") => same("batch.kubernetes.io/controller-uid"),
        Some("StatefulSet") => any("statefulset.kubernetes.io/pod-name"),
        _ => None,
    };
    (is_ready(pod) && !is_leaving(pod)).then(|| selector.unwrap_or_default())
}

fn controller(pod: &Value) -> Option<&Value> {
    items(&pod["metadata"]["ownerReferences"]).find(|owner| owner["controller"] == true)
}

fn has_ended(pod: &Value) -> bool {
    pod["status"]["phase"] == "Succeeded" || pod["status"]["phase"] == "Failed"
}

/// Returns whether the pod has been deleted, and has not ended yet.
pub fn is_leaving(pod: &Value) -> bool {
    !pod["metadata"]["deletionTimestamp"].is_null()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn pod(name: &str, kind: &str, state: &str) -> Value {
        let owners =
            if kind.is_empty() { json!([]) } else { json!([{ "controller": true, "kind": kind, "uid": kind }]) };
        let ready = json!({ "type": "Ready", "status": if state == "Pending" { "False" } else { "True" } });
        json!({
            "metadata": { "name": name, "ownerReferences": owners, "deletionTimestamp": (state == "leaving").then_some("now") },
            "status": { "phase": state, "conditions": [ready] },
        })
    }

    #[test]
    fn only_pods_that_start_elsewhere_are_moved() {
        let kinds = ["", "Node", "DaemonSet", "ReplicaSet"].map(|kind| pod(kind, kind, "Running"));
        let all = [&kinds[..], &[pod("done", "Job", "Succeeded")]].concat();
        assert_eq!(movable(&json!({ "items": all })), [&kinds[3]]);
    }

    #[test]
    fn replicas_are_selected_by_their_controllers_label_and_only_where_they_matter() {
        let (hash, job, set) =
            ("pod-template-hash", "batch.kubernetes.io/controller-uid", "statefulset.kubernetes.io/pod-name");
        for (kind, state, label, expected) in [
            ("ReplicaSet", "Running", hash, Some("pod-template-hash in (x,y)")),
            ("Job", "Running", job, Some("batch.kubernetes.io/controller-uid in (x,y)")),
            ("StatefulSet", "Running", set, Some(set)),
            ("ReplicaSet", "Running", "role", Some("")),
            ("CloneSet", "Running", hash, Some("")),
            ("ReplicaSet", "leaving", hash, None),
            ("ReplicaSet", "Pending", hash, None),
        ] {
            let mut pod = pod("a", kind, state);
            pod["metadata"]["labels"] = json!({ label: "x" });
            let mut other = pod.clone();
            other["metadata"]["labels"] = json!({ label: "y" });
            assert_eq!(replica_selector(&pod, &[&pod, &other]).as_deref(), expected, "{kind} {state} {label}");
        }
    }

    #[test]
    fn a_drain_does_not_wait_for_a_replaced_pod_on_a_dead_node() {
        for (kind, now, may) in [("ReplicaSet", 60, true), ("ReplicaSet", 10, false), ("StatefulSet", 60, false)] {
            let (here, mut dead) = (pod("a", kind, "Running"), pod("b", kind, "leaving"));
            dead["metadata"]["deletionTimestamp"] = json!(Timestamp::UNIX_EPOCH.to_string());
            let listed = json!({ "items": [dead] });
            let elsewhere = replicas(&listed, Timestamp::from_second(now).unwrap());
            assert_eq!(may_go(&here, &[&here], &elsewhere), may, "{kind} after {now} s");
        }
    }

    #[test]
    fn the_last_ready_replica_waits_for_the_replacement_of_the_first() {
        let replica = |name, state| pod(name, "ReplicaSet", state);
        for (first, other, expected) in [
            ("Running", pod("x", "Job", "Running"), [true, false]),
            ("leaving", pod("x", "Job", "Running"), [false, false]),
            ("leaving", replica("c", "Pending"), [false, false]),
            ("leaving", replica("c", "Running"), [false, true]),
            ("Running", replica("c", "Running"), [true, true]),
            ("Running", replica("c", "leaving"), [false, false]),
            ("Pending", replica("c", "Pending"), [true, false]),
        ] {
            let here = [&replica("a", first), &replica("b", "Running")];
            assert_eq!(here.map(|pod| may_go(pod, &here, &[&other])), expected, "{first} {other}");
        }
    }
}
