//! The turn to be away on purpose, with real etcd: one master's at a time, given back by proof, understood after a kill
//! at any point, and taken away by name (the fault table of tests/rules/reboot-lock.md).

use crate::genesis::{converge, hosts};
use crate::host::{Host, PATIENCE};
use crate::world::{NEWEST, World, name, with_etcd};
use futures_util::future::join_all;
use quorate_base::ident::Generation;
use quorate_etcd::cluster::Condition;
use quorate_etcd::observe::read_material;
use quorate_etcd::survey;
use quorate_master::downtime::facts::facts;
use quorate_master::downtime::fleetlock::{pre_reboot, steady_state};
use quorate_master::downtime::host::end_maintenance;
use quorate_master::downtime::{DowntimeError, LockOutcome, PlannedDowntime};
use quorate_master::status::Status;
use quorate_master::status::notice::Notice;
use quorate_model::quorum::membership::Safety;
use quorate_model::reboot_lock::fleetlock::{FleetLockResponse, client};
use quorate_model::reboot_lock::proof::ReleaseVerdict;
use quorate_model::reboot_lock::shutdown::{Inhibitor, inhibitor, may_go_in_passing};
use quorate_model::reboot_lock::{BootId, LockState, Operation, Purpose};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The time that a verb asks; in these tests a free turn is taken at once.
const AT_ONCE: Duration = Duration::ZERO;

/// Returns the account of `host` after a run that had nothing to do.
fn account(host: &Host) -> Status {
    let text = include_str!("../cli/status/cases/converged/status.json");
    let mut status: Status = serde_json::from_str(text).unwrap();
    status.host = Some(host.desired.me.clone());
    status.at = jiff::Timestamp::now();
    for certificate in &mut status.certificates {
        certificate.not_after = "2046-01-01T00:00:00Z".parse().unwrap();
    }
    if let Some(manifest) = &mut status.manifest {
        manifest.generation = host.desired.generation;
    }
    status
}

/// Returns what each run tells the others at its end.
async fn tell(hosts: &[Host], change: impl Fn(Notice) -> Notice) {
    for host in hosts {
        let notice = change(Notice::of(&account(host)).unwrap());
        let material = read_material(&host.paths).unwrap();
        survey::tell(&host.desired, &material, serde_json::to_vec(&notice).unwrap()).await.unwrap();
    }
}

fn absence(host: &Host, boot: u8) -> PlannedDowntime {
    let boot = BootId::read(&format!("{:032x}", u32::from(boot))).unwrap();
    PlannedDowntime::new(host.desired.clone(), &host.paths, boot).unwrap()
}

async fn ask(host: &Host, boot: u8) -> LockOutcome {
    absence(host, boot).ask(Operation::Reboot, "a test", AT_ONCE, &mut |_| {}).await.unwrap()
}

async fn held(host: &Host) -> LockState {
    absence(host, 0).look().await.unwrap().1.view.turn
}

async fn formed(world: &World) -> Vec<Host> {
    let mut hosts = hosts(world, &[1, 2, 3]);
    converge(&mut hosts).await;
    tell(&hosts, |notice| notice).await;
    hosts
}

async fn healthy(host: &Host) {
    let until = Instant::now() + PATIENCE;
    loop {
        if let Ok((_, outlook, _)) = absence(host, 0).look().await
            && outlook.conditions.len() == 3
            && outlook.conditions.values().all(|condition| *condition == Condition::Healthy)
        {
            return;
        }
        assert!(Instant::now() < until, "the cluster never got well");
        sleep(Duration::from_millis(300)).await;
    }
}

fn why(asked: LockOutcome) -> String {
    match asked {
        LockOutcome::Ruled(Safety::NotNow { why, until }) => format!("{why}; {until}"),
        other => panic!("not held back: {other:?}"),
    }
}

