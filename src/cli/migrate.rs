//! `quorate migrate`: takes the VIP and etcd over from the software that `spec.migration` names, or gives them back.

use super::Exit;
use super::cluster::{self, LoginArgs};
use crate::manifest::intake;
use crate::migration::Error;
use crate::migration::plan::Direction;
use crate::migration::run::Run;
use crate::paths::Paths;
use crate::reconcile::observe;
use crate::systemd::bus::Bus;
use anyhow::{Context, Result, anyhow};
use quorate_base::sayln;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Arguments of `quorate migrate`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Exit codes: 0 done, 3 refused, 8 a step failed, 75 --wait is over. Running it again resumes.")]
pub struct MigrateArgs {
    /// Check the cluster and list the steps; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Undo the migration, from any point
    #[arg(long)]
    back: bool,
    /// Longest time to wait for other masters: 0s, 90s, 30m
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = super::duration)]
    wait: Duration,
    /// From the workstation: run on every master, over SSH
    #[arg(long)]
    all: bool,
    /// The manifest that lists the masters
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml", requires = "all")]
    manifest: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
}

pub(super) fn classed(error: Error) -> anyhow::Error {
    let exit = match error {
        Error::Refused(_) => Exit::Refused,
        Error::Waiting(_) => Exit::Waiting,
        Error::Failed(_) => Exit::Failed,
    };
    anyhow!(error).context(exit)
}

/// Runs the verb.
///
/// # Errors
/// The migration is refused, a step fails, or the time is over.
#[tokio::main(flavor = "current_thread")]
pub async fn run(args: &MigrateArgs) -> Result<Exit> {
    let (start, mut said) = (Instant::now(), String::new());
    while let Err(error) = if args.all { on_all(args) } else { here(args).await } {
        if Exit::of(&error) != Exit::Waiting || start.elapsed() >= args.wait {
            return Err(error);
        }
        if said != format!("{error:#}") {
            said = format!("{error:#}");
            sayln!("{said}");
        }
        sleep(Duration::from_secs(1)).await;
    }
    match (args.all && !args.dry_run, args.back) {
        (true, false) => sayln!("quorate runs all masters. To finish, remove 'spec.migration' in the next generation."),
        (true, true) => sayln!("The former software runs all masters."),
        (false, _) => {}
    }
    Ok(Exit::Fine)
}

/// Lets each master go as far as it can.
fn on_all(args: &MigrateArgs) -> Result<()> {
    let flags = [args.back.then_some("--back"), args.dry_run.then_some("--dry-run")];
    let command: Vec<_> = ["quorate", "migrate", "--wait=0s"].into_iter().chain(flags.into_iter().flatten()).collect();
    let mut waits = Ok(());
    for master in &cluster::manifest(&args.manifest)?.1.masters {
        let master = args.login.to(master);
        let reply = master.show(&command).map_err(|error| anyhow!("{error}; then run this command again"))?;
        match cluster::output(&master, reply) {
            Err(error) if Exit::of(&error) == Exit::Waiting => waits = Err(error),
            ended => drop(ended?),
        }
    }
    waits
}

async fn here(args: &MigrateArgs) -> Result<()> {
    let paths = Paths::default();
    let no_master = "this host is not a master with a manifest in force; on the workstation, add '--all'";
    let in_force = intake::in_force(&paths).context(no_master)?.context(no_master).context(Exit::Usage)?;
    let desired = observe::desired(in_force.manifest, &paths).await?.context(no_master)?;
    let (member, name) = (desired.etcd(), &desired.me().name);
    let lock = crate::lock::take(&paths.run().join("migrate.lock"), Duration::ZERO, |_| {}).await;
    if matches!(lock, Err(crate::lock::LockError::Held { .. })) {
        return Err(anyhow!("another 'quorate migrate' runs on this master").context(Exit::Waiting));
    }
    let _lock = lock.context(Exit::Failed)?;
    let direction = if args.back { Direction::Back } else { Direction::Forward };
    let run = Run::open(&paths, desired.manifest(), &member, direction).await.map_err(classed)?;
    let mut tell = |line: &str| sayln!("{name}  {line}");
    if args.dry_run {
        return run.outline().map(|lines| lines.iter().for_each(|line| tell(line))).map_err(classed);
    }
    run.advance(&mut tell).await.map_err(classed)?;
    // Brings status up to date.
    Ok(Bus::connect().await?.queue("quorate-reconcile.service").await?)
}
