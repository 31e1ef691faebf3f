//! `quorate pki init|issue|sign`: the cluster CA and the masters' certificates, made on the workstation.

mod bundle;
pub(super) mod passphrase;
mod pin;
mod replace;
mod serving;
mod sign;

use super::{Exit, report};
use crate::clock::now;
use crate::foreign;
use crate::ident::{Digest, NodeName};
use crate::manifest::authority::CaCertificate;
use crate::manifest::{Manifest, Master};
use crate::pki::bundle::fingerprint;
use crate::pki::ca_directory::{CaDirectory, Signs};
use crate::pki::issue::Authority;
use crate::pki::profile::{self, CA_WARNING_DAYS, Lifetime, Profile};
use crate::yaml::read::Scalar;
use anyhow::{Context, Result};
use pin::Pinning;
use quorate_base::{sayln, warnln};
use serde_json::json;
use serving::Serving;
use std::path::{Path, PathBuf};

const OWN_DIRECTORY: &str = "name the cluster's own directory with --dir, or if that is lost, run 'quorate pki replace' \
                             (see 'quorate help trust')";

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
    /// Edit the manifest for the next of the three generations that replace the cluster CA, also a lost one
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
pub(super) fn init(dir: &Path, manifest: &Path, has_passphrase: bool) -> Result<()> {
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
    ca_directory.keep_authority(Signs::Cluster, &authority).context(Exit::Usage)?;
    sayln!("made the cluster CA {}", foreign::path(&ca_directory.ca()));
    let key = foreign::path(&ca_directory.key(Signs::Cluster));
    if has_passphrase {
        sayln!(
            "anyone with {key} and its passphrase can impersonate a master; without the passphrase you cannot issue \
             certificates"
        );
    } else {
        sayln!("anyone who reads {key} can impersonate a master: keep it off the masters");
    }
    CaCertificate::from_text(authority.certificate()).map_err(anyhow::Error::msg)
}

/// The CA directory, opened for one manifest.
struct Desk {
    ca_directory: CaDirectory,
    authority: Authority,
    /// Its fingerprint.
    ca: Digest,
    serving: Option<Serving>,
    lifetime: Lifetime,
}

impl Desk {
    /// Opens the directory of the cluster that `manifest` is of.
    fn open(place: &Path, manifest: &Manifest, days: Option<u16>) -> Result<Self> {
        let ca_directory = passphrase::opened(CaDirectory::at(place))?;
        if manifest.ca.is_some() && !ca_directory.ca().exists() && !ca_directory.key(Signs::Cluster).exists() {
            let place = foreign::path(place);
            let why = anyhow::anyhow!("the manifest pins a CA, and '{place}' has none; {OWN_DIRECTORY}");
            return Err(why).context(Exit::Usage);
        }
        let authority = ca_directory.authority(Signs::Cluster).context(Exit::Usage)?;
        let ca = fingerprint(authority.certificate())?;
        let ends = authority.validity()?.not_after;
        if ends < now() {
            let ca = foreign::path(&ca_directory.ca());
            let why = anyhow::anyhow!("the CA '{ca}' expired at {ends}; 'quorate help trust' tells how to replace it");
            return Err(why).context(Exit::Refused);
        }
        if let Some(pinned) = manifest.ca.filter(|pinned| *pinned != ca) {
            return Err(anyhow::anyhow!(
                "the manifest pins the CA sha256:{pinned}, '{}' is sha256:{ca}; {OWN_DIRECTORY}",
                ca_directory.ca().display()
            ))
            .context(Exit::Refused);
        }
        let serving = Serving::of(manifest, &ca_directory)?;
        if ends.duration_since(now()).as_hours() < CA_WARNING_DAYS * 24 {
            warnln!(
                "warning: the CA expires at {ends}, and no certificate works after that; 'quorate help trust' tells how to replace it"
            );
        }
        let lifetime = Lifetime { ca_ends: ends, days, is_renewed: manifest.renewal.is_some() };
        Ok(Self { ca_directory, authority, ca, serving, lifetime })
    }

    fn node(&self, manifest: &Manifest, master: &Master) -> Profile {
        self.lifetime.given_to(profile::node(manifest, master, now()), now())
    }

    /// Issues what is due, and says why.
    fn issue(&self, manifest: &Manifest, master: &Master, is_forced: bool) -> Result<Option<String>> {
        match self.ca_directory.enrolled(&master.name)? {
            Some(certificates) => sign::renew(self, manifest, master, certificates, is_forced),
            None => bundle::issue(self, manifest, master, is_forced),
        }
    }
}

/// Issues what is due to the masters in `names`.
pub(super) fn issue_to(dir: &Path, manifest: &Manifest, names: &[NodeName], days: Option<u16>) -> Result<()> {
    let desk = Desk::open(dir, manifest, days)?;
    for master in super::cluster::named(manifest, names)? {
        if let Some(why) = desk.issue(manifest, master, false)? {
            sayln!("issued  {}  ({why})", master.name);
        }
    }
    sign::share(&desk, manifest).map(drop)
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
    for master in &manifest.masters {
        let is_enrolled = desk.ca_directory.enrolled(&master.name)?.is_some();
        let why = desk.issue(&manifest, master, args.renew || args.anew.contains(&master.name))?;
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
    if let Some(master) = manifest.masters.first().filter(|_| rows.iter().any(|row| row["did"] == "issued")) {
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
