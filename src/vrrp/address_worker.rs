//! The thread that puts virtual addresses on links, keeps them there, takes them off and announces them.
//!
//! The kernel changes addresses under a lock that others hold for as long as they like, so the VRRP loop hands these
//! commands over and goes on. One thread does them in order: an announcement never comes before its address, a removal
//! never overtakes an installation, one that is due after an installation is none, and what the kernel refused is not
//! announced. It retries nothing: it tells the loop what was refused, and the machine decides.

use super::address::{self, Stranger};
use super::announce;
use super::client_news::{Key, News, NewsQueue};
use super::departure::Departure;
use super::departures::{Clients, Departures, Waiting};
use super::fact::{Acceptance, EventQueue, Fact};
use super::machine::Reason;
use super::netlink::{NetlinkError, Route};
use super::pace::{self, Pace};
use super::reporter::{Note, Notes};
use super::socket::{self, FrameSocket};
use super::time::Time;
use quorate_base::ident::{Mac, Vrid};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// The link that a command is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// Its index.
    pub index: u32,
    /// Its MAC address, which announcements carry.
    pub mac: Mac,
}

/// Work for the address worker.
#[derive(Debug, Clone)]
pub enum Work {
    /// With the addresses of a virtual router.
    Command(AddressCommand),
    /// Take addresses off, and reset their clients.
    Leave(Leave),
    /// A takeover, once everything before it is done: its clients have to connect anew.
    TakenOver(Key, Reason),
    /// Take off a virtual address that something else put there.
    Evict(Stranger),
}

/// A task with the addresses of one virtual router.
#[derive(Debug, Clone)]
pub struct AddressCommand {
    /// The virtual router that owns the addresses; for messages.
    pub vrid: Vrid,
    /// The origin.
    pub place: Place,
    /// The addresses.
    pub addresses: Arc<[IpAddr]>,
    /// The task.
    pub task: Task,
}

/// Addresses that are let go.
#[derive(Debug, Clone)]
pub struct Leave {
    /// The virtual router that owns the addresses; for messages.
    pub vrid: Vrid,
    /// The origin.
    pub place: Place,
    /// The addresses.
    pub addresses: Arc<[IpAddr]>,
    /// The patience with the kernel; nothing where no fence is around them.
    pub patience: Option<Patience>,
}

/// The time that addresses that are fenced may stay on their link for the sake of their clients.
#[derive(Debug, Clone)]
pub struct Patience {
    /// Until the successor has settled.
    pub pause: Duration,
    /// After this the lease has run out, whether or not it could be ended.
    pub lease: Duration,
    /// Set when it has ended.
    pub ended: Arc<AtomicBool>,
}

/// A task with the addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Task {
    /// Put them on the link for so long, or extend them to it.
    Install {
        /// Without renewal.
        lifetime: Duration,
    },
    /// Tell the neighbours.
    Announce,
}

/// The parts that the thread works with.
#[derive(Debug)]
pub struct AddressWorker {
    /// To addresses.
    pub route: Route,
    /// To the clients of addresses.
    pub clients: Clients,
    /// To the loop.
    pub event_queue: EventQueue,
    /// To the thread that tells clients.
    pub news: NewsQueue,
    /// To the log.
    pub notes: Notes,
}

impl AddressWorker {
    /// Does what it gets until its sender is gone and no address waits any more.
    pub fn run(mut self, work: &Receiver<Work>) {
        let mut sockets = BTreeMap::new();
        // Whose addresses the kernel refused when it was asked last.
        let mut refused = BTreeSet::new();
        let mut departures = Departures::default();
        loop {
            let received = match departures.next() {
                None => work.recv().map_err(|_| RecvTimeoutError::Disconnected),
                Some(at) => work.recv_timeout(left(at)),
            };
            match received {
                Ok(Work::Command(command)) => {
                    if let Task::Install { .. } = command.task {
                        departures.stay(command.place.index, &command.addresses);
                    }
                    self.command(&command, &mut sockets, &mut refused);
                }
                Ok(Work::Leave(leave)) => self.leave(leave, &mut departures),
                Ok(Work::TakenOver(key, why)) => {
                    // What finds no room leaves clients to find out by themselves.
                    let _ = self.news.tell(News::TakenOver(key, why));
                }
                Ok(Work::Evict(stranger)) => self.evict(&stranger),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => match departures.next() {
                    None => return,
                    Some(at) => std::thread::sleep(left(at)),
                },
            }
            let Ok(now) = socket::now() else { return };
            for waiting in departures.due(now) {
                self.part(&waiting);
            }
        }
    }

