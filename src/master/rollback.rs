//! `quorate image check-rollback PROGRAM`: would an earlier version keep this master running?
//!
//! Only that version knows what it can read. It plans on this host, which changes nothing, and the two plans are compared.
//!
//! It may use the folders `intake` and `reconcile`.

mod plan;

use crate::intake::store;
use crate::reconcile::dry_run;
use crate::{intake, runtime};
use anyhow::{Context, Result, anyhow};
use plan::refused_drops;
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::release::{self, PREVIOUS};
use quorate_base::shell::word;
use quorate_base::{sanitize, sayln};
use quorate_model::manifest::EtcdPhase;
use std::path::Path;
use std::process::{Command, Stdio};

pub fn check(root: &Path, program: &Path) -> Result<Exit> {
    let (paths, shown) = (Paths::below(root), sanitize::path(program));
    // A bare name would be looked up in PATH, and find this version.
    #[expect(clippy::disallowed_methods, reason = "only the earlier program knows what it can read")]
    let earlier = || Command::new(Path::new(".").join(program));
    let version = earlier().arg("--version").output();
    let version = version.with_context(|| format!("cannot run '{shown}'")).context(Exit::Usage)?;
    if let Some(version) = release::too_old(&String::from_utf8_lossy(&version.stdout)).map(sanitize::line) {
        sayln!(
            "do not roll back to '{shown}': it is quorate {version}.\nRoll back to {PREVIOUS} first, and run its check."
        );
        return Ok(Exit::Refused);
    }
    if !version.stdout.starts_with(b"quorate ") {
        return Err(anyhow!("'{shown}' is not quorate; give the earlier release's /usr/bin/quorate"))
            .context(Exit::Usage);
    }
    if !paths.state().exists() {
        return Err(anyhow!("quorate has stored nothing on this host; run this on each master")).context(Exit::Usage);
    }
    let mut command = earlier();
    command.args(["plan", "--json"]).stderr(Stdio::inherit());
    if root != Path::new("/") {
        command.arg("--root").arg(root);
    }
    let output = command.output().with_context(|| format!("cannot run '{shown}'")).context(Exit::Usage)?;
    let runtime = runtime::start()?;
    let ours = runtime.block_on(dry_run::as_json(&paths))?;
    let theirs = sanitize::json(&output.stdout).unwrap_or_default();
    let is_return = |phase: &EtcdPhase| matches!(phase, EtcdPhase::Recovery(order) if order.discards_live_cluster());
    let orders_return = intake::in_force(&paths)?.is_some_and(|it| is_return(&it.manifest.get().etcd));
    let mut obstacles = plan::obstacles(&ours, &theirs, orders_return);
    if obstacles.is_empty() {
        obstacles = unreadable_generations(&paths, |file| {
            let said = earlier().arg("check").arg(file).output()?.stderr;
            Ok(["[unknown-key]", "[too-large]"].iter().any(|rule| String::from_utf8_lossy(&said).contains(rule)))
        })?;
    }
    if obstacles.is_empty() {
        sayln!("'{shown}' reads what this master has stored: the rollback can go ahead");
        for origin in refused_drops(&theirs).difference(&refused_drops(&ours)) {
            sayln!("Remove the outdated manifest in {}, or it will report that as refused.", sanitize::line(origin));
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
