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
//!        44     1 if the sender has an incarnation
//!        45-76  its cluster, etcd cluster id, date and generation, or zeros
//!        77     the number of tags
//!        78-    a tag of four octets for each virtual address
//! ```
//!
//! Releases up to 0.7.0 end after octet 43. Further octets are ignored, so that a later release can add some.

use super::checksum::{fold, pseudo_header_of, sum};
use super::{Datagram, Family, TTL, Version};
use crate::client_list::PORT;
use crate::machine::{Holder, Incarnation, MOST_VOTERS, Mandate, Report, Seat, Sources};
use crate::time::Interval;
use quorate_base::ident::{Digest, Password, Vrid};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The IP protocol number of UDP.
pub const UDP: u8 = 17;
/// The first octets of a report. Client lists use the same port and start otherwise.
pub const MAGIC: [u8; 4] = *b"QVV1";
/// Octets of the UDP header, and of that with a report up to its tags.
const UDP_HEADER: usize = 8;
const BEFORE_TAGS: u16 = 86;
/// Octets of the longest packet, which has an IPv6 header.
pub const LONGEST: usize = 40 + BEFORE_TAGS as usize + size_of::<Tag>() * u8::MAX as usize;

/// A virtual address in a report. All of a router's addresses fit one frame that way.
pub type Tag = [u8; 4];

