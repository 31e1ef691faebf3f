//! The tables of "A shutdown from elsewhere" in spec/turns.md, row by row.

use super::super::permission::{Cluster, Facts, List, Membership, may_go};
use super::super::tests::well;
use super::super::{LockState, Purpose, RebootLock};
use super::*;
use crate::reboot_lock::testing::turn;

fn facts(masters: usize, change: impl Fn(&mut List)) -> Facts {
    let (facts, mut list) = well(masters);
    change(&mut list);
    Facts { cluster: Cluster::Read(list), ..facts }
}

fn dead(list: &mut List, peer: usize) {
    list.peers[peer].unhealthy = Some("no answer".into());
}

#[test]
fn a_shutdown_is_held_back_by_what_the_plan_says_and_only_where_waiting_helps() {
    type Row = (&'static str, Facts, Option<&'static str>);
    let cluster = |cluster| Facts { cluster, ..well(3).0 };
    let table: Vec<Row> = vec![
        ("all is well", well(3).0, None),
        ("its own turn", facts(3, |list| list.held = LockState::By(turn(1, 1))), None),
        ("another is away", facts(3, |list| list.held = LockState::By(turn(2, 1))), Some("m2 holds the reboot lock")),
        ("a voter is dead", facts(3, |list| dead(list, 1)), Some("m3 is not healthy: no answer")),
        ("a silent one", facts(5, |list| list.peers[2].told = None), Some("m4 has not reported")),
        ("work", facts(3, |list| list.at_work = Some("m2 defragments".into())), Some("m2 defragments")),
        ("two masters", well(2).0, None),
        ("one master", well(1).0, None),
        ("no cluster yet", cluster(Cluster::Unformed), None),
        ("a recovery", cluster(Cluster::Recovering), Some("recovery")),
        ("no quorum", cluster(Cluster::NotRead { why: "no answer".into() }), Some("no answer")),
        ("a learner", facts(3, |list| list.own = Membership::Learner), None),
        ("no member", facts(3, |list| (list.own, list.held) = (Membership::Absent, LockState::By(turn(2, 1)))), None),
    ];
    for (row, facts, expected) in table {
        match (inhibitor(&facts), expected) {
            (Inhibitor::Needless, None) => {}
            (Inhibitor::Block { why }, Some(words)) => {
                assert!(why.contains(words) && why.contains("; this waits for "), "{row}: {why}");
                let Safety::NotNow { why: said, until } = may_go(&facts) else { panic!("{row}") };
                assert!(why.contains(&said) && why.contains(&until), "{row}: the sentence of the plan, not {why}");
            }
            (held, _) => panic!("{row}: {held:?}"),
        }
    }
}

#[test]
fn the_next_inhibitor_is_taken_before_the_last_one_ends() {
    let block = |why: &str| Inhibitor::Block { why: why.into() };
    let due = |inhibitor: &Inhibitor, standing: &[&str]| {
        let due = due(inhibitor, &standing.iter().map(|why| (*why).to_owned()).collect::<Vec<_>>());
        (due.take.clone(), due.end.join(","), due.is_nothing())
    };
    let some = |why: &str| Some(why.to_owned());
    assert_eq!(due(&Inhibitor::Needless, &[]), (None, String::new(), true));
    assert_eq!(due(&block("a"), &[]), (some("a"), String::new(), false));
    assert_eq!(due(&block("a"), &["a"]), (None, String::new(), true));
    assert_eq!(due(&block("b"), &["a"]), (some("b"), "a".into(), false));
    assert_eq!(due(&block("b"), &["a", "b"]), (None, "a".into(), false), "a run was killed between the two");
    assert_eq!(due(&Inhibitor::Needless, &["a", "b"]), (None, "a,b".into(), false));
    assert_ne!(name("a"), name("b"));
    let long = name(&"é\n:".repeat(1000));
    assert!(long.len() < 255 && long.bytes().all(|byte| byte.is_ascii_graphic() && byte != b':'), "{long}");
}

