//! `spec.host`, resolved for each master: host name, network, DNS, NTP and SSH keys.

pub mod scalar;

use super::document::{self, Spec};
use crate::ident::{Mac, NodeName};
use crate::yaml::read::Written;
use ipnet::IpNet;
use scalar::SshKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

/// The value of `vip.interface` that means the link with the master's own address.
pub const AUTO_INTERFACE: &str = "auto";

const DEFAULT_MTU: u64 = 1500;

/// `spec.host`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Host {
    /// The keys that may log in as root.
    pub ssh_keys: Vec<SshKey>,
    /// DNS servers.
    pub dns: Vec<IpAddr>,
    /// NTP servers.
    pub ntp: Vec<String>,
    /// The host name of each master.
    pub names: BTreeMap<NodeName, String>,
    /// The network of each master; empty without `spec.host.network`.
    pub networks: BTreeMap<NodeName, Network>,
}

/// The network of one master. Hosts store it, so a new field needs a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    /// The physical ports.
    pub ports: Vec<Port>,
    /// The mode of the bond over them.
    pub bond: Option<BondMode>,
    /// The VLAN on top of the port or bond.
    pub vlan: Option<u64>,
    /// The MTU of all these links.
    pub mtu: u64,
    /// True when DHCP gives the master's own address.
    pub dhcp: bool,
    /// Static addresses.
    pub addresses: Vec<IpNet>,
    /// Default gateways.
    pub gateways: Vec<IpAddr>,
}

/// A network port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Port {
    /// By its MAC address.
    Mac(Mac),
    /// By its name or alternative name.
    Name(String),
}

/// The mode of a bond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BondMode {
    /// One port carries the traffic.
    ActiveBackup,
    /// IEEE 802.3ad; the switch has to speak LACP.
    Lacp,
}

impl Host {
    /// Resolves the section; none when the manifest has none. Values that could not be read are left out.
    pub(super) fn of(spec: &Spec) -> Option<Self> {
        let written = &spec.host.as_ref()?.value;
        let mut host = Host {
            ssh_keys: values(&written.ssh_keys),
            dns: values(&written.dns),
            ntp: values(&written.ntp).into_iter().map(|server| server.0).collect(),
            ..Host::default()
        };
        for master in spec.masters.iter().flat_map(|masters| &masters.value).map(|master| &master.value) {
            let Some(name) = master.name.as_ref().map(|name| &name.value) else { continue };
            let given = master.host.as_ref().and_then(|own| own.value.name.as_ref());
            let given = given.or_else(|| master.identity.as_ref()?.value.hostname.as_ref());
            host.names.insert(name.clone(), given.map_or_else(|| name.to_string(), |given| given.value.0.clone()));
            if let Some(network) = &written.network {
                host.networks.insert(name.clone(), Network::of(&network.value, master));
            }
        }
        Some(host)
    }
}

impl Network {
    /// Resolves the cluster's network for one master.
    pub(super) fn of(shared: &document::host::Network, master: &document::Master) -> Self {
        let own = master.host.as_ref().map(|own| &own.value);
        let mac = master.identity.as_ref().and_then(|identity| identity.value.mac.as_ref());
        let ports = [
            own.map(|own| values(&own.ports)).unwrap_or_default(),
            values(&shared.ports),
            mac.iter().map(|mac| Port::Mac(mac.value)).collect(),
        ];
        let first = master.address.as_ref().zip(shared.prefix_length.as_ref());
        let first =
            first.and_then(|(address, length)| IpNet::new(address.value, length.value.number.try_into().ok()?).ok());
        let further = own.into_iter().flat_map(|own| values(&own.addresses));
        let further = further.filter_map(|cidr| IpNet::new(cidr.address, cidr.prefix).ok());
        Self {
            ports: ports.into_iter().find(|ports| !ports.is_empty()).unwrap_or_default(),
            bond: shared.bond.as_ref().map(|bond| bond.value),
            vlan: shared.vlan.as_ref().map(|vlan| vlan.value.number),
            mtu: shared.mtu.as_ref().map_or(DEFAULT_MTU, |mtu| mtu.value.number),
            dhcp: shared.dhcp.as_ref().is_some_and(|dhcp| dhcp.value),
            addresses: first.into_iter().chain(further).collect(),
            gateways: values(&shared.gateways),
        }
    }
}

/// Returns the entries of an optional list.
pub(super) fn values<T: Clone>(list: &Option<Written<Vec<Written<T>>>>) -> Vec<T> {
    list.iter().flat_map(|list| &list.value).map(|entry| entry.value.clone()).collect()
}

/// Returns the items with `separator` between them.
pub fn joined<T: ToString>(items: impl IntoIterator<Item = T>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let addresses = self.dhcp.then(|| "DHCP".to_owned()).into_iter();
        let addresses = addresses.chain(self.addresses.iter().map(IpNet::to_string));
        write!(f, "{} on {}", joined(addresses, " and "), joined(&self.ports, " and "))?;
        self.bond.iter().try_for_each(|mode| write!(f, ", {mode} bond"))?;
        self.vlan.iter().try_for_each(|id| write!(f, ", VLAN {id}"))?;
        self.gateways.iter().try_for_each(|gateway| write!(f, ", gateway {gateway}"))?;
        write!(f, ", MTU {}", self.mtu)
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Port::Mac(mac) => mac.fmt(f),
            Port::Name(name) => name.fmt(f),
        }
    }
}

impl fmt::Display for BondMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            BondMode::ActiveBackup => "active-backup",
            BondMode::Lacp => "802.3ad",
        })
    }
}

#[cfg(test)]
pub(crate) mod tests;
