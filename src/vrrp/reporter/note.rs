//! The notes for the reporter, and the queue that the loop drops them into.

use crate::address::Found;
use crate::config::{Config, Fence};
use crate::counters::Counters;
use crate::fact::Acceptance;
use crate::firewall::keeper::Report;
use crate::machine::{self, Obstacle, Reason, VoteView};
use crate::netlink::NetlinkError;
use crate::packet::{Discard, Remark};
use crate::state::{Complaint, Conflict};
use quorate_base::ident::{Digest, Vrid};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// Ordinary notes that may wait while a slow disk holds the reporter up. A takeover of 255 routers can exceed it.
const QUEUE: usize = 1024;
/// Further places for the notes that are never repeated, so that a burst of others cannot push them out.
const RESERVED: usize = 128;

/// The state of a router, for the state document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RouterReport {
    /// Its state.
    pub state: machine::State,
    /// The priority it advertises, or would.
    pub priority: u8,
    /// The Active as known to it.
    pub active: Option<IpAddr>,
    /// The obstacle that keeps it in Initialize.
    pub obstacle: Option<Obstacle>,
    /// The number of its transitions, including those whose notes were lost.
    pub transitions: u64,
    /// True when it is unhealthy because its etcd member has lost the others.
    pub is_stranded: bool,
    /// True while it hears a later incarnation.
    pub hears_successor: bool,
}

/// One thing to write down.
#[derive(Debug)]
pub enum Note {
    /// The loop runs this configuration from now on.
    Running {
        /// It.
        config: Config,
        /// Of the file.
        digest: Digest,
        /// One per router, in its order; then those of no router.
        counters: Vec<Arc<Counters>>,
    },
    /// Each router's view of the voters; sent every second.
    Votes(Vec<Option<VoteView>>),
    /// SIGHUP came: read the file again.
    ReadConfig,
    /// A router changed its state.
    Moved {
        /// Its place in the configuration.
        router: usize,
        /// Before.
        from: machine::State,
        /// After.
        to: machine::State,
        /// The reason.
        why: Reason,
    },
    /// The present state of a router.
    Reported {
        /// Its place in the configuration.
        router: usize,
        /// The condition that it is in.
        report: RouterReport,
    },
    /// A datagram was discarded; told at most once in a while per reason.
    Discarded {
        /// The reason.
        reason: Discard,
        /// The sender, if that could be read.
        source: Option<IpAddr>,
        /// The number of others like it since the last one that was logged.
        untold: u64,
    },
    /// A datagram was odd; told at most once in a while per remark.
    Remarked {
        /// The oddity.
        remark: Remark,
        /// The sender.
        source: IpAddr,
        /// The number of others like it since the last one that was logged.
        untold: u64,
    },
    /// A command failed.
    AddressCommandFailed {
        /// The virtual router.
        vrid: Vrid,
        /// About which address.
        address: IpAddr,
        /// The reason.
        error: NetlinkError,
    },
    /// The kernel did not send an advertisement.
    Unsent {
        /// The router's place in the configuration.
        router: usize,
        /// The destination.
        destination: IpAddr,
        /// The reason why not.
        error: std::io::Error,
    },
    /// A socket could not be opened.
    PortFailed {
        /// On which link.
        link: String,
        /// The reason.
        error: std::io::Error,
    },
    /// The present state of the firewall; none when the configuration has none.
    Firewall(Option<Report>),
    /// It was damaged, in these words, and is restored.
    FirewallRestored(String),
    /// The present complaints of the probes.
    Unhealthy {
        /// Of the common probes.
        common: Vec<Complaint>,
        /// Of probes that belong to one router.
        own: Vec<Complaint>,
    },
    /// The other hosts that answer for virtual addresses now.
    Conflicts {
        /// One for each such address.
        found: Vec<Conflict>,
        /// The configuration that is not run because of them.
        held_back: Option<Digest>,
    },
    /// Another fence is in force.
    Fenced {
        /// The one that is meant.
        fence: Fence,
        /// The reason why it is no better.
        problem: Option<String>,
    },
    /// The fence was damaged and is restored; the text says what was found.
    FenceRestored(String),
    /// A virtual address that something else put on a link.
    Stranger {
        /// The link.
        link: String,
        /// The address.
        found: Found,
        /// True when it is taken off.
        removed: bool,
        /// The reason why not, if the kernel refused.
        error: Option<NetlinkError>,
    },
    /// Connections to addresses that were let go were ended.
    ClientsReset {
        /// The addresses.
        addresses: BTreeSet<IpAddr>,
        /// The number.
        reset: usize,
        /// The reason why not all of them.
        error: Option<NetlinkError>,
    },
    /// The clients of an Active that vanished were reset, after a takeover over silence.
    ClientsTold {
        /// The router.
        vrid: Vrid,
        /// The number.
        clients: usize,
    },
    /// Clients of a failing API server were reset.
    ClientsShed {
        /// Its port.
        port: u16,
        /// The number.
        clients: usize,
    },
    /// A plain warning.
    Warning(String),
    /// The daemon has done its last command: nothing is written after this.
    Stopping,
}

impl Note {
    /// Returns whether it carries state of the whole daemon, or a request, that no later note repeats.
    fn is_unrepeated(&self) -> bool {
        matches!(
            self,
            Self::Running { .. }
                | Self::ReadConfig
                | Self::Firewall(_)
                | Self::Unhealthy { .. }
                | Self::Conflicts { .. }
                | Self::Fenced { .. }
        )
    }
}

/// The counters that both ends of the queue share.
#[derive(Debug, Default)]
pub struct Backlog {
    /// Notes in the queue. The reporter subtracts those that it takes.
    pub(super) waiting: AtomicUsize,
    /// Notes lost so far.
    pub(super) lost: AtomicU64,
}

/// The queue of notes.
#[derive(Debug, Clone)]
pub struct Notes {
    notes: SyncSender<Note>,
    backlog: Arc<Backlog>,
}

impl Notes {
    /// Returns a queue of bounded length.
    pub fn new() -> (Self, Receiver<Note>, Arc<Backlog>) {
        let (notes, queue) = sync_channel(QUEUE + RESERVED);
        let backlog = Arc::new(Backlog::default());
        (Self { notes, backlog: Arc::clone(&backlog) }, queue, backlog)
    }

    /// The last note: waits for its place in the queue.
    pub fn close(&self) {
        self.backlog.waiting.fetch_add(1, Ordering::Relaxed);
        // A reporter that is gone has nothing left to write.
        let _ = self.notes.send(Note::Stopping);
    }

    /// Drops a note without waiting.
    pub fn tell(&self, note: Note) {
        if self.offer(note) == Acceptance::Refused {
            self.backlog.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Queues a note if there is room, for a caller that repeats it otherwise.
    pub fn offer(&self, note: Note) -> Acceptance {
        let ahead = self.backlog.waiting.fetch_add(1, Ordering::Relaxed);
        if (ahead < QUEUE || note.is_unrepeated()) && self.notes.try_send(note).is_ok() {
            return Acceptance::Accepted;
        }
        self.backlog.waiting.fetch_sub(1, Ordering::Relaxed);
        Acceptance::Refused
    }
}
