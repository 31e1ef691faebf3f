//! A file system in the status document, and the directories that take its room.

use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// A file system that has to take what is written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Volume {
    /// The directory for the data that is written to it.
    pub path: PathBuf,
    /// Its size.
    pub size_bytes: u64,
    /// The free space, in bytes.
    pub available_bytes: u64,
    /// The number of further files that it takes; none where the file system does not count them.
    pub available_files: Option<u64>,
    /// The directory on which the file system is mounted; none where that was not found out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mount: Option<String>,
    /// The directories that take its room; looked at only when it is full.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
    /// The document has it in `storageFaults`.
    #[serde(skip)]
    pub fault: Option<FaultKind>,
}

/// The reason why etcd cannot run on storage that has room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FaultKind {
    /// The file system refuses all writes.
    ReadOnly,
    /// etcd's data directory is a symbolic link.
    Link,
    /// A fault of a later release.
    #[serde(other)]
    Other,
}

/// A fault, with the mount point or link that has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageFault {
    pub kind: FaultKind,
    pub path: String,
}

impl StorageFault {
    /// Returns the faults of these file systems.
    pub fn of(volumes: &[Volume]) -> Vec<Self> {
        let fault = |volume: &Volume| {
            let kind = volume.fault?;
            let mount = volume.mount.clone().filter(|_| kind == FaultKind::ReadOnly);
            Some(Self { kind, path: mount.unwrap_or_else(|| quorate_base::sanitize::path(&volume.path)) })
        };
        volumes.iter().filter_map(fault).collect()
    }
}

/// The directories that take the room of a file system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Usage {
    /// The largest directories of it, largest first, at most [`super::room::SHOWN`].
    pub largest: Vec<Taken>,
    /// True when all of it was looked at; otherwise a bound was reached, and there is at least so much.
    pub whole: bool,
}

/// The room that a directory takes, with all below it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Taken {
    /// Its path.
    pub directory: String,
    /// Bytes of storage.
    pub bytes: u64,
    /// Files and directories.
    pub files: u64,
}
