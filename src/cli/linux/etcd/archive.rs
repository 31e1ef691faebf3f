//! `quorate etcd archive` and `reset`: the remedies for data that cannot be used and a bootstrap that cannot finish.

use super::answer;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{clock, durable};
use quorate_etcd::driver::{Account, Driver};
use quorate_etcd::marker::{MarkerState, store};
use quorate_etcd::plan::reset;
use quorate_etcd::{Desired, Observed};
use quorate_master::downtime::member::STOPS_WITHIN;
use quorate_master::intake::in_force;
use quorate_master::reconcile::observe;
use quorate_system::run_lock;
use quorate_system::systemd::bus::Bus;
use quorate_system::systemd::{Unit, UnitAction, Verb};
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `quorate etcd archive` and `reset`.
#[derive(Debug, clap::Args)]
pub(super) struct ArchiveArgs {
    /// Stop etcd and move its data into the archive; nothing is deleted
    #[arg(long, required = true)]
    yes: bool,
}

/// The state that is archived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The data, and a marker that is unreadable or of another cluster.
    Data,
    /// The data, the marker, and the note of the first masters.
    Bootstrap,
}

pub(super) async fn run(paths: &Paths, args: &ArchiveArgs, scope: Scope, json: bool) -> Result<Exit> {
    if !args.yes || *paths != Paths::default() {
        return Err(anyhow!("only the running system's data can be archived, with '--yes'")).context(Exit::Usage);
    }
    let bus = Bus::connect().await.context(Exit::Failed)?;
    let _lock = run_lock::take_over(paths, Duration::from_secs(60)).await.context(Exit::Waiting)?;
    let desired = desired(paths).await.context(Exit::Refused)?;
    let driver = Driver::new(paths.clone(), Account::Own);
    let seen = driver.observe(&desired, bus.state(Unit::Etcd).await).await;
    let allowed = match scope {
        Scope::Data => reset::may_archive(&desired, &seen),
        Scope::Bootstrap => reset::may_reset(&desired, &seen),
    };
    allowed.map_err(|why| anyhow!(why).context(Exit::Refused))?;
    // That run waits for the lock.
    bus.queue("quorate-reconcile.service").await.context(Exit::Failed)?;
    bus.execute(UnitAction { unit: Unit::Etcd, verb: Verb::Stop }, STOPS_WITHIN).await.context(Exit::Failed)?;
    let place = archive(paths, &driver, &desired, &seen, scope).context(Exit::Failed)?;
    let line = format!("this master's etcd data, if it had any, is in '{}'; follow 'quorate status'", place.display());
    Ok(answer(json, || serde_json::json!({ "archive": place }), &line))
}

async fn desired(paths: &Paths) -> Result<Desired> {
    let manifest = in_force(paths)?.context("no manifest is in force here")?.manifest;
    Ok(observe::desired(manifest, paths).await?.context("the manifest does not name this host")?.etcd())
}

/// Moves the data before the marker, so that running the command again finishes an interrupted one.
fn archive(paths: &Paths, driver: &Driver, desired: &Desired, seen: &Observed, scope: Scope) -> Result<PathBuf> {
    let name = clock::now().strftime("%Y%m%dT%H%M%SZ").to_string();
    if seen.places.data.exists() {
        driver.archive(&name)?;
    }
    let is_usable = matches!(&seen.held, MarkerState::Marker(marker) if *marker.cluster() == desired.cluster);
    if seen.held != MarkerState::Nothing && (scope == Scope::Bootstrap || !is_usable) {
        let marker = store::path(paths);
        std::fs::rename(&marker, marker.with_extension(&name)).map_err(durable::failed("archive", &marker))?;
        durable::sync_directory(&paths.markers())?;
    }
    if scope == Scope::Bootstrap {
        store::note_formers(paths, &desired.cluster, &desired.members)?;
    }
    Ok(seen.places.data.join("archive").join(name))
}
