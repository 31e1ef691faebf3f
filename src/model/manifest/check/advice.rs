//! Likely mistakes in a valid manifest: warnings for the desk, where the author can look again. A host does not repeat
//! them; what it can see for itself (is the VIP in the subnet of its link) it judges for itself.

use super::Found;
use crate::manifest::document::{Document, Spec};
use crate::yaml::read::Written;
use std::net::IpAddr;

/// The end of the ids that the examples of the documentation have.
const EXAMPLES: &str = "-5d0e-4b8e-9a3f-6f2f7a1d9c10";
/// Ids that RFC 9562 and other people's documentation show: who copies one shares it with strangers.
const SHOWN: [&str; 6] = [
    "00112233-4455-6677-8899-aabbccddeeff",
    "123e4567-e89b-12d3-a456-426614174000",
    "550e8400-e29b-41d4-a716-446655440000",
    "a1b2c3d4-e5f6-7890-abcd-ef1234567890",
    "f47ac10b-58cc-4372-a567-0e02b2c3d479",
    "f81d4fae-7dec-11d0-a765-00a0c91e6bf6",
];

/// Returns what is odd about an id that another cluster is likely to have as well.
fn shared_id(id: &str) -> Option<&'static str> {
    // What is drawn has one of eight versions and one variant (RFC 9562 §4); what is typed has them by chance.
    let drawn = matches!(
        id.as_bytes(),
        [_, _, _, _, _, _, _, _, _, _, _, _, _, _, b'1'..=b'8', _, _, _, _, b'8' | b'9' | b'a' | b'b', ..]
    );
    // The name spaces of RFC 9562 §6.6.
    let name_space = id.starts_with("6ba7b81") && id.ends_with("-9dad-11d1-80b4-00c04fd430c8");
    if id.ends_with(EXAMPLES) {
        Some("this is the cluster id of the documentation's examples")
    } else if SHOWN.contains(&id) || name_space {
        Some("this cluster id is an example that many have copied")
    } else {
        (!drawn).then_some("this cluster id does not look random")
    }
}

pub(super) fn document(document: &Document, text: &str, found: &mut Found<'_>) {
    if let Some(id) = document.metadata.as_ref().and_then(|metadata| metadata.value.cluster_id.as_ref())
        && let Some(what) = shared_id(id.value.as_str())
    {
        found.warning(
            "example-cluster-id",
            "metadata.clusterId",
            &id.place,
            what.into(),
            "two clusters with one id accept each other's manifests and share a virtual router id",
            "write the id that 'quorate init' generates, or the output of 'uuidgen' in lower case",
        );
    }
    let Some(spec) = document.spec.as_ref() else { return };
    if spec.value.pki.as_ref().is_none_or(|pki| pki.value.ca.is_none()) && found.all_read("spec.pki") {
        found.warning(
            "no-ca",
            "spec.pki.ca",
            &spec.place,
            "the manifest does not name the cluster CA".into(),
            "each host then trusts the CA of the first bundle that it receives, from anyone",
            "for a new cluster, 'quorate apply --key KEY' adds it; otherwise add 'pki: { ca: \"sha256:…\" }' with the \
             fingerprint that 'quorate pki init' prints",
        );
    }
    networks(&spec.value, found);
    super::names::unlikely(&spec.value, found);
    super::probe::elsewhere(&spec.value, found);
    super::api::by_connection(&spec.value, found);
    super::api::other_port(&spec.value, found);
    super::api::unprobed(&spec.value, found);
    super::api::probed_twice(&spec.value, found);
    super::host::other_prefix(&spec.value, text, found);
    super::servers::unreachable(&spec.value, found);
    super::ranges::ranges(&spec.value, found);
    placeholders(&spec.value, found);
}

fn placeholders(spec: &Spec, found: &mut Found<'_>) {
    for (at, master) in spec.masters.iter().flat_map(|masters| masters.value.iter().enumerate()) {
        let name = master.value.identity.as_ref().and_then(|identity| identity.value.hostname.as_ref());
        if let Some(name) = name.filter(|name| name.value.0.starts_with("replace-me")) {
            found.warning(
                crate::manifest::parse::PLACEHOLDER,
                &format!("spec.masters[{at}].identity.hostname"),
                &name.place,
                format!("'{}' is a placeholder of 'quorate import'", name.value.0),
                "no host has that name, so 'quorate sign' refuses the manifest",
                "write what 'hostname' prints on that master, and check its 'address'",
            );
        }
    }
}

