//! The driver of a machine's actions: sends here, and hands the rest to the threads that may wait.

use super::Loop;
use crate::address::Stranger;
use crate::address_worker::{AddressCommand, Leave, Patience, Task, Work};
use crate::client_news::{Key, News};
use crate::config::{Fence, Router};
use crate::departure;
use crate::fact::Acceptance;
use crate::lease::Claim;
use crate::machine::{self, Action, Event, Reason, State};
use crate::reporter::Note;
use crate::router::Sent;
use crate::socket;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::TrySendError;
use std::time::Duration;

impl Loop {
    /// Does what a machine says, and tells the reporter if the router stands differently now.
    pub(super) fn perform(&mut self, at: usize) {
        let mut taken_over = None;
        while let Some(action) = self.routers[at].poll_action() {
            match action {
                Action::SendAdvert { priority } => {
                    let sources = self.routers[at].machine.sources();
                    let sent = self.routers[at].send(&self.links, sources, priority);
                    self.account_for(at, sent);
                }
                Action::SendReport(report) => {
                    self.routers[at].send_report(&self.links, &report, socket::now().unwrap_or_default());
                }
                Action::Proclaim(report) => self.routers[at].proclaim(&self.links, &report),
                Action::InstallVip | Action::RenewVip => {
                    let lifetime = self.routers[at].config.lifetime(self.fence);
                    self.command(at, Arc::clone(&self.routers[at].addresses), Task::Install { lifetime });
                }
                Action::RemoveVip { why } => {
                    let router = &self.routers[at];
                    let pause = router.fenced.then(|| departure::pause(why, &router.config.rules(self.fence)));
                    self.let_go(at, Arc::clone(&router.addresses), pause);
                }
                Action::Announce => self.command(at, Arc::clone(&self.routers[at].addresses), Task::Announce),
                Action::ExtendLease { until } => {
                    self.claim(Claim::Hold { addresses: Arc::clone(&self.routers[at].addresses), until });
                }
                Action::Moved { from, to, why } => {
                    taken_over = (to == State::Active && why != Reason::Owner).then_some(why);
                    if let Ok(now) = socket::now() {
                        self.routers[at].moved(to, now);
                    }
                    self.notes.tell(Note::Moved { router: at, from, to, why });
                }
                Action::Remark(remark) => {
                    let source = self.routers[at].machine.active();
                    if let Ok(now) = socket::now() {
                        self.remark(at, remark, source, now);
                    }
                }
            }
        }
        if let Some(report) = self.routers[at].news()
            && self.notes.offer(Note::Reported { router: at, report }) == Acceptance::Refused
        {
            // `ask_again` comes back here within a second.
            self.routers[at].unreported();
        }
        if let Some(position) = self.routers[at].position()
            && self.news.tell(News::Stands(Box::new(position))) == Acceptance::Refused
        {
            self.routers[at].untold();
        }
        if let Some(why) = taken_over {
            let Router { vrid, link, .. } = &self.routers[at].config;
            let key = Key { link: link.clone(), vrid: *vrid };
            // By way of the thread that announces: before that a client would answer to the one that vanished.
            self.hand_over(at, Work::TakenOver(key, why), "tell the clients of the former Active");
        }
    }

    /// Accounts for an advertisement; the machine decides what hangs on one that did not leave.
    fn account_for(&mut self, at: usize, sent: Sent) {
        if let Some((destination, error)) = sent.refused {
            self.notes.tell(Note::Unsent { router: at, destination, error });
        }
        if sent.left && !sent.rival_unreached {
            return;
        }
        let Ok(now) = socket::now() else { return };
        self.routers[at].handle(if sent.left { Event::RivalUnreached } else { Event::Unsent }, now);
    }

    /// Ends the lease, which takes effect at once, and has the addresses taken off when their clients are reset: after
    /// this pause, or at once where no fence is around them.
    pub(super) fn let_go(&self, at: usize, addresses: Arc<[IpAddr]>, pause: Option<Duration>) {
        let router = &self.routers[at];
        let ended = Arc::default();
        self.claim(Claim::Drop { addresses: Arc::clone(&addresses), ended: Arc::clone(&ended) });
        let Some(place) = router.place else { return };
        let lease = machine::lease(router.config.advert_interval_cs);
        let patience = pause.filter(|_| self.fence == Fence::Lease).map(|pause| Patience { pause, lease, ended });
        let leave = Leave { vrid: router.config.vrid, place, addresses, patience };
        self.hand_over(at, Work::Leave(leave), "release the addresses");
    }

    /// A claim that finds no room is one that the kernel is not keeping up with; the lease runs out then, as it should.
    pub(super) fn claim(&self, claim: Claim) {
        let _ = self.claims.try_send(claim);
    }

    /// Has a stranger taken off.
    pub(super) fn evict(&self, stranger: Stranger) {
        // One that finds no room is met again at the next change of an address.
        let _ = self.commands.try_send(Work::Evict(stranger));
    }

    fn command(&self, at: usize, addresses: Arc<[IpAddr]>, task: Task) {
        let router = &self.routers[at];
        let Some(place) = router.place else { return };
        let command = AddressCommand { vrid: router.config.vrid, place, addresses, task };
        let what = match task {
            Task::Install { .. } => "install the addresses",
            Task::Announce => "announce the addresses",
        };
        self.hand_over(at, Work::Command(command), what);
    }

    fn hand_over(&self, at: usize, work: Work, what: &str) {
        if let Err(TrySendError::Full(_)) = self.commands.try_send(work) {
            let vrid = self.routers[at].config.vrid;
            self.notes.tell(Note::Warning(format!("virtual router {vrid}: the work queue is full; cannot {what}")));
        }
    }
}
