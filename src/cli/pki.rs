//! `quorate pki init|issue|sign`: the cluster CA and the masters' certificates, made on the workstation.

mod bundle;
mod desk;
pub(super) mod passphrase;
mod pin;
mod replace;
mod serving;
mod sign;
mod supply;

pub(super) use desk::unlock;
pub(super) use supply::supply;

use super::draft::Draft;
use super::{Exit, report};
use crate::clock::now;
use crate::foreign;
use crate::ident::NodeName;
use crate::manifest::authority::CaCertificate;
use crate::pki::bundle::fingerprint;
use crate::pki::ca_directory::{CaDirectory, Signs};
use crate::pki::history::Reason;
use crate::pki::issue::Authority;
use crate::pki::profile;
use crate::yaml::read::Scalar;
use anyhow::{Context, Result};
use bundle::Force;
use desk::Desk;
use pin::Pinning;
use quorate_base::sayln;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Arguments of `quorate pki`.
#[derive(Debug, clap::Args)]
pub struct PkiArgs {
    #[command(subcommand)]
    verb: PkiVerb,
}

#[derive(Debug, clap::Subcommand)]
enum PkiVerb {
    /// Create the cluster CA, once per cluster, and pin it in the manifest
    Init(InitArgs),
    /// Issue a key and certificate to each master whose certificate is missing, expiring or outdated
    Issue(IssueArgs),
    /// Sign the requests of masters that made their own keys ('quorate enrol' prints them there)
    Sign(sign::SignArgs),
    /// Take the next of three steps that replace the cluster CA, also a lost one; step 2 restarts each control plane
    Replace(replace::ReplaceArgs),
}

#[derive(Debug, clap::Args)]
struct InitArgs {
    /// Directory for the CA and its private key
    #[arg(long, value_name = "DIR", default_value = "pki")]
    dir: PathBuf,
    /// Manifest in which to pin the CA, if the file exists and pins none yet
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// Encrypt the CA's private key with a passphrase
    #[arg(long)]
    passphrase: bool,
}

#[derive(Debug, clap::Args)]
struct IssueArgs {
    /// The manifest that names the masters and the VIP
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// Directory of the cluster CA
    #[arg(long, value_name = "DIR", default_value = "pki")]
    dir: PathBuf,
    /// Issue to every master, with new keys, also where a good certificate exists
    #[arg(long)]
    renew: bool,
    /// Issue new keys to this master, because its disk or seed has left your control; may be repeated
    #[arg(long, value_name = "MASTER")]
    anew: Vec<NodeName>,
    /// Longest lifetime of node and etcd client certificates [default: that of the CA]
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u16).range(1..))]
    days: Option<u16>,
    /// Report as JSON
    #[arg(long)]
    json: bool,
}

/// Runs the verb.
///
/// # Errors
/// When the directory or the manifest cannot be used.
pub fn run(args: &PkiArgs) -> Result<Exit> {
    match &args.verb {
        PkiVerb::Init(args) => init(&args.dir, &args.manifest, args.passphrase).map(|()| Exit::Fine),
        PkiVerb::Issue(args) => issue(args),
        PkiVerb::Sign(args) => sign::run(args),
        PkiVerb::Replace(args) => replace::run(args),
    }
}

/// Creates the CA of a new cluster in `dir`, and pins it in `manifest`.
fn init(dir: &Path, manifest: &Path, has_passphrase: bool) -> Result<()> {
    let fingerprint = create(dir, has_passphrase)?.fingerprint();
    let file = foreign::path(manifest);
    match pin::into_file(manifest, &fingerprint)? {
        Pinning::Done => sayln!("pinned it in {file} (spec.pki.ca)"),
        Pinning::No(why) => {
            if manifest.exists() {
                sayln!(
                    "if the cluster runs, a new pin stops its etcd: instead, run 'quorate pki replace' ('quorate help trust')"
                );
            }
            sayln!("pin it in the manifest:  spec: {{ pki: {{ ca: \"sha256:{fingerprint}\" }} }}  ({file}: {why})");
        }
    }
    Ok(())
}

fn create(dir: &Path, has_passphrase: bool) -> Result<CaCertificate> {
    let mut ca_directory = CaDirectory::at(dir);
    if has_passphrase {
        ca_directory = ca_directory.with_passphrase(passphrase::chosen()?);
    }
    let authority = Authority::create(&profile::authority(now()))?;
    keep(&ca_directory, &authority)?;
    CaCertificate::from_text(authority.certificate()).map_err(anyhow::Error::msg)
}

/// Returns a new CA, which `draft` then pins. Nothing is written.
pub(super) fn create_for(draft: &mut Draft) -> Result<Authority> {
    let authority = Authority::create(&profile::authority(now()))?;
    let ca = fingerprint(authority.certificate())?;
    if draft.manifest.ca.is_some() {
        let text = crate::manifest::next::with_authorities(&draft.text, ca, &[]);
        draft.set(text.context("cannot edit 'spec.pki'; write it without YAML anchors, with 'trust' before 'ca'")?)?;
    } else if let Ok(text) = pin::in_any_style(draft.text.as_bytes(), &ca) {
        draft.set(text)?;
    }
    Ok(authority)
}

