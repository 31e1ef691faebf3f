//! The pre-vote: a takeover needs more than one master's view (spec/vrrp.md, The pre-vote).
//!
//! VRRP's timers still decide when a Backup wants to claim. The rules here decide whether it may, and which of two
//! holders stays. A voter only has to send reports; no rule expects it to claim.

pub(super) mod peers;
mod report;
mod view;

pub use peers::Fallback;
pub use report::{Etcd, Holder, MOST_VOTERS, Mandate, Report, Seat};
pub use view::VoteView;

use super::{Action, Heard, Machine, Phase, Preempt, Reason, Rules, SILENT_INTERVALS};
use crate::health::Health;
use crate::health::stranding::RECONNECTS_WITHIN;
use crate::packet::{RESIGNING, Version};
use crate::time::Time;
use peers::{Peer, Peers};
use std::net::IpAddr;
use std::time::Duration;

/// A master that lost all peers at once is more likely cut off than the last one alive. It waits out a short outage.
const LONE_WAIT: Duration = Duration::from_secs(2);
/// A peer that has been silent for this many intervals was lost before the holder, not with it.
const LOST_EARLIER: u32 = 8;
/// An unhealthy holder without a majority resigns after this many intervals, and the time that etcd needs to reconnect.
const RESIGNS_AFTER: u32 = 30;

/// A voter's state.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Vote {
    pub(super) peers: Peers,
    /// The time of the next periodic report, and of the next report of any kind.
    pub(super) periodic: Time,
    pub(super) due: Time,
    /// The urgent parts of the last report: a change is sent at once.
    said: (Option<Holder>, bool),
    /// Consent to a claim counts as a mandate until this time, when the peers' backing has replaced it.
    pub(super) granted_until: Time,
    had_mandate: bool,
    /// From this time on, a Backup that finds no majority may claim alone.
    pub(super) lone_from: Option<Time>,
    /// The time of the first quorum read since `lone_from`, while the member keeps its leader.
    first_read: Option<Time>,
}

impl Vote {
    pub(super) fn new(rules: &Rules) -> Option<Self> {
        let past = Time::default();
        let peers = Peers::new(rules.seat?, rules);
        Some(Self {
            peers,
            periodic: past,
            due: past,
            said: (None, false),
            granted_until: past,
            had_mandate: false,
            lone_from: None,
            first_read: None,
        })
    }
}

/// The voters' answer to a claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Tally {
    /// A majority has no holder worth keeping.
    Consent,
    /// There is no such majority, and some master hears such a holder.
    Objection,
    /// Too few voters are heard.
    NoMajority,
}

/// The state of the other voters' etcd members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerQuorum {
    /// This master follows plain VRRP.
    Unknown,
    /// It hears no majority.
    Unheard,
    /// It hears a majority, and no member of theirs has a leader.
    Lost,
    /// A peer's member has a leader, but none answers quorum reads in time.
    Slow,
    /// A peer's member answers quorum reads.
    Present,
}

impl Machine {
    /// Starts a new table of peers if the rules have changed their meaning. A holder keeps its mandate, because its
    /// peers go on backing it under its former rank until they get its next report.
    pub(super) fn take_seat(&mut self, now: Time) {
        if let Some(vote) = self.vote.as_mut().filter(|vote| vote.peers.fits(&self.rules)) {
            vote.peers.had_majority |= self.rules.sealed;
            return;
        }
        let mandate = if self.advert_due().is_some() { self.mandate(now) } else { Mandate::Never };
        // A master that has lost its majority must not pass for the first one of a new cluster.
        let is_cut_off = |peers: &Peers| peers.had_majority && !peers.is_majority(peers.fresh(now).count());
        // A failing holder with a majority would take its empty table for a reason to resign.
        let had_majority = self.vote.as_ref().is_some_and(|vote| is_cut_off(&vote.peers))
            || (self.rules.sealed && self.advert_due().is_none());
        self.vote = Vote::new(&self.rules).map(|new| Vote {
            had_mandate: mandate > Mandate::Never,
            granted_until: if mandate == Mandate::Current {
                now.after(new.peers.lifetime())
            } else {
                new.granted_until
            },
            ..new
        });
        self.vote.iter_mut().for_each(|vote| vote.peers.had_majority = had_majority);
    }

    /// Returns whether this holder has to resign. It would answer clients' ARP beside the majority's holder, and cannot
    /// serve them. It waits first, because a resignation resets connections that would outlive a short outage.
    pub(super) fn is_cut_off_and_failing(&self, now: Time) -> bool {
        let Some(Vote { peers, .. }) = &self.vote else { return false };
        let patience = RECONNECTS_WITHIN + peers.interval.span() * RESIGNS_AFTER;
        self.health == Health::Unhealthy
            && !matches!(self.etcd, Etcd::Quorum { .. } | Etcd::Slow { .. })
            && peers.fallback(now).is_none()
            && !peers.is_majority(peers.within(patience, now).count())
    }

