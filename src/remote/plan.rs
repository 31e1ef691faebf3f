//! Decides from the operator's folder and the masters' answers what `quorate apply --key` does.

pub mod ca;
pub mod recovery;

use super::cluster::{Cluster, Host};
use crate::ident::{Digest, NodeName};
use crate::kubernetes::state::ClosedBy;
use crate::manifest::host::joined;
use crate::manifest::{EtcdPhase, Manifest, Master, api};
use jiff::Timestamp;
use std::collections::BTreeSet;
use std::fmt;

/// The operator's folder.
#[derive(Debug)]
pub struct Folder<'a> {
    /// The manifest file.
    pub manifest: &'a Manifest,
    /// The signature file beside it.
    pub signature: Signature,
    /// The CA in the CA directory.
    pub ca: Option<Digest>,
    /// The masters whose bundles are missing, outdated or about to expire.
    pub unfit: Vec<NodeName>,
    /// The masters of valid certificates that the CA has replaced or that no listed master gets.
    pub superseded: BTreeSet<NodeName>,
    /// True if the operator brings a trust file that a master lacks.
    pub has_new_trust: bool,
}

/// The state of the signature file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signature {
    /// There is none.
    Missing,
    /// It is over other bytes.
    Outdated,
    /// It is over the manifest as it is.
    Current,
}

/// One step. Those after `Deliver` observe the cluster again, and may find nothing to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Create the CA of a new cluster, and pin it.
    CreateCa,
    /// Make the file the next generation.
    Raise,
    /// Go on with the manifest in force, from which the file differs in nothing that counts.
    Keep,
    /// Issue these masters' certificates.
    Issue(Vec<NodeName>),
    /// Sign the file.
    Sign,
    /// Deliver the trust file.
    Trust,
    /// Write the seeds of these masters, which do not answer yet, and stop.
    Seed(Vec<NodeName>),
    /// Deliver the manifest and the bundles, and wait.
    Deliver,
    /// Deliver a generation with the id of the new etcd cluster.
    Seal,
    /// Give Kubernetes the manifest's names, addresses and endpoint.
    Configure,
    /// Join these masters to Kubernetes.
    Join(Vec<NodeName>),
    /// Remove the Node objects of these former masters.
    RemoveNodes(Vec<NodeName>),
    /// Deliver a generation that revokes the certificates that no member uses.
    Revoke,
}

impl Step {
    /// Returns whether it works on Kubernetes. If such a step fails, the retired certificates are still revoked.
    pub fn is_kubernetes(&self) -> bool {
        matches!(self, Step::Configure | Step::Join(_) | Step::RemoveNodes(_))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::CreateCa => f.write_str("create the cluster CA"),
            Step::Raise => f.write_str("raise the generation"),
            Step::Keep => f.write_str("sign nothing: a master already has this manifest"),
            Step::Issue(names) => write!(f, "issue certificates to {}", joined(names, ", ")),
            Step::Sign => f.write_str("sign the manifest"),
            Step::Trust => f.write_str("deliver the trust file"),
            Step::Seed(names) => write!(f, "write a seed for {}", joined(names, ", ")),
            Step::Deliver => f.write_str("deliver the manifest and wait for the masters"),
            Step::Seal => f.write_str("seal the new etcd cluster"),
            Step::Configure => f.write_str("update Kubernetes' certificates, addresses and endpoint"),
            Step::Join(names) => write!(f, "join {} to Kubernetes", joined(names, ", ")),
            Step::RemoveNodes(names) => write!(f, "remove the Kubernetes node of {}", joined(names, ", ")),
            Step::Revoke => f.write_str("revoke retired certificates in a further generation"),
        }
    }
}

/// The reason why there is no plan.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// A master that the cluster knows does not answer.
    #[error("{1}. If it is down, add '--skip {0}'")]
    Down(NodeName, String),
    /// Masters need certificates, and the folder cannot issue them.
    #[error(
        "{} cannot get a certificate, because the CA directory lacks the cluster's CA; name the right one with --dir, or \
         if it is lost, see 'quorate help trust'",
        joined(.0, ", ")
    )]
    NoCa(Vec<NodeName>),
}

