//! `spec.workers`, resolved for each worker.

pub mod marks;

use super::document::{self, Spec};
use super::host::{Host, Network, hostname, values};
use super::{Manifest, Master};
use marks::Marks;
use quorate_base::ident::NodeName;
use std::ops::Deref;

/// The most workers that a manifest may list.
pub const MOST_WORKERS: usize = 1000;
/// The largest number of labels, and of taints, in `workerDefaults`. Each worker gets a copy of them.
pub const MOST_DEFAULT_MARKS: usize = 100;

/// One worker host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Worker {
    /// Its name, address and identity. They have a master's form, so that SSH, host settings and packages serve both.
    pub entry: Master,
    /// `configureNetwork`.
    pub is_configured: bool,
    /// The host name that quorate sets; none without `spec.host`.
    pub hostname: Option<String>,
    /// The network that quorate configures.
    pub network: Option<Network>,
    /// The labels and taints of its Node.
    pub marks: Marks,
}

impl Deref for Worker {
    type Target = Master;

    fn deref(&self) -> &Master {
        &self.entry
    }
}

impl Worker {
    pub(super) fn of(spec: &Spec, written: &document::worker::Worker) -> Option<Self> {
        let (entry, mut marks) = (written.entry(), Marks::default());
        let shared = spec.worker_defaults.as_ref().map(|it| (&it.value.labels, &it.value.taints));
        for (labels, taints) in shared.into_iter().chain([(&written.labels, &written.taints)]) {
            let labels = labels.iter().flat_map(|it| &it.value.0);
            marks.labels.extend(labels.map(|(key, value)| (key.0.clone(), value.0.clone())));
            values(taints).into_iter().for_each(|taint| marks.add_taint(taint));
        }
        Some(Self {
            is_configured: spec.configures(written),
            hostname: hostname(&entry).filter(|_| spec.host.is_some() && spec.configures(written)),
            network: spec.network_of(written).map(|shared| Network::of(shared, &entry)),
            entry: super::parse::master(entry)?,
            marks,
        })
    }
}

impl Manifest {
    /// Drops the workers, which take most of the memory in a long list of generations.
    pub fn without_workers(self) -> Self {
        Self { workers: Vec::new(), ..self }
    }

    /// Returns the worker of that name.
    pub fn worker(&self, name: &NodeName) -> Option<&Worker> {
        self.workers.iter().find(|worker| worker.name == *name)
    }

    /// Returns this manifest without the settings of `spec.host` that do not apply to `worker`.
    pub fn as_seen_by(&self, worker: &Worker) -> Self {
        let own = |host: Host| Host { dns: Vec::new(), search: Vec::new(), ntp: Vec::new(), ..host };
        Self { host: self.host.clone().map(|host| if worker.is_configured { host } else { own(host) }), ..self.clone() }
    }

    /// Returns the masters, and then the workers.
    pub fn hosts(&self) -> impl Iterator<Item = &Master> {
        self.voters.iter().chain(self.workers.iter().map(|worker| &worker.entry))
    }
}
