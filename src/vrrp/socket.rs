//! The sockets of the daemon: raw VRRP sockets, and the packet socket for announcements.
//!
//! nix knows neither protocol 112 nor a constructor for link-layer addresses, so those calls are made here through
//! libc, each with its proof beside it. Nothing here decides; the codec judges what is received.

#![allow(unsafe_code)]

mod ear;
mod lists;
mod tap;

pub use lists::{ListBuffer, ListPort, RawSender, wait};
pub use tap::{AUTHENTICATION_HEADER, Tap};

use super::packet::report::UDP;
use super::packet::{Datagram, Discard, Family, PROTOCOL, TTL};
use super::time::Time;
use nix::errno::Errno;
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrIn, SockaddrIn6, SockaddrStorage, recvmsg, sendmsg,
};
use nix::time::{ClockId, clock_gettime};
use quorate_base::ident::Mac;
use std::ffi::{c_int, c_void};
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::size_of;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::time::Duration;

/// Room for the longest datagram: any IPv4 header and the longest message.
const LONGEST: usize = 60 + super::packet::LONGEST;
/// DSCP CS6, network control: what routing protocols use (T9).
const CLASS_NETWORK_CONTROL: c_int = 0xc0;
/// Room for several rounds of 255 routers: a datagram costs the kernel about 1 KiB, and one that is dropped here looks
/// like silence.
const RECEIVE_BUFFER: c_int = 2 << 20;
/// Not in libc for every target: let this socket see only the groups it joined itself (linux/in.h, linux/in6.h).
const IP_MULTICAST_ALL: c_int = 49;
const IPV6_MULTICAST_ALL: c_int = 29;

/// Borrows a descriptor from the owner of which it was taken.
pub(super) fn borrow<Owner>(fd: RawFd, _owner: &Owner) -> BorrowedFd<'_> {
    // SAFETY: the descriptor stays open as long as its owner is borrowed, which the lifetime of the result enforces.
    unsafe { BorrowedFd::borrow_raw(fd) }
}

fn open(domain: c_int, kind: c_int, protocol: c_int) -> io::Result<OwnedFd> {
    // SAFETY: socket(2) takes integers only.
    let fd = unsafe { libc::socket(domain, kind | libc::SOCK_CLOEXEC, protocol) };
    if fd < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the kernel has just given us this descriptor; no other owner has it.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// Sets an option whose value is plain data.
fn set<T: Copy>(socket: &OwnedFd, level: c_int, name: c_int, value: T) -> io::Result<()> {
    let length = libc::socklen_t::try_from(size_of::<T>()).map_err(io::Error::other)?;
    // SAFETY: the pointer is valid for `length` octets during the call; the kernel copies them.
    let result =
        unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, (&raw const value).cast::<c_void>(), length) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

fn bind_to_device(socket: &OwnedFd, link: &str) -> io::Result<()> {
    let name = std::ffi::OsString::from(link);
    Ok(nix::sys::socket::setsockopt(socket, nix::sys::socket::sockopt::BindToDevice, &name)?)
}

/// One link and one family: receives every VRRP datagram that arrives there, whatever this host's firewall makes of it,
/// and sends.
#[derive(Debug)]
pub struct Port {
    receive: OwnedFd,
    send: OwnedFd,
    /// Sends reports. Sending on `receive` would consume the error by which that notices a lost link.
    packets: OwnedFd,
    family: Family,
    index: u32,
}

/// A datagram as it was received, and when.
#[derive(Debug, Clone, Copy)]
pub struct Received<'a> {
    /// The datagram, or the reason why it is not one of ours.
    pub datagram: Result<Datagram<'a>, Discard>,
    /// The datagram, if it is a pre-vote report instead.
    pub report: Option<Datagram<'a>>,
    /// The hardware address that it was sent from.
    pub sender: Option<Mac>,
    /// The time when the kernel received it.
    pub at: Time,
}

/// The buffer for received datagrams.
#[derive(Debug)]
pub struct Buffer {
    octets: Box<[u8; LONGEST]>,
    control: Vec<u8>,
}

impl Default for Buffer {
    fn default() -> Self {
        let control = nix::cmsg_space!(libc::timespec);
        Self { octets: Box::new([0; LONGEST]), control }
    }
}

