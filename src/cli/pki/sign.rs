//! `quorate pki sign`: certificates for keys that the masters made themselves.

use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use quorate_model::pki::grant::{Known, Refusal, grant};
use quorate_model::pki::request::Request;
use quorate_workstation::ca::enrolled::{certify, say_where_to, share};
use quorate_workstation::ca::issuer::Issuer;
use quorate_workstation::files::input;
use quorate_workstation::{bail_as, consent};
use serde_json::json;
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
    let manifest = match input::manifest(&args.manifest)?.1 {
        Ok(parsed) => parsed.manifest,
        Err(findings) => return Ok(input::refuse(&findings, args.json)),
    };
    let desk = Issuer::open(&args.dir, &manifest, args.days)?;
    let mut requests = Vec::new();
    for file in &args.requests {
        let text = input::read(file)?;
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
    let masters = verdict.or_else(|refusals| {
        let told = refusals.iter().filter_map(|(at, refusal)| Some(refused(args.requests.get(*at)?, refusal)));
        bail_as!(Refused, "{}", told.map(|error| error.to_string()).collect::<Vec<_>>().join("\n"))
    })?;
    let mut rows = Vec::new();
    for (master, request) in masters.iter().zip(&requests) {
        let certificates = certify(&desk, &manifest, master, &request.keys)?;
        desk.ca_directory.keep_certificates(&master.name, &certificates)?;
        desk.ca_directory.keep_owner(&manifest)?;
        if args.anew.contains(&master.name) {
            desk.ca_directory.keep_order(&master.name, quorate_model::pki::history::Reason::Renewed)?;
        }
        let ends = desk.node(&manifest, master).not_after;
        if !args.json {
            sayln!("signed  {}  {}, until {}", master.name, request.fingerprint(), ends.strftime("%Y-%m-%d"));
        }
        let fingerprint = request.fingerprint().to_string();
        rows.push(json!({ "master": master.name, "fingerprint": fingerprint, "notAfter": ends }));
    }
    match share(&desk, &manifest)? {
        Some(shared) if args.json => input::print_json(&json!({ "ca": desk.ca, "signed": rows, "shared": shared })),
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
    let Some(names) = names.collect::<Option<Vec<_>>>().filter(|_| consent::has_terminal()) else { return Ok(false) };
    for name in names {
        warnln!("the fingerprint that {name} shows on its console, or that 'quorate enrol' prints there:");
        let mut line = String::new();
        std::io::stdin().read_line(&mut line).context("cannot read from the terminal")?;
        known.read.push(line);
    }
    Ok(true)
}
