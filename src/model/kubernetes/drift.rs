//! Finds where a master's control plane differs from the manifest and from kubeadm's stored settings.

use super::pod::{self, API_SERVER, SECTIONS};
use super::service::RECONCILER;
use super::settings::{CLUSTER, Settings};
use super::state::{ClosedBy, Drift};
use super::{encryption, endpoint, items};
use crate::manifest::host::joined;
use crate::manifest::{Manifest, Master, api};
use quorate_base::ident::{Digest, NodeName};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The digests of the keys that all API servers have to share, by their names.
pub type KeyDigests = BTreeMap<String, Digest>;

/// The files of one master.
#[derive(Debug, Default)]
pub struct Found {
    /// Its static pods.
    pub pods: BTreeMap<&'static str, Value>,
    /// The addresses of its links.
    pub addresses: Vec<IpAddr>,
    /// The names in the API server's certificate; none if kubeadm does not issue that.
    pub names: Option<Vec<String>>,
    /// True if it has the key of Kubernetes' CA.
    pub can_sign: bool,
    /// The server in admin.conf.
    pub server: Option<String>,
    /// Its copy of kubeadm's settings.
    pub stored: Settings,
    /// True if it runs settings that a `configure` has yet to bring to all masters.
    pub is_ahead: bool,
}

/// Returns the names that the certificate of `me` needs and does not have. Other masters' names are of no use to it.
pub fn lacking(manifest: &Manifest, me: &Master, settings: &Settings, has: &[String]) -> Vec<String> {
    let (mut needed, others) = (api::names(manifest, me.server()), api::own_names(manifest, &manifest.voters));
    for name in settings.names().iter().map(|name| api::canonical(name)) {
        needed.extend((!others.contains(&name) && !needed.contains(&name)).then_some(name));
    }
    needed.retain(|name| !has.contains(&api::canonical(name)));
    needed
}

/// Returns the address that the API `server` advertises, and the one that it should. Another address `of_host` stays, as
/// where etcd has a network of its own.
pub fn addresses(manifest: &Manifest, me: &Master, server: Option<&Value>, of_host: &[IpAddr]) -> (IpAddr, IpAddr) {
    let old = server.and_then(pod::address).unwrap_or(me.address);
    (old, if of_host.contains(&old) && !manifest.vip.addresses.contains(&old) { old } else { me.address })
}

/// Returns the differences.
pub fn find(manifest: &Manifest, me: &Master, found: &Found) -> Vec<Drift> {
    let mut all = Vec::new();
    let mut add = |closed_by, is_harmful, what: String| all.push(Drift { what, closed_by, is_harmful });
    let Some(server) = found.pods.get(API_SERVER) else { return Vec::new() };
    let own @ (old, new) = addresses(manifest, me, Some(server), &found.addresses);
    if old != new {
        let what = format!("the API server advertises {old}, and this master's address is {new}");
        add(ClosedBy::Apply, true, what);
    }
    let names = found.names.as_ref().map(|has| lacking(manifest, me, &found.stored, has)).unwrap_or_default();
    if !names.is_empty() {
        let closed_by = if found.can_sign { ClosedBy::Apply } else { ClosedBy::Hand };
        add(closed_by, false, format!("the API server's certificate lacks {}", joined(&names, ", ")));
    }
    if let Some(stored) = found.stored.endpoint() {
        let wanted = endpoint::wanted(manifest, &found.stored);
        if !endpoint::is_same(stored, &wanted) {
            let is_gone = endpoint::is_gone(manifest, stored);
            add(
                ClosedBy::Apply,
                is_gone,
                format!("kubeadm-config and cluster-info send nodes to {stored}, not {wanted}"),
            );
        } else if let Some(url) =
            found.server.as_ref().filter(|url| endpoint::replacement(url, &wanted, Some(own)).is_some())
        {
            add(ClosedBy::Apply, false, format!("admin.conf leads to {url}, not {wanted}"));
        }
    }
    if found.is_ahead {
        add(
            ClosedBy::Configure,
            false,
            "'quorate kubernetes configure' changed this master and has not finished".into(),
        );
    } else if found.stored.0.contains_key(CLUSTER) {
        flags(found).into_iter().for_each(|what| add(ClosedBy::Configure, false, what));
        unstored_encryption(server, &found.stored).into_iter().for_each(|what| add(ClosedBy::Configure, true, what));
    }
    fixed(manifest, server, &found.stored).into_iter().for_each(|what| add(ClosedBy::Hand, false, what));
    all
}

/// Compares the stored flags with the pods. Only kubeadm knows which other flags a pod should have.
fn flags(found: &Found) -> Vec<String> {
    let (cluster, mut all) = (found.stored.of(CLUSTER), Vec::new());
    for (name, section) in SECTIONS {
        let Some(running) = found.pods.get(name) else { continue };
        let stored =
            items(&cluster[section]["extraArgs"]).filter_map(|it| it["name"].as_str().zip(it["value"].as_str()));
        // kubeadm drops unknown authorization modes, and the timer switches the reconciler.
        let stored = stored.filter(|(flag, _)| ![RECONCILER, "authorization-mode"].contains(flag));
        let absent: Vec<_> = stored.filter(|flag| !pod::flags(running).any(|it| it == *flag)).map(|it| it.0).collect();
        if !absent.is_empty() && found.stored.patches().is_none() {
            all.push(format!("{name} runs without the stored value of --{}", absent.join(", --")));
        }
    }
    all
}

/// Finds an encryption configuration that an edit by hand has given the API `server`. Patches may hold it too.
pub fn unstored_encryption(server: &Value, stored: &Settings) -> Option<String> {
    let flag = encryption::FLAG;
    let is_missing = pod::flag(server, flag).is_some_and(|value| stored.api_flag(flag) != Some(value));
    (is_missing && stored.patches().is_none())
        .then(|| format!("the stored settings lack this --{flag}, so a new master could not read Secrets"))
}

/// Names each of the `own` keys of which a peer has another.
pub fn differing_keys<'a>(own: &KeyDigests, peers: impl Iterator<Item = (&'a NodeName, KeyDigests)>) -> Vec<String> {
    let differs = |(key, digest): &(String, Digest)| own.get(key).is_some_and(|own| own != digest);
    peers
        .flat_map(|(peer, keys)| keys.into_iter().filter(differs).map(move |(key, _)| format!("{key} on {peer}")))
        .collect()
}

/// Finds the manifest's values that apply only to a new cluster.
fn fixed(manifest: &Manifest, server: &Value, stored: &Settings) -> Vec<String> {
    let (cluster, mut all) = (stored.of(CLUSTER), Vec::new());
    for (key, ranges) in [("podSubnet", &manifest.pod_ranges), ("serviceSubnet", &manifest.service_ranges)] {
        let Some(used) = cluster["networking"][key].as_str().filter(|_| !ranges.is_empty()) else { continue };
        if used.split(',').any(|net| ranges.iter().all(|range| net.trim().parse() != Ok(range.net()))) {
            all.push(format!("the cluster's {key} is {used}, which 'spec.networks' does not list"));
        }
    }
    if let Some(port) = pod::flag(server, "secure-port").filter(|port| port.parse() != Ok(api::port(manifest))) {
        all.push(format!("the API server listens at port {port}, not at 'spec.api.port'"));
    }
    if manifest.api.as_ref().is_some_and(|api| api.hardened) && pod::flag(server, encryption::FLAG).is_none() {
        all.push("Secrets are not encrypted: 'spec.api.hardened' applies only when 'up' creates the cluster".into());
    }
    all
}
