//! The socket that hears advertisements: a packet socket, which gets what arrives on the link before the host's
//! firewall, its reverse path filter and its routes have looked at it. A raw socket gets what they leave over, and a
//! master that is kept from hearing an Active becomes a second one.

use super::{open, set};
use crate::client_list::PORT;
use crate::packet::report::{MAGIC, UDP};
use crate::packet::{Family, PROTOCOL};
use quorate_base::ident::Mac;
use std::ffi::c_int;
use std::io;
use std::mem::size_of;
use std::os::fd::{AsRawFd, OwnedFd};

/// Places of what the kernel knows of a packet beside its octets: SKF_AD_OFF and an offset each (linux/filter.h).
const ADDRESSEE: u32 = 0xffff_f004;
const LINK: u32 = 0xffff_f008;
/// PACKET_OTHERHOST (linux/if_packet.h): it came only because the link listens to everything.
const FOR_ANOTHER_HOST: u32 = 3;

const OCTET: u32 = libc::BPF_LD | libc::BPF_B | libc::BPF_ABS;
const HALF_WORD: u32 = libc::BPF_LD | libc::BPF_H | libc::BPF_ABS;
const WORD: u32 = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
const EQUAL: u32 = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;

/// Returns a socket that hears VRRP and reports of one family on the link with `index`, from their IP header on.
///
/// # Errors
/// Without CAP_NET_RAW, or when the link vanished.
pub(super) fn listen(index: u32, family: Family) -> io::Result<OwnedFd> {
    // Protocol 0 hears nothing: the filter is there before the first frame.
    let socket = open(libc::AF_PACKET, libc::SOCK_DGRAM | libc::SOCK_NONBLOCK, 0)?;
    // Where the protocol stands in an IPv4 header, or the next header in an IPv6 one, and the header's length.
    let (protocol_at, header) = if family == Family::V4 { (9, 20) } else { (6, 40) };
    // Reports share the socket, which keeps them in order with advertisements. Other packets jump to the test for
    // VRRP, and a report jumps over it.
    let mut program = vec![
        step(OCTET, protocol_at, 0, 0),
        step(EQUAL, UDP.into(), 0, 4),
        step(HALF_WORD, header + 2, 0, 0),
        step(EQUAL, PORT.into(), 0, 2),
        step(WORD, header + 8, 0, 0),
        step(EQUAL, u32::from_be_bytes(MAGIC), 2, 0),
    ];
    program.extend(filter(index, (protocol_at, PROTOCOL)));
    attach(&socket, index, ethertype(family), &mut program)?;
    Ok(socket)
}

/// Makes a packet socket receive the packets of an Ethernet protocol that have one `octet`, given by offset and value.
pub(super) fn select(socket: &OwnedFd, index: u32, protocol: c_int, octet: (u32, u8)) -> io::Result<()> {
    attach(socket, index, protocol, &mut filter(index, octet))
}

/// Makes a packet socket receive the packets of an Ethernet protocol that pass `filter`.
pub(super) fn attach(
    socket: &OwnedFd,
    index: u32,
    protocol: c_int,
    filter: &mut [libc::sock_filter],
) -> io::Result<()> {
    let length = u16::try_from(filter.len()).map_err(io::Error::other)?;
    let program = libc::sock_fprog { len: length, filter: filter.as_mut_ptr() };
    set(socket, libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, program)?;
    bind(socket, index, u16::try_from(protocol).map_err(io::Error::other)?)
}

/// Binds a packet socket to a link and an Ethernet protocol.
pub(super) fn bind(socket: &OwnedFd, index: u32, protocol: u16) -> io::Result<()> {
    let address = link_address(index, protocol, Mac([0; 6]))?;
    let length = libc::socklen_t::try_from(size_of::<libc::sockaddr_ll>()).map_err(io::Error::other)?;
    // SAFETY: the address is a whole sockaddr_ll, valid for `length` octets during the call; the kernel copies it.
    let result = unsafe { libc::bind(socket.as_raw_fd(), (&raw const address).cast(), length) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Sends an IP packet on a datagram packet socket; the kernel adds the Ethernet header.
pub(super) fn send(socket: &OwnedFd, index: u32, family: Family, packet: &[u8], to: Mac) -> io::Result<()> {
    let address = link_address(index, u16::try_from(ethertype(family)).map_err(io::Error::other)?, to)?;
    let length = libc::socklen_t::try_from(size_of::<libc::sockaddr_ll>()).map_err(io::Error::other)?;
    // SAFETY: both pointers are valid for their lengths during the call; the kernel copies from them.
    let result = unsafe {
        libc::sendto(socket.as_raw_fd(), packet.as_ptr().cast(), packet.len(), 0, (&raw const address).cast(), length)
    };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

fn ethertype(family: Family) -> c_int {
    if family == Family::V4 { libc::ETH_P_IP } else { libc::ETH_P_IPV6 }
}

fn link_address(index: u32, protocol: u16, Mac([a, b, c, d, e, f]): Mac) -> io::Result<libc::sockaddr_ll> {
    Ok(libc::sockaddr_ll {
        sll_family: u16::try_from(libc::AF_PACKET).map_err(io::Error::other)?,
        sll_protocol: protocol.to_be(),
        sll_ifindex: c_int::try_from(index).map_err(io::Error::other)?,
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 6,
        sll_addr: [a, b, c, d, e, f, 0, 0],
    })
}

fn step(code: u32, k: u32, jt: u8, jf: u8) -> libc::sock_filter {
    libc::sock_filter { code: u16::try_from(code).unwrap_or_default(), jt, jf, k }
}

/// Returns the program by which the kernel keeps all other packets from waking us.
fn filter(index: u32, (offset, octet): (u32, u8)) -> Vec<libc::sock_filter> {
    // What is loaded, and what it has to be or not to be; first what nearly no packet passes.
    let tests = [
        (OCTET, offset, u32::from(octet), true),
        (OCTET, ADDRESSEE, FOR_ANOTHER_HOST, false),
        // A link gets a copy of what is for a VLAN on it.
        (WORD, LINK, index, true),
    ];
    let mut program = Vec::new();
    // A failed test jumps over the others, and over the step that takes the packet.
    for ((load, at, value, wanted), over) in tests.into_iter().zip([5, 3, 1]) {
        program.push(step(load, at, 0, 0));
        program.push(if wanted { step(EQUAL, value, 0, over) } else { step(EQUAL, value, over, 0) });
    }
    program.extend([u32::MAX, 0].map(|octets| step(libc::BPF_RET | libc::BPF_K, octets, 0, 0)));
    program
}
