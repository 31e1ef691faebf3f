//! Tests the TCP ports of other masters. Nothing has to listen there: a reset proves that the packet arrived.

use futures_util::future::try_join_all;
use nix::sys::socket::{MsgFlags, recv, setsockopt, sockopt};
use quorate_etcd::{AGENT_PORT, CLIENT_PORT, PEER_PORT};
use quorate_model::manifest::Manifest;
use quorate_model::protocol::{KUBELET_PORT, Problem, Traffic};
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::os::fd::{AsFd, AsRawFd};
use std::time::Duration;
use tokio::net::TcpSocket;

/// Enough for three SYN packets.
const PATIENCE: Duration = Duration::from_millis(3500);

/// Returns the ports of `peers` that the master at `own` cannot reach.
///
/// # Errors
/// The kernel gives no socket.
pub async fn ports(manifest: &Manifest, own: IpAddr, peers: impl Iterator<Item = IpAddr>) -> io::Result<Vec<Problem>> {
    let serves = |address| manifest.servers().any(|server| server.address == address);
    let api = |to| manifest.api.as_ref().filter(|_| serves(own) && serves(to)).map(|api| api.port);
    // A cluster that is migrated runs already, and may use another port or a tunnel.
    let kubelet = |to| api(to).and(Some(KUBELET_PORT)).filter(|_| manifest.migration.is_none());
    let ports = |to| [CLIENT_PORT, PEER_PORT, AGENT_PORT].into_iter().chain(api(to)).chain(kubelet(to));
    let test = async |to, port| {
        let blocked = Problem::Blocked { to, traffic: Traffic::Tcp(port), from: own };
        arrives(own, to, port).await.map(|arrives| (!arrives).then_some(blocked))
    };
    let pairs = peers.flat_map(|to| ports(to).map(move |port| (to, port)));
    let blocked = try_join_all(pairs.map(|(to, port)| test(to, port))).await?.into_iter().flatten();
    // quorate itself listens there only while it forms or recovers a cluster, which a migration never does.
    let is_taken = manifest.migration.is_some()
        && std::net::TcpListener::bind((own, AGENT_PORT)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
    Ok(blocked.chain(is_taken.then_some(Problem::PortTaken(own))).collect())
}

async fn arrives(from: IpAddr, to: IpAddr, port: u16) -> io::Result<bool> {
    let socket = if to.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    match to {
        IpAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4RecvErr, &true)?,
        IpAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvErr, &true)?,
    }
    socket.bind((from, 0).into())?;
    let errors = socket.as_fd().try_clone_to_owned()?;
    Ok(match tokio::time::timeout(PATIENCE, socket.connect((to, port).into())).await {
        Ok(Ok(_)) => true,
        // A firewall's "port unreachable" gives the same error as a reset, and also queues its ICMP message.
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => {
            recv(errors.as_raw_fd(), &mut [0; 64], MsgFlags::MSG_ERRQUEUE) == Err(nix::Error::EAGAIN)
        }
        Ok(Err(_)) | Err(_) => false,
    })
}