impl Port {
    /// Opens the sockets on a link and joins the group of the family.
    ///
    /// # Errors
    /// Without CAP_NET_RAW, or when the link vanished.
    pub fn open(link: &str, index: u32, family: Family) -> io::Result<Self> {
        let domain = match family {
            Family::V4 => libc::AF_INET,
            Family::V6 => libc::AF_INET6,
        };
        let protocol = c_int::from(PROTOCOL);
        let raw = libc::SOCK_RAW | libc::SOCK_NONBLOCK;
        let (receive, send) = (ear::listen(index, family)?, open(domain, raw, protocol)?);
        bind_to_device(&send, link)?;
        let interface = c_int::try_from(index).map_err(io::Error::other)?;
        match family {
            Family::V4 => {
                let request = libc::ip_mreqn {
                    imr_multiaddr: libc::in_addr { s_addr: u32::from(super::packet::GROUP_V4).to_be() },
                    imr_address: libc::in_addr { s_addr: 0 },
                    imr_ifindex: interface,
                };
                set(&send, libc::IPPROTO_IP, libc::IP_ADD_MEMBERSHIP, request)?;
                set(&send, libc::IPPROTO_IP, libc::IP_MULTICAST_IF, request)?;
                set(&send, libc::IPPROTO_IP, libc::IP_MULTICAST_LOOP, 0 as c_int)?;
                set(&send, libc::IPPROTO_IP, libc::IP_MULTICAST_TTL, c_int::from(TTL))?;
                set(&send, libc::IPPROTO_IP, libc::IP_TTL, c_int::from(TTL))?;
                // Without it a message that this host drops behind the socket counts as sent.
                set(&send, libc::IPPROTO_IP, libc::IP_RECVERR, 1 as c_int)?;
                // The other masters hear no fragments: who cannot send in one piece has to notice.
                set(&send, libc::IPPROTO_IP, libc::IP_MTU_DISCOVER, libc::IP_PMTUDISC_PROBE)?;
                set(&send, libc::IPPROTO_IP, libc::IP_TOS, CLASS_NETWORK_CONTROL)?;
            }
            Family::V6 => {
                let request = libc::ipv6_mreq {
                    ipv6mr_multiaddr: libc::in6_addr { s6_addr: super::packet::GROUP_V6.octets() },
                    ipv6mr_interface: index,
                };
                set(&send, libc::IPPROTO_IPV6, libc::IPV6_ADD_MEMBERSHIP, request)?;
                set(&send, libc::IPPROTO_IPV6, libc::IPV6_MULTICAST_IF, interface)?;
                set(&send, libc::IPPROTO_IPV6, libc::IPV6_MULTICAST_LOOP, 0 as c_int)?;
                set(&send, libc::IPPROTO_IPV6, libc::IPV6_MULTICAST_HOPS, c_int::from(TTL))?;
                set(&send, libc::IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS, c_int::from(TTL))?;
                set(&send, libc::IPPROTO_IPV6, libc::IPV6_RECVERR, 1 as c_int)?;
                set(&send, libc::IPPROTO_IPV6, libc::IPV6_MTU_DISCOVER, libc::IPV6_PMTUDISC_PROBE)?;
                set(&send, libc::IPPROTO_IPV6, libc::IPV6_TCLASS, CLASS_NETWORK_CONTROL)?;
            }
        }
        set(&receive, libc::SOL_SOCKET, libc::SO_TIMESTAMPNS, 1 as c_int)?;
        set(&receive, libc::SOL_SOCKET, libc::SO_RCVBUFFORCE, RECEIVE_BUFFER)?;
        // The sending socket is never read: the smallest queue keeps copies of what arrives from piling up.
        set(&send, libc::SOL_SOCKET, libc::SO_RCVBUF, 0 as c_int)?;
        let packets = open(libc::AF_PACKET, libc::SOCK_DGRAM | libc::SOCK_NONBLOCK, 0)?;
        Ok(Self { receive, send, packets, family, index })
    }

