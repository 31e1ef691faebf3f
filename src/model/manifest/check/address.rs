//! The addresses that can be a virtual IP or a master's own.

use super::Found;
use crate::manifest::document::{Spec, Vip};
use crate::yaml::read::Written;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

const MOST_VIPS: usize = 16;

/// Returns which kind of address cannot belong to one host, with the reason.
pub(super) fn unusable(address: IpAddr) -> Option<&'static str> {
    let link_local = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    let (this_network, reserved) = match address {
        IpAddr::V4(address) => (address.octets()[0] == 0, address.octets()[0] >= 240),
        IpAddr::V6(_) => (false, false),
    };
    if address.is_unspecified() {
        Some("the unspecified address")
    } else if address.is_loopback() {
        Some("a loopback address: other hosts cannot reach it")
    } else if address.is_multicast() {
        Some("a multicast address: it belongs to no single host")
    } else if address == IpAddr::V4(Ipv4Addr::BROADCAST) {
        Some("the broadcast address: it belongs to no single host")
    } else if this_network {
        Some("an address of 0.0.0.0/8, which means 'this network' and no host (RFC 791)")
    } else if reserved {
        Some("an address of 240.0.0.0/4, which is reserved: routers and hosts drop it (RFC 1112)")
    } else if link_local {
        Some("a link-local address: it means nothing without the link it is on")
    } else if matches!(address, IpAddr::V6(address) if address.segments()[..6] == [0; 6] || address.to_ipv4_mapped().is_some())
    {
        Some("an IPv4 address written as IPv6: write it as IPv4")
    } else {
        None
    }
}

pub(super) fn vip(vip: &Vip, found: &mut Found<'_>) {
    let Some(addresses) = &vip.addresses else { return };
    let field = |at: usize| format!("spec.vip.addresses[{at}]");
    if addresses.value.is_empty() {
        found.invalid(
            "no-vip",
            "spec.vip.addresses",
            &addresses.place,
            "the cluster has no virtual IP".into(),
            "without it clients depend on one master",
            "write one unused address of the masters' subnet, for example '[10.20.0.100]'",
        );
    }
    for (at, address) in addresses.value.iter().enumerate() {
        if let Some(what) = unusable(address.value) {
            found.invalid(
                "unusable-address",
                &field(at),
                &address.place,
                format!("'{}' cannot be a virtual IP", address.value),
                &format!("it is {what}"),
                "write an unused address of the subnet that the masters share",
            );
        }
        let twice = addresses.value.iter().take(at).any(|other| other.value == address.value);
        if twice || at == MOST_VIPS {
            return found.invalid(
                "vip-family",
                &field(at),
                &address.place,
                if twice { format!("'{}' is listed twice", address.value) } else { "too many virtual IPs".into() },
                &format!("one virtual router carries up to {MOST_VIPS} different addresses"),
                "remove this one",
            );
        }
    }
}

/// The VIP and the masters stay out of the ranges that the cluster gives to pods and services.
pub(super) fn networks(spec: &Spec, found: &mut Found<'_>) {
    let Some(networks) = spec.networks.as_ref().map(|written| &written.value) else { return };
    let mut addresses: Vec<(String, &Written<IpAddr>)> = Vec::new();
    if let Some(vips) = spec.vip.as_ref().and_then(|vip| vip.value.addresses.as_ref()) {
        addresses.extend(vips.value.iter().enumerate().map(|(at, vip)| (format!("spec.vip.addresses[{at}]"), vip)));
    }
    for (at, master) in spec.masters.iter().flat_map(|masters| masters.value.iter().enumerate()) {
        addresses.extend(master.value.address.as_ref().map(|address| (format!("spec.masters[{at}].address"), address)));
    }
    for (at, worker) in spec.all_workers().iter().enumerate() {
        addresses.extend(worker.value.address.as_ref().map(|address| (format!("spec.workers[{at}].address"), address)));
    }
    // Each address once: thousands of ranges with thousands of addresses would make millions of findings.
    let mut told = BTreeSet::new();
    for (what, ranges) in [("pods", &networks.pods), ("services", &networks.services)] {
        for range in ranges.iter().flat_map(|ranges| &ranges.value) {
            for (field, address) in &addresses {
                if range.value.contains(address.value) && told.insert((what, field.as_str())) {
                    found.invalid(
                        "address-in-cluster-range",
                        field,
                        &address.place,
                        format!("'{}' lies in the range of the {what}", address.value),
                        &format!("packets for it would be taken for packets to {what}"),
                        "use an address outside the cluster's own ranges",
                    );
                    found.see(&range.place, format!("the range of the {what}"));
                }
            }
        }
    }
}
