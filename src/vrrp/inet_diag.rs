//! The TCP connections of this host at given addresses, over inet_diag (sock_diag(7)): found, and ended with a reset to
//! the other end.
//!
//! The messages have fixed forms (linux/inet_diag.h), of which only the beginning is needed, so they are written and
//! read here (spec/decisions/011).

mod traffic;

pub use traffic::Traffic;

use super::client_list::Client;
use super::netlink::{NetlinkError, exchange, messages, open, serialise};
use netlink_packet_core::{
    DecodeError, NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NetlinkDeserializable, NetlinkHeader, NetlinkMessage,
    NetlinkPayload, NetlinkSerializable,
};
use netlink_sys::{Socket, protocols::NETLINK_SOCK_DIAG};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

/// TCPDIAG_GETSOCK (linux/inet_diag.h). Each list walks the kernel's whole hash table of connections, and this request
/// covers both families in one walk, unlike SOCK_DIAG_BY_FAMILY.
const LIST: u16 = 18;
/// SOCK_DESTROY (linux/sock_diag.h).
const DESTROY: u16 = 21;
/// `inet_diag_req`, which lists, and the `inet_diag_sockid` in it and in an answer.
const LIST_REQUEST: usize = 60;
const LIST_ID: std::ops::Range<usize> = 4..52;
const LIST_STATES: std::ops::Range<usize> = 52..56;
/// `inet_diag_req_v2`, which destroys, and the `inet_diag_sockid` in it.
const DESTROY_REQUEST: usize = 56;
const ID: std::ops::Range<usize> = 8..56;
/// The state of a connection that both ends have, in which a client may wait in silence (linux/tcp_states.h).
const ESTABLISHED: u32 = 1 << 1;
const LISTEN: u32 = 1 << 10;
/// Of the states in linux/tcp_states.h those of a connection: ESTABLISHED, SYN_SENT, SYN_RECV, FIN_WAIT1, FIN_WAIT2,
/// CLOSE_WAIT, LAST_ACK, CLOSING, NEW_SYN_RECV. Not TCP_LISTEN: a listener at an address that went waits for it to come
/// back.
const CONNECTED: u32 = ESTABLISHED | 1 << 2 | 1 << 3 | 1 << 4 | 1 << 5 | 1 << 8 | 1 << 9 | 1 << 11 | 1 << 12;
/// Requests in one go; their answers have to fit the receive buffer of a netlink socket (208 KiB by default).
const AT_ONCE: usize = 64;
const PIECE: usize = 64 * 1024;
/// A rest between them: the shortest sleep that is one.
const REST: Duration = Duration::from_micros(100);

/// A socket to the kernel's inet_diag.
#[derive(Debug)]
pub struct Diag {
    socket: Socket,
    sequence: u32,
}

/// One TCP connection, by what the kernel calls it: both ends, and a cookie that no later socket has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connection {
    family: u8,
    id: [u8; ID.end - ID.start],
}

impl Connection {
    /// Returns its address on this host; one of IPv4 also where an IPv6 socket serves it.
    fn local(&self) -> IpAddr {
        self.address(4)
    }

    /// Returns the same as its other end has it, with both ports.
    pub fn client(&self) -> Client {
        let port = |at: usize| u16::from_be_bytes([self.id[at], self.id[at + 1]]);
        Client { vip: self.local(), service: port(0), address: self.address(20), port: port(2) }
    }

    /// Returns its end here as a client of the other one.
    fn as_client(&self) -> Client {
        let Client { vip: address, service: port, address: vip, port: service } = self.client();
        Client { vip, service, address, port }
    }

    fn address(&self, at: usize) -> IpAddr {
        let mut octets = [0; 16];
        octets.copy_from_slice(&self.id[at..at + 16]);
        if i32::from(self.family) == libc::AF_INET {
            let [a, b, c, d, ..] = octets;
            return IpAddr::from([a, b, c, d]);
        }
        Ipv6Addr::from(octets).to_canonical()
    }

    /// Returns one that never was: what the kernel says to it tells whether it ends connections at all.
    fn of_none() -> Self {
        Self { family: AF_INET, id: [0; ID.end - ID.start] }
    }
}

const AF_INET: u8 = 2;

