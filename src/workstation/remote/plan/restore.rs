//! The additions to a plan that restores a backup.

use super::{Folder, Step};
use crate::remote::cluster::Cluster;
use jiff::Timestamp;
use quorate_model::manifest::{EtcdPhase, Recovery};
use quorate_model::pki::history::History;
use quorate_model::pki::retired::{Facts, Fate};

fn order<'a>(folder: &Folder<'a>) -> Option<&'a Recovery> {
    match &folder.manifest.etcd {
        EtcdPhase::Recovery(order) if order.backup.is_some() => Some(order),
        _ => None,
    }
}

/// Adds what the backup and the folder know of the lost masters' certificates, so that the run revokes them.
pub(super) fn remember(history: &mut History, folder: &Folder<'_>, cluster: &Cluster, now: Timestamp) {
    history.0.extend(folder.backup.iter().flat_map(|backup| backup.history.0.iter().cloned()));
    if order(folder).is_some() && cluster.oldest().is_none() {
        history.add(folder.pki.ledger.iter().cloned());
    }
    history.limit_to(now);
}

/// Returns whether a restore may replace a lost CA. With another CA, a master could not see that its old peers run, so
/// all of them have to be blank.
pub(super) fn may_create_ca(folder: &Folder<'_>, cluster: &Cluster) -> bool {
    order(folder).is_some() && folder.pki.ca.is_none() && cluster.newest().is_none()
}

/// Returns the step that copies the backup, until its cluster runs.
pub(super) fn copy(folder: &Folder<'_>, cluster: &Cluster) -> Option<Step> {
    let order = order(folder).filter(|order| cluster.etcd_ids().iter().all(|id| *id == order.lost))?;
    cluster.hosts.iter().any(|host| host.master.name == order.from).then(|| Step::CopyBackup(vec![order.from.clone()]))
}

/// Adds the steps for new masters to those that follow the delivery.
pub(super) fn complete(mut steps: Vec<Step>, folder: &Folder<'_>, cluster: &Cluster, facts: &Facts<'_>) -> Vec<Step> {
    if order(folder).is_none() {
        return steps;
    }
    let retired = facts.masters(Fate::Revoke);
    steps.retain(|step| !matches!(step, Step::Revoke(_)));
    let has_keys = folder.backup.as_ref().is_some_and(|backup| backup.has_keys);
    steps.extend(
        (has_keys && folder.manifest.api.is_some() && !cluster.runs_kubeadm()).then_some(Step::RestoreKubernetes),
    );
    steps.extend((!retired.is_empty()).then(|| Step::Revoke(retired.into_iter().collect())));
    steps
}
