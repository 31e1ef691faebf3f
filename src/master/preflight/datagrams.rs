//! Tests VRRP and the daemon's UDP port. Neither gets an answer, so all masters send and listen at the same time.

use quorate_model::protocol::{Problem, Traffic};
use quorate_vrrp::client_list::PORT;
use quorate_vrrp::config::Router;
use quorate_vrrp::netlink::Route;
use quorate_vrrp::socket::{Buffer, Port};
use quorate_vrrp::{source, watch};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, UdpSocket};
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(250);
/// Ten seconds, which covers the difference between SSH logins.
const ROUNDS: usize = 40;
/// The rounds after all have been heard, for the master that started last.
const LAST_ROUNDS: usize = 4;
const MOST_PACKETS: usize = 1024;

/// Returns the packet of a master. As VRRP it has version 0 and router id 0, so every router discards it.
fn greeting(sender: IpAddr) -> Vec<u8> {
    format!("\0\0\0\0 quorate preflight {sender}").into_bytes()
}

/// Returns what does not arrive from `peers` at the master `own`. It uses the same sockets as the daemon.
///
/// # Errors
/// The kernel gives no socket.
pub fn exchange(routers: &[Router], own: IpAddr, peers: &[IpAddr]) -> io::Result<Vec<Problem>> {
    let ports = routers.iter().map(open).collect::<io::Result<Vec<_>>>()?;
    let ports: Vec<_> = ports.into_iter().flatten().collect();
    // A running daemon has the port, and this master then only sends.
    let udp = match UdpSocket::bind((own, PORT)) {
        Err(error) if error.kind() == ErrorKind::AddrInUse => None,
        bound => Some(bound?),
    };
    udp.iter().try_for_each(|udp| udp.set_nonblocking(true))?;
    // From another port: a stateful firewall would take the peers' packets for answers to ours.
    let sender = UdpSocket::bind((own, 0))?;
    // An index into `ports`, or none for UDP.
    let channels = (0..ports.len()).map(Some).chain(udp.is_some().then_some(None));
    let mut missing: BTreeSet<_> =
        channels.flat_map(|channel| peers.iter().map(move |peer| (channel, *peer))).collect();
    let (mut buffer, mut text, mut rounds) = (Buffer::default(), [0; 128], ROUNDS);
    while rounds > 0 {
        let mut heard = |channel, packet: &[u8]| missing.retain(|it| it.0 != channel || packet != greeting(it.1));
        for (at, (port, source, destinations)) in ports.iter().enumerate() {
            // The receiver reports a packet that could not be sent.
            destinations.iter().for_each(|to| drop(port.send(&greeting(own), *source, *to)));
            for _ in 0..MOST_PACKETS {
                let Some(received) = port.receive(&mut buffer)? else { break };
                received.datagram.iter().filter(|it| it.ttl == u8::MAX).for_each(|it| heard(Some(at), it.message));
            }
        }
        peers.iter().for_each(|peer| drop(sender.send_to(&greeting(own), (*peer, PORT))));
        for _ in 0..MOST_PACKETS {
            let Some(Ok(length)) = udp.as_ref().map(|udp| udp.recv(&mut text)) else { break };
            heard(None, &text[..length]);
        }
        rounds = if missing.is_empty() { rounds.min(LAST_ROUNDS) } else { rounds } - 1;
        std::thread::sleep(PAUSE);
    }
    let traffic = |channel: Option<usize>| channel.map_or(Traffic::Udp(PORT), |_| Traffic::Vrrp);
    Ok(missing
        .into_iter()
        .map(|(channel, from)| Problem::Blocked { to: own, traffic: traffic(channel), from })
        .collect())
}

/// Returns a socket for each family of a router, with its source and destinations.
fn open(router: &Router) -> io::Result<Vec<(Port, IpAddr, Vec<IpAddr>)>> {
    let views = Route::open().and_then(|mut route| watch::survey(&mut route, &[router.link.clone()].into()));
    let sources = views.map_err(io::Error::other)?.into_iter().find_map(|(_, view)| source::choose(router, &view).ok());
    let index = nix::net::if_::if_nametoindex(router.link.as_str())?;
    let open = |family| {
        let source = sources.and_then(|sources| sources.of(family));
        let source =
            source.ok_or_else(|| io::Error::other(format!("'{}' has no address to send VRRP from", router.link)))?;
        Ok((Port::open(&router.link, index, family)?, source, router.destinations(family)))
    };
    router.families().into_iter().filter(|family| !router.destinations(*family).is_empty()).map(open).collect()
}
