//! Decides what each worker needs, and which Nodes have left the list. [`roll`] has the work that needs a drain.

pub mod entries;
pub mod health;
pub mod removal;
pub mod roll;

use quorate_model::kubernetes::workers::node::{Listing, WorkerNode};
use quorate_model::kubernetes::workers::{Fleet, HostSettings, State};
use quorate_model::kubernetes::{Error, Result, endpoint};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::worker::Worker;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The work on one worker that needs no drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Deliver the trust files and the manifest.
    Deliver,
    RecoveryKey,
    Join,
    Reconnect,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Deliver => "deliver the manifest",
            Self::RecoveryKey => "save its disk's recovery key",
            Self::Join => "run kubeadm join",
            Self::Reconnect => "connect kubelet to the API again",
        })
    }
}

/// The cluster, as the workers' plans need it.
#[derive(Debug)]
pub struct Site<'a> {
    /// The manifest in force on the masters.
    pub manifest: &'a Manifest,
    /// None before Kubernetes is set up.
    pub fleet: Option<Fleet>,
    /// The names of the Nodes whose workers have left the list.
    departed: BTreeSet<String>,
}

impl<'a> Site<'a> {
    pub fn new(manifest: &'a Manifest, fleet: Option<Fleet>) -> Self {
        let listed: BTreeSet<_> = manifest.workers.iter().map(|it| (&it.name, it.address)).collect();
        let has_left = |node: &&WorkerNode| {
            !node.is_master && node.listing.as_ref().is_some_and(|was| !listed.contains(&(&was.name, was.address)))
        };
        let nodes = fleet.iter().flat_map(|fleet| fleet.nodes.values());
        Self { manifest, departed: nodes.filter(has_left).map(|node| node.name.clone()).collect(), fleet }
    }

    fn nodes(&self) -> impl Iterator<Item = &WorkerNode> {
        self.fleet.iter().flat_map(|fleet| fleet.nodes.values())
    }

    fn named(&self, name: &str) -> Option<&WorkerNode> {
        self.fleet.as_ref()?.nodes.get(name)
    }

    /// Returns the Nodes to remove. One that was never listed is not among them.
    pub fn departed(&self) -> impl Iterator<Item = &WorkerNode> {
        self.departed.iter().filter_map(|name| self.named(name))
    }

    /// Returns whether Nodes can become Ready, which needs a CNI plugin.
    pub fn has_network(&self) -> bool {
        self.nodes().any(|node| node.is_ready)
    }

    /// Returns whether a Node that is no master's has the address of `worker`.
    pub fn has_node_at(&self, worker: &Worker) -> bool {
        self.nodes().any(|node| !node.is_master && node.addresses.contains(&worker.address))
    }

    /// Returns the Node of `worker`. Its host knows best, because an adopted Node may have another name.
    pub fn node_of(&self, worker: &Worker, state: Option<&State>) -> Option<&WorkerNode> {
        let by_name = || self.named(worker.name.as_str()).filter(|node| node.addresses.contains(&worker.address));
        let by_listing = || self.nodes().find(|node| node.listing.as_ref().is_some_and(|it| it.is_of(worker)));
        let node = match state.and_then(|it| it.membership.as_ref()) {
            Some(own) => self.named(&own.node).filter(|_| self.fleet.as_ref().is_some_and(|it| it.ca == own.ca)),
            None => by_name().or_else(by_listing),
        };
        node.filter(|node| !node.is_master && !self.departed.contains(&node.name))
    }

    /// Returns whether `node` is out of service for a roll or a removal.
    pub fn is_claimed(&self, node: &WorkerNode) -> bool {
        self.fleet.as_ref().is_some_and(|fleet| fleet.claims.out.contains_key(&node.name))
    }

    /// Returns the claimed Nodes that neither a listed worker nor a removal will release.
    pub fn orphans(&self) -> Vec<&String> {
        let is_ours = |name: &str| self.named(name).is_some_and(|node| node.listing.is_some());
        self.fleet.iter().flat_map(|fleet| fleet.claims.out.keys()).filter(|name| !is_ours(name)).collect()
    }

