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

/// The API's path of all disruption budgets.
pub const BUDGETS: &str = "/apis/policy/v1/poddisruptionbudgets";

/// Returns why one of these `pods` cannot leave `node`, because no controller would restart it.
pub fn would_be_lost(node: &str, pods: &Value) -> Option<String> {
    let (namespace, pod) = id(unmanaged(pods)?);
    Some(format!(
        "cannot drain {node}: no controller would restart its pod {pod}; move that pod, or run 'kubectl -n {namespace} \
         delete pod {pod} --wait=false'"
    ))
}

/// Returns why no wait would let the drain of `node` succeed. A budget whose replicas are recovering is no such reason.
pub fn obstacle(node: &str, pods: &Value, budgets: &Value) -> Option<String> {
    let is_unmeetable = |budget: &&Value| {
        let count = |name| budget["status"][name].as_u64().unwrap_or_default();
        count("expectedPods") > 0 && count("desiredHealthy") >= count("expectedPods")
    };
    let is_held = |pod: &Value, budget: &Value| {
        id(pod).0 == id(budget).0 && is_ready(pod) && !is_leaving(pod) && selects(&budget["spec"]["selector"], pod)
    };
    would_be_lost(node, pods).or_else(|| {
        let mut unmeetable = items(&budgets["items"]).filter(is_unmeetable);
        let (namespace, budget) = id(unmeetable.find(|it| movable(pods).iter().any(|pod| is_held(pod, it)))?);
        Some(format!(
            "cannot drain {node}: the disruption budget {budget} lets none of its pods go; add a replica, or relax it \
             with 'kubectl -n {namespace} edit poddisruptionbudget {budget}'"
        ))
    })
}

fn selects(selector: &Value, pod: &Value) -> bool {
    let labels = &pod["metadata"]["labels"];
    let holds = |term: &Value| {
        let own = &labels[term["key"].as_str().unwrap_or_default()];
        match term["operator"].as_str() {
            Some("Exists") => !own.is_null(),
            Some("DoesNotExist") => own.is_null(),
            operator => items(&term["values"]).any(|value| value == own) == (operator == Some("In")),
        }
    };
    let mut wanted = selector["matchLabels"].as_object().into_iter().flatten();
    !selector.is_null()
        && wanted.all(|(key, value)| labels[key] == *value)
        && items(&selector["matchExpressions"]).all(holds)
}

/// Returns an object's namespace and name.
pub fn id(object: &Value) -> (&str, &str) {
    let field = |name| object["metadata"][name].as_str().unwrap_or_default();
    (field("namespace"), field("name"))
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

    #[test]
    fn only_a_bare_pod_or_a_budget_that_can_never_be_met_blocks_a_drain() {
        use serde_json::json;
        let pods = |owners| {
            let metadata =
                json!({ "namespace": "shop", "name": "db", "labels": { "app": "db" }, "ownerReferences": owners });
            json!({ "items": [{ "metadata": metadata, "status": { "conditions": [{ "type": "Ready", "status": "True" }] } }] })
        };
        assert!(obstacle("w1", &pods(json!([])), &json!({})).unwrap().contains("kubectl -n shop delete pod db"));
        let term = |operator| json!({ "matchExpressions": [{ "key": "app", "operator": operator, "values": ["db"] }] });
        for (namespace, selector, desired, blocks) in [
            ("shop", json!({ "matchLabels": { "app": "db" } }), 2, true),
            ("shop", json!({ "matchLabels": { "app": "db" } }), 1, false),
            ("shop", json!({ "matchLabels": { "app": "web" } }), 2, false),
            ("other", json!({}), 2, false),
            ("shop", json!({}), 3, true),
            ("shop", json!(null), 2, false),
            ("shop", term("In"), 2, true),
            ("shop", term("NotIn"), 2, false),
            ("shop", term("Exists"), 2, true),
            ("shop", term("DoesNotExist"), 2, false),
        ] {
            let budgets = json!({ "items": [{
                "metadata": { "namespace": namespace, "name": "keep" }, "spec": { "selector": selector },
                "status": { "expectedPods": 2, "currentHealthy": 1, "desiredHealthy": desired },
            }] });
            let owned = pods(json!([{ "kind": "StatefulSet", "controller": true }]));
            assert_eq!(obstacle("w1", &owned, &budgets).is_some(), blocks, "{budgets}");
        }
    }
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
