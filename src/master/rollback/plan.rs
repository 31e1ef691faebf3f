//! Decides what stands in the way of a rollback, and words the remedies.

use crate::status::earlier;
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::{Blocked, Part};
use quorate_base::sanitize;
use quorate_etcd::change::MEMBER_LIST;
use serde_json::Value as Json;
use std::collections::BTreeSet;
use std::path::Path;

/// The age of the earlier program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Release {
    Before0_3,
    Before0_6,
    Before0_7,
    Current,
}

/// The state of this master that an earlier program's plan does not show.
#[derive(Debug, Default)]
pub(super) struct HostState {
    /// etcd's data is not in /var/lib/etcd.
    pub has_moved_data: bool,
    pub arbiter: Option<NodeName>,
    pub has_workers: bool,
    pub approves_kubelets: bool,
    pub withdraws_pods: bool,
    /// Planned work has stopped the API server.
    pub is_api_stopped: bool,
    /// The API server does not list itself in the `kubernetes` Service, although the manifest no longer asks for that.
    pub must_switch_back: bool,
    pub is_configuring: bool,
    /// A change has reached this master, but not kubeadm's stored settings.
    pub is_ahead: bool,
    /// The control plane has not restarted since a recovery.
    pub needs_restart: bool,
}

/// Returns the features in use that `release` lacks, with the steps that end their use.
pub(super) fn unknown_features(state: &HostState, release: Release) -> Vec<String> {
    let mut found = Vec::new();
    // While etcd runs, a plan does not show where a version would look for its data.
    if release == Release::Before0_3 && state.has_moved_data {
        found.push(
            "- It looks for etcd's data in /var/lib/etcd. Move it there:\n    quorate etcd move-data --back".into(),
        );
    }
    if let Some(arbiter) = state.arbiter.as_ref().filter(|_| release <= Release::Before0_6) {
        found.push(format!(
            "- It knows no arbiter. In 'spec.masters', replace {arbiter} by a server with another name, and remove every 'role':\n    \
             quorate apply --key KEY"
        ));
    }
    if state.has_workers && release < Release::Current {
        found.push(
            "- It knows neither 'spec.workers' nor 'spec.workerDefaults'. Keep the workers as nodes that quorate leaves alone: \
             remove both from the manifest, and run\n    kubectl annotate nodes --all quorate/worker-\n    quorate apply --key KEY"
                .into(),
        );
    }
    if state.approves_kubelets && release < Release::Current {
        found.push(
            "- It does not know 'spec.api.kubeletCertificates'. Remove that, and from then on approve each kubelet's request \
             with 'kubectl certificate approve':\n    quorate apply --key KEY"
                .into(),
        );
    }
    if state.withdraws_pods && release < Release::Current {
        found.push(
            "- It does not know 'spec.api.withdrawPods'. Remove that, and run\n    quorate apply --key KEY".into(),
        );
    }
    found
}

