//! Takes former masters out of Kubernetes. A Node is deleted only when its containers no longer run.

use super::masters::Masters;
use crate::cli::Exit;
use crate::ident::NodeName;
use crate::kubernetes::{Node, Step, plan};
use crate::manifest::Master;
use crate::remote::{self, progress};
use anyhow::{Result, anyhow};
use quorate_base::{sayln, warnln};
use std::net::IpAddr;

/// The cluster's Nodes, and the master that has listed them.
struct Nodes<'a> {
    masters: &'a Masters,
    asked: &'a NodeName,
    all: Vec<Node>,
    addresses: Vec<IpAddr>,
}

impl<'a> Nodes<'a> {
    /// Asks the masters until one answers; a new one has no control plane yet.
    fn list(masters: &'a Masters) -> Result<Self> {
        let mut first_error = None;
        for asked in masters.servers() {
            match masters.ask(asked, Step::Nodes) {
                Ok(all) => {
                    let addresses = masters.manifest.servers().map(|master| master.address).collect();
                    return Ok(Self { masters, asked, all, addresses });
                }
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| anyhow!("--skip leaves no master")))
    }

    /// Stops the containers on the former `host` if it answers, and deletes its `node`. Returns false if the Node stays.
    fn remove(&self, name: &NodeName, node: &Node, host: Option<&Master>) -> Result<bool> {
        let kept = |why: String| {
            sayln!("{name}  keeps its node: {why}");
            Ok(false)
        };
        match host.map_or(Ok(false), |host| self.stop_containers(host)) {
            Err(error) => return kept(format!("cannot stop its containers: {error}")),
            Ok(false) if node.is_ready => return kept("it is still Ready".into()),
            Ok(_) => {}
        }
        sayln!("{name}  remove its node");
        match self.masters.ask(self.asked, Step::RemoveNode(node.name.clone())) {
            Err(error) if Exit::of(&error) == Exit::Refused => kept(format!("{error:#}")),
            removed => removed.map(|()| true),
        }
    }

    /// Returns false if the former master does not answer, or if its address leads to a host that must keep running.
    fn stop_containers(&self, host: &Master) -> remote::Result<bool> {
        let manifest = &self.masters.manifest;
        if self.masters.skip.contains(&host.name) || self.addresses.contains(&host.address) {
            return Ok(false);
        }
        let connection = self.masters.login.to(host);
        let is_ours = match connection.in_force() {
            Err(remote::Error::Unreachable(_)) => false,
            found => found?.is_some_and(|found| found.manifest.cluster_id == manifest.cluster_id),
        };
        if !is_ours || progress::is_master_of(&connection.status()?.summary, manifest) {
            return Ok(false);
        }
        sayln!("{}  stop kubelet and its containers", host.name);
        connection.retire_node().map(|()| true)
    }
}

/// Evicts the pods from a master that is about to leave, while its kubelet still has an API server.
pub(in crate::cli) fn drain(masters: &Masters, host: &Master) -> Result<()> {
    let name = &host.name;
    let drained = Nodes::list(masters).and_then(|nodes| match plan::node_of(host, &nodes.all, &nodes.addresses) {
        Some(node) => {
            sayln!("{name}  drain its node");
            masters.ask(nodes.asked, Step::Drain(node.name.clone()))
        }
        None => Ok(()),
    });
    match drained {
        Err(error) if Exit::of(&error) == Exit::Usage => {
            warnln!("warning: the masters' release cannot drain {name}, so its pods are stopped without eviction");
            Ok(())
        }
        ended => ended.inspect_err(|_| warnln!("quorate: {name} is still a master, and may be cordoned. Fix the cause below and repeat this, or call it off \
             with 'kubectl uncordon'. '--skip {name}' replaces it without a drain, and leaves its pods running")),
    }
}

/// Stops the containers of a master that has just left, and removes its Node, which a new one of that name would take over.
pub(in crate::cli) fn stop(masters: &Masters, host: &Master) -> Result<()> {
    let nodes = Nodes::list(masters)?;
    let name = &host.name;
    let Some(node) = plan::node_of(host, &nodes.all, &nodes.addresses) else { return Ok(()) };
    if !nodes.remove(name, node, Some(host))? && masters.manifest.master(name).is_some() {
        let why =
            format!("switch the old {name} off, run 'kubectl delete node {}', and repeat this command", node.name);
        return Err(anyhow!(why).context(Exit::Failed));
    }
    Ok(())
}

/// Does the same for a master that is about to join, if an interrupted run has left the Node of its predecessor.
pub(super) fn free_name(masters: &Masters, name: &NodeName) -> Result<()> {
    let Some(now) = masters.manifest.master(name) else { return Ok(()) };
    let others = masters.manifest.voters.iter().filter(|it| it.name != *name && !masters.skip.contains(&it.name));
    let mut earlier = Vec::new();
    for other in others {
        earlier.extend(masters.to(&other.name)?.earlier()?);
    }
    earlier.sort_by_key(|manifest| manifest.generation);
    let was = earlier.iter().filter_map(|it| it.master(name)).rfind(|was| was.address != now.address);
    was.map_or(Ok(()), |was| stop(masters, was))
}

/// Removes the Nodes of these former masters, and returns those that it leaves because they may run pods.
pub(in crate::cli) fn remove_nodes(masters: &Masters, former: &[NodeName]) -> Result<Vec<NodeName>> {
    let nodes = Nodes::list(masters)?;
    let earlier = masters.to(nodes.asked)?.earlier()?;
    let mut left = Vec::new();
    for name in former {
        let last = earlier.iter().filter(|it| it.master(name).is_some()).max_by_key(|it| it.generation);
        let host = last.and_then(|manifest| manifest.master(name));
        let node = plan::left_behind(name.as_str(), &nodes.all, &nodes.addresses);
        if let Some(node) = node.or_else(|| plan::node_of(host?, &nodes.all, &nodes.addresses))
            && !nodes.remove(name, node, host)?
        {
            left.push(name.clone());
        }
    }
    Ok(left)
}
