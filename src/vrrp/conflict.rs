//! The frames that ask whether another host holds an address, and the reading of their answers.

use super::announce::{BROADCAST, ETHERTYPE_ARP, ETHERTYPE_IPV6, ICMPV6};
use super::packet::{fold, sum};
use quorate_base::ident::Mac;
use std::net::{IpAddr, Ipv6Addr};

/// The ICMPv6 type of a neighbour advertisement.
pub const NEIGHBOUR_ADVERTISEMENT: u8 = 136;

/// One address to ask for on one link, and the hosts that answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Search {
    /// The index of the link.
    pub index: u32,
    /// The link's own MAC address.
    pub mac: Mac,
    /// The virtual address.
    pub address: IpAddr,
    /// True when this host holds it.
    pub held: bool,
    /// The other hosts that answered.
    pub holders: Vec<Mac>,
}

impl Search {
    /// Returns an ARP probe (RFC 5227 §2.1.1) or a neighbour solicitation (RFC 4862 §5.4.2).
    pub fn question(&self) -> Vec<u8> {
        let mac = &self.mac.0;
        match self.address {
            IpAddr::V4(vip) => {
                [&BROADCAST.0[..], mac, &ETHERTYPE_ARP, &[0, 1, 8, 0, 6, 4, 0, 1], mac, &[0; 10], &vip.octets()]
                    .concat()
            }
            IpAddr::V6(vip) => self.solicitation(vip),
        }
    }

    /// Asks from a link-local address if this host holds the VIP, to get an answer by unicast. The answer to duplicate
    /// address detection goes to all nodes and would redirect the VIP's clients.
    fn solicitation(&self, vip: Ipv6Addr) -> Vec<u8> {
        let ([a, b, c, d, e, f], [.., x, y, z]) = (self.mac.0, vip.octets());
        let (from, option, length): (_, &[u8], u8) = match self.held {
            true => ([0xfe, 0x80, 0, 0, 0, 0, 0, 0, a ^ 2, b, c, 0xff, 0xfe, d, e, f], &[1, 1, a, b, c, d, e, f], 32),
            false => ([0; 16], &[], 24),
        };
        let to = [0xff, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, x, y, z];
        let mut message = [&[135, 0, 0, 0, 0, 0, 0, 0][..], &vip.octets(), option].concat();
        let checksum = !fold(sum(&from) + sum(&to) + u32::from(length) + u32::from(ICMPV6) + sum(&message));
        message[2..4].copy_from_slice(&checksum.to_be_bytes());
        let header = [0x60, 0, 0, 0, 0, length, ICMPV6, 255];
        [&[0x33, 0x33, 0xff, x, y, z][..], &self.mac.0, &ETHERTYPE_IPV6, &header, &from, &to, &message].concat()
    }
}

/// Returns the address that an Ethernet frame claims, and the MAC address of the host that claims it.
pub fn claimed(frame: &[u8]) -> Option<(IpAddr, Mac)> {
    fn at<const N: usize>(frame: &[u8], offset: usize) -> Option<[u8; N]> {
        frame.get(offset..)?.first_chunk().copied()
    }
    match at(frame, 12)? {
        ETHERTYPE_ARP if at(frame, 16)? == [8, 0, 6, 4] => Some((at::<4>(frame, 28)?.into(), Mac(at(frame, 22)?))),
        ETHERTYPE_IPV6 if at(frame, 20)? == [ICMPV6, 255] && at(frame, 54)? == [NEIGHBOUR_ADVERTISEMENT] => {
            let has_option = at(frame, 78) == Some([2, 1]);
            Some((at::<16>(frame, 62)?.into(), Mac(at(frame, if has_option { 80 } else { 6 })?)))
        }
        _ => None,
    }
}
