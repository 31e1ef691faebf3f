//! The rules for `spec.workers`. [`super::masters`] keeps all hosts apart.

use super::host::{self, Fault, fault};
use super::{Found, links};
use crate::manifest::document::Spec;
use crate::manifest::document::worker::Worker;
use crate::manifest::host::{Host, Network, hostname};
use crate::manifest::worker::{MOST_DEFAULT_MARKS, MOST_WORKERS};
use std::collections::BTreeSet;

fn defaults(spec: &Spec, found: &mut Found<'_>) {
    let Some(defaults) = spec.worker_defaults.as_ref().map(|it| &it.value) else { return };
    let labels = defaults.labels.as_ref().map(|it| ("labels", it.value.0.len(), &it.place));
    let taints = defaults.taints.as_ref().map(|it| ("taints", it.value.len(), &it.place));
    for (kind, count, place) in labels.into_iter().chain(taints).filter(|it| it.1 > MOST_DEFAULT_MARKS) {
        let (field, what) = (format!("spec.workerDefaults.{kind}"), format!("there are {count} default {kind}"));
        let why = format!("each worker gets a copy, so there may be at most {MOST_DEFAULT_MARKS}");
        found.invalid("worker-count", &field, place, what, &why, "move some to the workers that need them");
    }
}

pub(super) fn workers(spec: &Spec, found: &mut Found<'_>) {
    defaults(spec, found);
    let Some(workers) = spec.workers.as_ref().filter(|it| !it.value.is_empty()) else { return };
    let (count, place) = (workers.value.len(), &workers.place);
    if count > MOST_WORKERS {
        let why = format!("a manifest lists at most {MOST_WORKERS}");
        let instead = "leave some out, and join those with kubeadm";
        return found.invalid(
            "worker-count",
            "spec.workers",
            place,
            format!("there are {count} workers"),
            &why,
            instead,
        );
    }
    if spec.api.is_none() && found.all_read("spec.api") {
        let (what, why) = ("there are workers, but no 'spec.api'".into(), "workers join the masters' Kubernetes");
        let instead = "add 'api: { renew: true }' to 'spec', or remove 'workers'";
        found.invalid("workers-without-api", "spec.workers", place, what, why, instead);
    }
    if !["spec.host", "spec.worker"].iter().all(|field| found.all_read(field)) {
        return;
    }
    let mut names: BTreeSet<_> =
        Host::of(spec).unwrap_or_default().names.values().map(|it| it.to_lowercase()).collect();
    let mut used: BTreeSet<_> = spec.all_hosts().filter_map(|(_, it)| Some(it.address?.value)).collect();
    used.extend(host::vips(spec));
    for (at, worker) in workers.value.iter().enumerate() {
        let entry = worker.value.entry();
        let name = hostname(&entry).filter(|name| spec.host.is_some() && !names.insert(name.to_lowercase()));
        let twice = host::further_addresses(&entry).find(|address| !used.insert(*address));
        let fault = settings(spec, &worker.value)
            .or_else(|| fault("", format!("two hosts get the host name '{}'", name?), "give each its own 'host.name'"))
            .or_else(|| fault("", format!("the address {} is used twice", twice?), "give each host its own address"));
        if let Some(Fault { what, instead, .. }) = fault {
            let (field, why) = (format!("spec.workers[{at}]"), "the worker could not be configured this way");
            found.invalid("host-settings", &field, &worker.place, what, why, instead);
        }
    }
}

fn settings(spec: &Spec, worker: &Worker) -> Option<Fault> {
    let (entry, shared) = (worker.entry(), spec.network_of(worker));
    host::overrides(spec, &entry, shared.is_some(), "worker").or_else(|| {
        let (shared, name, address) = (shared?, &entry.name.as_ref()?.value, entry.address.as_ref()?.value);
        if spec.host.is_none() {
            return fault("", "a worker's 'network' has no effect without 'spec.host'", "add 'host: {}' to 'spec'");
        }
        let is_router = Network::of(shared, &entry).routers().any(|router| router == address);
        let router =
            || fault("", format!("'{name}' has its gateway's address"), "correct its address").filter(|_| is_router);
        host::network(shared).or_else(|| links::check(&[], shared, &entry)).or_else(router)
    })
}
