//! Decides which departed Nodes are removed, and which host is behind each.

use super::Site;
use quorate_model::kubernetes::workers::State;
use quorate_model::kubernetes::workers::node::WorkerNode;
use quorate_model::manifest::worker::Worker;

/// Returns the departed Nodes to remove, the claimed ones first, and then those that need consent.
///
/// The plan has shown the removal of the workers that were `listed_before`. Any other Node may be one that the
/// administrator has kept, and whose annotation a restore of etcd has brought back.
pub fn by_consent<'a>(
    site: &'a Site<'_>,
    listed_before: &[Worker],
    accepts_risks: bool,
) -> (Vec<&'a WorkerNode>, Vec<&'a WorkerNode>) {
    let was_shown = |node: &WorkerNode| listed_before.iter().any(|it| node.listing.iter().any(|was| was.is_of(it)));
    let (mut nodes, unasked): (Vec<_>, Vec<_>) = site.departed().partition(|node| accepts_risks || was_shown(node));
    nodes.sort_by_key(|node| !site.is_claimed(node));
    (nodes, unasked)
}

/// The host that answers at a departed Node's address.
#[derive(Debug, PartialEq, Eq)]
pub enum Host {
    /// It runs the Node's kubelet, so its containers may be stopped.
    Running,
    /// It is no Node any more.
    Stopped,
    /// It is another Node or a master, or the Node reports from elsewhere.
    Other,
}

/// Identifies the host with this `state`.
pub fn host_of(site: &Site<'_>, node: &WorkerNode, state: &State) -> Host {
    let ca = site.fleet.as_ref().map(|fleet| fleet.ca);
    match &state.membership {
        _ if state.is_master => Host::Other,
        Some(own) if own.node == node.name && Some(own.ca) == ca => Host::Running,
        None if !node.is_ready || state.boot == node.boot => Host::Stopped,
        _ => Host::Other,
    }
}

/// Returns whether a drained Node takes pods again: it is Ready, and no host was found behind it, so it is kept.
pub fn uncordons(node: &WorkerNode, has_stopped: &crate::remote::Result<bool>) -> bool {
    node.is_ready && matches!(has_stopped, Ok(false))
}