#[test]
fn three_that_ask_in_the_same_second_go_one_after_the_other_and_each_proves_its_return() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = formed(&world).await;
        let asked = join_all(hosts.iter().map(|host| ask(host, 1))).await;
        let granted: Vec<usize> = (0..3).filter(|number| matches!(asked[*number], LockOutcome::Taken(..))).collect();
        assert_eq!(granted.len(), 1, "{asked:?}");
        drop(asked);
        let first = granted[0];
        let other = (first + 1) % 3;
        assert_eq!(held(&hosts[other]).await.turn().unwrap().holder, hosts[first].desired.me);
        // It is about to go: still there, it proves nothing, and neither is it lost.
        let kept = absence(&hosts[first], 1).prove(Some(&account(&hosts[first])), false).await.unwrap();
        assert!(matches!(kept, ReleaseVerdict::Kept { .. }), "{kept:?}");
        let lost = absence(&hosts[other], 1).release(&hosts[first].desired.me.clone(), false).await;
        assert!(matches!(lost, Err(DowntimeError::Refused { .. })), "{lost:?}");
        // It goes. The others wait for it, whoever asks.
        hosts[first].crash();
        let waits = why(ask(&hosts[other], 1).await);
        assert!(waits.contains("holds the reboot lock"), "{waits}");
        // It is back in another boot; nothing but its own proof ends the turn.
        hosts[first].reconcile(PATIENCE).await;
        healthy(&hosts[other]).await;
        let waits = why(ask(&hosts[other], 1).await);
        assert!(waits.contains("holds the reboot lock"), "{waits}");
        let failing = {
            let mut status = account(&hosts[first]);
            status.phase = quorate_master::status::Phase::Waiting;
            status
        };
        let kept = absence(&hosts[first], 2).prove(Some(&failing), false).await.unwrap();
        assert!(matches!(kept, ReleaseVerdict::Kept { .. }), "{kept:?}");
        let over = absence(&hosts[first], 2).prove(Some(&account(&hosts[first])), false).await.unwrap();
        assert!(matches!(over, ReleaseVerdict::GiveBack { .. }), "{over:?}");
        assert_eq!(held(&hosts[other]).await, LockState::Free);
        tell(&hosts, |notice| notice).await;
        assert!(matches!(ask(&hosts[other], 1).await, LockOutcome::Taken(..)), "the next one goes");
    });
}

#[test]
fn the_survey_of_a_run_decides_on_the_inhibitor_as_a_separate_look_does() {
    with_etcd(NEWEST, |world| async move {
        let both = async |host: &mut Host| {
            let seen = host.observe().await;
            let outlook = survey::survey(&host.desired, &seen).await.1.unwrap();
            [inhibitor(&facts(&host.desired, Ok(&outlook), true)), inhibitor(&absence(host, 1).facts().await)]
        };
        let mut hosts = formed(&world).await;
        healthy(&hosts[0]).await;
        assert_eq!(both(&mut hosts[0]).await, [Inhibitor::Needless, Inhibitor::Needless]);
        // m3 gives up the leadership with the turn, so its crash causes no election.
        assert!(matches!(ask(&hosts[2], 1).await, LockOutcome::Taken(..)));
        let [surveyed, looked] = both(&mut hosts[0]).await;
        assert!(matches!(&surveyed, Inhibitor::Block { why } if why.contains("m3")), "{surveyed:?}");
        assert_eq!(surveyed, looked);
        hosts[2].crash();
        absence(&hosts[0], 1).release(&name(3), false).await.unwrap();
        for found in both(&mut hosts[0]).await {
            assert!(matches!(&found, Inhibitor::Block { why } if why.contains("m3")), "{found:?}");
        }
    });
}

#[test]
fn a_holder_that_does_not_come_back_keeps_the_turn_until_it_is_taken_away_by_name() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = formed(&world).await;
        assert!(matches!(ask(&hosts[2], 1).await, LockOutcome::Taken(..)));
        hosts[2].crash();
        // It is gone for good, and an administrator says so, by its name.
        let wrong = absence(&hosts[0], 1).release(&name(2), false).await;
        assert!(matches!(&wrong, Err(DowntimeError::Refused { why, .. }) if why.contains("m3")), "{wrong:?}");
        let turn = absence(&hosts[0], 1).release(&name(3), false).await.unwrap();
        assert_eq!(turn.holder, name(3));
        assert_eq!(held(&hosts[1]).await, LockState::Free);
        let told = hosts[1].summary().await.released.expect("every master hears of it");
        assert_eq!((told.turn.holder, told.by), (name(3), name(1)));
        // And no master goes all the same, as long as m3 is down.
        let held_back = why(ask(&hosts[0], 1).await);
        assert!(held_back.contains("m3"), "{held_back}");
    });
}

#[test]
fn a_verb_that_is_killed_at_any_point_leaves_what_the_next_one_understands() {
    with_etcd(NEWEST, |world| async move {
        let hosts = formed(&world).await;
        let (mut before, mut after) = (0, 0);
        for cut_ms in [5, 20, 40, 60, 80, 120] {
            let cut = timeout(Duration::from_millis(cut_ms), ask(&hosts[0], 1)).await;
            match held(&hosts[1]).await {
                LockState::Free => before += 1,
                LockState::By(turn) => {
                    assert_eq!(turn.holder, name(1));
                    after += 1;
                }
                held => panic!("{held:?}"),
            }
            drop(cut);
            // The lock of a process that died ends with its lease.
            let patience = Duration::from_secs(60);
            let again = absence(&hosts[0], 1).ask(Operation::Reboot, "again", patience, &mut |_| {}).await.unwrap();
            assert!(matches!(again, LockOutcome::Taken(..)), "{again:?}");
            tell(&hosts, |notice| notice).await;
            absence(&hosts[0], 1).call_off().await.unwrap();
            assert_eq!(held(&hosts[1]).await, LockState::Free);
        }
        println!("killed {before} times before the transaction, {after} times after it");
    });
}

