//! The store of what this host has accepted: every accepted manifest with its signature, which one is in force, and the
//! high-water mark that outlives them.
//!
//! A manifest lies in `manifests/<generation>-<sha256>/`, and is complete before anything names it. The mark is written
//! next: from that moment on the manifest is accepted, and nothing older is. `current`, a link that is switched by
//! rename, comes last. A run that is killed between the two is finished by the next: it finds what the mark names
//! ([`marked`]). Nothing is trusted for lying here: the caller verifies the signature again before it reads what was
//! signed.

use super::trust_files::{ReadError, bytes, text};
use quorate_base::durable;
use quorate_base::durable::DurableError;
use quorate_base::ident::{ClusterId, Digest, Generation};
use quorate_base::paths::Paths;
use quorate_model::trust::envelope;
use quorate_model::trust::rollback::HighWater;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Well above the largest manifest that any release accepts (16 MiB).
const MOST_STORED_BYTES: u64 = 16 << 20;
const MANIFEST: &str = "manifest.yaml";
const SIGNATURE: &str = "manifest.yaml.sig";
const RECORD: &str = "accepted.json";

/// An accepted manifest as it lies on disk: nothing about it is verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// The manifest.
    pub bytes: Vec<u8>,
    /// Its signatures.
    pub signature: String,
    /// The record of its way here; for people, nothing depends on it.
    pub record: Option<Record>,
}

/// The high-water mark as it lies on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct MarkFile {
    cluster_id: ClusterId,
    generation: Generation,
    digest: Digest,
    /// A mark of a program that did not write it was set under the first version of the trust.
    #[serde(default = "first_version")]
    trust_version: u64,
}

fn first_version() -> u64 {
    1
}

/// The high-water mark, and under which version of the trust it was set: a later version may restart it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mark {
    /// The highest accepted manifest.
    pub highest: HighWater,
    /// The version of the trust that was in force then.
    pub trust_version: u64,
}

/// One manifest that was accepted at some time.
#[derive(Debug)]
pub struct Accepted {
    /// Its generation.
    pub generation: Generation,
    /// Of the bytes that were accepted.
    pub digest: Digest,
    /// Its directory in the store.
    pub directory: PathBuf,
}

impl Accepted {
    /// Reads it; none when it cannot be read or is not what was accepted.
    pub fn read(&self) -> Option<Stored> {
        stored(&self.directory).ok().flatten().filter(|one| Digest::of(&one.bytes) == self.digest)
    }

    /// Returns the path of the manifest.
    pub fn file(&self) -> PathBuf {
        self.directory.join(MANIFEST)
    }
}

/// The record of a manifest's acceptance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// The place where it was found.
    pub origin: String,
    /// The time when it was accepted, by this host's clock.
    pub accepted_at: jiff::Timestamp,
}