impl Obstacle {
    /// Fails with the first master that does not answer.
    pub fn first_down(cluster: &Cluster) -> Result<(), Self> {
        let answers = |host: &Host| match &host.answer {
            Ok(_) => Ok(()),
            Err(why) => Err(Self::Down(host.master.name.clone(), why.clone())),
        };
        cluster.hosts.iter().try_for_each(answers)
    }
}

/// Returns whether two manifests ask for the same, whatever their generation, date and comments.
pub fn says_the_same(one: &Manifest, other: &Manifest) -> bool {
    let Manifest { generation, digest, issued_at, supersedes, .. } = *other;
    Manifest { generation, digest, issued_at, supersedes, ..one.clone() } == *other
}

/// Returns whether `file` was not made from `in_force`, and so would undo a change.
///
/// An edited copy keeps the generation and date of its original, and the next generation gets a later date. So another
/// date under the same generation, or an earlier date under a higher one, marks a file of another origin.
pub fn is_behind(file: &Manifest, in_force: &Manifest, now: Timestamp) -> bool {
    let has_other_origin = match file.generation.cmp(&in_force.generation) {
        std::cmp::Ordering::Less => true,
        std::cmp::Ordering::Equal => file.issued_at != in_force.issued_at,
        std::cmp::Ordering::Greater => file.issued_at < in_force.issued_at && in_force.issued_at <= now,
    };
    has_other_origin && !says_the_same(file, in_force)
}

/// Returns the masters whose hosts are no masters after the change. A renamed or renumbered master keeps its identity.
pub fn removed<'a>(before: &'a Manifest, after: &Manifest) -> impl Iterator<Item = &'a Master> {
    before.masters.iter().filter(|was| after.masters.iter().all(|master| master.identity != was.identity))
}

/// Returns the steps, in order.
pub fn plan(folder: &Folder<'_>, cluster: &Cluster) -> Result<Vec<Step>, Obstacle> {
    let mut unseeded = Vec::new();
    for host in &cluster.hosts {
        match &host.answer {
            Err(_) if is_new(&host.master, folder.manifest, cluster) => unseeded.push(host.master.name.clone()),
            Err(why) => return Err(Obstacle::Down(host.master.name.clone(), why.clone())),
            Ok(_) => {}
        }
    }
    let creates_ca = folder.ca.or(folder.manifest.ca).is_none()
        && folder.manifest.etcd == EtcdPhase::Genesis
        && folder.signature == Signature::Missing
        && cluster.newest().is_none();
    let issued = if creates_ca { folder.unfit.clone() } else { issued(folder, cluster)? };
    let source = source(folder, cluster);
    // A file that is signed and in force nowhere is signed again, because its first key may not be trusted.
    let signs = source != Some(Step::Keep);
    let mut steps = Vec::new();
    steps.extend(creates_ca.then_some(Step::CreateCa));
    steps.extend(source);
    steps.extend((!issued.is_empty()).then(|| Step::Issue(issued.clone())));
    steps.extend(signs.then_some(Step::Sign));
    steps.extend(folder.has_new_trust.then_some(Step::Trust));
    if unseeded.is_empty() {
        steps.push(Step::Deliver);
        steps.extend(follow_ups(folder, cluster, &issued));
    } else {
        steps.push(Step::Seed(unseeded));
    }
    Ok(steps)
}

/// Returns whether a master that does not answer may be waiting for its seed.
fn is_new(master: &Master, manifest: &Manifest, cluster: &Cluster) -> bool {
    let is_forming = match manifest.etcd {
        EtcdPhase::Genesis => cluster.etcd_ids().is_empty(),
        EtcdPhase::Recovery(_) => true,
        EtcdPhase::Formed { .. } => false,
    };
    is_forming || cluster.oldest().is_some_and(|before| before.masters.iter().all(|it| it.identity != master.identity))
}

/// Returns whether seeds with `manifest` may reach only masters that never had generation 1, and so refuse to form etcd.
pub fn may_skip_first_generation(manifest: &Manifest, cluster: &Cluster) -> bool {
    manifest.etcd == EtcdPhase::Genesis && manifest.generation.0 > 1 && cluster.newest().is_none()
}

