//! Measures the paths to the other masters and to the gateways.

use super::change::{Path, Peers};
use super::system;
use crate::etcd::PEER_PORT;
use crate::manifest::Master;
use futures_util::TryStreamExt;
use futures_util::future::join_all;
use netlink_packet_route::neighbour::{NeighbourAddress, NeighbourAttribute, NeighbourState};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddrV6, UdpSocket};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(3);
const DISCARD_PORT: u16 = 9;

/// Returns the path to each of `masters`.
pub async fn peers(masters: &[&Master]) -> Peers {
    let probes = masters.iter().map(|master| async { (master.name.clone(), path(master.address).await) });
    join_all(probes).await.into_iter().collect()
}

/// Sends one TLS record that is larger than any frame. etcd reads all of it before it rejects it, so any reply proves
/// that full-size segments arrive. A ping could not: masters differ in MTU while a change rolls, and TCP adapts to that.
async fn path(address: IpAddr) -> Path {
    let mut stream = match timeout(PATIENCE, TcpStream::connect((address, PEER_PORT))).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return Path::HostOnly,
        Ok(Err(_)) | Err(_) => return Path::Silent,
    };
    // A handshake record of 0x4000 bytes (RFC 8446 §5.1).
    let record = [&[22, 3, 1, 0x40, 0][..], &[0; 0x4000]].concat();
    let reply = async {
        stream.write_all(&record).await?;
        stream.read(&mut [0]).await
    };
    match timeout(PATIENCE, reply).await {
        Ok(Ok(_)) => Path::Whole,
        Ok(Err(_)) => Path::HostOnly,
        Err(_) => Path::SmallFrames,
    }
}

/// Returns those of `gateways` that have not answered ARP or neighbour discovery on `link`, and makes the kernel ask
/// them again. Routers may ignore pings, and cannot ignore these.
///
/// # Errors
/// The kernel's neighbour table cannot be read.
pub async fn silent_gateways(link: &str, gateways: &[IpAddr]) -> io::Result<Vec<IpAddr>> {
    let index = nix::net::if_::if_nametoindex(link)?;
    for gateway in gateways {
        // A datagram that cannot be sent leaves the gateway silent.
        let _sent = match gateway {
            IpAddr::V4(v4) => UdpSocket::bind("0.0.0.0:0")?.send_to(&[], (*v4, DISCARD_PORT)),
            IpAddr::V6(v6) => UdpSocket::bind("[::]:0")?.send_to(&[], SocketAddrV6::new(*v6, DISCARD_PORT, 0, index)),
        };
    }
    let table: Vec<_> =
        system::netlink()?.neighbours().get().execute().try_collect().await.map_err(io::Error::other)?;
    let is_silent = |gateway: &IpAddr| {
        let address = NeighbourAttribute::Destination(match *gateway {
            IpAddr::V4(v4) => NeighbourAddress::Inet(v4),
            IpAddr::V6(v6) => NeighbourAddress::Inet6(v6),
        });
        let mut entries =
            table.iter().filter(|entry| entry.header.ifindex == index && entry.attributes.contains(&address));
        !entries.any(|entry| entry.header.state == NeighbourState::Reachable)
    };
    Ok(gateways.iter().copied().filter(is_silent).collect())
}
