//! The rules for `spec.host` that concern several masters or sections. [`links`] has those for one master's network.

use super::{Found, links};
use crate::manifest::document::{Master, Spec, host};
use crate::manifest::host::{AUTO_INTERFACE, Host, Network, Port, joined, values};
use crate::manifest::scalar::Cidr;
use crate::yaml::read::{Scalar, Written};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Several rules compare all pairs, so the lists are bounded.
const MOST_ENTRIES: usize = 64;

/// A broken rule.
pub(super) struct Fault {
    field: &'static str,
    pub what: String,
    pub instead: &'static str,
}

/// Returns the fault `what` of `field`, with what to write instead.
pub(super) fn fault(field: &'static str, what: impl Into<String>, instead: &'static str) -> Option<Fault> {
    Some(Fault { field, what: what.into(), instead })
}

pub(super) fn host(spec: &Spec, found: &mut Found<'_>) {
    let Some(masters) = &spec.masters else { return };
    if !["spec.host", "spec.masters", "spec.vip"].iter().all(|field| found.all_read(field)) {
        return;
    }
    let mut report = |place, fault: Option<Fault>| {
        let Some(Fault { field, what, instead }) = fault else { return };
        found.invalid("host-settings", field, place, what, "the masters could not be configured this way", instead);
    };
    let shared = spec.host.as_ref().and_then(|host| host.value.network.as_ref());
    if let Some(shared) = shared
        && let fault @ Some(_) = cluster(spec, &shared.value, &masters.value)
    {
        return report(&shared.place, fault);
    }
    for master in &masters.value {
        report(
            &master.place,
            overrides(spec, &master.value, shared.is_some(), "master")
                .or_else(|| links::check(&links::own_vips(spec), &shared?.value, &master.value)),
        );
    }
    let mut seen = BTreeSet::new();
    let mut names = Host::of(spec).unwrap_or_default().names.into_values();
    if let Some(name) = names.find(|name| !seen.insert(name.to_ascii_lowercase())) {
        let what = format!("two masters get the same host name '{name}'");
        report(&masters.place, fault("spec.masters", what, "give each its own 'host.name'"));
    }
}

/// Returns the addresses of all virtual routers.
pub(super) fn vips(spec: &Spec) -> Vec<IpAddr> {
    spec.all_routers().iter().flat_map(|(_, router)| &router.vip).flat_map(|vip| values(&vip.value.addresses)).collect()
}

/// Checks the settings that all masters share.
fn cluster(spec: &Spec, shared: &host::Network, masters: &[Written<Master>]) -> Option<Fault> {
    let masters = || masters.iter().map(|master| &master.value);
    if let fault @ Some(_) = network(shared) {
        return fault;
    }
    let labels = spec.vip.iter().map(|vip| &vip.value.interface).chain(masters().map(|master| &master.interface));
    if let Some(label) = labels.flatten().find(|label| label.value.as_str() != AUTO_INTERFACE) {
        let what = format!("the VIP's interface is '{}', but 'host.network' decides which link that is", label.value);
        return fault("spec.host.network", what, "write 'interface: auto', and name the port in 'host.network.ports'");
    }
    let mut used: BTreeSet<IpAddr> = masters().filter_map(|master| Some(master.address.as_ref()?.value)).collect();
    used.extend(vips(spec));
    if let Some(twice) = masters().flat_map(further_addresses).find(|address| !used.insert(*address)) {
        let what = format!("the address {twice} is used twice");
        return fault("spec.masters", what, "give each master and link its own address");
    }
    let (mut macs, first) = (BTreeSet::new(), Network::of(shared, masters().next()?).links);
    for network in masters().map(|master| Network::of(shared, master)) {
        let mut pairs = network.links.iter().zip(&first).filter(|_| network.links.len() == first.len());
        if let Some((link, other)) =
            pairs.find(|(link, other)| !link.addresses.iter().any(|net| other.reaches(net.addr())))
        {
            let (one, other) = (joined(&link.addresses, ", "), joined(&other.addresses, ", "));
            let what = format!("[{one}] and [{other}] are on the same link, but not in one subnet");
            return fault("spec.masters", what, "correct that address in the master's 'host.links'");
        }
        let ports = network.all_links().into_iter().flat_map(|link| link.ports);
        let own: BTreeSet<_> = ports.filter(|port| matches!(port, Port::Mac(_))).map(|port| port.to_string()).collect();
        if let Some(mac) = own.into_iter().find(|mac| !macs.insert(mac.clone())) {
            let what = format!("several masters use the port with the MAC address {mac}");
            return fault(
                "spec.masters",
                what,
                "write shared 'ports' by name, and MAC addresses in each master's 'host'",
            );
        }
        if let Some(router) = network.routers().find(|router| used.contains(router)) {
            let what = format!("the gateway {router} is a master or the VIP");
            return fault(links::GATEWAYS, what, "write the address of the router");
        }
    }
    let gateways = values(&shared.gateways);
    let families: BTreeSet<bool> = gateways.iter().map(IpAddr::is_ipv4).collect();
    fault(links::GATEWAYS, "there are two gateways of one address family", "keep one")
        .filter(|_| families.len() < gateways.len())
}

