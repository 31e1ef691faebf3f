//! The names of the API server and the default service range, which certificates, kubeadm and the proxy share.

use super::role::Server;
use super::scalar::Cidr;
use super::{ApiService, Manifest, Master};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Returns the service range for a master at `address` if the manifest names none. For IPv4 it is kubeadm's default; an
/// API server with an IPv6 address refuses to start with that one.
pub fn default_services(address: IpAddr) -> Cidr {
    match address {
        IpAddr::V4(_) => Cidr { address: Ipv4Addr::new(10, 96, 0, 0).into(), prefix: 12 },
        IpAddr::V6(_) => Cidr { address: Ipv6Addr::new(0xfd00, 0x10, 0x96, 0, 0, 0, 0, 0).into(), prefix: 112 },
    }
}

/// Returns the port of the API servers.
pub fn port(manifest: &Manifest) -> u16 {
    manifest.api.as_ref().map_or(super::parse::API_PORT, |api| api.port)
}

/// Returns the form in which names and addresses are compared.
pub fn canonical(name: &str) -> String {
    name.parse::<IpAddr>().map_or_else(|_| name.to_ascii_lowercase(), |address| address.to_string())
}

/// Returns each address and DNS name by which clients may reach the API servers of `servers`, once and in lower case.
pub fn names<'a>(manifest: &Manifest, servers: impl IntoIterator<Item = Server<'a>>) -> Vec<String> {
    let masters: Vec<_> = servers.into_iter().map(|server| server.entry().clone()).collect();
    let vips = manifest.vip.addresses.iter().map(IpAddr::to_string);
    let shared = manifest.api.iter().flat_map(|api| api.endpoint.iter().chain(&api.names)).cloned();
    let mut seen = std::collections::BTreeSet::new();
    let all = vips.chain(own_names(manifest, &masters)).chain(shared);
    all.map(|name| name.to_ascii_lowercase()).filter(|name| seen.insert(name.clone())).collect()
}

/// Returns the addresses and names that belong to one of `masters` alone.
pub fn own_names(manifest: &Manifest, masters: &[Master]) -> Vec<String> {
    let mut names: Vec<String> = masters.iter().map(|master| master.address.to_string()).collect();
    for master in masters {
        names.push(master.name.to_string());
        let Some(host) = &manifest.host else { continue };
        names.extend(host.names.get(&master.name).cloned());
        let further = host.networks.get(&master.name).into_iter().flat_map(|network| &network.addresses);
        names.extend(further.map(|net| net.addr().to_string()));
    }
    names.iter().map(|name| name.to_ascii_lowercase()).collect()
}

/// Returns whether a running Kubernetes needs other certificates or addresses after this change.
pub fn moves(before: &Manifest, after: &Manifest) -> bool {
    let endpoint = |manifest: &Manifest| manifest.api.as_ref().and_then(|api| api.endpoint.clone());
    let of = |manifest, master: &Master| names(manifest, master.server());
    endpoint(before) != endpoint(after)
        || before.voters.iter().any(|was| after.master(&was.name).is_some_and(|is| of(before, was) != of(after, is)))
}

/// Returns the VIP that is the only endpoint of the `kubernetes` Service, if the manifest asks for that.
pub fn service_vip(manifest: &Manifest) -> Option<IpAddr> {
    service_vips(manifest).next()
}

/// Returns that VIP, and those that stand in while no master holds it.
pub fn service_vips(manifest: &Manifest) -> impl Iterator<Item = IpAddr> {
    let is_wanted = manifest.api.as_ref().is_some_and(|api| api.service == ApiService::Vip);
    let is_ipv4 = manifest.voters.first().filter(|_| is_wanted).map(|master| master.address.is_ipv4());
    manifest.vip.addresses.iter().copied().filter(move |vip| Some(vip.is_ipv4()) == is_ipv4)
}

/// Returns the entries of `NO_PROXY` that keep the cluster's own traffic away from a proxy.
pub fn direct_destinations(manifest: &Manifest) -> BTreeSet<String> {
    let mut direct = BTreeSet::from(["localhost", "127.0.0.0/8", "::1", ".svc", ".cluster.local"].map(String::from));
    direct.extend(names(manifest, manifest.servers()));
    direct.extend(own_names(manifest, manifest.arbiter().cloned().as_slice()));
    direct.extend(manifest.routers.iter().flat_map(|router| &router.vip.addresses).map(ToString::to_string));
    if let Some(host) = &manifest.host {
        direct.extend(host.proxy.iter().flat_map(|proxy| proxy.bypass.clone()));
        let links = host.networks.values().flat_map(|network| &network.links);
        direct.extend(links.flat_map(|link| &link.addresses).map(|net| net.addr().to_string()));
    }
    let default = manifest.voters.first().filter(|_| manifest.api.is_some() && manifest.service_ranges.is_empty());
    let default = default.map(|master| default_services(master.address));
    let ranges = manifest.pod_ranges.iter().chain(&manifest.service_ranges).chain(&default);
    direct.extend(ranges.map(|range| range.net().trunc().to_string()));
    direct
}
