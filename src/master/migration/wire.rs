//! Reads the old software's advertisements, and compares them with the routers of the manifest.

use quorate_base::ident::Password;
use quorate_model::manifest::host::joined;
use quorate_vrrp::config::{Router, Transport};
use quorate_vrrp::packet::{self, ChecksumForm, Datagram, Family, PROTOCOL, TTL, Version};
use quorate_vrrp::socket::AUTHENTICATION_HEADER;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// An advertisement as it was sent, whether or not quorate would accept it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advert {
    /// The link on which it was seen.
    pub link: String,
    /// Its sender.
    pub source: IpAddr,
    /// A multicast group, or a unicast peer.
    pub destination: IpAddr,
    /// The version of VRRP.
    pub version: Version,
    /// The router id.
    pub id: u8,
    /// The interval in milliseconds.
    pub interval_ms: u128,
    /// The virtual addresses.
    pub addresses: Vec<IpAddr>,
    /// The password of VRRPv2.
    pub password: Option<Password>,
    /// True for the checksum of RFC 5798 over IPv4.
    pub pseudo_header: bool,
    /// A property that no manifest can match.
    oddity: Option<&'static str>,
}

impl Advert {
    /// Reads an IP packet. Returns none if it is no advertisement.
    pub fn read(link: &str, packet: &[u8]) -> Option<Self> {
        let mut packet = packet.to_vec();
        let is_wrapped = packet.first()? >> 4 == 4 && *packet.get(9)? == AUTHENTICATION_HEADER;
        if is_wrapped {
            packet[9] = PROTOCOL;
        }
        let mut datagram = Datagram::from_ipv4(&packet).or_else(|_| Datagram::from_ipv6(&packet)).ok()?;
        if is_wrapped {
            let [PROTOCOL, words, ..] = *datagram.message else { return None };
            datagram.message = datagram.message.get((usize::from(words) + 2) * 4..)?;
        }
        let Datagram { source, destination, ttl, message } = datagram;
        let (&[first, id, _, count, fifth, sixth, _, _], rest) = message.split_first_chunk()?;
        let (version, interval_ms) = match first {
            0x21 => (Version::V2, u128::from(sixth) * 1000),
            0x31 => (Version::V3, u128::from(u16::from_be_bytes([fifth & 0x0f, sixth])) * 10),
            _ => return None,
        };
        let (listed, trailer) = rest.split_at_checked(usize::from(count) * if source.is_ipv4() { 4 } else { 16 })?;
        let addresses = match source {
            IpAddr::V4(_) => listed.as_chunks::<4>().0.iter().map(|octets| IpAddr::from(*octets)).collect(),
            IpAddr::V6(_) => listed.as_chunks::<16>().0.iter().map(|octets| IpAddr::from(*octets)).collect(),
        };
        let printable = trailer.iter().take_while(|octet| matches!(octet, b' '..=b'~')).map(|octet| char::from(*octet));
        let password =
            Some(Password(printable.collect())).filter(|it| (version, fifth) == (Version::V2, 1) && !it.0.is_empty());
        let checksum = packet::checksum_form(&datagram, version);
        let oddities = [
            (is_wrapped, "AH authentication"),
            (ttl != TTL, "a TTL below 255"),
            (checksum.is_none(), "a non-standard checksum"),
            (destination.is_multicast() && destination != Family::of(source).group(), "another multicast group"),
            (
                packet::decode_with(&datagram, version, TTL, password.as_ref()).is_err(),
                "an authentication, interval or address list that quorate discards",
            ),
        ];
        let oddity = oddities.into_iter().find_map(|(applies, what)| applies.then_some(what));
        let pseudo_header = source.is_ipv4() && checksum == Some(ChecksumForm::PseudoHeader);
        let link = link.to_owned();
        Some(Self { link, source, destination, version, id, interval_ms, addresses, password, pseudo_header, oddity })
    }

    /// Returns whether it lists one of `addresses`.
    pub fn names(&self, addresses: &[IpAddr]) -> bool {
        self.vips().any(|address| addresses.contains(&address))
    }

