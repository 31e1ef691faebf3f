//! The record of the workers that are out of service, which limits how many are at once.
//!
//! It is one object in Kubernetes, changed only by its resource version, so all administrators count the same workers. A
//! claim lasts from before the cordon until after the uncordon. Its owner's lease only says who carries it on.

use crate::kubernetes::{Error, Result};
use crate::manifest::host::joined;
use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::Generation;
use quorate_base::version::ImageVersion;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The name of the ConfigMap in kube-system, and of its key.
pub const OBJECT: &str = "quorate-workers";
/// An owner renews its lease while it works, and a repeated command waits this long for an interrupted one.
const LEASE: SignedDuration = SignedDuration::from_secs(30);
/// A `reboot --all` that has made no progress for this long is not resumed.
const REBOOTS_LAST: SignedDuration = SignedDuration::from_hours(24);

/// The whole record.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Claims {
    /// The claims, by Node.
    pub out: BTreeMap<String, Claim>,
    /// The Nodes of an unfinished `reboot --all`, each with the boot that has to end.
    pub reboots: BTreeMap<String, String>,
    /// The time of that command's last progress.
    pub reboots_at: Option<Timestamp>,
}

/// One worker's time out of service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Claim {
    /// The run that carries it on, and the most workers that this run allows out.
    pub owner: String,
    pub limit: usize,
    /// The boot that has to end, and the image that has to run afterwards.
    pub boot: String,
    pub image: Option<ImageVersion>,
    /// True if only `quorate reboot` wants this reboot. Another command ends the claim without it.
    pub is_requested: bool,
    /// False for a Node that an administrator had cordoned.
    pub uncordons: bool,
    /// False for a Node that was not Ready before.
    pub awaits_ready: bool,
    pub since: Timestamp,
    pub lease_ends: Timestamp,
}

/// A change of the record.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Edit {
    /// Renew or take over the Node's claim. If it has none and `begins` is true, take `claim`. The `ignored` Nodes do not count.
    Take { node: String, claim: Claim, begins: bool, generation: Generation, ignored: Vec<String> },
    /// End the owner's claim.
    Release { node: String, owner: String, uncordons: bool },
    /// Begin a `reboot --all`, or with no Nodes, end it.
    Reboots(BTreeMap<String, String>),
}

impl Edit {
    /// Returns the Node that it concerns.
    pub fn node(&self) -> Option<&str> {
        match self {
            Self::Take { node, .. } | Self::Release { node, .. } => Some(node),
            Self::Reboots(_) => None,
        }
    }
}

/// The facts that the master reads for an edit.
#[derive(Debug, Clone, Copy)]
pub struct Facts<'a> {
    pub now: Timestamp,
    /// The generation in force.
    pub generation: Generation,
    /// The edit's Node, if it exists.
    pub node: Option<&'a super::node::WorkerNode>,
}

/// Refuses work that was planned from a manifest which is no longer in force.
pub fn check_generation(planned: Generation, in_force: Generation) -> Result {
    let why =
        || format!("another administrator has applied generation {in_force}; run 'quorate fetch', and repeat this");
    if planned < in_force { Err(Error::Refused(why())) } else { Ok(()) }
}

impl Claims {
    /// Forgets a `reboot --all` that was abandoned.
    pub fn expire(&mut self, now: Timestamp) {
        if self.reboots_at.is_some_and(|at| now.duration_since(at) > REBOOTS_LAST) {
            (self.reboots, self.reboots_at) = Default::default();
        }
    }

    /// Makes the `edit`. Returns true if its Node has to be uncordoned before the record is stored.
    ///
    /// # Errors
    /// Another run has the Node, too many are out, or the manifest has changed.
    pub fn edit(&mut self, edit: &Edit, facts: Facts<'_>) -> Result<bool> {
        match edit {
            Edit::Take { node, begins: false, .. } if !self.out.contains_key(node) => Ok(false),
            Edit::Take { node, claim, generation, ignored, .. } => {
                if self.out.get(node).is_none_or(|held| held.owner != claim.owner) {
                    check_generation(*generation, facts.generation)?;
                    self.admit(node, claim, ignored, facts.now)?;
                }
                let (uncordons, awaits_ready) = facts.node.map_or((false, false), |it| (!it.is_cordoned, it.is_ready));
                let new = Claim { uncordons, awaits_ready, since: facts.now, ..claim.clone() };
                let held = self.out.entry(node.clone()).or_insert(new);
                (held.owner, held.limit, held.lease_ends) = (claim.owner.clone(), claim.limit, facts.now + LEASE);
                Ok(false)
            }
            Edit::Release { node, owner, uncordons } => {
                let Some(held) = self.out.get(node) else { return Ok(false) };
                if held.owner != *owner {
                    return Err(Error::Waiting("another run has taken this worker over".into()));
                }
                if self.reboots.get(node) == Some(&held.boot) {
                    self.reboots_at = Some(facts.now);
                }
                Ok(self.out.remove(node).is_some_and(|held| held.uncordons) && *uncordons && facts.node.is_some())
            }
            Edit::Reboots(nodes) => {
                (self.reboots, self.reboots_at) = (nodes.clone(), (!nodes.is_empty()).then_some(facts.now));
                Ok(false)
            }
        }
    }

    fn admit(&self, node: &str, claim: &Claim, ignored: &[String], now: Timestamp) -> Result {
        // A lease from the future was written by a master with a wrong clock.
        let is_live = |held: &&Claim| now < held.lease_ends && held.lease_ends <= now + LEASE * 2;
        if let Some(held) = self.out.get(node) {
            let why = "another run has claimed this worker; if that was interrupted, this one takes over within 30 s";
            return if is_live(&held) { Err(Error::Waiting(why.into())) } else { Ok(()) };
        }
        let limit = self.out.values().filter(is_live).map(|held| held.limit).fold(claim.limit, usize::min);
        let out: Vec<_> = self.out.keys().filter(|other| !ignored.contains(other)).collect();
        if out.len() < limit {
            return Ok(());
        }
        Err(Error::Waiting(format!(
            "{} is out of service, and the limit is {limit}; if no command works on it, run 'quorate apply --key KEY'",
            joined(out, ", ")
        )))
    }
}
