//! `quorate pki replace`: edits the manifest for the next generation of a CA replacement that keeps the quorum.

use crate::cli::cluster::LoginArgs;
use crate::cli::draft::Draft;
use crate::cli::{Exit, consent, folder, kubernetes};
use crate::foreign;
use crate::ident::Digest;
use crate::manifest::authority::CaCertificate;
use crate::manifest::next::with_authorities;
use crate::pki::ca_directory::{CaDirectory, Signs};
use crate::remote::cluster::Cluster;
use crate::remote::plan::ca::{Stage, stage, successor};
use crate::yaml::read::Scalar;
use anyhow::{Context, Result};
use quorate_base::sayln;
use std::path::PathBuf;

/// Arguments of `quorate pki replace`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Run it three times, each followed by 'quorate apply --key KEY'. See 'quorate help trust'.")]
pub(super) struct ReplaceArgs {
    /// The manifest; it is rewritten in place
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// Directory of the cluster CA; it need not exist
    #[arg(long, value_name = "DIR", default_value = "pki")]
    dir: PathBuf,
    /// Encrypt the new CA's private key with a passphrase
    #[arg(long)]
    passphrase: bool,
    /// Say what the next step does; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Restart the control planes without asking at the terminal
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    login: LoginArgs,
}

pub(super) fn run(args: &ReplaceArgs) -> Result<Exit> {
    let (mut draft, login) = (Draft::read(&args.manifest)?, args.login.login());
    let cluster = Cluster::observe(&login, &draft.manifest, &[]);
    draft.follow(&cluster, None, false)?;
    let (manifest, file) = (draft.manifest.clone(), foreign::path(&args.manifest));
    let directory = folder::directory(&args.dir, &manifest, &cluster)?;
    let earlier =
        cluster.in_force().map(|(host, _)| host.connection.earlier()).collect::<Result<Vec<_>, _>>()?.concat();
    let own = directory.fingerprint(successor(&manifest, &earlier).or(cluster.ca(&manifest)))?;
    let next = stage(&manifest, &earlier, own, &cluster).map_err(anyhow::Error::msg).context(Exit::Refused)?;
    let restarts = cluster.runs_kubeadm() && manifest.api.is_some();
    if args.dry_run {
        match next {
            Stage::TrustBoth(_) => sayln!("step 1 of 3 would list a new CA beside the old in '{file}'"),
            Stage::Pin(_) if restarts => {
                sayln!("step 2 of 3 would restart each control plane, and pin the new CA in '{file}'")
            }
            Stage::Pin(_) => sayln!("step 2 of 3 would pin the new CA in '{file}'"),
            Stage::DropOld => sayln!("step 3 of 3 would drop the old CA from '{file}'"),
        }
        return Ok(Exit::Fine);
    }
    let (ca, trust, what) = match next {
        Stage::TrustBoth(old) => {
            let mut history = cluster.history(crate::clock::now());
            history.add(directory.ledger()?);
            let was_used = earlier.iter().any(|it| it.ca == own) || history.certificates().any(|it| it.ca == own);
            let new = match own {
                Some(_) if !was_used => kept_authority(&directory)?,
                _ => new_authority(args, own.unwrap_or(old.fingerprint()))?,
            };
            (old.fingerprint(), vec![old, new], "1 of 3: it trusts the new CA beside the old")
        }
        Stage::Pin(new) => {
            // In a clone, ca.crt may be newer than ca.key.
            super::unlock(directory, &crate::manifest::Manifest { ca: Some(new), ..manifest.clone() })?;
            // An API server reads the CAs only when it starts, and would refuse etcd's new certificates.
            if restarts {
                if !args.yes && consent::has_terminal() {
                    consent::ask("Restart the control planes now, one at a time?")?;
                }
                kubernetes::restart(&manifest, &login)?;
            } else {
                sayln!("If API servers use this etcd, restart each with both CAs before you go on.");
            }
            (new, manifest.trust.clone(), "2 of 3: it pins the new CA")
        }
        Stage::DropOld => (manifest.ca.context("no CA is pinned")?, Vec::new(), "3 of 3: it drops the old CA"),
    };
    let edited = with_authorities(&draft.text, ca, &trust).with_context(|| {
        format!("cannot edit 'spec.pki' in '{file}'; write it without YAML anchors, with 'trust' before 'ca'")
    })?;
    draft.set(edited)?;
    draft.save()?;
    let then = if trust.is_empty() { "" } else { ", then this command again" };
    sayln!("'{file}' is at step {what}. Run 'quorate apply --key KEY'{then}.");
    Ok(Exit::Fine)
}

/// Returns the CA that the operator has put into the directory.
fn kept_authority(directory: &CaDirectory) -> Result<CaCertificate> {
    let authority = super::passphrase::opened(directory.clone())?.authority(Signs::Cluster).context(Exit::Usage)?;
    CaCertificate::from_text(authority.certificate()).map_err(anyhow::Error::msg)
}

/// Archives the CA `old`, and creates another.
fn new_authority(args: &ReplaceArgs, old: Digest) -> Result<CaCertificate> {
    let directory = CaDirectory::at(&args.dir);
    if args.dir.exists() {
        sayln!("the old CA's files are in {}", foreign::path(&directory.archive_authority(old)?));
    }
    super::create(&args.dir, args.passphrase)
}
