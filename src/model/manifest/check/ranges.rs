//! Warnings about pod and service ranges that Kubernetes cannot use with kubeadm's defaults.

use super::{Found, host, servers};
use crate::manifest::api::default_services;
use crate::manifest::document::Spec;
use crate::manifest::host::{Host, values};
use crate::manifest::parse::CLUSTER_RANGES;
use crate::manifest::ranges::{faults, networks_of, overlap};
use crate::manifest::scalar::Cidr;
use ipnet::IpNet;
use std::net::IpAddr;

const PODS: &str = "spec.networks.pods";
const SERVICES: &str = "spec.networks.services";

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
    for fault in faults(&masters, &site, &pods, &services) {
        warn(if fault.is_of_pods { PODS } else { SERVICES }, fault.what, &fault.why, &fault.instead);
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
    site.extend(networks_of(&Host::of(spec).unwrap_or_default()));
    site
}
