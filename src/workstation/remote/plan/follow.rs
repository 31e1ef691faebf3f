//! The steps after a delivery, and the work that remains when some of them cannot be taken.

use super::keys::{CertificateSource, Supplies};
use super::{Folder, Step, supplied};
use crate::remote::cluster::{Cluster, Host};
use crate::remote::status::Summary;
use quorate_base::ident::NodeName;
use quorate_model::kubernetes::RESTART;
use quorate_model::kubernetes::state::ClosedBy;
use quorate_model::manifest::{EtcdPhase, Manifest, Master, api};
use quorate_model::pki::retired::{Facts, Fate};
use quorate_model::pki::undone::PendingWork;
use quorate_model::quorum::quorum;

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
        steps.extend(running_former(file, cluster).map(Step::StopNodes));
        steps.extend(on_lost_cluster(file, cluster).map(Step::Restart));
        // A joining master uses the new endpoint.
        steps.extend(needs_configure(before, file, cluster).then_some(Step::Configure));
        steps.extend(names(cluster.servers().filter(|host| lacks_control_plane(host))).map(Step::Join));
        let mut former = retired.clone();
        former.extend(facts.history.left_nodes(file).map(|(name, _)| name.clone()));
        former.retain(|name| file.master(name).is_none());
        steps.extend((!former.is_empty()).then(|| Step::RemoveNodes(former.into_iter().collect())));
    }
    steps.extend((!retired.is_empty()).then(|| Step::Revoke(retired.into_iter().collect())));
    steps
}

/// Returns the masters that `file` removes while they run Kubernetes. Without a quorum, no pod can be evicted.
pub(super) fn running_former(file: &Manifest, cluster: &Cluster) -> Option<Vec<NodeName>> {
    let is_managed = file.api.is_some() && file.migration.is_none() && !matches!(file.etcd, EtcdPhase::Recovery(_));
    names(cluster.former.iter().filter(|host| is_managed && has_control_plane(host)))
}

/// Returns a working server that `file` removes or renumbers, if the arbiter's cluster has no other that is known to work.
pub(super) fn last_server<'a>(file: &Manifest, cluster: &'a Cluster) -> Option<&'a NodeName> {
    file.arbiter().or(cluster.oldest()?.arbiter()).filter(|_| !matches!(file.etcd, EtcdPhase::Recovery(_)))?;
    // A server that is skipped, or has no SSH, may still serve the API. Its peers' view counts then.
    let works = |master: &Master, by_peer: fn(&Summary, &str) -> bool| {
        let host = cluster.hosts.iter().chain(&cluster.former).find(|host| host.master.identity == master.identity);
        let by_peers = || cluster.statuses().any(|status| by_peer(status, master.name.as_str()));
        master.server().is_some() && host.and_then(Host::status).map_or_else(by_peers, Summary::passes_probes)
    };
    let stays = |was: &Master| file.voters.iter().any(|it| it.identity == was.identity && it.address == was.address);
    let before = &cluster.oldest()?.voters;
    let leaving =
        before.iter().find(|it| !stays(it) && (works(it, Summary::vouches_for) || works(it, Summary::sees_serving)))?;
    let mut others = file.voters.iter().filter(|it| it.name != leaving.name && it.identity != leaving.identity);
    (!others.any(|it| works(it, Summary::vouches_for))).then_some(&leaving.name)
}

/// Returns the control planes that have run on the cluster which `file` gives up. The VIP's holder comes last, so
/// that the VIP moves only to a restarted one.
fn on_lost_cluster(file: &Manifest, cluster: &Cluster) -> Option<Vec<NodeName>> {
    let is_lost = |had: &Manifest| match &file.etcd {
        EtcdPhase::Recovery(_) => true,
        phase => file.follows.is_some() && had.etcd != *phase,
    };
    let is_owed = |host: &Host| {
        host.status()
            .and_then(|it| it.kubernetes.as_ref())
            .is_some_and(|it| it.unfinished.iter().any(|it| it == RESTART))
    };
    let stale = cluster
        .in_force()
        .filter(|(host, found)| is_owed(host) || (is_lost(&found.manifest) && has_control_plane(host)));
    let mut stale: Vec<_> = stale.map(|(host, _)| host).filter(|host| !lacks_control_plane(host)).collect();
    stale.sort_by_key(|host| match &file.etcd {
        EtcdPhase::Recovery(order) => order.from == host.master.name,
        _ => host.status().is_some_and(|status| status.sees_serving(host.master.name.as_str())),
    });
    names(stale.into_iter())
}

