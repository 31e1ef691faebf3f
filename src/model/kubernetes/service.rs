//! Decides how the `kubernetes` Service comes to lead to the VIP, or to the masters again.
//!
//! An API server that stops removes its own endpoint, even the last one. quorate therefore keeps the VIP in an
//! EndpointSlice of its own until every master is listed again. That slice also marks the cluster as switched by quorate:
//! without it, a flag that an administrator has set stays.

use super::items;
use serde_json::{Value, json};
use std::net::SocketAddr;

/// The API server's flag that, with the value `none`, keeps it from writing the Service's endpoints.
pub const RECONCILER: &str = "endpoint-reconciler-type";
/// The name of quorate's EndpointSlice.
pub const OWN_SLICE: &str = "kubernetes-vip";
/// The name of the Service, its Endpoints and the API servers' EndpointSlice.
pub const SERVICE: &str = "kubernetes";

/// A change to the Service's endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Apply [`objects`].
    Publish(SocketAddr),
    /// Delete [`OWN_SLICE`].
    Retract,
}

/// The things that one master has left to do, in this order.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The change to the endpoints.
    pub change: Option<Change>,
    /// True if its API server has to restart with the reconciler switched.
    pub restarts: bool,
    /// The manifest's endpoint, if the API does not answer there.
    pub unheld: Option<SocketAddr>,
}

/// Plans for a master whose API server `is_listed`. `wanted` is the manifest's endpoint, `held` the first VIP at which the
/// API answers, and `slices` are the Service's.
pub fn plan(
    wanted: Option<SocketAddr>,
    held: Option<SocketAddr>,
    is_listed: bool,
    slices: &Value,
    masters: usize,
) -> Plan {
    let servers = slice(slices, SERVICE).map(endpoints).unwrap_or_default();
    let (change, restarts) = match held {
        Some(vip) => {
            let is_published = published(slices) == [vip] && (is_listed || servers == [vip]);
            ((!is_published).then_some(Change::Publish(vip)), is_listed)
        }
        None if wanted.is_some() || slice(slices, OWN_SLICE).is_none() => (None, false),
        None => {
            let listed = servers.iter().filter(|it| !published(slices).contains(it)).count();
            ((is_listed && listed >= masters).then_some(Change::Retract), !is_listed)
        }
    };
    Plan { change, restarts, unheld: wanted.filter(|_| wanted != held) }
}

/// Returns the endpoints in quorate's own slice.
pub fn published(slices: &Value) -> Vec<SocketAddr> {
    slice(slices, OWN_SLICE).map(endpoints).unwrap_or_default()
}

fn slice<'a>(slices: &'a Value, name: &str) -> Option<&'a Value> {
    items(&slices["items"]).find(|slice| slice["metadata"]["name"] == name)
}

fn endpoints(slice: &Value) -> Vec<SocketAddr> {
    let endpoint = |it: &Value| {
        let port = slice["ports"][0]["port"].as_u64()?.try_into().ok()?;
        Some(SocketAddr::new(it["addresses"][0].as_str()?.parse().ok()?, port))
    };
    items(&slice["endpoints"]).filter_map(endpoint).collect()
}

/// Returns the objects that lead to `vip`. kube-proxy needs only one slice; other programs read the API servers' objects.
pub fn objects(vip: SocketAddr) -> [Value; 3] {
    let ports = json!([{ "name": "https", "port": vip.port(), "protocol": "TCP" }]);
    let slice = |name: &str| {
        json!({
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": { "name": name, "labels": { "kubernetes.io/service-name": SERVICE } },
            "addressType": if vip.is_ipv4() { "IPv4" } else { "IPv6" },
            "endpoints": [{ "addresses": [vip.ip()], "conditions": { "ready": true } }],
            "ports": ports,
        })
    };
    let endpoints = json!({
        "apiVersion": "v1",
        "kind": "Endpoints",
        "metadata": { "name": SERVICE, "labels": { "endpointslice.kubernetes.io/skip-mirror": "true" } },
        "subsets": [{ "addresses": [{ "ip": vip.ip() }], "ports": ports }],
    });
    [slice(OWN_SLICE), slice(SERVICE), endpoints]
}

/// Returns whether the API server of this static pod lists itself in the Service.
pub fn is_listed(pod: &Value) -> bool {
    let container = &pod["spec"]["containers"][0];
    let words = items(&container["command"]).chain(items(&container["args"]));
    words.filter_map(reconciler).last() != Some("none")
}

fn reconciler(word: &Value) -> Option<&str> {
    word.as_str()?.strip_prefix("--")?.strip_prefix(RECONCILER)?.strip_prefix('=')
}

/// Switches the reconciler in the API server's static pod.
pub fn switch_pod(pod: &mut Value, is_listed: bool) {
    let mut flag = (!is_listed).then(|| format!("--{RECONCILER}=none").into());
    for list in ["/spec/containers/0/args", "/spec/containers/0/command"] {
        if let Some(words) = pod.pointer_mut(list).and_then(Value::as_array_mut) {
            words.retain(|word| reconciler(word).is_none());
            words.extend(flag.take());
        }
    }
}

