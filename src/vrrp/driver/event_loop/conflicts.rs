//! Other hosts that answer for a virtual address. They delay its first claim; after that they are only reported,
//! except during a migration.

use super::Loop;
use crate::config::{self, Config};
use crate::conflict::Search;
use crate::machine::State;
use crate::reporter::Note;
use crate::router::Router;
use crate::state::Conflict;
use crate::time::Time;
use quorate_base::ident::Digest;
use std::net::IpAddr;
use std::sync::mpsc::Sender;
use std::time::Duration;

/// The time between two searches of an Active.
const SEARCH_EVERY: Duration = Duration::from_secs(10);

/// The state of the searches.
pub(in crate::driver) struct Conflicts {
    worker: Sender<Vec<Search>>,
    busy: bool,
    last: Time,
    /// A configuration that waits until its new addresses are free. The old one runs meanwhile.
    pending: Option<(Config, Digest)>,
    found: Vec<Conflict>,
}

impl Conflicts {
    pub(in crate::driver) fn new(worker: Sender<Vec<Search>>) -> Self {
        Self { worker, busy: false, last: Time::default(), pending: None, found: Vec::new() }
    }

    /// Returns the addresses that the pending configuration adds to a router in service, and no router with its id holds.
    fn added(&self, router: &Router, now: Time) -> Vec<IpAddr> {
        let next = self.pending.iter().flat_map(|(config, _)| &config.routers);
        let next = next.filter(|next| router.is(next) && !next.ignore_conflicts && !router.unchecked && is_up(router));
        let is_new = |new: &IpAddr| !router.addresses.contains(new) && !router.stranger_holds(*new, now);
        next.flat_map(config::Router::own_addresses).filter(is_new).collect()
    }

    /// Returns the addresses to search for.
    fn wanted(&self, router: &Router, now: Time) -> Vec<IpAddr> {
        let holds = router.machine.state() == State::Active && !router.config.ignore_conflicts;
        let own = router.config.own_addresses().filter(|_| holds || searches_always(router));
        own.chain(self.added(router, now)).collect()
    }
}

fn searches_always(router: &Router) -> bool {
    (router.unchecked && is_up(router)) || router.may_be_displaced()
}

fn is_up(router: &Router) -> bool {
    router.machine.state() != State::Initialize
}

fn holds(router: &Router, address: IpAddr) -> bool {
    router.machine.state() == State::Active && router.addresses.contains(&address)
}

impl Loop {
    /// Runs a new configuration, at once unless it adds addresses to a router in service.
    pub(super) fn reload(&mut self, config: Config, digest: Digest, now: Time) {
        self.conflicts.pending = Some((config, digest));
        self.conflicts.found.clear();
        self.notes.tell(Note::Conflicts { found: Vec::new(), held_back: None });
        if self.routers.iter().all(|router| self.conflicts.added(router, now).is_empty()) {
            self.run_pending(now);
        }
    }

    fn run_pending(&mut self, now: Time) {
        if let Some((config, digest)) = self.conflicts.pending.take() {
            self.take_over(config, digest, now);
        }
    }

    pub(super) fn search_if_due(&mut self, now: Time) {
        let state = &self.conflicts;
        let waits = state.pending.is_some() || self.routers.iter().any(searches_always);
        let pause = if state.found.is_empty() { SEARCH_EVERY } else { SEARCH_EVERY / 10 };
        if state.busy || !(waits || now.since(state.last) >= pause) {
            return;
        }
        let mut searches = Vec::new();
        for router in &self.routers {
            let Some(place) = router.place else { continue };
            searches.extend(state.wanted(router, now).into_iter().map(|address| Search {
                index: place.index,
                mac: place.mac,
                address,
                held: holds(router, address),
                holders: Vec::new(),
            }));
        }
        self.conflicts.last = now;
        if searches.is_empty() {
            self.searched(&[], now);
        } else {
            self.conflicts.busy = self.conflicts.worker.send(searches).is_ok();
        }
    }

    pub(super) fn searched(&mut self, searches: &[Search], now: Time) {
        self.conflicts.busy = false;
        let (mut found, mut may_reload) = (Vec::new(), true);
        for router in self.routers.iter_mut().filter(|router| is_up(router)) {
            let (mut all_free, mut unanswered, mut is_displaced) = (true, router.unchecked, false);
            for address in self.conflicts.wanted(router, now) {
                let (index, held) = (router.place.map(|place| place.index), holds(router, address));
                let search = searches.iter().find(|it| (Some(it.index), it.address, it.held) == (index, address, held));
                let mut holders = search.iter().flat_map(|it| &it.holders).filter(|mac| router.counts_as_holder(**mac));
                unanswered &= search.is_some() && holders.clone().next().is_none();
                let holder = holders.find(|mac| held || Some(**mac) != router.peer);
                is_displaced |= held && holder.is_some() && router.may_be_displaced();
                let link = &router.config.link;
                found.extend(holder.map(|&mac| Conflict {
                    address,
                    link: link.clone(),
                    mac,
                    held,
                    is_master: router.is_voter(mac),
                }));
                all_free &= held || (search.is_some() && holder.is_none());
            }
            may_reload &= all_free || router.unchecked;
            router.unchecked &= !all_free;
            if is_displaced {
                router.give_way(now);
            } else if unanswered {
                router.found_free(now);
            }
        }
        (0..self.routers.len()).for_each(|at| self.perform(at));
        if may_reload {
            self.run_pending(now);
        }
        if found != self.conflicts.found {
            self.conflicts.found.clone_from(&found);
            let held_back = self.conflicts.pending.as_ref().map(|(_, digest)| *digest);
            self.notes.tell(Note::Conflicts { found, held_back });
        }
    }
}
