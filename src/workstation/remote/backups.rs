//! The requests that take a backup on a master, and that read those in a directory there.

use super::Result;
use super::requests::WRITE;
use super::ssh::{Connection, LONG, Limit, SLOW};
use jiff::Timestamp;
use quorate_base::ident::{ClusterId, Digest, Generation, NodeName};
use quorate_base::paths::Paths;
use quorate_model::manifest::{Manifest, Store};
use quorate_model::protocol::BackupCopy;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::path::PathBuf;

/// Prints the record of each backup in a directory, each ended by a null byte.
const RECORDS: &str = include_str!("scripts/backup-records.sh");
/// The size of one answer. A larger file takes several.
pub const PART_BYTES: u64 = 64 << 20;

/// The fields of a backup's record that a copy needs.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    pub cluster: ClusterId,
    pub generation: Generation,
    pub by: NodeName,
    pub taken_at: Timestamp,
    /// The digest of the encrypted snapshot.
    pub object: Digest,
    /// Its size.
    pub bytes: u64,
    /// The digest of the file with the manifest, if there is one.
    pub context: Option<Digest>,
    pub proven: Option<IgnoredAny>,
    pub kubernetes_keys: Option<IgnoredAny>,
}

impl Record {
    /// Returns the name of its files, without their extensions.
    pub fn stem(&self) -> String {
        format!("{}-{}", self.taken_at.strftime("%Y%m%dT%H%M%SZ"), self.by)
    }
}

/// A backup on a master.
#[derive(Debug, Clone)]
pub struct Listed {
    pub master: Connection,
    pub record: Record,
    /// The whole record.
    pub text: Vec<u8>,
    directory: PathBuf,
}

/// Returns the name of a cluster's folder in any store.
pub fn folder(cluster: &ClusterId) -> String {
    format!("quorate-{cluster}")
}

/// Returns the directory in which the masters see their backups; none for a bucket.
pub fn directory(manifest: &Manifest) -> Option<PathBuf> {
    let store = match &manifest.backup.to {
        Store::Local => Paths::default().local_backups(),
        Store::Directory(directory) => directory.clone(),
        Store::Bucket(_) => return None,
    };
    Some(format!("{}/{}", store.display(), folder(&manifest.cluster_id)).into())
}

impl Connection {
    /// Takes and proves a backup, and returns whether one was taken. 0.7.0 takes none without `spec.backup`.
    pub fn take_backup(&self) -> Result<bool> {
        let reply = self.run(Limit::of(LONG), &["quorate", "backup", "take", "--json"], std::io::empty())?;
        let answer: serde_json::Value = quorate_base::sanitize::json(&reply.output).unwrap_or_default();
        let trouble = &answer["state"]["trouble"];
        if let (Some(what), Some(remedy)) = (trouble["what"].as_str(), trouble["remedy"].as_str()) {
            return Err(self.failed(reply.code, format!("{what}; {remedy}")));
        }
        self.succeeded(reply).map(|_| answer["taken"].is_object())
    }

    /// Returns the backups that this master sees in the directory of `manifest`.
    pub fn backups(&self, manifest: &Manifest) -> Result<Vec<Listed>> {
        let Some(directory) = directory(manifest) else { return Ok(Vec::new()) };
        let output = self.output(&["sh", "-c", RECORDS, &directory.to_string_lossy()], &[])?;
        let listed = |text: &[u8]| {
            let record = serde_json::from_slice(text).ok().filter(|it: &Record| it.cluster == manifest.cluster_id)?;
            Some(Listed { master: self.clone(), record, text: text.to_vec(), directory: directory.clone() })
        };
        Ok(output.split(|byte| *byte == 0).filter_map(listed).collect())
    }

    /// Tells the master's status of a copy outside the masters.
    pub fn note_copy(&self, copy: &BackupCopy) -> Result {
        self.output(&["sh", "-c", WRITE, &Paths::default().backup_copy().to_string_lossy()], &self.json(copy)?)
            .map(drop)
    }
}

impl Listed {
    /// Returns one part of the backup's file with this `extension`. The last is shorter than [`PART_BYTES`].
    pub fn part(&self, extension: &str, number: u64) -> Result<Vec<u8>> {
        let file = format!("if={}/{}.{extension}", self.directory.display(), self.record.stem());
        let (size, skip) = (format!("bs={PART_BYTES}"), format!("skip={number}"));
        let words = ["dd", &file, &size, &skip, "count=1", "iflag=fullblock", "status=none"];
        self.master.output_within(Limit::of(SLOW), &words, &[])
    }
}
