//! Drains and deletes the Node of another master, which leaves the cluster.

use super::probe::probe;
use super::{Local, eviction, files};
use crate::api_client::{self, Api};
use quorate_model::kubernetes::eviction::would_be_lost;
use quorate_model::kubernetes::retirement::{Probe, check_ended};
use quorate_model::kubernetes::{Error, Node, Result};

impl Local<'_> {
    /// Evicts the pods of a Node. One that is not Ready would never report them gone, and is only cordoned.
    ///
    /// # Errors
    /// A pod would be lost, or has not left yet.
    pub fn drain(&self, name: &str) -> Result {
        let api = Api::new(self.paths)?;
        let pods = eviction::on_node(&api, name)?;
        would_be_lost(name, &pods).map_or(Ok(()), |why| Err(Error::Refused(why)))?;
        if Node::read(&api.get(&api_client::node(name))?).is_ready {
            return eviction::evict(&api, name);
        }
        eviction::cordon(&api, name, true)
    }

    /// Saves a Node among this master's records, and deletes it. Kubernetes then starts its pods elsewhere.
    ///
    /// # Errors
    /// Its pods may run, unless the workstation `has_stopped` them, or the Node stays. `NotReady` proves nothing: that
    /// kubelet lost its API server with the membership.
    pub async fn remove_node(&self, name: &str, has_stopped: bool) -> Result {
        let (api, path) = (Api::new(self.paths)?, api_client::node(name));
        let node = api.find(&path)?;
        if node.is_null() {
            return Ok(());
        }
        let (manifest, mut probes) = (self.site.manifest, Vec::new());
        for address in Node::read(&node).addresses.into_iter().filter(|it| !manifest.vip.addresses.contains(it)) {
            let is_reassigned = manifest.voters.iter().any(|master| master.address == address);
            probes.push(if is_reassigned { Probe::Reassigned } else { probe(address).await? });
        }
        check_ended(name, has_stopped, &probes)?;
        files::save(&self.paths.kubernetes_work().join("removed").join(format!("{name}.json")), &node)?;
        // A finalizer can hold the Node, and its pods with it.
        api.delete_and_wait(&path, 10)
    }
}
