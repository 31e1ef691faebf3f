//! `quorate pki sign`: certificates for keys that the masters made themselves.

use super::{Desk, now};
use crate::cli::{Exit, report};
use crate::foreign;
use crate::ident::NodeName;
use crate::manifest::{Manifest, Master};
use crate::pki::bundle::Fault;
use crate::pki::certificates::Certificates;
use crate::pki::grant::{Known, Refusal, grant};
use crate::pki::keys::{PublicKey, Role};
use crate::pki::profile::{self, Profile};
use crate::pki::request::Request;
use anyhow::{Context, Result, anyhow};
use quorate_base::{sayln, warnln};
use serde_json::json;
use std::io::{BufRead, IsTerminal};
use std::path::{Path, PathBuf};

/// Arguments of `quorate pki sign`.
#[derive(Debug, clap::Args)]
pub(super) struct SignArgs {
    /// Requests as 'quorate enrol' prints them, a file for each master; all are signed, or none
    #[arg(value_name = "REQUEST", required = true)]
    requests: Vec<PathBuf>,
    /// The manifest that names the masters and the VIP
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// Directory of the cluster CA
    #[arg(long, value_name = "DIR", default_value = "pki")]
    dir: PathBuf,
    /// A fingerprint as you read it on the master (its console, 'quorate status' or 'quorate enrol'); asked for on a
    /// terminal. A renewal needs none
    #[arg(long, value_name = "FINGERPRINT")]
    fingerprint: Vec<String>,
    /// Accept a new key for this master, because it was reinstalled
    #[arg(long, value_name = "MASTER")]
    anew: Vec<NodeName>,
    /// Longest lifetime of node and etcd client certificates [default: that of the CA]
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u16).range(1..))]
    days: Option<u16>,
    /// Report as JSON
    #[arg(long)]
    json: bool,
}

/// Signs all requests, or none.
///
/// # Errors
/// When a file cannot be used, or a request is refused.
pub(super) fn run(args: &SignArgs) -> Result<Exit> {
    let (_, parsed) = report::manifest(&args.manifest)?;
    let manifest = match parsed {
        Ok(parsed) => parsed.manifest,
        Err(findings) => return Ok(report::refuse(&findings, args.json)),
    };
    let desk = Desk::open(&args.dir, &manifest, args.days)?;
    let mut requests = Vec::new();
    for file in &args.requests {
        let text = report::read(file)?;
        requests.push(Request::read(&text).map_err(|fault| refused(file, &fault)).context(Exit::Refused)?);
    }
    let mut known = Known { read: args.fingerprint.clone(), anew: args.anew.clone(), ..Known::default() };
    for master in &manifest.voters {
        known.enrolled.insert(master.name.clone(), desk.ca_directory.keys_of(&master.name)?);
    }
    let mut verdict = grant(&manifest, &requests, &known);
    if let Err(refusals) = &verdict
        && ask(refusals, &mut known)?
    {
        verdict = grant(&manifest, &requests, &known);
    }
    let masters = match verdict {
        Ok(masters) => masters,
        Err(refusals) => {
            let told = refusals.iter().filter_map(|(at, refusal)| Some(refused(args.requests.get(*at)?, refusal)));
            let told: Vec<String> = told.map(|error| error.to_string()).collect();
            return Err(anyhow!("{}", told.join("\n"))).context(Exit::Refused);
        }
    };
    let mut rows = Vec::new();
    for (master, request) in masters.iter().zip(&requests) {
        let certificates = certify(&desk, &manifest, master, &request.keys)?;
        desk.ca_directory.keep_certificates(&master.name, &certificates)?;
        desk.ca_directory.keep_owner(&manifest)?;
        if args.anew.contains(&master.name) {
            desk.ca_directory.keep_order(&master.name, crate::pki::history::Reason::Renewed)?;
        }
        let ends = desk.node(&manifest, master).not_after;
        if !args.json {
            sayln!("signed  {}  {}, until {}", master.name, request.fingerprint(), ends.strftime("%Y-%m-%d"));
        }
        let fingerprint = request.fingerprint().to_string();
        rows.push(json!({ "master": master.name, "fingerprint": fingerprint, "notAfter": ends }));
    }
    let shared = share(&desk, &manifest)?;
    match shared {
        Some(shared) if args.json => report::print_json(&json!({ "ca": desk.ca, "signed": rows, "shared": shared })),
        Some(shared) => say_where_to(&shared, false),
        None => {}
    }
    Ok(Exit::Fine)
}

