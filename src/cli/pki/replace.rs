//! `quorate pki replace`: edits the manifest for the next generation of a CA replacement that keeps the quorum.

use crate::cli::cluster::LoginArgs;
use crate::cli::draft::{Draft, refuse_outdated};
use crate::cli::{Exit, kubernetes, report};
use crate::foreign;
use crate::ident::Digest;
use crate::manifest::authority::CaCertificate;
use crate::manifest::next::with_authorities;
use crate::pki::ca_directory::CaDirectory;
use crate::remote::cluster::Cluster;
use crate::remote::plan::ca::{Stage, stage};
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
    #[command(flatten)]
    login: LoginArgs,
}

pub(super) fn run(args: &ReplaceArgs) -> Result<Exit> {
    let (mut draft, login) = (Draft::read(&args.manifest)?, args.login.login());
    let (manifest, file) = (draft.manifest.clone(), foreign::path(&args.manifest));
    let cluster = Cluster::observe(&login, &manifest, &[]);
    refuse_outdated(&args.manifest, &manifest, &cluster)?;
    let own = CaDirectory::at(&args.dir).fingerprint(manifest.ca)?;
    let (ca, trust, what) = match stage(&manifest, own, &cluster).map_err(anyhow::Error::msg).context(Exit::Refused)? {
        Stage::TrustBoth(old) => {
            let new = new_authority(args, own, old.fingerprint())?;
            (old.fingerprint(), vec![old, new], "1 of 3: it trusts the new CA beside the old")
        }
        Stage::Pin(new) => {
            // An API server reads the CAs only when it starts, and would refuse etcd's new certificates.
            if cluster.runs_kubeadm() && manifest.api.is_some() {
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

/// Returns a CA that the directory already has in place of `old`, or creates one.
fn new_authority(args: &ReplaceArgs, own: Option<Digest>, old: Digest) -> Result<CaCertificate> {
    let directory = CaDirectory::at(&args.dir);
    if own.is_some_and(|own| own != old) {
        let first = pem::parse(report::read(&directory.ca())?)?;
        return CaCertificate::from_text(&pem::encode(&first)).map_err(anyhow::Error::msg);
    }
    if args.dir.exists() {
        sayln!("the old CA's files are in {}", foreign::path(&directory.archive_authority(old)?));
    }
    super::create(&args.dir, args.passphrase)
}
