//! Drains and deletes the Node of another master, which leaves the cluster.

use super::api_server::CONNECT_LIMIT;
use super::{Local, eviction, files, health, kubelet, programs};
use crate::kubernetes::eviction::unmanaged;
use crate::kubernetes::{Error, Result};
use std::net::{IpAddr, SocketAddr, TcpStream};

impl Local<'_> {
    /// Evicts the pods of a Node. One that is not Ready would never report them gone, and is only cordoned.
    ///
    /// # Errors
    /// A pod would be lost, or has not left yet.
    pub fn drain(&self, name: &str) -> Result {
        let pods = eviction::list(self.paths, "--all-namespaces", &format!("={name}"), "")?;
        if let Some((namespace, pod)) = unmanaged(&pods).map(eviction::id) {
            return Err(Error::Refused(format!(
                "cannot drain {name}: no controller would restart its pod {pod}; move that pod, or run 'kubectl -n \
                 {namespace} delete pod {pod} --wait=false'"
            )));
        }
        if health::node(&programs::get(self.paths, &["node", name])?).is_ready {
            return eviction::evict(self.paths, name);
        }
        programs::kubectl(self.paths, &["cordon", name]).map(drop)
    }

    /// Saves a Node among this master's records, and deletes it. Kubernetes then starts its pods elsewhere.
    ///
    /// # Errors
    /// Its kubelet runs. `NotReady` proves nothing: that kubelet lost its API server with the membership.
    pub fn remove_node(&self, name: &str) -> Result {
        let node = programs::get(self.paths, &["node", name, "--ignore-not-found"])?;
        if node.is_null() {
            return Ok(());
        }
        let manifest = self.site.manifest;
        let runs_kubelet = |address: &IpAddr| {
            !manifest.vip.addresses.contains(address)
                && manifest.servers().all(|master| master.address != *address)
                && TcpStream::connect_timeout(&SocketAddr::new(*address, kubelet::PORT), CONNECT_LIMIT).is_ok()
        };
        if health::node(&node).addresses.first().is_some_and(runs_kubelet) {
            return Err(Error::Refused(format!("kubelet still runs on {name}, so its pods may too")));
        }
        files::save(&self.paths.kubernetes_work().join("removed").join(format!("{name}.json")), &node)?;
        programs::kubectl(self.paths, &["delete", "node", name, "--wait=false"]).map(drop)
    }
}