    /// Decides whether a Backup whose down timer has ended may claim now.
    pub(super) fn may_claim(&mut self, now: Time) -> bool {
        let Some(tally) = self.vote.as_ref().map(|vote| self.tally(&vote.peers, now)) else { return true };
        let Some(Vote { peers, granted_until, lone_from, .. }) = &mut self.vote else { return true };
        let recently = peers.interval.span() * LOST_EARLIER;
        let lacks_etcd = self.etcd == Etcd::Unwatched;
        match tally {
            _ if peers.is_plain(now) => true,
            Tally::Consent => {
                *granted_until = now.after(peers.lifetime());
                true
            }
            Tally::Objection => {
                *lone_from = Some(now.after(LONE_WAIT));
                false
            }
            Tally::NoMajority if peers.fallback(now).is_some() => true,
            // No vote was possible even before the silence, as beside a stopped master. Only etcd could tell the
            // holder's death from this master's own isolation.
            Tally::NoMajority if lacks_etcd && lone_from.is_none() && peers.was_bare_majority(recently, now) => true,
            Tally::NoMajority => {
                // If it did not hear the other Backups before, the holder's loss alone explains the silence.
                let recent = peers.within(recently, now).count();
                let wait = if peers.is_majority(recent.saturating_sub(1)) { LONE_WAIT } else { Duration::ZERO };
                // The first refusal lets the driver search for a holder: see `would_claim_alone`.
                let from = lone_from.replace(lone_from.unwrap_or(now.after(wait)));
                from.is_some_and(|from| self.serves_alone(from, now))
            }
        }
    }

    /// Returns whether its next claim would lack a majority. The driver first looks for a holder by ARP.
    pub fn would_claim_alone(&self, now: Time) -> bool {
        let Some(Vote { peers, lone_from: Some(from), .. }) = &self.vote else { return false };
        peers.fallback(now).is_none() && self.tally(peers, now) == Tally::NoMajority && self.serves_alone(*from, now)
    }

    fn tally(&self, peers: &Peers, now: Time) -> Tally {
        let is_relieved = |holder: &Holder| self.health == Health::Healthy && self.rules.is_unhealthy(holder.priority);
        let consents = |peer: &&Peer| peers.hearsay(peer, now).is_none_or(|holder| is_relieved(&holder));
        let has_consent = peers.is_majority(peers.connected(now).filter(consents).count());
        let is_preempted = |holder: &Holder| {
            self.rules.preempt != Preempt::Never
                && holder.priority < self.priority()
                && (has_consent || holder.mandate < Mandate::Current)
                && peers.connected(now).any(|peer| peer.report.seat.rank == holder.rank)
        };
        if peers.holders(now).any(|(holder, _)| !is_relieved(&holder) && !is_preempted(&holder)) {
            Tally::Objection
        } else if has_consent {
            Tally::Consent
        } else if peers.fresh(now).all(|peer| consents(&peer)) {
            Tally::NoMajority
        } else {
            Tally::Objection
        }
    }

    /// Records the state of this master's etcd member.
    pub(super) fn record_etcd(&mut self, etcd: Etcd) {
        self.etcd = etcd;
        let Some(Vote { lone_from: Some(from), first_read, .. }) = &mut self.vote else { return };
        first_read.take_if(|at| at < from || !matches!(etcd, Etcd::Quorum { .. } | Etcd::Slow { .. }));
        if let Etcd::Quorum { since, last } = etcd
            && last >= *from
        {
            first_read.get_or_insert(since.max(last));
        }
    }

    /// Returns whether a master without a majority has shown, since `from`, that it can serve clients.
    fn serves_alone(&self, from: Time, now: Time) -> bool {
        match self.etcd {
            Etcd::Unwatched => now >= from && self.health == Health::Healthy,
            // If the quorum has just come back, so has the network, and the holder is about to be heard.
            Etcd::Quorum { since, last } => {
                let interval = self.rules.interval.span();
                // A slow read between two that pass does not restart the wait, or a busy member might never claim.
                let first_read = self.vote.as_ref().and_then(|vote| vote.first_read).filter(|at| *at >= from);
                let since = first_read.map_or(since, |at| at.min(since));
                last.after(interval) >= from && now.since(since) >= interval * SILENT_INTERVALS
            }
            // A cut-off member would have lost its leader by then.
            Etcd::Slow { since } => now.since(since.max(from)) >= LONE_WAIT && self.health == Health::Healthy,
            Etcd::Unknown | Etcd::NoLeader { .. } => false,
        }
    }

