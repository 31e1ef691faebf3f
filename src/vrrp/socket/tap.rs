//! A packet socket that sees the VRRP packets of other software, including those that this host sends.

use super::{ear, open};
use crate::packet::PROTOCOL;
use nix::errno::Errno;
use nix::sys::socket::{LinkAddr, recvfrom};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

/// The IP protocol in which keepalived wraps advertisements for `auth_type AH`.
pub const AUTHENTICATION_HEADER: u8 = 51;

/// A listener on all links.
#[derive(Debug)]
pub struct Tap(OwnedFd);

impl Tap {
    /// Opens it. Only a socket for all Ethernet protocols sees outgoing packets.
    ///
    /// # Errors
    /// Without CAP_NET_RAW.
    pub fn open() -> io::Result<Self> {
        let socket = open(libc::AF_PACKET, libc::SOCK_DGRAM | libc::SOCK_NONBLOCK, 0)?;
        let step = |code: u32, k, jt| libc::sock_filter { code: u16::try_from(code).unwrap_or_default(), jt, jf: 0, k };
        let load = |offset| step(libc::BPF_LD | libc::BPF_B | libc::BPF_ABS, offset, 0);
        let skip_if = |octet: u8, steps| step(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, octet.into(), steps);
        let keep = |octets| step(libc::BPF_RET | libc::BPF_K, octets, 0);
        // The protocol of an IPv4 header, then the next header of an IPv6 one.
        let (v4, v6) = (load(9), load(6));
        let mut filter = [
            v4,
            skip_if(PROTOCOL, 4),
            skip_if(AUTHENTICATION_HEADER, 3),
            v6,
            skip_if(PROTOCOL, 1),
            keep(0),
            keep(u32::MAX),
        ];
        ear::attach(&socket, 0, libc::ETH_P_ALL, &mut filter)?;
        Ok(Self(socket))
    }

    /// Returns the next packet from its IP header on, and the index of its link.
    ///
    /// # Errors
    /// Other than that nothing is waiting.
    pub fn receive<'a>(&self, buffer: &'a mut [u8]) -> io::Result<Option<(&'a [u8], u32)>> {
        match recvfrom::<LinkAddr>(self.0.as_raw_fd(), buffer) {
            Ok((length, from)) => {
                let index = from.and_then(|from| u32::try_from(from.ifindex()).ok());
                Ok(Some((&buffer[..length], index.unwrap_or_default())))
            }
            Err(Errno::EAGAIN | Errno::EINTR) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}
