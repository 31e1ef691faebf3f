//! `quorate sign FILE --key KEY`: what `ssh-keygen -Y sign -n quorate-manifest` does, after a check.
//!
//! A manifest that a host would refuse is not signed: the refusal belongs here, where the manifest can still be
//! repaired.

use super::draft::Draft;
use super::signed::{Signed, covers, signature_of};
use super::{Exit, report};
use crate::durable;
use crate::foreign;
use crate::ident::Digest;
use crate::manifest::{Manifest, dates};
use crate::trust::clock::Clock;
use crate::trust::envelope::Envelope;
use crate::trust::rotation::{self, RotationError};
use crate::trust::signing::Key;
use crate::trust::{MANIFEST_NAMESPACE, TRUST_NAMESPACE};
use anyhow::{Context, Result, anyhow, bail};
use quorate_base::{say, sayln};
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
        let bytes = report::read(&args.file)?;
        let file = foreign::path(&args.file);
        let root = match rotation::parse(&file, &bytes) {
            Ok(root) => root,
            Err(RotationError::Invalid(findings)) => return Ok(report::refuse(&findings, args.json)),
            Err(error) => return Err(error).with_context(|| format!("'{file}'")).context(Exit::Invalid),
        };
        let (signers, needed) = (root.keyring.signers().len(), root.keyring.threshold());
        if signers < needed {
            bail!("'{file}' wants {needed} signatures and names {signers} signers; nothing could ever be accepted");
        }
        let what = json!({ "version": root.version, "digest": Digest::of(&bytes) });
        return sign(args, &bytes, TRUST_NAMESPACE, &format!("version {}", root.version), what);
    }
    let (bytes, parsed) = report::manifest(&args.file)?;
    let parsed = match parsed {
        Ok(parsed) => parsed,
        Err(findings) => return Ok(report::refuse(&findings, args.json)),
    };
    super::signed::refuse_placeholders(&parsed)?;
    let manifest = &parsed.manifest;
    refuse_dates(&args.file, manifest)?;
    let findings = parsed.remarks().to_json();
    let what = json!({ "generation": manifest.generation, "digest": manifest.digest, "findings": findings });
    if !args.json {
        report::print(&parsed.remarks());
    }
    sign(args, &bytes, MANIFEST_NAMESPACE, &format!("generation {}", manifest.generation), what)
}

pub(super) fn refuse_dates(file: &Path, manifest: &Manifest) -> Result<()> {
    let objections = dates::objections_of_time(manifest, &Clock { now: crate::clock::now(), trusted: true });
    if objections.is_empty() {
        return Ok(());
    }
    let (file, objections) = (foreign::path(file), objections.join("; "));
    Err(anyhow!("'{file}' is not signed, because no host would accept it: {objections}")).context(Exit::Refused)
}

/// Signs drafts in memory. It reads the key at the first signature and keeps it, because it may come from a pipe.
pub(super) struct Signer<'a> {
    path: Option<&'a Path>,
    key: Option<Key>,
}

impl<'a> Signer<'a> {
    pub(super) fn new(path: Option<&'a Path>) -> Self {
        Self { path, key: None }
    }

    /// Signs beside the signatures of others over the same bytes.
    pub(super) fn sign(&mut self, draft: &Draft) -> Result<Signed> {
        refuse_dates(&draft.path, &draft.manifest)?;
        let (bytes, path) = (draft.text.as_bytes(), signature_path(&draft.path));
        let envelope = self.envelope(MANIFEST_NAMESPACE, bytes)?;
        let is_signed = covers(&signature_of(&draft.path)?, &draft.text);
        let signature = beside(&path, bytes, &envelope, is_signed).context(Exit::Usage)? + &envelope.to_text()?;
        sayln!("signed generation {} with {}", draft.manifest.generation, envelope.fingerprint());
        Ok(Signed { manifest: draft.manifest.clone(), text: draft.text.clone(), signature })
    }

    fn envelope(&mut self, namespace: &str, bytes: &[u8]) -> Result<Envelope> {
        let path = self.path.context("signing needs --key")?;
        let key = self.key.take().map_or_else(|| key(path), Ok)?;
        let signed = self.key.insert(key).sign(namespace, bytes);
        signed.with_context(|| format!("cannot sign with '{}'", path.display())).context(Exit::Usage)
    }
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
        report::print_json(&what);
        return Ok(Exit::Fine);
    }
    sayln!(
        "{}: {which}, digest {}, signed by {}{}",
        foreign::path(&path),
        Digest::of(bytes).short(),
        envelope.fingerprint(),
        if signatures > 1 { format!(", {signatures} signatures") } else { String::new() },
    );
    Ok(Exit::Fine)
}

fn key(path: &Path) -> Result<Key> {
    let bytes = report::read(path)?;
    let text = String::from_utf8(bytes).unwrap_or_default();
    Key::open(path, &text).with_context(|| format!("cannot use '{}'", path.display())).context(Exit::Usage)
}

/// Returns where the signature of a manifest lies.
pub fn signature_path(manifest: &Path) -> PathBuf {
    let mut path = manifest.as_os_str().to_owned();
    path.push(".sig");
    path.into()
}

/// Returns the signatures that stay in the file. Signatures of other people are kept unless the user asks for their
/// removal.
fn beside(path: &Path, bytes: &[u8], ours: &Envelope, append: bool) -> Result<String> {
    if !path.exists() {
        return Ok(String::new());
    }
    let shown = foreign::path(path);
    let text = String::from_utf8(report::read(path)?).unwrap_or_default();
    let envelopes = match Envelope::read_all(&text) {
        Ok(envelopes) => envelopes,
        Err(error) if append => return Err(error).with_context(|| format!("cannot add to '{shown}'")),
        Err(_) => return Ok(String::new()),
    };
    let others = envelopes.iter().filter(|envelope| envelope.key() != ours.key());
    if append {
        if let Some(stale) = envelopes.iter().find(|envelope| !envelope.covers(bytes)) {
            bail!("'{shown}' holds a signature of other bytes by {}; sign without --append", stale.fingerprint());
        }
        let kept: std::result::Result<String, _> = others.map(Envelope::to_text).collect();
        return Ok(kept?);
    }
    if let Some(other) = others.into_iter().find(|envelope| envelope.covers(bytes)) {
        bail!(
            "'{shown}' holds the signature of {} over the same bytes; add yours with --append, or remove the file",
            other.fingerprint()
        );
    }
    Ok(String::new())
}
