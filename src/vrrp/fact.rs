//! The facts that the other threads tell the VRRP loop: a queue, and a wake-up for its epoll.

use super::address::{Found, Owner, Usability};
use super::config::{Config, Fence};
use super::conflict::Search;
use super::health::ProbeTable;
use nix::sys::eventfd::{EfdFlags, EventFd};
use quorate_base::ident::{Digest, Mac, Vrid};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

/// A link as the kernel shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkView {
    /// There is no link of that name.
    Missing,
    /// It is down or has no carrier.
    Down,
    /// It can send and receive.
    Up {
        /// Its index.
        index: u32,
        /// Its MAC address.
        mac: Mac,
        /// The addresses that the host can send from, on whichever link.
        addresses: Arc<[Found]>,
    },
}

impl LinkView {
    /// Returns a link that is up on a host with these addresses. Our own virtual ones are none to send from (T4).
    pub fn up(index: u32, mac: Mac, addresses: &[Found]) -> Self {
        let usable = |found: &&Found| found.owner == Owner::Others && found.usability != Usability::Unusable;
        LinkView::Up { index, mac, addresses: addresses.iter().filter(usable).copied().collect() }
    }
}

/// The result of giving addresses to the kernel, or a message to a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acceptance {
    Accepted,
    Refused,
}

/// One thing that another thread found out.
#[derive(Debug)]
pub enum Fact {
    /// A link of ours, seen at start, after a change, and after a reload.
    Link {
        /// Its name.
        name: String,
        /// The link as the kernel shows it.
        view: LinkView,
    },
    /// This master's etcd member was asked for its quorum.
    Etcd {
        /// Its state.
        etcd: crate::machine::Etcd,
        /// The usual time between two questions.
        interval: std::time::Duration,
    },
    /// A probe stalls, and this host has no processor time to spare.
    Saturated,
    /// A link reaches its switch another way, as a bond does after a fail-over.
    OtherWay {
        /// Its name.
        name: String,
    },
    /// An address left a link, whoever removed it.
    AddressGone {
        /// The link.
        index: u32,
        /// The address.
        address: IpAddr,
    },
    /// Every address of the host, when there is one of ours among them that we did not put there.
    Addresses(Vec<Found>),
    /// The kernel answered an attempt to put the addresses of a router on its link: every refusal, and the first
    /// acceptance after one.
    Vip {
        /// The router.
        vrid: Vrid,
        /// The link.
        index: u32,
        /// The answer.
        answer: Acceptance,
    },
    /// A configuration was read after SIGHUP.
    Config {
        /// Valid.
        config: Config,
        /// Of the bytes as read.
        digest: Digest,
    },
    /// The probes found a change.
    Health(ProbeTable),
    /// The result of one search for other holders of virtual addresses.
    Searched(Vec<Search>),
    /// The lease turned out to work, or not to and why.
    Fence {
        /// The version in force.
        fence: Fence,
        /// The reason why it is no better.
        problem: Option<String>,
    },
    /// The moment for a planned stop has come.
    Lull,
    /// The links can no longer be watched, and why.
    Blind(String),
}

/// The queue of facts.
#[derive(Debug, Clone)]
pub struct EventQueue {
    facts: Sender<Fact>,
    wake_up: Arc<EventFd>,
}

impl EventQueue {
    /// Returns a queue, the facts in it, and the wake-up descriptor that becomes readable with the first.
    ///
    /// # Errors
    /// When the kernel has no descriptor left.
    pub fn new() -> std::io::Result<(Self, Receiver<Fact>, Arc<EventFd>)> {
        let wake_up = Arc::new(EventFd::from_flags(EfdFlags::EFD_NONBLOCK | EfdFlags::EFD_CLOEXEC)?);
        let (facts, inbox) = channel();
        Ok((Self { facts, wake_up: Arc::clone(&wake_up) }, inbox, wake_up))
    }

    /// Tells the loop. A loop that is gone needs no facts.
    pub fn tell(&self, fact: Fact) {
        if self.facts.send(fact).is_ok() {
            // Only a full counter is refused, and then the wake-up is pending already.
            let _ = self.wake_up.write(1);
        }
    }
}
