//! Decides what stands in the way of a rollback, and words the remedies.

use quorate_base::code::Code;
use quorate_base::plan::Blocked;
use quorate_model::protocol::FINISH_OR_CANCEL;
use serde::Deserialize as _;
use serde_json::Value as Json;
use std::collections::BTreeSet;

/// Returns the places of the drops that status would report. An earlier generation is only ignored.
pub(super) fn refused_drops(plan: &Json) -> BTreeSet<&str> {
    let drops = plan["refusedDrops"].as_array().into_iter().flatten();
    drops.filter(|drop| drop["class"] != "stale").filter_map(|drop| drop["origin"].as_str()).collect()
}

/// Returns what stops the earlier version and not this one, with the steps that remove it. `orders_return` is true
/// if the manifest in force discards a live cluster.
pub(super) fn obstacles(ours: &Json, theirs: &Json, orders_return: bool) -> Vec<String> {
    let list = |plan: &Json, name: &str| plan[name].as_array().cloned().unwrap_or_default();
    let text = |item: &Json, name: &str| item[name].as_str().unwrap_or_default().to_owned();
    let own = Vec::<Blocked>::deserialize(&ours["blocked"]).unwrap_or_default();
    if orders_return || own.iter().any(|item| item.code == Code::ClusterFenced) {
        return vec![format!(
            "- A return to older data has not ended. It cannot lift the fence, and could restore that data with no command \
             running.\n  {FINISH_OR_CANCEL}."
        )];
    }
    let Ok(mut blocked) = Vec::<Blocked>::deserialize(&theirs["blocked"]) else {
        return vec![
            "- It makes no plan here. If it cannot read a trust file, install it with the current signers as its \
             allowed_signers, and with that file's 'version' and 'threshold' in policy.yaml."
                .into(),
        ];
    };
    if theirs["generationInForce"] != ours["generationInForce"] {
        let causes: Vec<String> = list(theirs, "refusedDrops").iter().map(|drop| text(drop, "why")).collect();
        return vec![format!(
            "- It cannot read generation {}: {}\n  Sign a later generation that its 'quorate verify' accepts, and \
             deliver that to all masters.",
            ours["generationInForce"],
            causes.join("; ")
        )];
    }
    // A rollback restarts the VRRP daemon, which discards its state file.
    blocked.retain(|item| item.code != Code::VrrpStateUnknown);
    for known in own {
        if let Some(at) =
            blocked.iter().position(|item| (known.part, known.hold, known.code) == (item.part, item.hold, item.code))
        {
            blocked.remove(at);
        } else if known.code == Code::ClusterReplaced {
            return vec![format!(
                "- It may start the given-up cluster again: {}.\n  First {}.",
                known.why, known.unblock
            )];
        } else if known.code == Code::RecoveryPending {
            // The earlier version would advise a manifest that gives up the recovered cluster.
            return vec![format!(
                "- It cannot finish the recovery: {}.\n  First let this master join the recovered cluster; see 'quorate status'.",
                known.why
            )];
        }
    }
    blocked.iter().map(|item| format!("- {}: {}\n  It needs {}.", item.what, item.why, item.unblock)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_what_stops_the_earlier_version_alone_is_an_obstacle() {
        let fine = json!({ "generationInForce": 2, "blocked": [] });
        let no_key = json!({ "generationInForce": 2, "blocked": [{ "part": "pki", "hold": "refused", "what": "no key", "why": "", "unblock": "" }] });
        assert!(obstacles(&fine, &fine, false).is_empty() && obstacles(&no_key, &no_key, false).is_empty());
        for (theirs, words) in [
            (&Json::Null, "makes no plan"),
            (&json!({ "generationInForce": 1, "blocked": [] }), "cannot read generation 2"),
            (&no_key, "no key"),
        ] {
            assert!(obstacles(&fine, theirs, false).concat().contains(words), "{words}");
        }
    }

    #[test]
    fn a_return_has_to_end_before_a_rollback() {
        let item = json!({ "part": "etcd", "hold": "waiting", "code": "cluster-fenced", "what": "", "why": "", "unblock": "" });
        let (fenced, fine) = (json!({ "blocked": [item] }), json!({ "blocked": [] }));
        for (ours, orders_return) in [(&fenced, false), (&fine, true)] {
            assert!(obstacles(ours, &fine, orders_return).concat().contains("--cancel-recovery"));
        }
    }

    #[test]
    fn a_master_that_missed_a_recovery_needs_a_version_that_keeps_it_stopped() {
        let item = json!({ "part": "etcd", "hold": "refused", "code": "cluster-replaced", "what": "", "why": "", "unblock": "" });
        let stopped = json!({ "blocked": [item] });
        assert!(obstacles(&stopped, &json!({ "blocked": [] }), false).concat().contains("given-up cluster"));
        assert!(obstacles(&stopped, &stopped, false).is_empty());
    }

    #[test]
    fn a_returned_master_is_not_told_to_give_up_the_recovered_cluster() {
        let plan = |code, hold, unblock| json!({ "blocked": [{ "part": "etcd", "hold": hold, "code": code, "what": "", "why": "", "unblock": unblock }] });
        let said =
            obstacles(&plan("recovery-pending", "waiting", ""), &plan("other-cluster", "refused", "follows"), false)
                .concat();
        assert!(said.contains("join the recovered cluster") && !said.contains("follows"), "{said}");
    }

    #[test]
    fn the_state_file_of_the_running_vrrp_daemon_is_no_obstacle() {
        for (code, count) in [("vrrp-state-unknown", 0), ("vrrp-not-ready", 1)] {
            let item = json!({ "part": "vrrp", "hold": "waiting", "code": code, "what": "", "why": "", "unblock": "" });
            assert_eq!(obstacles(&json!({ "blocked": [] }), &json!({ "blocked": [item] }), false).len(), count);
        }
    }

    #[test]
    fn items_are_compared_by_cause_and_hold() {
        let item = |code: &str, hold: &str, what: &str, why: &str| json!({ "part": "etcd", "hold": hold, "code": code, "what": what, "why": why, "unblock": "" });
        let ours = item("no-quorum", "waiting", "etcd is not started", "no quorum");
        let plan = json!({ "blocked": [ours, item("members-locked", "waiting", "reworded", "reworded")] });
        for (theirs, count) in [
            (vec![item("marker-unreadable", "waiting", "etcd is not started", "unreadable")], 1),
            (vec![item("no-quorum", "refused", "etcd is not started", "no quorum")], 1),
            (vec![item("no-quorum", "waiting", "other words", "other words")], 0),
            (vec![ours.clone(), ours.clone()], 1),
        ] {
            assert_eq!(obstacles(&plan, &json!({ "blocked": theirs }), false).len(), count, "{theirs:?}");
        }
    }
}
