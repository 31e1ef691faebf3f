//! `quorate image check-rollback PROGRAM`: would an earlier version keep this master running?
//!
//! Only that version knows what it can read. It plans on this host, which changes nothing, and the two plans are compared.
//!
//! It may use the folders `intake`, `kubernetes`, `reconcile` and `status`.

mod plan;

use crate::intake::store;
use crate::kubernetes::{api_server, work};
use crate::reconcile::dry_run;
use crate::{intake, runtime};
use anyhow::{Context, Result};
use plan::{HostState, Release, refused_drops, unfinished, unknown_features};
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::shell::word;
use quorate_base::{sanitize, sayln};
use quorate_etcd::local::storage;
use quorate_model::kubernetes::Work;
use quorate_model::kubernetes::presence::Presence;
use quorate_model::manifest::api::service_vip;
use quorate_model::pki;
use quorate_system::systemd::secrets;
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
    let release = match (has_verb(&["etcd", "move-data"]), has_verb(&["wipe"])) {
        (false, _) => Release::Before0_3,
        (true, false) => Release::Before0_6,
        (true, true) if !has_verb(&["kubernetes", "worker"]) => Release::Before0_7,
        (true, true) => Release::Current,
    };
    let state = observe(&paths)?;
    let mut obstacles = unknown_features(&state, release);
    // Otherwise its plan only shows the consequences, with remedies that do not fit.
    if obstacles.is_empty() {
        obstacles = plan::obstacles(&ours, &theirs, sealed);
    }
    if obstacles.is_empty() {
        obstacles = unreadable_generations(&paths, |file| {
            let said = earlier().arg("check").arg(file).output()?.stderr;
            Ok(["[unknown-key]", "[too-large]"].iter().any(|rule| String::from_utf8_lossy(&said).contains(rule)))
        })?;
    }
    obstacles.extend(unfinished(&state));
    if paths.encrypted_var().exists() && release <= Release::Before0_6 {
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

fn observe(paths: &Paths) -> Result<HostState> {
    let in_force = intake::in_force(paths)?;
    let manifest = in_force.as_ref().map(|it| it.manifest.get());
    let wants_vip = manifest.and_then(service_vip).is_some();
    Ok(HostState {
        has_moved_data: storage::directory(paths) != paths.etcd_data(),
        arbiter: manifest.and_then(|it| Some(it.arbiter()?.name.clone())),
        has_workers: manifest.is_some_and(|it| !it.workers.is_empty()),
        approves_kubelets: manifest.and_then(|it| it.api.as_ref()).is_some_and(|api| api.kubelet_certificates),
        withdraws_pods: manifest.and_then(|it| it.api.as_ref()).is_some_and(|api| api.withdraw_pods),
        is_api_stopped: api_server::presence(paths) == Presence::Stopped,
        // The second check asks the API, which may hang.
        must_switch_back: !wants_vip && api_server::is_switched(paths),
        is_configuring: work::has_begun(paths, Work::Configure)?,
        is_ahead: paths.kubernetes_ahead().try_exists()?,
        needs_restart: paths.kubernetes_stale().try_exists()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let said = unfinished(&observe(&paths).unwrap()).concat();
            assert!(words.map_or(said.is_empty(), |words| said.contains(words)), "{content}: {said}");
        }
    }
}
