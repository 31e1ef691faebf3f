//! A forger on the link speaks once, and a Backup believes some of it.

use super::*;

fn cs(centiseconds: u16) -> Interval {
    Interval::try_from(centiseconds).unwrap()
}

#[test]
fn one_frame_with_a_long_interval_makes_nobody_wait_longer() {
    let fast = Rules { interval: cs(10), ..rules(100) };
    let usual = cs(10).span() * 3 + cs(10).skew(100);
    // Alone, between the advertisements of the Active, in its name and in another; and to an Active.
    for source in [GREATER, SMALLER] {
        let mut subject = Subject::backup(fast.clone());
        subject.hear_every(200, source, cs(4095));
        assert_eq!(subject.waits(), usual);
        for _ in 0..100 {
            subject.after(ms(50)).hear_every(200, source, cs(4095));
            subject.after(ms(50)).hear_every(200, GREATER, cs(10));
            assert_eq!(subject.waits(), usual);
        }
    }
    let mut active = Subject::active(fast);
    active.hear_every(255, GREATER, cs(4095));
    assert_eq!((active.state(), active.waits()), (State::Backup, usual));
}

#[test]
fn a_longer_interval_is_learned_from_an_active_that_keeps_to_it() {
    let long = cs(100);
    let mut subject = Subject::backup(Rules { interval: cs(10), ..rules(100) });
    for _ in 0..3 {
        subject.after(ms(100)).hear_every(200, GREATER, long);
    }
    assert_eq!(subject.waits(), long.span() * 3 + long.skew(100));
    // And forgotten with the first that says otherwise.
    subject.hear_every(200, GREATER, cs(10));
    assert_eq!(subject.waits(), cs(10).span() * 3 + cs(10).skew(100));
}

#[test]
fn a_rollout_of_another_interval_starts_nobody_whoever_has_it_first() {
    for (before, after) in [(10, 100), (100, 10)] {
        let (was, is) = (Rules { interval: cs(before), ..rules(200) }, Rules { interval: cs(after), ..rules(200) });
        for active_first in [true, false] {
            let mut active = Subject::active(was.clone());
            let mut backup = Subject::backup(Rules { priority: 100, ..was.clone() });
            backup.now = active.now;
            backup.hear_every(200, GREATER, was.interval);
            let meet = |active: &mut Subject, backup: &mut Subject, span: Duration| {
                let end = active.now.after(span);
                let mut interval = active.machine.rules.interval;
                while let Some(due) = active.machine.next_timeout().filter(|due| *due <= end) {
                    while let Some(own) = backup.machine.next_timeout().filter(|own| *own <= due) {
                        backup.now = own;
                        backup.machine.handle_timeout(own);
                    }
                    let did = active.fire();
                    interval = active.machine.rules.interval;
                    if did.iter().any(|action| matches!(action, SendAdvert { .. })) {
                        backup.now = due;
                        backup.hear_every(200, GREATER, interval);
                    }
                    assert_eq!(backup.state(), State::Backup, "{before} to {after}, the Active first: {active_first}");
                }
                backup.hear_every(200, GREATER, interval);
            };
            meet(&mut active, &mut backup, ms(2000));
            let reload = |subject: &mut Subject, priority| {
                let rules = Rules { priority, ..is.clone() };
                subject.machine.reconfigure(rules, AddressesChanged::No, subject.now);
                subject.did();
            };
            // The other one follows a minute later.
            for turn in [active_first, !active_first] {
                if turn {
                    reload(&mut active, 200)
                } else {
                    reload(&mut backup, 100)
                }
                meet(&mut active, &mut backup, ms(60_000));
            }
        }
    }
}

#[test]
fn a_resignation_never_makes_a_backup_wait_longer() {
    let mut subject = Subject::backup(rules(100));
    for source in (0..200).map(|octet| format!("10.9.1.{octet}")) {
        let before = subject.machine.next_timeout();
        subject.after(ms(1)).hear(RESIGNING, &source);
        assert!(subject.machine.next_timeout() <= before, "a flood of them would keep every router from starting");
    }
}

#[test]
fn preempt_off_is_honoured_against_a_priority_that_no_master_of_the_cluster_has() {
    let rules = Rules { preempt: Preempt::Never, healthy_from: 252, ..rules(254) };
    let mut subject = Subject::backup(rules);
    for classic in [1, 50, 100, 150, 220] {
        subject.after(ms(500)).hear(classic, GREATER);
        assert_eq!(subject.waits(), down(254), "{classic} is keepalived's, and healthy as far as we know");
    }
    for unhealthy in 221..=238 {
        subject.after(ms(1)).hear(unhealthy, GREATER);
        assert!(subject.waits() < down(254), "{unhealthy} is an unhealthy master of ours");
    }
}
