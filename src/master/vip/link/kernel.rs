//! Asks the kernel for links, addresses and routers over rtnetlink. Reads only.

use super::{Carrier, Link, Observed};
use crate::netlink;
use ipnet::IpNet;
use quorate_base::ident::Mac;
use rtnetlink::packet_route::AddressFamily;
use rtnetlink::packet_route::address::{AddressAttribute, AddressMessage};
use rtnetlink::packet_route::link::{
    InfoBondPort, InfoPortData, LinkAttribute, LinkFlags, LinkInfo, LinkMessage, Prop,
};
use rtnetlink::packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteNextHopAttribute};
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

/// Returns all links of this network namespace with their addresses, in the kernel's order.
pub async fn observe() -> Observed {
    match dump().await {
        Ok(links) => Observed::Links(links),
        Err(error) => Observed::Unknown { why: format!("cannot list links, addresses and routes: {error}") },
    }
}

async fn dump() -> io::Result<Vec<Link>> {
    let kernel = netlink::connect()?;
    let messages = netlink::dump(|| kernel.link().dump().execute()).await?;
    let mut links: BTreeMap<u32, Link> = messages.iter().map(|message| (message.header.index, link(message))).collect();
    for message in netlink::dump(|| kernel.address().dump().execute()).await? {
        if let (Some(link), Some(address)) = (links.get_mut(&message.header.index), address(&message)) {
            link.addresses.push(address);
        }
    }
    for family in [AddressFamily::Inet, AddressFamily::Inet6] {
        let routes = netlink::dump(|| kernel.route().dump().match_family(family).execute()).await?;
        for (index, gateway) in routes.iter().flat_map(gateways) {
            if let Some(link) = links.get_mut(&index).filter(|link| !link.gateways.contains(&gateway)) {
                link.gateways.push(gateway);
            }
        }
    }
    Ok(links.into_values().collect())
}

fn link(message: &LinkMessage) -> Link {
    let mut link = Link {
        name: format!("#{}", message.header.index),
        alt_names: Vec::new(),
        mac: None,
        permanent_macs: Vec::new(),
        carrier: Carrier::AdminDown,
        addresses: Vec::new(),
        gateways: Vec::new(),
    };
    if message.header.flags.contains(LinkFlags::Up) {
        // IFF_LOWER_UP is what the driver knows of the carrier; the operational state also counts dormant
        // supplicants, which is not ours to judge.
        let carrier = message.header.flags.contains(LinkFlags::LowerUp);
        link.carrier = if carrier { Carrier::Present } else { Carrier::Absent };
    }
    for attribute in &message.attributes {
        match attribute {
            LinkAttribute::IfName(name) => link.name.clone_from(name),
            LinkAttribute::Address(octets) => link.mac = mac(octets),
            // Of the hardware; a virtual link has none.
            LinkAttribute::PermHwaddr(octets) => link.permanent_macs.extend(mac(octets)),
            // What the bond gives back when the port leaves it.
            LinkAttribute::LinkInfo(infos) => {
                link.permanent_macs.extend(infos.iter().flat_map(of_a_port).filter_map(|octets| mac(octets)));
            }
            LinkAttribute::PropList(properties) => {
                link.alt_names.extend(properties.iter().filter_map(|property| match property {
                    Prop::AltIfName(name) => Some(name.clone()),
                    _ => None,
                }));
            }
            _ => {}
        }
    }
    link
}

fn mac(octets: &[u8]) -> Option<Mac> {
    octets.try_into().ok().map(Mac)
}

fn of_a_port(info: &LinkInfo) -> impl Iterator<Item = &Vec<u8>> {
    let port = match info {
        LinkInfo::PortData(InfoPortData::BondPort(port)) => port.as_slice(),
        _ => &[],
    };
    port.iter().filter_map(|attribute| match attribute {
        InfoBondPort::PermHwaddr(octets) => Some(octets),
        _ => None,
    })
}

