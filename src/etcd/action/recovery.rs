//! The steps that carry a lost cluster over into a new one, one at a time.

use crate::cluster::Edition;
use crate::marker::Begun;
use quorate_base::ident::{Digest, Generation};
use serde::{Deserialize, Serialize};
use std::fmt;

/// One step of a recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "recovery", rename_all = "camelCase")]
pub enum RecoveryStep {
    /// Make sure for a while that the cluster is lost, and note that its recovery has begun.
    Affirm {
        /// The etcd cluster.
        lost: u64,
        /// This master's member id in it.
        member: u64,
        /// The snapshot to restore, if not the data of this master.
        snapshot: Option<Digest>,
    },
    /// Note that the cluster which the manifest gives up has a quorum, so that the order is never carried out.
    Refute {
        /// That cluster.
        live: u64,
    },
    /// Note that a later cluster has replaced this master's, or that a later manifest keeps it after all.
    Replaced {
        /// This master's etcd cluster.
        cluster: u64,
        /// The manifest of its successor; none ends the note.
        by: Option<Edition>,
    },
    /// Let the cluster take writes again.
    Lift {
        /// The generation that fenced it.
        generation: Generation,
    },
    /// Take the data that a cancelled recovery has archived back into service.
    PutBack {
        /// The name of its archive.
        name: String,
    },
    /// Restore the data into a new directory, as the first member of a new cluster.
    Restore {
        /// The recovery that is restored.
        begun: Begun,
    },
    /// Note in the new cluster where it came from, and here that this master is its member.
    Record {
        /// The new etcd cluster id.
        etcd: u64,
        /// This master's member id in it.
        member: u64,
        /// The recovery that was restored.
        begun: Begun,
    },
}

impl fmt::Display for RecoveryStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecoveryStep::Affirm { lost, .. } => {
                write!(f, "affirm that etcd cluster {lost:x} is lost, and begin its recovery")
            }
            RecoveryStep::Refute { live } => write!(f, "record that etcd cluster {live:x} works and is not given up"),
            RecoveryStep::Replaced { cluster, by: Some(_) } => {
                write!(f, "record that etcd cluster {cluster:x} is replaced")
            }
            RecoveryStep::Replaced { cluster, by: None } => write!(f, "record that etcd cluster {cluster:x} goes on"),
            RecoveryStep::Lift { generation } => write!(f, "lift the fence of generation {generation}"),
            RecoveryStep::PutBack { name } => write!(f, "move 'archive/{name}' back to the data directory"),
            RecoveryStep::Restore { begun: Begun { snapshot: Some(snapshot), .. } } => {
                write!(f, "restore snapshot {} as a new etcd cluster", snapshot.short())
            }
            RecoveryStep::Restore { begun } => write!(f, "restore 'archive/{}' as a new etcd cluster", begun.archive()),
            RecoveryStep::Record { etcd, begun, .. } => {
                write!(f, "record that etcd cluster {etcd:x} replaces the lost cluster {:x}", begun.lost)
            }
        }
    }
}
