//! The marker file, which records this master's membership, and the list of the cluster's initial members.
//!
//! The marker is written before each change of the membership, so the next run can finish a killed one. [`store`] keeps both
//! files outside etcd's data directory, where they survive a wipe of it.
//!
//! It may use no other folder.

pub mod formers;
pub mod refuted;
pub mod round;
pub mod store;

use quorate_base::ident::{ClusterId, Digest};
use round::{Nonce, Round};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A directory at one moment. Creating or removing an entry changes the time of modification, and a new directory is
/// another inode: an equal stamp proves that nothing was put into it or taken out since. So an etcd that could not even
/// begin (no program, no user, a port in use) does not count as one whose data was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Stamp {
    /// Device number.
    pub device: u64,
    /// Inode number.
    pub inode: u64,
    /// Time of modification, seconds.
    pub modified_s: i64,
    /// Time of modification, nanoseconds of the second.
    pub modified_ns: i64,
}

/// The durable knowledge of this master about its own membership. It lives outside the etcd data directory, and each
/// value is written before the deed it allows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "camelCase")]
pub enum Marker {
    /// It agreed to a round and may still agree to another one.
    Prepared {
        /// The round.
        round: Round,
    },
    /// All masters had agreed: etcd may be started `new` once.
    Committed {
        /// The round.
        round: Round,
    },
    /// etcd was about to be started `new`. Without data this means that the data was lost, unless the directory is
    /// provably untouched since.
    Executed {
        /// The round.
        round: Round,
        /// The empty directory as it was then.
        #[serde(default)]
        untouched: Option<Stamp>,
    },
    /// etcd was about to be started to join an existing cluster.
    Joining {
        /// The manifest's cluster id.
        cluster: ClusterId,
        /// The etcd cluster id.
        etcd: u64,
        /// The member id that was assigned to this master.
        member: u64,
    },
    /// This master was seen as a member of a working cluster.
    Formed {
        /// The manifest's cluster id.
        cluster: ClusterId,
        /// The etcd cluster id.
        etcd: u64,
        /// Its member id.
        member: u64,
    },
    /// It carries the data of a lost cluster over into a new one, by a signed directive.
    Recovering {
        /// The manifest's cluster id.
        cluster: ClusterId,
        /// The recovery that it set out to do, and its stage.
        begun: Begun,
    },
    /// This master's membership has ended; its data directory is dead.
    Removed {
        /// The manifest's cluster id.
        cluster: ClusterId,
        /// The etcd cluster id.
        etcd: u64,
        /// The member id that is gone for ever.
        member: u64,
    },
}

impl Marker {
    /// Returns the manifest cluster it belongs to.
    pub fn cluster(&self) -> &ClusterId {
        match self {
            Marker::Prepared { round } | Marker::Committed { round } | Marker::Executed { round, .. } => &round.cluster,
            Marker::Joining { cluster, .. }
            | Marker::Formed { cluster, .. }
            | Marker::Recovering { cluster, .. }
            | Marker::Removed { cluster, .. } => cluster,
        }
    }
}

impl fmt::Display for Marker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Marker::Prepared { round } => write!(f, "prepared for genesis {}", round.nonce),
            Marker::Committed { round } => write!(f, "committed to genesis {}", round.nonce),
            Marker::Executed { round, .. } => write!(f, "started in genesis {}", round.nonce),
            Marker::Joining { member, .. } => write!(f, "joining as {member:x}"),
            Marker::Formed { etcd, member, .. } => write!(f, "member {member:x} of cluster {etcd:x}"),
            Marker::Recovering { begun, .. } => write!(f, "recovering from the loss of cluster {:x}", begun.lost),
            Marker::Removed { etcd, member, .. } => write!(f, "no longer member {member:x} of cluster {etcd:x}"),
        }
    }
}

/// The result of reading the marker file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MarkerState {
    /// No marker: this master never took part in anything, or was wiped together with its marker.
    Nothing,
    /// This one.
    Marker(Marker),
    /// It could not be read; nothing that depends on it may be decided.
    Unknown {
        /// The error, as text.
        why: String,
    },
}

/// A recovery that this master has begun: what it wrote down before it touched anything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Begun {
    /// The etcd cluster that is given up.
    pub lost: u64,
    /// This master's member id in it; 0 when its data was gone before.
    pub member: u64,
    /// The random number by which the new cluster differs from every other that could come out of the same data.
    pub nonce: Nonce,
    /// The snapshot to restore, if not the data of this master.
    pub snapshot: Option<Digest>,
    /// The stage that it has reached.
    pub stage: Stage,
}

impl Begun {
    /// Returns the new cluster's initial token; its etcd id hangs on it.
    pub fn token(&self, cluster: &ClusterId) -> String {
        Digest::of(format!("quorate recovery {cluster} {:016x} {}", self.lost, self.nonce).as_bytes()).to_string()
    }

    /// Returns name of the archive of the old data.
    pub fn archive(&self) -> String {
        format!("{:x}-{:x}", self.lost, self.member)
    }
}

/// The stage of a recovery on this master.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// The loss was affirmed. Data in the directory is the old one.
    Affirmed,
    /// The old data is in the archive. Data in the directory is the restored one.
    Aside,
}
