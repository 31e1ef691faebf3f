//! `quorate apply`: takes the manifest to the masters. With `--key`, it also prepares it and finishes the change.

mod delivery;
mod folder;
mod steps;
mod trust;

use super::cluster::LoginArgs;
use super::draft::refuse_outdated;
use super::signed::Signed;
use super::{Exit, diff, retired};
use crate::ident::NodeName;
use crate::manifest::{Manifest, change};
use crate::remote::cluster::Cluster;
use crate::remote::plan::Obstacle;
use crate::remote::ssh::Login;
use anyhow::{Context, Result, anyhow};
use delivery::Targets;
use quorate_base::{sayln, warnln};
use std::path::PathBuf;
use std::time::Duration;
use trust::TrustFile;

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
    /// Show the plan and change nothing; without --key, also ask each master whether it would accept the manifest
    #[arg(long)]
    dry_run: bool,
    /// Accept the plan's risks without being asked
    #[arg(long, requires = "key")]
    yes: bool,
    /// Go on although the file lacks changes that the cluster has, and so undo them
    #[arg(long)]
    overwrite: bool,
    /// Change the CA at once, although etcd loses its quorum until you restart its members
    #[arg(long)]
    accept_ca_outage: bool,
    /// Deliver this signed trust file first
    #[arg(long, value_name = "FILE")]
    trust: Option<PathBuf>,
    /// Go on without this master, which is down; may be repeated
    #[arg(long, value_name = "NAME")]
    skip: Vec<NodeName>,
    /// Longest time to wait for the masters to converge: 90s, 15m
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
    Exit codes: 0 all converged; nothing delivered: 1 a master is unreachable, 3 refused, 5 not trusted, 6 invalid, 75 new \
    masters have yet to boot from their seeds; delivered: 7 a network change was reverted, 8 a step failed, 75 --wait is over.";

/// One change to a cluster.
#[derive(Debug)]
pub(super) struct Change {
    file: PathBuf,
    pki: PathBuf,
    login: Login,
    skip: Vec<NodeName>,
    wait: Duration,
    days: Option<u16>,
    trust: Option<TrustFile>,
    is_dry_run: bool,
    accepts: Accepts,
}

/// The things that the operator has accepted beforehand.
#[derive(Debug, Default)]
struct Accepts {
    risks: bool,
    overwriting: bool,
    ca_outage: bool,
}

/// Runs the verb.
///
/// # Errors
/// A master is unreachable or would refuse the manifest; no master has received it then.
pub fn run(args: &ApplyArgs) -> Result<Exit> {
    let change = Change {
        pki: args.dir.clone(),
        days: args.days,
        trust: args.trust.as_deref().map(TrustFile::read).transpose()?,
        is_dry_run: args.dry_run,
        accepts: Accepts { risks: args.yes, overwriting: args.overwrite, ca_outage: args.accept_ca_outage },
        ..Change::confirmed(args.manifest.clone(), args.login.login(), args.skip.clone(), args.wait)
    };
    match &args.key {
        Some(key) => change.make(key)?,
        None => change.deliver_signed()?,
    }
    Ok(Exit::Fine)
}

impl Change {
    /// Returns a change whose risks the operator has accepted by another command.
    pub(super) fn confirmed(file: PathBuf, login: Login, skip: Vec<NodeName>, wait: Duration) -> Self {
        let accepts = Accepts { risks: true, ..Accepts::default() };
        Self { file, pki: "pki".into(), login, skip, wait, days: None, trust: None, is_dry_run: false, accepts }
    }

    /// Delivers a manifest that the operator has signed.
    fn deliver_signed(&self) -> Result<()> {
        let signed = Signed::read(&self.file)?;
        let (manifest, undelivered) = (&signed.manifest, |_: &anyhow::Error| warnln!("quorate: nothing was delivered"));
        let cluster = self.observe(manifest).inspect_err(undelivered)?;
        Obstacle::first_down(&cluster).map_err(anyhow::Error::new).inspect_err(undelivered)?;
        show_effects(manifest, &cluster);
        let targets = Targets::new(self, &cluster, &signed).inspect_err(undelivered)?;
        if let Some(trust) = self.trust.as_ref() {
            if self.is_dry_run {
                sayln!("masters judge the manifest only once they have the trust file; nothing was delivered");
                return Ok(());
            }
            trust.deliver(&cluster, self.wait)?;
        }
        if self.is_dry_run {
            targets.check().inspect_err(undelivered)?;
            sayln!("every master would accept generation {}; nothing was delivered", manifest.generation);
            return Ok(());
        }
        targets.deliver(|| Ok(()))?;
        retired::remind(&self.pki, manifest, &self.login);
        Ok(())
    }

    /// Observes the masters of `manifest`, and refuses it if it is behind them.
    fn observe(&self, manifest: &Manifest) -> Result<Cluster> {
        let cluster = Cluster::observe(&self.login, manifest, &self.skip);
        if cluster.hosts.is_empty() {
            return Err(anyhow!("--skip leaves no master")).context(Exit::Usage);
        }
        if !self.accepts.overwriting {
            refuse_outdated(&self.file, manifest, &cluster)?;
        }
        Ok(cluster)
    }
}

/// Prints what `manifest` changes, and returns whether that has a risk.
fn show_effects(manifest: &Manifest, cluster: &Cluster) -> bool {
    let before = cluster.oldest().filter(|before| before.digest != manifest.digest);
    let effects = before.map(|before| change::effects(before, manifest)).unwrap_or_default();
    match before {
        Some(before) => diff::print(before, manifest, &effects),
        None => sayln!("cluster '{}', generation {}", manifest.name, manifest.generation),
    }
    sayln!("");
    effects.iter().any(|effect| effect.risk.is_some())
}
