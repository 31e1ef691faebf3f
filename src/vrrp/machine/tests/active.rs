//! An Active: what it sends when, and to whom it yields.

use super::*;

#[test]
fn f11_the_advertisement_timer_sends_and_does_not_drift() {
    let mut subject = Subject::active(rules(100));
    let due = subject.machine.advert_due().unwrap();
    // 3 ms late: the next one is due one interval after this one was.
    subject.now = due.after(ms(3));
    subject.machine.handle_timeout(subject.now);
    let did = subject.did();
    assert!(did.contains(&SendAdvert { priority: 100 }), "{did:?}");
    assert_eq!(subject.machine.advert_due(), Some(due.after(SECOND.span())));
}

#[test]
fn f12_an_active_answers_a_resignation_at_once() {
    let mut subject = Subject::active(rules(100));
    subject.after(ms(400));
    assert_eq!(subject.hear(RESIGNING, GREATER), subject.advert(100));
    assert_eq!(subject.advert_in(), SECOND.span());
}

#[test]
fn f13_an_active_yields_to_a_higher_priority_or_a_greater_address() {
    let long = Interval::try_from(300).unwrap();
    for (heard, source, why) in [
        (101, SMALLER, Reason::HigherPriority),
        (100, GREATER, Reason::GreaterAddress),
        (100, "10.10.0.1", Reason::GreaterAddress),
    ] {
        let mut subject = Subject::active(rules(100));
        let did = subject.hear_every(heard, source, long);
        assert_eq!(did, [RemoveVip { why }, SendAdvert { priority: 100 }, moved(State::Active, State::Backup, why)]);
        assert_eq!(subject.waits(), down(100), "whatever interval a single advertisement names");
        assert_eq!(subject.machine.active(), Some(source.parse().unwrap()));
    }
    // Unsigned, in network order: 10.9.0.200 is greater though its octet is negative as a signed one.
    let mut subject = Subject::active(rules(100));
    assert_eq!(subject.hear(100, "10.9.0.200")[0], RemoveVip { why: Reason::GreaterAddress });
}

#[test]
fn f14_a_losing_advertisement_is_answered_at_once_and_the_timer_kept() {
    for (heard, source) in [(99, GREATER), (100, SMALLER), (1, SMALLER)] {
        let mut subject = Subject::active(rules(100));
        subject.after(ms(400));
        let due = subject.machine.advert_due();
        assert_eq!(subject.hear(heard, source), subject.advert(100));
        assert_eq!((subject.state(), subject.machine.advert_due()), (State::Active, due));
    }
    let mut v2 = Subject::active(Rules { version: Version::V2, ..rules(100) });
    assert_eq!(v2.hear(99, GREATER), [], "VRRPv2 stays silent (RFC 3768 §6.4.3)");
}

#[test]
fn f15_our_own_address_and_priority_is_a_duplicate_and_not_greater() {
    let mut subject = Subject::active(rules(100));
    assert_eq!(subject.hear(100, OWN), [Action::Remark(Remark::DuplicateSource)]);
    assert_eq!(subject.state(), State::Active);
}

#[test]
fn b2_each_advertisement_extends_the_lease_to_before_any_peer_may_start() {
    for centiseconds in [1, 10, 100, 4095] {
        let interval = Interval::try_from(centiseconds).unwrap();
        let lease = lease(interval);
        assert!(lease < interval.span() * 3, "every peer waits three intervals and its skew");
        assert!(lease > interval.span() * 2, "one lost turn does not cost the address");
    }
    let mut subject = Subject::active(rules(100));
    for _ in 0..20 {
        for pair in subject.fire().windows(2) {
            if matches!(pair[0], SendAdvert { .. }) {
                assert_eq!(pair[1], ExtendLease { until: subject.now.after(ms(2750)) });
            }
        }
    }
}

