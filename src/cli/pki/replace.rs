//! `quorate pki replace`: edits the manifest for the next generation of a CA replacement that keeps the quorum.

use crate::cli::cluster::LoginArgs;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::ident::Digest;
use quorate_base::{sanitize, sayln};
use quorate_model::manifest::authority::CaCertificate;
use quorate_model::manifest::next::with_authorities;
use quorate_model::yaml::read::Scalar;
use quorate_workstation::ca::directory::{CaDirectory, CaKind};
use quorate_workstation::ca::observe;
use quorate_workstation::consent;
use quorate_workstation::files::draft::Draft;
use quorate_workstation::kubernetes::follow;
use quorate_workstation::remote::cluster::Cluster;
use quorate_workstation::remote::plan::ca::{Stage, stage, successor};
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
    let cluster = Cluster::observe(&login, &draft.manifest, &[])?;
    draft.follow(&cluster, None, false)?;
    let (manifest, file) = (draft.manifest.clone(), sanitize::path(&args.manifest));
    let directory = observe::directory(&args.dir, &manifest, &cluster)?;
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
            let mut history = cluster.history(quorate_base::clock::now());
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
            quorate_workstation::ca::issuer::unlock(
                directory,
                &quorate_model::manifest::Manifest { ca: Some(new), ..manifest.clone() },
            )?;
            // An API server reads the CAs only when it starts, and would refuse etcd's new certificates.
            if restarts {
                if !args.yes && consent::has_terminal() {
                    consent::ask("Restart the control planes now, one at a time?")?;
                }
                follow::restart(&manifest, &login)?;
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
    let authority = quorate_workstation::ca::passphrase::opened(directory.clone())?
        .authority(CaKind::Cluster)
        .context(Exit::Usage)?;
    CaCertificate::from_text(authority.certificate()).map_err(anyhow::Error::msg)
}

/// Archives the CA `old`, and creates another.
fn new_authority(args: &ReplaceArgs, old: Digest) -> Result<CaCertificate> {
    let directory = CaDirectory::at(&args.dir);
    if args.dir.exists() {
        sayln!("the old CA's files are in {}", sanitize::path(&directory.archive_authority(old)?));
    }
    quorate_workstation::ca::create(&args.dir, args.passphrase)
}
