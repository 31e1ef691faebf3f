//! The rules for one master's ports, links, subnets and routes.

use super::address::unusable;
use super::host::{Fault, fault};
use crate::manifest::document::{Master, Spec, host};
use crate::manifest::host::{AUTO_INTERFACE, Link, Network, Port, Route, joined, values};
use ipnet::IpNet;
use quorate_base::ident::NodeName;
use std::net::IpAddr;

pub(super) const GATEWAYS: &str = "spec.host.network.gateways";
const LINKS: &str = "spec.host.network.links";
const ROUTES: &str = "spec.host.network.routes";
const MASTERS: &str = "spec.masters";

/// Returns the VIPs that lie on the link of the masters' own addresses.
pub(super) fn own_vips(spec: &Spec) -> Vec<IpAddr> {
    let vips = spec.all_routers().into_iter().filter_map(|(_, router)| router.vip).map(|vip| vip.value);
    let vips = vips.filter(|vip| vip.interface.as_ref().is_some_and(|label| label.value.as_str() == AUTO_INTERFACE));
    vips.flat_map(|vip| values(&vip.addresses)).collect()
}

/// Returns the first fault in the network of `master`, which may hold the `vips`.
pub(super) fn check(vips: &[IpAddr], shared: &host::Network, master: &Master) -> Option<Fault> {
    let (name, address) = (&master.name.as_ref()?.value, master.address.as_ref()?.value);
    let network = Network::of(shared, master);
    if shared.prefix_length.is_some() && !network.addresses.iter().any(|net| net.addr() == address) {
        return fault(MASTERS, format!("'prefixLength' is too long for {address}"), "write at most 32 for IPv4");
    }
    let links = network.all_links();
    let mut pairs = links.iter().enumerate().flat_map(|(at, link)| links[..at].iter().map(move |other| (link, other)));
    listed(name, shared, master)
        .or_else(|| links.iter().find_map(|link| ports(name, link)))
        .or_else(|| pairs.find_map(|(link, other)| pair(link, other)))
        .or_else(|| routes(&network.routes))
        .or_else(|| subnets(vips, name, &network))
}

/// Checks that the master has addresses on exactly the cluster's further links.
fn listed(name: &NodeName, shared: &host::Network, master: &Master) -> Option<Fault> {
    let own = master.host.iter().flat_map(|own| values(&own.value.links));
    let own = own.filter(|link| !values(&link.addresses).is_empty());
    let mut own: Vec<NodeName> = own.filter_map(|link| Some(link.name?.value)).collect();
    let mut all: Vec<NodeName> = values(&shared.links).into_iter().filter_map(|link| Some(link.name?.value)).collect();
    own.sort();
    all.sort();
    if let Some(twice) = all.windows(2).find(|pair| pair[0] == pair[1]) {
        return fault(LINKS, format!("two links are named '{}'", twice[0]), "give each its own name");
    }
    let (has, are) = (joined(&own, ", "), joined(&all, ", "));
    let what = format!("'{name}' has addresses on the links [{has}], but 'host.network.links' has [{are}]");
    let instead = "list each in the master's 'host', as in 'links: [{ name: storage, addresses: [10.30.0.11/24] }]'";
    fault(MASTERS, what, instead).filter(|_| own != all)
}

fn ports(name: &NodeName, link: &Link) -> Option<Fault> {
    if link.ports.is_empty() {
        let instead = "add 'identity.mac', or 'ports: [eno1]' to 'host.network'";
        return fault(MASTERS, format!("'{name}' has no network port"), instead);
    }
    if link.ports.len() > 1 && link.bond.is_none() {
        let what = format!("'{name}' has several ports and no bond");
        return fault("spec.host.network.bond", what, "add 'bond: active-backup' to 'host.network', or to that link");
    }
    link.ports.iter().enumerate().find_map(|(at, port)| match port {
        _ if link.ports[..at].contains(port) => {
            fault(MASTERS, format!("'{name}' lists the port {port} twice"), "write each port once")
        }
        Port::Name(text) if resembles_mac(text) => {
            let what = format!("the port '{text}' is a malformed MAC address");
            fault(MASTERS, what, "write twelve hexadecimal digits, as in \"52:54:00:00:00:01\"")
        }
        _ => None,
    })
}

/// Returns whether a name is a MAC address with a digit too many, too few or mistyped.
fn resembles_mac(name: &str) -> bool {
    let digits = name.chars().filter(char::is_ascii_hexdigit).count();
    digits >= 10 && name.chars().filter(char::is_ascii_alphanumeric).count() <= digits + 1 && !name.starts_with("en")
}