#[test]
fn b2_the_address_is_renewed_within_its_lifetime() {
    for (centiseconds, lifetime) in [(1, 2), (10, 2), (100, 2), (100, 10), (4000, 121)] {
        let interval = Interval::try_from(centiseconds).unwrap();
        let lifetime = Duration::from_secs(lifetime);
        let mut subject = Subject::active(Rules { interval, lifetime, ..rules(254) });
        let mut renewed = subject.now;
        for _ in 0..2000 {
            if subject.fire().contains(&RenewVip) {
                renewed = subject.now;
            }
            assert!(subject.now.since(renewed) < lifetime, "{centiseconds} cs, {lifetime:?}");
        }
    }
}

#[test]
fn b3_a_wake_up_later_than_the_peers_wait_demotes_before_anything_is_sent() {
    // By a timer, and by a packet of each kind.
    for heard in [None, Some(0), Some(1), Some(100), Some(255)] {
        let mut subject = Subject::active(rules(100));
        subject.after(ms(3001));
        let did = match heard {
            None => {
                subject.machine.handle_timeout(subject.now);
                subject.did()
            }
            Some(priority) => subject.hear(priority, GREATER),
        };
        assert_eq!(
            did[..2],
            [RemoveVip { why: Reason::LateWake }, moved(State::Active, State::Backup, Reason::LateWake)],
            "{heard:?}"
        );
        assert!(!did.iter().any(|action| matches!(action, SendAdvert { .. })), "{heard:?}");
    }
    // No other router is there: Active again after one interval and the skew.
    let mut alone = Subject::active(rules(100));
    alone.after(ms(5000));
    alone.machine.handle_timeout(alone.now);
    assert_eq!(alone.waits(), SECOND.span() + SECOND.skew(100));
}

/// Found by the simulated world: a health check that failed meanwhile was heard before the timer.
#[test]
fn b3_whatever_wakes_it_too_late_nothing_is_sent_installed_or_announced() {
    let other = Sources { v4: Some([10, 9, 0, 12].into()), v6: None };
    for event in [
        Event::Link(other),
        Event::VipLost,
        Event::VipRefused,
        Event::VipAccepted,
        Event::MisledNeighbours,
        Event::Health(Health::Unhealthy),
        Event::Reconfigured(rules(101), AddressesChanged::Yes),
        Event::Heard(Heard { source: GREATER.parse().unwrap(), priority: 99, interval: SECOND }),
        Event::Timeout,
    ] {
        let mut subject = Subject::active(rules(100));
        subject.after(ms(3001));
        subject.machine.handle(event.clone(), subject.now);
        let demoted = [RemoveVip { why: Reason::LateWake }, moved(State::Active, State::Backup, Reason::LateWake)];
        assert_eq!(subject.did(), demoted, "{event:?}");
    }
}

#[test]
fn b3_a_wake_up_that_is_only_late_advertises_and_announces() {
    let mut subject = Subject::active(rules(100));
    subject.fire();
    subject.fire();
    subject.now = subject.machine.advert_due().unwrap().after(ms(1500));
    subject.machine.handle_timeout(subject.now);
    let did = subject.did();
    assert!(did.contains(&SendAdvert { priority: 100 }) && did.contains(&Announce), "{did:?}");
    assert_eq!(subject.advert_in(), SECOND.span());
}

#[test]
fn b5_an_address_that_vanished_is_put_back_and_announced() {
    let mut subject = Subject::active(rules(100));
    subject.machine.handle_vip_lost(subject.now);
    assert_eq!(subject.did(), [InstallVip, Announce]);
    let mut backup = Subject::backup(rules(100));
    backup.machine.handle_vip_lost(backup.now);
    assert_eq!(backup.did(), []);
}

#[test]
fn b8_the_winner_of_a_healed_partition_announces_within_an_interval() {
    for centiseconds in [1, 10, 100, 1000] {
        let interval = Interval::try_from(centiseconds).unwrap();
        let mut subject = Subject::active(Rules { interval, ..rules(100) });
        // Long after the announcements of its own promotion.
        for _ in 0..400 {
            subject.fire();
        }
        subject.hear_every(50, GREATER, interval);
        let healed = subject.now;
        while !subject.fire().contains(&Announce) {}
        assert!(subject.now.since(healed) <= interval.span(), "{centiseconds}");
    }
}

