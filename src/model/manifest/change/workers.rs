//! The effects of a change of `spec.workers`.

use super::Effects;
use crate::manifest::Manifest;
use crate::manifest::host::some_of;
use crate::manifest::worker::Worker;
use quorate_base::plan::Part;
use std::collections::BTreeMap;

const REMOVES: &str = "their pods are evicted, and data on their local volumes is left behind. To keep one as a node that \
                       quorate leaves alone, first run 'kubectl annotate node NAME quorate/worker-'";

pub(super) fn effects(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let mut add = |workers: Vec<&Worker>, part, what: &str, then, risk| {
        if !workers.is_empty() {
            let noun = if workers.len() == 1 { "the worker" } else { "the workers" };
            let names = some_of(workers.iter().map(|it| format!("'{}'", it.name)));
            effects.add(part, format!("{what} {noun} {names}"), then, risk);
        }
    };
    // A worker with another name or address leaves and joins again.
    let [old, new] = [before, after]
        .map(|it| it.workers.iter().map(|worker| ((&worker.name, worker.address), worker)).collect::<BTreeMap<_, _>>());
    let added = new.iter().filter(|(key, _)| !old.contains_key(key)).map(|(_, it)| *it).collect();
    add(added, Part::Manifest, "it adds", "'quorate apply --key' joins or adopts them", None);
    let removed = old.iter().filter(|(key, _)| !new.contains_key(key)).map(|(_, it)| *it).collect();
    let then = "'quorate apply --key' drains them, stops their kubelets and deletes their nodes";
    add(removed, Part::Manifest, "it removes", then, Some(REMOVES));

    let changed = |differs: fn(&Worker, &Worker) -> bool| -> Vec<&Worker> {
        new.iter().filter(|(key, is)| old.get(key).is_some_and(|was| differs(was, is))).map(|(_, it)| *it).collect()
    };
    let evicts =
        changed(|was, is| is.marks.taints.iter().any(|it| it.effect == "NoExecute" && !was.marks.taints.contains(it)));
    let risk =
        (!evicts.is_empty()).then_some("a new NoExecute taint deletes pods at once, whatever their disruption budget");
    let marked = changed(|was, is| was.marks != is.marks);
    add(marked, Part::Manifest, "it changes the labels or taints of", "'quorate apply --key' sets them", risk);
    let (replaced, then) =
        (changed(|was, is| was.identity != is.identity), "the hosts that match take over their nodes");
    add(
        replaced,
        Part::Manifest,
        "it changes the identity of",
        then,
        Some("a replaced host is not drained, so switch it off"),
    );
    let renamed = changed(|was, is| was.hostname != is.hostname && is.hostname.is_some());
    let risk = Some("a kubelet that joined under another host name has to join again");
    add(renamed, Part::Network, "it sets the host name of", "each applies it when it accepts the manifest", risk);
    let then = "'quorate apply --key' drains them in turn; each reverts if the API or its gateway stops answering";
    add(changed(|was, is| was.network != is.network), Part::Network, "it changes the network of", then, None);
}
