//! The reporter's record of one virtual router.

use super::RouterReport;
use super::tally::Tally;
use crate::config::Router;
use crate::counters::Counters;
use crate::machine::{Reason, State};
use crate::state::{RECENT_KEPT, RouterState, Transition};
use quorate_base::ident::Vrid;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

/// Its story so far.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) vrid: Vrid,
    pub(super) link: String,
    addresses: Vec<IpAddr>,
    report: RouterReport,
    since: jiff::Timestamp,
    why: Option<Reason>,
    transitions: u64,
    recent: VecDeque<Transition>,
    tally: Tally,
    counters: Arc<Counters>,
}

impl Record {
    /// Returns the record of a router that was not reported yet.
    pub(super) fn new(router: &Router, counters: Arc<Counters>, now: jiff::Timestamp) -> Self {
        Self {
            vrid: router.vrid,
            link: router.link.clone(),
            addresses: router.addresses.clone(),
            report: RouterReport { state: State::Initialize, priority: router.priority, active: None, obstacle: None },
            since: now,
            why: None,
            transitions: 0,
            recent: VecDeque::new(),
            tally: Tally::default(),
            counters,
        }
    }

    /// Returns the same story under a later configuration.
    pub(super) fn reconfigured(self, router: &Router, counters: Arc<Counters>) -> Self {
        Self { addresses: router.addresses.clone(), counters, ..self }
    }

    /// Returns whether it is of this router.
    pub(super) fn is_of(&self, router: &Router) -> bool {
        self.vrid == router.vrid && self.link == router.link
    }

    /// The router changed its state.
    pub(super) fn moved(&mut self, transition: Transition, now: Instant) {
        self.tally.count(now);
        (self.since, self.why) = (transition.at, Some(transition.why));
        self.transitions += 1;
        self.recent.push_back(transition);
        if self.recent.len() > RECENT_KEPT {
            self.recent.pop_front();
        }
    }

    /// Takes the router's present state. If the note of the transition to it was lost, the reason is unknown.
    pub(super) fn reported(&mut self, report: RouterReport, now: jiff::Timestamp) {
        let recorded = self.recent.back().map_or(State::Initialize, |transition| transition.to);
        if report.state != self.report.state && report.state != recorded {
            (self.since, self.why) = (now, None);
            self.transitions += 1;
        }
        self.report = report;
    }

    /// Returns it as it stands in the state document.
    pub(super) fn state(&self, now: Instant) -> RouterState {
        RouterState {
            vrid: self.vrid,
            link: self.link.clone(),
            state: self.report.state,
            since: self.since,
            why: self.why,
            obstacle: self.report.obstacle,
            priority: self.report.priority,
            active: self.report.active,
            transitions: self.transitions,
            recent: self.recent.iter().cloned().collect(),
            lately: Some(self.tally.lately(now)),
            addresses: self.addresses.clone(),
            counters: self.counters.read(),
        }
    }
}