#[test]
fn announcements_repeat_five_times_in_three_seconds_and_then_every_5_seconds() {
    let mut subject = Subject::backup(Rules { interval: Interval::try_from(10).unwrap(), ..rules(100) });
    let mut announced = Vec::new();
    for _ in 0..1000 {
        if subject.fire().contains(&Announce) {
            announced.push(subject.now);
        }
    }
    let gaps: Vec<Duration> = announced.windows(2).map(|pair| pair[1].since(pair[0])).collect();
    assert_eq!(gaps[..7], [100, 200, 400, 800, 1600, 5_000, 5_000].map(ms));
}

#[test]
fn an_unhealthy_active_does_not_refresh_its_announcements_and_tells_its_promotion_all_the_same() {
    let mut subject = Subject::backup(rules(100));
    subject.machine.handle_health(Health::Unhealthy, subject.now);
    let mut announced = 0;
    let begin = subject.now;
    while subject.now.since(begin) < ms(200_000) {
        announced += usize::from(subject.fire().contains(&Announce));
    }
    assert_eq!((announced, subject.state()), (6, State::Active));
    subject.machine.handle_health(Health::Healthy, subject.now);
    while !subject.fire().contains(&Announce) {}
}

#[test]
fn an_active_whose_probe_stalls_keeps_the_vip_and_does_not_refresh_its_announcements() {
    let mut subject = Subject::active(rules(100));
    let announced_in_a_minute = |subject: &mut Subject| {
        let (mut announced, begin) = (0, subject.now);
        while subject.now.since(begin) < ms(60_000) {
            announced += usize::from(subject.fire().contains(&Announce));
        }
        announced
    };
    announced_in_a_minute(&mut subject);
    subject.machine.handle(Event::Stalled(true), subject.now);
    assert_eq!((announced_in_a_minute(&mut subject), subject.state()), (0, State::Active));
    subject.machine.handle(Event::Stalled(false), subject.now);
    assert_eq!(announced_in_a_minute(&mut subject), 12);
}

#[test]
fn answers_to_a_flood_are_bounded_and_nothing_of_it_moves_the_timer() {
    for heard in [RESIGNING, 1, 99] {
        let mut subject = Subject::active(rules(100));
        // A storm of 20 seconds, 1000 a second.
        let (mut sent, mut announced, begin) = (0, 0, subject.now);
        while subject.now.since(begin) < ms(20_000) {
            subject.after(ms(1));
            let mut did = subject.hear(heard, GREATER);
            while subject.machine.next_timeout().is_some_and(|due| due <= subject.now) {
                subject.machine.handle_timeout(subject.now);
                did.extend(subject.did());
            }
            sent += did.iter().filter(|action| matches!(action, SendAdvert { .. })).count();
            announced += did.iter().filter(|action| **action == Announce).count();
        }
        assert_eq!(subject.state(), State::Active);
        assert!((20..=20 * 11 + 11).contains(&sent), "{sent} advertisements in 20 intervals for {heard}");
        assert!(announced <= 201, "{announced} announcements");
        // A single one is answered at once again.
        subject.after(ms(1000));
        assert!(matches!(subject.hear(heard, GREATER)[0], SendAdvert { priority: 100 }));
    }
}

#[test]
fn an_equal_that_does_not_follow_the_lead_family_gets_the_addresses_of_both() {
    let mut subject = Subject::active(rules(100));
    // Between two that follow it, one advertisement crosses another.
    for _ in 0..9 {
        assert_eq!(subject.after(ms(100)).hear(100, "fe80::12"), []);
    }
    subject.hear(100, "fe80::12");
    assert_eq!(subject.state(), State::Backup);
    let mut greater = Subject::active(rules(100));
    for _ in 0..50 {
        greater.hear(100, "fe80::10");
    }
    assert_eq!(greater.state(), State::Active, "one with a smaller address there loses in both");
}
