//! Measures the paths to the other masters and to the gateways.

use super::change::{Path, Peers};
use super::{links, system};
use crate::netlink;
use crate::vip::link::Link;
use futures_util::future::join_all;
use quorate_etcd::PEER_PORT;
use quorate_model::manifest::host::Network;
use quorate_model::manifest::{Manifest, Master, api};
use rtnetlink::NeighbourMessageBuilder;
use rtnetlink::packet_route::neighbour::{NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourState};
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(3);

/// Returns the path to each of `masters`.
pub async fn peers(masters: &[&Master]) -> Peers {
    let probes = masters.iter().map(|master| async { (master.name.clone(), path((master.address, PEER_PORT)).await) });
    join_all(probes).await.into_iter().collect()
}

/// Returns the best path to the API at a VIP, under the name `api`. It is a worker's only peer.
pub async fn api(manifest: &Manifest) -> Peers {
    let paths = join_all(manifest.vip.addresses.iter().map(|vip| path((*vip, api::port(manifest))))).await;
    "api".parse().ok().zip(paths.into_iter().max()).into_iter().collect()
}

/// Sends one TLS record that is larger than any frame. etcd reads all of it before it rejects it, so any reply proves
/// that full-size segments arrive. A ping could not: masters differ in MTU while a change rolls, and TCP adapts to that.
async fn path(server: (IpAddr, u16)) -> Path {
    let mut stream = match timeout(PATIENCE, TcpStream::connect(server)).await {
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

/// Checks that each link of `network` is up as configured, and returns the routers that do not answer. The inner
/// error names a link without its address or MTU.
///
/// # Errors
/// The kernel cannot be asked.
pub async fn silent_routers(
    network: Option<&Network>,
    address: IpAddr,
    found: &[Link],
) -> io::Result<Result<Vec<IpAddr>, String>> {
    let carriers = match links::carriers(network, address, found) {
        Ok(carriers) => carriers,
        Err(why) => return Ok(Err(why)),
    };
    let Some(network) = network else { return Ok(Ok(Vec::new())) };
    let mut silent = Vec::new();
    for (at, (link, wanted)) in carriers.iter().zip(network.all_links()).enumerate() {
        let unknown = || io::Error::other(format!("cannot read the MTU of {}", link.name));
        if u64::from(system::mtu(&link.name).ok_or_else(unknown)?) != wanted.mtu {
            return Ok(Err(format!("{} does not accept the MTU {}", link.name, wanted.mtu)));
        }
        let routers: Vec<IpAddr> = network.routers().filter(|router| network.link_of(*router) == at).collect();
        silent.extend(silent_gateways(&link.name, &routers).await?);
    }
    Ok(Ok(silent))
}

/// Returns those of `gateways` that have not answered ARP or neighbour discovery on `link`, and makes the kernel ask
/// them again. Routers may ignore pings, and cannot ignore these.
///
/// # Errors
/// The kernel's neighbour table cannot be read.
async fn silent_gateways(link: &str, gateways: &[IpAddr]) -> io::Result<Vec<IpAddr>> {
    let index = nix::net::if_::if_nametoindex(link)?;
    let kernel = netlink::connect()?;
    let table = netlink::dump(|| kernel.neighbour().dump().execute()).await?;
    let mut silent = Vec::new();
    for &gateway in gateways {
        let address = NeighbourAttribute::Destination(match gateway {
            IpAddr::V4(v4) => NeighbourAddress::Inet(v4),
            IpAddr::V6(v6) => NeighbourAddress::Inet6(v6),
        });
        let entry = table.iter().find(|entry| entry.header.ifindex == index && entry.attributes.contains(&address));
        match entry.map(|entry| entry.header.state) {
            Some(NeighbourState::Reachable) => {}
            Some(NeighbourState::Permanent | NeighbourState::NoArp) => {
                quorate_base::warning!(
                    GatewayUntested,
                    "the gateway {gateway} has a static neighbour entry, so the trial cannot test it"
                );
            }
            _ => {
                // As if a packet waited for it. A real one would follow the routes, which may lead elsewhere.
                let ask = NeighbourMessageBuilder::new().ifindex(index).destination(gateway);
                let ask = ask.state(NeighbourState::None).flags(NeighbourFlags::Use).build();
                kernel.neighbour().replace(ask).execute().await.map_err(io::Error::other)?;
                silent.push(gateway);
            }
        }
    }
    Ok(silent)
}
