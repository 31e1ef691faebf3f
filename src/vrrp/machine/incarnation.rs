//! Two etcd clusters under one VIP, as when a recovery gave up masters that return (spec/vrrp.md, Incarnations).
//!
//! The earlier one yields, whatever its majority and priorities. Reports can be forged, so nothing here outlasts them.

use super::answers::Answers;
use super::{Action, MOST_VOTERS, Machine, Phase, Reason, Report, SILENT_INTERVALS, Seat, Sources, Wait};
use crate::packet::Family;
use crate::time::Time;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The etcd cluster that a master's data belongs to, and the latest manifest that names it as the current one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Incarnation {
    /// A hash of the manifest's `clusterId`.
    pub cluster: u64,
    /// The etcd cluster id.
    pub etcd: u64,
    /// That manifest's `issuedAt`, in microseconds since 1970.
    pub issued_at_us: i64,
    /// Its generation.
    pub generation: u64,
}

impl Incarnation {
    /// Returns whether this is a later incarnation of the same cluster as `other`.
    pub fn succeeds(&self, other: &Self) -> bool {
        self.cluster == other.cluster
            && self.etcd != other.etcd
            && (self.issued_at_us, self.generation) > (other.issued_at_us, other.generation)
    }
}

/// The masters of other incarnations that are heard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Others {
    /// Until this time, a later incarnation counts as heard.
    successor: Option<Time>,
    /// The masters of earlier ones, each with the time until which its advertisements are ignored.
    predecessors: Vec<(Sources, Time)>,
    answers: Answers,
}

impl Others {
    /// Forgets those that have fallen silent.
    pub(super) fn expire(&mut self, now: Time) {
        self.successor.take_if(|until| *until <= now);
        self.predecessors.retain(|(_, until)| now < *until);
    }
}

impl Machine {
    /// Returns whether it hears a later incarnation. It then neither holds the addresses nor votes.
    pub fn hears_successor(&self) -> bool {
        self.others.successor.is_some()
    }

    /// Returns until when `report` supersedes this master, if it is of a later incarnation.
    pub fn superseded_until(&self, report: &Report, now: Time) -> Option<Time> {
        // By its own interval, which a forger cannot stretch. A slower successor answers each of its reports.
        let until = now.after(self.rules.interval.span() * SILENT_INTERVALS);
        report.incarnation?.succeeds(&self.rules.incarnation?).then_some(until)
    }

    /// Returns whether `source` is a master of an earlier incarnation.
    pub fn is_predecessor(&self, source: IpAddr) -> bool {
        self.others.predecessors.iter().any(|(sources, _)| sources.of(Family::of(source)) == Some(source))
    }

    /// Acts on the incarnation in `report`, and returns whether it is an earlier or a later one.
    pub(super) fn meet_incarnation(&mut self, report: &Report, now: Time) -> bool {
        let known = self.others.predecessors.iter().position(|(sources, _)| *sources == report.sources);
        let is_new = known.map(|at| self.others.predecessors.remove(at)).is_none();
        if let Some(until) = self.superseded_until(report, now) {
            self.stand_down(until, now);
            if let Some(holder) = report.holding().and(report.sources.of(self.rules.lead)) {
                self.active = Some(holder);
            }
            return true;
        }
        if !self.rules.incarnation.zip(report.incarnation).is_some_and(|(own, theirs)| own.succeeds(&theirs)) {
            return false;
        }
        let until = now.after(report.interval.span() * SILENT_INTERVALS);
        self.others.predecessors.truncate(usize::from(MOST_VOTERS) - 1);
        self.others.predecessors.insert(0, (report.sources, until));
        if self.others.answers.take(self.rules.interval, now) {
            self.actions.extend(self.proclamation(now));
        }
        // One that has just let go may have won neighbours before.
        if is_new || report.holding().is_some() {
            self.announce_soon(now);
        }
        true
    }

    /// Gives up the addresses and the vote. It does not resign, because that would make a Backup claim them.
    pub(super) fn stand_down(&mut self, until: Time, now: Time) {
        match self.phase {
            Phase::Initialize => return,
            Phase::Backup { .. } => {}
            Phase::Active { .. } => {
                self.let_go(Reason::Superseded);
                self.watch(Reason::Superseded, now, self.rules.interval);
            }
        }
        let until = *self.others.successor.insert(self.others.successor.map_or(until, |before| before.max(until)));
        self.end_candidacy();
        // It follows no holder until then, so it listens for one interval more.
        self.rearm(until.since(now) + self.rules.interval.span() + self.skew(self.rules.interval), Wait::Silence, now);
    }

    /// Returns the action that tells its incarnation to all that hear its advertisements; none if it has none.
    pub(super) fn proclamation(&self, now: Time) -> Option<Action> {
        self.rules.incarnation?;
        let report = self.compose(now).unwrap_or_else(|| {
            let backs = self.advert_due().map(|_| self.as_holder(Seat::NONE, now));
            Report { backs, ..self.abstention(Seat::NONE) }
        });
        Some(Action::Proclaim(report))
    }
}
