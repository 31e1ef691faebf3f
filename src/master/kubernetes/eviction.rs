//! Evicts this master's pods before a reboot. `kubectl drain` would either stop at a pod without a controller, or delete it.

use crate::api_client::{self, Api, MERGE, escaped};
use quorate_model::kubernetes::eviction::{id, is_leaving, may_go, movable, replica_selector, replicas};
use quorate_model::kubernetes::{Error, Result};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Twice a pod's default grace period, and half of the time for which the lock waits for the reboot.
const LIMIT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_secs(1);

/// Cordons `node`, evicts the pods that it has then, and waits until they are gone. The error names one that is left.
#[expect(clippy::disallowed_methods, reason = "a driver: it waits by the real clock")]
pub(super) fn evict(api: &Api, node: &str) -> Result {
    let (start, mut refusals) = (Instant::now(), BTreeMap::new());
    cordon(api, node, true)?;
    let mut found = None;
    loop {
        let all = on_node(api, node)?;
        let mut here = movable(&all);
        // The replacement of a pod that tolerates the cordon may land here again, any number of times.
        let found: &Vec<_> =
            found.get_or_insert_with(|| here.iter().map(|pod| pod["metadata"]["uid"].clone()).collect());
        here.retain(|pod| found.contains(&pod["metadata"]["uid"]));
        let Some(first) = here.first() else { return Ok(()) };
        if start.elapsed() >= LIMIT {
            let (count, (namespace, name), limit) = (here.len(), id(first), LIMIT.as_secs());
            let why = refusals.remove(&path(first)).map(|why| format!(": {why}")).unwrap_or_default();
            return Err(Error::Waiting(format!("{count} left after {limit} s, such as {namespace}/{name}{why}")));
        }
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for pod in &here {
            groups.entry((id(pod).0, replica_selector(pod, &here))).or_default().push(*pod);
        }
        for ((namespace, selector), pods) in groups.iter().take_while(|_| start.elapsed() < LIMIT) {
            let elsewhere = match selector {
                Some(labels) => {
                    list(api, &format!("/api/v1/namespaces/{namespace}/pods"), &format!("!={node}"), labels)?
                }
                None => Value::Null,
            };
            let elsewhere = replicas(&elsewhere, quorate_base::clock::now());
            for pod in pods.iter().filter(|pod| start.elapsed() < LIMIT && !is_leaving(pod)) {
                let asked = match may_go(pod, &here, &elsewhere) {
                    true => request(api, pod, false),
                    false => Err(Error::Waiting("it stays until a replica on another node is ready".into())),
                };
                match asked {
                    Ok(()) => refusals.remove(&path(pod)),
                    Err(why) => refusals.insert(path(pod), why),
                };
            }
        }
        std::thread::sleep(PAUSE);
    }
}

/// Evicts the pods that [`evict`] has left, because the reboot would end them anyway. A dry run comes first, so that
/// none goes in vain.
///
/// # Errors
/// A disruption budget forbids it, or the API does not answer.
pub(super) fn evict_rest(api: &Api, node: &str) -> Result {
    let all = on_node(api, node)?;
    for is_dry_run in [true, false] {
        for pod in movable(&all).into_iter().filter(|pod| !is_leaving(pod)) {
            let (namespace, name) = id(pod);
            let stays = |why| Error::Refused(format!("the pod {namespace}/{name} cannot be evicted: {why}"));
            request(api, pod, is_dry_run).map_err(stays)?;
        }
    }
    Ok(())
}

/// Keeps new pods off `node`, or ends that.
pub(super) fn cordon(api: &Api, node: &str, is_cordoned: bool) -> Result {
    api.patch(&api_client::node(node), MERGE, &json!({ "spec": { "unschedulable": is_cordoned.then_some(true) } }))
}

/// Lists the pods of all namespaces on `node`.
pub(super) fn on_node(api: &Api, node: &str) -> Result<Value> {
    list(api, "/api/v1/pods", &format!("={node}"), "")
}

/// Lists the `pods` that match `labels` and whose node matches `node`, which is `=NAME` or `!=NAME`.
fn list(api: &Api, pods: &str, node: &str, labels: &str) -> Result<Value> {
    api.get(&format!("{pods}?fieldSelector=spec.nodeName{}&labelSelector={}", escaped(node), escaped(labels)))
}

fn path(pod: &Value) -> String {
    let (namespace, name) = id(pod);
    format!("/api/v1/namespaces/{namespace}/pods/{name}/eviction")
}

fn request(api: &Api, pod: &Value, is_dry_run: bool) -> Result {
    // A StatefulSet's replacement has the same name.
    let options =
        json!({ "preconditions": { "uid": pod["metadata"]["uid"] }, "dryRun": is_dry_run.then_some(["All"]) });
    let metadata = json!({ "name": id(pod).1 });
    let eviction =
        json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata, "deleteOptions": options });
    api.create(&path(pod), &eviction).map(drop)
}
