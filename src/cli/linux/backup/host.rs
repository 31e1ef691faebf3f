//! `quorate backup take`: what quorate-backup.service runs.

use crate::cli::linux::on::{On, no_input};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{out, sayln};
use quorate_master::backup::CLEANUP_REMEDY;
use quorate_master::backup::store::Store;
use quorate_master::backup::take::{Looked, Taker};
use quorate_master::intake::in_force_or_first;
use quorate_master::reconcile::observe;
use quorate_master::runtime;
use quorate_model::manifest::identity;
use serde_json::json;
use std::path::Path;

/// Arguments of `quorate backup take`.
#[derive(Debug, clap::Args)]
pub struct TakeArgs {
    /// Take one only if it is due on this master, as the timer does
    #[arg(long)]
    due: bool,
    #[command(flatten)]
    on: On,
}

pub(super) fn take(args: &TakeArgs, root: &Path, json: bool) -> Result<Exit> {
    if let Some(exit) = args.on.forward(no_input)? {
        return Ok(exit);
    }
    let paths = Paths::below(root);
    let manifest = in_force_or_first(&paths).context(Exit::Failed)?.map(|in_force| in_force.manifest);
    if manifest.is_none() && !args.due {
        let why = "no backup was taken, because no manifest is in force here; on the workstation, add '--on NAME'";
        return Err(anyhow!(why)).context(Exit::Failed);
    }
    let Some((manifest, backup)) =
        manifest.as_ref().and_then(|manifest| Some((manifest.get(), manifest.get().backup.as_ref()?)))
    else {
        sayln!("no manifest with 'backup' is in force");
        if !args.due {
            quorate_base::warnln!(
                "no backup was taken; set 'spec.backup', or run 'quorate etcd snapshot /var/tmp/etcd.db'"
            );
        }
        return Ok(Exit::Fine);
    };
    let runtime = runtime::start()?;
    let me = identity::which(manifest, &runtime.block_on(observe::facts(&paths)));
    if me.is_ok_and(|me| manifest.backup_of(me).is_none()) {
        let refusal = "the arbiter lacks Kubernetes' keys, so it takes no backups; run this on a server";
        return args.due.then_some(Exit::Fine).context(refusal).context(Exit::Refused);
    }
    let taker = Taker { paths: &paths, manifest, backup, at_once: !args.due };
    let looked = runtime.block_on(taker.look()).context(Exit::Failed)?;
    // A full or absent store is a finding of status, and not a unit that has failed on top of it.
    let exit = if looked.state.trouble.is_some() && !args.due { Exit::Failed } else { Exit::Fine };
    if json {
        out::json(&json!({ "state": looked.state, "taken": looked.taken, "removed": looked.removed }));
    } else {
        tell(&looked);
    }
    Ok(exit)
}

pub(super) fn newest(root: &Path) -> Result<Exit> {
    let paths = Paths::below(root);
    let in_force = in_force_or_first(&paths).context(Exit::Failed)?.context("no manifest is in force")?;
    let manifest = in_force.manifest.get();
    let backup = manifest.backup.as_ref().context("the manifest in force has no 'backup'")?;
    let runtime = runtime::start()?;
    let store = Store::on_host(&paths, &backup.to, &manifest.cluster_id).context(Exit::Failed)?;
    out::json(&runtime.block_on(store.newest(quorate_base::clock::now())).context(Exit::Failed)?);
    Ok(Exit::Fine)
}

fn tell(looked: &Looked) {
    if let Some(record) = &looked.taken {
        let mib = record.bytes.div_ceil(1 << 20);
        sayln!("taken and proven: {} ({mib} MiB) in '{}'", record.object_name(), looked.state.store);
    }
    for stem in &looked.removed {
        sayln!("removed: {stem}");
    }
    if let Some(why) = &looked.state.cleanup_error {
        sayln!("warning: old backups are not removed: {why}; {CLEANUP_REMEDY}");
    }
    if let Some(trouble) = &looked.state.trouble {
        sayln!("no backup: {}; {}", trouble.what, trouble.remedy);
    } else if looked.taken.is_none() {
        match (&looked.state.newest, looked.not_before) {
            (Some(newest), _) => sayln!("nothing is due here; the newest proven backup is {}", newest.object),
            (None, Some(_)) => sayln!("nothing is due here; another master takes the first one"),
            (None, None) => sayln!("this master takes no backup: its etcd member is not a healthy voter"),
        }
    }
}
