//! `spec.host` and `masters[].host` as written.

use crate::manifest::authority::CaBundle;
use crate::manifest::host::proxy::{Bypass, ProxyUrl};
use crate::manifest::host::scalar::Server;
use crate::manifest::host::ssh_key::SshKey;
use crate::manifest::host::{BondMode, Port};
use crate::manifest::scalar::{Cidr, HostName};
use crate::yaml::object::object;
use crate::yaml::read::{Bounded, Bounds, Written};
use quorate_base::ident::NodeName;
use std::net::IpAddr;

object! {
    /// The settings of the masters' operating system.
    Host, "'host'" {
        /// Public keys that may log in as root, one key in each entry. Options such as `cert-authority` go before it.
        "sshKeys" ssh_keys: Vec<Written<SshKey>> = default("none"),
        /// DNS servers.
        "dns" dns: Vec<Written<IpAddr>> = default("those of DHCP or the image"),
        /// DNS search domains.
        "search" search: Vec<Written<HostName>> = default("those of DHCP or the image"),
        /// The HTTP proxy of containerd and of quorate's downloads.
        "proxy" proxy: Proxy = default("no proxy"),
        /// The site's CA certificates, which containerd and quorate's downloads trust in addition.
        "ca" ca: CaBundle = default("none"),
        /// NTP servers, by name or address.
        "ntp" ntp: Vec<Written<Server>> = default("those of DHCP or the image"),
        /// The link that carries each master's address and the VIP.
        "network" network: Network = default("quorate does not configure links"),
    }
}

object! {
    /// The link that carries each master's address and the VIP; it needs 'prefixLength', 'dhcp' or both.
    Network, "'network'" {
        /// The prefix length of each master's 'address'.
        "prefixLength" prefix_length: Bounded<PrefixBounds> = default("that of the DHCP lease; 64 for IPv6"),
        /// True when a DHCP reservation gives each master its 'address'.
        "dhcp" dhcp: bool = default("false"),
        /// Default gateways, at most one for IPv4 and one for IPv6.
        "gateways" gateways: Vec<Written<IpAddr>> = default("none"),
        /// The network ports, by name or MAC address. Several need 'bond'.
        "ports" ports: Vec<Written<Port>> = default("the port of each master's 'identity.mac'"),
        /// Bonds the ports: active-backup or 802.3ad.
        "bond" bond: BondMode = default("no bond"),
        /// The VLAN id.
        "vlan" vlan: Bounded<VlanBounds> = default("untagged"),
        /// The MTU in bytes.
        "mtu" mtu: Bounded<MtuBounds> = default("1500"),
        /// Treats routers outside the master's subnets as directly reachable.
        "onLink" on_link: bool = default("false"),
        /// Static routes. Each uses the link whose subnet has its router.
        "routes" routes: Vec<Written<Route>> = default("none"),
        /// Further links, such as a storage VLAN. Each master's 'host.links' has its addresses there.
        "links" links: Vec<Written<Link>> = default("none"),
    }
}

object! {
    /// A static route.
    Route, "a route" {
        /// The destination network.
        "to" to: Cidr = required("a route needs a destination") like "10.50.0.0/16",
        /// The router.
        "via" via: IpAddr = required("a route needs a router") like "10.20.0.1",
    }
}

object! {
    /// A further link.
    Link, "a link" {
        /// The name by which each master's 'host.links' refers to it.
        "name" name: NodeName = required("the masters' addresses refer to it") like "storage",
        /// Its network ports, by name or MAC address. Several need 'bond'.
        "ports" ports: Vec<Written<Port>> = default("the port or bond of the main link"),
        /// Bonds its ports: active-backup or 802.3ad.
        "bond" bond: BondMode = default("no bond of its own"),
        /// The VLAN id.
        "vlan" vlan: Bounded<VlanBounds> = default("untagged"),
        /// The MTU in bytes.
        "mtu" mtu: Bounded<MtuBounds> = default("1500"),
    }
}

object! {
    /// One master's part of a further link.
    MasterLink, "a link" {
        /// The name of an entry of 'host.network.links'.
        "name" name: NodeName = required("it says which link gets the addresses") like "storage",
        /// This master's addresses there, with their prefix length.
        "addresses" addresses: Vec<Written<Cidr>> = required("each master needs its own address on the link"),
        /// The network ports of this master.
        "ports" ports: Vec<Written<Port>> = default("those of that entry"),
    }
}

object! {
    /// An HTTP proxy.
    Proxy, "'proxy'" {
        /// Its URL, without a password.
        "url" url: ProxyUrl = required("it says where the proxy is"),
        /// Domains, addresses and ranges to reach directly. Masters, VIPs and cluster ranges always are.
        "bypass" bypass: Vec<Written<Bypass>> = default("no others"),
    }
}

object! {
    /// The settings of 'spec.host' that differ between masters.
    MasterHost, "'host'" {
        /// The host name that quorate sets.
        "name" name: HostName = default("'identity.hostname', or else the master's name"),
        /// The network ports of this master.
        "ports" ports: Vec<Written<Port>> = default("'host.network.ports'"),
        /// Further addresses with their prefix length, such as the IPv6 address of a dual-stack master.
        "addresses" addresses: Vec<Written<Cidr>> = default("none"),
        /// Its addresses on each of 'host.network.links'.
        "links" links: Vec<Written<MasterLink>> = default("none"),
    }
}

/// Bounds of a prefix length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PrefixBounds;

impl Bounds for PrefixBounds {
    const BOUNDS: (u64, u64) = (1, 128);
    const WHAT: &'static str = "a prefix length";
}

/// Bounds of a VLAN id (IEEE 802.1Q).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VlanBounds;

impl Bounds for VlanBounds {
    const BOUNDS: (u64, u64) = (1, 4094);
    const WHAT: &'static str = "a VLAN id";
}

/// Bounds of an MTU: from the minimum of IPv6 to the usual limit of switches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MtuBounds;

impl Bounds for MtuBounds {
    const BOUNDS: (u64, u64) = (1280, 9216);
    const WHAT: &'static str = "an MTU";
}
