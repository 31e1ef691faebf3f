//! `quorate image check-rollback PROGRAM`: would an earlier version keep this master running?
//!
//! Only that version knows what it can read. It plans on this host, which changes nothing, and the two plans are compared.

use crate::intake::store;
use crate::kubernetes::{api_server, work};
use crate::reconcile::dry_run;
use crate::status::earlier;
use crate::{intake, runtime};
use anyhow::{Context, Result};
use quorate_base::code::Code;
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::plan::{Blocked, Part};
use quorate_base::shell::word;
use quorate_base::{sanitize, sayln};
use quorate_etcd::change::MEMBER_LIST;
use quorate_etcd::local::storage;
use quorate_model::kubernetes::Work;
use quorate_model::kubernetes::presence::Presence;
use quorate_model::manifest::api::service_vip;
use quorate_model::pki;
use quorate_system::systemd::secrets;
use serde_json::Value as Json;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};

pub fn check(root: &Path, program: &Path) -> Result<Exit> {
    let (paths, shown) = (Paths::below(root), sanitize::path(program));
    // A bare name would be looked up in PATH, and find this version.
    #[expect(clippy::disallowed_methods, reason = "only the earlier program knows what it can read")]
    let earlier = || Command::new(Path::new(".").join(program));
    let mut command = earlier();
    command.args(["plan", "--json"]).stderr(Stdio::inherit());
    if root != Path::new("/") {
        command.arg("--root").arg(root);
    }
    let output = command.output().with_context(|| format!("cannot run '{shown}'")).context(Exit::Usage)?;
    let runtime = runtime::start()?;
    let ours = runtime.block_on(dry_run::as_json(&paths))?;
    let theirs = sanitize::json(&output.stdout).unwrap_or_default();
    let key = paths.node_pki().join(pki::KEY);
    let sealed = std::fs::read(&key).is_ok_and(|content| secrets::is_sealed(&content)).then_some(key.as_path());
    let has_verb = |verb: &[&str]| earlier().args(verb).arg("--help").output().is_ok_and(|help| help.status.success());
    // Releases before 0.4.0 share one version number, so verbs tell them apart.
    let predates_0_6 = !has_verb(&["wipe"]);
    let mut obstacles = unknown_features(&paths, !has_verb(&["etcd", "move-data"]), predates_0_6)?;
    // Otherwise its plan only shows the consequences, with remedies that do not fit.
    if obstacles.is_empty() {
        obstacles = self::obstacles(&ours, &theirs, sealed);
    }
    if obstacles.is_empty() {
        obstacles = unreadable_generations(&paths, |file| {
            Ok(String::from_utf8_lossy(&earlier().arg("check").arg(file).output()?.stderr).contains("[unknown-key]"))
        })?;
    }
    obstacles.extend(unfinished(&paths)?);
    if paths.encrypted_var().exists() && predates_0_6 {
        sayln!(
            "do not roll back to '{shown}': its image cannot open this master's encrypted /var.\n\
             To go back, reinstall this master without encryption."
        );
        return Ok(Exit::Refused);
    }
    if obstacles.is_empty() {
        sayln!("'{shown}' reads what this master has stored: the rollback can go ahead");
        for origin in refused_drops(&theirs).difference(&refused_drops(&ours)) {
            sayln!("Remove the outdated manifest in {}, or it will report that as refused.", sanitize::line(origin));
        }
        if paths.kubernetes().join("admin.conf").exists() {
            sayln!(
                "A reboot cordons this master's node. With 0.4.0 or older, run 'kubectl uncordon' for it afterwards."
            );
        }
        if !has_verb(&["turn"]) {
            sayln!(
                "It would never give the reboot lock back. When all members are healthy, reboot without the lock:\n    \
                 systemctl stop quorate-handover && systemctl reboot"
            );
        }
        return Ok(Exit::Fine);
    }
    sayln!("do not roll back to '{shown}' yet:\n{}\nThen run this check again.", obstacles.join("\n"));
    Ok(Exit::Refused)
}

/// Returns the places of the drops that status would report. An earlier generation is only ignored.
fn refused_drops(plan: &Json) -> BTreeSet<&str> {
    let drops = plan["refusedDrops"].as_array().into_iter().flatten();
    drops.filter(|drop| drop["class"] != "stale").filter_map(|drop| drop["origin"].as_str()).collect()
}

