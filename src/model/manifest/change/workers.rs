//! The effects of a change of `spec.workers`.

use super::Effects;
use crate::manifest::Manifest;
use crate::manifest::host::some_of;
use crate::manifest::worker::Worker;
use crate::manifest::worker::marks::Taint;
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
    let added: Vec<_> = new.iter().filter(|(key, _)| !old.contains_key(key)).map(|(_, it)| *it).collect();
    let risk = (added.iter().any(|it| it.marks.taints.iter().any(Taint::evicts)))
        .then_some("on an adopted node, a NoExecute taint deletes pods at once, whatever their disruption budget");
    add(added, Part::Manifest, "it adds", "each is joined, or adopted if it is a node already", risk);
    let removed = old.iter().filter(|(key, _)| !new.contains_key(key)).map(|(_, it)| *it).collect();
    let then = "each is drained, its kubelet is stopped, and its node is deleted";
    add(removed, Part::Manifest, "it removes", then, Some(REMOVES));

    let changed = |differs: fn(&Worker, &Worker) -> bool| -> Vec<&Worker> {
        new.iter().filter(|(key, is)| old.get(key).is_some_and(|was| differs(was, is))).map(|(_, it)| *it).collect()
    };
    let evicts = changed(|was, is| is.marks.taints.iter().any(|it| it.evicts() && !was.marks.taints.contains(it)));
    let risk =
        (!evicts.is_empty()).then_some("a new NoExecute taint deletes pods at once, whatever their disruption budget");
    let marked = changed(|was, is| was.marks != is.marks);
    add(
        marked,
        Part::Manifest,
        "it changes the labels or taints of",
        "the nodes get the listed ones, and lose those that are no longer listed",
        risk,
    );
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
    let then = "each is drained in turn, and reverts if the API or its gateway stops answering";
    add(changed(|was, is| was.network != is.network), Part::Network, "it changes the network of", then, None);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::parse::parse;

    #[test]
    fn a_taint_that_evicts_is_a_risk_on_a_new_worker_and_on_a_listed_one() {
        let example = include_str!("../../../../spec/examples/workers.yaml");
        let before = parse("", example.as_bytes()).unwrap().manifest;
        let add = |taint| {
            format!(
                "  workers:\n    - {{ name: w3, address: 10.20.0.23, identity: {{ hostname: w3 }}, taints: [{taint}] }}\n"
            )
        };
        for (text, is_risk) in [
            (example.replace("  workers:\n", &add("'a:NoSchedule'")), false),
            (example.replace("  workers:\n", &add("'a:NoExecute'")), true),
            (example.replace("NoSchedule", "NoExecute"), true),
        ] {
            let mut found = Effects(Vec::new());
            effects(&before, &parse("", text.as_bytes()).unwrap().manifest, &mut found);
            assert_eq!(found.0.iter().any(|it| it.risk.is_some()), is_risk, "{text}");
        }
    }
}
