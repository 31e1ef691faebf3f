//! The fields of kubeadm that the manifest decides. A value that agrees with it is accepted.

use super::{Input, Weight};
use crate::kubernetes::older::FLAG_LISTS;
use crate::kubernetes::service::RECONCILER;
use crate::kubernetes::settings::{CLUSTER, INIT, JOIN, PKI, Settings, UPGRADE};
use crate::manifest::{Manifest, api, ranges};
use ipnet::IpNet;
use serde_json::Value;
use std::collections::BTreeSet;

const NO_TOKEN: &str = "is not used: masters join without it, and 'kubeadm token create' makes tokens for workers";
const ETCD_FILES: &str = "quorate issues the certificates for etcd";
const UNUSED: [(&str, &str, &str); 5] = [
    (INIT, "bootstrapTokens", NO_TOKEN),
    (JOIN, "discovery", NO_TOKEN),
    (INIT, "certificateKey", "is not used: the shared keys travel over SSH"),
    (JOIN, "controlPlane/certificateKey", "is not used: the shared keys travel over SSH"),
    (UPGRADE, "apply/kubernetesVersion", "is not used: 'quorate kubernetes upgrade' names the version"),
];
/// quorate adds to these fields, which would replace a value of another type.
const MAPPINGS: [&str; 8] = [
    "apiServer",
    "controllerManager",
    "scheduler",
    "networking",
    "nodeRegistration",
    "localAPIEndpoint",
    "controlPlane",
    "apply",
];
const LISTS: [&str; 3] = ["apiServer/certSANs", "apiServer/extraVolumes", "skipPhases"];

pub(super) fn check(input: &mut Input, manifest: &Manifest, generated: &Settings) {
    let port = api::port(manifest).to_string();
    for kind in [CLUSTER, INIT, JOIN, UPGRADE] {
        shapes(input, kind);
        decided(input, kind, "dryRun", |value| value == "false", "remove it, and add '--dry-run' to the command");
    }
    for (kind, path, why) in UNUSED {
        if input.take(kind, path).is_some() {
            input.remark(Weight::Note, kind, path, why);
        }
    }
    let own = api::own_names(manifest, &manifest.voters);
    for (kind, endpoint) in [(INIT, "localAPIEndpoint"), (JOIN, "controlPlane/localAPIEndpoint")] {
        let remedy = "write the port into 'spec.api.port' of the manifest";
        decided(input, kind, &format!("{endpoint}/bindPort"), |value| value == port || value == "0", remedy);
        per_master(input, kind, &format!("{endpoint}/advertiseAddress"), &own);
        for path in ["name", "kubeletExtraArgs/node-ip", "kubeletExtraArgs/hostname-override"] {
            per_master(input, kind, &format!("nodeRegistration/{path}"), &own);
        }
    }
    per_master(input, CLUSTER, "apiServer/extraArgs/advertise-address", &own);
    let endpoint = generated.endpoint().unwrap_or_default();
    let is_ours = |value: &str| [value.to_owned(), format!("{value}:{port}")].iter().any(|it| it == endpoint);
    let remedy = format!("it is {endpoint} there; remove it, or write a DNS name into 'spec.api.endpoint'");
    decided(input, CLUSTER, "controlPlaneEndpoint", |value| is_ours(&value.to_ascii_lowercase()), &remedy);
    decided(input, CLUSTER, "certificatesDir", |value| value.trim_end_matches('/') == PKI, "remove it");
    api_flags(input, &port);
    let reconciler = format!("apiServer/extraArgs/{RECONCILER}");
    if api::service_vip(manifest).is_some() && input.get(CLUSTER, &reconciler).is_some_and(|it| text(it) != "none") {
        input.take(CLUSTER, &reconciler);
        input.remark(Weight::Note, CLUSTER, &reconciler, "is not used: 'spec.api.service: vip' sets it to 'none'");
    }
    etcd(input, generated);
    networks(input, manifest, generated);
}

