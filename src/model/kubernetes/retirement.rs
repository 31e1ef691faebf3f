//! Decides which Node belongs to a former master, and whether its host is off.

use super::{Error, Node, Result};
use crate::manifest::Master;
use std::net::IpAddr;

/// Returns the Node that the former master `name` has left behind. A renamed master that kept its host name leaves
/// none: that Node is the only one at a master's address.
pub fn left_behind<'a>(name: &str, nodes: &'a [Node], masters: &[IpAddr]) -> Option<&'a Node> {
    let node = nodes.iter().find(|node| node.is_master && node.name == name)?;
    let is_taken_over = |address| nodes.iter().any(|other| other.name != name && other.addresses.contains(address));
    node.addresses.iter().all(|address| !masters.contains(address) || is_taken_over(address)).then_some(node)
}

/// Returns the Node of a host that leaves. A migrated master's Node may have another name.
pub fn node_of<'a>(host: &Master, nodes: &'a [Node], masters: &[IpAddr]) -> Option<&'a Node> {
    let mut others =
        nodes.iter().filter(|node| node.is_master && node.addresses.iter().all(|it| !masters.contains(it)));
    others.find(|node| node.addresses.contains(&host.address) || node.name == host.name.as_str())
}

/// Returns whether `node` is that of the former master `host` although it has no label, as after its deletion.
/// `has_control_plane` is the host's own answer, if it gave one. A worker may have taken the address, or even the name.
pub fn has_lost_label(node: &Node, host: &Master, has_control_plane: Option<bool>) -> bool {
    let is_worker = has_control_plane == Some(false) && node.is_ready;
    node.addresses.contains(&host.address)
        && (has_control_plane == Some(true) || (node.name == host.name.as_str() && !is_worker))
}

/// The result of probing one address of a Node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    /// kubelet's port accepts connections.
    Kubelet,
    /// The host answers ARP or neighbour discovery, or something refuses the connection.
    Answered,
    /// Nothing answers ARP or neighbour discovery, which a firewall's rules for ports do not affect.
    Vacant,
    /// The address belongs to a present master.
    Reassigned,
    /// The address is on no link of this master, so a firewall's drop looks like a host that is off.
    Unknown,
}

/// Checks that the pods of the Node `name` have ended: the workstation `has_stopped` them, or the `probes` of its
/// addresses show that the host is off.
///
/// # Errors
/// They may run. Containers outlive their kubelet, so a closed port is no evidence.
pub fn check_ended(name: &str, has_stopped: bool, probes: &[Probe]) -> Result {
    let unknown = |why| Err(Error::Failed(format!("the pods on {name} may still run: {why}")));
    if probes.contains(&Probe::Kubelet) {
        Err(Error::Refused(format!("kubelet still runs on {name}, so its pods may too")))
    } else if has_stopped {
        Ok(())
    } else if probes.contains(&Probe::Answered) {
        unknown("its address still answers")
    } else if probes.contains(&Probe::Vacant) || probes.contains(&Probe::Reassigned) {
        Ok(())
    } else {
        unknown("this master cannot tell whether it is off or behind a firewall")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str, host: u8) -> Node {
        Node {
            name: name.into(),
            kubelet: None,
            is_master: true,
            is_ready: false,
            addresses: vec![[10, 0, 0, host].into()],
        }
    }

    #[test]
    fn a_former_master_leaves_a_node_behind_unless_it_was_only_renamed() {
        let masters = [[10, 0, 0, 4].into()];
        for (nodes, expected) in [
            (vec![node("m3", 3), node("m4", 4)], true),
            (vec![node("m3", 4), node("m4", 4)], true),
            (vec![node("m3", 4)], false),
            (vec![Node { is_master: false, ..node("m3", 3) }], false),
        ] {
            assert_eq!(left_behind("m3", &nodes, &masters).is_some(), expected, "{nodes:?}");
        }
    }

    #[test]
    fn a_node_without_the_label_is_the_former_masters_unless_it_may_be_a_workers() {
        let manifest =
            crate::manifest::parse::parse("", include_bytes!("../../../spec/examples/servers.yaml")).unwrap().manifest;
        let host = Master { name: "m3".parse().unwrap(), address: [10, 0, 0, 3].into(), ..manifest.voters[0].clone() };
        for (name, address, is_ready, has_control_plane, expected) in [
            ("m3", 3, true, Some(true), true),
            ("m3.example.net", 3, true, Some(true), true),
            ("m3", 3, true, None, true),
            ("m3", 3, false, Some(false), true),
            ("m3", 3, true, Some(false), false),
            ("w1", 3, false, None, false),
            ("m3", 9, false, Some(true), false),
        ] {
            let node = Node { is_master: false, is_ready, ..node(name, address) };
            assert_eq!(has_lost_label(&node, &host, has_control_plane), expected, "{node:?} {has_control_plane:?}");
        }
    }

    #[test]
    fn a_host_is_off_only_if_an_address_shows_it_and_none_answers() {
        use Probe::*;
        for (probes, expected) in [
            (&[Vacant][..], true),
            (&[Reassigned], true),
            (&[Unknown, Vacant], true),
            (&[], false),
            (&[Unknown], false),
            (&[Vacant, Answered], false),
            (&[Reassigned, Kubelet], false),
        ] {
            assert_eq!(check_ended("m3", false, probes).is_ok(), expected, "{probes:?}");
            assert_eq!(check_ended("m3", true, probes).is_ok(), !probes.contains(&Kubelet), "{probes:?}");
        }
    }
}