/// Does the same in kubeadm's `ClusterConfiguration`, from which joins and upgrades write that pod.
pub fn switch_settings(cluster: &mut Value, is_listed: bool) {
    let is_mapping = cluster["apiVersion"] == "kubeadm.k8s.io/v1beta3";
    let old = &cluster["apiServer"]["extraArgs"];
    let new = if is_mapping {
        let mut flags = old.as_object().cloned().unwrap_or_default();
        flags.remove(RECONCILER);
        flags.extend((!is_listed).then(|| (RECONCILER.into(), "none".into())));
        Value::Object(flags)
    } else {
        let flag = (!is_listed).then(|| json!({ "name": RECONCILER, "value": "none" }));
        items(old).filter(|it| it["name"] != RECONCILER).cloned().chain(flag).collect()
    };
    if let Some(cluster) = cluster.as_object_mut() {
        let server = cluster.entry("apiServer").or_insert(Value::Null);
        let mut fields = server.as_object().cloned().unwrap_or_default();
        fields.insert("extraArgs".into(), new);
        *server = Value::Object(fields);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the slices, with the last octets of their addresses.
    fn slices(own: Option<u8>, servers: &[u8]) -> Value {
        let slice = |name, octets: &[u8]| {
            let endpoints: Vec<_> = octets.iter().map(|it| json!({ "addresses": [format!("10.0.0.{it}")] })).collect();
            json!({ "metadata": { "name": name }, "ports": [{ "port": 6443 }], "endpoints": endpoints })
        };
        let own = own.map(|octet| slice(OWN_SLICE, &[octet]));
        json!({ "items": own.into_iter().chain([slice(SERVICE, servers)]).collect::<Vec<_>>() })
    }

    #[test]
    fn the_vip_is_published_before_any_server_leaves_and_retracted_after_all_are_back() {
        let vip: SocketAddr = "10.0.0.100:6443".parse().unwrap();
        let publish = Some(Change::Publish(vip));
        for (case, wanted, is_listed, seen, change, restarts) in [
            ("the first master", Some(vip), true, slices(None, &[1, 2, 3]), publish, true),
            ("the next", Some(vip), true, slices(Some(100), &[2, 3]), None, true),
            ("the last has left", Some(vip), false, slices(Some(100), &[]), publish, false),
            ("another VIP", Some(vip), false, slices(Some(99), &[99]), publish, false),
            ("done", Some(vip), false, json!({ "items": objects(vip) }), None, false),
            ("the way back", None, false, json!({ "items": objects(vip) }), None, true),
            ("one is missing", None, true, slices(Some(100), &[1, 2]), None, false),
            ("all are back", None, true, slices(Some(100), &[1, 2, 3]), Some(Change::Retract), false),
            ("an older cluster", None, true, slices(None, &[1, 2, 3]), None, false),
            ("an administrator's own endpoints", None, false, slices(None, &[100]), None, false),
        ] {
            assert_eq!(plan(wanted, wanted, is_listed, &seen, 3), Plan { change, restarts, unheld: None }, "{case}");
        }
    }

    #[test]
    fn a_vip_that_no_master_holds_is_not_published() {
        let [old, new] = ["10.0.0.100:6443", "10.0.0.200:6443"].map(|vip| vip.parse().unwrap());
        for (held, is_listed, seen, change) in [
            (None, true, slices(None, &[1, 2, 3]), None),
            (None, false, json!({ "items": objects(old) }), None),
            (Some(old), false, json!({ "items": objects(old) }), None),
            (Some(old), false, json!({ "items": objects(new) }), Some(Change::Publish(old))),
        ] {
            assert_eq!(plan(Some(new), held, is_listed, &seen, 3), Plan { change, restarts: false, unheld: Some(new) });
        }
    }

    #[test]
    fn the_flag_is_switched_and_other_flags_stay() {
        let original = json!({ "spec": { "containers": [{ "command": ["kube-apiserver", "--v=2"] }] } });
        let mut pod = original.clone();
        for wanted in [false, false, true] {
            switch_pod(&mut pod, wanted);
            assert_eq!(is_listed(&pod), wanted);
        }
        assert_eq!(pod, original);

        let (none, verbose) = (json!({ "name": RECONCILER, "value": "none" }), json!({ "name": "v", "value": "2" }));
        for (version, before, after) in [
            ("v1beta4", json!([verbose]), json!([verbose, none])),
            ("v1beta3", json!({ "v": "2" }), json!({ "v": "2", RECONCILER: "none" })),
        ] {
            let with = |flags| json!({ "apiVersion": format!("kubeadm.k8s.io/{version}"), "apiServer": { "extraArgs": flags } });
            let mut cluster = with(&before);
            for (is_listed, expected) in [(false, &after), (false, &after), (true, &before)] {
                switch_settings(&mut cluster, is_listed);
                assert_eq!(cluster, with(expected));
            }
        }
    }
}
