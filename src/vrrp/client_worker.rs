//! The thread that knows the clients of the virtual addresses: as Active it tells the other masters of its own about
//! once a second, as Backup it remembers those of the Active, and after a takeover it makes these find out
//! ([`super::tickle`]).
//!
//! It runs under the ordinary scheduler and the VIP depends on nothing of it: the loop hands values over and never
//! waits. What goes wrong here costs clients their head start, not the address, so it is warned of once and tried
//! again.

use super::admission;
use super::client_list::{self, Client, ClientTable};
use super::client_news::{Inbox, Key, News, Position};
use super::fence::LOOPBACK;
use super::inet_diag::Diag;
use super::machine::{Reason, State};
use super::netlink::NetlinkError;
use super::pace::Pace;
use super::packet::Family;
use super::process;
use super::reporter::{Note, Notes};
use super::shedding::Shedding;
use super::socket::{self, FrameSocket, ListBuffer, ListPort, RawSender};
use super::tickle::{self, Tickling};
use super::time::Time;
use quorate_base::journal::chain;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::sync::mpsc::TryRecvError;
use std::thread::sleep;
use std::time::Duration;

/// The interval at which an Active tells of its clients.
const EVERY: Duration = Duration::from_secs(1);
/// Datagrams taken from one socket before a rest: three masters with as many clients as lists hold send a third of it
/// in a second.
const AT_ONCE: usize = 32;
/// A rest between so many packets sent or received, for whatever else the host has to do.
const REST: Duration = Duration::from_millis(2);

/// One virtual router here.
#[derive(Debug)]
struct Known {
    position: Position,
    table: ClientTable,
    tickling: Option<Tickling>,
}

/// The parts that the thread works with.
#[derive(Debug)]
pub struct ClientWorker {
    notes: Notes,
    routers: BTreeMap<Key, Known>,
    ports: BTreeMap<(String, Family), ListPort>,
    diag: Option<Diag>,
    loopback: Option<FrameSocket>,
    shedding: Option<Shedding>,
    /// The time when clients were listed last, and missing sockets requested.
    turned: Time,
    /// The faults that were already warned of, so that the warning does not come every second.
    warned: BTreeSet<&'static str>,
}

impl ClientWorker {
    /// Knows nothing yet.
    pub fn new(notes: Notes) -> Self {
        let (routers, ports, warned) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        let loopback = FrameSocket::open(LOOPBACK).ok();
        Self { notes, routers, ports, loopback, diag: None, shedding: None, turned: Time::default(), warned }
    }

    /// Works until the loop is gone.
    pub fn run(mut self, inbox: &Inbox) {
        // Refused only where real-time scheduling is not in force anyway.
        let _ = process::yield_to_the_loop();
        let mut buffer = ListBuffer::default();
        loop {
            let Ok(now) = socket::now() else { return };
            let descriptors = self.ports.values().map(AsFd::as_fd).chain([inbox.wake_up.as_fd()]);
            if socket::wait(descriptors, self.left(now)).is_err() {
                // Without a rest a lasting error would take a whole processor.
                sleep(EVERY);
            }
            let Ok(now) = socket::now() else { return };
            let _ = inbox.wake_up.read();
            loop {
                match inbox.queue.try_recv() {
                    Ok(News::Stands(position)) => self.stands(*position),
                    Ok(News::TakenOver(key, why)) => self.taken_over(&key, why, now),
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => return,
                }
            }
            self.hear(&mut buffer, now);
            self.tickle(now);
            self.shed(now);
            if now.since(self.turned) >= EVERY {
                self.turned = now;
                self.open_ports();
                self.tell(now);
            }
        }
    }

    /// Returns how long nothing is to be done unless something comes.
    fn left(&self, now: Time) -> Duration {
        let rounds = self.routers.values().filter_map(|known| known.tickling.as_ref()?.next());
        let next = rounds.chain(self.shedding.map(|shedding| shedding.next)).min().map_or(EVERY, |at| at.since(now));
        next.min(self.turned.after(EVERY).since(now))
    }