#[test]
fn a_shutdown_under_way_takes_the_turn_unless_it_would_cost_the_quorum_or_another_one_is_away() {
    enum Now {
        Takes,
        Waits(&'static str),
        Without,
    }
    use Now::{Takes, Waits, Without};
    let maintained = |holder| LockState::By(RebootLock { purpose: Purpose::Maintenance, ..turn(holder, 1) });
    let cluster = |cluster| Facts { cluster, ..well(3).0 };
    let table: Vec<(&str, Facts, Now)> = vec![
        ("all is well", well(3).0, Takes),
        ("its own turn", facts(3, |list| list.held = LockState::By(turn(1, 1))), Takes),
        ("another is away", facts(3, |list| list.held = LockState::By(turn(2, 1))), Waits("m2 being healthy")),
        ("another is away, of five", facts(5, |list| list.held = LockState::By(turn(2, 1))), Waits("m2 being healthy")),
        ("work", facts(3, |list| list.at_work = Some("m2 defragments".into())), Waits("the end of that work")),
        ("a voter is dead", facts(3, |list| dead(list, 0)), Waits("more voters")),
        ("one of five is dead", facts(5, |list| dead(list, 0)), Takes),
        (
            "two of five are dead",
            facts(5, |list| {
                dead(list, 0);
                dead(list, 3);
            }),
            Waits("more voters"),
        ),
        // A stranger votes, and nothing is known of it.
        ("a stranger", facts(3, |list| list.strangers.push(("9".into(), Membership::Voter))), Waits("more voters")),
        ("a learner beside", facts(3, |list| list.strangers.push(("9".into(), Membership::Learner))), Takes),
        // What only says that another one could not take the VIP: two that wait for each other would wait for nothing.
        ("a silent one", facts(3, |list| list.peers[0].told = None), Takes),
        ("maintenance", facts(3, |list| list.held = maintained(2)), Waits("quorate maintenance end")),
        (
            "maintenance of one that is down",
            facts(3, |list| {
                list.held = maintained(2);
                dead(list, 0);
            }),
            Waits("quorate maintenance end"),
        ),
        (
            "not understood",
            facts(3, |list| list.held = LockState::Unreadable { why: "x".into() }),
            Waits("same version"),
        ),
        ("a learner", facts(3, |list| list.own = Membership::Learner), Without),
        ("two masters", well(2).0, Without),
        ("no cluster yet", cluster(Cluster::Unformed), Without),
        ("no quorum", cluster(Cluster::NotRead { why: "no answer".into() }), Without),
    ];
    for (row, facts, expected) in table {
        match (may_go_in_passing(&facts), expected) {
            (Safety::Safe, Takes) | (Safety::Never { .. }, Without) => {}
            (Safety::NotNow { until, .. }, Waits(words)) => assert!(until.contains(words), "{row}: {until}"),
            (ruling, _) => panic!("{row}: {ruling:?}"),
        }
    }
}

#[test]
fn a_shutdown_that_has_waited_is_not_released_by_a_missing_quorum() {
    let unread = Facts { cluster: Cluster::NotRead { why: "no answer".into() }, ..well(3).0 };
    let fresh = Leaving { powers_off: false, is_forced: false, is_needed: false };
    assert!(matches!(fresh.rule()(&unread), Safety::Never { .. }));
    assert_eq!(fresh.limit_s(), ANSWERS_WITHIN_S);
    let needed = Leaving { is_needed: true, ..fresh };
    assert!(matches!(needed.rule()(&unread), Safety::NotNow { .. }));
    assert_eq!(needed.rule()(&well(3).0), Safety::Safe);
    assert_eq!(needed.limit_s(), LINGERS_S);
}

#[test]
fn only_a_forced_reboot_or_a_poweroff_does_not_wait() {
    let table = [(false, false, LINGERS_S), (true, false, 0), (false, true, 0), (true, true, 0)];
    for (powers_off, is_forced, seconds) in table {
        let leaving = Leaving { powers_off, is_forced, is_needed: true };
        assert_eq!(leaving.limit_s(), seconds, "{leaving:?}");
    }
}

#[test]
fn the_unit_waits_longer_than_the_shutdown_and_less_than_systemd() {
    let unit = include_str!("../../../../units/quorate-handover.service");
    let limit = unit.lines().find_map(|line| line.strip_prefix("TimeoutStopSec=")).unwrap();
    let minutes: u64 = limit.strip_suffix("min").unwrap().parse().unwrap();
    assert!((LINGERS_S + 30..30 * 60).contains(&(minutes * 60)), "{limit}");
}