/// The reason why the store cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A file cannot be read.
    #[error("cannot read this host's accepted manifests")]
    Read(#[from] ReadError),
    /// The mark is there and says nothing usable. It is never taken for absent.
    #[error("the high-water mark '{}' is damaged; restore it, or remove it together with '{}'", path.display(), manifests.display())]
    Mark {
        /// The one that is meant.
        path: PathBuf,
        /// The accepted manifests.
        manifests: PathBuf,
        /// The reason.
        #[source]
        source: serde_json::Error,
    },
    /// A file cannot be written.
    #[error("the manifest cannot be stored")]
    Write(#[from] DurableError),
    /// The accepted manifests cannot be listed.
    #[error("cannot list '{}'", path.display())]
    List {
        /// The origin.
        path: PathBuf,
        /// The reason.
        #[source]
        source: io::Error,
    },
}

/// Returns the manifest that `current` points to; `None` before the first was accepted.
///
/// # Errors
/// When something is there and cannot be read.
pub fn current(paths: &Paths) -> Result<Option<Stored>, StoreError> {
    stored(&paths.manifests().join("current"))
}

/// Returns the manifest that the mark names, when it lies here as it was accepted.
///
/// # Errors
/// When something is there and cannot be read.
pub fn marked(paths: &Paths, mark: &Mark) -> Result<Option<Stored>, StoreError> {
    let found = stored(&paths.manifests().join(name(&mark.highest)))?;
    Ok(found.filter(|stored| Digest::of(&stored.bytes) == mark.highest.digest))
}

/// Returns the directory of a manifest below `manifests`.
fn name(HighWater { generation, digest, .. }: &HighWater) -> String {
    format!("{generation}-{digest}")
}

/// Returns what one directory of the store holds.
fn stored(directory: &Path) -> Result<Option<Stored>, StoreError> {
    let Some(manifest) = bytes(&directory.join(MANIFEST), MOST_STORED_BYTES)? else { return Ok(None) };
    let most = u64::try_from(envelope::MOST_BYTES).unwrap_or(u64::MAX);
    let signature = bytes(&directory.join(SIGNATURE), most)?.unwrap_or_default();
    let record = text(&directory.join(RECORD)).ok().flatten().and_then(|text| serde_json::from_str(&text).ok());
    Ok(Some(Stored { bytes: manifest, signature: String::from_utf8_lossy(&signature).into_owned(), record }))
}

/// Returns the highest accepted generation.
///
/// # Errors
/// When the mark is there and cannot be read.
pub fn high_water(paths: &Paths) -> Result<Option<Mark>, StoreError> {
    let path = paths.ratchet();
    let Some(text) = text(&path)? else { return Ok(None) };
    let file = quorate_base::record::read(text.as_bytes());
    let MarkFile { cluster_id, generation, digest, trust_version } =
        file.map_err(|source| StoreError::Mark { path, manifests: paths.manifests(), source })?;
    Ok(Some(Mark { highest: HighWater { cluster_id, generation, digest }, trust_version }))
}

/// Returns every manifest that this host ever accepted and still has.
///
/// # Errors
/// When the directory cannot be listed.
pub fn accepted(paths: &Paths) -> Result<Vec<Accepted>, StoreError> {
    let directory = paths.manifests();
    let failed = |source| StoreError::List { path: directory.clone(), source };
    let mut list = Vec::new();
    for entry in fs::read_dir(&directory).map_err(failed)? {
        let name = entry.map_err(failed)?.file_name();
        let Some((generation, digest)) = name.to_str().and_then(|name| name.split_once('-')) else { continue };
        let (Ok(generation), Ok(digest)) = (generation.parse().map(Generation), digest.parse::<Digest>()) else {
            continue;
        };
        list.push(Accepted { generation, digest, directory: directory.join(&name) });
    }
    Ok(list)
}

/// Keeps an accepted manifest and puts it in force. Doing it again changes nothing.
///
/// # Errors
/// The manifest before it is still in force, or this one is; never neither.
pub fn accept(paths: &Paths, mark: &Mark, stored: &Stored) -> Result<(), StoreError> {
    let HighWater { cluster_id, generation, digest } = mark.highest.clone();
    let name = name(&mark.highest);
    let directory = paths.manifests().join(&name);
    // The mode that systemd gives it (StateDirectoryMode=).
    durable::directory(&paths.state(), 0o700)?;
    durable::directory(&paths.manifests(), 0o755)?;
    durable::directory(&directory, 0o755)?;
    durable::replace(&directory.join(MANIFEST), &stored.bytes, 0o644, None)?;
    durable::replace(&directory.join(SIGNATURE), stored.signature.as_bytes(), 0o644, None)?;
    if let Some(record) = &stored.record {
        durable::replace(&directory.join(RECORD), serde_json::json!(record).to_string().as_bytes(), 0o644, None)?;
    }
    durable::sync_directory(&paths.manifests())?;
    let file = MarkFile { cluster_id, generation, digest, trust_version: mark.trust_version };
    durable::replace(&paths.ratchet(), serde_json::json!(file).to_string().as_bytes(), 0o644, None)?;
    Ok(durable::switch(&paths.manifests().join("current"), Path::new(&name))?)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::disallowed_methods)]
mod tests {
    use super::*;

    fn mark(generation: u64, content: &str) -> (Mark, Stored) {
        let highest = HighWater {
            cluster_id: "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(),
            generation: Generation(generation),
            digest: Digest::of(content.as_bytes()),
        };
        let accepted_at = jiff::Timestamp::UNIX_EPOCH;
        let record = Some(Record { origin: "a test".into(), accepted_at });
        (Mark { highest, trust_version: 3 }, Stored { bytes: content.into(), signature: "signature".into(), record })
    }

    #[test]
    fn what_was_accepted_is_in_force_and_what_was_before_is_kept() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        assert_eq!(current(&paths).unwrap(), None);
        assert_eq!(high_water(&paths).unwrap(), None);
        let ((one, first), (two, second)) = (mark(1, "one"), mark(2, "two"));
        accept(&paths, &one, &first).unwrap();
        assert_eq!(current(&paths).unwrap(), Some(first.clone()));
        accept(&paths, &two, &second).unwrap();
        accept(&paths, &two, &second).unwrap();
        assert_eq!(current(&paths).unwrap(), Some(second));
        assert_eq!(high_water(&paths).unwrap(), Some(two));
        let kept = paths.manifests().join(format!("1-{}", one.highest.digest)).join(MANIFEST);
        assert_eq!(fs::read(kept).unwrap(), first.bytes);
    }

    #[test]
    fn all_that_was_accepted_is_listed_and_what_was_changed_since_is_not_taken_for_it() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        for (mark, stored) in [mark(1, "one"), mark(2, "two"), mark(30, "thirty")] {
            accept(&paths, &mark, &stored).unwrap();
        }
        let two = paths.manifests().join(format!("2-{}", Digest::of(b"two")));
        fs::write(two.join(MANIFEST), "other").unwrap();
        fs::create_dir(paths.manifests().join("lost+found")).unwrap();
        let mut listed: Vec<(u64, bool)> =
            accepted(&paths).unwrap().iter().map(|one| (one.generation.0, one.read().is_some())).collect();
        listed.sort_unstable();
        assert_eq!(listed, [(1, true), (2, false), (30, true)]);
    }

    #[test]
    fn a_damaged_mark_is_an_error_and_never_absent() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        fs::create_dir_all(paths.state()).unwrap();
        fs::write(paths.ratchet(), "{}").unwrap();
        assert!(matches!(high_water(&paths), Err(StoreError::Mark { .. })));
        let old = r#"{"clusterId":"3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10","generation":7,"digest":"DIGEST"}"#;
        fs::write(paths.ratchet(), old.replace("DIGEST", &Digest::of(b"seven").to_string())).unwrap();
        assert_eq!(high_water(&paths).unwrap().unwrap().trust_version, 1);
    }
}