/// Addresses that would be odd in the networks that the masters' addresses suggest. How large those really are only the
/// hosts know.
fn networks(spec: &Spec, found: &mut Found<'_>) {
    let vips: Vec<(String, &Written<IpAddr>)> = spec
        .vip
        .iter()
        .flat_map(|vip| vip.value.addresses.iter().flat_map(|addresses| addresses.value.iter().enumerate()))
        .map(|(at, address)| (format!("spec.vip.addresses[{at}]"), address))
        .collect();
    let masters: Vec<(String, &Written<IpAddr>)> = spec
        .masters
        .iter()
        .flat_map(|masters| masters.value.iter().enumerate())
        .filter_map(|(at, master)| Some((format!("spec.masters[{at}].address"), master.value.address.as_ref()?)))
        .take(MOST_MASTERS)
        .collect();
    for (field, address) in vips.iter().take(MOST_MASTERS).chain(&masters) {
        let v4 = match address.value {
            IpAddr::V4(v4) => v4,
            // RFC 4291 §2.6.1, in the usual network.
            IpAddr::V6(v6) if v6.segments()[4..] == [0; 4] => {
                found.warning(
                    "edge-address",
                    field,
                    &address.place,
                    format!("'{v6}' is the first address of a /64"),
                    "every router of that network answers to it (subnet-router anycast), so it belongs to no host",
                    "use another address, for example one that ends in ::100",
                );
                continue;
            }
            IpAddr::V6(_) => continue,
        };
        if let last @ (0 | 255) = v4.octets()[3] {
            let kind = if last == 0 { "network's own" } else { "broadcast" };
            found.warning(
                "edge-address",
                field,
                &address.place,
                format!("'{v4}' ends in .{last}"),
                &format!("in a network of 256 addresses that is the {kind} address and belongs to no host"),
                "use another address, unless the network is larger and this one lies in its middle",
            );
        }
    }
    for (at, (field, address)) in masters.iter().enumerate() {
        let others: Vec<IpAddr> = family(&masters, address.value, Some(at));
        let near = others.iter().any(|other| shared(*other, address.value) >= usual(address.value));
        let together = |one: &IpAddr| others.iter().filter(|other| shared(**other, *one) >= usual(*one)).count() >= 2;
        if !near && others.iter().any(together) {
            found.warning(
                "other-network",
                field,
                &address.place,
                format!("'{}' does not seem to be in the network of the other masters", address.value),
                "all masters share one link: the VIP can only be carried in the network that it belongs to",
                "check the address; it is right if one network holds them all ('ip address' on a master tells)",
            );
        }
    }
    for (field, vip) in vips.iter().take(MOST_MASTERS) {
        let others = family(&masters, vip.value, None);
        if let Some(master) = others.iter().find(|other| share_solicited_node_group(**other, vip.value)) {
            found.warning(
                "vip-shares-group",
                field,
                &vip.place,
                format!("'{}' ends in the same 24 bits as the master's address '{master}'", vip.value),
                "a Backup blocks neighbour discovery for the VIP by those bits, so that master becomes unreachable",
                "choose a VIP with other last digits",
            );
        }
        let nearest = others.iter().map(|other| shared(*other, vip.value)).max();
        if let Some(bits) = nearest
            && bits < usual(vip.value)
        {
            found.warning(
                "vip-outside",
                field,
                &vip.place,
                format!("'{}' does not seem to be in the network of any master", vip.value),
                &format!("only a network with a prefix of /{bits} or shorter holds it and a master's address"),
                "check the address; it is right if the masters' network is that large ('ip address' on a master tells)",
            );
        }
    }
}

/// RFC 4291 §2.7.1.
fn share_solicited_node_group(one: IpAddr, other: IpAddr) -> bool {
    matches!((one, other), (IpAddr::V6(a), IpAddr::V6(b)) if a != b && a.octets()[13..] == b.octets()[13..])
}

/// More are refused anyway, and looking at all pairs of a thousand takes long.
const MOST_MASTERS: usize = 16;

/// Returns the addresses of the family of `like`, without the one at `but`.
fn family(all: &[(String, &Written<IpAddr>)], like: IpAddr, but: Option<usize>) -> Vec<IpAddr> {
    let wanted =
        all.iter().enumerate().filter(|(at, (_, other))| Some(*at) != but && other.value.is_ipv4() == like.is_ipv4());
    wanted.map(|(_, (_, other))| other.value).collect()
}

/// Returns the prefix of a usual network: /24, and /64 of IPv6 (RFC 4291 §2.5.4).
fn usual(address: IpAddr) -> u32 {
    if address.is_ipv4() { 24 } else { 64 }
}

/// Returns how many leading bits two addresses of one family share.
fn shared(one: IpAddr, other: IpAddr) -> u32 {
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => (u32::from(one) ^ u32::from(other)).leading_zeros(),
        (IpAddr::V6(one), IpAddr::V6(other)) => (u128::from(one) ^ u128::from(other)).leading_zeros(),
        _ => 0,
    }
}
