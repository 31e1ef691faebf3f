//! The virtual addresses on a link, over route netlink: put there with a lifetime, kept, taken off.
//!
//! A VIP is a host address (/32, /128) without a prefix route, so that it is never the source address of another
//! program (B10); IPv6 without duplicate detection and deprecated, for the same reason. Calico ignores that flag when it
//! detects a node's address (docs/add-ons.md). The VIP's
//! `IFA_PROTO` says whose it is: an address that carries the tag was left by us and no other program wants it. The
//! lifetime makes it vanish if we do.

use super::netlink::{NetlinkError, Route};
use netlink_packet_core::{NLM_F_CREATE, NLM_F_REPLACE};
use netlink_packet_route::address::{AddressAttribute, AddressFlags, AddressMessage, AddressProtocol, CacheInfo};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

/// `IFA_PROTO` of our addresses: the protocol number of VRRP. The kernel itself uses 1 to 3.
pub const TAG: u8 = super::packet::PROTOCOL;
/// A second tag, for kernels before 5.18, which drop `IFA_PROTO`. A VIP has no prefix route, so its metric has no effect.
const METRIC: u32 = 112_112;

/// The time that an address that is put back for the sake of its clients stays, should we end before it is taken off.
pub const FOR_A_RESET: Duration = Duration::from_secs(1);

/// An address as found on a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Found {
    /// Its link.
    pub index: u32,
    /// The address.
    pub address: IpAddr,
    /// Length of its prefix.
    pub prefix: u8,
    /// The owner.
    pub owner: Owner,
    /// The usability as a source of packets.
    pub usability: Usability,
}

/// The owner of an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// It carries our tag.
    Us,
    /// It does not.
    Others,
}

/// The usability of an address as a source of packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usability {
    /// They may.
    Usable,
    /// They may, but nothing chooses it by itself: it is secondary or deprecated.
    Avoided,
    /// Not yet or not at all: duplicate detection is running or has failed.
    Unusable,
}

/// Puts `vip` on the link, or extends its lifetime if it is there.
///
/// # Errors
/// When the kernel refuses.
pub fn install(route: &mut Route, index: u32, vip: IpAddr, lifetime: Duration) -> Result<(), NetlinkError> {
    let mut message = host_address(index, vip);
    let seconds = u32::try_from(lifetime.as_secs()).unwrap_or(u32::MAX).max(1);
    let mut lifetimes = CacheInfo::default();
    lifetimes.ifa_valid = seconds;
    // Deprecated at once, so that IPv6 source selection passes it by (RFC 6724 rule 3). IPv4 has no such rule, and
    // shows a preferred lifetime of zero as an address about to go.
    lifetimes.ifa_preferred = if vip.is_ipv6() { 0 } else { seconds };
    message.attributes.extend([
        AddressAttribute::Flags(AddressFlags::Nodad | AddressFlags::Noprefixroute),
        AddressAttribute::CacheInfo(lifetimes),
        AddressAttribute::Protocol(AddressProtocol::Other(TAG)),
        AddressAttribute::RoutePriority(METRIC),
    ]);
    route.change("install the VIP", RouteNetlinkMessage::NewAddress(message), NLM_F_CREATE | NLM_F_REPLACE)?;
    if vip.is_ipv6() {
        await_local_route(route, index, vip);
    }
    Ok(())
}

/// Waits up to 100 ms until an IPv6 address receives packets. Even without duplicate detection, the kernel adds
/// its local route from a work queue, after it has acknowledged the address. A SYN or a neighbour advertisement that
/// arrives before that is dropped, and its retry takes a second.
#[expect(clippy::disallowed_methods, reason = "a driver's deadline")]
fn await_local_route(route: &mut Route, index: u32, vip: IpAddr) {
    let start = Instant::now();
    while !route.is_local(vip, index) && start.elapsed() < Duration::from_millis(100) {
        std::thread::sleep(Duration::from_micros(200));
    }
}

/// Takes `vip` off the link; one that is not there is as wanted.
///
/// # Errors
/// When the kernel refuses for another reason.
pub fn remove(route: &mut Route, index: u32, vip: IpAddr) -> Result<(), NetlinkError> {
    match route.change("remove the VIP", RouteNetlinkMessage::DelAddress(host_address(index, vip)), 0) {
        Err(error) if error.is(libc::EADDRNOTAVAIL) && vip.is_ipv6() => {
            // An IPv6 address that stood here before ours keeps its prefix when it becomes ours.
            let ours = |found: &&Found| found.index == index && found.address == vip && found.owner == Owner::Us;
            all(route)?.iter().find(ours).map_or(Ok(()), |found| take_off(route, *found))
        }
        Err(error) if error.is(libc::EADDRNOTAVAIL) || error.is(libc::ENODEV) => Ok(()),
        result => result,
    }
}

