//! The virtual router as a machine without I/O: events and the time go in, actions come out (RFC 9568 §6.4).
//!
//! ```text
//!                      +---------------+
//!           +--------->|               |<-------------+
//!           |          |  Initialize   |              |
//!           |   +------|               |----------+   |
//!           |   |      +---------------+          |   |
//!           |   V                                 V   |
//!   +---------------+                       +---------------+
//!   |               |---------------------->|               |
//!   |    Active     |                       |    Backup     |
//!   |               |<----------------------|               |
//!   +---------------+                       +---------------+
//! ```
//!
//! Call order: [`Machine::handle`], then [`Machine::poll_action`] until it returns nothing, then arm a timer for
//! [`Machine::next_timeout`]. One machine is one virtual router in all of its families: a dual-stack router advertises
//! in both, and an advertisement heard in either counts, so its addresses move together.
//!
//! It never sees a packet that failed a check (R13), never reads a clock, and of what came of its actions it learns two
//! things: that the kernel refused the addresses, and that it did not send.

mod active;
mod answers;
mod backup;
mod event;
mod incarnation;
mod interval;
mod refusal;
mod settling;
mod unsent;
mod vote;
mod words;

pub use active::lease;
pub use event::Event;
pub use incarnation::Incarnation;
pub use settling::settling;
pub use vote::{Etcd, Fallback, Holder, MOST_VOTERS, Mandate, PeerQuorum, Report, Seat, VoteView};
pub use words::{Action, AddressesChanged, Heard, Obstacle, Preempt, Reason, Rules, Sources, State};

use super::health::Health;
use super::packet::{OWNER, RESIGNING};
use super::time::{Interval, Time};
use active::Announcement;
use refusal::Refusal;
use std::collections::VecDeque;
use std::net::IpAddr;

/// A peer starts no sooner than this many intervals after the last advertisement; its skew comes on top (§6.1).
const SILENT_INTERVALS: u32 = 3;

/// The wait of a Backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Wait {
    /// The Active to fall silent.
    Silence,
    /// Its own skew to pass after a resignation.
    Resignation,
    /// Its own skew to pass after the Active advertised that it is unhealthy.
    Relief,
}

/// State and what only that state has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Phase {
    Initialize,
    Backup {
        /// Active_Down_Timer.
        down: Time,
        /// From when it was counted.
        since: Time,
        wait: Wait,
        /// Active_Adver_Interval: the Active's, or our own before one was heard.
        interval: Interval,
        /// The first advertisement that we could preempt, with a preempt delay (F20).
        better_since: Option<Time>,
    },
    Active {
        /// Adver_Timer.
        advert: Time,
        /// The time when the last one was sent, and the interval that it carried.
        sent: Time,
        carried: Interval,
        /// The same of the one before, should this one turn out not to have left.
        before: (Time, Interval),
        /// The last one did not.
        unsent: bool,
        renewed: Time,
        announcement: Announcement,
        refusal: Option<Refusal>,
        /// It does not hold the addresses yet.
        claimed: Option<settling::Claimed>,
    },
}

/// One virtual router.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Machine {
    rules: Rules,
    health: Health,
    /// True while a probe stalls, whether or not that has changed the health yet.
    stalled: bool,
    sources: Sources,
    phase: Phase,
    active: Option<IpAddr>,
    /// Until when it does not start, having resigned over refused addresses.
    held_off: Option<Time>,
    claim: Option<interval::Claim>,
    answers: answers::Answers,
    vote: Option<vote::Vote>,
    etcd: Etcd,
    others: incarnation::Others,
    /// Advertisements of an equal that does not follow the lead family ([`Rules::lead`]).
    defied: u8,
    /// The interval before it became longer, and how many advertisements are due at it.
    former: Option<interval::Former>,
    actions: VecDeque<Action>,
}

impl Machine {
    /// Returns a machine in Initialize; the first usable link starts it (§6.4.1).
    pub fn new(rules: Rules) -> Self {
        // Room for the longest burst, so that the hot path does not allocate.
        let actions = VecDeque::with_capacity(16);
        let phase = Phase::Initialize;
        Self {
            vote: vote::Vote::new(&rules),
            etcd: Etcd::Unwatched,
            others: incarnation::Others::default(),
            rules,
            health: Health::Healthy,
            stalled: false,
            sources: Sources::default(),
            phase,
            active: None,
            held_off: None,
            claim: None,
            answers: answers::Answers::default(),
            defied: 0,
            former: None,
            actions,
        }
    }

    /// Returns the state of RFC 9568 §6.4. It is a Backup to the world until it holds the addresses.
    pub fn state(&self) -> State {
        match self.phase {
            Phase::Initialize => State::Initialize,
            Phase::Backup { .. } | Phase::Active { claimed: Some(_), .. } => State::Backup,
            Phase::Active { .. } => State::Active,
        }
    }

    /// Returns whether a probe stalls.
    pub fn is_stalled(&self) -> bool {
        self.stalled
    }

    /// Returns the state of this master's etcd member.
    pub fn etcd(&self) -> Etcd {
        self.etcd
    }