    fn command(
        &mut self,
        command: &AddressCommand,
        sockets: &mut BTreeMap<u32, FrameSocket>,
        refused: &mut BTreeSet<(Vrid, u32)>,
    ) {
        let AddressCommand { vrid, place, addresses, task } = command;
        let key = (*vrid, place.index);
        // Neighbours would come here in vain; the machine asks for it again when the kernel has taken them.
        if *task == Task::Announce && refused.contains(&key) {
            return;
        }
        let mut answer = Acceptance::Accepted;
        for address in addresses.iter() {
            let done = match task {
                Task::Install { lifetime } => address::install(&mut self.route, place.index, *address, *lifetime),
                Task::Announce => announce(sockets, *place, *address),
            };
            let Err(error) = done else { continue };
            answer = Acceptance::Refused;
            // Said once: the daemon asks again many times a second.
            if !(matches!(task, Task::Install { .. }) && refused.contains(&key)) {
                self.notes.tell(Note::AddressCommandFailed { vrid: *vrid, address: *address, error });
            }
        }
        if let Task::Install { .. } = task {
            let news = match answer {
                Acceptance::Refused => {
                    refused.insert(key);
                    true
                }
                Acceptance::Accepted => refused.remove(&key),
            };
            if news {
                self.event_queue.tell(Fact::Vip { vrid: *vrid, index: place.index, answer });
            }
        }
    }

    /// Looks whether the addresses have clients, which decides how long they stay.
    fn leave(&mut self, leave: Leave, departures: &mut Departures<Vrid>) {
        let Ok(now) = socket::now() else { return };
        let Leave { vrid, place, addresses, patience } = leave;
        let addresses: BTreeSet<IpAddr> = addresses.iter().copied().collect();
        let clients = self.clients.count(&addresses);
        let head_start = clients.and_then(Pace::needed_for).map_or(Duration::ZERO, |_| pace::HEAD_START);
        let (settled, expired, ended) = patience.map_or((now, now, None), |patience| {
            (now.after(patience.pause + head_start), now.after(patience.lease), Some(patience.ended))
        });
        let departure = Departure { settled, expired };
        let waiting = Waiting { whose: vrid, index: place.index, addresses, clients, departure, ended };
        departures.add(waiting, now);
    }

    /// Resets the clients of addresses and takes these off.
    fn part(&mut self, waiting: &Waiting<Vrid>) {
        let Self { route, clients, notes, .. } = self;
        let (vrid, index) = (waiting.whose, waiting.index);
        if waiting.ended.is_some() && waiting.clients.is_some_and(|count| count > 0) {
            // One whose lifetime ended is put back, behind the fence: the kernel resets nothing from an address that it
            // lacks.
            for address in &waiting.addresses {
                let _ = address::install(route, index, *address, address::FOR_A_RESET);
            }
        }
        let remove = || {
            for address in &waiting.addresses {
                if let Err(error) = address::remove(route, index, *address) {
                    notes.tell(Note::AddressCommandFailed { vrid, address: *address, error });
                }
            }
        };
        let (reset, error) = clients.part(&waiting.addresses, remove);
        if reset > 0 || error.is_some() {
            notes.tell(Note::ClientsReset { addresses: waiting.addresses.clone(), reset, error });
        }
    }

    fn evict(&mut self, stranger: &Stranger) {
        let Self { route, clients, notes, .. } = self;
        let found = stranger.found;
        let (mut removed, mut refusal) = (false, None);
        if stranger.alone {
            let mut take_off = || match address::take_off(route, found) {
                Ok(()) => removed = true,
                Err(error) => refusal = Some(error),
            };
            let addresses = BTreeSet::from([found.address]);
            let (reset, error) = if stranger.held {
                take_off();
                (0, None)
            } else {
                clients.part(&addresses, take_off)
            };
            if reset > 0 || error.is_some() {
                notes.tell(Note::ClientsReset { addresses, reset, error });
            }
        }
        // A link that is gone has no name; its address is gone with it.
        let Ok(link) = nix::net::if_::if_indextoname(found.index) else { return };
        let link = link.to_string_lossy().into_owned();
        notes.tell(Note::Stranger { link, found, removed, error: refusal });
    }
}

fn left(until: Time) -> Duration {
    socket::now().map_or(Duration::ZERO, |now| until.since(now))
}

fn announce(sockets: &mut BTreeMap<u32, FrameSocket>, place: Place, vip: IpAddr) -> Result<(), NetlinkError> {
    let refused = |source| NetlinkError::Refused { attempt: "announce the VIP", source };
    let socket = match sockets.entry(place.index) {
        std::collections::btree_map::Entry::Occupied(entry) => entry.into_mut(),
        std::collections::btree_map::Entry::Vacant(entry) => {
            entry.insert(FrameSocket::open(place.index).map_err(refused)?)
        }
    };
    let sent = announce::frames(vip, place.mac).iter().try_for_each(|frame| socket.send(frame));
    if sent.is_err() {
        // The link may have been replaced by another one; the next announcement opens a new socket.
        sockets.remove(&place.index);
    }
    sent.map_err(refused)
}