/// Stores a new cluster CA, and archives the certificate of one whose key is lost.
pub(super) fn keep_instead(ca_directory: &CaDirectory, authority: &Authority) -> Result<()> {
    if ca_directory.ca().exists() && !ca_directory.key(Signs::Cluster).exists() {
        let old = crate::ident::Digest::of(&report::read(&ca_directory.ca())?);
        sayln!("the old CA's certificate is in {}", foreign::path(&ca_directory.archive_authority(old)?));
    }
    keep(ca_directory, authority)
}

/// Stores a new cluster CA.
pub(super) fn keep(ca_directory: &CaDirectory, authority: &Authority) -> Result<()> {
    ca_directory.keep_authority(Signs::Cluster, authority).context(Exit::Usage)?;
    sayln!("made the cluster CA {}", foreign::path(&ca_directory.ca()));
    let key = foreign::path(&ca_directory.key(Signs::Cluster));
    if ca_directory.is_locked()? {
        sayln!(
            "anyone with {key} and its passphrase can impersonate a master; without the passphrase you cannot issue \
             certificates"
        );
    } else {
        sayln!("anyone who reads {key} can impersonate a master: keep it off the masters");
    }
    Ok(())
}

fn issue(args: &IssueArgs) -> Result<Exit> {
    let (_, parsed) = report::manifest(&args.manifest)?;
    let manifest = match parsed {
        Ok(parsed) => parsed.manifest,
        Err(findings) => return Ok(report::refuse(&findings, args.json)),
    };
    let desk = Desk::open(&args.dir, &manifest, args.days)?;
    super::cluster::named(&manifest, &args.anew)?;
    for name in &args.anew {
        if desk.ca_directory.enrolled(name)?.is_some() {
            let why = anyhow::anyhow!(
                "{name} makes its own keys; sign its new request with 'quorate pki sign {name}.csr --anew {name}'"
            );
            return Err(why).context(Exit::Usage);
        }
    }
    let (mut rows, mut bundles) = (Vec::new(), 0);
    for master in &manifest.voters {
        let is_enrolled = desk.ca_directory.enrolled(&master.name)?.is_some();
        let is_stolen = args.anew.contains(&master.name);
        let had = desk.ca_directory.current(&master.name)?;
        let is_shortened = had.iter().any(|it| it.is_node && desk.lifetime.is_exceeded(it.validity(), now()));
        let force = if args.renew || is_stolen { Force::Keys } else { Force::Nothing };
        let why = desk.issue(&manifest, master, force)?;
        if !is_enrolled && (force == Force::Keys || is_shortened) {
            desk.ca_directory.keep_order(&master.name, if is_stolen { Reason::Stolen } else { Reason::Renewed })?;
        } else if !args.anew.is_empty() {
            let has = desk.ca_directory.current(&master.name)?;
            if has.iter().all(|new| had.iter().all(|old| old.key != new.key)) {
                desk.ca_directory.keep_as_by_product(&master.name)?;
            }
        }
        let path = desk.ca_directory.bundle(&master.name);
        let word = if why.is_some() { "issued" } else { "kept" };
        if !args.json {
            let reason = why.as_ref().map(|why| format!("  ({why})")).unwrap_or_default();
            sayln!("{word:<7} {}  {}{reason}", master.name, foreign::path(&path));
        }
        let mut row = json!({ "master": master.name, "did": word, "why": why, "bundle": path });
        if !is_enrolled {
            bundles += 1;
            let [etcd_client, _] = desk.ca_directory.etcd_client(&master.name);
            row["etcdClient"] = json!(etcd_client);
        }
        rows.push(row);
    }
    desk.ca_directory.keep_owner(&manifest)?;
    let shared = sign::share(&desk, &manifest)?;
    if args.json {
        let mut told = json!({ "ca": desk.ca, "masters": rows });
        if desk.serving.is_some() {
            told["apiServerCa"] = json!(desk.ca_directory.certificate(Signs::ApiServers));
        }
        if let Some(shared) = shared {
            told["shared"] = json!(shared);
        }
        report::print_json(&told);
        return Ok(Exit::Fine);
    }
    if let Some(master) = manifest.voters.first().filter(|_| rows.iter().any(|row| row["did"] == "issued")) {
        sayln!("the new node certificates last until {:.0}", desk.node(&manifest, master).not_after);
    }
    if bundles > 0 {
        sayln!("each file holds a private key; 'quorate seed' or 'quorate apply' takes it to its own master");
        sayln!(
            "apiserver-etcd-client.crt and .key, beside each bundle, are the API server's client certificate and key \
             for etcd"
        );
    }
    if let Some(shared) = shared {
        sign::say_where_to(&shared, bundles > 0);
    }
    if desk.serving.is_some() {
        let trusted = foreign::path(&desk.ca_directory.certificate(Signs::ApiServers));
        sayln!("kubeconfigs trust {trusted} (certificate-authority): it signed each API server's serving certificate");
    }
    Ok(Exit::Fine)
}