fn address(message: &AddressMessage) -> Option<IpNet> {
    // On point-to-point links `Address` is the peer and `Local` is ours; elsewhere they are equal or only one is sent.
    let own = |attribute: &AddressAttribute| match attribute {
        AddressAttribute::Local(address) => Some(*address),
        _ => None,
    };
    let any = |attribute: &AddressAttribute| match attribute {
        AddressAttribute::Address(address) => Some(*address),
        _ => None,
    };
    let attributes = &message.attributes;
    let address: IpAddr = attributes.iter().find_map(own).or_else(|| attributes.iter().find_map(any))?;
    IpNet::new(address, message.header.prefix_len).ok()
}

/// Returns the routers of a route, each with the index of the link it is reached by.
fn gateways(message: &RouteMessage) -> Vec<(u32, IpAddr)> {
    let (mut link, mut router, mut found) = (None, None, Vec::new());
    for attribute in &message.attributes {
        match attribute {
            RouteAttribute::Oif(index) => link = Some(*index),
            RouteAttribute::Gateway(address) => router = Some(address),
            RouteAttribute::MultiPath(hops) => found.extend(hops.iter().filter_map(|hop| {
                hop.attributes.iter().find_map(|attribute| match attribute {
                    RouteNextHopAttribute::Gateway(address) => Some((hop.interface_index, address)),
                    _ => None,
                })
            })),
            _ => {}
        }
    }
    let with_address = |(index, router): (u32, &RouteAddress)| match router {
        RouteAddress::Inet(address) => Some((index, IpAddr::from(*address))),
        RouteAddress::Inet6(address) => Some((index, IpAddr::from(*address))),
        _ => None,
    };
    link.zip(router).into_iter().chain(found).filter_map(with_address).collect()
}

