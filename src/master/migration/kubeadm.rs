//! The `etcd` section of kubeadm's stored configuration, from which `kubeadm upgrade` writes the static pods.

use super::{Error, Result, pod, store};
use crate::api_client::{Api, MERGE};
use quorate_base::paths::Paths;
use serde_json::{Value, json};
use std::path::Path;

const ORIGINAL: &str = "kubeadm-etcd.json";
const STORED: &str = "/api/v1/namespaces/kube-system/configmaps/kubeadm-config";

fn ask<T>(request: impl FnOnce(Api) -> quorate_model::kubernetes::Result<T>) -> Result<T> {
    Api::new(&Paths::default()).and_then(request).map_err(|error| Error::Failed(error.to_string()))
}

/// Returns the `ClusterConfiguration`.
pub(super) fn read() -> Result<String> {
    Ok(ask(|api| api.get(STORED))?["data"]["ClusterConfiguration"].as_str().unwrap_or_default().to_owned())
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
    ask(|api| api.patch(STORED, MERGE, &patch))
}