/// Returns the features in use that the earlier version lacks, with the steps that end their use.
fn unknown_features(paths: &Paths, predates_0_3: bool, predates_0_6: bool) -> Result<Vec<String>> {
    let mut found = Vec::new();
    // While etcd runs, a plan does not show where a version would look for its data.
    if predates_0_3 && storage::directory(paths) != paths.etcd_data() {
        found.push(
            "- It looks for etcd's data in /var/lib/etcd. Move it there:\n    quorate etcd move-data --back".into(),
        );
    }
    let in_force = intake::in_force(paths)?;
    if let Some(arbiter) = in_force.as_ref().and_then(|it| it.manifest.get().arbiter()).filter(|_| predates_0_6) {
        found.push(format!(
            "- It knows no arbiter. In 'spec.masters', replace {} by a server with another name, and remove every 'role':\n    \
             quorate apply --key KEY",
            arbiter.name
        ));
    }
    Ok(found)
}

/// Returns the former generations with fields that the earlier version lacks. It reads them all before a recovery.
fn unreadable_generations(paths: &Paths, is_too_new: impl Fn(&Path) -> Result<bool>) -> Result<Vec<String>> {
    let Some(in_force) = intake::in_force(paths)? else { return Ok(Vec::new()) };
    let shell = |path: &Path| word(&path.to_string_lossy());
    let (archive, mut found) = (shell(&paths.manifests().join("archive")), Vec::new());
    for accepted in store::accepted(paths)? {
        let store::Accepted { generation, digest, directory, .. } = &accepted;
        if *digest != in_force.manifest.get().digest && is_too_new(&accepted.file())? {
            found.push(format!(
                "- It cannot read the former generation {generation}, and would refuse to recover a lost quorum. Archive \
                 that:\n    mkdir -p {archive} && mv {} {archive}",
                shell(directory)
            ));
        }
    }
    Ok(found)
}

/// Returns the work on Kubernetes that an earlier version could not carry on, with the steps that end it.
fn unfinished(paths: &Paths) -> Result<Vec<String>> {
    let wants_vip = intake::in_force(paths)?.is_some_and(|it| service_vip(it.manifest.get()).is_some());
    let all = [
        (
            api_server::presence(paths) == Presence::Stopped,
            "- Planned work has stopped the API server, and an earlier version may never start it. Wait for that work, or \
             end it:\n    quorate maintenance end",
        ),
        (
            !wants_vip && api_server::is_switched(paths),
            "- The API server does not list itself in the 'kubernetes' Service, and an earlier version never switches that \
             back. With 'spec.api' in the manifest, wait until this master has done it, or start it now:\n    \
             systemctl start quorate-kubernetes",
        ),
        (
            work::has_begun(paths, Work::Configure)?,
            "- A change of the control plane has not ended, and an earlier version cannot undo it. Wait for it, or undo \
             it:\n    systemctl start quorate-kubernetes",
        ),
        (
            paths.kubernetes_ahead().try_exists()?,
            "- A change of the control plane has reached this master but not kubeadm's stored settings, and an earlier \
             version cannot finish it. Repeat 'quorate kubernetes configure' on the workstation.",
        ),
        (
            paths.kubernetes_stale().try_exists()?,
            "- The control plane still needs its restart after a recovery, and an earlier version would not do it. Repeat \
             'quorate apply --key KEY' on the workstation.",
        ),
    ];
    Ok(all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect())
}

/// Returns what stops the earlier version and not this one, with the steps that remove it.
fn obstacles(ours: &Json, theirs: &Json, sealed_key: Option<&Path>) -> Vec<String> {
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
    fn unfinished_work_on_kubernetes_is_an_obstacle() {
        let pod = "/etc/kubernetes/manifests/kube-apiserver.yaml";
        for (file, content, words) in [
            (pod, "spec: { containers: [{ command: [kube-apiserver] }] }", None),
            (pod, "spec: { containers: [{ command: [--endpoint-reconciler-type=none] }] }", Some("never switches")),
            ("/var/lib/quorate/kubernetes/configure.json", "{}", Some("cannot undo it")),
            ("/var/lib/quorate/kubernetes/ahead.json", "{}", Some("cannot finish it")),
            ("/run/quorate/restart-pending", "", Some("after a recovery")),
        ] {
            let root = tempfile::tempdir().unwrap();
            let paths = Paths::below(root.path());
            let file = paths.at(Path::new(file));
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(&file, content).unwrap();
            let said = unfinished(&paths).unwrap().concat();
            assert!(words.map_or(said.is_empty(), |words| said.contains(words)), "{content}: {said}");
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
}
