//! The wire format of a pre-vote report, which is one UDP datagram.
//!
//! ```text
//! octets 0-3    "QVV1"
//!        4      virtual router id
//!        5      VRRP version
//!        6-13   the VRRPv2 password, or zeros
//!        14-15  rank, number of voters
//!        16-17  interval in centiseconds
//!        18-19  the ranks that the sender hears, one bit each
//!        20     flags, from the lowest bit: backs, current mandate, advert, plain, quorum, misses adverts,
//!               lapsed mandate, slow etcd
//!        21-23  rank and priority of the backed holder; priority of the copied advertisement
//!        24-43  the sender's IPv4 and IPv6 source, or zeros
//! ```
//!
//! Further octets are ignored, so that a later release can add some.

use super::checksum::{fold, pseudo_header_of, sum};
use super::{Datagram, Family, TTL, Version};
use crate::client_list::PORT;
use crate::machine::{Holder, MOST_VOTERS, Mandate, Report, Seat, Sources};
use crate::time::Interval;
use quorate_base::ident::{Password, Vrid};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The IP protocol number of UDP.
pub const UDP: u8 = 17;
/// The first octets of a report. Client lists use the same port and start otherwise.
pub const MAGIC: [u8; 4] = *b"QVV1";
/// Octets of the UDP header, and of that with a report.
const UDP_HEADER: usize = 8;
const UDP_LENGTH: u8 = 52;
/// Octets of the longest packet, which has an IPv6 header.
pub const LONGEST: usize = 40 + UDP_LENGTH as usize;

/// The first octets of all reports of one virtual router.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Prefix([u8; 14]);

impl Prefix {
    /// Returns the prefix of a router. Routers that discard each other's advertisements have different ones.
    pub fn new(vrid: Vrid, version: Version, password: Option<&Password>) -> Self {
        let version = if version == Version::V2 { 2 } else { 3 };
        let mut octets = [0; 14];
        join(&mut octets, &[&MAGIC, &[vrid.octet(), version], &password.map_or([0; 8], Password::octets)]);
        Self(octets)
    }
}

/// Writes `parts` to the start of `buffer`, and returns their length.
fn join(buffer: &mut [u8], parts: &[&[u8]]) -> usize {
    parts.iter().fold(0, |at, part| {
        buffer[at..at + part.len()].copy_from_slice(part);
        at + part.len()
    })
}

/// Returns the whole IP packet of a report; none if the sender has no source in the family of `to`.
pub fn encode<'a>(prefix: Prefix, report: &Report, to: IpAddr, buffer: &'a mut [u8; LONGEST]) -> Option<&'a [u8]> {
    let Report { seat, sources, backs, advert, is_plain, has_quorum, misses_adverts, is_slow, .. } = *report;
    let from = sources.of(Family::of(to))?;
    let v4 = sources.v4.unwrap_or(Ipv4Addr::UNSPECIFIED).octets();
    let v6 = sources.v6.unwrap_or(Ipv6Addr::UNSPECIFIED).octets();
    // Both headers have DSCP CS6, as advertisements do.
    let header = match to {
        IpAddr::V4(to) => {
            let fixed = [0x45, 0xc0, 0, 20 + UDP_LENGTH, 0, 0, 0x40, 0, TTL, UDP];
            let checksum = !fold(sum(&fixed) + sum(&v4) + sum(&to.octets()));
            join(buffer, &[&fixed, &checksum.to_be_bytes(), &v4, &to.octets()])
        }
        IpAddr::V6(to) => join(buffer, &[&[0x6c, 0, 0, 0, 0, UDP_LENGTH, UDP, TTL], &v6, &to.octets()]),
    };
    let Holder { rank, priority, mandate } = backs.unwrap_or(Holder { rank: 0, priority: 0, mandate: Mandate::Never });
    let (is_current, is_lapsed) = (mandate == Mandate::Current, mandate == Mandate::Lapsed);
    let flags =
        [backs.is_some(), is_current, advert.is_some(), is_plain, has_quorum, misses_adverts, is_lapsed, is_slow];
    let flags = flags.iter().rev().fold(0, |bits, flag| bits << 1 | u8::from(*flag));
    let udp = &mut buffer[header..];
    let length = join(
        udp,
        &[
            &PORT.to_be_bytes(),
            &PORT.to_be_bytes(),
            &[0, UDP_LENGTH, 0, 0],
            &prefix.0,
            &[seat.rank, seat.voters],
            &report.interval.centiseconds().to_be_bytes(),
            &report.hears.to_be_bytes(),
            &[flags, rank, priority, advert.unwrap_or(0)],
            &v4,
            &v6,
        ],
    );
    let checksum = !fold(pseudo_header_of(UDP, from, to, length) + sum(&udp[..length]));
    // Zero would mean that there is no checksum (RFC 768).
    udp[6..8].copy_from_slice(&if checksum == 0 { u16::MAX } else { checksum }.to_be_bytes());
    Some(&buffer[..header + length])
}