    /// Returns whether this master has reached neither a majority nor etcd's quorum since it started. It may be the
    /// first of a new cluster, so it claims. It may be cut off from a working holder, so it does not announce.
    pub(super) fn started_cut_off(&self, now: Time) -> bool {
        let is_alone = self.vote.as_ref().is_some_and(|vote| vote.peers.fallback(now) == Some(Fallback::NoMajorityYet));
        is_alone && !matches!(self.etcd, Etcd::Unwatched | Etcd::Quorum { .. }) && self.mandate(now) == Mandate::Never
    }

    /// Forgets refused claims, because a holder is heard or this master has become one.
    pub(super) fn end_candidacy(&mut self) {
        if let Some(vote) = &mut self.vote {
            vote.lone_from = None;
        }
    }

    /// Returns the mandate of this Active. Without a pre-vote, it needs none.
    pub(super) fn mandate(&self, now: Time) -> Mandate {
        match &self.vote {
            Some(vote) if now >= vote.granted_until && !vote.peers.back_us(now) => {
                if vote.had_mandate {
                    Mandate::Lapsed
                } else {
                    Mandate::Never
                }
            }
            _ => Mandate::Current,
        }
    }

    /// Returns whether the sender of `heard` beats this Active by its mandate; none where priorities decide.
    pub(super) fn is_outvoted_by(&self, heard: Heard, now: Time) -> Option<bool> {
        let peers = &self.vote.as_ref()?.peers;
        let rival = peers.fresh(now).find(|peer| peer.sends_from(heard.source))?;
        let both_vote = !peers.is_plain(now) && !rival.report.is_plain;
        let same_health = self.rules.is_unhealthy(heard.priority) == (self.health == Health::Unhealthy);
        let (theirs, ours) = (rival.report.holding()?.mandate, self.mandate(now));
        (both_vote && same_health && theirs != ours).then_some(theirs > ours)
    }

    /// Handles a peer's report that passed every check.
    pub(super) fn handle_report(&mut self, report: Report, now: Time) {
        self.demote_if_late(now);
        if self.phase == Phase::Initialize || self.meet_incarnation(&report, now) || report.seat == Seat::NONE {
            return;
        }
        let Some(Vote { peers, .. }) = &mut self.vote else { return };
        peers.record_report(report, now);
        if self.hears_successor() {
            return;
        }
        // VRRPv2 discards an advertisement with another interval (RFC 3768 §7.1).
        let advert =
            report.advert.filter(|_| self.rules.version == Version::V3 || report.interval == self.rules.interval);
        if let Some((priority, source)) = advert.zip(report.sources.of(self.rules.lead)) {
            self.obey(Heard { source, priority, interval: report.interval }, now);
        }
        if matches!(self.phase, Phase::Active { .. }) && self.has_unheard_successor(now) {
            self.let_go(Reason::Outvoted);
            self.watch(Reason::Outvoted, now, self.rules.interval);
        }
    }

    /// Returns whether a peer hears a holder with a mandate that beats this Active, which does not hear it.
    fn has_unheard_successor(&self, now: Time) -> bool {
        let Some(Vote { peers, .. }) = self.vote.as_ref().filter(|vote| !vote.peers.is_plain(now)) else {
            return false;
        };
        let own = (self.health == Health::Healthy, self.mandate(now));
        // A peer that follows plain VRRP may know this master by another rank.
        let mut others =
            peers.fresh(now).filter(|peer| !peer.report.is_plain).filter_map(|peer| peers.hearsay(peer, now));
        others.any(|holder| holder.mandate == Mandate::Current && self.standing(&holder) > own)
    }

    /// Returns what ranks holders ahead of their priority: health, then a mandate.
    fn standing(&self, holder: &Holder) -> (bool, Mandate) {
        (!self.rules.is_unhealthy(holder.priority), holder.mandate)
    }

    /// Returns the source of the best holder that this Backup or a peer hears.
    pub(super) fn known_holder(&self, now: Time) -> Option<IpAddr> {
        let peers = &self.vote.as_ref()?.peers;
        let holder = self.compose(now)?.backs.or_else(|| peers.fresh(now).find_map(|peer| peers.hearsay(peer, now)))?;
        peers.table[usize::from(holder.rank)]?.report.sources.of(self.rules.lead)
    }

    /// Returns whether some peer has never reported, as keepalived never does.
    pub fn has_unknown_voter(&self) -> bool {
        self.vote.as_ref().is_some_and(|vote| vote.peers.table.iter().flatten().count() + 1 < vote.peers.table.len())
    }

