//! `spec.host` and `masters[].host` as written.

use crate::manifest::host::scalar::{Server, SshKey};
use crate::manifest::host::{BondMode, Port};
use crate::manifest::scalar::{Cidr, HostName};
use crate::yaml::object::object;
use crate::yaml::read::{Bounded, Bounds, Written};
use std::net::IpAddr;

object! {
    /// The settings of the masters' operating system.
    Host, "'host'" {
        /// Public keys that may log in as root, one key in each entry.
        "sshKeys" ssh_keys: Vec<Written<SshKey>> = default("none"),
        /// DNS servers.
        "dns" dns: Vec<Written<IpAddr>> = default("those of DHCP or the image"),
        /// NTP servers, by name or address.
        "ntp" ntp: Vec<Written<Server>> = default("those of DHCP or the image"),
        /// The link that carries each master's address and the VIP.
        "network" network: Network = default("quorate does not configure links"),
    }
}

object! {
    /// The link that carries each master's address and the VIP; exactly one of 'prefixLength' and 'dhcp'.
    Network, "'network'" {
        /// The prefix length of each master's 'address'.
        "prefixLength" prefix_length: Bounded<PrefixBounds> = default("'dhcp' is given"),
        /// True when a DHCP reservation gives each master its 'address'.
        "dhcp" dhcp: bool = default("false"),
        /// Default gateways, at most one for IPv4 and one for IPv6.
        "gateways" gateways: Vec<Written<IpAddr>> = default("none"),
        /// The network ports, by name or MAC address. Several need 'bond'.
        "ports" ports: Vec<Written<Port>> = default("the port of each master's 'identity.mac'"),
        /// Bonds the ports: active-backup or 802.3ad.
        "bond" bond: BondMode = default("no bond"),
        /// The VLAN id, 1 to 4094.
        "vlan" vlan: Bounded<VlanBounds> = default("untagged"),
        /// The MTU in bytes, 1280 to 9216.
        "mtu" mtu: Bounded<MtuBounds> = default("1500"),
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
