//! `quorate etcd get`, `defrag`, `raise-quota` and `snapshot`.

use super::{answer, mib, not_now};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{out, sayln};
use quorate_etcd::local::{free_space, storage};
use quorate_etcd::recovery::snapshot;
use quorate_etcd::survey::inspect::Inspector;
use quorate_etcd::upkeep::defragment;
use quorate_master::lock_service::with_exit_code;
use quorate_master::reconcile::observe;
use quorate_system::systemd::bus::Bus;
use serde_json::json;
use std::path::PathBuf;

/// Arguments of `quorate etcd get`.
#[derive(Debug, clap::Args)]
pub struct GetArgs {
    /// Key prefix [default: all keys]
    prefix: Option<String>,
    /// Values are never shown: they hold the cluster's secrets
    #[arg(long, required = true)]
    keys_only: bool,
    /// Largest number of keys; 0 only counts them
    #[arg(long, value_name = "N", default_value_t = 100)]
    limit: u32,
}

/// Arguments of `quorate etcd snapshot`.
#[derive(Debug, clap::Args)]
pub struct SnapshotArgs {
    /// The file to write; it must not exist
    file: PathBuf,
}

pub(super) async fn get(inspector: &Inspector, args: &GetArgs, json: bool) -> Result<Exit> {
    let prefix = args.prefix.as_deref().unwrap_or_default();
    let keys = inspector.own.keys(prefix.as_bytes(), args.limit).await.context(Exit::Failed)?;
    if json {
        out::json(&json!({ "count": keys.count, "keys": keys.first }));
        return Ok(Exit::Fine);
    }
    keys.first.iter().for_each(|key| sayln!("{key}"));
    let shown = keys.first.len() as u64;
    if shown < keys.count {
        sayln!("{} keys, {shown} of them shown: '--limit' shows more", keys.count);
    } else {
        sayln!("{} keys", keys.count);
    }
    Ok(Exit::Fine)
}

async fn may_defragment(inspector: &Inspector) -> Result<Result<(), String>> {
    let look = super::look(inspector).await?;
    let others: Vec<_> = look
        .members
        .iter()
        .map(|found| (found.listed.name.as_str(), found.listed.role, found.status.as_ref().filter(|_| found.current)))
        .collect();
    Ok(defragment::by_hand(&inspector.me, &look.turn, &look.claimed, look.leader.as_ref().ok().copied(), &others))
}

pub(super) async fn raise_quota(paths: &Paths, accepts_pause: bool, json: bool) -> Result<Exit> {
    if *paths != Paths::default() {
        return Err(anyhow!("only the running system's member can restart")).context(Exit::Usage);
    }
    let bus = Bus::connect().await.context(Exit::Failed)?;
    let absence = observe::absence(paths).await.map_err(with_exit_code)?;
    match absence.raise_quota(&bus, accepts_pause).await.map_err(with_exit_code)? {
        restarted if json => out::json(&json!({ "restarted": restarted })),
        true => sayln!("this member runs with the raised quota; go on with the next master"),
        false => sayln!("this member is not full, or the manifest in force gives it no larger quota; it keeps running"),
    }
    Ok(Exit::Fine)
}

pub(super) async fn defrag(paths: &Paths, inspector: &Inspector, json: bool) -> Result<Exit> {
    let in_use = inspector.own.status().await.context(Exit::Failed)?.in_use_bytes;
    free_space::check(&storage::directory(paths), in_use).context(Exit::Refused)?;
    let mut ruling = may_defragment(inspector).await?;
    let runs = match observe::absence(paths).await {
        Ok(absence) if ruling.is_ok() => absence.send_clients_away().await.map_err(with_exit_code)?,
        _ => None,
    };
    if runs.is_some() {
        ruling = may_defragment(inspector).await?;
    }
    if let Err(why) = ruling {
        return Ok(not_now(&why, json));
    }
    let before = inspector.own.status().await.context(Exit::Failed)?.database_bytes;
    inspector.own.defragment().await.context(Exit::Failed)?;
    let after = inspector.own.status().await.context(Exit::Failed)?.database_bytes;
    let sizes = format!("{} MiB on disk before, {} MiB now", mib(before), mib(after));
    let line = format!("{}: {sizes}; go on with the next master", inspector.me);
    Ok(answer(json, || json!({ "done": true, "beforeBytes": before, "afterBytes": after }), &line))
}

pub(super) async fn snapshot(inspector: &Inspector, args: &SnapshotArgs, json: bool) -> Result<Exit> {
    let written = snapshot::to_file(&inspector.own, &args.file).await.context(Exit::Failed)?;
    let line = format!("'{}': {} MiB, checked; sha256 {}", args.file.display(), mib(written.bytes), written.digest);
    Ok(answer(json, || json!({ "file": args.file, "bytes": written.bytes, "sha256": written.digest }), &line))
}
