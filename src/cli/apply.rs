//! `quorate apply`: takes the manifest to the masters. With `--key`, it also prepares it and finishes the change.

use super::cluster::{LoginArgs, RollArgs};
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_workstation::apply::trust::TrustFile;
use quorate_workstation::apply::{Accepts, Change, Mode, dry_run};
use quorate_workstation::install::Packages;
use quorate_workstation::remote::plan::recovery::discard::Intent;
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `quorate apply`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct ApplyArgs {
    /// The manifest; without --key, it has to be signed
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// Make the whole change: raise the generation, issue certificates, sign with this key, deliver, and finish
    #[arg(long, value_name = "KEY")]
    key: Option<PathBuf>,
    /// Show the plan and ask each master whether it would accept it; sign and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Plan the whole change without the signing key or the CA's key; --key may name the public key
    #[arg(long, requires = "dry_run")]
    unsigned: bool,
    /// Print the dry run's result as JSON
    #[arg(long, requires = "dry_run")]
    json: bool,
    /// End a dry run with exit code 4 if there is anything to do
    #[arg(long, requires = "dry_run")]
    exit_code: bool,
    /// For a generated manifest: its previous version, which the cluster has to be running
    #[arg(long, value_name = "FILE")]
    base: Option<PathBuf>,
    /// Accept the plan's risks without being asked
    #[arg(long, requires = "key")]
    yes: bool,
    /// Accept the loss of the data that the drafted recovery discards; --yes does not
    #[arg(long)]
    discard_newer_data: bool,
    /// End an unfinished recovery or return to a backup, and keep the present data
    #[arg(long, requires = "key", conflicts_with = "discard_newer_data")]
    cancel_recovery: bool,
    /// Go on although the file lacks changes that the cluster has, and so undo them
    #[arg(long)]
    overwrite: bool,
    /// Change the CA at once, although etcd loses its quorum until you restart its members
    #[arg(long)]
    accept_ca_outage: bool,
    /// The decrypted backup.db that the manifest restores, if it is not beside the manifest
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    /// In a restore, leave the hosts their own signers, because the keys of the backup's signers are lost
    #[arg(long)]
    forget_signers: bool,
    /// Copy no backup into the folder 'backups'
    #[arg(long)]
    skip_backup: bool,
    /// Deliver this signed trust file first
    #[arg(long, value_name = "FILE")]
    trust: Option<PathBuf>,
    /// Install quorate from this folder on the hosts that lack it, and upgrade the others one at a time; not with
    /// --json or --unsigned
    #[arg(long, value_name = "DIR", requires = "key", conflicts_with_all = ["json", "unsigned"])]
    packages: Option<PathBuf>,
    /// For new hosts: let ufw and firewalld accept the other hosts, pods, and the API's clients
    #[arg(long, requires = "packages")]
    open_firewall: bool,
    /// Go on without this master or worker, which is down; may be repeated
    #[arg(long, value_name = "NAME")]
    skip: Vec<NodeName>,
    #[command(flatten)]
    roll: RollArgs,
    /// Longest time to wait for the masters to converge, and for each worker's drain and return: 90s, 15m
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = super::duration)]
    wait: Duration,
    /// Directory of the cluster CA; the node bundles in it are delivered too
    #[arg(long, value_name = "DIR", default_value = "pki")]
    dir: PathBuf,
    /// Longest lifetime of the certificates that it issues [default: that of the CA]
    #[arg(long, value_name = "DAYS", requires = "key", value_parser = clap::value_parser!(u16).range(1..))]
    days: Option<u16>,
    #[command(flatten)]
    login: LoginArgs,
}

const AFTER_HELP: &str = "After an interruption, run the same command again.\n\n\
    Exit codes: 0 all converged; nothing delivered: 1 a master is unreachable, 3 refused, 4 drift, 5 not trusted, \
    6 invalid, 75 new masters have yet to boot from their seeds; delivered: \
    7 a network change was reverted, 8 a step failed, 75 --wait is over, a worker does not answer, or a line says 'not done'.";

/// Runs the verb.
///
/// # Errors
/// A master is unreachable or would refuse the manifest; no master has received it then.
pub fn run(args: &ApplyArgs) -> Result<Exit> {
    let intent = match (args.discard_newer_data, args.cancel_recovery) {
        (true, _) => Intent::Discard,
        (_, true) => Intent::Cancel,
        _ => Intent::Unstated,
    };
    let change = Change {
        file: args.manifest.clone(),
        pki: args.dir.clone(),
        login: args.login.login_with(args.key.as_ref()),
        skip: args.skip.clone(),
        wait: args.wait,
        keys: None,
        days: args.days,
        trust: args.trust.as_deref().map(TrustFile::read).transpose()?,
        base: args.base.clone(),
        backup: args.backup.clone(),
        skips_backup: args.skip_backup,
        packages: args.packages.clone().map(|folder| Packages { folder, opens_firewall: args.open_firewall }),
        workers: args.roll.options(&[]),
        accepts: Accepts {
            risks: args.yes,
            overwriting: args.overwrite,
            ca_outage: args.accept_ca_outage,
            forgetting_signers: args.forget_signers,
            intent,
        },
    }
    .sort_skipped()?;
    if !args.dry_run {
        return change.make(args.key.as_deref()).map(|()| Exit::Fine);
    }
    let mode = match &args.key {
        _ if args.unsigned => Mode::Unsigned,
        Some(_) => Mode::Sign,
        None => Mode::Deliver,
    };
    let has_drift = dry_run::run(&change, mode, args.key.as_deref(), args.json)?;
    Ok(if has_drift && args.exit_code { Exit::Pending } else { Exit::Fine })
}
