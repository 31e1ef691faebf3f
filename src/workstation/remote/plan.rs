//! Decides from the operator's folder and the masters' answers what `quorate apply --key` does.

pub mod ca;
pub mod destroy;
pub mod drift;
pub mod folder;
mod follow;
pub mod hosts;
pub mod keys;
pub mod listing;
pub mod origin;
pub mod packages;
pub mod poweroff;
pub mod recovery;
mod restore;
pub mod retire;
pub mod revoke;
pub mod signers;
pub mod site;
mod step;
pub mod trust;
pub mod wipe;
pub mod workers;

pub use step::Step;

use super::cluster::{Cluster, Host};
use folder::Pki;
use follow::{follow_ups, left_undone};
use jiff::Timestamp;
use keys::{CertificateSource, Keys, Supplies, is_unchanged};
use quorate_base::ident::NodeName;
use quorate_model::manifest::host::joined;
use quorate_model::manifest::{EtcdPhase, Manifest, Master};
use quorate_model::pki::history::{History, Record};
use quorate_model::pki::retired::Facts;
use quorate_model::pki::undone::PendingWork;
use recovery::discard;

/// The operator's folder.
#[derive(Debug)]
pub struct Folder<'a> {
    /// The manifest file.
    pub manifest: &'a Manifest,
    /// The signature file beside it.
    pub signature: Signature,
    /// The CA directory.
    pub pki: Pki,
    /// True if the run may sign and issue; false if it only delivers.
    pub has_key: bool,
    /// The longest lifetime of new certificates.
    pub days: Option<u16>,
    /// True if the operator brings a trust file that a master lacks.
    pub has_new_trust: bool,
    /// The backup that the manifest restores, if it is at hand.
    pub backup: Option<Backup>,
}

/// The parts of a decrypted backup that a plan needs.
#[derive(Debug, Clone, Default)]
pub struct Backup {
    /// The cluster's history at its time.
    pub history: History,
    /// True if Kubernetes' keys lie beside it.
    pub has_keys: bool,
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
    /// An API server would get a certificate that its clients do not trust.
    #[error(
        "the CA directory lacks the CA that the API servers' clients trust; copy apiserver-ca.crt and apiserver-ca.key into \
         it and run 'quorate pki issue', or to give all masters another one, run 'quorate pki issue --renew'"
    )]
    ServingCa,
    /// A machine that may be in other hands would get new keys.
    #[error(
        "{0} answers with a key that was revoked as stolen; if the machine is safe, run 'quorate pki issue --anew {0}' \
         and repeat this command, or else add '--skip {0}'"
    )]
    Stolen(NodeName),
    /// The change would stop the API.
    #[error(
        "the manifest removes or renumbers {0}, the only server that works; repair or replace the other server first"
    )]
    LastServer(NodeName),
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
    let mut both = [Manifest { generation, digest, issued_at, supersedes, ..one.clone() }, other.clone()];
    both.iter_mut().for_each(|manifest| manifest.settings.revoked.sort());
    both[0] == both[1]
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
    before.voters.iter().filter(|was| after.voters.iter().all(|master| master.identity != was.identity))
}

/// The whole of one run.
#[derive(Debug)]
pub struct Plan {
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// The source of each master's certificates.
    pub supplies: Supplies,
    /// The history that the masters get before the manifest.
    pub history: History,
    /// The work that the steps leave.
    pub undone: Vec<PendingWork>,
}

impl Plan {
    /// Returns the number of `step`, and the count of all.
    pub fn place_of(&self, step: &Step) -> (usize, usize) {
        (self.steps.iter().take_while(|it| *it != step).count() + 1, self.steps.len())
    }

    /// Adds the step that gives a master the trust files which the others have.
    pub fn catch_up_trust(&mut self) {
        if !self.steps.contains(&Step::Trust) {
            self.steps.insert(self.steps.iter().take_while(|step| step.is_signing()).count(), Step::Trust);
        }
    }

