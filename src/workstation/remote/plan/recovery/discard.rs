//! Decides what an order that discards data needs from the running command, and how a recovery is cancelled.

use super::guard::{Refusal, settled};
use super::remains::Disk;
use crate::remote::cluster::Cluster;
use crate::remote::status::Summary;
use quorate_base::code::Code;
use quorate_base::ident::{Generation, NodeName};
use quorate_model::manifest::{EtcdPhase, Manifest, Recovery};
use quorate_model::quorum::quorum;

/// The words of the running command about the recovery in its file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Intent {
    /// Nothing.
    #[default]
    Unstated,
    /// It accepts the loss of the data that the order discards.
    Discard,
    /// It ends the recovery, and keeps the present data.
    Cancel,
}

/// Returns the latest generation whose return to a backup has fenced etcd.
pub fn fence(cluster: &Cluster) -> Option<Generation> {
    cluster.statuses().filter_map(|status| status.fence).max()
}

/// Returns the order of `file`, until a master runs the cluster that it makes.
fn unfinished<'a>(file: &'a Manifest, cluster: &Cluster) -> Option<&'a Recovery> {
    let EtcdPhase::Recovery(order) = &file.etcd else { return None };
    cluster.etcd_ids().iter().all(|id| *id == order.lost).then_some(order)
}

/// Returns the return to a backup that `file` has yet to carry out.
pub fn pending_return<'a>(file: &'a Manifest, cluster: &Cluster) -> Option<&'a Recovery> {
    unfinished(file, cluster).filter(|order| order.discards_live_cluster())
}

/// Returns the loss that the command has to accept by name. A signature or `--yes` may be older than the data.
pub fn loss(file: &Manifest, cluster: &Cluster) -> Option<String> {
    let order = unfinished(file, cluster).filter(|order| order.discards.is_some())?;
    let has_order =
        cluster.in_force().any(|(host, found)| host.master.name == order.from && found.manifest.etcd == file.etcd);
    (order.discards_live_cluster() || !has_order).then(|| {
        match (order.backup.and_then(|it| it.taken_at), order.snapshot) {
            (Some(time), _) => format!("every write since {time:.0}"),
            (None, Some(_)) => "every write since that snapshot".into(),
            (None, None) => format!("the writes that {} lacks", order.from),
        }
    })
}

/// Returns the entry of `spec.etcd` that replaces the file's recovery before the delivery, and the reason. Only a
/// cancellation needs the `disks`.
///
/// # Errors
/// The recovery to cancel has finished or may yet do so, or too few masters could go on with the cluster that it has fenced.
pub fn replacement(
    file: &Manifest,
    cluster: &Cluster,
    disks: &[Disk],
    intent: Intent,
) -> Result<Option<(String, String)>, Refusal> {
    let EtcdPhase::Recovery(order @ Recovery { lost, from, .. }) = &file.etcd else { return Ok(None) };
    // A later draft does not bring back the data that masters have archived for a return.
    let mut returns = [file].into_iter().chain(cluster.in_force().map(|(_, found)| &found.manifest));
    let fenced_for = returns.find_map(|it| pending_return(it, cluster).filter(|order| order.lost == *lost));
    // The source puts its old data back.
    let too_few_keep = fenced_for.is_some_and(|order| {
        let keeping = disks.iter().filter(|disk| disk.survives(Some(*lost)) || disk.name == order.from);
        keeping.count() < quorum(file.voters.len())
    });
    let has_paused =
        |it: &Summary| it.is_blocked_by(Code::RecoveryPending) || it.is_blocked_by(Code::RecoveryNotNeeded);
    let mut sources =
        cluster.in_force().filter(|(host, found)| host.master.name == *from && found.manifest.etcd == file.etcd);
    // It could finish between this look and the delivery.
    let may_go_on = order.discards_live_cluster() && sources.any(|(host, _)| !host.status().is_some_and(has_paused));
    match intent {
        Intent::Cancel if unfinished(file, cluster).is_none() => Err(Refusal::Finished),
        Intent::Cancel if too_few_keep => Err(Refusal::TooFewKeep(*lost)),
        Intent::Cancel if may_go_on => Err(Refusal::Restoring(from.clone())),
        Intent::Cancel => Ok(Some((
            format!("formed: {{ clusterId: \"{lost:016x}\" }}"),
            "the recovery is cancelled, and the present data stays".into(),
        ))),
        // A command that asks for a void return must not report success for its cancellation.
        Intent::Discard if pending_return(file, cluster).is_some() => Ok(None),
        Intent::Discard | Intent::Unstated => Ok(settled(file, cluster)),
    }
}

/// Returns the risk of a `file` that keeps a fenced cluster without hearing from every master that may have replaced it.
pub fn risk_of_keeping(file: &Manifest, cluster: &Cluster) -> Option<String> {
    let (_, newest) = cluster.newest().filter(|_| matches!(file.etcd, EtcdPhase::Formed { .. }))?;
    let may_be_source = |name: &&NodeName| match &newest.manifest.etcd {
        EtcdPhase::Recovery(order) => order.from == **name && file.etcd == EtcdPhase::Formed { cluster_id: order.lost },
        _ => fence(cluster) > Some(newest.manifest.generation),
    };
    let is_heard = |name: &&NodeName| cluster.in_force().any(|(host, _)| host.master.name == **name);
    let name = file.voters.iter().map(|it| &it.name).filter(may_be_source).find(|name| !is_heard(name))?;
    Some(format!(
        "{name} may have restored the data; make sure that it is off. Any write that it has taken since is gone"
    ))
}

/// Refuses a file that would end or ignore a return by accident, or leave it without its source.
///
/// # Errors
/// With the commands that go on from there.
pub fn check(file: &Manifest, cluster: &Cluster, intent: Intent) -> Result<(), Refusal> {
    if let Some(order) = pending_return(file, cluster)
        && cluster.hosts.iter().all(|host| host.master.name != order.from)
    {
        return Err(Refusal::SourceSkipped(order.from.clone()));
    }
    let ignores = |fence: &Generation| !matches!(file.etcd, EtcdPhase::Recovery(_)) && file.generation <= *fence;
    fence(cluster).filter(|it| ignores(it) && intent != Intent::Cancel).map_or(Ok(()), |it| Err(Refusal::Fenced(it)))
}
