//! `quorate migrate`: takes the VIP and etcd over from the software that `spec.migration` names, or gives them back.

mod finish;

use super::preflight;
use crate::cli::cluster::LoginArgs;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::paths::Paths;
use quorate_base::sayln;
use quorate_master::intake;
use quorate_master::migration::Error;
use quorate_master::migration::plan::Direction;
use quorate_master::migration::run::Run;
use quorate_master::reconcile::observe;
use quorate_model::protocol::{Consent, Progress};
use quorate_system::systemd::bus::Bus;
use quorate_workstation::files::input;
use quorate_workstation::remote::ssh::Connection;
use quorate_workstation::{bail_as, exit, masters, remote};
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `quorate migrate`.
#[derive(Debug, clap::Args)]
#[command(after_help = include_str!("migrate/steps.txt"))]
pub struct MigrateArgs {
    /// Check the cluster and list the steps; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Undo the migration, from any point
    #[arg(long)]
    back: bool,
    /// Drop the old CA and the way back: write the next generation without 'spec.migration'
    #[arg(long, requires = "all", conflicts_with_all = ["back", "dry_run"])]
    finish: bool,
    /// With --finish: sign that generation with this key, and apply it
    #[arg(long, value_name = "KEY", requires = "finish")]
    key: Option<PathBuf>,
    /// Go on without this master, which is lost for good; may be repeated
    #[arg(long, value_name = "NAME")]
    without: Vec<NodeName>,
    /// Accept a loss that a refusal names: a flag, an address, or 'downtime'
    #[arg(long, value_name = "LOSS", value_delimiter = ',')]
    accept: Vec<String>,
    /// Longest time to wait for other masters: 0s, 90s, 30m
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = crate::cli::duration)]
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

pub(super) fn with_exit_code(error: Error) -> anyhow::Error {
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
pub fn run(args: &MigrateArgs) -> Result<Exit> {
    if args.finish {
        return finish::run(args);
    }
    if args.all && !args.back && progress(args)?.iter().all(|(_, progress)| progress.touched().is_none()) {
        preflight::before_migration(&args.manifest, &args.without, &args.login)?;
    }
    exit::retry(args.wait, || if args.all { on_all(args) } else { here(args) })?;
    let without: String = args.without.iter().map(|name| format!(" --without {name}")).collect();
    match (args.all && !args.dry_run, args.back) {
        (true, false) => {
            sayln!("quorate runs all masters. To finish, run 'quorate migrate --all --finish --key KEY{without}'.")
        }
        (true, true) => sayln!("The former software runs all masters."),
        (false, _) => {}
    }
    Ok(Exit::Fine)
}

/// Returns the masters that are not lost.
fn masters(args: &MigrateArgs) -> Result<Vec<Connection>> {
    let manifest =
        masters::listing(&input::valid_manifest(&args.manifest)?.1, &args.login.login(), &args.without)?.manifest;
    masters::named(&manifest, &args.without)?;
    let left: Vec<_> = manifest
        .voters
        .iter()
        .filter(|it| !args.without.contains(&it.name))
        .map(|it| args.login.login().to(it))
        .collect();
    (!left.is_empty()).then_some(left).context("--without leaves no master").context(Exit::Usage)
}

fn with_remedy(master: &Connection, error: remote::Error) -> anyhow::Error {
    match error {
        remote::Error::Unreachable(error) => {
            anyhow!("{error}; then run this command again. If it is lost for good, add '--without {}'", master.name)
        }
        error => error.into(),
    }
}

/// Reads the progress of each master.
fn progress(args: &MigrateArgs) -> Result<Vec<(NodeName, Progress)>> {
    let read =
        |master: Connection| Ok((master.name.clone(), master.migration().map_err(|it| with_remedy(&master, it))?));
    masters(args)?.into_iter().map(read).collect()
}

fn consent(args: &MigrateArgs) -> Consent {
    Consent { without: args.without.iter().cloned().collect(), accepted: args.accept.iter().cloned().collect() }
}

/// Lets each master go as far as it can.
fn on_all(args: &MigrateArgs) -> Result<()> {
    let mut waits = Ok(());
    for master in masters(args)? {
        match master.migrate(args.back, args.dry_run, &consent(args)).map_err(|error| with_remedy(&master, error)) {
            Err(error) if exit::of(&error) == Exit::Waiting => waits = Err(error),
            ended => ended?,
        }
    }
    waits
}

#[tokio::main(flavor = "current_thread")]
async fn here(args: &MigrateArgs) -> Result<()> {
    let paths = Paths::default();
    let no_master = "this host is not a master with a manifest in force; on the workstation, add '--all'";
    let in_force = intake::in_force(&paths).context(no_master)?.context(no_master).context(Exit::Usage)?;
    let desired = observe::desired(in_force.manifest, &paths).await?.context(no_master)?;
    let (member, name) = (desired.etcd(), &desired.me().name);
    let lock = quorate_system::run_lock::take(&paths.run().join("migrate.lock"), Duration::ZERO, |_| {}).await;
    if matches!(lock, Err(quorate_system::run_lock::LockError::Held { .. })) {
        bail_as!(Waiting, "another 'quorate migrate' runs on this master");
    }
    let _lock = lock.context(Exit::Failed)?;
    let direction = if args.back { Direction::Back } else { Direction::Forward };
    let consent = consent(args);
    let run = Run::open(&paths, desired.manifest(), &member, direction, &consent).await.map_err(with_exit_code)?;
    let mut tell = |line: &str| sayln!("{name}  {line}");
    for note in run.check().await.map_err(with_exit_code)? {
        tell(&format!("note      {}", quorate_base::sanitize::sentence(&note)));
    }
    if args.dry_run {
        return run.outline().map(|lines| lines.iter().for_each(|line| tell(line))).map_err(with_exit_code);
    }
    run.advance(&mut tell).await.map_err(with_exit_code)?;
    // Brings status up to date.
    Ok(Bus::connect().await?.queue("quorate-reconcile.service").await?)
}