    /// Adds the steps for the masters' `packages`.
    pub fn add_packages(&mut self, packages: &hosts::Plan, opens_firewalls: bool) {
        let names = |jobs: &[hosts::Job]| jobs.iter().map(|job| job.target.master.name.clone()).collect::<Vec<_>>();
        let servers = packages.upgrades.iter().filter(|job| !job.target.facts.control_plane.is_empty());
        let servers = servers.map(|job| job.target.master.name.clone()).collect();
        let (installs, upgrades) = (names(&packages.installs), names(&packages.upgrades));
        let mut first =
            Vec::from_iter((opens_firewalls || !installs.is_empty()).then_some(Step::InstallPackages(installs)));
        first.extend(packages.control_plane.map(|_| Step::UpgradeKubernetes(servers)));
        if !upgrades.is_empty() && packages.upgrades_first {
            first.push(Step::UpgradePackages(upgrades));
        } else if !upgrades.is_empty() {
            let at = self.steps.iter().take_while(|step| **step != Step::Workers).count();
            self.steps.insert(at, Step::UpgradePackages(upgrades));
        }
        let at = self.steps.iter().take_while(|step| step.is_signing()).count();
        self.steps.splice(at..at, first);
    }
}

/// Plans a run.
pub fn plan(folder: &Folder<'_>, cluster: &Cluster, now: Timestamp) -> Result<Plan, Obstacle> {
    let (file, mut unseeded) = (folder.manifest, Vec::new());
    for host in &cluster.hosts {
        match &host.answer {
            Err(_) if folder.has_key && is_new(&host.master, file, cluster) => unseeded.push(host.master.name.clone()),
            Err(why) => return Err(Obstacle::Down(host.master.name.clone(), why.clone())),
            Ok(_) => {}
        }
    }
    if let Some(name) = follow::last_server(file, cluster) {
        return Err(Obstacle::LastServer(name.clone()));
    }
    let ca = cluster.ca(file).or(folder.pki.ca).or_else(|| folder.pki.bundles.values().next()?.set.node.ca);
    let mut creates_ca = folder.pki.ca.or(file.ca).is_none()
        && file.etcd == EtcdPhase::Genesis
        && folder.signature == Signature::Missing
        && cluster.newest().is_none();
    let mut history = folder.pki.history(file, cluster, now);
    restore::remember(&mut history, folder, cluster, now);
    let can_issue = folder.has_key && (creates_ca || (ca.is_some() && ca == folder.pki.ca));
    let keys = Keys { folder, cluster, history: &history, ca: ca.filter(|_| !creates_ca), can_issue, now };
    let mut supplies = keys.supplies()?;
    let mut lacking = supplied(&supplies, &[CertificateSource::NoCa]);
    lacking.retain(|name| folder.has_key && !is_unchanged(name, file, cluster));
    if !lacking.is_empty() {
        creates_ca = restore::may_create_ca(folder, cluster);
        if !creates_ca {
            return Err(Obstacle::NoCa(lacking));
        }
        supplies.values_mut().for_each(|supply| *supply = CertificateSource::NewKeys);
    }
    if !unseeded.is_empty() {
        // Seeds hold no keys. The masters get theirs over SSH, once all of them answer.
        supplies.values_mut().for_each(|supply| *supply = CertificateSource::Nothing);
    }
    let ca = ca.filter(|_| !creates_ca);
    let mut steps = Vec::from_iter(creates_ca.then_some(Step::CreateCa));
    steps.extend(preparation(folder, cluster, &supplies));
    let facts = Facts { history: &history, manifest: file, ca, usage: keys.usage_after(&supplies), now };
    let mut undone = Vec::new();
    if unseeded.is_empty() {
        steps.extend(follow::running_former(file, cluster).map(Step::Drain));
        steps.extend(restore::copy(folder, cluster));
        steps.extend(discard::pending_return(file, cluster).map(|order| Step::Fence(vec![order.from.clone()])));
        steps.push(Step::Deliver);
        let later = restore::complete(follow_ups(cluster, &facts), folder, cluster, &facts);
        let (taken, omitted) = follow::split(later, folder, cluster);
        steps.extend(taken);
        undone = left_undone(&steps, &omitted, &supplies, &facts);
        let mut manifests = cluster.in_force().map(|(_, found)| &found.manifest).chain([file]);
        history.0.extend(manifests.any(|it| !it.workers.is_empty()).then_some(Record::HadWorkers));
        let has_workers = history.0.contains(&Record::HadWorkers) && file.api.is_some() && file.migration.is_none();
        steps.extend(has_workers.then_some(Step::Workers));
    } else {
        steps.push(Step::Seed(unseeded));
    }
    Ok(Plan { steps, supplies, history, undone })
}