fn refused(file: &Path, why: &impl std::fmt::Display) -> anyhow::Error {
    anyhow!("'{}' is refused, so no request was signed: {why}", file.display())
}

/// Asks for the fingerprints that are missing, where only those are. It does not show what the request has: who copies
/// that compares nothing.
fn ask(refusals: &[(usize, Refusal)], known: &mut Known) -> Result<bool> {
    let names = refusals.iter().map(|(_, refusal)| match refusal {
        Refusal::Fingerprint(name) => Some(name),
        _ => None,
    });
    let Some(names) = names.collect::<Option<Vec<_>>>() else { return Ok(false) };
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return Ok(false);
    }
    for name in names {
        warnln!("the fingerprint that {name} shows on its console, or that 'quorate enrol' prints there:");
        let mut line = String::new();
        std::io::stdin().lock().read_line(&mut line).context("cannot read from the terminal")?;
        known.read.push(line);
    }
    Ok(true)
}

/// Returns what the manifest asks of the certificates of `master`, each with the CA that signs it.
fn wanted<'a>(desk: &'a Desk, manifest: &Manifest, master: &Master) -> Vec<(Profile, &'a str)> {
    let ca = desk.authority.certificate();
    let node = desk.node(manifest, master);
    let profiles = Role::of(manifest, master).iter().filter_map(|role| match role {
        Role::Node => Some((node.clone(), ca)),
        // A service renews it together with the master's own.
        Role::EtcdClient => Some((
            Profile { not_before: node.not_before, not_after: node.not_after, ..profile::etcd_client(now()) },
            ca,
        )),
        Role::ApiServer => {
            profile::serving(manifest, master, now()).zip(desk.serving.as_ref().map(|it| it.authority.certificate()))
        }
    });
    profiles.collect()
}

/// Makes a certificate for each of `keys` that the manifest asks one for.
pub(super) fn certify(desk: &Desk, manifest: &Manifest, master: &Master, keys: &[PublicKey]) -> Result<Certificates> {
    let mut certificates = Certificates::default();
    for ((profile, ca), (key, role)) in
        wanted(desk, manifest, master).into_iter().zip(keys.iter().zip(Role::of(manifest, master)))
    {
        let authority = match (role, &desk.serving) {
            (Role::ApiServer, Some(serving)) => &serving.authority,
            _ => &desk.authority,
        };
        certificates.add(authority.certify(&profile, key)?)?;
        certificates.add(ca.to_owned())?;
    }
    Ok(certificates)
}

/// Makes the certificates of an enrolled master anew where that is due, for the keys that it has, and says why. No
/// request is needed: what it proved once stays true of the same key.
pub(super) fn renew(
    desk: &Desk,
    manifest: &Manifest,
    master: &Master,
    certificates: Result<Certificates, Fault>,
    renew: bool,
) -> Result<Option<String>> {
    let path = desk.ca_directory.bundle(&master.name);
    let certificates = certificates.map_err(|fault| {
        anyhow!("'{}' cannot be used: {fault}; 'quorate enrol' on {} prints its request", path.display(), master.name)
    })?;
    let why = if renew {
        Some("asked for".into())
    } else {
        certificates.due(&wanted(desk, manifest, master), desk.lifetime, now())
    };
    if why.is_some() {
        let anew = certify(desk, manifest, master, &certificates.keys())?;
        desk.ca_directory.keep_certificates(&master.name, &anew)?;
    }
    Ok(why)
}

/// Writes the certificates of all enrolled masters into one file; none where there are none.
pub(super) fn share(desk: &Desk, manifest: &Manifest) -> Result<Option<PathBuf>> {
    let mut all = Certificates::default();
    for master in &manifest.voters {
        if let Some(Ok(certificates)) = desk.ca_directory.enrolled(&master.name)? {
            all.add_all(&certificates)?;
        }
    }
    Ok(if all.keys().is_empty() { None } else { Some(desk.ca_directory.keep_shared(&all)?) })
}

/// Says where the shared file goes.
pub(super) fn say_where_to(shared: &Path, beside_others: bool) {
    let whom = if beside_others { "each master that made its own key" } else { "every master" };
    sayln!("drop {} on {whom}, as it is; it holds no secret", foreign::path(shared));
}