/// Checks the settings of a network that do not depend on a host.
pub(super) fn network(shared: &host::Network) -> Option<Fault> {
    if shared.prefix_length.is_none() && !shared.dhcp.as_ref().is_some_and(|dhcp| dhcp.value) {
        let what = "'network' needs 'prefixLength' or 'dhcp: true'";
        return fault("spec.host.network", what, "for static addresses write 'prefixLength: 24'");
    }
    if values(&shared.links).len().max(values(&shared.routes).len()) > MOST_ENTRIES {
        let what = format!("there are more than {MOST_ENTRIES} links or routes");
        return fault("spec.host.network", what, "remove some, or combine routes into larger ranges");
    }
    None
}

/// Returns the addresses in an entry's `host`.
pub(super) fn further_addresses(entry: &Master) -> impl Iterator<Item = IpAddr> {
    entry.host.iter().flat_map(|own| {
        let on_links = values(&own.value.links).into_iter().flat_map(|link| values(&link.addresses));
        values(&own.value.addresses).into_iter().chain(on_links).map(|cidr| cidr.address)
    })
}

/// Checks an entry's `host` against the sections that it overrides.
pub(super) fn overrides(spec: &Spec, master: &Master, has_network: bool, noun: &str) -> Option<Fault> {
    let own = &master.host.as_ref()?.value;
    if spec.host.is_none() {
        return fault(
            "spec.masters",
            format!("a {noun}'s 'host' has no effect without 'spec.host'"),
            "add 'host: {}' to 'spec'",
        );
    }
    if !has_network && (own.ports.is_some() || own.addresses.is_some() || own.links.is_some()) {
        let what = format!("a {noun}'s 'ports', 'addresses' and 'links' have no effect without 'spec.host.network'");
        return fault("spec.masters", what, "add 'network: { prefixLength: 24 }' to 'spec.host', or remove them");
    }
    let (set, known) = (&own.name.as_ref()?.value.0, &master.identity.as_ref()?.value.hostname.as_ref()?.value.0);
    let what = format!("the host is recognised by the name '{known}' and would be renamed to '{set}'");
    fault("spec.masters", what, "recognise it by 'identity.mac', or remove 'host.name'")
        .filter(|_| !set.eq_ignore_ascii_case(known))
}

/// Warns of a master's address that is written with another prefix length than it gets.
pub(super) fn other_prefix(spec: &Spec, text: &str, found: &mut Found<'_>) {
    let length = spec.host.as_ref().and_then(|host| host.value.network.as_ref()?.value.prefix_length.as_ref());
    let Some(length) = length.map(|length| length.value.number) else { return };
    for (at, master) in spec.masters.iter().flat_map(|masters| masters.value.iter().enumerate()) {
        if let Some(address) = &master.value.address
            && let Some(written) = text.get(address.place.clone())
            && let Ok(written) = Cidr::from_text(written.trim().trim_matches(['"', '\'']))
            && u64::from(written.prefix) != length
        {
            found.warning(
                "other-prefix",
                &format!("spec.masters[{at}].address"),
                &address.place,
                format!("'{written}' gets the prefix length {length}"),
                "only 'host.network.prefixLength' counts",
                "correct 'prefixLength', or write the address without a prefix length",
            );
        }
    }
}