/// Returns the MAC addresses by which a host can be known: of every link, permanent and current, each once.
pub fn macs(links: &[Link]) -> Vec<Mac> {
    let mut macs: Vec<Mac> = Vec::new();
    for mac in links.iter().flat_map(|link| link.mac.iter().chain(&link.permanent_macs)) {
        if !macs.contains(mac) {
            macs.push(*mac);
        }
    }
    macs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_loopback_link_is_seen_with_its_address() {
        let Observed::Links(links) = observe().await else { panic!("netlink did not answer") };
        let lo = links.iter().find(|link| link.name == "lo").expect("every namespace has lo");
        assert_eq!(lo.mac, Some(Mac([0; 6])));
        if lo.carrier == Carrier::Present {
            assert!(lo.addresses.iter().any(|net| net.addr().is_loopback()), "{lo}");
        }
    }

    #[test]
    fn the_routers_of_single_and_multipath_routes_are_read() {
        use rtnetlink::packet_route::route::RouteNextHop;
        let address = |text: &str| RouteAddress::Inet(text.parse().unwrap());
        let mut single = RouteMessage::default();
        single.attributes = vec![RouteAttribute::Oif(2), RouteAttribute::Gateway(address("10.20.0.1"))];
        let mut direct = RouteMessage::default();
        direct.attributes = vec![RouteAttribute::Oif(2)];
        let mut hop = RouteNextHop::default();
        hop.interface_index = 3;
        hop.attributes = vec![RouteNextHopAttribute::Gateway(address("10.30.0.1"))];
        let mut several = RouteMessage::default();
        several.attributes = vec![RouteAttribute::MultiPath(vec![hop])];
        let read: Vec<(u32, String)> = [single, direct, several]
            .iter()
            .flat_map(gateways)
            .map(|(link, address)| (link, address.to_string()))
            .collect();
        assert_eq!(read, [(2, "10.20.0.1".to_owned()), (3, "10.30.0.1".to_owned())]);
    }

    /// A port of a bond as the kernel tells it (RTM_NEWLINK of a veth that is enslaved), behind it the address that the
    /// bond gave it and the one of its hardware.
    #[test]
    fn a_port_of_a_bond_is_known_by_the_addresses_that_it_had_before() {
        use rtnetlink::packet_core::Parseable as _;

        let mut message = vec![0x00, 0x00, 0x01, 0x00, 0x15, 0x00, 0x00, 0x00, 0x43, 0x18, 0x01, 0x00, 0, 0, 0, 0];
        // IFLA_LINKINFO: kind veth, port kind bond, and its data with IFLA_BOND_SLAVE_PERM_HWADDR (4).
        message.extend([0x54, 0x00, 0x12, 0x00, 0x09, 0x00, 0x01, 0x00, 0x76, 0x65, 0x74, 0x68, 0, 0, 0, 0]);
        message.extend([0x09, 0x00, 0x04, 0x00, 0x62, 0x6f, 0x6e, 0x64, 0, 0, 0, 0, 0x38, 0x00, 0x05, 0x00]);
        message.extend([0x05, 0x00, 0x01, 0x00, 0, 0, 0, 0, 0x05, 0x00, 0x02, 0x00, 0, 0, 0, 0]);
        message.extend([0x08, 0x00, 0x03, 0x00, 0, 0, 0, 0, 0x0a, 0x00, 0x04, 0x00, 0x00, 0x23, 0x45, 0x67]);
        message.extend([0x89, 0x1a, 0, 0, 0x06, 0x00, 0x05, 0x00, 0, 0, 0, 0, 0x08, 0x00, 0x09, 0x00, 0, 0, 0, 0]);
        // IFLA_ADDRESS (1) and IFLA_PERM_ADDRESS (54).
        message.extend([0x0a, 0x00, 0x01, 0x00, 0x02, 0, 0, 0, 0, 0xbb, 0, 0]);
        message.extend([0x0a, 0x00, 0x36, 0x00, 0x52, 0x54, 0, 0, 0, 0x01, 0, 0]);
        let port = link(&LinkMessage::parse(&message).unwrap());
        let [bond, before, hardware] =
            [Mac([2, 0, 0, 0, 0, 0xbb]), Mac([0, 0x23, 0x45, 0x67, 0x89, 0x1a]), Mac([0x52, 0x54, 0, 0, 0, 1])];
        assert_eq!(port.mac, Some(bond));
        assert_eq!(port.permanent_macs, [before, hardware]);
        let other = Link { permanent_macs: vec![before], ..port.clone() };
        assert_eq!(macs(&[port, other]), [bond, before, hardware], "each once");
    }

    /// Real links: the second port of a bond has the address of the first.
    #[test]
    #[expect(clippy::disallowed_methods, reason = "a test: it makes the links with ip(8)")]
    fn a_bonded_link_keeps_naming_its_host() {
        // A thread of its own: the namespace ends with it.
        let seen = std::thread::spawn(|| {
            nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET).expect("this test makes links: run it as root");
            let ip = |words: &str| {
                std::process::Command::new("ip").args(words.split(' ')).output().unwrap().status.success()
            };
            if !ip("link add bond0 type bond mode active-backup") {
                return None;
            }
            for (port, mac) in [("eth1", "02:00:00:00:01:01"), ("eth2", "02:00:00:00:01:02")] {
                assert!(ip(&format!("link add {port} address {mac} type veth peer name {port}p")));
                assert!(ip(&format!("link set {port} master bond0")));
            }
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            Some(runtime.block_on(observe()))
        });
        let Some(Observed::Links(links)) = seen.join().unwrap() else {
            return eprintln!("SKIPPED: this kernel has no bonding; the message of one that has is read above");
        };
        let named = |name: &str| links.iter().find(|link| link.name == name).unwrap();
        assert_eq!(named("eth2").mac, named("eth1").mac, "the bond gave it the address of the first");
        for mac in [Mac([2, 0, 0, 0, 1, 1]), Mac([2, 0, 0, 0, 1, 2])] {
            assert!(macs(&links).contains(&mac), "{mac}: {links:?}");
        }
    }
}
