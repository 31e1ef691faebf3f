//! Masters of an earlier and a later etcd cluster.

use super::vote::{Voter, report, rules, sources};
use crate::health::Health;
use crate::machine::{Action, AddressesChanged, Event, Heard, Incarnation, Reason, Report, Rules, Seat, State};
use crate::time::Interval;
use std::time::Duration;

const OLD: Incarnation = Incarnation { cluster: 1, etcd: 10, issued_at_us: 100, generation: 5 };
const NEW: Incarnation = Incarnation { etcd: 20, issued_at_us: 200, generation: 4, ..OLD };

fn of(incarnation: Incarnation, report: Report) -> Report {
    Report { incarnation: Some(incarnation), ..report }
}

/// Returns a holder among so many `voters`, which the third master backs.
fn holder(incarnation: Incarnation, voters: u8) -> Voter {
    let mut voter = Voter::started_with(Rules { incarnation: Some(incarnation), ..rules(0, voters) }, Health::Healthy);
    voter.hears(5, &[]);
    voter.hears(10, &[of(incarnation, report(2, Some(0)))]);
    assert_eq!(voter.machine.state(), State::Active);
    voter
}

/// Returns an advertisement of the second master that outranks every other.
fn advert() -> Event {
    Event::Heard(Heard { source: sources(1).v4.unwrap().into(), priority: 255, interval: Interval::SECOND })
}

#[test]
fn a_later_incarnation_has_the_same_cluster_other_data_and_a_later_edition() {
    for (other, succeeds) in [
        (NEW, true),
        (Incarnation { etcd: 20, generation: 6, ..OLD }, true),
        (Incarnation { etcd: 20, ..OLD }, false),
        (Incarnation { etcd: OLD.etcd, ..NEW }, false),
        (Incarnation { cluster: 2, ..NEW }, false),
    ] {
        assert_eq!((other.succeeds(&OLD), OLD.succeeds(&other)), (succeeds, false), "{other:?}");
    }
}

#[test]
fn a_holder_with_a_majority_yields_to_a_later_incarnation_for_as_long_as_it_hears_it() {
    for voters in [3, 1] {
        let mut voter = holder(OLD, voters);
        let (later, peer) = (of(NEW, report(1, None)), of(OLD, report(2, None)));
        voter.handle(Event::Report(later));
        let did = voter.hears(30, &[later, peer]);
        assert_eq!(did[0], Action::RemoveVip { why: Reason::Superseded });
        assert!(voter.machine.hears_successor() && !did.iter().any(|it| matches!(it, Action::SendAdvert { .. })));
        voter.hears(5, &[peer]);
        assert_eq!((voter.machine.hears_successor(), voter.machine.state()), (false, State::Active));
    }
}

#[test]
fn a_superseded_master_casts_no_vote_and_stays_audible_to_its_successor() {
    let mut voter = holder(OLD, 3);
    voter.hears(1, &[of(NEW, report(1, None)), of(OLD, report(2, Some(2)))]);
    voter.handle(Event::ReportDue);
    let Some(Action::Proclaim(said)) = voter.machine.poll_action() else { panic!("no report") };
    assert_eq!((said.hears, said.backs, said.incarnation), (0, None, Some(OLD)));
}

#[test]
fn the_advertisements_of_a_successor_do_not_end_the_pre_vote() {
    let mut voter = holder(OLD, 3);
    for _ in 0..20 {
        [Event::Report(of(NEW, report(1, Some(1)))), advert()].into_iter().for_each(|event| voter.handle(event));
        voter.hears(1, &[]);
    }
    voter.hears(30, &[]);
    assert_eq!(voter.machine.state(), State::Backup, "it is alone, and has no quorum");
}

#[test]
fn a_router_stands_down_when_another_one_hears_the_successor() {
    let mut voter = holder(OLD, 3);
    voter.handle(Event::Superseded(voter.now.after(Duration::from_secs(20))));
    voter.hears(20, &[of(OLD, report(2, None))]);
    assert_eq!((voter.machine.hears_successor(), voter.machine.state()), (true, State::Backup));
}

#[test]
fn a_later_incarnation_answers_an_earlier_one_and_does_not_obey_it() {
    let mut voter = holder(NEW, 3);
    [Event::Report(of(OLD, report(1, Some(1)))), advert()].into_iter().for_each(|event| voter.handle(event));
    assert!(matches!(voter.machine.poll_action(), Some(Action::Proclaim(said)) if said.incarnation == Some(NEW)));
    assert!(voter.hears(1, &[]).contains(&Action::Announce));
    assert_eq!(voter.machine.state(), State::Active);
    // That master has archived its data.
    [Event::Report(report(1, None)), advert()].into_iter().for_each(|event| voter.handle(event));
    assert_eq!(voter.machine.state(), State::Backup);
}

#[test]
fn a_flood_of_earlier_reports_draws_ten_answers() {
    let mut voter = holder(NEW, 3);
    (0..100).for_each(|_| voter.handle(Event::Report(of(OLD, report(1, None)))));
    assert_eq!(std::iter::from_fn(|| voter.machine.poll_action()).count(), 10);
}

#[test]
fn a_holder_tells_its_incarnation_ahead_of_each_advertisement() {
    for (voters, seat) in [(3, Seat { rank: 0, voters: 3 }), (1, Seat::NONE)] {
        let did = holder(OLD, voters).hears(1, &[]);
        let advert = did.iter().position(|action| matches!(action, Action::SendAdvert { .. })).unwrap();
        let is_told =
            |it: &Action| matches!(it, Action::Proclaim(said) if said.seat == seat && said.holding().is_some());
        assert!(did[..advert].iter().any(is_told), "{did:?}");
    }
}

#[test]
fn a_new_edition_of_the_same_etcd_cluster_moves_nothing() {
    let (mut voter, newer) = (holder(OLD, 3), Incarnation { etcd: OLD.etcd, ..NEW });
    let mut did = voter.hears(5, &[of(newer, report(2, Some(0))), report(1, Some(0))]);
    voter.handle(Event::Reconfigured(Rules { incarnation: Some(newer), ..rules(0, 3) }, AddressesChanged::No));
    did.extend(voter.hears(5, &[of(OLD, report(2, Some(0)))]));
    assert!(!did.iter().any(|action| matches!(action, Action::Moved { .. })), "{did:?}");
    assert_eq!(voter.machine.vote_view(voter.now).unwrap().silent, [].into());
}