    /// Sends an MLD report for the IPv6 group (RFC 2710 §3), which the kernel does not do when the carrier returns.
    /// Switches of both MLD versions take it. IPv4 needs none: they flood 224.0.0.0/24 (RFC 4541 §2.1.2).
    ///
    /// # Errors
    /// Whatever the kernel says, such as that the link is down.
    pub fn report_group(&self) -> io::Result<()> {
        /// A hop-by-hop header with the router alert for MLD, and padding (RFC 2711).
        const ROUTER_ALERT: [u8; 8] = [0, 0, 5, 2, 0, 0, 1, 0];
        const LISTENER_REPORT: u8 = 131;
        let group = super::packet::GROUP_V6;
        let socket = open(libc::AF_INET6, libc::SOCK_RAW | libc::SOCK_NONBLOCK, libc::IPPROTO_ICMPV6)?;
        set(&socket, libc::IPPROTO_IPV6, libc::IPV6_HOPOPTS, ROUTER_ALERT)?;
        set(&socket, libc::IPPROTO_IPV6, libc::IPV6_MULTICAST_LOOP, 0 as c_int)?;
        // The kernel fills in the checksum.
        let mut report = [0; 24];
        report[0] = LISTENER_REPORT;
        report[8..].copy_from_slice(&group.octets());
        let to = SockaddrIn6::from(std::net::SocketAddrV6::new(group, 0, 0, self.index));
        nix::sys::socket::sendto(socket.as_raw_fd(), &report, &to, MsgFlags::MSG_DONTWAIT)?;
        Ok(())
    }

    /// Returns the link it is bound to.
    pub fn index(&self) -> u32 {
        self.index
    }

    /// Returns the family it speaks.
    pub fn family(&self) -> Family {
        self.family
    }

    /// Returns the next datagram, or nothing if none is waiting.
    ///
    /// # Errors
    /// Other than that nothing is waiting, for example that the link went down.
    pub fn receive<'a>(&self, buffer: &'a mut Buffer) -> io::Result<Option<Received<'a>>> {
        let Buffer { octets, control } = buffer;
        let (length, sender, stamp) = {
            let mut slices = [IoSliceMut::new(&mut octets[..])];
            let flags = MsgFlags::MSG_DONTWAIT;
            let message = match recvmsg::<SockaddrStorage>(self.receive.as_raw_fd(), &mut slices, Some(control), flags)
            {
                Ok(message) => message,
                Err(Errno::EAGAIN | Errno::EINTR) => return Ok(None),
                Err(error) => return Err(error.into()),
            };
            let stamp = message.cmsgs()?.find_map(|entry| match entry {
                ControlMessageOwned::ScmTimestampns(time) => Some(Duration::from(time)),
                _ => None,
            });
            let sender = message.address.and_then(|address| address.as_link_addr()?.addr().map(Mac));
            (message.bytes, sender, stamp)
        };
        let octets = &octets[..length];
        let datagram = Datagram::of_protocol(PROTOCOL, self.family, octets);
        let report = Datagram::of_protocol(UDP, self.family, octets).ok();
        let wall = Duration::from(clock_gettime(ClockId::CLOCK_REALTIME)?);
        Ok(Some(Received { datagram, report, sender, at: arrived(stamp, wall, now()?) }))
    }

    /// Sends one message from `source` to `destination`.
    ///
    /// # Errors
    /// Whatever the kernel says, such as that the link is down.
    pub fn send(&self, message: &[u8], source: IpAddr, destination: IpAddr) -> io::Result<()> {
        // The first error may be what another host answered to an earlier message; then this one was not sent yet.
        self.send_once(message, source, destination).or_else(|_| self.send_once(message, source, destination))
    }

    /// Sends a whole IP packet to a hardware address, past this host's routes and firewall.
    ///
    /// # Errors
    /// Whatever the kernel says, such as that the link is down.
    pub fn send_packet(&self, packet: &[u8], to: Mac) -> io::Result<()> {
        ear::send(&self.packets, self.index, self.family, packet, to)
    }

    fn send_once(&self, message: &[u8], source: IpAddr, destination: IpAddr) -> io::Result<()> {
        let slices = [IoSlice::new(message)];
        let fd = self.send.as_raw_fd();
        let sent = match (source, destination) {
            (IpAddr::V4(source), IpAddr::V4(destination)) => {
                let info = libc::in_pktinfo {
                    ipi_ifindex: c_int::try_from(self.index).map_err(io::Error::other)?,
                    ipi_spec_dst: libc::in_addr { s_addr: u32::from(source).to_be() },
                    ipi_addr: libc::in_addr { s_addr: u32::from(Ipv4Addr::UNSPECIFIED) },
                };
                let to = SockaddrIn::from(std::net::SocketAddrV4::new(destination, 0));
                sendmsg(fd, &slices, &[ControlMessage::Ipv4PacketInfo(&info)], MsgFlags::MSG_DONTWAIT, Some(&to))?
            }
            (IpAddr::V6(source), IpAddr::V6(destination)) => {
                let info = libc::in6_pktinfo {
                    ipi6_addr: libc::in6_addr { s6_addr: source.octets() },
                    ipi6_ifindex: self.index,
                };
                let to = SockaddrIn6::from(std::net::SocketAddrV6::new(destination, 0, 0, self.index));
                sendmsg(fd, &slices, &[ControlMessage::Ipv6PacketInfo(&info)], MsgFlags::MSG_DONTWAIT, Some(&to))?
            }
            _ => return Err(io::Error::new(io::ErrorKind::InvalidInput, "source and destination of two families")),
        };
        if sent == message.len() { Ok(()) } else { Err(io::Error::from(io::ErrorKind::WriteZero)) }
    }
}

