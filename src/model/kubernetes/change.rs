//! Decides what `quorate kubernetes configure` changes on a running control plane, and what it refuses.

use super::pod::{self, Fields, SECTIONS};
use super::settings::{CLUSTER, INIT, JOIN, PKI, Settings, UPGRADE, merge};
use super::{Error, Result, items};
use quorate_base::sanitize;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

const RANGES: &str = "pods, nodes and Services have addresses from that range";
const TOKENS: &str = "the servers would reject each other's service account tokens";
/// The flags that have to stay as they are, each with the reason.
const FIXED: [(&str, &str); 10] = [
    ("--service-cluster-ip-range", RANGES),
    ("--cluster-cidr", RANGES),
    ("--node-cidr-mask-size", RANGES),
    ("--node-cidr-mask-size-ipv4", RANGES),
    ("--node-cidr-mask-size-ipv6", RANGES),
    ("--service-account-issuer", TOKENS),
    ("--service-account-signing-key-file", TOKENS),
    ("--service-account-private-key-file", TOKENS),
    ("--etcd-prefix", "the server would see an empty cluster"),
    ("--secure-port", "the VIP's clients would reach only some of the servers"),
];
/// The stems of kubeadm's own files in /etc/kubernetes and its `pki`.
const KUBEADMS: [&str; 11] = [
    "admin",
    "super-admin",
    "kubelet",
    "controller-manager",
    "scheduler",
    "ca",
    "sa",
    "apiserver",
    "apiserver-kubelet-client",
    "front-proxy-ca",
    "front-proxy-client",
];

/// The extent of a change. Each includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reach {
    /// The names in the API server's certificate. Every master gets them before any client uses one.
    Names,
    /// The master's address and the endpoint. Edits by hand stay.
    Addresses,
    /// The static pods as kubeadm writes them, and the user's files.
    Settings,
}

/// Files by their paths on a master.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Files(pub BTreeMap<PathBuf, String>);

impl std::fmt::Debug for Files {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

/// The change that the workstation asks for, beside the request's settings.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Change {
    /// Its extent.
    pub reach: Reach,
    /// The user's files.
    pub files: Files,
    /// True if edits by hand may be lost.
    pub overwrites: bool,
}

/// The effect of a change on one master.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// The names that its certificate lacks.
    pub names: Vec<String>,
    /// The other changes, in words.
    pub lines: Vec<String>,
    /// The edits by hand that would be lost.
    pub lost: Vec<String>,
}

/// The work on one master.
#[derive(Debug, Default)]
pub struct Edit {
    /// The new files, other than static pods.
    pub files: Files,
    /// The static pods that restart, with their new content.
    pub pods: Vec<(&'static str, Value)>,
    /// True if kubelet restarts.
    pub restarts_kubelet: bool,
    /// True if the master's address changes.
    pub renumbers: bool,
    /// True if it only restarts or readdresses a control plane that cannot serve as it is.
    pub is_repair: bool,
    /// The same in words.
    pub difference: Difference,
}

impl Edit {
    /// Returns whether the master has to hand the VIP over.
    pub fn restarts_api_server(&self) -> bool {
        self.pods.iter().any(|(name, _)| *name == pod::API_SERVER)
    }