/// Returns the work on Kubernetes that an earlier version could not carry on, with the steps that end it.
pub(super) fn unfinished(state: &HostState) -> Vec<String> {
    let all = [
        (
            state.is_api_stopped,
            "- Planned work has stopped the API server, and an earlier version may never start it. Wait for that work, or \
             end it:\n    quorate maintenance end",
        ),
        (
            state.must_switch_back,
            "- The API server does not list itself in the 'kubernetes' Service, and an earlier version never switches that \
             back. With 'spec.api' in the manifest, wait until this master has done it, or start it now:\n    \
             systemctl start quorate-kubernetes",
        ),
        (
            state.is_configuring,
            "- A change of the control plane has not ended, and an earlier version cannot undo it. Wait for it, or undo \
             it:\n    systemctl start quorate-kubernetes",
        ),
        (
            state.is_ahead,
            "- A change of the control plane has reached this master but not kubeadm's stored settings, and an earlier \
             version cannot finish it. Repeat 'quorate kubernetes configure' on the workstation.",
        ),
        (
            state.needs_restart,
            "- The control plane still needs its restart after a recovery, and an earlier version would not do it. Repeat \
             'quorate apply --key KEY' on the workstation.",
        ),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
}

/// Returns the places of the drops that status would report. An earlier generation is only ignored.
pub(super) fn refused_drops(plan: &Json) -> BTreeSet<&str> {
    let drops = plan["refusedDrops"].as_array().into_iter().flatten();
    drops.filter(|drop| drop["class"] != "stale").filter_map(|drop| drop["origin"].as_str()).collect()
}

/// Returns what stops the earlier version and not this one, with the steps that remove it.
pub(super) fn obstacles(ours: &Json, theirs: &Json, sealed_key: Option<&Path>) -> Vec<String> {
    let list = |plan: &Json, name: &str| plan[name].as_array().cloned().unwrap_or_default();
    let text = |item: &Json, name: &str| item[name].as_str().unwrap_or_default().to_owned();
    let Ok(mut blocked) = earlier::blocked(&theirs["blocked"]) else {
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
    for known in earlier::blocked(&ours["blocked"]).unwrap_or_default() {
        if let Some(at) = blocked.iter().position(|item| has_same_cause(&known, item)) {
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
    if let Some(key) = sealed_key.map(sanitize::path).filter(|_| blocked.iter().any(|item| item.part == Part::Pki)) {
        return vec![format!(
            "- It cannot use the sealed key, and would not start etcd. Store the key in clear:\n    \
             systemctl mask --runtime --now quorate-reconcile.service\n    \
             (umask 077 && systemd-creds decrypt {key} {key}.clear && mv {key}.clear {key} && sync)"
        )];
    }
    blocked.iter().map(|item| format!("- {}: {}\n  It needs {}.", item.what, item.why, item.unblock)).collect()
}

/// Compares two items. An item without a code counts as different unless it gives the same reason word for word.
fn has_same_cause(ours: &Blocked, theirs: &Blocked) -> bool {
    (ours.part, ours.hold) == (theirs.part, theirs.hold)
        && match theirs.code {
            Code::Unknown => ours.why == theirs.why,
            Code::MembersDiffer => MEMBER_LIST.contains(&ours.code),
            code => code == ours.code,
        }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_what_stops_the_earlier_version_alone_is_an_obstacle() {
        let fine = json!({ "generationInForce": 2, "blocked": [] });
        let no_key = json!({ "generationInForce": 2, "blocked": [{ "part": "pki", "hold": "refused", "what": "no key", "why": "", "unblock": "" }] });
        assert!(obstacles(&fine, &fine, None).is_empty() && obstacles(&no_key, &no_key, None).is_empty());
        for (theirs, sealed, words) in [
            (&Json::Null, None, "makes no plan"),
            (&json!({ "generationInForce": 1, "blocked": [] }), None, "cannot read generation 2"),
            (&no_key, Some(Path::new("node.key")), "systemd-creds decrypt node.key"),
            (&no_key, None, "no key"),
        ] {
            assert!(obstacles(&fine, theirs, sealed).concat().contains(words), "{words}");
        }
    }

    #[test]
    fn a_feature_is_an_obstacle_only_for_a_release_that_lacks_it() {
        let all = [Release::Before0_3, Release::Before0_6, Release::Current];
        for (state, expected) in [
            (HostState::default(), [0, 0, 0]),
            (HostState { has_moved_data: true, ..HostState::default() }, [1, 0, 0]),
            (HostState { arbiter: "m3".parse().ok(), ..HostState::default() }, [1, 1, 0]),
        ] {
            assert_eq!(all.map(|release| unknown_features(&state, release).len()), expected, "{state:?}");
        }
    }

    #[test]
    fn a_master_that_missed_a_recovery_needs_a_version_that_keeps_it_stopped() {
        let item = json!({ "part": "etcd", "hold": "refused", "code": "cluster-replaced", "what": "", "why": "", "unblock": "" });
        let stopped = json!({ "blocked": [item] });
        assert!(obstacles(&stopped, &json!({ "blocked": [] }), None).concat().contains("given-up cluster"));
        assert!(obstacles(&stopped, &stopped, None).is_empty());
    }

    #[test]
    fn a_returned_master_is_not_told_to_give_up_the_recovered_cluster() {
        let plan = |code, hold, unblock| json!({ "blocked": [{ "part": "etcd", "hold": hold, "code": code, "what": "", "why": "", "unblock": unblock }] });
        let said =
            obstacles(&plan("recovery-pending", "waiting", ""), &plan("other-cluster", "refused", "follows"), None)
                .concat();
        assert!(said.contains("join the recovered cluster") && !said.contains("follows"), "{said}");
    }

    #[test]
    fn the_state_file_of_the_running_vrrp_daemon_is_no_obstacle() {
        for (part, count) in [("vrrp", 0), ("etcd", 1)] {
            let unblock = "a state document that can be read";
            let item = json!({ "part": part, "hold": "waiting", "what": "", "why": "", "unblock": unblock });
            assert_eq!(obstacles(&json!({ "blocked": [] }), &json!({ "blocked": [item] }), None).len(), count);
        }
    }

    #[test]
    fn items_are_compared_by_cause_and_hold() {
        let item = |code: &str, hold: &str, what: &str, why: &str| {
            let mut item = json!({ "part": "etcd", "hold": hold, "what": what, "why": why, "unblock": "" });
            if !code.is_empty() {
                item["code"] = json!(code);
            }
            item
        };
        let ours = item("no-quorum", "waiting", "etcd is not started", "no quorum");
        let plan = json!({ "blocked": [ours, item("members-locked", "waiting", "reworded", "reworded")] });
        for (theirs, count) in [
            (vec![item("marker-unreadable", "waiting", "etcd is not started", "unreadable")], 1),
            (vec![item("no-quorum", "refused", "etcd is not started", "no quorum")], 1),
            (vec![item("no-quorum", "waiting", "other words", "other words")], 0),
            (vec![ours.clone(), ours.clone()], 1),
            (vec![item("", "waiting", "etcd is not started", "unreadable")], 1),
            (vec![item("", "waiting", "other words", "no quorum")], 0),
            (vec![item("", "waiting", "the members of etcd are not those of the manifest", "m2 has the turn")], 0),
        ] {
            assert_eq!(obstacles(&plan, &json!({ "blocked": theirs }), None).len(), count, "{theirs:?}");
        }
    }

    #[test]
    fn the_new_fields_are_named_before_a_rollback_to_0_6() {
        let state = HostState {
            has_workers: true,
            approves_kubelets: true,
            withdraws_pods: true,
            arbiter: "m3".parse().ok(),
            ..HostState::default()
        };
        let said = unknown_features(&state, Release::Before0_7).concat();
        assert!(
            ["'spec.workers'", "'spec.workerDefaults'", "'spec.api.kubeletCertificates'", "'spec.api.withdrawPods'"]
                .iter()
                .all(|it| said.contains(it))
        );
        assert!(!said.contains("arbiter") && unknown_features(&state, Release::Current).is_empty());
    }
}
