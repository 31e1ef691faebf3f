//! Judges pod and service ranges, whether the manifest or a file for kubeadm names them.

use super::Manifest;
use super::host::Host;
use ipnet::IpNet;
use std::net::IpAddr;

/// The sizes of a service range that kubeadm accepts, in bits: from 10 addresses to 2^20.
const SERVICE_BITS: std::ops::RangeInclusive<u8> = 4..=20;
/// The controller manager splits a pod range into at most 2^16 node ranges.
const MOST_NODE_BITS: u8 = 16;

/// A range that Kubernetes cannot use with kubeadm's defaults.
#[derive(Debug)]
pub struct Fault {
    /// False for a service range.
    pub is_of_pods: bool,
    /// The problem.
    pub what: String,
    /// Its effect.
    pub why: String,
    /// The remedy.
    pub instead: String,
}

/// Returns a VIP or a master's address that lies in one of the ranges.
pub fn covered(manifest: &Manifest, ranges: &[IpNet]) -> Option<IpAddr> {
    let mut addresses = manifest.vip.addresses.iter().copied().chain(manifest.voters.iter().map(|it| it.address));
    addresses.find(|address| ranges.iter().any(|range| range.contains(address)))
}

/// Returns the faults of these ranges on the site of `manifest`.
pub fn of(manifest: &Manifest, pods: &[IpNet], services: &[IpNet]) -> Vec<Fault> {
    let masters: Vec<_> = manifest.voters.iter().map(|master| master.address).collect();
    let default = masters.first().map(|first| super::api::default_services(*first).net());
    let services = if services.is_empty() { default.as_slice() } else { services };
    faults(&masters, &manifest.host.as_ref().map(networks_of).unwrap_or_default(), pods, services)
}

pub(super) fn faults(masters: &[IpAddr], site: &[IpNet], pods: &[IpNet], services: &[IpNet]) -> Vec<Fault> {
    let mut all = Vec::new();
    let mut add = |is_of_pods, what, why: &str, instead: &str| {
        all.push(Fault { is_of_pods, what, why: why.into(), instead: instead.into() });
    };
    let is_ipv4 = masters.first().is_none_or(IpAddr::is_ipv4);
    for (is_of_pods, kind, ranges, others) in [(true, "pod", pods, services), (false, "service", services, &[])] {
        if !ranges.is_empty() && ranges.iter().all(|range| range.addr().is_ipv4() != is_ipv4) {
            let what = format!("no {kind} range has the address family of the masters");
            add(is_of_pods, what, "the control plane needs one of its own family", "add a range of that family");
        }
        for range in ranges {
            if let Some(net) = site.iter().chain(others).find(|net| overlap(net, range)) {
                let what = format!("the {kind} range {range} overlaps {net}");
                add(is_of_pods, what, "packets for one would go to the other", "choose a range that nothing else uses");
            }
        }
    }
    for range in services.iter().filter(|range| !SERVICE_BITS.contains(&(range.max_prefix_len() - range.prefix_len())))
    {
        let what = format!("the service range {range} is too large or too small");
        add(false, what, "kubeadm refuses it", "write /12 to /28 for IPv4, and /108 to /124 for IPv6");
    }
    for range in pods {
        let (node, usual): (u8, u8) = if range.addr().is_ipv4() { (24, 16) } else { (64, 56) };
        let what = match node.checked_sub(range.prefix_len()) {
            Some(bits) if bits > MOST_NODE_BITS => format!("the pod range {range} is too large"),
            Some(bits) if 1_usize << bits >= masters.len() => continue,
            _ => format!("the pod range {range} is too small for {} nodes", masters.len()),
        };
        let why = format!("by default each node takes a /{node}, and a range holds at most 65,536 of them");
        add(true, what, &why, &format!("write a /{usual}, unless you set the controller manager's node mask yourself"));
    }
    all
}

/// Returns the subnets and routers of the hosts.
pub(super) fn networks_of(host: &Host) -> Vec<IpNet> {
    let mut site = Vec::new();
    for network in host.networks.values() {
        site.extend(network.all_links().iter().flat_map(|link| &link.addresses).map(IpNet::trunc));
        site.extend(network.routers().map(IpNet::from));
    }
    site
}

pub(super) fn overlap(one: &IpNet, other: &IpNet) -> bool {
    one.contains(&other.addr()) || other.contains(&one.addr())
}
