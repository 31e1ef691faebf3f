//! `spec.workers` and `spec.workerDefaults` as written.

use super::{Identity, Master, Spec, host};
use crate::manifest::worker::marks::{LabelKey, LabelValue, Taint};
use crate::yaml::object::object;
use crate::yaml::read::{Map, Written};
use quorate_base::ident::NodeName;
use std::net::IpAddr;

object! {
    /// One worker host.
    Worker, "a worker" {
        /// The name of its Kubernetes node.
        "name" name: NodeName = required("Kubernetes knows it by this name") like "w1",
        /// The address that SSH and Kubernetes use.
        "address" address: IpAddr = required("the workstation reaches it there"),
        /// The properties that identify its host. All must match.
        "identity" identity: Identity = required("a host has to know which worker it is"),
        /// Its node's labels, beside those of 'workerDefaults'.
        "labels" labels: Map<LabelKey, LabelValue> = default("none"),
        /// Its node's taints, beside those of 'workerDefaults'.
        "taints" taints: Vec<Written<Taint>> = default("none"),
        /// The settings of 'spec.host' that differ on this worker.
        "host" host: host::MasterHost = default("the defaults of its fields"),
        /// Its own network, in the form of 'host.network'.
        "network" network: host::Network = default("'workerDefaults.network'"),
        /// False leaves its host name, network, DNS and NTP servers alone, as on a stock host beside masters that run the image.
        "configureNetwork" configure_network: bool = default("'workerDefaults.configureNetwork'"),
    }
}

object! {
    /// The settings that all workers share.
    WorkerDefaults, "'workerDefaults'" {
        /// Labels of every worker's node.
        "labels" labels: Map<LabelKey, LabelValue> = default("none"),
        /// Taints of every worker's node.
        "taints" taints: Vec<Written<Taint>> = default("none"),
        /// The workers' network, in the form of 'host.network'.
        "network" network: host::Network = default("'host.network'"),
        /// False leaves the workers' host names, network, DNS and NTP servers alone.
        "configureNetwork" configure_network: bool = default("true"),
    }
}

impl Worker {
    /// Returns the fields that it shares with a master.
    pub fn entry(&self) -> Master {
        let Self { name, address, identity, host, .. } = self.clone();
        Master { name, address, identity, host, role: None, interface: None }
    }
}

impl Spec {
    /// Returns the entries of `workers`.
    pub fn all_workers(&self) -> &[Written<Worker>] {
        self.workers.as_ref().map_or(&[], |workers| &workers.value)
    }

    /// Returns the value of `configureNetwork` for `worker`.
    pub fn configures(&self, worker: &Worker) -> bool {
        let shared = || self.worker_defaults.as_ref()?.value.configure_network.as_ref();
        worker.configure_network.as_ref().or_else(shared).is_none_or(|it| it.value)
    }

    /// Returns the network settings that apply to `worker`.
    pub fn network_of<'a>(&'a self, worker: &'a Worker) -> Option<&'a host::Network> {
        let shared = self.worker_defaults.as_ref().map(|it| &it.value);
        let network = worker.network.as_ref().or_else(|| shared?.network.as_ref());
        let network = network.or_else(|| self.host.as_ref()?.value.network.as_ref())?;
        self.configures(worker).then_some(&network.value)
    }

    /// Returns the masters and the workers, each with the path of its fields.
    pub fn all_hosts(&self) -> impl Iterator<Item = (String, Master)> {
        let masters = self.masters.iter().flat_map(|masters| masters.value.iter().enumerate());
        let masters = masters.map(|(at, it)| (format!("spec.masters[{at}]"), it.value.clone()));
        let workers = self.all_workers().iter().enumerate();
        masters.chain(workers.map(|(at, it)| (format!("spec.workers[{at}]"), it.value.entry())))
    }
}
