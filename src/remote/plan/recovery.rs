//! Chooses the master from whose data a lost etcd cluster is recovered.

use crate::ident::NodeName;
use crate::manifest::host::joined;
use crate::manifest::{EtcdPhase, Manifest};
use crate::quorum::quorum;
use crate::remote::cluster::Cluster;
use crate::remote::requests::Reached;

/// Returns the lost cluster's id and the survivor with the newest data, or why no recovery is drafted.
pub fn choose(
    in_force: &Manifest,
    cluster: &Cluster,
    members: &[(NodeName, Reached)],
) -> Result<(u64, NodeName), String> {
    if let Some(id) = cluster.etcd_ids().first() {
        return Err(format!(
            "etcd cluster {id:016x} has a quorum; replace a lost master's entry and run 'quorate apply --key KEY'"
        ));
    }
    let lost = match &in_force.etcd {
        EtcdPhase::Formed { cluster_id } => Some(*cluster_id),
        EtcdPhase::Genesis => members.first().map(|(_, reached)| reached.cluster),
        EtcdPhase::Recovery(order) => {
            return Err(format!("a recovery from {0} is in force; see 'quorate plan --on {0}'", order.from));
        }
    };
    let survivors: Vec<_> = members.iter().filter(|(_, reached)| Some(reached.cluster) == lost).collect();
    if survivors.len() >= quorum(in_force.masters.len()) {
        let names = joined(survivors.iter().map(|(name, _)| name), ", ");
        return Err(format!(
            "{names} are a majority and have their data, so nothing need be lost; repair what 'quorate status --all' names"
        ));
    }
    let newest = survivors.into_iter().max_by_key(|(_, reached)| reached.applied);
    let no_data = "no master that answers has etcd's data; restore a backup, as 'quorate help recovery' describes";
    newest.map(|(name, reached)| (reached.cluster, name.clone())).ok_or_else(|| no_data.into())
}
