//! The rules of a router during a migration, when the other software may not understand its advertisements.
//!
//! It claims its addresses only after a search found them free, or from a holder that hands them over by VRRP. It
//! releases them as soon as a search finds a second holder. A claim without a majority needs such a search too.

use super::Router;
use crate::machine::{Event, State};
use crate::packet::{NO_CLAIM, OWNER, RESIGNING};
use crate::time::Time;
use quorate_base::ident::Mac;
use std::collections::VecDeque;
use std::net::IpAddr;

/// More than a cluster has masters.
const MOST_SPEAKERS: usize = 16;

/// The facts that those rules use.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The last time that the addresses were known to be free, or held by quorate.
    cleared: Option<Time>,
    /// The hosts that have advertised one of the addresses, in any form.
    speakers: VecDeque<Mac>,
}

impl Router {
    /// Returns the priority that the machine gets. Other software counts as the owner, which no Backup preempts.
    pub(super) fn weigh(&mut self, priority: u8, now: Time) -> u8 {
        if !self.config.yields || priority == NO_CLAIM {
            return priority;
        }
        let hands_over = priority == RESIGNING || self.config.rules(self.fence).is_of_cluster(priority);
        self.yielding.cleared = hands_over.then_some(now);
        if hands_over || self.machine.advert_due().is_some() { priority } else { OWNER }
    }

    /// Notes the sender of a VRRP message that contains one of the addresses, even if the message is discarded.
    pub fn overhear(&mut self, message: &[u8], sender: Mac) {
        let contains = |octets: &[u8]| message.windows(octets.len()).any(|part| part == octets);
        let is_listed = |address: &IpAddr| match address {
            IpAddr::V4(address) => contains(&address.octets()),
            IpAddr::V6(address) => contains(&address.octets()),
        };
        if self.config.yields && !self.yielding.speakers.contains(&sender) && self.addresses.iter().any(is_listed) {
            self.yielding.speakers.push_front(sender);
            self.yielding.speakers.truncate(MOST_SPEAKERS);
        }
    }

    /// Returns whether a host that answers for an address holds it. With proxy ARP, only VRRP speakers do.
    pub fn counts_as_holder(&self, mac: Mac) -> bool {
        !(self.config.yields && self.config.ignore_conflicts) || self.yielding.speakers.contains(&mac)
    }

    /// Returns whether it holds its addresses and has to watch for a second holder.
    pub fn may_be_displaced(&self) -> bool {
        self.config.yields && self.machine.state() == State::Active
    }

    /// Notes that no host answered for its addresses.
    pub fn found_free(&mut self, now: Time) {
        self.yielding.cleared = Some(now);
    }

    /// Releases its addresses until a search finds them free.
    pub fn give_way(&mut self, now: Time) {
        self.handle(Event::Displaced, now);
        self.yielding.cleared = None;
    }

    /// Returns whether a claim needs a search first. After a late search, the machine listens for one more interval.
    pub(super) fn must_search(&self, now: Time) -> bool {
        let is_fresh = |at: Time| now.since(at) <= self.config.advert_interval_cs.span() * 2;
        let is_unsure = self.config.yields || (!self.config.ignore_conflicts && self.machine.would_claim_alone(now));
        is_unsure && self.machine.advert_due().is_none() && !self.yielding.cleared.is_some_and(is_fresh)
    }

    pub(super) fn await_search(&mut self) {
        (self.unchecked, self.peer, self.yielding.cleared) = (true, None, None);
    }
}
