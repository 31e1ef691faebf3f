//! The steps after a delivery, and the work that remains when some of them cannot be taken.

use super::keys::{Supplies, Supply};
use super::{Folder, Step, supplied};
use crate::kubernetes::state::ClosedBy;
use crate::manifest::{EtcdPhase, Manifest, api};
use crate::pki::retired::{Facts, Fate};
use crate::pki::undone::Undone;
use crate::quorum::quorum;
use crate::remote::cluster::{Cluster, Host};

/// Returns the steps that the change needs.
pub(super) fn follow_ups(cluster: &Cluster, facts: &Facts<'_>) -> Vec<Step> {
    let (file, mut steps) = (facts.manifest, Vec::new());
    if file.migration.is_some() {
        return steps;
    }
    steps.extend((!matches!(file.etcd, EtcdPhase::Formed { .. })).then_some(Step::Seal));
    let Some(before) = cluster.oldest() else { return steps };
    let retired = facts.masters(Fate::Revoke);
    if cluster.runs_kubeadm() && file.api.is_some() {
        // A joining master uses the new endpoint.
        steps.extend(needs_configure(before, file, cluster).then_some(Step::Configure));
        let joiners = cluster.hosts.iter().filter(|host| lacks_control_plane(host));
        let joiners: Vec<_> = joiners.map(|host| host.master.name.clone()).collect();
        steps.extend((!joiners.is_empty()).then_some(Step::Join(joiners)));
        let mut former = retired.clone();
        former.extend(facts.history.left_nodes(file).map(|(name, _)| name.clone()));
        former.retain(|name| file.master(name).is_none());
        steps.extend((!former.is_empty()).then(|| Step::RemoveNodes(former.into_iter().collect())));
    }
    steps.extend((!retired.is_empty()).then(|| Step::Revoke(retired.into_iter().collect())));
    steps
}

/// Returns whether this run can take a step of [`follow_ups`].
pub(super) fn can_take(step: &Step, folder: &Folder<'_>, cluster: &Cluster) -> bool {
    let masters = folder.manifest.masters.len();
    match step {
        _ if !folder.has_key => false,
        Step::Seal => true,
        // The API servers have to restart first.
        _ if matches!(folder.manifest.etcd, EtcdPhase::Recovery(_)) => false,
        Step::Revoke(_) => cluster.hosts.len() >= quorum(masters),
        _ => cluster.hosts.len() == masters,
    }
}

pub(super) fn left_undone(taken: &[Step], omitted: &[Step], supplies: &Supplies, facts: &Facts<'_>) -> Vec<Undone> {
    let skipped = facts.manifest.masters.iter().filter(|master| !supplies.contains_key(&master.name));
    let mut undone: Vec<_> = skipped.map(|master| Undone::Skipped(master.name.clone())).collect();
    undone.extend(supplied(supplies, &[Supply::NoCa]).into_iter().map(Undone::Certificates));
    undone.extend(supplied(supplies, &[Supply::Enrol]).into_iter().map(Undone::Enrolment));
    let omitted = omitted.iter().filter(|step| matches!(step, Step::Configure | Step::Join(_)));
    undone.extend(omitted.map(|step| Undone::Step(step.to_string())));
    let is_planned = |work: &Undone| {
        taken.iter().any(|step| {
            matches!((work, step), (Undone::Revocation(_), Step::Revoke(_)) | (Undone::Node(_), Step::RemoveNodes(_)))
        })
    };
    undone.extend(Undone::all(facts).into_iter().filter(|work| !is_planned(work)));
    undone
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