#[test]
fn what_the_others_tell_decides_too() {
    with_etcd(NEWEST, |world| async move {
        let hosts = formed(&world).await;
        type Row = (fn(Notice) -> Notice, &'static str);
        let table: [Row; 4] = [
            (|notice| Notice { generation: Generation(9), ..notice }, "runs generation 9"),
            (|notice| Notice { trying: Some(Generation(2)), ..notice }, "tries generation 2"),
            (|notice| Notice { phase: quorate_master::status::Phase::Failed, ..notice }, "a step failed"),
            (|notice| Notice { ails: Some("its disk is full".into()), ..notice }, "its disk is full"),
        ];
        for (change, words) in table {
            tell(&hosts[1..], change).await;
            let held_back = why(ask(&hosts[0], 1).await);
            assert!(held_back.contains(words), "{words}: {held_back}");
        }
        tell(&hosts, |notice| notice).await;
        assert!(matches!(ask(&hosts[0], 1).await, LockOutcome::Taken(..)));
    });
}

#[test]
fn maintenance_that_is_killed_before_its_note_is_over_and_after_it_is_not() {
    with_etcd(NEWEST, |world| async move {
        let hosts = formed(&world).await;
        let begin = async |host: &Host| {
            let asked = absence(host, 1).ask(Operation::Maintenance, "new disk", AT_ONCE, &mut |_| {}).await.unwrap();
            let LockOutcome::Taken(turn, _lock) = asked else { panic!("{asked:?}") };
            turn
        };
        // The verb dies right after its transaction: there is no note, so nothing is kept away, and the next run ends
        // it.
        let turn = begin(&hosts[0]).await;
        assert_eq!(turn.purpose, Purpose::Maintenance);
        let over = absence(&hosts[0], 1).prove(Some(&account(&hosts[0])), false).await.unwrap();
        assert!(matches!(over, ReleaseVerdict::GiveBack { .. }), "{over:?}");
        assert_eq!(held(&hosts[1]).await, LockState::Free);
        // It dies right after its note: the leadership may still be here, and the run keeps the turn and hands it on.
        tell(&hosts, |notice| notice).await;
        let turn = begin(&hosts[0]).await;
        absence(&hosts[0], 1).leave(&turn).await.unwrap();
        for boot in [1, 2] {
            let over = absence(&hosts[0], boot).prove(Some(&account(&hosts[0])), false).await.unwrap();
            assert!(
                matches!(&over, ReleaseVerdict::Kept { until } if until.contains("quorate maintenance end")),
                "{over:?}"
            );
        }
        assert_eq!(held(&hosts[1]).await, LockState::By(turn));
        assert!(end_maintenance(&hosts[0].paths).unwrap());
        let over = absence(&hosts[0], 2).prove(Some(&account(&hosts[0])), false).await.unwrap();
        assert!(matches!(over, ReleaseVerdict::GiveBack { .. }), "{over:?}");
    });
}

#[test]
fn who_speaks_fleetlock_takes_the_same_turn_and_gives_it_back_by_the_same_proof() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = formed(&world).await;
        let zincati = br#"{ "client_params": { "id": "e0f3745b108f471cbd4883c6fbed8cdd", "group": "mock-workers" } }"#;
        let zincati = client(zincati).unwrap();
        let no = |answer: FleetLockResponse| {
            (answer.status, answer.failure.map(|failure| failure.value).unwrap_or_default())
        };
        // Both at once: one goes. Asking again changes nothing.
        let (first, second) = (absence(&hosts[0], 1), absence(&hosts[1], 1));
        let (one, two) = tokio::join!(pre_reboot(&first, &zincati), pre_reboot(&second, &zincati));
        let (goes, other) = if one == FleetLockResponse::YES { (0, 1) } else { (1, 0) };
        assert!((one == FleetLockResponse::YES) != (two == FleetLockResponse::YES), "{one:?} {two:?}");
        assert_eq!(pre_reboot(&absence(&hosts[goes], 1), &zincati).await, FleetLockResponse::YES);
        assert!(held(&hosts[other]).await.turn().unwrap().reason.contains("FleetLock: mock-workers"));
        let (status, why) = no(pre_reboot(&absence(&hosts[other], 1), &zincati).await);
        assert!(status == 409 && why.contains(" holds the reboot lock"), "{status}: {why}");
        // What holds everybody else's shutdown back says the same; who goes anyway waits.
        let facts = absence(&hosts[other], 1).facts().await;
        let Inhibitor::Block { why } = inhibitor(&facts) else { panic!("not held back") };
        assert!(why.contains("holds the reboot lock"), "{why}");
        assert!(matches!(may_go_in_passing(&facts), Safety::NotNow { .. }));
        assert_eq!(inhibitor(&absence(&hosts[goes], 1).facts().await), Inhibitor::Needless);
        // It is going down, and comes back: then it is proved, and not by its word.
        let going = steady_state(&absence(&hosts[goes], 1), Some(&account(&hosts[goes])), true).await;
        assert!(no(going).1.contains("systemd is taking it down"));
        hosts[goes].crash();
        hosts[goes].reconcile(PATIENCE).await;
        healthy(&hosts[other]).await;
        let back = absence(&hosts[goes], 2);
        assert_eq!(steady_state(&back, None, false).await.status, 409, "no run has accounted for this boot");
        let waiting = Status { phase: quorate_master::status::Phase::Waiting, ..account(&hosts[goes]) };
        let (status, why) = no(steady_state(&back, Some(&waiting), false).await);
        assert!(status == 409 && why.contains("it waits for"), "{status}: {why}");
        assert_eq!(steady_state(&back, Some(&account(&hosts[goes])), false).await, FleetLockResponse::YES);
        assert_eq!(held(&hosts[other]).await, LockState::Free);
        // One that does not go after all says so, and need not wait for two minutes. It ends no other one's turn.
        tell(&hosts, |notice| notice).await;
        assert_eq!(pre_reboot(&absence(&hosts[other], 1), &zincati).await, FleetLockResponse::YES);
        assert_eq!(
            steady_state(&back, Some(&account(&hosts[goes])), false).await,
            FleetLockResponse::YES,
            "not its turn"
        );
        assert!(held(&hosts[goes]).await.turn().is_some());
        assert_eq!(
            steady_state(&absence(&hosts[other], 1), Some(&account(&hosts[other])), false).await,
            FleetLockResponse::YES
        );
        assert_eq!(held(&hosts[goes]).await, LockState::Free);
        // What an administrator took with 'quorate reboot' is not for a client to end.
        tell(&hosts, |notice| notice).await;
        assert!(matches!(ask(&hosts[other], 1).await, LockOutcome::Taken(..)));
        let kept = steady_state(&absence(&hosts[other], 1), Some(&account(&hosts[other])), false).await;
        assert_eq!(kept.status, 409, "{kept:?}");
    });
}

