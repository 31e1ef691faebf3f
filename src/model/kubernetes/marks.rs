//! Decides the labels and taints of a master's Node. kubeadm sets them only once, so a Node that kubelet registers
//! again after a deletion has none (kubernetes/kubernetes#106187).

use super::items;
use super::settings::{INIT, JOIN, Settings};
use serde_json::{Value, json};

/// The key of kubeadm's label and taint.
pub const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";
/// MetalLB announces nothing from a node with this label.
pub const NO_BALANCER: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

/// Returns the merge patch that marks a master's `node` as a join would. A Node with the label needs none, so a taint
/// that an administrator has removed stays away.
pub fn patch(node: &Value, settings: &Settings) -> Option<Value> {
    let metadata = node.get("metadata").filter(|it| it["labels"].get(CONTROL_PLANE).is_none())?;
    let chosen =
        [JOIN, INIT].into_iter().find_map(|kind| settings.0.get(kind)?["nodeRegistration"]["taints"].as_array());
    let mut wanted = chosen.cloned().unwrap_or_else(|| vec![json!({ "key": CONTROL_PLANE, "effect": "NoSchedule" })]);
    let mut labels = json!({ CONTROL_PLANE: "" });
    if settings.is_schedulable() {
        wanted.retain(|taint| taint["key"] != CONTROL_PLANE);
    } else {
        labels[NO_BALANCER] = "".into();
    }
    let mut taints: Vec<_> = items(&node["spec"]["taints"]).cloned().collect();
    wanted.retain(|new| !taints.iter().any(|old| old["key"] == new["key"] && old["effect"] == new["effect"]));
    taints.extend(wanted);
    // The patch replaces the whole list, so it must fail if a controller has changed that meanwhile.
    Some(
        json!({ "metadata": { "labels": labels, "resourceVersion": metadata["resourceVersion"] }, "spec": { "taints": taints } }),
    )
}

/// Returns the merge patch that lets ordinary pods run on a master's `node`, or keeps new ones off.
pub fn scheduling(node: &Value, is_schedulable: bool) -> Value {
    let is_replaced =
        |taint: &&Value| taint["key"] == CONTROL_PLANE && (is_schedulable || taint["effect"] == "NoSchedule");
    let mut taints: Vec<_> = items(&node["spec"]["taints"]).filter(|taint| !is_replaced(taint)).cloned().collect();
    taints.extend((!is_schedulable).then(|| json!({ "key": CONTROL_PLANE, "effect": "NoSchedule" })));
    let labels = json!({ NO_BALANCER: (!is_schedulable).then_some("") });
    let metadata = json!({ "labels": labels, "resourceVersion": node["metadata"]["resourceVersion"] });
    json!({ "metadata": metadata, "spec": { "taints": taints } })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_node_gets_the_marks_of_a_join_and_keeps_its_own_taints() {
        let taint = |key| json!({ "key": key, "effect": "NoSchedule" });
        let bare = json!({ "metadata": { "resourceVersion": "7" }, "spec": { "taints": [taint("own")] } });
        let chosen = |taints| Settings([(INIT.into(), json!({ "nodeRegistration": { "taints": taints } }))].into());
        let mut schedulable = Settings::default();
        schedulable.set_schedulable(true);
        let both = json!({ CONTROL_PLANE: "", NO_BALANCER: "" });
        for (settings, labels, taints) in [
            (Settings::default(), both.clone(), json!([taint("own"), taint(CONTROL_PLANE)])),
            (schedulable, json!({ CONTROL_PLANE: "" }), json!([taint("own")])),
            (chosen(json!([])), both.clone(), json!([taint("own")])),
            (chosen(json!([taint("own"), taint("site")])), both, json!([taint("own"), taint("site")])),
        ] {
            let expected =
                json!({ "metadata": { "labels": labels, "resourceVersion": "7" }, "spec": { "taints": taints } });
            assert_eq!(patch(&bare, &settings), Some(expected));
        }
    }

    #[test]
    fn scheduling_changes_only_kubeadms_taint_and_label() {
        let taint = |key| json!({ "key": key, "effect": "NoSchedule" });
        let node = json!({ "metadata": { "resourceVersion": "7" }, "spec": { "taints": [taint(CONTROL_PLANE), taint("own")] } });
        for (is_schedulable, label, taints) in [
            (true, Value::Null, json!([taint("own")])),
            (false, json!(""), json!([taint("own"), taint(CONTROL_PLANE)])),
        ] {
            let metadata = json!({ "labels": { NO_BALANCER: label }, "resourceVersion": "7" });
            assert_eq!(
                scheduling(&node, is_schedulable),
                json!({ "metadata": metadata, "spec": { "taints": taints } })
            );
        }
    }

    #[test]
    fn a_labelled_or_deleted_node_is_left_alone() {
        for node in [json!({ "metadata": { "labels": { CONTROL_PLANE: "" } } }), Value::Null] {
            assert_eq!(patch(&node, &Settings::default()), None);
        }
    }
}