    fn stands(&mut self, position: Position) {
        let key = position.key.clone();
        let new = || Known { position: position.clone(), table: ClientTable::default(), tickling: None };
        let known = self.routers.entry(key.clone()).or_insert_with(new);
        if position.state != State::Active {
            known.tickling = None;
        }
        known.position = position;
        if known.position.state == State::Initialize {
            self.routers.remove(&key);
        }
        self.open_ports();
    }

    /// Opens the sockets that are wanted and missing, and closes the others.
    fn open_ports(&mut self) {
        let wanted: BTreeMap<(String, Family), u32> = self
            .routers
            .iter()
            .filter(|(_, known)| !known.position.destinations.is_empty())
            .map(|(key, known)| ((key.link.clone(), known.position.family), known.position.index))
            .collect();
        self.ports.retain(|place, port| wanted.get(place) == Some(&port.index()));
        for ((link, family), index) in wanted {
            let place = (link, family);
            if self.ports.contains_key(&place) {
                continue;
            }
            match ListPort::open(&place.0, index, family) {
                Ok(port) => {
                    self.ports.insert(place, port);
                }
                Err(error) => {
                    let text = format!("lists of clients on {}, UDP port {}: {error}", place.0, client_list::PORT);
                    self.warn("port", text);
                }
            }
        }
    }

    /// A takeover is known to the neighbours: resets the clients of the former Active.
    fn taken_over(&mut self, key: &Key, why: Reason, now: Time) {
        let Some(known) = self.routers.get_mut(key).filter(|known| known.position.state == State::Active) else {
            return;
        };
        let clients = known.table.take(known.position.terms.keep, now);
        if clients.is_empty() {
            return;
        }
        self.notes.tell(Note::ClientsTold { vrid: key.vrid, clients: clients.len() });
        let pace = Pace::needed_for(clients.len()).filter(|_| known.position.has_api);
        if let Some(socket) = pace.and(self.loopback.as_ref()) {
            // The lease needs the same frames, and warns if they fail.
            let _ = admission::start(socket, &known.position.terms.vips);
        }
        let pace = pace.filter(|_| !known.position.has_strangers);
        known.tickling = Some(Tickling::new(&clients, pace, why, now));
        self.end(&clients.into_iter().collect());
    }

    /// Ends the connections that programs of this host have among these: over IPv6 they would go on sending to the one
    /// that vanished, since a new local address does not reach the route that a connection has remembered.
    fn end(&mut self, clients: &BTreeSet<Client>) {
        self.ask("the clients on this host", |diag| {
            let own = diag.of_clients(clients)?;
            diag.reset(&own)
        });
    }

    /// Takes the lists that wait.
    fn hear(&mut self, buffer: &mut ListBuffer, now: Time) {
        let mut flood = false;
        for ((link, _), port) in &self.ports {
            for taken in 1..=AT_ONCE {
                // The link itself reports an error, such as that it went down.
                let Ok(Some((source, ttl, octets))) = port.receive(buffer) else { break };
                flood |= taken == AT_ONCE;
                let Ok((vrid, clients)) = client_list::read(octets) else { continue };
                let Some(known) = self.routers.get_mut(&Key { link: link.clone(), vrid }) else { continue };
                let Ok(clients) = known.position.terms.accept(source, ttl, clients) else { continue };
                if known.position.state != State::Active {
                    known.table.hear(clients, known.position.terms.keep, now);
                }
            }
        }
        if flood {
            sleep(REST * 5);
        }
    }

    /// Sends what is due to the clients of those that vanished.
    fn tickle(&mut self, now: Time) {
        for known in self.routers.values_mut() {
            let Some(tickling) = &mut known.tickling else { continue };
            send_to(&tickling.due(now), known.position.index);
            if tickling.next().is_none() {
                known.tickling = None;
            }
        }
    }