#[test]
fn a_shutdown_that_is_under_way_waits_for_the_turn_and_takes_it_where_the_others_are_a_quorum() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = formed(&world).await;
        // Nothing was told for minutes: no reason to wait for a host that goes down, which may have to wait for that
        // one.
        tell(&hosts[1..], |notice| Notice { phase: quorate_master::status::Phase::Failed, ..notice }).await;
        let (one, two) = (absence(&hosts[0], 1), absence(&hosts[1], 1));
        let (one, two) =
            tokio::join!(one.take_in_passing("x", may_go_in_passing), two.take_in_passing("x", may_go_in_passing));
        let (one, two) = (one.unwrap(), two.unwrap());
        let (goes, other) = if one.is_ok() { (0, 1) } else { (1, 0) };
        assert!(one.is_ok() != two.is_ok(), "{one:?} {two:?}");
        let lost = if goes == 0 { two } else { one };
        assert!(matches!(&lost, Err(Safety::NotNow { .. })), "{lost:?}");
        assert!(absence(&hosts[goes], 1).take_in_passing("x", may_go_in_passing).await.unwrap().is_ok(), "its own");
        hosts[goes].crash();
        // Taken away by name while it is down: the second one still waits, now for the quorum.
        healthy_but_one(&hosts[other]).await;
        absence(&hosts[other], 1).release(&hosts[goes].desired.me.clone(), false).await.unwrap();
        let ruled = absence(&hosts[other], 1).take_in_passing("x", may_go_in_passing).await.unwrap();
        assert!(matches!(&ruled, Err(Safety::NotNow { why, .. }) if why.contains("1 of 3 voters")), "{ruled:?}");
        hosts[goes].reconcile(PATIENCE).await;
        healthy(&hosts[other]).await;
        assert!(absence(&hosts[other], 1).take_in_passing("x", may_go_in_passing).await.unwrap().is_ok());
    });
}

/// Waits until the others have noticed that one is gone, and lead themselves.
async fn healthy_but_one(host: &Host) {
    let until = Instant::now() + PATIENCE;
    loop {
        if let Ok((_, outlook, _)) = absence(host, 0).look().await
            && outlook.conditions.values().filter(|condition| **condition == Condition::Healthy).count() == 2
        {
            return;
        }
        assert!(Instant::now() < until, "the others never got well");
        sleep(Duration::from_millis(300)).await;
    }
}
