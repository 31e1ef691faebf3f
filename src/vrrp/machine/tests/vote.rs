//! The pre-vote, with peers that only send what a test makes them send.

use crate::config::{Fence, Router};
use crate::health::Health;
use crate::machine::{Action, Etcd, Event, Fallback, Holder, Machine, Mandate, Report, Seat, Sources, State};
use crate::time::{Interval, Time};
use std::net::Ipv4Addr;
use std::time::Duration;

/// The first of three masters.
struct Voter {
    machine: Machine,
    now: Time,
}

fn sources(rank: u8) -> Sources {
    Sources { v4: Some(Ipv4Addr::new(10, 0, 0, rank + 1)), v6: None }
}

/// Returns the report of a peer that hears all others, and backs the holder of rank `backs`.
fn report(rank: u8, backs: Option<u8>) -> Report {
    Report {
        seat: Seat { rank, voters: 3 },
        interval: Interval::SECOND,
        sources: sources(rank),
        backs: backs.map(|rank| Holder { rank, priority: 254 - rank, mandate: Mandate::Current }),
        advert: (backs == Some(rank)).then_some(254 - rank),
        hears: 0b111 & !(1 << rank),
        is_plain: false,
        has_quorum: false,
        is_slow: false,
        misses_adverts: false,
    }
}

impl Voter {
    fn started(health: Health) -> Self {
        let router = serde_json::json!({
            "vrid": 51, "link": "eth0", "priority": 254, "unhealthyPriority": 238, "healthyFrom": 252,
            "advertIntervalCs": 100, "preempt": "never", "transport": "multicast", "addresses": ["10.0.0.100"]
        });
        let mut machine = Machine::new(serde_json::from_value::<Router>(router).unwrap().rules(Fence::Lease));
        let now = Time::from_nanos(1 << 40);
        for event in [Event::Health(health), Event::Etcd(Etcd::Unknown), Event::Link(sources(0))] {
            machine.handle(event, now);
        }
        Self { machine, now }
    }

    fn backup() -> Self {
        let mut voter = Self::started(Health::Healthy);
        voter.hears(5, &[report(1, Some(1)), report(2, Some(1))]);
        voter
    }

    /// Gets `reports` at the start of each of so many seconds, and returns its actions.
    fn hears(&mut self, seconds: u8, reports: &[Report]) -> Vec<Action> {
        for _ in 0..seconds {
            reports.iter().for_each(|report| self.machine.handle(Event::Report(*report), self.now));
            let end = self.now.after(Duration::from_secs(1));
            while let Some(due) = self.machine.next_timeout().filter(|due| *due < end) {
                self.machine.handle(Event::Timeout, due.max(self.now));
            }
            self.now = end;
        }
        std::iter::from_fn(|| self.machine.poll_action()).collect()
    }
}

#[test]
fn a_voter_that_never_claims_decides_between_two_servers() {
    for (backs, state) in [(Some(1), State::Backup), (None, State::Active)] {
        let mut voter = Voter::backup();
        voter.hears(3, &[report(2, backs)]);
        assert_eq!(voter.machine.state(), state);
    }
}

#[test]
fn beside_a_master_that_never_reports_a_takeover_is_not_delayed() {
    let mut voter = Voter::started(Health::Healthy);
    voter.hears(5, &[Report { hears: 0b001, ..report(1, Some(1)) }]);
    voter.hears(3, &[]);
    assert_eq!(voter.machine.state(), State::Active);
}

#[test]
fn a_peer_that_has_reported_once_stays_known_after_its_death() {
    let mut voter = Voter::started(Health::Healthy);
    voter.hears(5, &[report(1, Some(1))]);
    assert!(voter.machine.has_unknown_voter());
    voter.hears(1, &[report(2, Some(1))]);
    voter.hears(20, &[]);
    assert!(!voter.machine.has_unknown_voter());
}

#[test]
fn a_lone_master_claims_with_a_slow_etcd_member_but_not_with_a_leaderless_one() {
    let since = Time::default();
    for (etcd, state) in [(Etcd::Slow { since }, State::Active), (Etcd::NoLeader { since }, State::Backup)] {
        let mut voter = Voter::backup();
        voter.machine.handle(Event::Etcd(etcd), voter.now);
        voter.hears(20, &[]);
        assert_eq!(voter.machine.state(), state);
    }
}

#[test]
fn an_outvoted_holder_resigns_instead_of_repeating_its_priority() {
    let mut voter = Voter::started(Health::Healthy);
    voter.hears(5, &[]);
    let did = voter.hears(1, &[report(1, Some(1))]);
    assert!(did.contains(&Action::SendAdvert { priority: 0 }) && !did.contains(&Action::SendAdvert { priority: 254 }));
}

#[test]
fn an_unhealthy_holder_that_a_majority_backs_does_not_stand_down() {
    let mut voter = Voter::started(Health::Healthy);
    voter.hears(5, &[]);
    voter.machine.handle(Event::Health(Health::Unhealthy), voter.now);
    voter.hears(60, &[report(2, Some(0))]);
    assert_eq!(voter.machine.state(), State::Active);
}

#[test]
fn the_copy_of_an_advertisement_counts_while_manifests_differ() {
    let mut voter = Voter::backup();
    voter.hears(20, &[Report { seat: Seat { rank: 1, voters: 5 }, ..report(1, Some(1)) }]);
    assert_eq!(voter.machine.state(), State::Backup);
}

#[test]
fn a_master_that_no_peer_hears_does_not_claim() {
    let mut voter = Voter::backup();
    voter.hears(20, &[Report { hears: 0, ..report(2, None) }]);
    assert_eq!(voter.machine.state(), State::Backup);
}

#[test]
fn a_peer_with_another_list_of_masters_leaves_plain_vrrp() {
    for seat in [Seat { rank: 2, voters: 5 }, Seat { rank: 0, voters: 3 }] {
        let mut voter = Voter::backup();
        voter.hears(3, &[Report { seat, ..report(2, Some(1)) }]);
        assert_eq!(voter.machine.vote_view(voter.now).unwrap().fallback, Some(Fallback::SettingsDiffer));
        assert_eq!(voter.machine.state(), State::Active);
    }
}

#[test]
fn a_master_that_starts_cut_off_announces_only_once_it_is_backed() {
    let mut voter = Voter::started(Health::Unhealthy);
    let did = voter.hears(20, &[]);
    assert!(did.contains(&Action::InstallVip) && !did.contains(&Action::Announce));
    assert!(voter.hears(1, &[report(2, Some(0))]).contains(&Action::Announce));
}
