//! This host's etcd: its programs, its disk, its write-ahead log, and the location of its data.
//!
//! It may use no other folder.

pub(super) mod boot;
pub mod free_space;
pub mod highwater;
pub mod location;
pub mod programs;
pub mod resident;
pub mod storage;
pub mod voters;
pub mod wal;

use super::Role;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The content of the etcd data directory. Only a directory that is proven to lie on writable, lasting storage counts
/// as absent or empty: an unmounted data partition is not a wipe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "camelCase")]
pub enum DataDirectory {
    /// There is none.
    Absent,
    /// It holds no member data.
    Empty,
    /// It holds a write-ahead log: this was a member.
    HasWal,
    /// It holds member data without a write-ahead log; damaged, or not what quorate put there.
    Foreign {
        /// The entry that was found.
        found: String,
    },
    /// It could not be examined, or its storage is not proven.
    Unknown {
        /// The fact that is in the way.
        why: String,
    },
}

/// A member that still runs although its log or database was deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vanished {
    /// The snapshot that was taken since.
    pub snapshot: Option<PathBuf>,
}

/// The member on this host, asked at its own endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Local {
    /// Nothing answers there.
    Silent {
        /// The error, as text.
        why: String,
    },
    /// It answers.
    Answers(LocalStatus),
}

/// The status that the member on this host gives of itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalStatus {
    /// The etcd cluster id.
    pub cluster: u64,
    /// Its member id.
    pub member: u64,
    /// Its version.
    pub version: String,
    /// The role: a learner or a voter.
    pub role: Role,
    /// The leader it knows, if any.
    pub leader: Option<u64>,
    /// Its raft term.
    pub term: u64,
    /// The log index that its state machine has applied.
    pub applied: u64,
    /// The size of its database on disk, in bytes.
    pub database_bytes: u64,
    /// The part of that in use, in bytes; zero when it does not say.
    pub in_use_bytes: u64,
    /// Its alarms, in etcd's words: NOSPACE, CORRUPT. A member with one serves no writes, or wrong ones.
    pub alarms: Vec<String>,
}

/// The paths that rendered files and the unit's environment name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Places {
    /// Directory of everything rendered for the unit.
    pub run: PathBuf,
    /// etcd's data directory.
    pub data: PathBuf,
}
