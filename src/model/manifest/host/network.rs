//! `spec.host.network`, resolved for one master.

use super::{joined, values};
use crate::manifest::document;
use crate::manifest::scalar::Cidr;
use ipnet::IpNet;
use quorate_base::ident::Mac;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;

const DEFAULT_MTU: u64 = 1500;
/// DHCPv6 tells no prefix length, and nearly every IPv6 subnet has this one (RFC 7421).
const IPV6_PREFIX: u64 = 64;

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
    /// True when routers outside the subnets are on the main link.
    #[serde(default)]
    pub on_link: bool,
    /// Static routes.
    #[serde(default)]
    pub routes: Vec<Route>,
    /// The links beside the main one, which the fields above describe.
    #[serde(default)]
    pub links: Vec<Link>,
}

/// A link with addresses: a port or bond, or a VLAN on one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The physical ports. Links with equal ports share them and their bond.
    pub ports: Vec<Port>,
    /// The mode of the bond over them.
    pub bond: Option<BondMode>,
    /// The VLAN on top of the port or bond.
    pub vlan: Option<u64>,
    /// The MTU.
    pub mtu: u64,
    /// Static addresses.
    pub addresses: Vec<IpNet>,
}

/// A static route.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The destination network.
    pub to: IpNet,
    /// The router.
    pub via: IpAddr,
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

impl Network {
    /// Resolves the cluster's network for one master.
    pub(in crate::manifest) fn of(shared: &document::host::Network, master: &document::Master) -> Self {
        let own = master.host.as_ref().map(|own| &own.value);
        let mac = master.identity.as_ref().and_then(|identity| identity.value.mac.as_ref());
        let ports = [
            own.map(|own| values(&own.ports)).unwrap_or_default(),
            values(&shared.ports),
            mac.iter().map(|mac| Port::Mac(mac.value)).collect(),
        ];
        let first = master.address.as_ref().and_then(|address| {
            let written = shared.prefix_length.as_ref().map(|length| length.value.number);
            IpNet::new(address.value, written.or(address.value.is_ipv6().then_some(IPV6_PREFIX))?.try_into().ok()?).ok()
        });
        let further = own.into_iter().flat_map(|own| values(&own.addresses)).map(|cidr| cidr.net());
        let route = |route: document::host::Route| Some(Route { to: route.to?.value.net(), via: route.via?.value });
        let main = Self {
            ports: ports.into_iter().find(|ports| !ports.is_empty()).unwrap_or_default(),
            bond: shared.bond.as_ref().map(|bond| bond.value),
            vlan: shared.vlan.as_ref().map(|vlan| vlan.value.number),
            mtu: shared.mtu.as_ref().map_or(DEFAULT_MTU, |mtu| mtu.value.number),
            dhcp: shared.dhcp.as_ref().is_some_and(|dhcp| dhcp.value),
            addresses: first.into_iter().chain(further).collect(),
            gateways: values(&shared.gateways),
            on_link: shared.on_link.as_ref().is_some_and(|on_link| on_link.value),
            routes: values(&shared.routes).into_iter().filter_map(route).collect(),
            links: Vec::new(),
        };
        let own = own.map(|own| values(&own.links)).unwrap_or_default();
        Self { links: values(&shared.links).iter().filter_map(|link| main.further(link, &own)).collect(), ..main }
    }

    fn further(&self, shared: &document::host::Link, own: &[document::host::MasterLink]) -> Option<Link> {
        let name = &shared.name.as_ref()?.value;
        let own = own.iter().find(|own| own.name.as_ref().is_some_and(|own| own.value == *name))?;
        let ports = [values(&own.ports), values(&shared.ports), self.ports.clone()];
        let ports = ports.into_iter().find(|ports| !ports.is_empty())?;
        Some(Link {
            bond: shared.bond.as_ref().map(|bond| bond.value).or(self.bond.filter(|_| ports == self.ports)),
            ports,
            vlan: shared.vlan.as_ref().map(|vlan| vlan.value.number),
            mtu: shared.mtu.as_ref().map_or(DEFAULT_MTU, |mtu| mtu.value.number),
            addresses: values(&own.addresses).iter().map(Cidr::net).collect(),
        })
    }

    /// Returns every link, the main one first.
    pub fn all_links(&self) -> Vec<Link> {
        let Self { ports, bond, vlan, mtu, addresses, links, .. } = self.clone();
        [Link { ports, bond, vlan, mtu, addresses }].into_iter().chain(links).collect()
    }

    /// Returns the default gateways and the routers of the static routes.
    pub fn routers(&self) -> impl Iterator<Item = IpAddr> {
        self.gateways.iter().copied().chain(self.routes.iter().map(|route| route.via))
    }

    /// Returns the index in [`Network::all_links`] of the link that reaches `router`.
    pub fn link_of(&self, router: IpAddr) -> usize {
        self.links.iter().position(|link| link.reaches(router)).map_or(0, |at| at + 1)
    }
}

impl Link {
    /// Returns whether `address` is in one of its subnets.
    pub fn reaches(&self, address: IpAddr) -> bool {
        self.addresses.iter().any(|net| net.contains(&address))
    }
}

impl fmt::Display for Network {
    /// Describes the main link.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let addresses = self.dhcp.then(|| "DHCP".to_owned()).into_iter();
        let addresses = addresses.chain(self.addresses.iter().map(IpNet::to_string));
        write!(f, "{} on {}", joined(addresses, " and "), joined(&self.ports, " and "))?;
        self.bond.iter().try_for_each(|mode| write!(f, ", {mode} bond"))?;
        self.vlan.iter().try_for_each(|id| write!(f, ", VLAN {id}"))?;
        self.gateways.iter().try_for_each(|gateway| write!(f, ", gateway {gateway}"))?;
        write!(f, "{}, MTU {}", if self.on_link { " (on-link)" } else { "" }, self.mtu)
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", joined(&self.addresses, " and "), joined(&self.ports, " and "))?;
        self.bond.iter().try_for_each(|mode| write!(f, ", {mode} bond"))?;
        self.vlan.iter().try_for_each(|id| write!(f, ", VLAN {id}"))?;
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