impl Diag {
    /// Opens it.
    ///
    /// # Errors
    /// When the kernel has none.
    pub fn open() -> Result<Self, NetlinkError> {
        Ok(Self { socket: open(NETLINK_SOCK_DIAG, 0).map_err(NetlinkError::Open)?, sequence: 0 })
    }

    /// Judges whether this kernel lists connections and ends them; asked beforehand, it also loads what it has as a
    /// module.
    ///
    /// # Errors
    /// Why not: CONFIG_INET_TCP_DIAG or CONFIG_INET_DIAG_DESTROY is missing.
    pub fn check(&mut self) -> Result<(), NetlinkError> {
        self.at(&BTreeSet::new())?;
        self.reset(&[Connection::of_none()]).map(|_| ())
    }

    /// Returns the connections whose end on this host is at one of `addresses`, whatever their state.
    ///
    /// # Errors
    /// When the kernel refuses or does not answer.
    pub fn at(&mut self, addresses: &BTreeSet<IpAddr>) -> Result<Vec<Connection>, NetlinkError> {
        self.list(CONNECTED, addresses)
    }

    /// Returns the connections that programs of this host have as one of these clients.
    ///
    /// # Errors
    /// When the kernel refuses or does not answer.
    pub fn of_clients(&mut self, clients: &BTreeSet<Client>) -> Result<Vec<Connection>, NetlinkError> {
        let established = self.every(ESTABLISHED)?.into_iter();
        Ok(established.filter(|connection| clients.contains(&connection.as_client())).collect())
    }

    /// Returns the established connections at the local `port` whose client is `wanted`. There are none without a
    /// listener: a server that has closed its port is stopping, and finishes its requests.
    ///
    /// # Errors
    /// When the kernel refuses or does not answer.
    pub fn served(&mut self, port: u16, wanted: impl Fn(&Client) -> bool) -> Result<Vec<Connection>, NetlinkError> {
        if !self.every(LISTEN)?.iter().any(|listener| listener.client().service == port) {
            return Ok(Vec::new());
        }
        let found = self.dump(Message::Measure { port })?.into_iter();
        Ok(found.map(|(connection, _)| connection).filter(|connection| wanted(&connection.client())).collect())
    }

    /// Returns every established connection with its traffic, or only those at the local `port`.
    ///
    /// # Errors
    /// When the kernel refuses or does not answer.
    pub fn traffic(&mut self, port: Option<u16>) -> Result<Vec<(Client, Traffic)>, NetlinkError> {
        let found = self.dump(Message::Measure { port: port.unwrap_or(0) })?.into_iter();
        Ok(found.filter_map(|(connection, traffic)| Some((connection.client(), traffic?))).collect())
    }

    fn list(&mut self, states: u32, addresses: &BTreeSet<IpAddr>) -> Result<Vec<Connection>, NetlinkError> {
        Ok(self.every(states)?.into_iter().filter(|connection| addresses.contains(&connection.local())).collect())
    }

    fn every(&mut self, states: u32) -> Result<Vec<Connection>, NetlinkError> {
        let found = self.dump(Message::List { states })?;
        Ok(found.into_iter().map(|(connection, _)| connection).collect())
    }

    fn dump(&mut self, request: Message) -> Result<Vec<(Connection, Option<Traffic>)>, NetlinkError> {
        let answer = exchange(&self.socket, &mut self.sequence, "list connections", request, NLM_F_DUMP)?;
        let found = answer.into_iter().filter_map(|message| match message {
            Message::Found(connection, traffic) => Some((connection, traffic)),
            _ => None,
        });
        Ok(found.collect())
    }

    /// Ends connections: the other end gets a reset, the program here an error. Returns how many; one that ended by
    /// itself is as wanted.
    ///
    /// # Errors
    /// When the kernel refuses or does not answer.
    pub fn reset(&mut self, connections: &[Connection]) -> Result<usize, NetlinkError> {
        let mut ended = 0;
        for some in connections.chunks(AT_ONCE) {
            let first = self.sequence.wrapping_add(1);
            let mut batch = Vec::new();
            for connection in some {
                self.sequence = self.sequence.wrapping_add(1);
                batch.extend(destroy(*connection, self.sequence));
            }
            self.socket.send(&batch, 0).map_err(NetlinkError::Talk)?;
            ended += self.verdicts(first, self.sequence)?;
            // In real time nothing else runs on this core until a sleep: the loop has advertisements to send.
            std::thread::sleep(REST);
        }
        Ok(ended)
    }

