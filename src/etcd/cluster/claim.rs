//! The claim: which master is at work on its own member ([`crate::upkeep`]), as the cluster remembers it.

use crate::Desired;
use quorate_base::ident::NodeName;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The work for which a member is away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Work {
    /// It is started again with other settings.
    Restart,
    /// Its database is written anew.
    Defragment,
    /// Its host shuts down while the reboot lock is taken.
    Shutdown,
    /// Its host renews Kubernetes' certificates while the reboot lock is taken.
    Renewal,
}

impl Work {
    /// Returns whether the claim stands in for the reboot lock. Such a claim has a lease.
    pub fn is_beside_lock(self) -> bool {
        matches!(self, Self::Shutdown | Self::Renewal)
    }
}

/// The claim of a master that works on its own member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Claim {
    /// The master.
    pub holder: NodeName,
    /// The work that it does.
    pub work: Work,
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.work {
            Work::Restart => write!(f, "{} restarts its member with other settings", self.holder),
            Work::Shutdown => write!(f, "{} is rebooting", self.holder),
            Work::Renewal => write!(f, "{} renews Kubernetes' certificates", self.holder),
            Work::Defragment => write!(f, "{} defragments its member", self.holder),
        }
    }
}

/// The state of the claim's key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Claimed {
    /// Nothing.
    #[default]
    Free,
    /// That master is at work.
    By(Claim),
    /// Something that this version does not understand: a master is at work, and it is not known which.
    Unreadable {
        /// The error, as text.
        why: String,
    },
}

impl Claimed {
    /// Returns what `value` says; none when there is no such key.
    pub fn read(value: Option<&[u8]>) -> Self {
        match value.map(quorate_base::record::read) {
            None => Claimed::Free,
            Some(Ok(claim)) => Claimed::By(claim),
            Some(Err(error)) => Claimed::Unreadable { why: error.to_string() },
        }
    }

    /// Returns the claim of `me`.
    pub fn of(&self, me: &NodeName) -> Option<&Claim> {
        match self {
            Claimed::By(claim) if claim.holder == *me => Some(claim),
            _ => None,
        }
    }

    /// Returns the work of another master that `desired.me` has to wait for. A former master's claim is void.
    pub fn in_the_way(&self, desired: &Desired) -> Option<String> {
        match self {
            Claimed::By(claim) if desired.peers().any(|(name, _)| *name == claim.holder) => Some(claim.to_string()),
            Claimed::Free | Claimed::By(_) => None,
            Claimed::Unreadable { why } => Some(format!("this version cannot read '/quorate/care' in etcd: {why}")),
        }
    }
}
