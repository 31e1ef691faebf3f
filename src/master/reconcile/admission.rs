//! Predicts what reconcile would refuse on this host under a manifest, so that `quorate apply` does not deliver it.

use crate::host::{links, networkd};
use crate::vip::link;
use crate::vip::link::Observed;
use quorate_base::plan::Hold;
use quorate_model::manifest::host::{AUTO_INTERFACE, Network};
use quorate_model::manifest::scalar::Size;
use quorate_model::manifest::{EtcdPhase, Manifest, Master};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The state of this host.
#[derive(Debug)]
pub struct Facts {
    /// Its links.
    pub links: Observed,
    /// The address from which it reaches each other master, if the manifest has a firewall.
    pub sources: BTreeMap<IpAddr, IpAddr>,
    /// The size of etcd's database.
    pub database_bytes: Option<u64>,
}

/// Returns the cause and the remedy of a refusal that `manifest` would bring to its master `me`.
///
/// A refusal that the host has under the manifest in force, `before`, does not count. Otherwise a broken network card
/// would keep every repair from the whole cluster.
pub fn refusal(
    manifest: &Manifest,
    me: &Master,
    before: Option<(&Manifest, &Master)>,
    facts: &Facts,
) -> Option<String> {
    let present = before.and_then(|(manifest, me)| network_of(manifest, me));
    let known = before.map(|(manifest, me)| refusals(manifest, me, present, facts)).unwrap_or_default();
    refusals(manifest, me, present, facts).into_iter().find(|it| !known.contains(it))
}

fn network_of<'a>(manifest: &'a Manifest, me: &Master) -> Option<&'a Network> {
    manifest.worker(&me.name).map_or_else(|| manifest.host.as_ref()?.networks.get(&me.name), |it| it.network.as_ref())
}

fn refusals(manifest: &Manifest, me: &Master, present: Option<&Network>, facts: &Facts) -> Vec<String> {
    let mut found = Vec::from_iter(quota(manifest, facts));
    let Observed::Links(all) = &facts.links else { return found };
    let wanted = network_of(manifest, me);
    let lacks_port = wanted.and_then(|wanted| links::ports(wanted, all).err());
    found.extend(lacks_port.map(|why| format!("{why}; correct the ports in spec.host")));
    if manifest.worker(&me.name).is_some() {
        return found;
    }
    // Addresses and routes say nothing about a network that has yet to be set up.
    let stays = wanted == present && all.iter().any(|link| link.holds(me.address));
    let planned = wanted.map(Network::all_links).unwrap_or_default();
    let created: Vec<_> = (0..planned.len()).flat_map(|at| networkd::created(&planned, at)).collect();
    let main = link::Desired::new(manifest, me);
    let further = manifest.routers.iter().map(|router| {
        let desired =
            link::Desired { label: router.vip.interface.clone(), vips: router.vip.addresses.clone(), ..main.clone() };
        (desired, Some("correct its 'vip' in 'spec.routers'"))
    });
    for (mut desired, remedy) in [(main.clone(), None)].into_iter().chain(further) {
        let label = desired.label.as_str();
        if !stays && (label == AUTO_INTERFACE || created.iter().any(|name| name == label)) {
            continue;
        }
        desired.vips.retain(|_| stays);
        let blocked = link::plan::carrier(&desired, &facts.links).err().unwrap_or_default();
        let refused = blocked.iter().filter(|it| it.hold == Hold::Refused);
        found.extend(refused.map(|it| format!("{}; {}", it.why, remedy.unwrap_or(&it.unblock))));
    }
    let firewall = super::firewall::refusal(manifest, &facts.sources).filter(|_| stays);
    found.extend(firewall.map(|it| format!("{}; it needs {}", it.why, it.unblock)));
    found
}

/// Returns the refusal of a quota that the database exceeds, unless a recovery replaces that database.
fn quota(manifest: &Manifest, facts: &Facts) -> Option<String> {
    let (quota, database) = (manifest.settings.quota?, facts.database_bytes?);
    (database > quota.0 && matches!(manifest.etcd, EtcdPhase::Formed { .. })).then(|| {
        let database = Size(database >> 20 << 20);
        format!("etcd's database has {database}, more than the quota of {quota}; raise 'spec.etcd.quota'")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vip::link::{Carrier, Link};
    use quorate_model::manifest::host::testing::edited;

    type Edits<'a> = &'a [(&'a str, &'a str)];

    const NO_NETWORK: (&str, &str) =
        ("    network:\n      prefixLength: 24\n      gateways: [10.20.0.1]\n      mtu: 1500\n", "");
    const FORMED: (&str, &str) = ("phase: genesis", "formed: { clusterId: \"00000000000000ab\" }");
    const TYPO: (&str, &str) = ("interface: auto", "interface: eth9");

    fn judged(before: Edits<'_>, after: Edits<'_>) -> String {
        let link = Link {
            name: "eth0".into(),
            alt_names: Vec::new(),
            mac: "52:54:00:00:00:01".parse().ok(),
            permanent_macs: "52:54:00:00:00:01".parse().into_iter().collect(),
            carrier: Carrier::Present,
            addresses: vec!["10.20.0.11/24".parse().unwrap()],
            gateways: vec![[10, 20, 0, 1].into()],
        };
        let sources = [([10, 20, 0, 12].into(), [10, 9, 0, 1].into())].into();
        let facts = Facts { links: Observed::Links(vec![link]), sources, database_bytes: Some(300 << 20) };
        let (before, after) = (edited(before).unwrap(), edited(after).unwrap());
        refusal(&after, &after.voters[0], Some((&before, &before.voters[0])), &facts).unwrap_or_default()
    }

    #[test]
    fn a_manifest_is_refused_for_what_it_would_break_on_this_host() {
        for (edit, expected) in [
            (TYPO, "no interface here matches 'eth9'"),
            (("10.20.0.100", "10.30.0.100"), "in the subnet of no address"),
            (("10.20.0.100", "10.20.0.1"), "is a router of this host"),
            (("  etcd:", "  etcd:\n    quota: 256MiB"), "more than the quota"),
            (("  etcd:", "  etcd:\n    firewall: {}"), "its firewall would drop"),
        ] {
            let found = judged(&[NO_NETWORK, FORMED], &[NO_NETWORK, FORMED, edit]);
            assert!(found.contains(expected), "{edit:?}: {found}");
        }
        assert!(judged(&[], &[("mtu: 1500", "ports: [eth9]")]).contains("no network port 'eth9'"));
    }

    #[test]
    fn a_link_or_subnet_that_comes_with_the_change_is_not_missing() {
        let router =
            "  routers: [{ vip: { addresses: [10.20.0.80], interface: quorate-vlan }, vrrp: { routerId: 80 } }]";
        let router = ("  peerSync: true", router);
        assert!(judged(&[], &[router]).contains("'spec.routers'"));
        assert_eq!(judged(&[], &[router, ("mtu: 1500", "vlan: 7")]), "");
        assert_eq!(judged(&[], &[("10.20.0.", "10.30.0.")]), "");
        assert_eq!(judged(&[NO_NETWORK], &[NO_NETWORK, ("10.20.0.", "10.30.0.")]), "");
    }

    #[test]
    fn a_refusal_that_the_host_already_has_holds_up_no_other_change() {
        assert_eq!(judged(&[NO_NETWORK, TYPO], &[NO_NETWORK, TYPO, ("name: prod", "name: other")]), "");
    }
}
