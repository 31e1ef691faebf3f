//! Has the masters test the traffic between them, and tests the API's port from the workstation.

use crate::remote::ssh::{Connection, in_parallel};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use quorate_model::manifest::Manifest;
use quorate_model::protocol::{Problem, Traffic};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

/// Enough for three SYN packets.
const CONNECT_WITHIN: Duration = Duration::from_millis(3500);
const SSH_PORT: u16 = 22;

/// Runs the test on all `masters` at once, each with its path of quorate. `text` is the manifest.
pub fn between(masters: &[(Connection, &str)], text: &str, skip: &[NodeName]) -> Result<Vec<Problem>> {
    // The tests have to begin together.
    masters.iter().try_for_each(|(master, _)| master.log_in())?;
    let problems = in_parallel(masters, |(master, program)| master.preflight(program, text, skip));
    Ok(problems.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
}

/// Tests the API's port of each server as a client. Behind a jump host, it can only say that it cannot.
pub fn from_workstation(manifest: &Manifest, skip: &[NodeName]) -> Vec<Problem> {
    let Some(port) = manifest.api.as_ref().map(|api| api.port) else { return Vec::new() };
    let servers: Vec<_> = manifest.servers().map(|it| it.entry()).filter(|it| !skip.contains(&it.name)).collect();
    let tested = in_parallel(&servers, |server| {
        let to = server.address;
        if arrives(to, port) {
            return None;
        }
        let from = own_address(to).filter(|_| arrives(to, SSH_PORT));
        if from.is_none() {
            warnln!(
                "note: this workstation does not reach {} directly; test its port {port} from a client",
                server.name
            );
        }
        Some(Problem::Blocked { to, traffic: Traffic::Tcp(port), from: from? })
    });
    tested.into_iter().flatten().collect()
}

/// Nothing has to listen: a refusal proves that the packet arrived.
fn arrives(to: IpAddr, port: u16) -> bool {
    let connected = TcpStream::connect_timeout(&SocketAddr::new(to, port), CONNECT_WITHIN);
    connected.map_or_else(|error| error.kind() == ErrorKind::ConnectionRefused, |_| true)
}

/// Asks the routing table. It sends nothing.
fn own_address(to: IpAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect((to, SSH_PORT)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Prints the `problems` with their remedies, and fails if there are any.
pub fn verdict(manifest: &Manifest, problems: &[Problem]) -> Result<()> {
    if problems.is_empty() {
        sayln!("The masters reach each other's ports and hear each other's VRRP.");
        return Ok(());
    }
    sayln!("{}.", quorate_model::preflight::problems(manifest, problems));
    Err(anyhow!("traffic to or between the masters is blocked")).context(Exit::Refused)
}