/// Returns the virtual router that a UDP datagram names.
pub fn vrid(datagram: &Datagram<'_>) -> Option<Vrid> {
    Vrid::try_from(*datagram.message.get(UDP_HEADER + MAGIC.len())?).ok()
}

/// Returns the report in a UDP datagram, if it is intact, consistent and of the router with this `prefix`.
pub fn decode(prefix: Prefix, datagram: &Datagram<'_>) -> Option<Report> {
    let Datagram { source, destination, message, .. } = *datagram;
    let body = message.get(UDP_HEADER..)?.strip_prefix(&prefix.0)?;
    let (&[rank, voters, i0, i1, h0, h1, flags, backed, priority, advert], body) = body.split_first_chunk()?;
    let (v4, body) = body.split_first_chunk::<4>()?;
    let sources = Sources {
        v4: Some(Ipv4Addr::from(*v4)).filter(|address| !address.is_unspecified()),
        v6: Some(Ipv6Addr::from(*body.first_chunk::<16>()?)).filter(|address| !address.is_unspecified()),
    };
    let [backs, is_current, has_advert, is_plain, has_quorum, misses_adverts, is_lapsed, is_slow] =
        std::array::from_fn(|bit| flags & (1 << bit) != 0);
    let mandate = match (is_current, is_lapsed) {
        (true, _) => Mandate::Current,
        (false, true) => Mandate::Lapsed,
        (false, false) => Mandate::Never,
    };
    let is_intact = fold(pseudo_header_of(UDP, source, destination, message.len()) + sum(message)) == u16::MAX;
    let has_ranks = rank.max(backed) < voters && voters <= MOST_VOTERS;
    (is_intact && has_ranks && sources.of(Family::of(source)) == Some(source)).then_some(Report {
        seat: Seat { rank, voters },
        interval: Interval::try_from(u16::from_be_bytes([i0, i1])).ok()?,
        sources,
        backs: backs.then_some(Holder { rank: backed, priority, mandate }),
        advert: has_advert.then_some(advert),
        hears: u16::from_be_bytes([h0, h1]),
        is_plain,
        has_quorum,
        is_slow,
        misses_adverts,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prefix(password: &str) -> Prefix {
        Prefix::new(Vrid::try_from(51).unwrap(), Version::V2, Some(&Password(password.into())))
    }

    fn report() -> Report {
        Report {
            seat: Seat { rank: 1, voters: 5 },
            interval: Interval::SECOND,
            sources: Sources { v4: "10.0.0.2".parse().ok(), v6: "fe80::2".parse().ok() },
            backs: Some(Holder { rank: 4, priority: 250, mandate: Mandate::Current }),
            advert: Some(0),
            hears: 0b10101,
            is_plain: false,
            has_quorum: true,
            is_slow: false,
            misses_adverts: false,
        }
    }

    fn packet(report: &Report, to: IpAddr) -> Vec<u8> {
        encode(prefix("a"), report, to, &mut [0; LONGEST]).unwrap().to_vec()
    }

    #[test]
    fn the_format_is_fixed() {
        let packet = packet(&report(), "10.0.0.1".parse().unwrap());
        assert_eq!(fold(sum(&packet[..20])), u16::MAX);
        assert_eq!(
            &packet[28..58],
            b"QVV1\x33\x02a\0\0\0\0\0\0\0\x01\x05\0\x64\0\x15\x17\x04\xfa\0\x0a\0\0\x02\xfe\x80"
        );
    }

    #[test]
    fn a_report_is_read_back_unless_it_is_damaged_foreign_or_inconsistent() {
        for to in ["10.0.0.1", "fe80::1"].map(|to| to.parse().unwrap()) {
            let read = |password, packet: &[u8]| {
                decode(prefix(password), &Datagram::of_protocol(UDP, Family::of(to), packet).ok()?)
            };
            let whole = packet(&report(), to);
            assert_eq!((read("a", &whole), read("b", &whole)), (Some(report()), None));
            for at in whole.len() - usize::from(UDP_LENGTH)..whole.len() {
                let mut damaged = whole.clone();
                damaged[at] ^= 4;
                assert_eq!((read("a", &damaged), read("a", &whole[..at])), (None, None), "octet {at}");
            }
            for (rank, voters) in [(5, 5), (1, 3), (1, 17)] {
                assert_eq!(read("a", &packet(&Report { seat: Seat { rank, voters }, ..report() }, to)), None);
            }
        }
    }
}