    /// Returns the boots that an unfinished `reboot --all` has to end. None if other commands have ended them all.
    pub fn unfinished_reboots(&self) -> Option<&BTreeMap<String, String>> {
        let claims = &self.fleet.as_ref()?.claims;
        let is_due = |(name, boot): (&String, &String)| {
            claims.out.contains_key(name) || self.named(name).is_some_and(|node| node.boot == *boot)
        };
        claims.reboots.iter().any(is_due).then_some(&claims.reboots)
    }

    /// Returns the Node of `worker` and its listing, if it lacks that.
    pub fn unmarked(&self, worker: &Worker, state: Option<&State>) -> Option<(&WorkerNode, Listing)> {
        let (node, wanted) = (self.node_of(worker, state)?, Listing::of(worker));
        node.patch(&wanted).map(|_| (node, wanted))
    }

    /// Checks that the host may become `worker`, before anything is installed or delivered.
    ///
    /// # Errors
    /// It holds a master's keys, belongs to another cluster, or would lose its Node's name.
    pub fn admit(&self, worker: &Worker, state: &State) -> Result {
        let (address, cluster) = (worker.address, state.manifest.as_ref().map(|(cluster, _)| cluster));
        let is_foreign_node = state.membership.as_ref().is_some_and(|own| match &self.fleet {
            Some(fleet) => fleet.ca != own.ca,
            None => cluster.is_none(),
        });
        // An adopted kubelet takes its Node's name from the host name.
        let adopted = state.membership.as_ref().filter(|_| state.name.is_none()).map(|own| &own.node);
        let renamed = adopted.filter(|node| worker.hostname.as_ref().is_some_and(|it| it != *node));
        Err(Error::Refused(if cluster.is_some_and(|it| *it != self.manifest.cluster_id) {
            format!("{address} belongs to another cluster; correct the address, or reinstall that host")
        } else if state.is_master {
            format!(
                "{address} has a master's keys; correct the address, or if it is a former master, run 'quorate wipe \
                 {address}' and install it again"
            )
        } else if is_foreign_node {
            format!(
                "{address} is a node of another cluster; correct the address, or drain it there and run 'kubeadm reset'"
            )
        } else if let Some(node) = renamed {
            format!(
                "{address} is the node {node}, and its kubelet would fail under a new host name; add \
                 'host: {{ name: {node} }}' to its entry"
            )
        } else {
            return Ok(());
        }))
    }

    /// Returns whether the manifest would change the network under running pods.
    pub fn moves_network(&self, worker: &Worker, state: &State) -> bool {
        !self.is_current(state)
            && state.network != worker.network
            && state.membership.is_some()
            && self.node_of(worker, Some(state)).is_some()
    }

    /// Returns whether the host has the manifest in force.
    pub fn is_current(&self, state: &State) -> bool {
        state.manifest.as_ref().is_some_and(|(_, digest)| *digest == self.manifest.digest)
    }

    /// Returns the steps for `worker`. `trust` is the version of the masters' newest trust file.
    ///
    /// # Errors
    /// The host may not become that worker, or cannot join.
    pub fn steps(&self, worker: &Worker, state: &State, trust: u64) -> Result<Vec<Step>> {
        self.admit(worker, state)?;
        let is_behind = !self.is_current(state) || state.trust < trust || state.name.as_ref() != Some(&worker.name);
        let mut steps = Vec::from_iter((is_behind && !self.moves_network(worker, state)).then_some(Step::Deliver));
        steps.extend(state.lacks_recovery_key.then_some(Step::RecoveryKey));
        let Some(fleet) = self.fleet.as_ref().filter(|_| self.predecessor(worker, state).is_none()) else {
            return Ok(steps);
        };
        let node = self.node_of(worker, Some(state));
        match state.membership.as_ref().filter(|own| !own.has_expired) {
            None => steps.push(Step::Join),
            Some(own) if node.is_none() || endpoint::replacement(&own.server, &fleet.endpoint, None).is_some() => {
                steps.push(Step::Reconnect);
            }
            Some(_) => {}
        }
        Ok(steps)
    }

    /// Returns whether `steps` give a former node's host a new Node, after which it has to reboot.
    pub fn rejoins(&self, worker: &Worker, state: &State, steps: &[Step]) -> bool {
        (steps.contains(&Step::Join) && state.was_node)
            || (steps.contains(&Step::Reconnect) && self.node_of(worker, Some(state)).is_none())
    }

