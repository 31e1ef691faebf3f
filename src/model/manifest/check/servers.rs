//! The rules for the servers that masters have to reach: DNS, NTP, the proxy and the API's endpoint.

use super::Found;
use super::address::unusable;
use crate::manifest::document::Spec;
use crate::manifest::host::{Host, Network};
use crate::yaml::Place;
use std::net::IpAddr;

/// A server's field, its place, and its name or address.
pub(super) type Named<'a> = (&'static str, &'a Place, String);

/// Returns the servers that the manifest names.
pub(super) fn all(spec: &Spec) -> Vec<Named<'_>> {
    let mut servers = Vec::new();
    if let Some(host) = spec.host.as_ref().map(|host| &host.value) {
        let dns = host.dns.iter().flat_map(|list| &list.value);
        servers.extend(dns.map(|server| ("spec.host.dns", &server.place, server.value.to_string())));
        let ntp = host.ntp.iter().flat_map(|list| &list.value);
        servers.extend(ntp.map(|server| ("spec.host.ntp", &server.place, server.value.0.clone())));
        let proxy = host.proxy.iter().flat_map(|proxy| &proxy.value.url);
        servers.extend(proxy.map(|url| ("spec.host.proxy", &url.place, url.value.host.0.clone())));
    }
    let endpoint = spec.api.iter().flat_map(|api| &api.value.endpoint);
    servers.extend(endpoint.map(|name| ("spec.api.endpoint", &name.place, name.value.0.clone())));
    servers
}

/// Refuses a mistyped address that would pass as a DNS name.
pub(super) fn malformed(spec: &Spec, found: &mut Found<'_>) {
    let names = spec.api.iter().flat_map(|api| &api.value.names).flat_map(|list| &list.value);
    let names = names.map(|name| ("spec.api.names", &name.place, name.value.0.clone()));
    for (field, place, name) in all(spec).into_iter().chain(names) {
        let ends_in_number = name.rsplit('.').next().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit()));
        if ends_in_number && name.parse::<IpAddr>().is_err() {
            let what = format!("'{name}' is neither an address nor a DNS name");
            let instead = "write four numbers from 0 to 255 without leading zeros, or a name";
            found.invalid("host-settings", field, place, what, "no DNS name ends in a number", instead);
        }
    }
}

/// Warns of servers that the masters can neither resolve nor route to.
pub(super) fn unreachable(spec: &Spec, found: &mut Found<'_>) {
    let Some(host) = Host::of(spec).filter(|_| found.all_read("spec.host")) else { return };
    // DHCP and the host's own configuration may supply DNS servers, search domains and routes.
    let network = host.networks.values().next().filter(|network| !network.dhcp);
    if let Some(api) = spec.api.as_ref().filter(|_| host.lacks_dns()) {
        let (what, why) = (
            "the masters run Kubernetes and have no DNS server",
            "image pulls fail, and CoreDNS crashes without an upstream server",
        );
        found.warning(
            "no-dns",
            "spec.host.dns",
            &api.place,
            what.into(),
            why,
            "list the site's DNS servers in 'spec.host.dns'",
        );
    }
    for (field, place, name) in all(spec) {
        let (field, why, instead) = match name.parse::<IpAddr>() {
            Ok(address) if address.is_loopback() || address.is_unspecified() || address.is_multicast() => (
                field,
                format!("it is {}", unusable(address).unwrap_or_default()),
                "write the address of the site's server",
            ),
            Ok(address) if network.is_some_and(|network| !has_route(network, address)) => (
                super::links::GATEWAYS,
                "it is outside their subnets, and they have no gateway or route for it".into(),
                "add 'gateways' or 'routes' to 'host.network'",
            ),
            Err(_) if host.lacks_dns() => {
                ("spec.host.dns", "they have no DNS server to resolve it".into(), "add 'dns' to 'spec.host'")
            }
            Err(_) if network.is_some() && host.search.is_empty() && !name.contains('.') => (
                "spec.host.search",
                "a name without a dot is resolved only with a DNS search domain".into(),
                "write the full name, or add 'search' to 'spec.host'",
            ),
            _ => continue,
        };
        found.warning("server-unreachable", field, place, format!("the masters cannot reach '{name}'"), &why, instead);
    }
}

fn has_route(network: &Network, address: IpAddr) -> bool {
    network.all_links().iter().any(|link| link.reaches(address))
        || network.gateways.iter().any(|gateway| gateway.is_ipv4() == address.is_ipv4())
        || network.routes.iter().any(|route| route.to.contains(&address))
        // Router advertisements may supply the gateway.
        || (address.is_ipv6() && network.addresses.iter().any(|net| net.addr().is_ipv6()))
}
