//! Decides whether a host has left the cluster, so that it may be wiped.
//!
//! The remaining masters decide. The host's own view proves nothing: it may have been off during its replacement.

use crate::remote::disk::Members;
use quorate_base::ident::NodeName;
use quorate_model::kubernetes::Node;
use quorate_model::manifest::{EtcdPhase, Manifest, Master};
use std::net::{IpAddr, SocketAddr};

/// The host that is to be wiped.
#[derive(Debug, Default)]
pub struct Target {
    /// Its manifest in force.
    pub in_force: Option<Manifest>,
    /// The manifests that it has accepted.
    pub earlier: Vec<Manifest>,
    /// The master that it takes itself for.
    pub name: Option<String>,
    /// All of its addresses, because the operator may have given the VIP.
    pub addresses: Vec<IpAddr>,
    /// True if a seed volume is attached.
    pub has_seed: bool,
}

/// The reason why the host stays as it is.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It is blank, or of another cluster.
    #[error("it is no former master of this cluster; check the address and the manifest")]
    Stranger,
    /// The manifest in force lists it.
    #[error(
        "it is {0}, a member of the cluster; replace its entry in 'spec.masters' and run 'quorate apply --key KEY' first"
    )]
    Listed(NodeName),
    /// No master has a quorum.
    #[error("no master reports a quorum, so its data may still be needed; see 'quorate status --all'")]
    NoQuorum,
    /// etcd lists it, or a change is under way.
    #[error("it is still an etcd member, or a change has not finished; run 'quorate apply --key KEY' first")]
    Unfinished,
    /// The manifest in force lists it as a worker.
    #[error("it is the worker {0}; remove it from 'spec.workers' and run 'quorate apply --key KEY' first")]
    ListedWorker(NodeName),
    /// It may still run pods.
    #[error("it is still the node {0}; run 'quorate apply --key KEY' first, or drain and delete that node")]
    Node(String),
    /// It would get its keys back.
    #[error("its seed is still attached, and holds its keys; detach the seed first")]
    Seeded,
}

/// Returns the name that a former worker had by its own `record`. `nodes` are the cluster's.
pub fn permit_worker(
    target: &Target,
    record: &(String, String),
    cluster: &Manifest,
    nodes: &[Node],
) -> Result<NodeName, Refusal> {
    let name: NodeName =
        record.1.parse().ok().filter(|_| record.0 == cluster.cluster_id.as_str()).ok_or(Refusal::Stranger)?;
    let was = target.in_force.as_ref().and_then(|own| own.worker(&name));
    let is_it =
        |it: &Master| target.addresses.contains(&it.address) || was.is_some_and(|was| was.identity == it.identity);
    if let Some(master) = cluster.voters.iter().find(|it| is_it(it)) {
        return Err(Refusal::Listed(master.name.clone()));
    }
    if let Some(worker) = cluster.workers.iter().find(|it| is_it(it)) {
        return Err(Refusal::ListedWorker(worker.name.clone()));
    }
    let node = nodes.iter().find(|node| node.addresses.iter().any(|it| target.addresses.contains(it)));
    node.map_or(Ok(name), |node| Err(Refusal::Node(node.name.clone())))
}

/// Returns the name that the host had. `cluster` is the manifest in force on the masters, and `lists` are their answers.
pub fn permit(target: &Target, cluster: &Manifest, lists: &[Members]) -> Result<NodeName, Refusal> {
    let own = target.in_force.as_ref().filter(|it| it.cluster_id == cluster.cluster_id).ok_or(Refusal::Stranger)?;
    let is_here = |master: &&Master| target.addresses.contains(&master.address);
    let by_name = own.voters.iter().find(|it| Some(it.name.as_str()) == target.name.as_deref());
    let by_address = target.earlier.iter().filter_map(|it| Some((it.generation, it.voters.iter().find(is_here)?)));
    let was = by_name.or(by_address.max_by_key(|it| it.0).map(|it| it.1)).ok_or(Refusal::Stranger)?;
    if let Some(master) = cluster.voters.iter().find(|it| is_here(it) || it.identity == was.identity) {
        return Err(Refusal::Listed(master.name.clone()));
    }
    let members: Vec<_> = lists.iter().filter(|list| list.quorum).flat_map(|list| &list.members).collect();
    if members.is_empty() {
        return Err(Refusal::NoQuorum);
    }
    let is_reused = cluster.voters.iter().any(|it| it.address == was.address);
    let may_be_it = |url: &String| match url.rsplit('/').next().and_then(|it| it.parse::<SocketAddr>().ok()) {
        Some(peer) => (peer.ip() == was.address && !is_reused) || target.addresses.contains(&peer.ip()),
        None => true,
    };
    let is_changing = own.generation > cluster.generation || matches!(cluster.etcd, EtcdPhase::Recovery(_));
    if is_changing || members.iter().flat_map(|member| &member.peer_urls).any(may_be_it) {
        return Err(Refusal::Unfinished);
    }
    if target.has_seed { Err(Refusal::Seeded) } else { Ok(was.name.clone()) }
}
