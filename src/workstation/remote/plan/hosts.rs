//! Decides which hosts `apply --packages` installs or upgrades, and in what order. It refuses all if one is unfit.

mod fitness;
mod versions;

use super::packages::{Kind, Package, choose, kubelet_on};
use crate::remote::facts::Facts;
use crate::remote::packages::UPGRADE_REASON;
use quorate_base::ident::NodeName;
use quorate_model::kubernetes::Node;
use quorate_model::kubernetes::version::Version;
use quorate_model::manifest::host::joined;
use quorate_model::manifest::succession;
use quorate_model::manifest::{EtcdPhase, Manifest, Master};
use quorate_model::protocol::{AGENT_PORT, CLIENT_PORT, PEER_PORT, Problem, Traffic};
use std::fmt;

/// A host's relation to the cluster, by its manifest in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// It has none of this cluster.
    Outside,
    /// It has one that does not list it.
    Former,
    Member,
}

/// One host of the manifest.
#[derive(Debug, Clone)]
pub struct Target {
    pub master: Master,
    pub facts: Facts,
    pub standing: Standing,
    pub holds_vip: bool,
}

impl Target {
    /// Returns whether quorate runs a member here, so that packages change only under the reboot lock.
    pub fn is_running(&self) -> bool {
        self.standing == Standing::Member
            && (self.facts.packages.contains_key("quorate-master") || self.facts.is_unmanaged())
    }

    /// Returns whether an interrupted upgrade has removed its etcd, and not yet installed the next.
    fn has_lost_etcd(&self) -> bool {
        let packages = &self.facts.packages;
        let has_package = packages.iter().any(|(name, it)| Kind::of(name) == Some(Kind::Etcd) && it.is_complete);
        self.facts.etcd.is_none() && packages.contains_key("quorate-master") && !has_package
    }

    fn is_upgrading_kubernetes(&self) -> bool {
        self.facts.has_unfinished_upgrade
            || self.facts.maintenance.as_deref() == Some(quorate_model::kubernetes::UPGRADE_REASON)
    }

    /// Returns whether an upgrade of its packages was interrupted.
    pub fn is_midway(&self) -> bool {
        self.facts.maintenance.as_deref() == Some(UPGRADE_REASON)
    }
}

/// The work on one host.
#[derive(Debug, Clone)]
pub struct Job {
    pub target: Target,
    /// The packages that it lacks.
    pub packages: Vec<Package>,
    /// It has or gets our Kubernetes package.
    pub has_kubernetes: bool,
}

impl Job {
    /// Returns its package of this kind, if it gets one.
    pub fn gets(&self, kind: Kind) -> Option<&Package> {
        self.packages.iter().find(|it| it.kind == kind)
    }

    /// Returns whether our etcd package of another series has to go.
    pub fn replaces_etcd(&self) -> bool {
        let mut installed = self.target.facts.packages.keys().filter(|name| Kind::of(name) == Some(Kind::Etcd));
        self.gets(Kind::Etcd).is_some_and(|new| installed.any(|name| *name != new.name))
    }

    /// Returns whether a node gets another minor version of kubelet, for which its pods have to leave.
    pub fn changes_kubelet_series(&self) -> bool {
        let (facts, next) =
            (&self.target.facts, self.gets(Kind::Kubernetes).and_then(|it| Version::within(it.upstream())));
        !facts.control_plane.is_empty()
            && kubelet_on(facts).zip(next).is_some_and(|(own, next)| own.minor != next.minor)
    }

    /// Returns whether the host, with the facts `after` its upgrade, runs the new programs.
    pub fn is_done(&self, after: &Facts) -> bool {
        let is_stale = |unit: &&str| after.stale.contains(*unit);
        self.packages.iter().all(|it| it.is_on(after)) && !self.restarts().iter().chain(&["quorate-etcd"]).any(is_stale)
    }

    /// Returns the units beside etcd that are restarted. A runtime or kubelet of the operator's own is left alone.
    pub fn restarts(&self) -> Vec<&'static str> {
        let is_due = |unit: &&str| self.gets(Kind::Kubernetes).is_some() || self.target.facts.stale.contains(*unit);
        ["containerd", "kubelet"].into_iter().filter(|unit| self.has_kubernetes && is_due(unit)).collect()
    }
}

impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let packages = joined(self.packages.iter().map(|it| format!("{} {}", it.name, it.upstream())), ", ");
        let name = &self.target.master.name;
        match (self.target.is_running(), self.packages.is_empty()) {
            (false, false) => write!(f, "install on {name}: {packages}"),
            (false, true) => write!(f, "turn quorate on, on {name}"),
            (true, false) => write!(f, "upgrade {name} under the reboot lock: {packages}"),
            (true, true) => write!(f, "finish the upgrade of {name} under the reboot lock"),
        }?;
        if self.target.is_running() {
            let drain = if self.changes_kubelet_series() { "drains its node, and " } else { "" };
            write!(f, "; that {drain}restarts {}", [&["etcd"], &self.restarts()[..]].concat().join(", "))?;
        }
        Ok(())
    }
}

/// The work on all hosts.
#[derive(Debug, Default)]
pub struct Plan {
    pub installs: Vec<Job>,
    /// In order: an interrupted one first, and the VIP's holder last.
    pub upgrades: Vec<Job>,
    /// The upgrades come before the delivery, because the manifest may need the new release. While a master is missing,
    /// they come after it, because no master gets the lock.
    pub upgrades_first: bool,
    /// The release to which the control plane is upgraded before the packages.
    pub control_plane: Option<Version>,
    /// The step that cannot be undone.
    pub risk: Option<String>,
    pub notes: Vec<String>,
    /// The masters whose upgrade waits for one that is skipped.
    pub waiting: Vec<NodeName>,
}

impl Plan {
    /// Returns the master that saves a snapshot before the risky step. A run that was interrupted has saved one.
    pub fn saves_snapshot(&self) -> Option<&Target> {
        let first = &self.upgrades.first()?.target;
        (self.risk.is_some() && !first.is_midway() && !first.has_lost_etcd()).then_some(first)
    }

    /// Returns the work that this run leaves.
    pub fn postponed(&self) -> Option<String> {
        let names = joined(&self.waiting, ", ");
        (!names.is_empty())
            .then(|| format!("the packages of {names} are not upgraded, because that needs every master"))
    }

    /// Returns the masters whose nodes are drained.
    pub fn drained(&self) -> impl Iterator<Item = &Master> {
        self.upgrades.iter().filter(|job| job.changes_kubelet_series()).map(|job| &job.target.master)
    }

    /// Returns the things that the operator has to accept.
    pub fn risks(&self) -> Vec<String> {
        let kubernetes = self.control_plane.map(|to| format!("Kubernetes goes to {to}, and cannot go back afterwards"));
        let drains = self.drained().next().map(|_| "a drain deletes the pods' 'emptyDir' data".into());
        [self.risk.clone(), kubernetes, drains].into_iter().flatten().collect()
    }

    /// Returns why the masters would refuse `manifest`, if hosts would be installed before they see it.
    pub fn objection(&self, in_force: Option<&Manifest>, manifest: &Manifest) -> Option<String> {
        let before = in_force.filter(|it| !self.installs.is_empty() && it.digest != manifest.digest)?;
        // Only a master can judge a change of phase, by its data.
        succession::judge(before, manifest).err().filter(|_| before.etcd == manifest.etcd).map(|why| why.to_string())
    }
}

/// Plans for the `targets`, which lack the masters that the operator skips.
///
/// # Errors
/// All reasons against it, each with its host and remedy.
pub fn plan(manifest: &Manifest, folder: &[Package], targets: &[Target]) -> Result<Plan, Vec<String>> {
    let (mut plan, mut refusals) = (Plan::default(), Vec::new());
    plan.upgrades_first = matches!(manifest.etcd, EtcdPhase::Formed { .. }) && targets.iter().all(Target::is_running);
    for target in targets {
        let name = &target.master.name;
        if target.facts.is_unmanaged() {
            plan.notes.push(format!("{name} is left as it is: its quorate does not come from a package"));
            continue;
        }
        let job = match job(manifest, folder, target, false) {
            Ok(job) => job,
            Err(why) => {
                refusals.push(format!("{name}: {why}"));
                continue;
            }
        };
        let is_whole = plan.upgrades_first && targets.len() == manifest.voters.len();
        let next = versions::next_control_plane(&job, targets).filter(|_| is_whole);
        plan.control_plane = plan.control_plane.or(next);
        let objections = [fitness::objections(manifest, &job), versions::objections(&job, targets, next)].concat();
        let is_due =
            !job.packages.is_empty() || !job.restarts().is_empty() || target.facts.stale.contains("quorate-etcd");
        if !target.is_running() {
            plan.installs.push(job);
        } else if !is_due && !target.is_midway() {
            continue;
        } else if targets.len() < manifest.voters.len() {
            plan.waiting.push(name.clone());
            continue;
        } else {
            plan.risk = plan.risk.or_else(|| versions::risk(&job));
            plan.upgrades.push(job);
        }
        refusals.extend(objections.iter().map(|why| format!("{name}: {why}")));
    }
    plan.upgrades.sort_by_key(|job| (!job.target.is_midway(), !job.target.has_lost_etcd(), job.target.holds_vip));
    if refusals.is_empty() { Ok(plan) } else { Err(refusals) }
}