impl AsFd for Port {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.receive.as_fd()
    }
}

/// Returns when a datagram with this kernel stamp arrived, given both clocks now. The stamp is of the wall clock, so
/// only its distance from now counts, and a clock that was set in between is taken for no distance at all (B6).
fn arrived(stamp: Option<Duration>, wall: Duration, now: Time) -> Time {
    /// Longer than anything waits in a queue that is drained at every wake-up of a live host.
    const CREDIBLE: Duration = Duration::from_secs(60);
    match stamp.and_then(|stamp| wall.checked_sub(stamp)) {
        Some(age) if age < CREDIBLE => now.before(age),
        _ => now,
    }
}

/// Returns the time of CLOCK_BOOTTIME.
///
/// # Errors
/// Never on a Linux that has the clock.
pub fn now() -> io::Result<Time> {
    let time = Duration::from(clock_gettime(ClockId::CLOCK_BOOTTIME)?);
    Ok(Time::default().after(time))
}

/// Sends whole Ethernet frames on one link.
#[derive(Debug)]
pub struct FrameSocket(OwnedFd);

impl FrameSocket {
    /// Opens it for the link with `index`. Protocol 0: it receives nothing.
    ///
    /// # Errors
    /// Without CAP_NET_RAW, or when the link vanished.
    pub fn open(index: u32) -> io::Result<Self> {
        let socket = open(libc::AF_PACKET, libc::SOCK_RAW | libc::SOCK_NONBLOCK, 0)?;
        ear::bind(&socket, index, 0)?;
        set(&socket, libc::SOL_SOCKET, libc::SO_MARK, super::fence::ANNOUNCEMENT_MARK)?;
        Ok(Self(socket))
    }

    /// Opens one that also receives ARP replies, or neighbour advertisements.
    ///
    /// # Errors
    /// As [`FrameSocket::open`].
    pub fn for_probes(index: u32, family: Family) -> io::Result<Self> {
        let socket = Self::open(index)?;
        match family {
            // The low octet of the ARP operation, and the ICMPv6 type.
            Family::V4 => ear::select(&socket.0, index, libc::ETH_P_ARP, (21, 2))?,
            Family::V6 => {
                ear::select(&socket.0, index, libc::ETH_P_IPV6, (54, super::conflict::NEIGHBOUR_ADVERTISEMENT))?
            }
        }
        Ok(socket)
    }

    /// Sets the mark of the frames that follow.
    ///
    /// # Errors
    /// Without CAP_NET_ADMIN.
    pub fn mark(&self, mark: u32) -> io::Result<()> {
        set(&self.0, libc::SOL_SOCKET, libc::SO_MARK, mark)
    }

    /// Returns the next frame that waits.
    pub fn receive<'a>(&self, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
        let length = nix::sys::socket::recv(self.0.as_raw_fd(), buffer, MsgFlags::MSG_DONTWAIT).ok()?;
        buffer.get(..length)
    }

    /// Sends one frame.
    ///
    /// # Errors
    /// Whatever the kernel says.
    pub fn send(&self, frame: &[u8]) -> io::Result<()> {
        nix::sys::socket::send(self.0.as_raw_fd(), frame, MsgFlags::MSG_DONTWAIT)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn b6_a_step_of_the_wall_clock_dates_no_datagram_wrongly() {
        let now = Time::from_nanos(7_200_000_000_000);
        let wall = Duration::from_secs(1_800_000_000);
        let hour = Duration::from_secs(3600);
        let two = Duration::from_millis(2);
        for (stamp, expected) in [
            (None, now),
            (Some(wall - two), now.before(two)),
            // Set forward and back by an hour since the kernel stamped it.
            (Some(wall - hour), now),
            (Some(wall + hour), now),
        ] {
            assert_eq!(arrived(stamp, wall, now), expected, "{stamp:?}");
        }
    }
}
