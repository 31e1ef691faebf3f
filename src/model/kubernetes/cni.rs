//! Compares the pod ranges in the files of flannel, Calico and Cilium with the cluster's, which `kubeadm init` fixes.

use super::{documents, items};
use crate::manifest::{Manifest, ranges};
use ipnet::IpNet;
use serde_json::Value;

/// Only documents with one of these words are parsed: the plugins' definitions have megabytes.
const MARKS: [&str; 5] = ["net-conf.json", "POOL_CIDR", "ipPools", "IPPool", "cluster-pool"];

/// The use that a plugin makes of a range.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    /// It routes the subnets that Kubernetes gives to nodes, so its range has to contain them.
    Routes,
    /// It assigns addresses itself, and kube-proxy has to recognise them as pods.
    Assigns,
}

/// Returns the first contradiction between the plugin's `objects` and the cluster's `pods`, a list with commas.
pub fn contradiction(objects: &str, pods: &str, manifest: &Manifest) -> Option<String> {
    let marked = objects.split("\n---").filter(|part| MARKS.iter().any(|mark| part.contains(mark)));
    let mut found = Vec::new();
    marked.flat_map(|part| documents(part).unwrap_or_default()).for_each(|object| collect(&object, &mut found));
    found.into_iter().find_map(|(field, usage, range)| {
        let own = nets(pods).find(|net| net.addr().is_ipv4() == range.addr().is_ipv4());
        let fault = match (usage, own, ranges::covered(manifest, &[range])) {
            (Use::Routes, Some(own), _) if !range.contains(&own) => format!("the cluster's pod range is {own}"),
            (Use::Assigns, Some(own), _) if !own.contains(&range) => format!("the cluster's pod range is {own}"),
            (.., Some(address)) => format!("that contains {address} of the manifest"),
            (Use::Routes, None, _) => "the cluster has no such pod range".into(),
            _ => return None,
        };
        Some(format!("its '{field}' is {range}, but {fault}"))
    })
}

fn nets(list: &str) -> impl Iterator<Item = IpNet> {
    list.split([',', ' ']).filter_map(|net| net.parse().ok())
}

fn collect(object: &Value, found: &mut Vec<(&'static str, Use, IpNet)>) {
    let mut add = |field, usage, list: &Value| {
        found.extend(nets(list.as_str().unwrap_or_default()).map(|range| (field, usage, range)));
    };
    let data = &object["data"];
    let flannel: Value = serde_json::from_str(data["net-conf.json"].as_str().unwrap_or_default()).unwrap_or_default();
    let is_pooled = data.get("ipam").is_none_or(|mode| mode == "cluster-pool");
    for (field, usage, holder, is_used) in [
        ("Network", Use::Routes, &flannel, flannel["EnableIPv4"] != false),
        ("IPv6Network", Use::Routes, &flannel, flannel["EnableIPv6"] == true),
        ("cluster-pool-ipv4-cidr", Use::Assigns, data, is_pooled && data["enable-ipv4"] != "false"),
        ("cluster-pool-ipv6-cidr", Use::Assigns, data, is_pooled && data["enable-ipv6"] != "false"),
    ] {
        if is_used {
            add(field, usage, &holder[field]);
        }
    }
    let spec = &object["spec"];
    let pools = items(&spec["calicoNetwork"]["ipPools"]).chain((object["kind"] == "IPPool").then_some(spec));
    let has_pods = |pool: &&Value| pool.get("allowedUses").is_none_or(|uses| items(uses).any(|it| it == "Workload"));
    pools
        .filter(|pool| pool["disabled"] != true)
        .filter(has_pods)
        .for_each(|pool| add("cidr", Use::Assigns, &pool["cidr"]));
    for variable in items(&spec["template"]["spec"]["containers"]).flat_map(|container| items(&container["env"])) {
        let known =
            ["CALICO_IPV4POOL_CIDR", "CALICO_IPV6POOL_CIDR"].into_iter().filter(|name| variable["name"] == *name);
        known.for_each(|name| add(name, Use::Assigns, &variable["value"]));
    }
    items(&object["items"]).for_each(|item| collect(item, found));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_plugins_range_is_compared() {
        let example = include_bytes!("../../../spec/examples/servers.yaml");
        let manifest = crate::manifest::parse::parse("", example).unwrap().manifest;
        let flannel = r#"data: { net-conf.json: '{ "Network": "NET" }' }"#;
        let cilium = "data: { ipam: cluster-pool, cluster-pool-ipv4-cidr: NET }";
        let operator = "items: [{ spec: { calicoNetwork: { ipPools: [{ cidr: NET }] } } }]";
        let calico =
            "spec: { template: { spec: { containers: [{ env: [{ name: CALICO_IPV4POOL_CIDR, value: NET }] }] } } }";
        let check = |object: &str, range, pods| {
            contradiction(&format!("kind: Namespace\r\n---\r\n{}", object.replace("NET", range)), pods, &manifest)
        };
        for object in [flannel, cilium, operator, calico] {
            assert_eq!(check(object, "10.244.0.0/16", "fd00::/56,10.244.0.0/16"), None);
            assert!(check(object, "10.244.0.0/16", "10.224.0.0/16").unwrap().contains("pod range is 10.224.0.0/16"));
            assert!(check(object, "10.0.0.0/8", "").unwrap().contains("of the manifest"));
            assert_eq!(check(object, "10.244.0.0/17", "10.244.0.0/16").is_some(), object == flannel);
            assert_eq!(check(object, "10.244.0.0/16", "").is_some(), object == flannel);
        }
        assert_eq!(check(&cilium.replace("ipam: cluster-pool", "ipam: kubernetes"), "10.0.0.0/8", ""), None);
    }
}