    /// Returns the priority it advertises, or would.
    pub fn priority(&self) -> u8 {
        match self.health {
            Health::Healthy => self.rules.priority,
            Health::Unhealthy => self.rules.unhealthy_priority,
        }
    }

    /// Returns the address of the Active as known here: our own, or the sender of the last accepted advertisement.
    pub fn active(&self) -> Option<IpAddr> {
        self.active
    }

    /// Returns when the next advertisement is due.
    pub fn advert_due(&self) -> Option<Time> {
        match self.phase {
            Phase::Active { advert, .. } => Some(advert),
            Phase::Initialize | Phase::Backup { .. } => None,
        }
    }

    /// Returns where it sends from.
    pub fn sources(&self) -> Sources {
        self.sources
    }

    /// Returns the next thing to do; poll until there is none.
    pub fn poll_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// Returns when [`Machine::handle_timeout`] is to be called if nothing else happens before.
    pub fn next_timeout(&self) -> Option<Time> {
        match self.phase {
            Phase::Initialize => None,
            Phase::Backup { down, .. } => Some(self.claims_at(down)),
            Phase::Active { claimed: Some(claimed), advert, .. } => Some(claimed.until.min(advert)),
            Phase::Active { advert, announcement, refusal, .. } => {
                let again = refusal.and_then(|refusal| refusal.again);
                [Some(advert), Some(announcement.at), again].into_iter().flatten().min()
            }
        }
    }

    /// The link can be used with these sources.
    pub fn handle_link(&mut self, sources: Sources, now: Time) {
        self.demote_if_late(now);
        let before = std::mem::replace(&mut self.sources, sources);
        match self.phase {
            Phase::Initialize if self.priority() == OWNER && self.held_off(now) == now => {
                self.promote(Reason::Owner, now);
            }
            Phase::Initialize => self.watch(Reason::Started, now, self.rules.interval),
            // A host that comes back to its switch may meet stale neighbours; so may a changed source.
            Phase::Active { .. } if before != sources => {
                self.active = sources.of(self.rules.lead);
                self.announce(0, now);
            }
            Phase::Active { .. } | Phase::Backup { .. } => {}
        }
    }

    /// The link cannot be used any more, or not yet.
    pub fn handle_obstacle(&mut self, obstacle: Obstacle) {
        self.leave(Reason::Obstacle(obstacle));
    }

    /// Ordered stop: an Active resigns, a Backup says nothing (§6.4.2, §6.4.3).
    pub fn stop(&mut self) {
        if matches!(self.phase, Phase::Active { .. }) {
            self.actions.push_back(Action::SendAdvert { priority: RESIGNING });
        }
        self.leave(Reason::Stopped);
    }

    /// The addresses vanished from the link behind our back (B5).
    pub fn handle_vip_lost(&mut self, now: Time) {
        self.demote_if_late(now);
        if let Phase::Active { renewed, claimed: None, .. } = &mut self.phase {
            *renewed = now;
            self.actions.push_back(Action::InstallVip);
            self.announce(0, now);
        }
    }

    /// Health changed: an Active says so at once, since a healthy Backup waits for nothing else.
    pub fn handle_health(&mut self, health: Health, now: Time) {
        self.demote_if_late(now);
        if self.health != health {
            let answered = self.priority();
            self.health = health;
            self.claim_anew(answered, now);
            self.recompute_down_timer();
            if matches!(self.phase, Phase::Active { .. }) {
                self.advertise(now, now);
            }
        }
    }

    /// New rules, in place: no timer stops, no state changes (B4). `addresses_changed` says whether the driver has
    /// other addresses for this router now.
    pub fn reconfigure(&mut self, rules: Rules, addresses_changed: AddressesChanged, now: Time) {
        self.demote_if_late(now);
        // A manifest may correct the roles before the cluster has formed.
        if rules.only_votes && matches!(self.phase, Phase::Active { .. }) {
            self.resign(Reason::Stopped, now);
        }
        let advertised = |rules: &Rules| (rules.priority, rules.unhealthy_priority, rules.interval);
        let news = advertised(&rules) != advertised(&self.rules) || addresses_changed == AddressesChanged::Yes;
        let answered = self.priority();
        let former = std::mem::replace(&mut self.rules, rules);
        self.take_seat(now);
        self.claim_anew(answered, now);
        if self.rules.interval != former.interval {
            self.interval_changed(former.interval);
        }
        self.recompute_down_timer();
        if let (Phase::Active { renewed, claimed, .. }, true) = (&mut self.phase, news) {
            if addresses_changed == AddressesChanged::Yes && claimed.is_none() {
                *renewed = now;
                self.actions.push_back(Action::InstallVip);
                self.announce(0, now);
            }
            // At once and not when the old timer fires: peers count by the interval they were told last.
            self.advertise(now, now);
        }
    }

