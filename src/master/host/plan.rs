//! Decides which links and routes a network change removes itself, because networkd would leave them.

use super::networkd;
use ipnet::IpNet;
use quorate_model::manifest::host::{BondMode, Network, Port};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The settings of a bond or VLAN that only a new link gets.
#[derive(PartialEq)]
enum Device {
    /// With DHCP, a bond has the MAC address of its first port.
    Bond { ports: Vec<Port>, mode: Option<BondMode>, dhcp: bool },
    /// networkd could try to raise a VLAN's MTU before that of its parent, which the kernel refuses.
    Vlan { ports: Vec<Port>, bond: Option<String>, id: Option<u64>, mtu: u64 },
}

fn device(network: Option<&Network>, name: &str) -> Option<Device> {
    let (network, name) = (network?, name.strip_prefix("quorate-")?);
    let links = network.all_links();
    links.iter().enumerate().find_map(|(at, link)| {
        let (ports, bond) = (link.ports.clone(), networkd::bond(&links, at));
        if bond.as_deref() == Some(name) {
            return Some(Device::Bond { ports, mode: link.bond, dhcp: network.dhcp && at == 0 });
        }
        (networkd::vlan(&links, at)? == name).then_some(Device::Vlan { ports, bond, id: link.vlan, mtu: link.mtu })
    })
}

/// Returns whether the link `name` has to be deleted. That also deletes a CNI plugin's VXLAN and macvlan links on it.
pub(super) fn is_outdated(name: &str, applied: &[Option<Network>], wanted: Option<&Network>) -> bool {
    applied.iter().any(|network| device(network.as_ref(), name) != device(wanted, name))
}

/// Returns the destination and router of each route that is no longer wanted. After a restart, networkd takes them for
/// a CNI plugin's.
pub(super) fn outdated_routes(applied: &[Option<Network>], wanted: Option<&Network>) -> BTreeSet<(IpNet, IpAddr)> {
    let all: BTreeSet<_> = applied.iter().flatten().flat_map(routes).collect();
    &all - &wanted.into_iter().flat_map(routes).collect()
}

fn routes(network: &Network) -> impl Iterator<Item = (IpNet, IpAddr)> {
    let default = network.gateways.iter().filter_map(|via| Some((IpNet::new(*via, 0).ok()?.trunc(), *via)));
    default.chain(network.routes.iter().map(|route| (route.to.trunc(), route.via)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::manifest::host::testing::network;

    const STACKED: &str =
        "mtu: 1500; bond: lacp; ports: [a, b]; vlan: 7; routes: [{ to: 10.50.0.0/16, via: 10.20.0.2 }]";

    fn edited(from: &str, to: &str) -> Option<Network> {
        Some(network(&[("mtu: 1500", &STACKED.replace(from, to).replace("; ", "\n      "))]))
    }

    fn deleted(applied: &[Option<Network>], wanted: Option<Network>) -> String {
        let names = ["a", "flannel.1", "quorate-bond", "quorate-vlan"].into_iter();
        names.filter(|name| is_outdated(name, applied, wanted.as_ref())).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_changed_bonds_and_vlans_are_deleted() {
        for (wanted, expected) in [
            (edited("10.50", "10.60"), ""),
            (edited("vlan: 7", "vlan: 8"), "quorate-vlan"),
            (edited("1500", "9000"), "quorate-vlan"),
            (edited("lacp", "active-backup"), "quorate-bond"),
            (edited("a, b", "a, c"), "quorate-bond quorate-vlan"),
            (None, "quorate-bond quorate-vlan"),
        ] {
            assert_eq!(deleted(&[edited("", "")], wanted), expected);
        }
    }

    #[test]
    fn a_revert_removes_what_an_interrupted_change_may_have_made() {
        let applied = [edited("", ""), edited("7; routes: [{ to: 10.50", "8; routes: [{ to: 10.60")];
        assert_eq!(deleted(&applied, edited("", "")), "quorate-vlan");
        let route = ("10.60.0.0/16".parse().unwrap(), "10.20.0.2".parse().unwrap());
        assert_eq!(outdated_routes(&applied, applied[0].as_ref()), [route].into());
    }
}
