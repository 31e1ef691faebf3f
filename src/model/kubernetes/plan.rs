//! Decides from the masters' surveys what is done on which of them, and in what order.

use super::version::Version;
use super::{Error, Node, Result, Survey, Work};
use quorate_base::ident::NodeName;

/// The first kubeadm that can run the checks of an upgrade alone.
pub const OLDEST: Version = Version { minor: 32, patch: 0 };

fn refuse<T>(why: impl Into<String>) -> Result<T> {
    Err(Error::Refused(why.into()))
}

/// Returns whether a master's set-up has ended, given whether it has static pods.
pub fn is_member(has_pods: bool, unfinished: &[Work]) -> bool {
    has_pods && unfinished.iter().all(|work| matches!(work, Work::Renew | Work::Upgrade | Work::Configure))
}

impl Survey {
    /// Returns whether the upgrade to `to` was interrupted here, so that its backup and checks still count.
    pub fn resumes(&self, to: Version) -> bool {
        self.upgrading_to == Some(to)
    }

    /// Returns whether its set-up has ended.
    pub fn is_member(&self) -> bool {
        is_member(self.control_plane.is_some(), &self.unfinished)
    }
}

/// The plan of `up`.
#[derive(Debug)]
pub struct Up<'a> {
    /// The master from which the others get the keys.
    pub first: &'a Survey,
    /// Its own work, if no master runs Kubernetes yet.
    pub start: Option<Work>,
    /// The cluster's version.
    pub version: Version,
    /// The masters that join.
    pub joiners: Vec<&'a Survey>,
}

/// Plans `up`; `has_keys` is true with the keys from a backup.
///
/// # Errors
/// It could create a second cluster or break the version skew.
pub fn up(masters: &[Survey], has_keys: bool) -> Result<Up<'_>> {
    let has_begun = |master: &Survey| master.unfinished.iter().any(|work| matches!(work, Work::Init | Work::Restore));
    let rank = |it: &&Survey| (!it.is_member(), !has_begun(it), it.unhealthy.is_some(), !it.holds_vip);
    let Some(first) = masters.iter().min_by_key(rank) else { return refuse("the manifest has no masters") };
    let start = match (masters.iter().any(|master| master.etcd_has_cluster), has_keys) {
        _ if first.is_member() => None,
        (true, true) => Some(Work::Restore),
        (false, true) => {
            return refuse("etcd holds no Kubernetes cluster; restore etcd first ('quorate help recovery')");
        }
        (true, false) if !first.unfinished.contains(&Work::Init) => {
            return refuse(
                "etcd holds a Kubernetes cluster, but no master has kubeadm's control plane; to restore it, add \
                 '--keys kubernetes-keys.json', which 'quorate backup decrypt' writes",
            );
        }
        (_, false) => Some(Work::Init),
    };
    if let Some(other) = masters.iter().find(|master| master.ca.is_some() && master.ca != first.ca) {
        let (one, other) = (&first.name, &other.name);
        return refuse(format!(
            "{one} and {other} differ in /etc/kubernetes/pki/ca.crt; save /etc/kubernetes of both, then start the one that \
             belongs to another cluster afresh ('quorate help recovery')"
        ));
    }
    let version = first.control_plane.filter(|_| start.is_none()).unwrap_or(first.kubeadm);
    if version < OLDEST {
        return refuse(format!("{} has Kubernetes {version}; install {OLDEST} or newer", first.name));
    }
    let new = || masters.iter().filter(|master| !master.is_member());
    if let Some(Survey { name, kubeadm, kubelet, .. }) =
        new().find(|master| master.kubeadm.minor != version.minor || !version.supports(master.kubelet))
    {
        return refuse(format!(
            "{name} has kubeadm {kubeadm} and kubelet {kubelet}, and the cluster needs {version}; install that there"
        ));
    }
    Ok(Up { first, start, version, joiners: new().filter(|master| master.name != first.name).collect() })
}

/// Orders the members for `work`: an interrupted one, which holds the lock, then unhealthy ones, and the VIP's holder last.
///
/// # Errors
/// There are none.
pub fn order(masters: &[Survey], work: Work) -> Result<Vec<&Survey>> {
    // Certificates expire whether or not the set-up has ended.
    let takes_part = |master: &&Survey| master.is_member() || (work == Work::Renew && master.control_plane.is_some());
    let mut members: Vec<_> = masters.iter().filter(takes_part).collect();
    members.sort_by_key(|master| (!master.unfinished.contains(&work), master.unhealthy.is_none(), master.holds_vip));
    if members.is_empty() {
        return refuse("no master has kubeadm's control plane; run 'quorate kubernetes up'");
    }
    Ok(members)
}

