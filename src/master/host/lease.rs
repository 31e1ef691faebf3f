//! Stores the DHCP lease of this master's address, as systemd-networkd describes it.

use super::{Lease, store, system};
use ipnet::IpNet;
use quorate_base::ident::Mac;
use quorate_base::paths::Paths;
use quorate_model::manifest::host::{Network, Route};
use serde::Deserialize;
use serde_json::Value;
use std::io;
use std::net::IpAddr;

/// Returns the stored lease. Without a readable one, the master depends on the DHCP server until it has the next.
pub fn stored(paths: &Paths) -> Option<Lease> {
    serde_json::from_slice(&std::fs::read(paths.dhcp_lease()).ok()?).ok()
}

/// Stores the current lease of `address`, if the confirmed network uses DHCP.
///
/// # Errors
/// networkd does not answer, or a file cannot be read or written.
pub async fn remember(paths: &Paths, address: IpAddr) -> io::Result<()> {
    let Some(network) = store::record(paths)?.confirmed.filter(|network| network.dhcp) else { return Ok(()) };
    if stored(paths).is_some_and(|lease| lease.address.addr() != address) {
        // The master was renumbered, and the DHCP server may give its old address to another host.
        store::put(&paths.dhcp_lease(), None)?;
    }
    let links = system::links().await?;
    let Some(link) = links.iter().find(|link| link.holds(address)) else { return Ok(()) };
    match of(&system::describe(&link.name).await?, network, link.mac, address) {
        Some(lease) if !paths.network_trial().try_exists()? => store::save(&paths.dhcp_lease(), &lease),
        _ => Ok(()),
    }
}

/// Extracts the lease of `address` from networkd's description of a link.
fn of(link: &Value, network: Network, mac: Option<Mac>, address: IpAddr) -> Option<Lease> {
    let leased = |list: &str| link[list].as_array().into_iter().flatten().filter(|one| one["ConfigSource"] == "DHCPv4");
    let ip = |octets: &Value| <[u8; 4]>::deserialize(octets).ok().map(IpAddr::from);
    let net = |octets: &Value, length: &Value| IpNet::new(ip(octets)?, u8::deserialize(length).ok()?).ok();
    let servers = |list| leased(list).filter_map(|server| ip(&server["Address"])).collect();
    let mut addresses = leased("Addresses").filter_map(|one| net(&one["Address"], &one["PrefixLength"]));
    let route = |one: &Value| {
        Some(Route { to: net(&one["Destination"], &one["DestinationPrefixLength"])?, via: ip(&one["Gateway"])? })
    };
    let mut routes: Vec<Route> = leased("Routes").filter_map(route).collect();
    routes.sort_by_key(|route| (route.to, route.via));
    let address = addresses.find(|net| net.addr() == address)?;
    Some(Lease { network, mac, address, routes, dns: servers("DNS"), ntp: servers("NTP") })
}
