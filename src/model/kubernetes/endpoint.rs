//! Decides the address by which nodes and administrators reach the API.

use super::settings::Settings;
use crate::manifest::parse::API_PORT;
use crate::manifest::{Manifest, api};
use std::net::{IpAddr, SocketAddr};

/// Splits `HOST[:PORT]`, with or without `https://`.
pub fn split(endpoint: &str) -> (&str, Option<u16>) {
    let endpoint = endpoint.trim_start_matches("https://").trim_end_matches('/');
    let parts = endpoint.rsplit_once(':').filter(|(host, _)| !host.contains(':') || host.ends_with(']'));
    let (host, port) = parts.map_or((endpoint, None), |(host, port)| (host, port.parse().ok()));
    (host.trim_matches(['[', ']']), port)
}

/// Returns the endpoint that a running cluster should have: the manifest's name, or else its first VIP. The port stays,
/// which may be a proxy's. So does a DNS name that never came from the manifest, as after a migration.
pub fn wanted(manifest: &Manifest, stored: &Settings) -> String {
    let (host, port) = stored.endpoint().map(split).unwrap_or_default();
    let (port, address) = (port.unwrap_or(api::port(manifest)), host.parse::<IpAddr>().ok());
    let vips = &manifest.vip.addresses;
    let vip = vips.iter().find(|vip| address.is_some_and(|it| it.is_ipv4() == vip.is_ipv4())).or(vips.first());
    let is_foreign_name = address.is_none() && !host.is_empty() && stored.endpoint_name() != Some(host);
    match (manifest.api.as_ref().and_then(|api| api.endpoint.as_ref()), vip) {
        (Some(name), _) => format!("{name}:{port}"),
        (None, Some(vip)) if !is_foreign_name => SocketAddr::new(*vip, port).to_string(),
        (None, _) => format!("{host}:{port}"),
    }
}

/// Returns the URL of a stored endpoint, which may lack kubeadm's default port.
pub fn url(endpoint: &str) -> String {
    match split(endpoint) {
        (_, Some(_)) => format!("https://{endpoint}"),
        (host, None) if host.contains(':') => format!("https://[{host}]:{API_PORT}"),
        (host, None) => format!("https://{host}:{API_PORT}"),
    }
}

/// Returns whether two endpoints have the same host.
pub fn is_same(one: &str, other: &str) -> bool {
    api::canonical(split(one).0) == api::canonical(split(other).0)
}

/// Returns the URL that replaces a kubeconfig's `server`. A server on the same host stays there, and follows that host
/// from its `old` address to its `new` one.
pub fn replacement(server: &str, endpoint: &str, own: Option<(IpAddr, IpAddr)>) -> Option<String> {
    let (host, port) = split(server);
    match (host.parse::<IpAddr>(), own) {
        _ if is_same(server, endpoint) || host == "localhost" => None,
        (Ok(address), _) if address.is_loopback() => None,
        (Ok(address), Some((_, new))) if address == new => None,
        (Ok(address), Some((old, new))) if address == old => {
            Some(format!("https://{}", SocketAddr::new(new, port.unwrap_or(443))))
        }
        _ => Some(format!("https://{endpoint}")),
    }
}

/// Returns whether `endpoint` is an address that is no VIP of the manifest.
pub fn is_gone(manifest: &Manifest, endpoint: &str) -> bool {
    split(endpoint).0.parse().is_ok_and(|address| !manifest.vip.addresses.contains(&address))
}
