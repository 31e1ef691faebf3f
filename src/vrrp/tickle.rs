//! The acknowledgements by which a successor makes the clients of a vanished Active find out: one segment
//! each, which CTDB and others call a tickle.
//!
//! A client waits in silence at a connection of which the new Active knows nothing. It gets a SYN-ACK from the virtual
//! address, and answers with an acknowledgement whatever the sequence numbers are (RFC 9293 §3.10.7.4).
//! That arrives at a host without the connection, whose kernel resets it, with the very numbers that the client takes
//! (§3.10.7.1). The successor needs neither the sequence numbers nor a decision: where the connection lives after all,
//! both ends see a duplicate acknowledgement and go on.
//!
//! A bare acknowledgement would not reach pods: Linux's connection tracking translates one only if its numbers happen to
//! lie behind the window, and a SYN-ACK always.

use super::client_list::Client;
use super::machine::Reason;
use super::pace::Pace;
use super::packet::{fold, sum};
use super::time::Time;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

/// After a takeover was announced: at once, when a neighbour that was slow has learned it, and when one that lost the
/// announcement has. Linux answers one stray acknowledgement of a connection in 500 ms (tcp_invalid_ratelimit), so a
/// sooner one would be in vain.
const ROUNDS: [Duration; 3] = [Duration::from_millis(10), Duration::from_millis(600), Duration::from_millis(1700)];

const TCP: u8 = 6;
const HOPS: u8 = 64;
const TCP_HEADER: u16 = 20;
/// Five words of header, the flags SYN and ACK.
const OFFSET_AND_FLAGS: [u8; 2] = [0x50, 0x12];
/// Not 0: a client that took it for the truth would stop sending.
const WINDOW: u16 = u16::MAX;

/// Returns the whole IP packet for one client.
pub fn packet(client: &Client) -> Vec<u8> {
    let tcp = segment(client);
    let length = TCP_HEADER.to_be_bytes();
    match (client.vip, client.address) {
        (IpAddr::V4(from), IpAddr::V4(to)) => {
            // The kernel writes identification and checksum (raw(7)).
            let total = (20 + TCP_HEADER).to_be_bytes();
            let head =
                [&[0x45, 0], &total[..], &[0, 0, 0x40, 0, HOPS, TCP, 0, 0], &from.octets(), &to.octets()].concat();
            [head, tcp].concat()
        }
        (from, to) => {
            let head = [&[0x60, 0, 0, 0], &length[..], &[TCP, HOPS], &octets(from), &octets(to)].concat();
            [head, tcp].concat()
        }
    }
}

fn segment(client: &Client) -> Vec<u8> {
    let ports = [client.service.to_be_bytes(), client.port.to_be_bytes()].concat();
    let numbers = [0; 8];
    let window = WINDOW.to_be_bytes();
    let pseudo = sum(&octets(client.vip)) + sum(&octets(client.address)) + u32::from(TCP_HEADER) + u32::from(TCP);
    let checksum = !fold(pseudo + sum(&ports) + sum(&OFFSET_AND_FLAGS) + sum(&window));
    [&ports[..], &numbers, &OFFSET_AND_FLAGS, &window, &checksum.to_be_bytes(), &[0, 0]].concat()
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

/// The tickles of one takeover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tickling {
    /// The clients by rank, each with the start of its rounds.
    clients: Vec<(Time, Client)>,
    /// The delay of each round, and the number of clients that have had it.
    rounds: [(Duration, usize); 3],
}

impl Tickling {
    /// Returns the rounds for these clients, whose new Active was announced at `began`, after a takeover for `why`.
    /// Without a pace, all begin at once.
    pub fn new(clients: &[Client], pace: Option<Pace>, why: Reason, began: Time) -> Self {
        let start = |rank| pace.map_or(began, |pace| began.after(pace.delay(rank, clients.len())));
        let mut rounds = ROUNDS.map(|delay| (delay, 0));
        // A former Active that still runs resets the clients that an early first round misses.
        if matches!(why, Reason::Resignation | Reason::ActiveUnhealthy) {
            rounds[0].0 = Duration::ZERO;
        }
        Self { clients: clients.iter().enumerate().map(|(rank, client)| (start(rank), *client)).collect(), rounds }
    }

    /// Returns when the next tickle is due; nothing when all are sent.
    pub fn next(&self) -> Option<Time> {
        self.rounds.iter().filter_map(|(delay, done)| Some(self.clients.get(*done)?.0.after(*delay))).min()
    }