/// Returns the steps between the CA's creation and the delivery.
fn preparation(folder: &Folder<'_>, cluster: &Cluster, supplies: &Supplies) -> Vec<Step> {
    let mut steps = Vec::from_iter(source(folder, cluster).filter(|_| folder.has_key));
    // A file that is signed and in force nowhere is signed again, because its first key may not be trusted.
    steps.extend((folder.has_key && steps != [Step::Keep]).then_some(Step::Sign));
    steps.extend(folder.has_new_trust.then_some(Step::Trust));
    let names = |kinds: &[CertificateSource]| Some(supplied(supplies, kinds)).filter(|names| !names.is_empty());
    steps.extend(names(&[CertificateSource::NewKeys]).map(Step::NewKeys));
    steps.extend(names(&[CertificateSource::Reissue, CertificateSource::Certify]).map(Step::Issue));
    steps.extend(names(&[CertificateSource::Bundle]).map(Step::Install));
    let encrypted = cluster.hosts.iter().filter(|host| folder.has_key && host.recovery_key().is_some());
    let encrypted: Vec<_> = encrypted.map(|host| host.master.name.clone()).collect();
    steps.extend((!encrypted.is_empty()).then_some(Step::RecoveryKeys(encrypted)));
    steps
}

fn supplied(supplies: &Supplies, kinds: &[CertificateSource]) -> Vec<NodeName> {
    supplies.iter().filter(|(_, supply)| kinds.contains(supply)).map(|(name, _)| name.clone()).collect()
}

/// Returns whether a master that does not answer may be waiting for its seed.
fn is_new(master: &Master, manifest: &Manifest, cluster: &Cluster) -> bool {
    let is_forming = match &manifest.etcd {
        EtcdPhase::Genesis => cluster.etcd_ids().is_empty(),
        EtcdPhase::Recovery(order) => !order.discards_live_cluster(),
        // It was lost before the recovery.
        EtcdPhase::Formed { .. } => {
            manifest.follows.is_some() && cluster.statuses().any(|status| status.lacks_member(master.name.as_str()))
        }
    };
    is_forming || cluster.oldest().is_some_and(|before| before.voters.iter().all(|it| it.identity != master.identity))
}

/// Returns whether seeds with `manifest` may reach only masters that never had generation 1, and so refuse to form etcd.
pub fn may_skip_first_generation(manifest: &Manifest, cluster: &Cluster) -> bool {
    manifest.etcd == EtcdPhase::Genesis && manifest.generation.0 > 1 && cluster.newest().is_none()
}

/// Returns whether the master that restores a lost cluster can do so before the others have booted. A blank one cannot.
pub fn can_recover_alone(manifest: &Manifest, cluster: &Cluster) -> bool {
    let EtcdPhase::Recovery(order) = &manifest.etcd else { return false };
    knows_lost_cluster(&order.from, cluster)
}

/// Returns whether this master answers with a manifest from before the recovery.
pub fn knows_lost_cluster(name: &NodeName, cluster: &Cluster) -> bool {
    cluster
        .in_force()
        .any(|(host, found)| host.master.name == *name && !matches!(found.manifest.etcd, EtcdPhase::Recovery(_)))
}

/// Returns `Raise` or `Keep`, or nothing if the file is delivered as it is.
fn source(folder: &Folder<'_>, cluster: &Cluster) -> Option<Step> {
    let file = folder.manifest;
    let Some((_, newest)) = cluster.newest() else {
        // Masters that do not answer may have booted from a seed with the signed text. But blank ones need generation 1.
        return (folder.signature == Signature::Outdated && may_skip_first_generation(file, cluster))
            .then_some(Step::Raise);
    };
    if matches!(file.etcd, EtcdPhase::Formed { .. }) && discard::fence(cluster) >= Some(file.generation) {
        return Some(Step::Raise);
    }
    if file.generation > newest.manifest.generation {
        return (folder.signature != Signature::Current).then_some(Step::Raise);
    }
    let is_changed = !says_the_same(file, &newest.manifest) || cluster.is_forked() || folder.has_new_trust;
    Some(if is_changed { Step::Raise } else { Step::Keep })
}

#[cfg(test)]
mod tests;
