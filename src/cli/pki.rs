//! `quorate pki init|issue|sign`: the cluster CA and the masters' certificates, made on the workstation.

pub(super) mod passphrase;
mod pin;
mod serving;
mod sign;

use super::{Exit, report};
use crate::clock::now;
use crate::foreign;
use crate::ident::Digest;
use crate::manifest::{Manifest, Master};
use crate::pki::bundle::{Expected, Fault, fingerprint};
use crate::pki::ca_directory::{CaDirectory, Signs};
use crate::pki::issue::Authority;
use crate::pki::profile;
use anyhow::{Context, Result};
use pin::Pinning;
use quorate_base::sayln;
use serde_json::json;
use serving::Serving;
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
    /// Issue to every master, also where a good certificate exists
    #[arg(long)]
    renew: bool,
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
        PkiVerb::Init(args) => init(args),
        PkiVerb::Issue(args) => issue(args),
        PkiVerb::Sign(args) => sign::run(args),
    }
}

fn init(args: &InitArgs) -> Result<Exit> {
    let mut ca_directory = CaDirectory::at(&args.dir);
    if args.passphrase {
        ca_directory = ca_directory.with_passphrase(passphrase::chosen()?);
    }
    let authority = Authority::create(&profile::authority(now()))?;
    ca_directory.keep_authority(Signs::Cluster, &authority).context(Exit::Usage)?;
    let fingerprint = fingerprint(authority.certificate())?;
    sayln!("made the cluster CA {}", foreign::path(&ca_directory.ca()));
    let manifest = foreign::path(&args.manifest);
    match pin::into_file(&args.manifest, &fingerprint)? {
        Pinning::Done => sayln!("pinned it in {manifest} (spec.pki.ca)"),
        Pinning::No(why) => {
            sayln!("pin it in the manifest:  spec: {{ pki: {{ ca: \"sha256:{fingerprint}\" }} }}  ({manifest}: {why})");
        }
    }
    let key = foreign::path(&ca_directory.key(Signs::Cluster));
    if args.passphrase {
        sayln!(
            "anyone with {key} and its passphrase can impersonate a master; without the passphrase you cannot issue \
             certificates"
        );
    } else {
        sayln!("anyone who reads {key} can impersonate a master: keep it off the masters");
    }
    Ok(Exit::Fine)
}

/// The CA directory, opened for one manifest.
struct Desk {
    ca_directory: CaDirectory,
    authority: Authority,
    /// Its fingerprint.
    ca: Digest,
    serving: Option<Serving>,
}

impl Desk {
    /// Opens the directory of the cluster that `manifest` is of.
    fn open(place: &Path, manifest: &Manifest) -> Result<Self> {
        let ca_directory = passphrase::opened(CaDirectory::at(place))?;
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
                "the manifest pins the CA sha256:{pinned}, '{}' is sha256:{ca}: use the cluster's own directory",
                ca_directory.ca().display()
            ))
            .context(Exit::Refused);
        }
        let serving = Serving::of(manifest, &ca_directory)?;
        Ok(Self { ca_directory, authority, ca, serving })
    }
}

fn issue(args: &IssueArgs) -> Result<Exit> {
    let (_, parsed) = report::manifest(&args.manifest)?;
    let manifest = match parsed {
        Ok(parsed) => parsed.manifest,
        Err(findings) => return Ok(report::refuse(&findings, args.json)),
    };
    let desk = Desk::open(&args.dir, &manifest)?;
    let (mut rows, mut bundles) = (Vec::new(), 0);
    for master in &manifest.masters {
        let enrolled = desk.ca_directory.enrolled(&master.name)?;
        let is_enrolled = enrolled.is_some();
        let why = match enrolled {
            Some(certificates) => sign::renew(&desk, &manifest, master, certificates, args.renew)?,
            None => issue_bundle(&desk, &manifest, master, args.renew)?,
        };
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

/// Issues a key and certificates to a master that is given both, where that is due, and says why.
fn issue_bundle(desk: &Desk, manifest: &Manifest, master: &Master, renew: bool) -> Result<Option<String>> {
    let Desk { ca_directory, authority, serving, .. } = desk;
    let why = if renew {
        Some("asked for".into())
    } else {
        needs_one(ca_directory, manifest, master, authority, serving.as_ref())?
    };
    if why.is_some() || etcd_client_is_due(ca_directory, master)? {
        let client = authority.issue(&profile::etcd_client(now()))?;
        if why.is_some() {
            let bundle = authority.issue(&profile::node(manifest, master, now()))?;
            let bundle = if manifest.api.is_some() { bundle.with_client(&client) } else { bundle };
            let bundle = match serving {
                Some(serving) => bundle.with_server(&serving.authority.issue(&serving.profile(manifest, master))?),
                None => bundle,
            };
            ca_directory.keep_bundle(&master.name, &bundle)?;
        }
        ca_directory.keep_etcd_client(&master.name, &client)?;
    }
    Ok(why)
}

/// Returns whether what the API server of `master` shows to etcd is missing, cannot be used, or ends soon.
fn etcd_client_is_due(ca_directory: &CaDirectory, master: &Master) -> Result<bool> {
    let Some(Ok(bundle)) = ca_directory.issued_etcd_client(&master.name)? else { return Ok(true) };
    Ok(bundle.validity().map_or(true, |validity| validity.is_due(now())))
}

/// Returns why `master` needs a new bundle of the CA `ours`; nothing when what it has serves for a while yet.
fn needs_one(
    ca_directory: &CaDirectory,
    manifest: &Manifest,
    master: &Master,
    ours: &Authority,
    serving: Option<&Serving>,
) -> Result<Option<String>> {
    let bundle = match ca_directory.issued(&master.name)? {
        None => return Ok(Some("it had none".into())),
        Some(Err(fault)) => return Ok(Some(fault.to_string())),
        Some(Ok(bundle)) => bundle,
    };
    let revoked = &manifest.settings.revoked;
    let expected = Expected { name: master.name.as_str(), address: master.address, ca: None, revoked };
    let mut why: Vec<String> = Vec::new();
    match fingerprint(bundle.ca()) {
        Ok(found) if found == fingerprint(ours.certificate())? => {
            let refused = ours.verify(bundle.certificate(), profile::Purpose::Node).err();
            why.extend(refused.map(|error| format!("its certificate does not verify: {error}")));
        }
        _ => why.push("it came from another CA".into()),
    }
    if manifest.api.is_some() && (bundle.client().is_none() || bundle.client_fault().is_some()) {
        why.push("it has no etcd client certificate for the API server".into());
    }
    why.extend(serving.and_then(|serving| serving.due(&bundle, manifest, master)));
    let lacking = bundle.lacks(&profile::node(manifest, master, now())).unwrap_or_default();
    if !lacking.is_empty() {
        why.push(Fault::Covers(lacking.join(", ")).to_string());
    }
    why.extend(bundle.faults(&expected, now()).into_iter().filter_map(|fault| match fault {
        // Said above, with all that is missing, and below, ahead of time.
        Fault::Address(_) | Fault::Expired(_) => None,
        fault => Some(fault.to_string()),
    }));
    let ends = bundle.validity().ok().filter(|validity| validity.is_due(now()));
    why.extend(ends.map(|validity| format!("its certificate expires at {}", validity.not_after)));
    Ok((!why.is_empty()).then(|| why.join("; ")))
}
