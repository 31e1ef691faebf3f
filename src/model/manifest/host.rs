//! `spec.host`, resolved for each master: host name, network, DNS, NTP, proxy, CA and SSH keys.

mod network;
pub mod proxy;
pub mod scalar;
pub mod ssh_key;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use network::{BondMode, Link, Network, Port, Route};

use self::ssh_key::SshKey;
use super::document::Spec;
use crate::yaml::read::Written;
use proxy::Proxy;
use quorate_base::ident::NodeName;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The value of `vip.interface` that means the link with the master's own address.
pub const AUTO_INTERFACE: &str = "auto";

/// `spec.host`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Host {
    /// The keys that may log in as root.
    pub ssh_keys: Vec<SshKey>,
    /// DNS servers.
    pub dns: Vec<IpAddr>,
    /// DNS search domains.
    pub search: Vec<String>,
    /// The HTTP proxy.
    pub proxy: Option<Proxy>,
    /// The site's CA certificates, PEM.
    pub ca: Option<String>,
    /// NTP servers.
    pub ntp: Vec<String>,
    /// The host name of each master.
    pub names: BTreeMap<NodeName, String>,
    /// The network of each master; empty without `spec.host.network`.
    pub networks: BTreeMap<NodeName, Network>,
}

impl Host {
    /// Returns whether the masters get a DNS server neither from the manifest, nor by DHCP or their own configuration.
    pub fn lacks_dns(&self) -> bool {
        self.dns.is_empty() && self.networks.values().any(|network| !network.dhcp)
    }

    /// Resolves the section; none when the manifest has none. Values that could not be read are left out.
    pub(super) fn of(spec: &Spec) -> Option<Self> {
        let written = &spec.host.as_ref()?.value;
        let mut host = Host {
            ssh_keys: values(&written.ssh_keys),
            dns: values(&written.dns),
            ntp: values(&written.ntp).into_iter().map(|server| server.0).collect(),
            search: values(&written.search).into_iter().map(|domain| domain.0).collect(),
            proxy: written.proxy.as_ref().and_then(|proxy| {
                let bypass = values(&proxy.value.bypass).into_iter().map(|entry| entry.0).collect();
                Some(Proxy { url: proxy.value.url.as_ref()?.value.url.clone(), bypass })
            }),
            ca: written.ca.as_ref().map(|ca| ca.value.pem().to_owned()),
            ..Host::default()
        };
        for master in spec.masters.iter().flat_map(|masters| &masters.value).map(|master| &master.value) {
            let Some(name) = master.name.as_ref().map(|name| &name.value) else { continue };
            host.names.extend(hostname(master).map(|hostname| (name.clone(), hostname)));
            if let Some(network) = &written.network {
                host.networks.insert(name.clone(), Network::of(&network.value, master));
            }
        }
        Some(host)
    }
}

/// Returns the host name that `spec.host` gives this entry.
pub(super) fn hostname(entry: &super::document::Master) -> Option<String> {
    let given = entry.host.as_ref().and_then(|own| own.value.name.as_ref());
    let given = given.or_else(|| entry.identity.as_ref()?.value.hostname.as_ref());
    given.map(|given| given.value.0.clone()).or_else(|| Some(entry.name.as_ref()?.value.to_string()))
}

/// Returns the entries of an optional list.
pub(super) fn values<T: Clone>(list: &Option<Written<Vec<Written<T>>>>) -> Vec<T> {
    list.iter().flat_map(|list| &list.value).map(|entry| entry.value.clone()).collect()
}

/// Returns the items with `separator` between them.
pub fn joined<T: ToString>(items: impl IntoIterator<Item = T>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// Returns the first items with commas between them, and the number of the rest.
pub fn some_of<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let mut items = items.into_iter();
    match (joined(items.by_ref().take(10), ", "), items.count()) {
        (shown, 0) => shown,
        (shown, more) => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests;