    /// Returns how many of the requests from `first` to `last` were done. Every one is answered, in order.
    fn verdicts(&self, first: u32, last: u32) -> Result<usize, NetlinkError> {
        let (mut done, mut refused) = (0, None);
        let mut piece = Vec::with_capacity(PIECE);
        loop {
            piece.clear();
            self.socket.recv(&mut piece, 0).map_err(NetlinkError::Talk)?;
            for answer in messages::<Message>(&piece) {
                let answer = answer?;
                let NetlinkPayload::Error(error) = answer.payload else { continue };
                let number = answer.header.sequence_number;
                if number.wrapping_sub(first) > last.wrapping_sub(first) {
                    continue;
                }
                match error.code.map(|code| code.get().saturating_abs()) {
                    None => done += 1,
                    Some(libc::ENOENT | libc::ESTALE) => {}
                    Some(code) => refused = Some(io::Error::from_raw_os_error(code)),
                }
                if number == last {
                    let attempt = "end connections";
                    return refused.map_or(Ok(done), |source| Err(NetlinkError::Refused { attempt, source }));
                }
            }
        }
    }
}

fn destroy(connection: Connection, sequence: u32) -> Vec<u8> {
    let payload = NetlinkPayload::InnerMessage(Message::Destroy(connection));
    let mut message = NetlinkMessage::new(NetlinkHeader::default(), payload);
    message.header.flags = NLM_F_REQUEST | NLM_F_ACK;
    message.header.sequence_number = sequence;
    serialise(message)
}

/// A request, or the part of an answer that counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Message {
    /// Every connection in one of these states.
    List {
        states: u32,
    },
    /// Every established connection with its traffic; port 0 stands for any.
    Measure {
        port: u16,
    },
    Destroy(Connection),
    Found(Connection, Option<Traffic>),
}

impl Message {
    fn lists(&self) -> bool {
        matches!(self, Message::List { .. } | Message::Measure { .. })
    }
}

impl NetlinkSerializable for Message {
    fn message_type(&self) -> u16 {
        if self.lists() { LIST } else { DESTROY }
    }

    fn buffer_len(&self) -> usize {
        if self.lists() { LIST_REQUEST } else { DESTROY_REQUEST }
    }

    fn serialize(&self, buffer: &mut [u8]) {
        buffer.fill(0);
        match self {
            Message::List { states } => buffer[LIST_STATES].copy_from_slice(&states.to_ne_bytes()),
            Message::Measure { port } => {
                buffer[3] = 1 << (traffic::INFO - 1);
                buffer[LIST_ID][..2].copy_from_slice(&port.to_be_bytes());
                buffer[LIST_STATES].copy_from_slice(&ESTABLISHED.to_ne_bytes());
            }
            Message::Destroy(connection) | Message::Found(connection, _) => {
                [buffer[0], buffer[1]] = [connection.family, TCP];
                buffer[4..8].copy_from_slice(&CONNECTED.to_ne_bytes());
                // With its cookie: else the kernel would take the listener, where the connection is gone.
                buffer[ID].copy_from_slice(&connection.id);
            }
        }
    }
}

/// IPPROTO_TCP.
const TCP: u8 = 6;

impl NetlinkDeserializable for Message {
    type Error = DecodeError;