    /// Returns the clients to tickle now. Rounds that were overslept are one.
    pub fn due(&mut self, now: Time) -> Vec<Client> {
        let mut ranks = BTreeSet::new();
        for (delay, done) in &mut self.rounds {
            let reached = self.clients.partition_point(|(start, _)| start.after(*delay) <= now);
            ranks.extend(std::mem::replace(done, reached)..reached);
        }
        ranks.into_iter().map(|rank| self.clients[rank].1).collect()
    }

    /// Returns the clients whose turn has not come, by rank.
    pub fn waiting(&self, now: Time) -> impl Iterator<Item = Client> {
        self.clients.iter().filter(move |(start, _)| *start > now).map(|(_, client)| *client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(vip: &str, address: &str) -> Client {
        Client { vip: vip.parse().unwrap(), service: 6443, address: address.parse().unwrap(), port: 40_000 }
    }

    #[test]
    fn a_packet_is_a_syn_ack_from_the_virtual_address() {
        for (vip, address, head) in [("10.7.0.100", "10.7.0.9", 20), ("fd00::100", "fd00::9", 40)] {
            let packet = packet(&client(vip, address));
            assert_eq!(packet.len(), head + 20);
            let (from, to) = if head == 20 { (12..16, 16..20) } else { (8..24, 24..40) };
            assert_eq!(packet[from.clone()], octets(vip.parse().unwrap()));
            assert_eq!(packet[to.clone()], octets(address.parse().unwrap()));
            let tcp = &packet[head..];
            assert_eq!(tcp[..4], [0x19, 0x2b, 0x9c, 0x40]);
            assert_eq!(tcp[4..12], [0; 8]);
            assert_eq!(tcp[12..16], [0x50, 0x12, 0xff, 0xff]);
            // A receiver sums pseudo-header and segment to all ones.
            let pseudo = sum(&packet[from]) + sum(&packet[to]) + 20 + u32::from(TCP);
            assert_eq!(fold(pseudo + sum(tcp)), 0xffff, "{vip}");
        }
        assert_eq!(packet(&client("10.7.0.100", "10.7.0.9"))[..10], [0x45, 0, 0, 40, 0, 0, 0x40, 0, 64, 6]);
        assert_eq!(packet(&client("fd00::100", "fd00::9"))[..8], [0x60, 0, 0, 0, 0, 20, 6, 64]);
    }

    #[test]
    fn a_paced_client_waits_for_its_turn_and_then_gets_every_round() {
        let at = |ms: u64| Time::from_nanos(ms * 1_000_000);
        let clients: Vec<_> = (1..=20).map(|port| Client { port, ..client("10.7.0.100", "10.7.0.9") }).collect();
        let mut tickling = Tickling::new(&clients, Some(Pace { processors: 1 }), Reason::Resignation, at(0));
        assert_eq!(tickling.due(at(0)), clients[..16]);
        let last: Vec<_> = (1..3000).filter(|ms| tickling.due(at(*ms)).contains(&clients[19])).collect();
        assert_eq!((last, tickling.next()), (vec![200, 800, 1900], None));
    }

    #[test]
    fn clients_wait_until_their_first_tickle() {
        let at = |ms: u64| Time::from_nanos(ms * 1_000_000);
        let clients: Vec<_> = (1..=40).map(|port| Client { port, ..client("10.7.0.100", "10.7.0.9") }).collect();
        let tickling = Tickling::new(&clients, Some(Pace { processors: 1 }), Reason::Resignation, at(0));
        assert_eq!(tickling.waiting(at(0)).collect::<Vec<_>>(), clients[16..]);
        assert_eq!(tickling.waiting(at(1000)).collect::<Vec<_>>(), clients[36..]);
    }

    #[test]
    fn each_round_tells_every_client_once_and_rounds_end() {
        let at = |ms: u64| Time::from_nanos(ms * 1_000_000);
        let clients = [client("10.7.0.100", "10.7.0.9")];
        let told = |moments: &[u64]| {
            let mut tickling = Tickling::new(&clients, None, Reason::Silence, at(0));
            moments.iter().map(|ms| tickling.due(at(*ms)).len()).collect::<Vec<_>>()
        };
        assert_eq!(told(&[0, 9, 10, 11, 599, 600, 601, 1_700, 9_000]), [0, 0, 1, 0, 0, 1, 0, 1, 0]);
        assert_eq!(told(&[650, 651, 1_700, 1_701]), [1, 0, 1, 0]);
        assert_eq!(told(&[5_000, 5_001]), [1, 0]);
        assert_eq!(Tickling::new(&clients, None, Reason::Resignation, at(100)).next(), Some(at(100)));
        let mut tickling = Tickling::new(&clients, None, Reason::Silence, at(100));
        assert_eq!(tickling.next(), Some(at(110)));
        tickling.due(at(5_000));
        assert_eq!(tickling.next(), None);
    }
}