    /// Returns what the other voters say of etcd.
    pub fn peer_quorum(&self, now: Time) -> PeerQuorum {
        match self.vote.as_ref().map(|vote| &vote.peers) {
            Some(peers) if peers.fresh(now).any(|peer| peer.report.has_quorum) => PeerQuorum::Present,
            Some(peers) if peers.fresh(now).any(|peer| peer.report.is_slow) => PeerQuorum::Slow,
            Some(peers) if peers.is_majority(peers.fresh(now).count()) => PeerQuorum::Lost,
            Some(peers) if peers.fallback(now).is_none() => PeerQuorum::Unheard,
            _ => PeerQuorum::Unknown,
        }
    }

    /// Returns a report that counts towards no majority.
    pub(super) fn abstention(&self, seat: Seat) -> Report {
        Report {
            seat,
            interval: self.rules.interval,
            sources: self.sources,
            backs: None,
            advert: None,
            hears: 0,
            is_plain: false,
            has_quorum: false,
            is_slow: false,
            misses_adverts: false,
            incarnation: self.rules.incarnation,
        }
    }

    /// Returns this Active as reports name it.
    pub(super) fn as_holder(&self, seat: Seat, now: Time) -> Holder {
        Holder { rank: seat.rank, priority: self.priority(), mandate: self.mandate(now) }
    }

    /// Returns this master's report, without a copy of an advertisement.
    pub(super) fn compose(&self, now: Time) -> Option<Report> {
        let peers = &self.vote.as_ref()?.peers;
        if self.hears_successor() {
            return Some(self.abstention(peers.seat));
        }
        let backs = if matches!(self.phase, Phase::Active { .. }) {
            Some(self.as_holder(peers.seat, now))
        } else {
            peers.holders(now).map(|(holder, _)| holder).max_by_key(|holder| (self.standing(holder), holder.priority))
        };
        Some(Report {
            backs,
            hears: peers.steady(now).map(|peer| 1 << peer.report.seat.rank).sum(),
            is_plain: peers.is_plain(now),
            has_quorum: matches!(self.etcd, Etcd::Quorum { .. }),
            is_slow: matches!(self.etcd, Etcd::Slow { .. }),
            misses_adverts: backs.is_some() && peers.misses_adverts(),
            ..self.abstention(peers.seat)
        })
    }

    /// Returns when a Backup has to report. An Active reports with each advertisement.
    pub fn report_due(&self) -> Option<Time> {
        self.vote.as_ref().filter(|_| matches!(self.phase, Phase::Backup { .. })).map(|vote| vote.due)
    }

    /// Sends the report that is due.
    pub(super) fn send_report(&mut self, now: Time) {
        let Some((report, vote)) = self.compose(now).zip(self.vote.as_mut()) else { return };
        if vote.periodic <= now {
            vote.periodic = now.after(report.interval.span());
        }
        vote.said = (report.backs, report.has_quorum);
        // The successor is not among its peers, and answers only while it hears this master.
        let action = if self.hears_successor() { Action::Proclaim(report) } else { Action::SendReport(report) };
        self.actions.push_back(action);
    }

    /// Ends an event whose actions begin at index `first`: copies its advertisement, and sets the report's timer.
    pub(super) fn schedule_report(&mut self, first: usize, now: Time) {
        let advert = self.actions.iter().skip(first).rev().find_map(|action| match action {
            Action::SendAdvert { priority } => Some(*priority),
            _ => None,
        });
        // An advertisement names no incarnation, and a holder of a later one would yield to it.
        if let Some(proclamation) = advert.and(self.advert_due()).and_then(|_| self.proclamation(now)) {
            self.actions.insert(first, proclamation);
        }
        let Some((report, vote)) = self.compose(now).zip(self.vote.as_mut()) else { return };
        vote.had_mandate = report.holding().is_some_and(|own| own.mandate > Mandate::Never);
        if let Some(priority) = advert {
            // Rivals must know before they compare priorities.
            if report.holding().is_some_and(|own| own.mandate < Mandate::Current) {
                self.actions.insert(first, Action::SendReport(report));
            }
            let advert = (report.holding().is_some() || priority == RESIGNING).then_some(priority);
            self.actions.push_back(Action::SendReport(Report { advert, ..report }));
            vote.said = (report.backs, report.has_quorum);
        }
        let next = vote.peers.holders(now).map(|(_, lapses)| lapses).fold(vote.periodic, Time::min);
        vote.due = if vote.said == (report.backs, report.has_quorum) { next } else { now };
    }
}
