//! The actions that a plan can contain for this host's member.
//!
//! It may use the folders `change`, `cluster` and `marker`.

pub mod aside;
mod care;
mod recovery;

pub use care::CareStep;
pub use recovery::RecoveryStep;

use super::change::Permit;
use super::marker::Marker;
use super::marker::round::Round;
use quorate_base::file::RenderedFile;
use quorate_base::ident::NodeName;
use quorate_system::systemd::UnitAction;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

/// One concrete step on this host's member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "do", rename_all = "camelCase")]
pub enum Action {
    /// Note that the masters of this first generation are those that may form the cluster.
    NoteFormers {
        /// Every master and its address.
        masters: BTreeMap<NodeName, IpAddr>,
    },
    /// Measure the disk under the data and the paths to the other masters.
    Measure,
    /// Take part in the first formation until this master is committed, or another cluster shows itself.
    FormCluster {
        /// All who have to agree.
        with: Vec<NodeName>,
    },
    /// Stay, and let stragglers learn of the commitment, until the member reads with quorum.
    AwaitFormation,
    /// Make a marker durable.
    WriteMarker {
        /// The marker.
        marker: Marker,
    },
    /// Write a file for the unit.
    Render {
        /// The file.
        file: RenderedFile,
    },
    /// Put a dead data directory aside.
    ArchiveData {
        /// Name of the archive inside the data directory: the same file system, so that it is one rename.
        name: String,
    },
    /// Take a snapshot of a running member whose files are gone, and tell the other masters.
    Rescue {
        /// The etcd cluster id.
        etcd: u64,
        /// This master's member id.
        member: u64,
    },
    /// Note in etcd and on this host that the cluster exists and this master belongs to it.
    RecordFormed {
        /// The etcd cluster id.
        etcd: u64,
        /// This master's member id.
        member: u64,
        /// The genesis it came from, for the record in etcd.
        round: Option<Round>,
    },
    /// A step of a signed recovery.
    Recovery(RecoveryStep),
    /// A step of care for this master's own member, or for a full database.
    Care(CareStep),
    /// Bring the unit up or down.
    Unit(UnitAction),
    /// Change the member list, as the rule permits it.
    #[serde(untagged)]
    Members(Permit),
}

impl Action {
    /// Returns whether it changes the cluster's member list.
    pub fn changes_members(&self) -> bool {
        matches!(self, Action::Members(_))
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::NoteFormers { masters } => {
                let masters: Vec<_> = masters.keys().map(NodeName::as_str).collect();
                write!(f, "record that {} bootstrap the etcd cluster", masters.join(", "))
            }
            Action::FormCluster { with } => {
                let with: Vec<_> = with.iter().map(NodeName::as_str).collect();
                write!(f, "form the etcd cluster together with {}", with.join(", "))
            }
            Action::Measure => f.write_str("measure disk latency and the round trips to the other masters"),
            Action::AwaitFormation => f.write_str("wait until the new etcd cluster has its quorum"),
            Action::WriteMarker { marker } => write!(f, "record that this master is {marker}"),
            Action::Render { file } => write!(f, "write '{}'", file.path.display()),
            Action::Rescue { member, .. } => write!(f, "take a snapshot, and report member {member:x} as unhealthy"),
            Action::Members(permit) => permit.fmt(f),
            Action::ArchiveData { name } => write!(f, "move the old data directory to 'archive/{name}'"),
            Action::RecordFormed { etcd, member, .. } => {
                write!(f, "record that etcd cluster {etcd:x} exists with this master as member {member:x}")
            }
            Action::Recovery(action) => action.fmt(f),
            Action::Care(action) => action.fmt(f),
            Action::Unit(action) => action.fmt(f),
        }
    }
}
