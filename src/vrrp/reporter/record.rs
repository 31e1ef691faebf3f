//! The reporter's record of one virtual router.

use super::RouterReport;
use super::tally::Tally;
use crate::config::Router;
use crate::counters::Counters;
use crate::machine::{Reason, State, VoteView};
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
    pub(super) report: RouterReport,
    pub(super) vote: Option<VoteView>,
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
            report: RouterReport {
                state: State::Initialize,
                priority: router.priority,
                active: None,
                obstacle: None,
                transitions: 0,
                is_stranded: false,
                hears_successor: false,
            },
            vote: None,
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

    /// Takes the router's present state. Transitions whose notes were lost are counted, without a reason.
    pub(super) fn reported(&mut self, report: RouterReport, at: jiff::Timestamp, now: Instant) {
        while self.transitions < report.transitions {
            self.tally.count(now);
            (self.since, self.why) = (at, None);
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
            vote: self.vote.clone(),
            etcd_stranded: self.report.is_stranded,
            hears_successor: self.report.hears_successor,
        }
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "a moment to count from")]
mod tests {
    use super::*;

    #[test]
    fn transitions_whose_notes_were_lost_are_counted_even_if_the_state_is_the_same_again() {
        let router = serde_json::json!({
            "vrid": 51, "link": "eth0", "priority": 254, "unhealthyPriority": 238, "healthyFrom": 252,
            "advertIntervalCs": 10, "preempt": "never", "transport": "multicast", "addresses": ["10.77.0.100"]
        });
        let (at, now) = (jiff::Timestamp::UNIX_EPOCH, Instant::now());
        let mut record = Record::new(&serde_json::from_value(router).unwrap(), Arc::default(), at);
        record.moved(Transition { at, from: State::Initialize, to: State::Backup, why: Reason::Started }, now);
        for (transitions, why) in [(1, Some(Reason::Started)), (3, None), (3, None)] {
            record.reported(RouterReport { state: State::Backup, transitions, ..record.report }, at, now);
            let state = record.state(now);
            assert_eq!((state.transitions, state.why), (transitions, why));
            assert_eq!(state.lately.map(|lately| u64::from(lately.transitions)), Some(transitions));
        }
    }
}
