//! `quorate maintenance begin|end`: this master stays away from VIP and leadership, over any number of boots.

use super::turn::{classed, exit_of, in_words};
use super::{Exit, duration};
use crate::downtime::Asked;
use crate::downtime::host::end_maintenance;
use crate::paths::Paths;
use crate::reconcile::observe;
use crate::systemd::bus::Bus;
use crate::systemd::{Unit, UnitAction, Verb};
use crate::turn::Purpose;
use anyhow::{Context, Result};
use quorate_base::{sayln, warnln};
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `quorate maintenance`.
#[derive(Debug, clap::Args)]
pub struct MaintenanceArgs {
    #[command(subcommand)]
    act: Act,
    /// Use the files below this directory in place of '/'
    #[arg(long, value_name = "DIR", default_value = "/", hide = true, global = true)]
    root: PathBuf,
}

/// The acts of this verb.
#[derive(Debug, clap::Subcommand)]
enum Act {
    /// Take the turn and give VIP and leadership to others, until 'end'
    Begin {
        /// Longest time to wait for the turn: 0s, 90s, 30m
        #[arg(long, value_name = "TIME", default_value = "30m", value_parser = duration)]
        wait: Duration,
        /// Reason, in words that the others see
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
    /// Let this master take part again; it gives the turn back once it is in order
    End,
}

/// The run that carries out what was noted.
const RUN_UNIT: &str = "quorate-reconcile.service";

/// Runs the verb.
///
/// # Errors
/// This host is no master, or the note cannot be kept.
pub fn run(args: &MaintenanceArgs) -> Result<Exit> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start")?;
    let paths = Paths::below(&args.root);
    runtime.block_on(async {
        match &args.act {
            Act::Begin { wait, reason } => begin(&paths, *wait, reason).await,
            Act::End => end(&paths).await,
        }
    })
}

async fn begin(paths: &Paths, wait: Duration, reason: &str) -> Result<Exit> {
    let absence = observe::absence(paths).await.map_err(classed)?;
    let mut tell = |what: &str| sayln!("{what}");
    match absence.ask(Purpose::Maintenance, reason, wait, &mut tell).await.map_err(classed)? {
        Asked::Ruled(ruling) => {
            sayln!("{}", in_words(&ruling));
            Ok(exit_of(&ruling))
        }
        Asked::Taken(turn, lock) => {
            absence.begin_maintenance(&turn).map_err(classed)?;
            match absence.hand_on().await {
                Ok(Some(to)) => sayln!("{to} leads etcd now"),
                Ok(None) => {}
                Err(why) => warnln!("quorate: the leadership stays here for now: {why}"),
            }
            // The administrator may pull a cable as soon as this command returns.
            let stop = UnitAction { unit: Unit::Vrrpd, verb: Verb::Stop };
            if *paths == Paths::default()
                && let Err(why) = async { Bus::connect().await?.execute(stop, Duration::from_secs(30)).await }.await
            {
                warnln!("quorate: the VIP may still be here: {why}");
            }
            drop(lock);
            queue_a_run().await;
            sayln!("{turn}; the VIP stays away until 'quorate maintenance end'");
            Ok(Exit::Fine)
        }
    }
}

async fn end(paths: &Paths) -> Result<Exit> {
    if end_maintenance(paths).map_err(classed)? {
        queue_a_run().await;
        sayln!("maintenance is over; the turn is given back once this master is in order ('quorate turn')");
    } else {
        sayln!("this master is not in maintenance");
    }
    Ok(Exit::Fine)
}

/// A run that waits already sees the note come or go.
async fn queue_a_run() {
    let queued = match Bus::connect().await {
        Ok(bus) => bus.queue(RUN_UNIT).await,
        Err(error) => Err(error),
    };
    if let Err(error) = queued {
        warnln!("quorate: the next run carries it out, within a minute: {error}");
    }
}
