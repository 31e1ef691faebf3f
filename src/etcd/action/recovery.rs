//! The steps that carry a lost cluster over into a new one, one at a time.

use crate::marker::Begun;
use quorate_base::ident::Digest;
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
