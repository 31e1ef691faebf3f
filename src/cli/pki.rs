//! `quorate pki init|issue|sign`: the cluster CA and the masters' certificates, made on the workstation.

mod replace;
mod sign;

use quorate_workstation::bail_as;
use quorate_workstation::ca::{create, enrolled};

use anyhow::Result;
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sanitize, sayln};
use quorate_model::pki::history::Reason;
use quorate_workstation::ca::bundle::Force;
use quorate_workstation::ca::directory::CaKind;
use quorate_workstation::ca::issuer::Issuer;
use quorate_workstation::ca::pin;
use quorate_workstation::ca::pin::Pinning;
use quorate_workstation::files::input;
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
    let file = sanitize::path(manifest);
    match pin::into_file(manifest, &fingerprint)? {
        Pinning::Done => sayln!("pinned it in {file} (spec.pki.ca)"),
        Pinning::No(why) => {
            if manifest.exists() {
                sayln!(
                    "a new pin stops a running cluster's etcd; 'quorate pki replace' avoids that if all masters are healthy \
                     ('quorate help trust')"
                );
            }
            sayln!("pin it in the manifest:  spec: {{ pki: {{ ca: \"sha256:{fingerprint}\" }} }}  ({file}: {why})");
        }
    }
    Ok(())
}

fn issue(args: &IssueArgs) -> Result<Exit> {
    let manifest = match input::manifest(&args.manifest)?.1 {
        Ok(parsed) => parsed.manifest,
        Err(findings) => return Ok(input::refuse(&findings, args.json)),
    };
    let desk = Issuer::open(&args.dir, &manifest, args.days)?;
    quorate_workstation::masters::named(&manifest, &args.anew)?;
    for name in &args.anew {
        if desk.ca_directory.enrolled(name)?.is_some() {
            bail_as!(
                Usage,
                "{name} makes its own keys; sign its new request with 'quorate pki sign {name}.csr --anew {name}'"
            );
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
            sayln!("{word:<7} {}  {}{reason}", master.name, sanitize::path(&path));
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
    let shared = enrolled::share(&desk, &manifest)?;
    if args.json {
        let mut told = json!({ "ca": desk.ca, "masters": rows });
        if desk.serving.is_some() {
            told["apiServerCa"] = json!(desk.ca_directory.certificate(CaKind::ApiServers));
        }
        if let Some(shared) = shared {
            told["shared"] = json!(shared);
        }
        input::print_json(&told);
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
        enrolled::say_where_to(&shared, bundles > 0);
    }
    if desk.serving.is_some() {
        let trusted = sanitize::path(&desk.ca_directory.certificate(CaKind::ApiServers));
        sayln!("kubeconfigs trust {trusted} (certificate-authority): it signed each API server's serving certificate");
    }
    Ok(Exit::Fine)
}