fn has_control_plane(host: &Host) -> bool {
    host.status().is_some_and(|status| status.kubernetes.is_some())
}

fn names<'a>(hosts: impl Iterator<Item = &'a Host>) -> Option<Vec<NodeName>> {
    Some(hosts.map(|host| host.master.name.clone()).collect::<Vec<_>>()).filter(|names| !names.is_empty())
}

/// Splits the steps of [`follow_ups`] into those that this run takes and those that it leaves.
pub(super) fn split(steps: Vec<Step>, folder: &Folder<'_>, cluster: &Cluster) -> (Vec<Step>, Vec<Step>) {
    let masters = folder.manifest.voters.len();
    // A skipped master would return without the new names. That is worth it only if the API is broken already.
    let mut drift = cluster.statuses().flat_map(|status| &status.kubernetes).flat_map(|plane| &plane.drift);
    let is_broken = drift.any(|it| it.is_harmful && it.closed_by == ClosedBy::Apply);
    let can_configure = cluster.hosts.len() == masters || is_broken || !steps.contains(&Step::Configure);
    steps.into_iter().partition(|step| match step {
        Step::StopNodes(_) | Step::Restart(_) => true,
        _ if !folder.has_key => false,
        Step::Configure | Step::Join(_) => can_configure,
        // After a recovery, a skipped master is no voter, and the revocation would wait for it.
        Step::Revoke(_) if lacks_voter(folder.manifest, cluster) => false,
        Step::Revoke(_) => cluster.hosts.len() >= quorum(masters),
        _ => true,
    })
}

fn lacks_voter(file: &Manifest, cluster: &Cluster) -> bool {
    let mut skipped = file.voters.iter().filter(|it| cluster.hosts.iter().all(|host| host.master.name != it.name));
    let is_recovering = matches!(file.etcd, EtcdPhase::Recovery(_));
    skipped.any(|it| is_recovering || cluster.statuses().any(|status| status.lacks_member(it.name.as_str())))
}

pub(super) fn left_undone(
    taken: &[Step],
    omitted: &[Step],
    supplies: &Supplies,
    facts: &Facts<'_>,
) -> Vec<PendingWork> {
    let skipped = facts.manifest.voters.iter().filter(|master| !supplies.contains_key(&master.name));
    let mut undone: Vec<_> = skipped.map(|master| PendingWork::Skipped(master.name.clone())).collect();
    undone.extend(supplied(supplies, &[CertificateSource::NoCa]).into_iter().map(PendingWork::Certificates));
    undone.extend(supplied(supplies, &[CertificateSource::Enrol]).into_iter().map(PendingWork::Enrolment));
    let omitted = omitted.iter().filter(|step| matches!(step, Step::Configure | Step::Join(_)));
    undone.extend(omitted.map(|step| PendingWork::Step(step.to_string())));
    let is_planned = |work: &PendingWork| {
        taken.iter().any(|step| {
            matches!(
                (work, step),
                (PendingWork::Revocation(_), Step::Revoke(_)) | (PendingWork::Node(_), Step::RemoveNodes(_))
            )
        })
    };
    undone.extend(PendingWork::all(facts).into_iter().filter(|work| !is_planned(work)));
    undone
}

fn needs_configure(before: &Manifest, file: &Manifest, cluster: &Cluster) -> bool {
    let mut drift = cluster.statuses().flat_map(|status| &status.kubernetes).flat_map(|plane| &plane.drift);
    api::moves(before, file) || drift.any(|it| it.closed_by == ClosedBy::Apply)
}

fn lacks_control_plane(host: &Host) -> bool {
    match host.status() {
        Some(status) => status.kubernetes.as_ref().is_none_or(|it| it.unfinished.iter().any(|work| work == "join")),
        None => host.answer.as_ref().is_ok_and(|answer| answer.in_force.is_none()),
    }
}