fn text(value: &Value) -> String {
    let value = value.get("value").unwrap_or(value);
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn shapes(input: &mut Input, kind: &str) {
    let mut expect = |paths: &[&str], is: fn(&Value) -> bool, what: &str| {
        for path in paths {
            if input.get(kind, path).is_some_and(|value| !is(value)) {
                input.take(kind, path);
                input.remark(Weight::Refused, kind, path, what);
            }
        }
    };
    expect(&MAPPINGS, Value::is_object, "has to be a mapping");
    expect(&LISTS, Value::is_array, "has to be a list");
    let flags = "has to be a list of '{ name: FLAG, value: TEXT }' in v1beta4; write that, or go back to v1beta3";
    expect(&FLAG_LISTS, Value::is_array, flags);
}

/// Removes a field whose value quorate supplies, and refuses it unless it `agrees`.
fn decided(input: &mut Input, kind: &str, path: &str, agrees: impl Fn(&str) -> bool, remedy: &str) {
    if input.take(kind, path).is_some_and(|value| !agrees(&text(&value))) {
        input.remark(Weight::Refused, kind, path, &format!("contradicts the manifest; {remedy}"));
    }
}

/// Removes a name or address of one master, since the file serves all of them.
fn per_master(input: &mut Input, kind: &str, path: &str, own: &[String]) {
    let Some(value) = input.take(kind, path) else { return };
    let is_known = |part: &str| ["", "0.0.0.0"].contains(&part) || own.contains(&api::canonical(part));
    match text(&value).split(',').all(is_known) {
        true => input.remark(Weight::Note, kind, path, "is replaced on each master by its value in the manifest"),
        false => input.remark(Weight::Refused, kind, path, "belongs to no master of the manifest; remove it"),
    }
}

fn api_flags(input: &mut Input, port: &str) {
    for (name, harmless, remedy) in [
        ("bind-address", &["0.0.0.0", "::"][..], "the server has to answer at the VIP and on loopback"),
        ("secure-port", &[port], "write the port into 'spec.api.port' of the manifest"),
        ("etcd-servers", &["https://127.0.0.1:2379"], "each server uses its own master's member"),
        ("etcd-cafile", &["/run/quorate/apiserver/ca.crt"], ETCD_FILES),
        ("etcd-certfile", &["/run/quorate/apiserver/apiserver-etcd-client.crt"], ETCD_FILES),
        ("etcd-keyfile", &["/run/quorate/apiserver/apiserver-etcd-client.key"], ETCD_FILES),
        (
            "anonymous-auth",
            &["true", "True", "TRUE", "t", "T", "1"],
            "the probes are anonymous, so limit that access with 'authentication-config'",
        ),
    ] {
        let path = format!("apiServer/extraArgs/{name}");
        if input.get(CLUSTER, &path).is_some_and(|flag| !harmless.contains(&text(flag).as_str())) {
            input.take(CLUSTER, &path);
            input.remark(Weight::Refused, CLUSTER, &path, &format!("would break the masters; remove it: {remedy}"));
        }
    }
}

fn etcd(input: &mut Input, generated: &Settings) {
    if input.take(CLUSTER, "etcd/local/dataDir").is_some() {
        input.remark(Weight::Note, CLUSTER, "etcd/local", "is not used: quorate runs etcd, outside Kubernetes");
    }
    let is_empty = |value: &Value| value.as_object().is_some_and(serde_json::Map::is_empty);
    // From 1.35 on, kubeadm stores this copy of 'endpoints' in the cluster.
    if input.get(CLUSTER, "etcd/external/httpEndpoints") == input.get(CLUSTER, "etcd/external/endpoints") {
        input.take(CLUSTER, "etcd/external/httpEndpoints");
    }
    let Some(etcd) = input.take(CLUSTER, "etcd") else { return };
    let ours = &generated.of(CLUSTER)["etcd"];
    for (key, _) in etcd.as_object().into_iter().flatten().filter(|(key, it)| !is_empty(it) && ours[*key] != **it) {
        let what = "cannot be used, because quorate runs etcd; remove it, and see 'spec.etcd' in the manifest";
        input.remark(Weight::Refused, CLUSTER, &format!("etcd/{key}"), what);
    }
}

/// Gives the file's ranges the manifest's checks.
fn networks(input: &mut Input, manifest: &Manifest, generated: &Settings) {
    let parse = |value: &Value| text(value).split(',').map(|it| it.trim().parse().ok()).collect::<Option<Vec<IpNet>>>();
    let ours = generated.of(CLUSTER);
    let places = [
        ("podSubnet", "controllerManager/extraArgs/cluster-cidr"),
        ("serviceSubnet", "apiServer/extraArgs/service-cluster-ip-range"),
    ];
    let (mut all, mut written) = ([Vec::new(), Vec::new()], [None, None]);
    for (at, (key, flag)) in places.into_iter().enumerate() {
        let ours = ours["networking"].get(key).and_then(parse);
        all[at] = ours.clone().unwrap_or_default();
        for path in [format!("networking/{key}"), flag.to_owned()] {
            let Some(value) = input.get(CLUSTER, &path).filter(|value| *value != "") else { continue };
            let problem = match (parse(value), &ours) {
                (None, _) => "is no address range; write one like 10.244.0.0/16".to_owned(),
                (Some(nets), Some(ours)) if BTreeSet::from_iter(&nets) == BTreeSet::from_iter(ours) => continue,
                (Some(_), Some(_)) => {
                    "contradicts the manifest; remove it. 'spec.networks' sets the ranges of a new cluster".to_owned()
                }
                (Some(nets), None) => match ranges::covered(manifest, &nets) {
                    Some(address) => {
                        format!("contains {address} of the manifest; choose a range that nothing else uses")
                    }
                    None => {
                        (all[at], written[at]) = (nets, Some(path));
                        continue;
                    }
                },
            };
            input.take(CLUSTER, &path);
            input.remark(Weight::Refused, CLUSTER, &path, &problem);
        }
    }
    for fault in ranges::of(manifest, &all[0], &all[1]) {
        // An overlap of the two ranges is reported for the pods.
        let other = written[1].as_ref().filter(|_| all[1].iter().any(|net| fault.what.contains(&net.to_string())));
        if let Some(path) = written[usize::from(!fault.is_of_pods)].as_ref().or(other) {
            input.remark(Weight::Note, CLUSTER, path, &format!("may not work: {}; {}", fault.what, fault.instead));
        }
    }
}
