//! The pre-vote, with peers that only send what a test makes them send.

use crate::config::{Fence, Router};
use crate::health::Health;
use crate::machine::{
    Action, AddressesChanged, Etcd, Event, Fallback, Heard, Holder, Machine, Mandate, Report, Rules, Seat, Sources,
    State,
};
use crate::time::{Interval, Time};
use std::net::Ipv4Addr;
use std::time::Duration;

/// The first of three masters.
pub(super) struct Voter {
    pub(super) machine: Machine,
    pub(super) now: Time,
}

pub(super) fn sources(rank: u8) -> Sources {
    Sources { v4: Some(Ipv4Addr::new(10, 0, 0, rank + 1)), v6: None }
}

pub(super) fn rules(rank: u8, voters: u8) -> Rules {
    let router = serde_json::json!({
        "vrid": 51, "link": "eth0", "priority": 254 - rank, "unhealthyPriority": 238 - rank, "healthyFrom": 255 - voters,
        "advertIntervalCs": 100, "preempt": "never", "transport": "multicast", "addresses": ["10.0.0.100"]
    });
    serde_json::from_value::<Router>(router).unwrap().rules(Fence::Lease)
}

/// Returns the report of a peer that hears all others, and backs the holder of rank `backs`.
pub(super) fn report(rank: u8, backs: Option<u8>) -> Report {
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
        incarnation: None,
    }
}

impl Voter {
    pub(super) fn started(health: Health) -> Self {
        Self::started_with(rules(0, 3), health)
    }

    pub(super) fn started_with(rules: Rules, health: Health) -> Self {
        let mut machine = Machine::new(rules);
        let now = Time::from_nanos(1 << 40);
        for event in [Event::Health(health), Event::Etcd(Etcd::Unknown), Event::Link(sources(0))] {
            machine.handle(event, now);
        }
        Self { machine, now }
    }

    pub(super) fn backup() -> Self {
        let mut voter = Self::started(Health::Healthy);
        voter.hears(5, &[report(1, Some(1)), report(2, Some(1))]);
        voter
    }

    /// Returns a holder that the third master backs.
    pub(super) fn holder() -> Self {
        let mut voter = Self::started(Health::Healthy);
        voter.hears(5, &[]);
        voter.hears(5, &[report(2, Some(0))]);
        voter
    }

    pub(super) fn handle(&mut self, event: Event) {
        self.machine.handle(event, self.now);
    }