    /// Resets the clients of a failing API server.
    fn shed(&mut self, now: Time) {
        let port = self.routers.values().find_map(|known| known.position.failing_port);
        if port != self.shedding.map(|shedding| shedding.port) {
            self.shedding = port.map(Shedding::new);
        }
        let Some((port, wanted)) = self.shedding.as_mut().and_then(|it| Some((it.port, it.due(now)?))) else { return };
        // The VIP's clients are reset when it leaves, once its successor has settled. Any sooner, their next SYN is lost.
        let vips: Vec<IpAddr> = self.routers.values().flat_map(|it| it.position.terms.vips.iter().copied()).collect();
        let reset = self.ask("the API server's connections", |diag| {
            let connections = diag.served(port, |client| wanted(client) && !vips.contains(&client.vip))?;
            diag.reset(&connections)
        });
        if let Some(clients @ 1..) = reset {
            self.notes.tell(Note::ClientsShed { port, clients });
        }
    }

    /// Tells the other masters of the clients here, and of those that still wait for their tickle.
    fn tell(&mut self, now: Time) {
        let holds = |known: &&Known| known.position.state == State::Active && !known.position.destinations.is_empty();
        if !self.routers.values().any(|known| holds(&known)) {
            return;
        }
        let Some(connections) = self.ask("the list of its clients", |diag| diag.traffic(None)) else { return };
        let pace = Pace::here();
        for known in self.routers.values().filter(holds) {
            let own = connections.iter().filter(|(client, _)| known.position.terms.is_client(client));
            let waiting = known.tickling.iter().flat_map(|it| it.waiting(now));
            send_list(&self.ports, &known.position, pace.rank(own.copied().collect()).into_iter().chain(waiting));
        }
    }

    fn ask<T>(&mut self, what: &str, question: impl FnOnce(&mut Diag) -> Result<T, NetlinkError>) -> Option<T> {
        let answer = match &mut self.diag {
            Some(diag) => question(diag),
            None => Diag::open().and_then(|diag| question(self.diag.insert(diag))),
        };
        if let Err(error) = &answer {
            self.diag = None;
            self.warn("diag", format!("{what}: {}", chain(error)));
        }
        answer.ok()
    }

    fn warn(&mut self, kind: &'static str, text: String) {
        if self.warned.insert(kind) {
            let lead = "clients of a failed master must wait for their own timeouts";
            self.notes.tell(Note::Warning(format!("{lead}, because this master cannot use {text}")));
        }
    }
}

/// Sends the other masters these clients, which are given by rank.
fn send_list(ports: &BTreeMap<(String, Family), ListPort>, position: &Position, clients: impl Iterator<Item = Client>) {
    let Position { key, family, source, destinations, .. } = position;
    let (Some(port), Some(source)) = (ports.get(&(key.link.clone(), *family)), source) else { return };
    let mut clients: Vec<Client> = clients.take(client_list::MOST).collect();
    clients.reverse();
    for (sent, datagram) in client_list::datagrams(key.vrid, &clients).iter().enumerate() {
        for destination in destinations.iter() {
            // One that does not leave is one that is lost: the next list comes in a second.
            let _ = port.send(datagram, *source, *destination);
        }
        if sent % AT_ONCE == AT_ONCE - 1 {
            sleep(REST);
        }
    }
}

/// Sends each client its acknowledgement. One that has no route here learns by itself.
fn send_to(clients: &[Client], index: u32) {
    for family in [Family::V4, Family::V6] {
        let of_family = |client: &&Client| Family::of(client.address) == family;
        if !clients.iter().any(|client| of_family(&client)) {
            continue;
        }
        let Ok(sender) = RawSender::open(family) else { continue };
        for (sent, client) in clients.iter().filter(of_family).enumerate() {
            let _ = sender.send(&tickle::packet(client), client.address, index);
            if sent % 128 == 127 {
                sleep(REST);
            }
        }
    }
}
