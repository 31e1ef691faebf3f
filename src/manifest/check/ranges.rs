//! Warnings about pod and service ranges that Kubernetes cannot use with kubeadm's defaults.

use super::{Found, host, servers};
use crate::manifest::api::default_services;
use crate::manifest::document::Spec;
use crate::manifest::host::{Host, values};
use crate::manifest::parse::CLUSTER_RANGES;
use crate::manifest::scalar::Cidr;
use ipnet::IpNet;
use std::net::IpAddr;

const PODS: &str = "spec.networks.pods";
const SERVICES: &str = "spec.networks.services";
/// The sizes of a service range that kubeadm accepts, in bits: from 10 addresses to 2^20.
const SERVICE_BITS: std::ops::RangeInclusive<u8> = 4..=20;
/// The controller manager splits a pod range into at most 2^16 node ranges.
const MOST_NODE_BITS: u8 = 16;

pub(super) fn ranges(spec: &Spec, found: &mut Found<'_>) {
    let place = spec.networks.as_ref().map(|networks| &networks.place).or(spec.api.as_ref().map(|api| &api.place));
    let masters: Vec<IpAddr> =
        values(&spec.masters).into_iter().filter_map(|master| Some(master.address?.value)).collect();
    let (Some(place), Some(&first), true) = (place, masters.first(), found.all_read("spec.networks")) else { return };
    let mut warn =
        |field, what, why: &str, instead: &str| found.warning(CLUSTER_RANGES, field, place, what, why, instead);
    let pods = for_kubeadm(spec.networks.iter().flat_map(|networks| values(&networks.value.pods)));
    let mut services = for_kubeadm(spec.networks.iter().flat_map(|networks| values(&networks.value.services)));
    let site = site(spec);
    // A cluster that is being migrated has its range already.
    if services.is_empty() && spec.migration.is_none() {
        let range = default_services(first).net();
        let own = masters.iter().copied().chain(host::vips(spec)).map(IpNet::from);
        if let Some(net) = own.chain(site.iter().chain(&pods).copied()).find(|net| overlap(net, &range)) {
            let what = format!("the default service range {range} overlaps {net}");
            warn(
                SERVICES,
                what,
                "services would take over those addresses",
                "write a free range in 'networks.services'",
            );
        } else {
            services.push(range);
        }
    }
    for (field, kind, ranges, others) in [(PODS, "pod", &pods, &services[..]), (SERVICES, "service", &services, &[])] {
        if !ranges.is_empty() && ranges.iter().all(|range| range.addr().is_ipv4() != first.is_ipv4()) {
            let what = format!("no {kind} range has the address family of the masters");
            warn(field, what, "the control plane needs one of its own family", "add a range of that family");
        }
        for range in ranges {
            if let Some(net) = site.iter().chain(others).find(|net| overlap(net, range)) {
                let what = format!("the {kind} range {range} overlaps {net}");
                warn(field, what, "packets for one would go to the other", "choose a range that nothing else uses");
            }
        }
    }
    for range in services.iter().filter(|range| !SERVICE_BITS.contains(&(range.max_prefix_len() - range.prefix_len())))
    {
        let what = format!("the service range {range} is too large or too small");
        warn(SERVICES, what, "kubeadm refuses it", "write /12 to /28 for IPv4, and /108 to /124 for IPv6");
    }
    for range in &pods {
        let (node, usual): (u8, u8) = if range.addr().is_ipv4() { (24, 16) } else { (64, 56) };
        let what = match node.checked_sub(range.prefix_len()) {
            Some(bits) if bits > MOST_NODE_BITS => format!("the pod range {range} is too large"),
            Some(bits) if 1_usize << bits >= masters.len() => continue,
            _ => format!("the pod range {range} is too small for {} nodes", masters.len()),
        };
        let why = format!("by default each node takes a /{node}, and a range holds at most 65,536 of them");
        warn(
            PODS,
            what,
            &why,
            &format!("write a /{usual}, unless you set the controller manager's node mask yourself"),
        );
    }
}

/// Returns the first range of each family.
fn for_kubeadm(ranges: impl Iterator<Item = Cidr> + Clone) -> Vec<IpNet> {
    let first = |v4: bool| ranges.clone().find(|range| range.address.is_ipv4() == v4);
    [true, false].into_iter().filter_map(first).map(|range| range.net()).collect()
}

/// Returns the subnets, routers and servers of the site.
fn site(spec: &Spec) -> Vec<IpNet> {
    let servers = servers::all(spec).into_iter().filter_map(|(_, _, name)| name.parse::<IpAddr>().ok());
    let mut site: Vec<IpNet> = servers.map(IpNet::from).collect();
    for network in Host::of(spec).unwrap_or_default().networks.values() {
        site.extend(network.all_links().iter().flat_map(|link| &link.addresses).map(IpNet::trunc));
        site.extend(network.routers().map(IpNet::from));
    }
    site
}

fn overlap(one: &IpNet, other: &IpNet) -> bool {
    one.contains(&other.addr()) || other.contains(&one.addr())
}
