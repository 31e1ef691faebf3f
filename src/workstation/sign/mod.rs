//! Signs manifests with a key file or through ssh-keygen. The model verifies the signatures.
//!
//! It may use the folders `files` and `remote`.

pub mod key;

use crate::files::draft::Draft;
use crate::files::input;
use crate::sign::key::Key;
use crate::signed::{Signed, covers, signature_of};
use anyhow::{Context, Result, anyhow, bail};
use quorate_base::exit::Exit;
use quorate_base::{sanitize, sayln};
use quorate_model::manifest::{Manifest, dates, signature_file};
use quorate_model::trust::MANIFEST_NAMESPACE;
use quorate_model::trust::clock::Clock;
use quorate_model::trust::envelope::Envelope;
use std::path::{Path, PathBuf};

pub fn refuse_dates(file: &Path, manifest: &Manifest) -> Result<()> {
    let objections = dates::objections_of_time(manifest, &Clock { now: quorate_base::clock::now(), trusted: true });
    if objections.is_empty() {
        return Ok(());
    }
    let (file, objections) = (sanitize::path(file), objections.join("; "));
    Err(anyhow!("'{file}' is not signed, because no host would accept it: {objections}")).context(Exit::Refused)
}

/// Signs drafts in memory. It reads the key at the first signature and keeps it, because it may come from a pipe.
#[expect(missing_debug_implementations, reason = "it holds a private key")]
pub struct Signer<'a> {
    path: Option<&'a Path>,
    key: Option<Key>,
}

impl<'a> Signer<'a> {
    pub fn new(path: Option<&'a Path>) -> Self {
        Self { path, key: None }
    }

    /// Signs beside the signatures of others over the same bytes.
    pub fn sign(&mut self, draft: &Draft) -> Result<Signed> {
        refuse_dates(&draft.path, &draft.manifest)?;
        let (bytes, path) = (draft.text.as_bytes(), signature_path(&draft.path));
        let envelope = self.envelope(MANIFEST_NAMESPACE, bytes)?;
        let is_signed = covers(&signature_of(&draft.path)?, &draft.text);
        let signature = beside(&path, bytes, &envelope, is_signed).context(Exit::Usage)? + &envelope.to_text()?;
        sayln!("signed generation {} with {}", draft.manifest.generation, envelope.fingerprint());
        Ok(Signed { manifest: draft.manifest.clone(), text: draft.text.clone(), signature })
    }

    pub fn envelope(&mut self, namespace: &str, bytes: &[u8]) -> Result<Envelope> {
        let path = self.path.context("signing needs --key")?;
        let key = self.key.take().map_or_else(|| key(path), Ok)?;
        let signed = self.key.insert(key).sign(namespace, bytes);
        signed.with_context(|| format!("cannot sign with '{}'", path.display())).context(Exit::Usage)
    }
}

pub fn key(path: &Path) -> Result<Key> {
    Key::open(path, &input::text(path)?)
        .with_context(|| format!("cannot use '{}'", path.display()))
        .context(Exit::Usage)
}

/// Returns where the signature of a manifest lies.
pub fn signature_path(manifest: &Path) -> PathBuf {
    signature_file(manifest)
}

/// Returns the signatures that stay in the file. Signatures of other people are kept unless the user asks for their
/// removal.
pub fn beside(path: &Path, bytes: &[u8], ours: &Envelope, append: bool) -> Result<String> {
    if !path.exists() {
        return Ok(String::new());
    }
    let shown = sanitize::path(path);
    let text = input::text(path)?;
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
        return Ok(others.map(Envelope::to_text).collect::<Result<_, _>>()?);
    }
    if let Some(other) = others.into_iter().find(|envelope| envelope.covers(bytes)) {
        bail!(
            "'{shown}' holds the signature of {} over the same bytes; add yours with --append, or remove the file",
            other.fingerprint()
        );
    }
    Ok(String::new())
}