/// Returns the tag of `address`: itself, or for IPv6 the start of its SHA-256.
pub fn tag(address: IpAddr) -> Tag {
    match address {
        IpAddr::V4(address) => address.octets(),
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = Digest::of(&address.octets()).bytes();
            [a, b, c, d]
        }
    }
}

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
pub fn encode<'a>(
    prefix: Prefix,
    report: &Report,
    tags: &[Tag],
    to: IpAddr,
    buffer: &'a mut [u8; LONGEST],
) -> Option<&'a [u8]> {
    let Report { seat, sources, backs, advert, is_plain, has_quorum, misses_adverts, is_slow, .. } = *report;
    let from = sources.of(Family::of(to))?;
    let v4 = sources.v4.unwrap_or(Ipv4Addr::UNSPECIFIED).octets();
    let v6 = sources.v6.unwrap_or(Ipv6Addr::UNSPECIFIED).octets();
    let count = u8::try_from(tags.len()).ok()?;
    let udp_length = BEFORE_TAGS + 4 * u16::from(count);
    // Both headers have DSCP CS6, as advertisements do.
    let header = match to {
        IpAddr::V4(to) => {
            let [high, low] = (20 + udp_length).to_be_bytes();
            let fixed = [0x45, 0xc0, high, low, 0, 0, 0x40, 0, TTL, UDP];
            let checksum = !fold(sum(&fixed) + sum(&v4) + sum(&to.octets()));
            join(buffer, &[&fixed, &checksum.to_be_bytes(), &v4, &to.octets()])
        }
        IpAddr::V6(to) => join(buffer, &[&[0x6c, 0, 0, 0], &udp_length.to_be_bytes(), &[UDP, TTL], &v6, &to.octets()]),
    };
    let Holder { rank, priority, mandate } = backs.unwrap_or(Holder { rank: 0, priority: 0, mandate: Mandate::Never });
    let (is_current, is_lapsed) = (mandate == Mandate::Current, mandate == Mandate::Lapsed);
    let flags =
        [backs.is_some(), is_current, advert.is_some(), is_plain, has_quorum, misses_adverts, is_lapsed, is_slow];
    let flags = flags.iter().rev().fold(0, |bits, flag| bits << 1 | u8::from(*flag));
    let Incarnation { cluster, etcd, issued_at_us, generation } = report.incarnation.unwrap_or_default();
    let udp = &mut buffer[header..];
    let length = join(
        udp,
        &[
            &PORT.to_be_bytes(),
            &PORT.to_be_bytes(),
            &udp_length.to_be_bytes(),
            &[0, 0],
            &prefix.0,
            &[seat.rank, seat.voters],
            &report.interval.centiseconds().to_be_bytes(),
            &report.hears.to_be_bytes(),
            &[flags, rank, priority, advert.unwrap_or(0)],
            &v4,
            &v6,
            &[u8::from(report.incarnation.is_some())],
            &cluster.to_be_bytes(),
            &etcd.to_be_bytes(),
            &issued_at_us.to_be_bytes(),
            &generation.to_be_bytes(),
            &[count],
            tags.as_flattened(),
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

/// Returns the report in a UDP datagram, if it is intact, consistent and of the router with this `prefix`. The
/// sender's tags come with it, unless it runs a release up to 0.7.0.
pub fn decode<'a>(prefix: Prefix, datagram: &Datagram<'a>) -> Option<(Report, Option<&'a [Tag]>)> {
    let Datagram { source, destination, message, .. } = *datagram;
    let body = message.get(UDP_HEADER..)?.strip_prefix(&prefix.0)?;
    let (&[rank, voters, i0, i1, h0, h1, flags, backed, priority, advert], body) = body.split_first_chunk()?;
    let (v4, body) = body.split_first_chunk::<4>()?;
    let (v6, body) = body.split_first_chunk::<16>()?;
    let (incarnation, tags) = if body.is_empty() { None } else { Some(further(body)?) }.unzip();
    let sources = Sources {
        v4: Some(Ipv4Addr::from(*v4)).filter(|address| !address.is_unspecified()),
        v6: Some(Ipv6Addr::from(*v6)).filter(|address| !address.is_unspecified()),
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
    let report = Report {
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
        incarnation: incarnation.flatten(),
    };
    (is_intact && has_ranks && sources.of(Family::of(source)) == Some(source)).then_some((report, tags))
}

/// Returns the incarnation and the tags in the octets from 44 on.
fn further(octets: &[u8]) -> Option<(Option<Incarnation>, &[Tag])> {
    let (has_incarnation, octets) = octets.split_first()?;
    let (numbers, octets) = octets.split_at_checked(32)?;
    let &[cluster, etcd, issued_at_us, generation] = numbers.as_chunks().0 else { return None };
    let incarnation = Incarnation {
        cluster: u64::from_be_bytes(cluster),
        etcd: u64::from_be_bytes(etcd),
        issued_at_us: i64::from_be_bytes(issued_at_us),
        generation: u64::from_be_bytes(generation),
    };
    let (count, octets) = octets.split_first()?;
    Some(((has_incarnation & 1 == 1).then_some(incarnation), octets.as_chunks().0.get(..usize::from(*count))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TAGS: &[Tag] = &[[10, 0, 0, 100], [1, 2, 3, 4]];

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
            incarnation: Some(Incarnation { cluster: 1, etcd: 2, issued_at_us: 3, generation: 4 }),
        }
    }

    fn packet(report: &Report, to: IpAddr) -> Vec<u8> {
        encode(prefix("a"), report, TAGS, to, &mut [0; LONGEST]).unwrap().to_vec()
    }

    #[test]
    fn the_format_is_fixed() {
        let packet = packet(&report(), "10.0.0.1".parse().unwrap());
        assert_eq!(fold(sum(&packet[..20])), u16::MAX);
        assert_eq!(
            &packet[28..58],
            b"QVV1\x33\x02a\0\0\0\0\0\0\0\x01\x05\0\x64\0\x15\x17\x04\xfa\0\x0a\0\0\x02\xfe\x80"
        );
        let numbers = [1_u64, 2, 3, 4].map(u64::to_be_bytes);
        assert_eq!(packet[72..], [&[1], numbers.as_flattened(), &[2], TAGS.as_flattened()].concat());
        assert_eq!(tag("10.0.0.100".parse().unwrap()), TAGS[0]);
        assert_eq!(tag("::".parse().unwrap()), [0x37, 0x47, 0x08, 0xff]);
    }

    #[test]
    fn a_report_of_an_earlier_or_a_later_release_is_read() {
        let (source, destination) = ("10.0.0.2".parse().unwrap(), "10.0.0.1".parse().unwrap());
        let short = (Report { incarnation: None, ..report() }, None);
        for (length, expected) in [(52, Some(short)), (60, None), (90, None), (120, Some((report(), Some(TAGS))))] {
            let mut message = packet(&report(), destination).split_off(20);
            message.resize(length, 7);
            message[6..8].fill(0);
            let checksum = !fold(pseudo_header_of(UDP, source, destination, length) + sum(&message));
            message[6..8].copy_from_slice(&checksum.to_be_bytes());
            let datagram = Datagram { source, destination, ttl: TTL, message: &message };
            assert_eq!(decode(prefix("a"), &datagram), expected, "{length} octets");
        }
    }

    #[test]
    fn a_report_is_read_back_unless_it_is_damaged_foreign_or_inconsistent() {
        for to in ["10.0.0.1", "fe80::1"].map(|to| to.parse().unwrap()) {
            let read = |password, packet: &[u8]| {
                decode(prefix(password), &Datagram::of_protocol(UDP, Family::of(to), packet).ok()?)
                    .map(|(report, _)| report)
            };
            let whole = packet(&report(), to);
            assert_eq!((read("a", &whole), read("b", &whole)), (Some(report()), None));
            let bare = Report { incarnation: None, ..report() };
            assert_eq!(read("a", &packet(&bare, to)), Some(bare));
            for at in whole.len() - usize::from(BEFORE_TAGS) - size_of_val(TAGS)..whole.len() {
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