    /// Returns whether it changes nothing.
    pub fn is_empty(&self) -> bool {
        self.files.0.is_empty() && self.pods.is_empty()
    }
}

/// Returns the `stored` settings after the user's file. A `ClusterConfiguration` replaces the three components'
/// sections; its other fields keep their values unless it sets them. Certificate names are never dropped, since clients
/// may still use them.
pub fn wanted(stored: &Settings, given: &Settings) -> Settings {
    let mut wanted = stored.clone();
    wanted
        .0
        .extend([INIT, JOIN, UPGRADE].into_iter().filter_map(|kind| Some((kind.into(), given.0.get(kind)?.clone()))));
    if let Some(given) = given.0.get(CLUSTER) {
        let mut cluster = stored.of(CLUSTER);
        SECTIONS.iter().for_each(|(_, section)| cluster[section] = json!({}));
        cluster["apiServer"]["certSANs"] = json!(stored.names());
        merge(&mut cluster, given);
        wanted.0.insert(CLUSTER.into(), cluster);
    }
    wanted
}

/// Compares a pod's `running` fields with the `wanted` ones. A value is an edit by hand unless one of the `known`
/// versions of that pod has it.
///
/// # Errors
/// A flag would change that cannot be changed safely.
pub fn compare(name: &str, running: &Fields, wanted: &Fields, known: &[&Fields], found: &mut Difference) -> Result {
    for path in pod::differing(running, wanted) {
        let line = sanitize::line(&format!("{name}: {}", pod::describe(path, running, wanted)));
        if let Some((_, why)) = FIXED.iter().find(|(flag, _)| *flag == path) {
            return Err(Error::Refused(format!("cannot do this safely, because {why}: {line}; keep the old value")));
        }
        let is_by_hand = running.get(path).is_some_and(|it| {
            known.iter().all(|known| known.get(path) != Some(it))
                && !super::proxy::only_adds(path, it, wanted.get(path))
        });
        if is_by_hand { &mut found.lost } else { &mut found.lines }.push(line);
    }
    Ok(())
}

/// Checks the flags by which an API server would certainly reject pods' present tokens. [`super::proof`] finds the rest.
///
/// # Errors
/// The `new` server lacks their audience, or all of the `old` one's public keys.
pub fn check_tokens(old: &Value, new: &Value) -> Result {
    fn values<'a>(server: &'a Value, flag: &str) -> Vec<&'a str> {
        let given = pod::flags(server).filter(|(name, _)| *name == flag);
        given.flat_map(|(_, list)| list.split(',')).filter(|value| !value.is_empty()).collect()
    }
    let issuers = values(old, "service-account-issuer");
    for (flag, default) in [("api-audiences", issuers), ("service-account-key-file", Vec::new())] {
        let [before, after] = [old, new]
            .map(|it| Some(values(it, flag)).filter(|all| !all.is_empty()).unwrap_or_else(|| default.clone()));
        // Tokens from before the list was set have only the default.
        let dropped = before.iter().find(|value| default.contains(value) && !after.contains(value));
        if let Some(value) = dropped.or(before.first().filter(|_| before.iter().all(|it| !after.contains(it)))) {
            let value = sanitize::line(value);
            return Err(Error::Refused(format!(
                "pods' tokens would get 401, because --{flag} loses {value}; list that flag once more, with this value"
            )));
        }
    }
    Ok(())
}

/// Returns the path on a master of the file with this `name` that a flag of the settings names.
pub fn named_path(settings: &Settings, name: &std::ffi::OsStr) -> Option<PathBuf> {
    let cluster = settings.of(CLUSTER);
    SECTIONS.iter().find_map(|(_, section)| {
        let mut values = items(&cluster[section]["extraArgs"]).filter_map(|flag| flag["value"].as_str()).map(Path::new);
        let path = values.find(|path| path.is_absolute() && path.file_name() == Some(name))?;
        let volumes = items(&cluster[section]["extraVolumes"]);
        let volumes = volumes.filter_map(|it| it["mountPath"].as_str().zip(it["hostPath"].as_str()));
        // The innermost mount counts, and kubeadm has one of its own.
        let mounts = volumes.chain((*section != "scheduler").then_some((PKI, PKI)));
        let mounts = mounts.filter_map(|(mount, host)| Some((Path::new(host), path.strip_prefix(mount).ok()?)));
        let innermost = mounts.min_by_key(|(_, rest)| rest.iter().count());
        Some(innermost.map_or_else(|| path.to_owned(), |(host, rest)| host.iter().chain(rest).collect()))
    })
}

/// Checks that a user's file may be written to `path`.
///
/// # Errors
/// It is outside /etc/kubernetes, the only folder that every master keeps, or would replace a file of kubeadm.
pub fn check_path(path: &Path) -> Result {
    let is_plain = path.components().all(|part| matches!(part, Component::RootDir | Component::Normal(_)));
    let is_below = path.parent().is_some_and(|parent| parent.starts_with("/etc/kubernetes"));
    let is_in = |folder: &str, extensions: &[&str]| {
        path.parent() == Some(Path::new(folder))
            && path.extension().is_some_and(|it| extensions.iter().any(|e| it == *e))
    };
    let is_kubeadms = path.file_stem().is_some_and(|stem| KUBEADMS.iter().any(|it| stem == *it))
        && (is_in("/etc/kubernetes", &["conf"]) || is_in(PKI, &["crt", "key", "pub"]));
    let shown = sanitize::path(path);
    if !is_plain || !is_below || path.starts_with("/etc/kubernetes/manifests") {
        return Err(Error::Refused(format!("'{shown}' is no place for your files; choose a path in {PKI}")));
    }
    if is_kubeadms {
        return Err(Error::Refused(format!("'{shown}' belongs to kubeadm; choose another name")));
    }
    Ok(())
}

/// Returns kubelet's flags with these addresses, if its `--node-ip` begins with another one.
pub fn with_node_ip(flags: &str, addresses: &str) -> Option<String> {
    let word = flags.split([' ', '"']).find(|word| word.starts_with("--node-ip="))?;
    let first = |list: &str| crate::manifest::api::canonical(list.split(',').next().unwrap_or_default());
    let differs = first(word.trim_start_matches("--node-ip=")) != first(addresses);
    differs.then(|| flags.replacen(word, &format!("--node-ip={addresses}"), 1))
}

#[cfg(test)]
mod tests;
