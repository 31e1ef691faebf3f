//! The frames that tell neighbours where an address is now: gratuitous ARP (RFC 9568 §8.1.2, RFC 826) and the
//! unsolicited neighbour advertisement (RFC 9568 §8.2.2, RFC 4861 §4.4).
//!
//! Whole Ethernet frames, because an AF_PACKET socket sends them before the address itself is usable. The address
//! announced is the virtual one (EID 7947, 7949); the MAC is the link's own, the daemon's default (spec/vrrp.md).

use super::packet::{fold, sum};
use quorate_base::ident::Mac;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub(crate) const BROADCAST: Mac = Mac([0xff; 6]);
pub(crate) const ETHERTYPE_ARP: [u8; 2] = [0x08, 0x06];
pub(crate) const ETHERTYPE_IPV6: [u8; 2] = [0x86, 0xdd];
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
const ALL_NODES_MAC: Mac = Mac([0x33, 0x33, 0, 0, 0, 1]);
pub(crate) const ICMPV6: u8 = 58;

/// ARP operations (RFC 826).
const REQUEST: u8 = 1;
const REPLY: u8 = 2;

/// Returns the frames that announce `vip` at `mac`. ARP has two forms of it, and there are neighbours that learn from
/// one of them only.
pub fn frames(vip: IpAddr, mac: Mac) -> Vec<Vec<u8>> {
    match vip {
        IpAddr::V4(vip) => [REQUEST, REPLY].map(|operation| gratuitous_arp(vip, mac, operation)).into(),
        IpAddr::V6(vip) => vec![neighbour_advertisement(vip, mac)],
    }
}

/// Returns an ARP packet for the address by the address: both protocol fields are the virtual one. A reply names the
/// MAC twice (RFC 5944 §4.6); in a request that field says nothing (RFC 5227 §3).
fn gratuitous_arp(vip: Ipv4Addr, mac: Mac, operation: u8) -> Vec<u8> {
    let ethernet_ipv4 = [0, 1, 0x08, 0x00, 6, 4, 0, operation];
    let target = if operation == REPLY { mac.0 } else { [0; 6] };
    let [from, to] = [vip.octets(); 2];
    [&BROADCAST.0[..], &mac.0, &ETHERTYPE_ARP, &ethernet_ipv4, &mac.0, &from, &target, &to].concat()
}

/// Returns a neighbour advertisement: Override set, Solicited clear, Router set as RFC 9568 §8.2.2 asks; target
/// link-layer address option, hop limit 255.
fn neighbour_advertisement(vip: Ipv6Addr, mac: Mac) -> Vec<u8> {
    let flags = [0b1010_0000, 0, 0, 0];
    let option = [2, 1];
    let length = 32_u16;
    let body = [&flags[..], &vip.octets(), &option, &mac.0].concat();
    let kind = [136, 0];
    let pseudo = sum(&vip.octets()) + sum(&ALL_NODES.octets()) + u32::from(length) + u32::from(ICMPV6);
    let checksum = !fold(pseudo + sum(&kind) + sum(&body));
    let ethernet = [&ALL_NODES_MAC.0[..], &mac.0, &ETHERTYPE_IPV6].concat();
    let fixed = [&[0x6c, 0, 0, 0][..], &length.to_be_bytes(), &[ICMPV6, 255]].concat();
    let header = [&fixed[..], &vip.octets(), &ALL_NODES.octets()].concat();
    [&ethernet[..], &header, &kind, &checksum.to_be_bytes(), &body].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAC: Mac = Mac([2, 0, 0, 0, 0, 1]);

    #[test]
    fn gratuitous_arp_carries_the_virtual_address_twice_as_request_and_as_reply() {
        let frames = frames("10.20.0.100".parse().unwrap(), MAC);
        assert_eq!(frames.len(), 2);
        for (frame, (operation, target)) in frames.iter().zip([(1, [0; 6]), (2, MAC.0)]) {
            assert_eq!(frame.len(), 42);
            assert_eq!(frame[..6], [0xff; 6]);
            assert_eq!(frame[12..22], [8, 6, 0, 1, 8, 0, 6, 4, 0, operation]);
            assert_eq!(frame[22..32], [2, 0, 0, 0, 0, 1, 10, 20, 0, 100]);
            assert_eq!(frame[32..38], target);
            assert_eq!(frame[38..42], [10, 20, 0, 100]);
        }
    }

    #[test]
    fn f6_neighbour_advertisement_overrides_and_is_unsolicited() {
        let [frame] = &frames("fe80::70:33".parse().unwrap(), MAC)[..] else { panic!() };
        assert_eq!(frame.len(), 86);
        assert_eq!((frame[20], frame[21]), (ICMPV6, 255));
        assert_eq!(frame[54], 136);
        assert_eq!(frame[58] >> 5, 0b101, "R and O set, S clear");
        assert_eq!(frame[78..], [2, 1, 2, 0, 0, 0, 0, 1]);
        // A receiver sums pseudo-header and message to all ones.
        let pseudo = sum(&frame[22..54]) + 32 + u32::from(ICMPV6);
        assert_eq!(fold(pseudo + sum(&frame[54..])), 0xffff);
    }
}