/// Checks two links of one master against each other.
fn pair(link: &Link, other: &Link) -> Option<Fault> {
    let both = |what: &str, instead| fault(LINKS, format!("the links '{other}' and '{link}' {what}"), instead);
    let shares = link.ports.iter().any(|port| other.ports.contains(port));
    let overlaps = |one: &Link, other: &Link| one.addresses.iter().any(|net| other.reaches(net.addr()));
    let exceeds = |vlan: &Link, below: &Link| below.vlan.is_none() && vlan.mtu > below.mtu;
    if shares && (link.ports != other.ports || link.bond != other.bond) {
        both("use one port in different ways", "give both the same 'ports' and 'bond', or separate ports")
    } else if link.vlan == other.vlan && (shares || link.vlan.is_some()) {
        both("are the same network", "give one of them another 'vlan', or ports of its own")
    } else if shares && (exceeds(link, other) || exceeds(other, link)) {
        both("give a VLAN a larger MTU than the link below it", "lower the VLAN's 'mtu', or raise the other")
    } else if overlaps(link, other) || overlaps(other, link) {
        both("have overlapping subnets", "correct the address or its prefix length")
    } else {
        None
    }
}

fn routes(routes: &[Route]) -> Option<Fault> {
    routes.iter().enumerate().find_map(|(at, Route { to, via })| {
        let wrong = |what: &str, instead| fault(ROUTES, format!("the route to {to} {what}"), instead);
        if to.addr().is_ipv4() != via.is_ipv4() {
            wrong("has a router of the other address family", "correct 'to' or 'via'")
        } else if *to != to.trunc() {
            wrong(&format!("names a host in {}", to.trunc()), "write that network, or a longer prefix")
        } else if to.prefix_len() == 0 {
            wrong("is a default route", "write its router under 'gateways'")
        } else {
            wrong("is written twice", "keep one").filter(|_| routes[..at].iter().any(|other| other.to == *to))
        }
    })
}

/// Checks that the master's addresses, the VIPs and the routers are host addresses of its subnets.
fn subnets(vips: &[IpAddr], name: &NodeName, network: &Network) -> Option<Fault> {
    let links = network.all_links();
    let check = |field, kind: &str, address: IpAddr, link: &Link, instead| {
        if let Some(net) = link.addresses.iter().find(|net| is_reserved(net, address)) {
            let what = format!("the {kind} {address} is the network or broadcast address of {}", net.trunc());
            return fault(field, what, "write a host address of that subnet, or correct the prefix length");
        }
        // Only the lease tells the subnet.
        let is_unknown = network.dhcp && address.is_ipv4();
        let what = format!("the {kind} {address} is outside the subnets of '{name}'");
        fault(field, what, instead).filter(|_| !is_unknown && !link.reaches(address))
    };
    let own = links.iter().flat_map(|link| link.addresses.iter().map(move |net| (net.addr(), link)));
    let own = own.map(|(address, link)| check(MASTERS, "address", address, link, ""));
    let vips = vips.iter().copied().map(|vip| {
        let instead =
            "correct that address or 'prefixLength', or add an address in its subnet to the master's 'host.addresses'";
        check("spec.vip", "VIP", vip, &links[0], instead)
    });
    let routers = network.routers().map(|router| match (router, &links[network.link_of(router)]) {
        (IpAddr::V6(v6), _) if v6.is_unicast_link_local() => None,
        (IpAddr::V4(v4), _) if v4.is_link_local() && network.on_link => None,
        (_, link) if network.on_link && !link.reaches(router) => {
            fault(GATEWAYS, format!("the gateway {router} is {}", unusable(router)?), "write the router's address")
        }
        // The first address of an IPv6 subnet is that of its routers (RFC 4291 §2.6.1).
        (IpAddr::V6(_), link) if link.reaches(router) => None,
        (_, link) => {
            let instead = "correct that address or 'prefixLength'; if the router is on the link, add 'onLink: true'";
            check(GATEWAYS, "gateway", router, link, instead)
        }
    });
    own.chain(vips).chain(routers).flatten().next()
}

/// Subnets of one or two addresses reserve none (RFC 3021, RFC 6164).
fn is_reserved(net: &IpNet, address: IpAddr) -> bool {
    net.prefix_len() + 1 < net.max_prefix_len()
        && (address == net.network() || (address.is_ipv4() && address == net.broadcast()))
}
