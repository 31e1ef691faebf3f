//! The control plane's static pods.

use super::{files, programs};
use crate::api_client::Api;
use quorate_base::paths::Paths;
use quorate_model::kubernetes::pod::{RESTARTED, SECTIONS};
use quorate_model::kubernetes::settings::merge;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::{Result, encryption, items, yaml};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

pub(super) use quorate_model::kubernetes::pod::API_SERVER;

pub(super) const ALL: [&str; 3] = [API_SERVER, SECTIONS[1].0, SECTIONS[2].0];

pub(super) fn file(paths: &Paths, name: &str) -> PathBuf {
    paths.kubernetes().join(format!("manifests/{name}.yaml"))
}

pub(super) fn any(paths: &Paths) -> bool {
    ALL.iter().any(|name| file(paths, name).try_exists().unwrap_or(true))
}

pub(super) fn read(paths: &Paths, name: &str) -> Result<Option<Value>> {
    files::read_yaml(&file(paths, name))
}

/// Returns those that exist.
pub(super) fn all(paths: &Paths) -> Result<BTreeMap<&'static str, Value>> {
    ALL.into_iter().filter_map(|name| read(paths, name).map(|pod| Some((name, pod?))).transpose()).collect()
}

pub(super) fn version(pod: &Value) -> Result<Version> {
    programs::version(pod["spec"]["containers"][0]["image"].as_str().unwrap_or_default())
}

pub(super) fn oldest(paths: &Paths) -> Result<Option<Version>> {
    let pods = ALL.iter().filter_map(|name| read(paths, name).transpose());
    Ok(pods.map(|pod| version(&pod?)).collect::<Result<Vec<_>>>()?.into_iter().min())
}

/// Returns the versions of the cluster's API servers, and of this master's oldest component.
pub(super) fn server_versions(paths: &Paths) -> Result<Vec<Version>> {
    let servers = Api::new(paths)?.get(&format!("{}/pods?labelSelector=component=kube-apiserver", super::SYSTEM))?;
    let mut servers = quorate_model::kubernetes::items(&servers["items"]).map(version).collect::<Result<Vec<_>>>()?;
    servers.extend(oldest(paths)?);
    Ok(servers)
}

pub(super) fn restart(paths: &Paths, name: &str) -> Result {
    restart_with(paths, name, |_| {})
}

pub(super) fn restart_with(paths: &Paths, name: &str, change: impl FnOnce(&mut Value)) -> Result {
    let Some(mut pod) = read(paths, name)? else { return Ok(()) };
    change(&mut pod);
    write(paths, name, pod)
}

/// Writes a pod with a new stamp, so that kubelet replaces the one that runs.
pub(super) fn write(paths: &Paths, name: &str, mut pod: Value) -> Result {
    merge(
        &mut pod,
        &json!({ "metadata": { "annotations": { RESTARTED: format!("@{}", quorate_base::clock::now()) } } }),
    );
    files::write(&file(paths, name), &yaml(&pod)?)
}

/// Returns whether the API's `mirror` shows this very `pod` as ready.
pub(super) fn is_ready(pod: &Value, mirror: &Value) -> bool {
    let stamp = |pod: &Value| pod["metadata"]["annotations"][RESTARTED].clone();
    pod["spec"]["containers"][0]["name"] == mirror["spec"]["containers"][0]["name"]
        && version(pod) == version(mirror)
        && stamp(pod) == stamp(mirror)
        && mirror["status"]["containerStatuses"][0]["ready"] == true
}

/// Returns the address of the pod's liveness probe.
pub(super) fn probed(pod: &Value) -> Option<SocketAddr> {
    let container = &pod["spec"]["containers"][0];
    let probe = &container["livenessProbe"]["httpGet"];
    let named = || items(&container["ports"]).find(|port| port["name"] == probe["port"])?["containerPort"].as_u64();
    let host = probe["host"].as_str().map_or(Some(Ipv4Addr::LOCALHOST.into()), |host| host.parse().ok())?;
    Some(SocketAddr::new(host, probe["port"].as_u64().or_else(named)?.try_into().ok()?))
}

/// Returns each flag of the pod that names something on a host volume, with its path on the host.
pub(super) fn host_files(pod: &Value) -> impl Iterator<Item = (&str, PathBuf)> {
    let container = &pod["spec"]["containers"][0];
    items(&container["command"]).chain(items(&container["args"])).filter_map(move |word| {
        let (flag, value) = word.as_str()?.split_once('=')?;
        let mounts = items(&container["volumeMounts"])
            .filter_map(|mount| Some((mount, Path::new(value).strip_prefix(mount["mountPath"].as_str()?).ok()?)));
        let (mount, rest) = mounts.min_by_key(|(_, rest)| rest.iter().count())?;
        let volume = items(&pod["spec"]["volumes"]).find(|volume| volume["name"] == mount["name"])?;
        Some((flag, Path::new(volume["hostPath"]["path"].as_str()?).iter().chain(rest).collect()))
    })
}

/// Returns whether a flag names a file that its component reads.
pub(super) fn is_input(flag: &str) -> bool {
    flag.ends_with("-file") || flag.ends_with("config")
}

/// Returns the API server's encryption configuration, by its path on the host.
pub(super) fn encryption_file(server: &Value) -> Option<PathBuf> {
    host_files(server).filter(|(flag, _)| flag.strip_prefix("--") == Some(encryption::FLAG)).last().map(|it| it.1)
}

/// Returns the addresses of this host's links.
pub(super) fn host_addresses() -> Vec<IpAddr> {
    let all = nix::ifaddrs::getifaddrs().into_iter().flatten().filter_map(|link| link.address);
    all.filter_map(|it| it.as_sockaddr_in().map(|v4| v4.ip().into()).or(it.as_sockaddr_in6().map(|v6| v6.ip().into())))
        .collect()
}