/// Returns `Raise` or `Keep`, or nothing if the file is delivered as it is.
fn source(folder: &Folder<'_>, cluster: &Cluster) -> Option<Step> {
    let file = folder.manifest;
    let Some((_, newest)) = cluster.newest() else {
        // Masters that do not answer may have booted from a seed with the signed text.
        return (folder.signature == Signature::Outdated && file.etcd == EtcdPhase::Genesis).then_some(Step::Raise);
    };
    if file.generation > newest.manifest.generation {
        return (folder.signature != Signature::Current).then_some(Step::Raise);
    }
    let is_changed = !says_the_same(file, &newest.manifest) || cluster.is_forked() || folder.has_new_trust;
    Some(if is_changed { Step::Raise } else { Step::Keep })
}

/// Returns the masters that get certificates. A folder without the cluster's CA can still make other changes.
fn issued(folder: &Folder<'_>, cluster: &Cluster) -> Result<Vec<NodeName>, Obstacle> {
    let file = folder.manifest;
    if folder.ca.is_some() && file.ca.is_none_or(|pinned| Some(pinned) == folder.ca) {
        return Ok(folder.unfit.clone());
    }
    let keeps_own = |name: &NodeName| {
        cluster.oldest().is_some_and(|before| {
            let seat = |manifest: &Manifest| manifest.master(name).map(|it| (it.address, it.identity.clone()));
            seat(before) == seat(file) && before.vip.addresses == file.vip.addresses && before.ca == file.ca
        })
    };
    let lacking: Vec<_> = folder.unfit.iter().filter(|name| !keeps_own(name)).cloned().collect();
    if lacking.is_empty() { Ok(lacking) } else { Err(Obstacle::NoCa(lacking)) }
}

fn follow_ups(folder: &Folder<'_>, cluster: &Cluster, issued: &[NodeName]) -> Vec<Step> {
    let (file, mut steps) = (folder.manifest, Vec::new());
    if file.migration.is_some() {
        return steps;
    }
    steps.extend((!matches!(file.etcd, EtcdPhase::Formed { .. })).then_some(Step::Seal));
    // The rest needs every master's answer, and after a recovery the API servers have to restart first.
    let can_go_on = cluster.hosts.len() == file.masters.len() && !matches!(file.etcd, EtcdPhase::Recovery(_));
    let Some(before) = cluster.oldest().filter(|_| can_go_on) else { return steps };
    if cluster.runs_kubeadm() && file.api.is_some() {
        // A joining master uses the new endpoint.
        steps.extend(needs_configure(before, file, cluster).then_some(Step::Configure));
        let joiners = cluster.hosts.iter().filter(|host| lacks_control_plane(host));
        let joiners: Vec<_> = joiners.map(|host| host.master.name.clone()).collect();
        steps.extend((!joiners.is_empty()).then_some(Step::Join(joiners)));
        let known = before.masters.iter().map(|master| &master.name).chain(&folder.superseded);
        let former: BTreeSet<_> = known.filter(|name| file.master(name).is_none()).cloned().collect();
        steps.extend((!former.is_empty()).then(|| Step::RemoveNodes(former.into_iter().collect())));
    }
    let drops_master = folder.ca.is_some() && before.masters.iter().any(|was| file.master(&was.name).is_none());
    let may_replace_keys = issued.iter().any(|name| before.master(name).is_some());
    steps.extend((drops_master || may_replace_keys || !folder.superseded.is_empty()).then_some(Step::Revoke));
    steps
}

/// Masters of 0.4.0 neither report drift nor know the step.
fn needs_configure(before: &Manifest, file: &Manifest, cluster: &Cluster) -> bool {
    let planes = cluster.hosts.iter().filter_map(|host| host.status()?.kubernetes.as_ref());
    let drift: Option<Vec<_>> = planes.map(|plane| plane.drift.as_ref()).collect();
    drift.is_some_and(|all| {
        api::moves(before, file) || all.into_iter().flatten().any(|it| it.closed_by == ClosedBy::Apply)
    })
}

/// Releases before 0.4.0 do not say whether they have a control plane.
fn lacks_control_plane(host: &Host) -> bool {
    match host.status() {
        Some(status) => match &status.kubernetes {
            Some(control_plane) => control_plane.unfinished.iter().any(|work| work == "join"),
            None => status.version.is_some(),
        },
        None => host.answer.as_ref().is_ok_and(|answer| answer.in_force.is_none()),
    }
}

#[cfg(test)]
mod tests;
