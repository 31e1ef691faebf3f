//! `quorate backup take`: what quorate-backup.service runs.

use crate::cli::linux::on::{On, no_input};
use anyhow::{Context, Result};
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
use quorate_workstation::files::input;
use quorate_workstation::remote::cluster::Cluster;
use quorate_workstation::{backups, bail_as, masters};
use serde_json::{Value, json};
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
        return if exit == Exit::Fine && !args.due { copy(&args.on, json) } else { Ok(exit) };
    }
    let paths = Paths::below(root);
    let Some(in_force) = in_force_or_first(&paths).context(Exit::Failed)? else {
        return if args.due { Ok(Exit::Fine) } else { copy(&args.on, json) };
    };
    let (manifest, runtime) = (in_force.manifest.get(), runtime::start()?);
    let me = identity::which(manifest, &runtime.block_on(observe::facts(&paths)));
    if let Ok(me) = me
        && manifest.backup_of(me).is_none()
    {
        let refusal = match me.server() {
            None => "the arbiter lacks Kubernetes' keys, so it takes no backups; run this on a server",
            Some(_) => "backups begin when the migration is finished; until then, use 'quorate etcd snapshot FILE'",
        };
        return args.due.then_some(Exit::Fine).context(refusal).context(Exit::Refused);
    }
    let taker = Taker { paths: &paths, manifest, backup: &manifest.backup, at_once: !args.due };
    let looked = runtime.block_on(taker.look()).context(Exit::Failed)?;
    // A full or absent store is a finding of status, and not a unit that has failed on top of it.
    let exit =
        if (looked.state.trouble.is_some() || looked.taken.is_none()) && !args.due { Exit::Failed } else { Exit::Fine };
    if json {
        out::json(&json!({ "state": looked.state, "taken": looked.taken, "removed": looked.removed }));
    } else {
        tell(&looked);
    }
    Ok(exit)
}

/// Copies the backup that `--on` has taken to the workstation, or else has any server take one first.
fn copy(on: &On, json: bool) -> Result<Exit> {
    let (file, login, name) = on.site();
    if !file.exists() {
        bail_as!(
            Failed,
            "no backup was taken: this host is no master, and this folder has no manifest; change to the site's folder"
        );
    }
    if json {
        out::reserve_for_json();
    }
    let manifest = masters::listing(&input::host_list(file)?, &login, &[])?.manifest;
    let cluster = Cluster::observe(&login, &manifest, &[])?;
    match cluster.hosts.iter().find(|host| Some(&host.master.name) == name) {
        Some(host) => backups::copy_newest(file, &cluster, &host.connection),
        None => backups::take_and_copy(file, &cluster),
    }
    .context(Exit::Failed)?;
    if json && name.is_none() {
        let newest =
            backups::site_records(file, &manifest).pop().map(|(text, _)| serde_json::from_slice::<Value>(&text));
        out::json(&json!({ "taken": newest.transpose()? }));
    }
    Ok(Exit::Fine)
}

pub(super) fn newest(root: &Path) -> Result<Exit> {
    let paths = Paths::below(root);
    let in_force = in_force_or_first(&paths).context(Exit::Failed)?.context("no manifest is in force")?;
    let manifest = in_force.manifest.get();
    let runtime = runtime::start()?;
    let store = Store::on_host(&paths, &manifest.backup.to, &manifest.cluster_id).context(Exit::Failed)?;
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
        sayln!("{}: {}; {}", if looked.taken.is_some() { "but" } else { "no backup" }, trouble.what, trouble.remedy);
    } else if looked.taken.is_none() {
        match (&looked.state.newest, looked.not_before) {
            (Some(newest), _) => sayln!("nothing is due here; the newest proven backup is {}", newest.object),
            (None, Some(_)) => sayln!("nothing is due here; another master takes the first one"),
            (None, None) => sayln!("this master takes no backup: its etcd member is not a healthy voter"),
        }
    }
}
