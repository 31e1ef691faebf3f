//! The socket that hears advertisements: a packet socket, which gets what arrives on the link before the host's
//! firewall, its reverse path filter and its routes have looked at it. A raw socket gets what they leave over, and a
//! master that is kept from hearing an Active becomes a second one.

use super::{open, set};
use crate::packet::{Family, PROTOCOL};
use std::ffi::c_int;
use std::io;
use std::mem::size_of;
use std::os::fd::{AsRawFd, OwnedFd};

/// Places of what the kernel knows of a packet beside its octets: SKF_AD_OFF and an offset each (linux/filter.h).
const ADDRESSEE: u32 = 0xffff_f004;
const LINK: u32 = 0xffff_f008;
/// PACKET_OTHERHOST (linux/if_packet.h): it came only because the link listens to everything.
const FOR_ANOTHER_HOST: u32 = 3;

/// Returns a socket that hears the VRRP datagrams of one family on the link with `index`, from their IP header on.
///
/// # Errors
/// Without CAP_NET_RAW, or when the link vanished.
pub(super) fn listen(index: u32, family: Family) -> io::Result<OwnedFd> {
    // Protocol 0 hears nothing: the filter is there before the first frame.
    let socket = open(libc::AF_PACKET, libc::SOCK_DGRAM | libc::SOCK_NONBLOCK, 0)?;
    match family {
        // Where the protocol stands in an IPv4 header, and the next header in an IPv6 one.
        Family::V4 => select(&socket, index, libc::ETH_P_IP, (9, PROTOCOL))?,
        Family::V6 => select(&socket, index, libc::ETH_P_IPV6, (6, PROTOCOL))?,
    }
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
    let address = libc::sockaddr_ll {
        sll_family: u16::try_from(libc::AF_PACKET).map_err(io::Error::other)?,
        sll_protocol: protocol.to_be(),
        sll_ifindex: c_int::try_from(index).map_err(io::Error::other)?,
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; 8],
    };
    let length = libc::socklen_t::try_from(size_of::<libc::sockaddr_ll>()).map_err(io::Error::other)?;
    // SAFETY: the address is a whole sockaddr_ll, valid for `length` octets during the call; the kernel copies it.
    let result = unsafe { libc::bind(socket.as_raw_fd(), (&raw const address).cast(), length) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Returns the program by which the kernel keeps all other packets from waking us.
fn filter(index: u32, (offset, octet): (u32, u8)) -> Vec<libc::sock_filter> {
    const OCTET: u32 = libc::BPF_LD | libc::BPF_B | libc::BPF_ABS;
    const WORD: u32 = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
    const EQUAL: u32 = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    // What is loaded, and what it has to be or not to be; first what nearly no packet passes.
    let tests = [
        (OCTET, offset, u32::from(octet), true),
        (OCTET, ADDRESSEE, FOR_ANOTHER_HOST, false),
        // A link gets a copy of what is for a VLAN on it.
        (WORD, LINK, index, true),
    ];
    let step = |code: u32, k, jt, jf| libc::sock_filter { code: u16::try_from(code).unwrap_or_default(), jt, jf, k };
    let mut program = Vec::new();
    // A failed test jumps over the others, and over the step that takes the packet.
    for ((load, at, value, wanted), over) in tests.into_iter().zip([5, 3, 1]) {
        program.push(step(load, at, 0, 0));
        program.push(if wanted { step(EQUAL, value, 0, over) } else { step(EQUAL, value, over, 0) });
    }
    program.extend([u32::MAX, 0].map(|octets| step(libc::BPF_RET | libc::BPF_K, octets, 0, 0)));
    program
}
