//! `quorate etcd move-data`: moves this master's data out of reach of `kubeadm reset`, or back.

use super::answer;
use crate::cli::duration;
use crate::cli::linux::turn::{exit_of, in_words};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::warnln;
use quorate_etcd::local::location::Move;
use quorate_etcd::local::storage;
use quorate_master::downtime::{LockOutcome, member};
use quorate_master::lock_service::with_exit_code;
use quorate_master::reconcile::observe;
use quorate_model::reboot_lock::Operation;
use quorate_system::run_lock;
use quorate_system::systemd::bus::Bus;
use quorate_workstation::bail_as;
use std::path::Path;
use std::time::Duration;

/// Arguments of `quorate etcd move-data`.
#[derive(Debug, clap::Args)]
pub(super) struct MoveArgs {
    /// Move it back to /var/lib/etcd
    #[arg(long)]
    back: bool,
    /// Longest time to wait until the other masters can do without this one: 0s, 90s, 30m
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = duration)]
    wait: Duration,
    /// Do not ask the other masters; a cluster of one or two is down until this member is back
    #[arg(long)]
    force: bool,
}

pub(super) async fn run(paths: &Paths, args: &MoveArgs, json: bool) -> Result<Exit> {
    let to = if args.back { paths.etcd_data() } else { paths.own_etcd_data() };
    let moved = storage::directory(paths) != to;
    if moved {
        stop_and_move(paths, args, &to).await?;
    }
    let when = if moved { "now; the member is starting" } else { "already" };
    let line = format!("etcd's data is in '{}' {when}", to.display());
    Ok(answer(json, || serde_json::json!({ "directory": to, "moved": moved }), &line))
}

async fn stop_and_move(paths: &Paths, args: &MoveArgs, to: &Path) -> Result<()> {
    if *paths != Paths::default() {
        bail_as!(Refused, "only the data of the running system can be moved");
    }
    let checked = Move::check(paths, to).map_err(|why| anyhow!(why).context(Exit::Refused))?;
    if !quorate_etcd::marker::store::path(paths).exists() {
        bail_as!(Refused, "quorate did not put this data there; {}", quorate_etcd::plan::MIGRATE);
    }
    let bus = Bus::connect().await.context(Exit::Failed)?;
    let (_lock, absence) = if args.force {
        (run_lock::take_over(paths, args.wait).await.context(Exit::Waiting)?, None)
    } else {
        let absence = observe::absence(paths).await.map_err(with_exit_code)?;
        let mut tell = |what: &str| warnln!("{what}");
        let asked = absence.ask(Operation::Maintenance, "moving etcd's data", args.wait, &mut tell).await;
        match asked.map_err(with_exit_code)? {
            LockOutcome::Taken(_, lock) => (lock, Some(absence)),
            LockOutcome::Ruled(ruling) => {
                let why = anyhow!("{}\n'--force' moves the data without asking", in_words(&ruling));
                return Err(why.context(exit_of(&ruling)));
            }
        }
    };
    member::stop(paths, &bus, absence.as_ref()).await.map_err(with_exit_code)?;
    checked.execute(paths).context(Exit::Failed)
}
