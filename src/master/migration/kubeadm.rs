//! The `etcd` section of kubeadm's stored configuration, from which `kubeadm upgrade` writes the static pods.

use super::{ADMIN_CONF, Error, Result, pod, service, store};
use quorate_base::paths::Paths;
use serde_json::{Value, json};
use std::path::Path;

const ORIGINAL: &str = "kubeadm-etcd.json";

fn kubectl(arguments: &[&str]) -> Result<String> {
    service::run(
        "kubectl",
        &[&["--kubeconfig", ADMIN_CONF, "--request-timeout=30s", "-n", "kube-system"], arguments].concat(),
    )
}

/// Returns the `ClusterConfiguration`.
pub(super) fn read() -> Result<String> {
    kubectl(&["get", "configmap", "kubeadm-config", "-o", "jsonpath={.data.ClusterConfiguration}"])
}

pub(super) fn save(paths: &Paths) -> Result {
    let text = read()?;
    store::archive(paths, Path::new("kubeadm-config.yaml"), &text)?;
    store::save(paths, ORIGINAL, &pod::parse(&text)?["etcd"])
}

pub(super) fn update() -> Result {
    let [endpoint, ca, certificate, key] = pod::FLAGS.map(|(_, value)| value);
    set(json!({ "external": { "endpoints": [endpoint], "caFile": ca, "certFile": certificate, "keyFile": key } }))
}

pub(super) fn restore(paths: &Paths) -> Result {
    let missing = || {
        Error::Failed(format!(
            "'{}' is missing; copy it from another master",
            paths.migration().join(ORIGINAL).display()
        ))
    };
    set(store::load(paths, ORIGINAL)?.ok_or_else(missing)?)
}

fn set(etcd: Value) -> Result {
    let mut configuration = pod::parse(&read()?)?;
    configuration["etcd"] = etcd;
    let patch = json!({ "data": { "ClusterConfiguration": pod::print(&configuration)? } });
    kubectl(&["patch", "configmap", "kubeadm-config", "--type=merge", "--patch", &patch.to_string()]).map(drop)
}
