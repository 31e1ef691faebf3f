//! `quorate maintenance begin|end`: this master stays away from VIP and leadership, over any number of boots.

use super::turn::{exit_of, in_words};
use crate::cli::duration;
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{sayln, warnln};
use quorate_master::downtime::LockOutcome;
use quorate_master::downtime::host::end_maintenance;
use quorate_master::lock_service::with_exit_code;
use quorate_master::reconcile::observe;
use quorate_master::runtime;
use quorate_model::reboot_lock::Operation;
use quorate_system::systemd::bus::Bus;
use std::time::Duration;

/// Arguments of `quorate maintenance`.
#[derive(Debug, clap::Args)]
pub struct MaintenanceArgs {
    #[command(subcommand)]
    act: Act,
    #[command(flatten)]
    root: super::Root,
    #[command(flatten)]
    on: super::on::On,
}

/// The acts of this verb.
#[derive(Debug, clap::Subcommand)]
enum Act {
    /// Take the reboot lock and move API clients, the VIP and etcd leadership away, until 'end'
    Begin {
        /// Longest time to wait for the reboot lock: 0s, 90s, 30m
        #[arg(long, value_name = "TIME", default_value = "30m", value_parser = duration)]
        wait: Duration,
        /// Reason to show on the other masters
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
    /// Return this master to service; it releases the reboot lock once it is healthy
    End,
}

/// The run that carries out what was noted.
const RUN_UNIT: &str = "quorate-reconcile.service";

/// Runs the verb.
///
/// # Errors
/// This host is no master, or the note cannot be kept.
pub fn run(args: &MaintenanceArgs) -> Result<Exit> {
    if let Some(exit) = args.on.forward(super::on::no_input)? {
        return Ok(exit);
    }
    let paths = args.root.paths();
    runtime::start()?.block_on(async {
        match &args.act {
            Act::Begin { wait, reason } => begin(&paths, *wait, reason).await,
            Act::End => end(&paths).await,
        }
    })
}

async fn begin(paths: &Paths, wait: Duration, reason: &str) -> Result<Exit> {
    let absence = observe::absence(paths).await.map_err(with_exit_code)?;
    let mut tell = |what: &str| sayln!("{what}");
    match absence.ask(Operation::Maintenance, reason, wait, &mut tell).await.map_err(with_exit_code)? {
        LockOutcome::Ruled(ruling) => {
            sayln!("{}", in_words(&ruling));
            Ok(exit_of(&ruling))
        }
        LockOutcome::Taken(turn, lock) => {
            // The administrator may pull a cable as soon as this command succeeds.
            let left = absence.leave(&turn).await;
            drop(lock);
            queue_a_run().await;
            left.map_err(with_exit_code).inspect_err(|_| {
                warnln!("quorate: do not take this master down; repeat this command, or run 'quorate maintenance end'");
            })?;
            sayln!("{turn}; the VIP stays away until 'quorate maintenance end'");
            Ok(Exit::Fine)
        }
    }
}

async fn end(paths: &Paths) -> Result<Exit> {
    if end_maintenance(paths).map_err(with_exit_code)? {
        queue_a_run().await;
        sayln!("maintenance is over; this master releases the reboot lock once it is healthy ('quorate turn')");
    } else {
        sayln!("this master is not in maintenance");
    }
    Ok(Exit::Fine)
}

/// A run that waits already sees the note come or go.
async fn queue_a_run() {
    if let Err(error) = async { Bus::connect().await?.queue(RUN_UNIT).await }.await {
        warnln!("quorate: cannot start reconcile now; its timer does within a minute: {error}");
    }
}