    /// Gets `reports` at the start of each of so many seconds, and returns its actions.
    pub(super) fn hears(&mut self, seconds: u8, reports: &[Report]) -> Vec<Action> {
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
    voter.handle(Event::Etcd(Etcd::Unwatched));
    voter.hears(5, &[Report { hears: 0b001, ..report(1, Some(1)) }]);
    voter.hears(3, &[]);
    assert_eq!(voter.machine.state(), State::Active);
}

#[test]
fn beside_a_stopped_master_a_backup_claims_only_after_a_new_quorum_read() {
    let mut voter = Voter::backup();
    let since = voter.now;
    voter.hears(10, &[Report { hears: 0b001, ..report(1, Some(1)) }]);
    voter.handle(Event::Etcd(Etcd::Quorum { since, last: voter.now }));
    voter.hears(20, &[]);
    assert_eq!(voter.machine.state(), State::Backup, "it may be cut off");
    voter.handle(Event::Etcd(Etcd::Quorum { since, last: voter.now }));
    voter.hears(1, &[]);
    assert_eq!(voter.machine.state(), State::Active);
}

#[test]
fn slow_reads_between_quorum_reads_do_not_keep_a_lone_backup_from_claiming() {
    for (keeps_leader, state) in [(true, State::Active), (false, State::Backup)] {
        let mut voter = Voter::backup();
        voter.hears(10, &[Report { hears: 0b001, ..report(1, Some(1)) }]);
        for _ in 0..5 {
            voter.handle(Event::Etcd(Etcd::Quorum { since: voter.now, last: voter.now }));
            voter.hears(1, &[]);
            let since = voter.now;
            voter.handle(Event::Etcd(if keeps_leader { Etcd::Slow { since } } else { Etcd::NoLeader { since } }));
            voter.hears(1, &[]);
        }
        assert_eq!(voter.machine.state(), state);
    }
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

#[test]
fn a_failing_holder_resigns_without_a_majority_and_claims_again_with_one() {
    let since = Time::default();
    for (health, etcd, resigns) in [
        (Health::Unhealthy, Etcd::NoLeader { since }, true),
        (Health::Unhealthy, Etcd::Unwatched, true),
        (Health::Unhealthy, Etcd::Quorum { since, last: since }, false),
        (Health::Healthy, Etcd::Unwatched, false),
    ] {
        let mut voter = Voter::holder();
        [Event::Health(health), Event::Etcd(etcd)].into_iter().for_each(|event| voter.handle(event));
        voter.hears(30, &[]);
        assert_eq!(voter.machine.state(), State::Active, "a short outage resets no client");
        assert_eq!(voter.hears(60, &[]).contains(&Action::SendAdvert { priority: 0 }), resigns, "{health:?} {etcd:?}");
        assert_eq!(voter.machine.state() == State::Backup, resigns);
        // An arbiter sends only reports.
        voter.hears(5, &[report(2, None)]);
        assert_eq!(voter.machine.state(), State::Active);
    }
}

#[test]
fn a_new_rank_does_not_let_a_cut_off_master_hold_the_vip() {
    for seconds in [10, 60] {
        let mut voter = Voter::holder();
        let no_leader = Event::Etcd(Etcd::NoLeader { since: Time::default() });
        [Event::Health(Health::Unhealthy), no_leader].into_iter().for_each(|event| voter.handle(event));
        voter.hears(seconds, &[]);
        voter.handle(Event::Reconfigured(rules(2, 3), AddressesChanged::No));
        voter.hears(60, &[]);
        assert_eq!(voter.machine.state(), State::Backup, "a reload after {seconds} s");
    }
}

#[test]
fn an_advertisement_ahead_of_a_peers_first_report_does_not_end_the_pre_vote() {
    let mut voter = Voter::started(Health::Healthy);
    let heard = Heard { source: [10, 0, 0, 2].into(), priority: 253, interval: Interval::SECOND };
    for expected in [Fallback::NoMajorityYet, Fallback::NoMajorityYet, Fallback::NoReports] {
        voter.handle(Event::Heard(heard));
        assert_eq!(voter.machine.vote_view(voter.now).unwrap().fallback, Some(expected));
    }
}

#[test]
fn a_holder_does_not_yield_to_its_own_former_rank() {
    for (lag, is_plain) in [(2, false), (20, true)] {
        let mut voter = Voter::holder();
        voter.handle(Event::Reconfigured(rules(1, 3), AddressesChanged::No));
        let did = voter.hears(lag, &[Report { is_plain, ..report(2, Some(0)) }]);
        assert!(!did.iter().any(|action| matches!(action, Action::RemoveVip { .. })), "{did:?}");
    }
}

#[test]
fn a_peer_with_a_new_rank_is_forgotten_under_its_former_one() {
    let mut voter = Voter::started(Health::Healthy);
    voter.hears(5, &[report(1, Some(1))]);
    voter.hears(1, &[Report { sources: sources(1), ..report(2, Some(2)) }]);
    // Only its advertisements arrive.
    for _ in 0..5 {
        voter.handle(Event::Heard(Heard {
            source: sources(1).v4.unwrap().into(),
            priority: 252,
            interval: Interval::SECOND,
        }));
        voter.hears(1, &[]);
    }
    assert_eq!(voter.machine.vote_view(voter.now).unwrap().holders, [2].into());
}

#[test]
fn a_backup_in_a_minority_of_five_does_not_relieve_its_holder() {
    let of_five = |rank, hears| Report { seat: Seat { rank, voters: 5 }, hears, ..report(rank, Some(1)) };
    let mut voter = Voter::started(Health::Healthy);
    voter.handle(Event::Reconfigured(rules(0, 5), AddressesChanged::No));
    voter.hears(5, &[1, 2, 3, 4].map(|rank| of_five(rank, 0b11111 & !(1 << rank))));
    voter.hears(15, &[of_five(1, 0b1)]);
    let backs = Some(Holder { rank: 1, priority: 237, mandate: Mandate::Lapsed });
    voter.hears(10, &[Report { backs, advert: Some(237), ..of_five(1, 0b1) }]);
    assert_eq!(voter.machine.state(), State::Backup);
}

#[test]
fn in_a_sealed_cluster_a_master_that_starts_alone_claims_only_with_a_majority_or_a_quorum() {
    let sealed = Rules { sealed: true, ..rules(0, 3) };
    for has_peer in [true, false] {
        let mut voter = Voter::started_with(sealed.clone(), Health::Healthy);
        assert!(!voter.hears(60, &[]).contains(&Action::InstallVip));
        voter.handle(Event::Reconfigured(Rules { sealed: true, ..rules(1, 3) }, AddressesChanged::No));
        assert!(!voter.hears(60, &[]).contains(&Action::InstallVip), "under a new rank");
        if has_peer {
            voter.hears(5, &[report(2, None)]);
        } else {
            voter.handle(Event::Etcd(Etcd::Quorum { since: voter.now, last: voter.now }));
            voter.hears(5, &[]);
        }
        assert_eq!(voter.machine.state(), State::Active);
    }
}

#[test]
fn the_seal_ends_the_term_of_a_failing_holder_that_never_met_a_majority() {
    let mut voter = Voter::started(Health::Unhealthy);
    voter.hears(60, &[]);
    assert_eq!(voter.machine.state(), State::Active);
    voter.handle(Event::Reconfigured(Rules { sealed: true, ..rules(0, 3) }, AddressesChanged::No));
    voter.hears(2, &[]);
    assert_eq!(voter.machine.state(), State::Backup);
}