    /// Returns the departed Node that has the name, the address or the host of `worker`, and so has to go first.
    pub fn predecessor(&self, worker: &Worker, state: &State) -> Option<&WorkerNode> {
        let own = state.membership.as_ref().map(|own| own.node.as_str());
        let is_in_the_way = |node: &&WorkerNode| {
            node.name == worker.name.as_str()
                || node.addresses.contains(&worker.address)
                || Some(node.name.as_str()) == own
        };
        self.departed().find(is_in_the_way)
    }

    /// Checks that `worker` can join.
    ///
    /// # Errors
    /// Another Node has its name, or its programs do not fit the cluster.
    pub fn check_join(&self, worker: &Worker, state: &State) -> Result {
        let (name, servers) = (&worker.name, self.fleet.as_ref().map_or(&[][..], |fleet| &fleet.servers));
        if self.named(name.as_str()).is_some_and(|node| node.is_master || !node.addresses.contains(&worker.address)) {
            return Err(Error::Refused(format!(
                "the node {name} has another address; give this worker another name, or if that node is gone, run \
                 'kubectl delete node {name}'"
            )));
        }
        let remedy = match (&state.image, &self.manifest.image) {
            (Some(own), Some(wanted)) if own.runs < wanted.version => {
                "run 'systemctl start quorate-image && systemctl reboot' there"
            }
            (Some(_), _) => "install it with the masters' image",
            (None, _) => "install the cluster's release there, as 'quorate apply --key KEY --packages DIR' does",
        };
        let Some((kubeadm, kubelet)) = state.kubeadm.zip(state.kubelet) else {
            return Err(Error::Refused(format!("it lacks kubeadm or kubelet; {remedy}")));
        };
        match servers.iter().find(|server| server.minor != kubeadm.minor || !server.supports(kubelet)) {
            Some(server) => Err(Error::Refused(format!(
                "it has kubeadm {kubeadm} and kubelet {kubelet}, and the cluster runs {server}; {remedy}"
            ))),
            None => Ok(()),
        }
    }

    /// Checks the state in which the work has left `worker`.
    ///
    /// # Errors
    /// Its settings are not applied, or its Node is missing or not Ready.
    pub fn check_result(&self, worker: &Worker, state: &State) -> Result {
        let see = format!("see 'quorate status --on {}'", worker.name);
        match &state.settings {
            HostSettings::Applied => {}
            HostSettings::Pending => return Err(Error::Waiting(format!("has not applied spec.host yet; {see}"))),
            HostSettings::Failed(why) => return Err(Error::Failed(format!("spec.host is not applied: {why}"))),
            HostSettings::Reverted(why) => {
                return Err(Error::Failed(format!("it reverted its new network: {why}; {see}")));
            }
        }
        if let Some(node) = self.predecessor(worker, state) {
            return Err(Error::Waiting(format!("joins once the node {} is removed", node.name)));
        }
        match self.node_of(worker, Some(state)) {
            None if self.fleet.is_some() => {
                Err(Error::Waiting("has no node; 'journalctl -u kubelet' there says why".into()))
            }
            Some(node) if !node.is_ready && self.has_network() => Err(Error::Waiting(format!("is not Ready; {see}"))),
            _ => Ok(()),
        }
    }
}

/// Checks that no worker of `before` is a master of `after`. It would get a master's keys while its pods and kubelet run.
///
/// # Errors
/// One is.
pub fn check_roles(before: &Manifest, after: &Manifest) -> Result {
    let is_master =
        |worker: &&Worker| after.voters.iter().any(|it| it.name == worker.name || it.address == worker.address);
    before.workers.iter().find(is_master).map_or(Ok(()), |worker| {
        Err(Error::Refused(format!(
            "the worker {} would become a master; first apply a manifest without it, and reinstall that host",
            worker.name
        )))
    })
}

/// Returns whether `worker` can take the manifest while its Node is unknown: it is one already, and keeps its network.
pub fn needs_no_node(worker: &Worker, state: &State) -> bool {
    state.name.as_ref() == Some(&worker.name) && state.network == worker.network
}

#[cfg(test)]
mod tests;
