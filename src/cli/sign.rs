//! `quorate sign FILE --key KEY`: what `ssh-keygen -Y sign -n quorate-manifest` does, after a check.
//!
//! A manifest that a host would refuse is not signed: the refusal belongs here, where the manifest can still be
//! repaired.

use anyhow::{Context, Result, bail};
use quorate_base::exit::Exit;
use quorate_base::ident::Digest;
use quorate_base::{durable, sanitize, say, sayln};
use quorate_model::trust::envelope::Envelope;
use quorate_model::trust::rotation::RotationError;
use quorate_model::trust::{MANIFEST_NAMESPACE, TRUST_NAMESPACE, rotation};
use quorate_workstation::files::input;
use quorate_workstation::sign::{Signer, beside, refuse_dates, signature_path};
use serde_json::json;
use std::path::{Path, PathBuf};

/// Arguments of `quorate sign`.
#[derive(Debug, clap::Args)]
pub struct SignArgs {
    /// The manifest; '-' reads standard input and writes the signature to standard output
    #[arg(value_name = "FILE", default_value = "manifest.yaml")]
    file: PathBuf,
    /// OpenSSH private key (Ed25519, ECDSA P-256 or RSA), or the '.pub' of a key that ssh-agent holds
    #[arg(long, value_name = "KEY")]
    key: PathBuf,
    /// FILE is a trust file ('kind: TrustRoot'), which both the current and the new keys must sign
    #[arg(long)]
    trust_file: bool,
    /// Add a signature beside those of others
    #[arg(long)]
    append: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Checks the manifest and writes its signature file.
///
/// # Errors
/// When a file cannot be used or the key cannot sign.
pub fn run(args: &SignArgs) -> Result<Exit> {
    if args.trust_file {
        let bytes = input::read(&args.file)?;
        let file = sanitize::path(&args.file);
        let root = match rotation::parse(&file, &bytes) {
            Ok(root) => root,
            Err(RotationError::Invalid(findings)) => return Ok(input::refuse(&findings, args.json)),
            Err(error) => return Err(error).with_context(|| format!("'{file}'")).context(Exit::Invalid),
        };
        let (signers, needed) = (root.keyring.signers().len(), root.keyring.threshold());
        if signers < needed {
            bail!("'{file}' wants {needed} signatures and names {signers} signers; nothing could ever be accepted");
        }
        let what = json!({ "version": root.version, "digest": Digest::of(&bytes) });
        return sign(args, &bytes, TRUST_NAMESPACE, &format!("version {}", root.version), what);
    }
    let (bytes, parsed) = input::manifest(&args.file)?;
    let parsed = match parsed {
        Ok(parsed) => parsed,
        Err(findings) => return Ok(input::refuse(&findings, args.json)),
    };
    quorate_workstation::signed::refuse_placeholders(&parsed)?;
    let manifest = &parsed.manifest;
    refuse_dates(&args.file, manifest)?;
    let findings = parsed.remarks().to_json();
    let what = json!({ "generation": manifest.generation, "digest": manifest.digest, "findings": findings });
    if !args.json {
        input::print(&parsed.remarks());
    }
    sign(args, &bytes, MANIFEST_NAMESPACE, &format!("generation {}", manifest.generation), what)
}

/// Signs bytes that were checked, and reports.
fn sign(args: &SignArgs, bytes: &[u8], namespace: &str, which: &str, mut what: serde_json::Value) -> Result<Exit> {
    let envelope = Signer::new(Some(&args.key)).envelope(namespace, bytes)?;
    if args.file == Path::new("-") {
        // As 'ssh-keygen -Y sign' does with what it reads from standard input.
        say!("{}", envelope.to_text()?);
        return Ok(Exit::Fine);
    }
    let path = signature_path(&args.file);
    let mut text = beside(&path, bytes, &envelope, args.append).context(Exit::Usage)?;
    text.push_str(&envelope.to_text()?);
    durable::replace(&path, text.as_bytes(), 0o644, None)?;
    let signatures = Envelope::read_all(&text)?.len();
    if args.json {
        what["verdict"] = json!(Exit::Fine.to_string());
        what["signature"] = json!(path);
        what["signatures"] = json!(signatures);
        what["key"] = json!(envelope.fingerprint());
        input::print_json(&what);
        return Ok(Exit::Fine);
    }
    sayln!(
        "{}: {which}, digest {}, signed by {}{}",
        sanitize::path(&path),
        Digest::of(bytes).short(),
        envelope.fingerprint(),
        if signatures > 1 { format!(", {signatures} signatures") } else { String::new() },
    );
    Ok(Exit::Fine)
}
