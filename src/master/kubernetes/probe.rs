//! Probes an address of a former master, to learn whether its host is off.

use super::kubelet;
use crate::netlink;
use quorate_model::kubernetes::retirement::Probe;
use quorate_model::kubernetes::{Error, Result};
use rtnetlink::packet_route::neighbour::{NeighbourAddress, NeighbourAttribute, NeighbourMessage, NeighbourState};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

/// The kernel gives up a stale neighbour after eight seconds.
const LIMIT: Duration = Duration::from_secs(10);

/// Connects to kubelet's port, which also has the kernel ask for the host's link address.
pub(super) async fn probe(address: IpAddr) -> Result<Probe> {
    match TcpStream::connect_timeout(&SocketAddr::new(address, kubelet::PORT), LIMIT) {
        Ok(_) => return Ok(Probe::Kubelet),
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => return Ok(Probe::Answered),
        Err(_) => {}
    }
    let all = neighbours().await.map_err(|error| Error::Failed(format!("cannot read the neighbour table: {error}")))?;
    let destination = NeighbourAttribute::Destination(match address {
        IpAddr::V4(address) => NeighbourAddress::Inet(address),
        IpAddr::V6(address) => NeighbourAddress::Inet6(address),
    });
    let states = all.iter().filter(|entry| entry.attributes.contains(&destination)).map(|entry| entry.header.state);
    // etcd's attempts to reach the host keep turning a failed entry into an incomplete one.
    Ok(match states.map(|state| matches!(state, NeighbourState::Failed | NeighbourState::Incomplete)).min() {
        Some(true) => Probe::Vacant,
        Some(false) => Probe::Answered,
        None => Probe::Unknown,
    })
}

async fn neighbours() -> io::Result<Vec<NeighbourMessage>> {
    let kernel = netlink::connect()?;
    netlink::dump(|| kernel.neighbour().dump().execute()).await
}