/// Returns the masters of a `configure`, in order.
///
/// # Errors
/// One of them is in the middle of other work, or older than quorate supports.
pub fn configure(masters: &[Survey]) -> Result<Vec<&Survey>> {
    let members = order(masters, Work::Configure)?;
    for Survey { name, unfinished, control_plane, .. } in members.iter().copied() {
        if let Some(work) = unfinished.iter().find(|work| **work != Work::Configure) {
            return refuse(format!("{name} has not finished 'quorate kubernetes {work}'; repeat that first"));
        }
        if let Some(version) = control_plane.filter(|version| *version < OLDEST) {
            return refuse(format!("{name} runs {version}; upgrade it to {OLDEST} or newer with kubeadm first"));
        }
    }
    Ok(members)
}

/// Refuses new settings while an API server runs on a master whose set-up has not ended, and so would not get them.
pub fn all_joined(masters: &[Survey]) -> Result<()> {
    match masters.iter().find(|master| master.control_plane.is_some() && !master.is_member()) {
        Some(Survey { name, .. }) => refuse(format!(
            "{name} has not finished joining, and its API server would keep the old settings; run 'quorate kubernetes up' first"
        )),
        None => Ok(()),
    }
}

/// Returns the masters that an upgrade has yet to do, in order.
///
/// # Errors
/// It would break the version skew, or a master that it has not touched is unhealthy.
pub fn upgrade<'a>(masters: &'a [Survey], nodes: &[Node], to: Version) -> Result<Vec<&'a Survey>> {
    if to < OLDEST {
        return refuse(format!("quorate upgrades to {OLDEST} or newer; use kubeadm itself for {to}"));
    }
    let is_interrupted = |master: &Survey| master.unfinished.contains(&Work::Upgrade);
    for master @ Survey { name, .. } in masters {
        let Some(runs) = master.control_plane.filter(|_| master.is_member()) else {
            return refuse(format!("{name} has not joined; run 'quorate kubernetes up' first"));
        };
        if master.unfinished.contains(&Work::Configure) {
            return refuse(format!("{name} has an unfinished change; run 'quorate kubernetes configure' first"));
        }
        if runs > to {
            return refuse(format!("{name} runs {runs}, and Kubernetes cannot be downgraded; name {runs} or newer"));
        }
        if to.minor - runs.minor > 1 {
            return refuse(format!("{name} runs {runs}; upgrade to a release of v1.{} first", runs.minor + 1));
        }
        if let Some(why) = master.unhealthy.as_ref().filter(|_| !is_interrupted(master)) {
            return refuse(format!("{name} is not healthy: {why}; see 'quorate status --on {name}'"));
        }
    }
    if let Some(Node { name, kubelet, .. }) = nodes.iter().find(|it| !it.kubelet.is_some_and(|it| to.supports(it))) {
        let kubelet = kubelet.map_or_else(|| "of unknown version".into(), |version| version.to_string());
        return refuse(format!("{to} does not support the kubelet {kubelet} on {name}; upgrade or delete that node"));
    }
    let mut left = order(masters, Work::Upgrade)?;
    left.retain(|master| master.control_plane != Some(to) || is_interrupted(master));
    Ok(left)
}

/// One step of an upgrade.
#[derive(Debug)]
pub enum UpgradeStep {
    /// Run the checks and pull the images, on all of these at once.
    Prepare(Vec<NodeName>),
    /// Take a backup.
    Backup(NodeName),
    /// Replace the control plane; with true, as the first master.
    Replace(NodeName, bool),
}

/// Returns the steps for the masters that are `left` of `count`. An interrupted one is finished alone: kubeadm's checks on
/// the others fail while it is not Ready.
pub fn upgrade_steps(left: &[&Survey], count: usize, to: Version) -> Vec<UpgradeStep> {
    let (mut is_first, mut needs_backup) = (left.len() == count, !left.iter().any(|master| master.resumes(to)));
    let mut steps = Vec::new();
    for batch in left.chunk_by(|master, _| !master.resumes(to)) {
        steps.push(UpgradeStep::Prepare(batch.iter().map(|master| master.name.clone()).collect()));
        steps.extend(std::mem::take(&mut needs_backup).then(|| UpgradeStep::Backup(batch[0].name.clone())));
        steps.extend(
            batch.iter().map(|master| UpgradeStep::Replace(master.name.clone(), std::mem::take(&mut is_first))),
        );
    }
    steps
}

/// Decides whether a master is drained before it boots an image with the kubelet `next`, which may be unknown.
///
/// # Errors
/// One of the API `servers` does not support that kubelet.
pub fn drains(running: Version, next: Option<Version>, servers: &[Version]) -> Result<bool> {
    let Some(next) = next else { return Ok(true) };
    match servers.iter().find(|server| !server.supports(next)) {
        Some(server) => refuse(format!("the image has kubelet {next}, which the API server {server} does not support")),
        None => Ok(next.minor != running.minor),
    }
}
