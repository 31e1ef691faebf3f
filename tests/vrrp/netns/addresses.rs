//! The installation of a VIP in the kernel.

use crate::lab::{Lab, on_wires};
use quorate_vrrp::address;
use quorate_vrrp::netlink::Route;
use std::net::{Ipv6Addr, SocketAddrV6, UdpSocket};
use std::time::Duration;

#[test]
fn an_ipv6_vip_receives_packets_as_soon_as_it_is_installed() {
    on_wires(|| {
        Lab::new(1).hosts[0].wire.namespace.within(|| {
            let (mut route, index) = (Route::open().unwrap(), nix::net::if_::if_nametoindex("eth0").unwrap());
            let socket = UdpSocket::bind("[::]:9").unwrap();
            socket.set_read_timeout(Some(crate::wait::PATIENCE)).unwrap();
            for (prefix, last) in [0xfd70, 0xfe80].into_iter().cycle().zip(1..=200) {
                let vip = Ipv6Addr::new(prefix, 0, 0, 0, 0, 0, 0, last);
                address::install(&mut route, index, vip.into(), Duration::from_mins(1)).unwrap();
                let sent = socket.send_to(b"x", SocketAddrV6::new(vip, 9, 0, index));
                sent.and_then(|_| socket.recv(&mut [0])).unwrap_or_else(|error| panic!("{vip}: {error}"));
            }
        });
    });
}