/// Plans for one worker. `is_node` is true if the cluster has a Node at its address, whose own kubelet then stays.
///
/// # Errors
/// The reasons against it, each with its remedy.
pub fn for_worker(
    manifest: &Manifest,
    folder: &[Package],
    target: &Target,
    is_node: bool,
    servers: &[Version],
) -> Result<Job, String> {
    let job = job(manifest, folder, target, is_node)?;
    let objections = [fitness::of_worker(manifest, &job, is_node), versions::of_worker(&job, servers)].concat();
    if objections.is_empty() { Ok(job) } else { Err(objections.join("\n    ")) }
}

fn job(manifest: &Manifest, folder: &[Package], target: &Target, is_node: bool) -> Result<Job, String> {
    let facts = &target.facts;
    facts.format.ok_or("it needs systemd, and apt or dnf; install a supported distribution, or the BareOS image")?;
    let has_ours = facts.packages.contains_key("quorate-kubernetes");
    let keeps_own =
        (is_node || target.standing != Standing::Outside) && facts.programs.contains_key("kubelet") && !has_ours;
    let wants_kubernetes = manifest.api_of(&target.master).is_some() && !keeps_own;
    let mut packages = Vec::new();
    for kind in
        [Kind::Program, Kind::Master, Kind::Etcd].into_iter().chain(wants_kubernetes.then_some(Kind::Kubernetes))
    {
        packages.extend(choose(folder, kind, facts)?.filter(|it| !it.is_on(facts)).cloned());
    }
    let has_kubernetes = has_ours || packages.iter().any(|it| it.kind == Kind::Kubernetes);
    Ok(Job { target: target.clone(), packages, has_kubernetes })
}

/// Returns why the kubelet of the host's package is not known to work. Without a CNI plugin, no node is Ready.
pub fn unproven_kubelet(target: &Target, nodes: &[Node]) -> Option<String> {
    let (name, installed) = (&target.master.name, kubelet_on(&target.facts)?);
    let node = nodes.iter().find(|it| it.addresses.contains(&target.master.address) || it.name == name.as_str())?;
    let works = node.kubelet == Some(installed) && (node.is_ready || nodes.iter().all(|it| !it.is_ready));
    (!works)
        .then(|| format!("{name}  is not Ready with kubelet {installed} yet; 'journalctl -u kubelet' there says why"))
}

/// Returns those of preflight's `problems` that stand in the way of the new hosts.
pub fn blocking(manifest: &Manifest, targets: &[Target], mut problems: Vec<Problem>) -> Vec<Problem> {
    let runs = |address| targets.iter().any(|it| it.master.address == address && it.is_running());
    let is_client = |address| manifest.voters.iter().all(|it| it.address != address);
    // A site may keep its workstations away from the API on purpose.
    let bars_workstation =
        problems.iter().any(|it| matches!(*it, Problem::Blocked { to, from, .. } if runs(to) && is_client(from)));
    problems.retain(|problem| match *problem {
        Problem::Blocked { from, .. } if is_client(from) => !bars_workstation,
        Problem::Blocked { to, from, .. } if runs(to) && runs(from) => false,
        // quorate's own rules admit a new master with the manifest that lists it.
        Problem::Blocked { to, traffic: Traffic::Tcp(CLIENT_PORT | PEER_PORT | AGENT_PORT), .. } => {
            !(runs(to) && manifest.firewall.is_some())
        }
        Problem::Blocked { .. } | Problem::PortTaken(_) => true,
    });
    problems
}

#[cfg(test)]
mod tests;
