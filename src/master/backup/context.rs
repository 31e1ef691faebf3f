//! The manifest in force, the signers and the cluster's history, which a restore needs beside etcd's data. They can be
//! larger than a record, so they are a third file in the store, encrypted like the snapshot.

use super::sealed::{self, Key};
use crate::intake::{store, trust_files};
use age::x25519::Identity;
use quorate_base::paths::Paths;
use quorate_model::trust::chain::TrustChain;
use serde::{Deserialize, Serialize};
use std::io::{self, Write};

/// The end of that file's name.
pub const EXTENSION: &str = "context";
/// The history grows by less than 2 MiB in ten years.
pub const MOST_BYTES: usize = 32 << 20;

/// The decrypted file. `quorate backup decrypt` adds its fields to backup.json.
#[derive(Debug, Serialize, Deserialize)]
pub struct Context {
    /// The manifest's text.
    pub manifest: String,
    /// Its signatures.
    pub signature: String,
    /// The text of history.jsonl.
    pub history: String,
    /// The signers; none from releases up to 0.7.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust: Option<TrustChain>,
}

/// Returns this master's context as an age file; none before it has stored a manifest.
///
/// # Errors
/// A file cannot be read.
pub fn seal(paths: &Paths, recipients: &[String], own: &Identity) -> io::Result<Option<Vec<u8>>> {
    let Some(stored) = store::current(paths).map_err(io::Error::other)? else { return Ok(None) };
    let history = match std::fs::read(paths.history()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let trust = Some(trust_files::trust_chain(paths).map_err(io::Error::other)?);
    let context =
        Context { manifest: text(&stored.bytes), signature: stored.signature, history: text(&history), trust };
    let mut writer = sealed::writer(recipients, own, Vec::new()).map_err(io::Error::other)??;
    writer.write_all(&serde_json::to_vec(&context)?)?;
    writer.finish().map(Some)
}

/// Decrypts the result of [`seal`].
///
/// # Errors
/// It is damaged, or `key` does not open it.
pub fn open(sealed: &[u8], key: &Key) -> io::Result<Context> {
    Ok(serde_json::from_slice(&key.decrypt(sealed)?)?)
}
