//! `quorate verify FILE --trust ALLOWED_SIGNERS`: would a host with these trust files accept the signature?
//!
//! The same way as on a host: size, signature over the raw bytes, and only then the content.

use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{sanitize, sayln, warnln};
use quorate_model::manifest::dates;
use quorate_model::manifest::parse::{MOST_BYTES, parse};
use quorate_model::trust;
use quorate_model::trust::clock::Clock;
use quorate_model::trust::keyring::Keyring;
use quorate_model::trust::policy::Policy;
use quorate_model::trust::{Purpose, policy};
use quorate_workstation::bail_as;
use quorate_workstation::files::input;
use serde_json::json;
use std::path::PathBuf;

/// Arguments of `quorate verify`.
#[derive(Debug, clap::Args)]
pub struct VerifyArgs {
    /// The manifest
    #[arg(value_name = "FILE", default_value = "manifest.yaml")]
    file: PathBuf,
    /// Its signature file [default: FILE.sig]
    #[arg(long, value_name = "FILE")]
    signature: Option<PathBuf>,
    /// The list of allowed signers (ssh-keygen(1)) [default: that of this host's image]
    #[arg(long, value_name = "FILE")]
    trust: Option<PathBuf>,
    /// Minimum number of different keys that must have signed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=16))]
    threshold: u8,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Verifies the signature, then checks the manifest.
///
/// # Errors
/// When a file cannot be read, or the signature is not trusted.
pub fn run(args: &VerifyArgs) -> Result<Exit> {
    let file = sanitize::path(&args.file);
    let bytes = input::beginning(&args.file, MOST_BYTES as u64)?;
    if bytes.len() > MOST_BYTES {
        return not_trusted(args, &format!("'{file}' is larger than the limit of {MOST_BYTES} bytes for a manifest"));
    }
    let signature = args.signature.clone().unwrap_or_else(|| quorate_workstation::sign::signature_path(&args.file));
    let list = args.trust.clone().unwrap_or_else(|| Paths::default().allowed_signers());
    if args.trust.is_none() && !list.exists() {
        bail_as!(
            Usage,
            "this host has no '{}'; name a list of allowed signers with --trust: lines like 'ops@site ssh-ed25519 AAAA…', \
             a name and a public key",
            list.display()
        );
    }
    let trusted = String::from_utf8_lossy(&input::read_at_most(&list, trust::keyring::MOST_BYTES)?).into_owned();
    let keyring = Keyring::parse(&trusted, policy(args)?);
    if trusted.contains("PRIVATE KEY-----") {
        bail_as!(
            Usage,
            "'{}' is a private key; --trust wants a list of public keys with names: 'ops@site ssh-ed25519 AAAA…'",
            list.display()
        );
    }
    // Where no line is usable, the refusal tells them all.
    for line in keyring.spoiled().iter().filter(|_| !keyring.is_empty()) {
        warnln!("quorate: {}: {line}", sanitize::path(&list));
    }
    if !signature.exists() {
        let path = sanitize::path(&signature);
        let why = format!("'{file}' is not signed: there is no '{path}'; sign it with 'quorate sign'");
        return not_trusted(args, &why);
    }
    let signature = String::from_utf8_lossy(&input::beginning(&signature, MOST_BYTES as u64)?).into_owned();
    let clock = Clock { now: quorate_base::clock::now(), trusted: true };
    let signed = match trust::verify(bytes, &signature, &keyring, Purpose::NewInput(&clock)) {
        Ok(signed) => signed,
        Err(error) => return not_trusted(args, &format!("'{file}': {:#}", anyhow::Error::new(error))),
    };
    let parsed = match parse(&file, signed.bytes.get()) {
        Ok(parsed) => parsed,
        Err(findings) => return Ok(input::refuse(&findings, args.json)),
    };
    let manifest = &parsed.manifest;
    let objections = dates::objections_of_time(manifest, &clock);
    if !objections.is_empty() {
        let why = objections.join("; ");
        if args.json {
            let (verdict, findings) = (Exit::Refused.to_string(), parsed.warnings.to_json());
            input::print_json(&json!({ "verdict": verdict, "why": why, "findings": findings }));
            return Ok(Exit::Refused);
        }
        input::print(&parsed.warnings);
        bail_as!(Refused, "'{file}' is signed by {}, but a host would refuse it: {why}", signed.signers.join(", "));
    }
    if args.json {
        input::print_json(&json!({
            "verdict": Exit::Fine.to_string(),
            "signers": signed.signers,
            "cluster": manifest.name,
            "generation": manifest.generation,
            "digest": manifest.digest,
            "findings": parsed.warnings.to_json(),
        }));
    } else {
        input::print(&parsed.warnings);
        sayln!(
            "{file}: signed by {}; cluster '{}', generation {}, digest {}",
            signed.signers.join(", "),
            manifest.name,
            manifest.generation,
            manifest.digest.short()
        );
    }
    Ok(Exit::Fine)
}

/// Returns how many have to sign: as many as the user names, and on a host at least as many as its image demands.
fn policy(args: &VerifyArgs) -> Result<Policy> {
    let path = Paths::default().trust_policy();
    let mut policy = Policy::default();
    if args.trust.is_none() && path.exists() {
        let text = String::from_utf8_lossy(&input::read(&path)?).into_owned();
        policy = policy::parse(&sanitize::path(&path), &text)?;
    }
    policy.threshold = policy.threshold.max(usize::from(args.threshold));
    Ok(policy)
}

/// Says in the asked-for form that the signature does not count.
fn not_trusted(args: &VerifyArgs, why: &str) -> Result<Exit> {
    if args.json {
        input::print_json(&json!({ "verdict": Exit::NotTrusted.to_string(), "why": why }));
        return Ok(Exit::NotTrusted);
    }
    bail_as!(NotTrusted, "{why}")
}