/// Takes off what an earlier run left: our tagged addresses, on every link. Goes on after a failure and returns what it
/// removed with the first error. What carries no tag is a matter for [`strangers`].
///
/// # Errors
/// When the kernel refuses one of them.
pub fn purge(route: &mut Route) -> (Vec<IpAddr>, Result<(), NetlinkError>) {
    let found = match all(route) {
        Ok(found) => found,
        Err(error) => return (Vec::new(), Err(error)),
    };
    let mut result = Ok(());
    let mut removed = Vec::new();
    for found in found.into_iter().filter(|found| found.owner == Owner::Us) {
        match take_off(route, found) {
            Ok(()) => removed.push(found.address),
            Err(error) => result = result.and(Err(error)),
        }
    }
    (removed, result)
}

/// An address of a virtual router that another program put on a link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stranger {
    /// As found.
    pub found: Found,
    /// True when the link loses no address of the host's own with it. With the first IPv4 address of a subnet the
    /// kernel removes the others in it (unless `promote_secondaries` is set); and where the only address of the VIP's
    /// link is the VIP, one of the two is a mistake that must not cost the host its network.
    pub alone: bool,
    /// True when this host holds the address all the same: its clients stay.
    pub held: bool,
}

/// Returns the strangers among all addresses of the host. One that could be our own, seen by a kernel without
/// `IFA_PROTO`, is none: `held` says which addresses are held on which link now. `carriers` are the links of virtual
/// routers.
pub fn strangers(
    found: &[Found],
    vips: &BTreeSet<IpAddr>,
    held: &BTreeSet<(u32, IpAddr)>,
    carriers: &BTreeSet<u32>,
) -> Vec<Stranger> {
    let strange = |one: &&Found| {
        let host = one.prefix == if one.address.is_ipv4() { 32 } else { 128 };
        let ours = one.owner == Owner::Us || (host && held.contains(&(one.index, one.address)));
        vips.contains(&one.address) && !ours
    };
    let alone = |one: &Found| {
        let IpAddr::V4(address) = one.address else { return true };
        let subnet =
            |address: Ipv4Addr| u32::from(address).checked_shr(32 - u32::from(one.prefix.min(32))).unwrap_or(0);
        let hangs_on_it = |other: &Found| match other.address {
            IpAddr::V4(with) => {
                other.index == one.index
                    && with != address
                    && other.prefix == one.prefix
                    && subnet(with) == subnet(address)
            }
            IpAddr::V6(_) => false,
        };
        let own = |other: &Found| other.index == one.index && other.address.is_ipv4() && !vips.contains(&other.address);
        let sole = one.prefix < 32 && carriers.contains(&one.index) && !found.iter().any(own);
        !sole && (one.usability != Usability::Usable || !found.iter().any(hangs_on_it))
    };
    let is_held = |one: &Found| held.iter().any(|(_, address)| *address == one.address);
    let stranger = |one: &Found| Stranger { found: *one, alone: alone(one), held: is_held(one) };
    found.iter().filter(strange).map(stranger).collect()
}

/// Takes off one address as it was found.
///
/// # Errors
/// When the kernel refuses; that it is gone is as wanted.
pub fn take_off(route: &mut Route, found: Found) -> Result<(), NetlinkError> {
    let mut message = host_address(found.index, found.address);
    message.header.prefix_len = found.prefix;
    let attempt = "remove a VIP that another program added";
    match route.change(attempt, RouteNetlinkMessage::DelAddress(message.clone()), 0) {
        Err(error) if error.is(libc::EADDRNOTAVAIL) && all(route)?.contains(&found) => {
            // It has another end ('ip addr add VIP peer …'), by which the kernel looks for it as well.
            message.attributes.retain(|attribute| !matches!(attribute, AddressAttribute::Address(_)));
            route.change(attempt, RouteNetlinkMessage::DelAddress(message), 0)
        }
        Err(error) if error.is(libc::EADDRNOTAVAIL) || error.is(libc::ENODEV) => Ok(()),
        result => result,
    }
}

/// Returns every address on every link.
///
/// # Errors
/// When the kernel does not answer.
pub fn all(route: &mut Route) -> Result<Vec<Found>, NetlinkError> {
    let answer = route.dump("list addresses", RouteNetlinkMessage::GetAddress(AddressMessage::default()))?;
    Ok(answer
        .iter()
        .filter_map(|message| match message {
            RouteNetlinkMessage::NewAddress(message) => found(message),
            _ => None,
        })
        .collect())
}

