//! `quorate reboot`: waits until this master may be away, takes the turn, and reboots.

use super::turn::{exit_of, in_words};
use crate::cli::duration;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{sayln, warnln};
use quorate_master::downtime::{LockOutcome, force};
use quorate_master::lock_service::with_exit_code;
use quorate_master::reconcile::observe;
use quorate_master::runtime;
use quorate_model::reboot_lock::Operation;
use quorate_system::systemd::bus::Bus;
use quorate_workstation::workers::Workers;
use quorate_workstation::{bail_as, reboot};
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time for which the lock is free for others after a disruption budget has stopped the reboot.
const EVICT_AGAIN: Duration = Duration::from_secs(30);

/// Arguments of `quorate reboot`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXIT_CODES)]
pub struct RebootArgs {
    /// Longest time to wait for the reboot lock, or for a worker's drain: 0s, 90s, 30m
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = duration)]
    wait: Duration,
    /// Do not wait for the reboot lock, and ignore inhibitors; may cost the quorum
    #[arg(long, conflicts_with_all = ["wait", "reason", "all"])]
    force: bool,
    /// Reason to show on the other masters
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// With --all or --on, print the steps and change nothing
    #[arg(long, requires = "remote")]
    dry_run: bool,
    /// With --all, go on without this worker; may be repeated
    #[arg(long, value_name = "NAME", requires = "all")]
    skip: Vec<quorate_base::ident::NodeName>,
    #[command(flatten)]
    roll: crate::cli::cluster::RollArgs,
    #[command(flatten)]
    root: super::Root,
    #[command(flatten)]
    targets: super::forward::Targets,
}

const EXIT_CODES: &str =
    "Exit codes: 0 it reboots, 75 not now (--wait is over), 3 never, 8 systemd does not reboot it.";

/// Runs the verb.
///
/// # Errors
/// This host is no master, or systemd refuses; then the turn is given back.
pub fn run(args: &RebootArgs) -> Result<Exit> {
    if let Some(masters) = args.targets.masters()? {
        let (cluster, options) =
            (args.targets.workers(args.wait).filter(|_| !args.force), args.roll.options(&args.skip));
        if let Some(name) = args.skip.first().filter(|_| cluster.is_none()) {
            bail_as!(Usage, "--skip: the manifest has no worker '{name}'");
        }
        let workers = cluster.as_ref().map(|(cluster, _)| Workers::of(cluster, &options)).transpose()?;
        let workers = workers.map(|it| it.patient(reboot::BACK_WITHIN));
        let workers = workers.as_ref().zip(cluster.as_ref().map(|(_, one)| *one));
        let politely = (!args.force).then_some((args.wait, args.reason.as_str()));
        return reboot::steps(&masters, politely, workers)?.run(args.dry_run).map(|()| Exit::Fine);
    }
    runtime::start()?.block_on(async {
        if args.force {
            return force(args).await;
        }
        let absence = observe::absence(&args.root.paths()).await.map_err(with_exit_code)?;
        // Before the turn is taken: a host that cannot be rebooted does not keep the others.
        let bus = running_system(args).await?;
        let mut tell = |what: &str| sayln!("{what}");
        let until = Instant::now() + args.wait;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let asked = absence.ask(Operation::Reboot, &args.reason, left, &mut tell).await;
            let rebooted = match asked.map_err(with_exit_code)? {
                LockOutcome::Ruled(ruling) => {
                    sayln!("{}", in_words(&ruling));
                    return Ok(exit_of(&ruling));
                }
                LockOutcome::Taken(turn, _lock) => {
                    sayln!("{turn}; rebooting");
                    absence.reboot(&turn, &bus).await
                }
            };
            match rebooted {
                Err(stays) if stays.keeps_pods() && Instant::now() + EVICT_AGAIN < until => {
                    sayln!("the reboot is put off: {stays}");
                    sleep(EVICT_AGAIN).await;
                }
                ended => return ended.map(|()| Exit::Fine).map_err(with_exit_code),
            }
        }
    })
}

async fn running_system(args: &RebootArgs) -> Result<Bus> {
    if args.root.directory != Path::new("/") {
        bail_as!(Usage, "the system below '{}' is not the one that runs here", args.root.directory.display());
    }
    Bus::connect().await.context("cannot reboot this host").context(Exit::Failed)
}

/// Reboots past the inhibitors. The hand-over still runs, and takes the lock if it is free.
async fn force(args: &RebootArgs) -> Result<Exit> {
    let bus = running_system(args).await?;
    let began = force::reboot(&Paths::default(), bus.reboot_past_inhibitors()).await;
    match began.context(Exit::Failed)? {
        Ok(()) => sayln!("rebooting without waiting for the reboot lock"),
        Err(error) => warnln!("rebooting, but the shutdown may wait for the reboot lock: {}", chain(&error)),
    }
    Ok(Exit::Fine)
}