    fn deserialize(_: &NetlinkHeader, payload: &[u8]) -> Result<Self, DecodeError> {
        let id = payload.get(LIST_ID).and_then(|id| id.try_into().ok());
        let (Some(family), Some(id)) = (payload.first(), id) else {
            return Err(format!("a connection in {} octets", payload.len()).into());
        };
        Ok(Message::Found(Connection { family: *family, id }, Traffic::read(payload)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{ErrorKind, Read, Write};
    use std::net::{Ipv4Addr, TcpListener, TcpStream};

    const AF_INET6: u8 = 10;

    #[test]
    fn requests_have_the_form_of_the_kernel() {
        let bytes = |message: &Message| {
            let mut bytes = vec![0xff; message.buffer_len()];
            message.serialize(&mut bytes);
            bytes
        };
        let list = bytes(&Message::List { states: CONNECTED });
        assert_eq!(list, [&[0; 52][..], &0x1b3e_u32.to_ne_bytes(), &[0; 4]].concat());
        let id: [u8; 48] = std::array::from_fn(|at| u8::try_from(at).unwrap());
        let one = Connection { family: AF_INET, id };
        assert_eq!(bytes(&Message::Destroy(one))[8..], id);
        assert_eq!(one.local(), IpAddr::from([4, 5, 6, 7]));
    }

    #[test]
    fn answers_that_are_too_short_are_none() {
        let header = NetlinkHeader::default();
        for length in 0..72 {
            assert_eq!(Message::deserialize(&header, &vec![0; length]).is_ok(), length >= 52, "{length}");
        }
    }

    #[test]
    fn an_address_of_ipv4_is_one_also_where_an_ipv6_socket_serves_it() {
        let mut id = [0; 48];
        id[4..20].copy_from_slice(&Ipv4Addr::new(10, 7, 0, 100).to_ipv6_mapped().octets());
        assert_eq!(Connection { family: AF_INET6, id }.local(), IpAddr::from([10, 7, 0, 100]));
    }

    #[test]
    fn the_kernel_counts_the_bytes_of_a_connection() {
        let listener = TcpListener::bind("127.77.1.3:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut served, _) = listener.accept().unwrap();
        served.write_all(b"seven..").and_then(|()| client.read_exact(&mut [0; 7])).unwrap();
        std::thread::sleep(Duration::from_millis(100));
        client.write_all(b"two").and_then(|()| served.peek(&mut [0])).unwrap();
        let found = Diag::open().unwrap().traffic(Some(listener.local_addr().unwrap().port())).unwrap();
        let (_, traffic) = found.iter().find(|(it, _)| it.port == client.local_addr().unwrap().port()).unwrap();
        assert_eq!((traffic.received, traffic.written, traffic.has_unread), (3, 7, true));
        assert!(traffic.sent_ago >= traffic.received_ago + Duration::from_millis(80), "{traffic:?}");
    }

    #[test]
    fn one_list_has_the_sockets_of_both_families_and_only_those_at_its_port() {
        let here = Ipv4Addr::new(127, 77, 1, 4);
        let served = [IpAddr::from(here), here.to_ipv6_mapped().into()].map(|address| {
            let listener = TcpListener::bind((address, 0)).unwrap();
            let port = listener.local_addr().unwrap().port();
            (port, TcpStream::connect((here, port)).unwrap(), listener.accept().unwrap())
        });
        let mut diag = Diag::open().unwrap();
        let families: BTreeSet<u8> = diag.at(&[here.into()].into()).unwrap().iter().map(|it| it.family).collect();
        assert_eq!(families, [AF_INET, AF_INET6].into());
        for (port, ..) in &served {
            let found = diag.traffic(Some(*port)).unwrap();
            assert!(!found.is_empty() && found.iter().all(|(client, _)| client.service == *port), "{found:?}");
        }
    }

    #[test]
    fn connections_at_an_address_are_found_and_none_at_another() {
        // Loopback addresses of this test alone: nothing else on the machine is listed.
        let (here, elsewhere) = (Ipv4Addr::new(127, 77, 1, 1), IpAddr::from([127, 77, 1, 2]));
        let listener = TcpListener::bind((here, 0)).unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (served, _) = listener.accept().unwrap();
        let mut diag = Diag::open().unwrap();
        let found = diag.at(&[here.into()].into()).unwrap();
        assert_eq!(found.len(), 1, "the listener is no connection");
        assert_eq!(diag.at(&[elsewhere].into()).unwrap(), []);
        let (service, other) = (listener.local_addr().unwrap().port(), client.local_addr().unwrap());
        let end = Client { vip: here.into(), service, address: other.ip(), port: other.port() };
        assert_eq!(found[0].client(), end);
        let own = diag.of_clients(&[end].into()).unwrap();
        assert_eq!(own.iter().map(Connection::as_client).collect::<Vec<_>>(), [end]);
        assert_ne!(own, found, "one is the other end of the other");
        assert_eq!(diag.of_clients(&[Client { port: 1, ..end }].into()).unwrap(), []);
        if !nix::unistd::geteuid().is_root() {
            return;
        }
        diag.check().unwrap();
        assert_eq!(diag.reset(&found).unwrap(), 1);
        client.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        assert_eq!(client.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
        // Its place is free now, and the kernel would take the listener for it.
        drop((served, client));
        assert_eq!(diag.reset(&found).unwrap(), 0);
        TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    }
}