    /// Returns its addresses without the link-local one, which other links may have too.
    pub fn vips(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().copied().filter(|it| !matches!(it, IpAddr::V6(own) if own.is_unicast_link_local()))
    }

    /// Returns why quorate cannot share a router with its sender, whatever the manifest says.
    pub fn obstacle(&self, masters: &[IpAddr]) -> Option<&'static str> {
        let reaches =
            self.destination.is_multicast() || [self.source, self.destination].iter().all(|at| masters.contains(at));
        self.oddity.or((!reaches).then_some("unicast between other addresses than the masters'"))
    }

    /// Returns the first field of `router` that differs, with the value that it needs.
    fn difference(&self, router: &Router) -> Option<(&'static str, String)> {
        let set = |addresses: &[IpAddr]| addresses.iter().copied().collect::<BTreeSet<_>>();
        let either = |first: bool, words: [&str; 2]| words[usize::from(!first)].to_owned();
        let (is_multicast, has_choice) =
            (self.destination.is_multicast(), self.source.is_ipv4() && self.version == Version::V3);
        let octets = |password: &Option<Password>| password.as_ref().map(Password::octets);
        let fields = [
            (self.version == router.version, "vrrp.version", either(self.version == Version::V2, ["v2", "v3"])),
            (self.id == router.vrid.octet(), "vrrp.routerId", self.id.to_string()),
            (
                self.interval_ms == router.advert_interval_cs.span().as_millis(),
                "vrrp.advertiseInterval",
                format!("{}ms", self.interval_ms),
            ),
            (
                set(&self.addresses) == set(&router.addresses_of(Family::of(self.source))),
                "vip.addresses",
                joined(&self.addresses, ", "),
            ),
            (
                octets(&self.password) == octets(&router.password),
                "vrrp.password",
                either(self.password.is_some(), ["another password", "no password"]),
            ),
            (
                !has_choice || self.pseudo_header == (router.checksum == ChecksumForm::PseudoHeader),
                "vrrp.checksum",
                either(self.pseudo_header, ["pseudo-header", "message-only"]),
            ),
            (
                is_multicast == (router.transport == Transport::Multicast),
                "vrrp.transport",
                either(is_multicast, ["multicast", "unicast"]),
            ),
        ];
        fields.into_iter().find_map(|(agrees, field, value)| (!agrees).then_some((field, value)))
    }
}

/// Checks the router at `path` of the manifest against what was heard.
///
/// # Errors
/// Names the field that differs.
pub fn judge(path: &str, router: &Router, is_shared: bool, masters: &[IpAddr], heard: &[Advert]) -> Result<(), String> {
    const SWITCH: &str = "set 'spec.migration.sharedVip: false'";
    let (link, vips) = (&router.link, joined(&router.addresses, ", "));
    let on_link = heard.iter().filter(|it| it.link == *link && router.families().contains(&Family::of(it.source)));
    let (own, others): (Vec<_>, Vec<_>) = on_link.partition(|advert| advert.names(&router.addresses));
    if let Some(Advert { source, id, addresses, .. }) = others.into_iter().find(|other| other.id == router.vrid.octet())
    {
        let addresses = joined(addresses, ", ");
        return Err(format!(
            "{source} advertises router id {id} for {addresses}; correct '{path}.vrrp.routerId' or '{path}.vip.addresses'"
        ));
    }
    if is_shared && own.is_empty() {
        return Err(format!(
            "no advertisement for {vips} was heard on '{link}'; correct '{path}.vip' or '{path}.vrrp.advertiseInterval', or {SWITCH}"
        ));
    }
    for advert in own.into_iter().filter(|_| is_shared) {
        if let Some(what) = advert.obstacle(masters) {
            return Err(format!("{} advertises {vips} with {what}; {SWITCH}", advert.source));
        }
        if let Some((field, value)) = advert.difference(router) {
            return Err(format!(
                "'{path}.{field}' differs from the advertisements of {}, which have {value}; 'quorate import' on a master \
                 prints the right value",
                advert.source
            ));
        }
    }
    Ok(())
}
