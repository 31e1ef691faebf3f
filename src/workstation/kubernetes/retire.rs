//! Takes former masters out of Kubernetes. A Node is deleted only when its containers have stopped or its host is off.

use super::masters::Masters;
use crate::exit;
use crate::remote;
use crate::remote::plan::retire as plan;
use anyhow::{Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use quorate_model::kubernetes::{Node, Step, retirement};
use quorate_model::manifest::{Manifest, Master};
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

    /// Returns the Node of `host`, which counts as a master's from now on even if it has lost its label.
    fn find(&mut self, host: &Master, has_control_plane: Option<bool>) -> Option<Node> {
        self.all
            .iter_mut()
            .for_each(|node| node.is_master |= retirement::has_lost_label(node, host, has_control_plane));
        retirement::node_of(host, &self.all, &self.addresses).cloned()
    }

    /// Asks a former master whether it has a control plane, but only if a Node without the label has its address.
    fn has_control_plane(&self, host: &Master) -> Option<bool> {
        let matters = self.all.iter().any(|node| !node.is_master && node.addresses.contains(&host.address));
        let status = (matters && !self.masters.skip.contains(&host.name)).then(|| self.masters.login.to(host).status());
        Some(status?.ok()?.document["kubernetes"].is_object())
    }

    /// Stops the containers on the former `host` if it answers, and deletes its `node`. Returns false if the Node stays
    /// for a known reason, and fails if the master cannot tell whether the host is off.
    fn remove(&self, name: &NodeName, node: &Node, host: Option<&Master>) -> Result<bool> {
        let remedy = format!(
            "make sure that the old {name} is off, run 'kubectl delete node {}', and repeat this command",
            node.name
        );
        let kept = |why: &str| {
            sayln!("{name}  keeps its node: {why}; {remedy}");
            false
        };
        let step = match plan::removal(node, &host.map_or(Ok(false), |host| self.stop_containers(host))) {
            Ok(step) => step,
            Err(why) => return Ok(kept(&why)),
        };
        sayln!("{name}  remove its node");
        let Err(error) = self.masters.ask::<()>(self.asked, step) else { return Ok(true) };
        kept(&error.root_cause().to_string());
        match exit::of(&error) {
            Exit::Refused => Ok(false),
            exit => Err(anyhow!("the Kubernetes node of {name} is not removed; {remedy}").context(exit)),
        }
    }

    /// Removes the `node` of `host`, and fails if it stays although a new master needs its name.
    fn free(&self, host: &Master, node: &Node) -> Result<()> {
        let name = &host.name;
        if !self.remove(name, node, Some(host))? && self.masters.manifest.master(name).is_some() {
            let why =
                format!("switch the old {name} off, run 'kubectl delete node {}', and repeat this command", node.name);
            return Err(anyhow!(why).context(Exit::Failed));
        }
        Ok(())
    }

    /// Returns false if the former master does not answer, or if its address leads to a host that must keep running.
    fn stop_containers(&self, host: &Master) -> remote::Result<bool> {
        let manifest = &self.masters.manifest;
        if !plan::may_contact(host, manifest, &self.masters.skip) {
            return Ok(false);
        }
        let connection = self.masters.login.to(host);
        let in_force = match connection.in_force() {
            Err(remote::Error::Unreachable(_)) => None,
            found => found?.map(|found| found.manifest),
        };
        if !plan::is_former(manifest, in_force.as_ref(), || Ok(connection.status()?.summary))? {
            return Ok(false);
        }
        sayln!("{}  stop kubelet and its containers", host.name);
        connection.retire_node().map(|()| true)
    }
}

/// Evicts the pods from a master that is about to leave, while its kubelet still has an API server.
pub fn drain(masters: &Masters, host: &Master) -> Result<()> {
    let name = &host.name;
    let drained = Nodes::list(masters).and_then(|mut nodes| {
        let Some(node) = nodes.find(host, Some(true)) else {
            sayln!("{name}  has no node to drain");
            return Ok(());
        };
        sayln!("{name}  drain its node");
        masters.ask(nodes.asked, Step::Drain(node.name))
    });
    drained.inspect_err(|_| {
        warnln!(
            "quorate: {name} is still a master, and may be cordoned. Fix the cause below and repeat this, or call it off \
             with 'kubectl uncordon'. '--skip {name}' replaces it without a drain, and leaves its pods running"
        );
    })
}

/// Stops the containers of a master that has just left, and removes its Node, which a new one of that name would take
/// over.
pub fn stop(masters: &Masters, host: &Master) -> Result<()> {
    let mut nodes = Nodes::list(masters)?;
    if let Some(node) = nodes.find(host, Some(true)) {
        return nodes.free(host, &node);
    }
    // Containers outlive a deleted Node, and kubelet would register it again at its next start.
    if let Err(error) = nodes.stop_containers(host) {
        quorate_base::not_done!("cannot stop the containers on {error}; switch {} off", host.name);
    }
    Ok(())
}

/// Does the same for a master that is about to join, if an interrupted run has left the Node of its predecessor.
pub(super) fn free_name(masters: &Masters, name: &NodeName) -> Result<()> {
    let Some(now) = masters.manifest.master(name) else { return Ok(()) };
    let earlier = earlier(masters)?;
    let Some(was) = plan::predecessor(now, &earlier) else { return Ok(()) };
    let mut nodes = Nodes::list(masters)?;
    let has_control_plane = nodes.has_control_plane(was);
    nodes.find(was, has_control_plane).map_or(Ok(()), |node| nodes.free(was, &node))
}

/// Removes the Nodes of these former masters, and returns those that it leaves because they may run pods.
pub fn remove_nodes(masters: &Masters, former: &[NodeName]) -> Result<Vec<NodeName>> {
    let mut nodes = Nodes::list(masters)?;
    let earlier = earlier(masters)?;
    let (mut left, mut outcome) = (Vec::new(), Ok(()));
    for name in former {
        let host = earlier.iter().rev().find_map(|manifest| manifest.master(name));
        let has_control_plane = host.and_then(|host| nodes.has_control_plane(host));
        let found = host.and_then(|host| nodes.find(host, has_control_plane));
        let Some(node) = retirement::left_behind(name.as_str(), &nodes.all, &nodes.addresses).or(found.as_ref()) else {
            if nodes.all.iter().any(|node| !node.is_master && node.name == name.as_str()) {
                sayln!("{name}  keeps its node: it lacks the control plane's label, and may be a worker's now");
            }
            continue;
        };
        match nodes.remove(name, node, host) {
            Ok(is_removed) => left.extend((!is_removed).then(|| name.clone())),
            Err(error) => outcome = outcome.and(Err(error)),
        }
    }
    outcome.map(|()| left)
}

/// Returns the manifests that any master has accepted, the oldest first. A new master knows none of the former ones.
fn earlier(masters: &Masters) -> Result<Vec<Manifest>> {
    let mut all = Vec::new();
    for master in masters.manifest.voters.iter().filter(|it| !masters.skip.contains(&it.name)) {
        all.extend(masters.login.to(master).earlier()?);
    }
    all.sort_by_key(|manifest| manifest.generation);
    Ok(all)
}