/// Returns one address message, read.
pub(super) fn found(message: &AddressMessage) -> Option<Found> {
    let (mut address, mut local, mut owner) = (None, None, Owner::Others);
    let mut flags = AddressFlags::from_bits_retain(u32::from(message.header.flags.bits()));
    for attribute in &message.attributes {
        match attribute {
            AddressAttribute::Address(is) => address = Some(*is),
            AddressAttribute::Local(is) => local = Some(*is),
            AddressAttribute::Protocol(AddressProtocol::Other(TAG)) | AddressAttribute::RoutePriority(METRIC) => {
                owner = Owner::Us
            }
            AddressAttribute::Flags(are) => flags = *are,
            _ => {}
        }
    }
    let usability = if flags.intersects(AddressFlags::Tentative | AddressFlags::Dadfailed) {
        Usability::Unusable
    } else if flags.intersects(AddressFlags::Secondary | AddressFlags::Deprecated) {
        Usability::Avoided
    } else {
        Usability::Usable
    };
    // On a point-to-point link IFA_ADDRESS is the other end.
    let address = local.or(address)?;
    Some(Found { index: message.header.index, address, prefix: message.header.prefix_len, owner, usability })
}

fn host_address(index: u32, vip: IpAddr) -> AddressMessage {
    let mut message = AddressMessage::default();
    message.header.index = index;
    (message.header.family, message.header.prefix_len) = match vip {
        IpAddr::V4(_) => (AddressFamily::Inet, 32),
        IpAddr::V6(_) => (AddressFamily::Inet6, 128),
    };
    message.attributes = vec![AddressAttribute::Local(vip), AddressAttribute::Address(vip)];
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(index: u32, text: &str, owner: Owner, usability: Usability) -> Found {
        let (address, prefix) = text.split_once('/').unwrap();
        Found { index, address: address.parse().unwrap(), prefix: prefix.parse().unwrap(), owner, usability }
    }

    #[test]
    fn a_vip_that_something_else_configured_is_a_stranger_wherever_it_stands() {
        use {Owner::*, Usability::*};
        let own = found(2, "10.7.0.2/16", Others, Usable);
        let vips = ["10.7.0.100", "fd00::100"].map(|text| text.parse().unwrap()).into();
        let held = BTreeSet::from([(2, "10.7.0.100".parse().unwrap())]);
        // What stands there, and whether it is a stranger that can go alone.
        let table = [
            (found(2, "10.7.0.100/16", Others, Avoided), Some(true)),
            (found(2, "10.7.0.100/16", Others, Usable), Some(false)),
            (found(3, "10.7.0.100/16", Others, Usable), Some(true)),
            (found(2, "10.7.0.100/24", Others, Usable), Some(true)),
            (found(1, "10.7.0.100/32", Others, Usable), Some(true)),
            (found(2, "10.7.0.100/32", Others, Usable), None),
            (found(2, "10.7.0.100/32", Us, Usable), None),
            (found(2, "fd00::100/64", Others, Usable), Some(true)),
            (found(2, "fd00::100/64", Us, Usable), None),
            (found(2, "10.7.0.3/16", Others, Avoided), None),
        ];
        for (one, expected) in table {
            let strangers = strangers(&[own, one], &vips, &held, &BTreeSet::from([2]));
            assert_eq!(strangers.first().map(|stranger| stranger.alone), expected, "{one:?}");
            assert!(strangers.iter().all(|stranger| stranger.found == one));
        }
    }
    #[test]
    fn the_only_address_of_the_vips_link_stays_and_one_that_is_held_keeps_its_clients() {
        use {Owner::*, Usability::*};
        let vips = BTreeSet::from(["10.7.0.100".parse().unwrap()]);
        let sole = found(2, "10.7.0.100/16", Others, Usable);
        let elsewhere = found(3, "10.7.0.100/32", Others, Usable);
        let met = |found: &[Found], held: &BTreeSet<(u32, IpAddr)>| {
            let strangers = strangers(found, &vips, held, &BTreeSet::from([2]));
            strangers.iter().map(|one| (one.found.index, one.alone, one.held)).collect::<Vec<_>>()
        };
        assert_eq!(met(&[sole], &BTreeSet::new()), [(2, false, false)]);
        let own = found(2, "10.8.0.2/16", Others, Usable);
        assert_eq!(met(&[sole, own], &BTreeSet::new()), [(2, true, false)]);
        let held = BTreeSet::from([(2, "10.7.0.100".parse().unwrap())]);
        assert_eq!(met(&[own, elsewhere], &held), [(3, true, true)]);
    }
}
