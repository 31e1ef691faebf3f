//! The rules for `spec.host`.

use super::Found;
use crate::manifest::document::{Master, Spec, host};
use crate::manifest::host::{AUTO_INTERFACE, Host, Network, values};
use crate::yaml::read::Written;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// A broken rule: the fault, and what to write instead.
type Fault = (String, &'static str);

pub(super) fn host(spec: &Spec, found: &mut Found<'_>) {
    let Some(masters) = &spec.masters else { return };
    if !["spec.host", "spec.masters", "spec.vip"].iter().all(|field| found.all_read(field)) {
        return;
    }
    let mut report = |field, place, (what, instead): Fault| {
        found.invalid("host-settings", field, place, what, "the masters could not be configured this way", instead);
    };
    let shared = spec.host.as_ref().and_then(|host| host.value.network.as_ref());
    if let Some(shared) = shared
        && let Some(fault) = cluster(spec, &shared.value, &masters.value)
    {
        return report("spec.host.network", &shared.place, fault);
    }
    for master in &masters.value {
        let fault = overrides(spec, &master.value).or_else(|| network(spec, &shared?.value, &master.value));
        fault.into_iter().for_each(|fault| report("spec.masters", &master.place, fault));
    }
    let mut seen = BTreeSet::new();
    let mut names = Host::of(spec).unwrap_or_default().names.into_values();
    if let Some(name) = names.find(|name| !seen.insert(name.to_ascii_lowercase())) {
        let what = format!("two masters get the same host name '{name}'");
        report("spec.masters", &masters.place, (what, "give each its own 'host.name'"));
    }
}

fn vips(spec: &Spec) -> Vec<IpAddr> {
    spec.vip.iter().flat_map(|vip| values(&vip.value.addresses)).collect()
}

/// Checks the settings that all masters share.
fn cluster(spec: &Spec, shared: &host::Network, masters: &[Written<Master>]) -> Option<Fault> {
    let masters = || masters.iter().map(|master| &master.value);
    if shared.prefix_length.is_some() == shared.dhcp.as_ref().is_some_and(|dhcp| dhcp.value) {
        let what = "'network' needs exactly one of 'prefixLength' and 'dhcp: true'";
        return Some((what.into(), "for static addresses write 'prefixLength: 24' and no 'dhcp'"));
    }
    let labels = spec.vip.iter().map(|vip| &vip.value.interface).chain(masters().map(|master| &master.interface));
    if let Some(label) = labels.flatten().find(|label| label.value.as_str() != AUTO_INTERFACE) {
        let what = format!("the VIP's interface is '{}', but 'host.network' decides which link that is", label.value);
        return Some((what, "write 'interface: auto', and name the port in 'host.network.ports'"));
    }
    let mut used: BTreeSet<IpAddr> = masters().filter_map(|master| Some(master.address.as_ref()?.value)).collect();
    used.extend(vips(spec));
    let mut further = masters().flat_map(|master| &master.host).flat_map(|own| values(&own.value.addresses));
    if let Some(twice) = further.find(|cidr| !used.insert(cidr.address)) {
        return Some((format!("the address {} is used twice", twice.address), "remove it from 'host.addresses'"));
    }
    let gateways = values(&shared.gateways);
    if let Some(gateway) = gateways.iter().find(|gateway| used.contains(gateway)) {
        return Some((format!("the gateway {gateway} is a master or the VIP"), "write the address of the router"));
    }
    let families: BTreeSet<bool> = gateways.iter().map(IpAddr::is_ipv4).collect();
    (families.len() < gateways.len()).then(|| ("there are two gateways of one address family".into(), "keep one"))
}

/// Checks `masters[].host` against the sections that it overrides.
fn overrides(spec: &Spec, master: &Master) -> Option<Fault> {
    let own = &master.host.as_ref()?.value;
    let Some(shared) = &spec.host else {
        return Some(("a master's 'host' has no effect without 'spec.host'".into(), "add 'host: {}' to 'spec'"));
    };
    if shared.value.network.is_none() && (own.ports.is_some() || own.addresses.is_some()) {
        let what = "a master's 'ports' and 'addresses' have no effect without 'spec.host.network'";
        return Some((what.into(), "add 'network: { prefixLength: 24 }' to 'spec.host', or remove them"));
    }
    let (set, known) = (&own.name.as_ref()?.value.0, &master.identity.as_ref()?.value.hostname.as_ref()?.value.0);
    let what = format!("the host is recognised by the name '{known}' and would be renamed to '{set}'");
    (!set.eq_ignore_ascii_case(known)).then_some((what, "recognise it by 'identity.mac', or remove 'host.name'"))
}

/// Checks the network of one master.
fn network(spec: &Spec, shared: &host::Network, master: &Master) -> Option<Fault> {
    let (name, address) = (&master.name.as_ref()?.value, master.address.as_ref()?.value);
    let network = Network::of(shared, master);
    if network.ports.is_empty() {
        return Some((
            format!("'{name}' has no network port"),
            "add 'identity.mac', or 'ports: [eno1]' to 'host.network'",
        ));
    }
    if network.ports.len() > 1 && network.bond.is_none() {
        return Some((
            format!("'{name}' has several ports and no bond"),
            "add 'bond: active-backup' to 'host.network'",
        ));
    }
    if network.dhcp {
        return None;
    }
    if !network.addresses.iter().any(|net| net.addr() == address) {
        return Some((format!("'prefixLength' is too long for {address}"), "write at most 32 for IPv4"));
    }
    let routers =
        network.gateways.iter().filter(|gateway| !matches!(gateway, IpAddr::V6(v6) if v6.is_unicast_link_local()));
    let mut on_link =
        vips(spec).into_iter().map(|vip| ("VIP", vip)).chain(routers.map(|gateway| ("gateway", *gateway)));
    let (kind, outside) = on_link.find(|(_, address)| !network.addresses.iter().any(|net| net.contains(address)))?;
    let instead =
        "correct that address or 'prefixLength', or add an address in its subnet to the master's 'host.addresses'";
    Some((format!("the {kind} {outside} is outside the subnets of '{name}'"), instead))
}
