//! The queue through which the loop informs [`super::client_worker`] without waiting for it.

use super::client_list::Terms;
use super::fact::Acceptance;
use super::machine::{Reason, State};
use super::packet::Family;
use nix::sys::eventfd::{EfdFlags, EventFd};
use quorate_base::ident::Vrid;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// Room for the positions of 255 routers that move a few times.
const QUEUE: usize = 1024;

/// The virtual router, by link, identifier and family: one id may be in use on two links.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// Kernel name of its link.
    pub link: String,
    /// Its id.
    pub vrid: Vrid,
}

/// The position of a router, as far as its clients are concerned.
#[derive(Debug, Clone)]
pub struct Position {
    /// The one that is meant.
    pub key: Key,
    /// In Initialize it is forgotten.
    pub state: State,
    /// The port of a failing API server, whose clients are reset.
    pub failing_port: Option<u16>,
    /// True if it serves the API, whose clients are paced.
    pub has_api: bool,
    /// True if a peer may be other software, which would not take on clients that still wait.
    pub has_strangers: bool,
    /// The link.
    pub index: u32,
    /// The family in which lists travel: one, as for the comparison of equals.
    pub family: Family,
    /// The address that they come from.
    pub source: Option<IpAddr>,
    /// The addresses that they go to.
    pub destinations: Arc<[IpAddr]>,
    /// The terms on which it accepts.
    pub terms: Terms,
}

/// News of the loop for the client worker.
#[derive(Debug)]
pub enum News {
    /// A router stands differently now.
    Stands(Box<Position>),
    /// It took over for this reason, and has announced its new place.
    TakenOver(Key, Reason),
}

/// The queue of news.
#[derive(Debug, Clone)]
pub struct NewsQueue {
    news: SyncSender<News>,
    wake_up: Arc<EventFd>,
}

impl NewsQueue {
    /// Returns a queue of bounded length, and its other end.
    ///
    /// # Errors
    /// When the kernel has no descriptor left.
    pub fn new() -> io::Result<(Self, Inbox)> {
        let wake_up = Arc::new(EventFd::from_flags(EfdFlags::EFD_NONBLOCK | EfdFlags::EFD_CLOEXEC)?);
        let (news, queue) = sync_channel(QUEUE);
        Ok((Self { news, wake_up: Arc::clone(&wake_up) }, Inbox { queue, wake_up }))
    }

    /// Tells without waiting. Refused when the thread does not keep up.
    pub fn tell(&self, news: News) -> Acceptance {
        if self.news.try_send(news).is_err() {
            return Acceptance::Refused;
        }
        // Only a full counter is refused, and then the wake-up is pending already.
        let _ = self.wake_up.write(1);
        Acceptance::Accepted
    }
}

/// The end of the queue at the client worker.
#[derive(Debug)]
pub struct Inbox {
    pub(super) queue: Receiver<News>,
    pub(super) wake_up: Arc<EventFd>,
}