    /// An advertisement that passed every check.
    pub fn handle_packet(&mut self, heard: Heard, now: Time) {
        self.demote_if_late(now);
        if self.hears_successor() || self.is_predecessor(heard.source) {
            return;
        }
        if let Some(vote) = &mut self.vote {
            vote.peers.record_advert(heard, now);
        }
        self.obey(heard, now);
    }

    /// Acts on an advertisement, or on its copy in a report.
    fn obey(&mut self, heard: Heard, now: Time) {
        match self.phase {
            // R20
            Phase::Initialize => {}
            Phase::Backup { .. } => self.heard_as_backup(heard, now),
            Phase::Active { .. } => self.heard_as_active(heard, now),
        }
    }

    /// A timer fired. Drain what was received before: an advertisement that is waiting proves that the Active is alive.
    pub fn handle_timeout(&mut self, now: Time) {
        self.demote_if_late(now);
        self.settle(now);
        match self.phase {
            Phase::Backup { down, wait, interval, .. } if self.claims_at(down) <= now => {
                if now.since(down) > interval.span() {
                    // We slept through more than an interval, and so perhaps through an advertisement: listen first.
                    self.rearm(interval.span() + self.skew(interval), Wait::Silence, now);
                } else if self.rules.only_votes || self.hears_successor() || !self.may_claim(now) {
                    self.postpone(now);
                } else {
                    let why = match wait {
                        Wait::Silence => Reason::Silence,
                        Wait::Resignation => Reason::Resignation,
                        Wait::Relief => Reason::ActiveUnhealthy,
                    };
                    self.promote(why, now);
                }
            }
            Phase::Active { advert, announcement, .. } => {
                if advert <= now {
                    if self.is_cut_off_and_failing(now) {
                        return self.resign(Reason::Alone, now);
                    }
                    self.advertise(advert, now);
                    if now.since(advert) > self.rules.interval.span() {
                        // Late, but not so late that a peer took over: tell the neighbours again (B3).
                        self.announce(0, now);
                    }
                }
                if announcement.at <= now {
                    self.announce(announcement.repeated, now);
                }
                self.ask_again(now);
            }
            Phase::Initialize | Phase::Backup { .. } => {}
        }
    }

    /// Active to Backup when the peers may have taken over while we slept (B3): first of all, whatever woke us.
    fn demote_if_late(&mut self, now: Time) {
        let Phase::Active { sent, carried, unsent, .. } = self.phase else { return };
        if now.since(sent) <= carried.span() * SILENT_INTERVALS {
            return;
        }
        let why = if unsent { Reason::CannotSend } else { Reason::LateWake };
        self.let_go(why);
        self.watch(why, now, self.rules.interval);
        // One interval tells whether another router is Active; a whole Active_Down_Interval of outage is not needed.
        self.rearm(self.rules.interval.span() + self.skew(self.rules.interval), Wait::Silence, now);
    }

    /// F6. The advertisement first: it is what ends a race between two promotions (F19).
    fn promote(&mut self, why: Reason, now: Time) {
        let from = self.state();
        self.show_interval();
        let interval = self.pace();
        // An owner begins at once (§6.4.1): no other master has the right to hold what it owns.
        let claimed = (from == State::Backup).then(|| settling::Claimed { until: now.after(self.rules.settling), why });
        let at = claimed.map_or(now, |claimed| claimed.until);
        let announcement = Announcement { at, last: now, repeated: 0 };
        self.phase = Phase::Active {
            advert: now.after(interval.span()),
            sent: now,
            carried: interval,
            before: (now, interval),
            unsent: false,
            renewed: now,
            announcement,
            refusal: None,
            claimed,
        };
        self.active = self.sources.of(self.rules.lead);
        self.defied = 0;
        self.end_candidacy();
        self.paced();
        self.send(now);
        if claimed.is_none() {
            self.actions.push_back(Action::InstallVip);
            self.announce(0, now);
            self.actions.push_back(Action::Moved { from, to: State::Active, why });
        }
    }

    /// Active to Backup, with a resignation.
    fn resign(&mut self, why: Reason, now: Time) {
        self.actions.push_back(Action::SendAdvert { priority: RESIGNING });
        self.let_go(why);
        self.watch(why, now, self.rules.interval);
    }

    /// To Backup, counting from `now` with the Active's `interval`.
    fn watch(&mut self, why: Reason, now: Time, interval: Interval) {
        let from = self.state();
        let down = self.held_off(now.after(self.down_interval(interval)));
        self.phase = Phase::Backup { down, since: now, wait: Wait::Silence, interval, better_since: None };
        self.active = None;
        if from != State::Backup {
            self.actions.push_back(Action::Moved { from, to: State::Backup, why });
        }
    }

    /// To Initialize from wherever it is.
    fn leave(&mut self, why: Reason) {
        let from = self.state();
        if from == State::Initialize {
            return;
        }
        if from == State::Active {
            self.actions.push_back(Action::RemoveVip { why });
        }
        self.phase = Phase::Initialize;
        self.others = incarnation::Others::default();
        self.active = None;
        self.actions.push_back(Action::Moved { from, to: State::Initialize, why });
    }
}

#[cfg(test)]
mod explored;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
