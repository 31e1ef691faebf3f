//! Rows of a damaged log, a full disk, a stuck learner, and versions with known faults.

use super::*;
use crate::cluster::compare::Comparison;
use crate::local::highwater::seal::Secret;
use crate::local::wal::damage::Damage;
use crate::local::wal::tail::Log;
use crate::plan::replaced::{NOTE, PANICKED};
use crate::service::step::Programs;

#[test]
fn fault_19_a_damaged_log_is_replaced_by_its_own_master_with_the_others_quorum_and_kept_otherwise() {
    let torn = |held: MarkerState, view| Observed {
        data: DataDirectory::HasWal,
        damage: Some(Damage { segment: "0.wal".into(), offset: 64, why: "a checksum".into() }),
        unit: UnitState::Failed { result: "exit-code".into(), status: None },
        held,
        view,
        ..fresh()
    };
    let all = || view([voter(1), voter(2), voter(3)]);
    for held in [formed(), joining()] {
        assert_eq!(outline(&desired(), &torn(held.clone(), all())), "removed archive");
        assert_eq!(outline(&desired(), &torn(held.clone(), None)), "WAIT", "no quorum: it may be the last copy");
        let mut down = torn(held.clone(), all());
        down.conditions.insert(2, Condition::Unhealthy { why: "does not answer".into() });
        assert_eq!(outline(&desired(), &down), "WAIT", "two voters of three are needed without it");
        let other = all().map(|view| MemberList { cluster: 0xbad, ..view });
        assert_eq!(outline(&desired(), &torn(held.clone(), other)), "REFUSE");
    }
    assert_eq!(outline(&desired(), &torn(executed(), all())), "REFUSE", "whose member it was is not certain");
}

#[test]
fn data_from_which_etcd_panics_again_is_given_up_where_the_others_can_do_without_it() {
    let seen = |status, view| Observed {
        data: DataDirectory::HasWal,
        unit: UnitState::Failed { result: "exit-code".into(), status },
        held: formed(),
        past: highwater::Seen {
            log: Some(Log { cluster: ETCD, member: 3, term: 2, commit: 100, last: 100 }),
            ..highwater::Seen::default()
        },
        view,
        ..fresh()
    };
    let all = || view([voter(1), voter(2), voter(3)]);
    let first = seen(Some(PANICKED), all());
    assert_eq!(outline(&desired(), &first), "note env start", "another leader may remember less");
    let noted = |seen: Observed, last: u64| {
        let digest = quorate_base::ident::Digest::of(format!("{last}\n").as_bytes());
        let note = (seen.places.run.join(NOTE), ObservedFile::Present { digest, mode: 0o644 });
        Observed { files: [note].into(), ..seen }
    };
    let again = || noted(seen(Some(PANICKED), all()), 100);
    assert_eq!(outline(&desired(), &again()), "removed archive");
    assert_eq!(outline(&desired(), &noted(first, 99)), "note env start", "it ran in between");
    let versions =
        |own: &str, ran: &str| Programs { own: Some(own.into()), ran: Some(ran.into()), ..Programs::default() };
    for (why, other) in [
        ("it is no panic", noted(seen(Some(1), all()), 100)),
        ("a signal ended it", noted(seen(None, all()), 100)),
        ("it may be the last copy", noted(seen(Some(PANICKED), None), 100)),
        ("the disk is full", Observed { room: Err("5 MiB free".into()), ..again() }),
        ("the image is new", Observed { programs: versions("3.5.31", "3.5.30"), ..again() }),
        ("it began only now", Observed { held: joining(), ..again() }),
    ] {
        assert_eq!(outline(&desired(), &other), "env start", "{why}");
    }
    let mut down = again();
    down.conditions.insert(2, Condition::Unhealthy { why: "does not answer".into() });
    assert_eq!(outline(&desired(), &down), "env start", "two voters of three are needed without it");
}

#[test]
fn data_that_differs_is_replaced_by_its_own_master_where_the_others_agree_and_are_healthy() {
    let differ = |odd: &[&str], agreed| {
        Some(Comparison::Differ { odd: odd.iter().map(|name| (*name).to_owned()).collect(), agreed })
    };
    let versions = |third: &str| [(1, "3.5.30".into()), (2, "3.5.30".into()), (3, third.into())].into();
    let seen = |hashes| Observed { hashes, versions: versions("3.5.30"), ..healthy() };
    assert_eq!(outline(&desired(), &seen(differ(&["m3"], true))), "stop removed archive");
    for other in [
        None,
        Some(Comparison::Alike { members: 3 }),
        Some(Comparison::Unknown { why: "m2: no answer".into() }),
        differ(&["m1"], true),
        differ(&["m1", "m2", "m3"], false),
    ] {
        assert_eq!(outline(&desired(), &seen(other.clone())), "", "{other:?}");
    }
    let odd = || seen(differ(&["m3"], true));
    let mixed = Observed { versions: versions("3.5.16"), ..odd() };
    assert_eq!(outline(&desired(), &mixed), "", "other versions may hash the same data differently");
    let unasked = Observed { versions: [(1, "3.5.30".into())].into(), ..odd() };
    assert_eq!(outline(&desired(), &unasked), "");
    let mut down = odd();
    down.conditions.insert(2, Condition::Unhealthy { why: "does not answer".into() });
    assert_eq!(outline(&desired(), &down), "WAIT", "it is one of two voters that are left");
    let learner = Observed { held: joining(), local: answers(Role::Learner), ..odd() };
    assert!(!outline(&desired(), &learner).contains("archive"), "it takes its data from the others anyway");
}

#[test]
fn fault_26_a_partition_without_room_begins_no_membership_and_an_existing_one_is_started() {
    let full = |seen: Observed| Observed { room: Err("5 MiB free".into()), ..seen };
    for held in [MarkerState::Nothing, committed(), formed()] {
        let seen = Observed { held, view: view([voter(1), voter(2)]), ..fresh() };
        assert_eq!(outline(&desired(), &full(seen)), "REFUSE");
    }
    let existing = Observed { data: DataDirectory::HasWal, held: formed(), ..fresh() };
    assert_eq!(outline(&desired(), &full(existing)), "env start");
}

#[test]
fn a_membership_begins_only_on_a_measured_disk_and_one_that_began_goes_on() {
    let slow = Measured { sync: Some(SyncTime { p99_us: 30_000, median_us: 29_000 }), ..good() };
    let with = |measured: &Option<(Measured, Recent)>, seen: Observed| {
        outline(&desired(), &Observed { measured: measured.clone(), ..seen })
    };
    let lost = || Observed { view: view([voter(1), voter(2), voter(3)]), ..fresh() };
    let joins = || Observed { view: view([voter(1), voter(2)]), ..fresh() };
    for measured in [None, Some((slow.clone(), Recent::No)), Some((good(), Recent::No))] {
        for seen in [fresh(), joins(), lost(), Observed { held: prepared(), ..fresh() }] {
            assert_eq!(with(&measured, seen), "measure", "{measured:?}");
        }
    }
    let measured = Some((slow, Recent::Yes));
    for seen in [fresh(), joins(), lost()] {
        assert_eq!(with(&measured, seen), "REFUSE");
    }
    // All others count on these, or wait for them.
    let added = Observed { view: view([voter(1), voter(2), unstarted(3)]), ..fresh() };
    let agreed = Observed { held: committed(), ..fresh() };
    let existing = Observed { data: DataDirectory::HasWal, held: formed(), ..fresh() };
    for seen in [added, agreed, existing] {
        assert!(with(&measured, seen).contains("start"));
    }
}

#[test]
fn a_step_that_etcd_cannot_make_starts_and_joins_nothing() {
    let programs = |own: &str, ran: Option<&str>| Programs {
        own: Some(own.into()),
        ran: ran.map(str::to_owned),
        ..Programs::default()
    };
    let existing = || Observed { data: DataDirectory::HasWal, held: formed(), ..fresh() };
    let unread = Programs { unread: Some("I/O error".into()), ..programs("3.7.0", Some("3.6.16")) };
    assert_eq!(outline(&desired(), &Observed { programs: unread, ..existing() }), "WAIT");
    let joins = || Observed {
        view: view([voter(1), voter(2)]),
        versions: [(1, "3.5.30".into()), (2, "3.6.16".into())].into(),
        ..fresh()
    };
    for (own, starts, joins_them) in [("3.5.30", true, true), ("3.6.16", true, true), ("3.7.3", false, false)] {
        let seen = Observed { programs: programs(own, Some("3.5.30")), ..existing() };
        assert_eq!(outline(&desired(), &seen) == "env start", starts, "{own}");
        let seen = Observed { programs: programs(own, None), ..joins() };
        assert_eq!(outline(&desired(), &seen) != "REFUSE", joins_them, "{own}");
    }
    let seen = Observed { programs: programs("3.6.16", Some("3.5.30")), ..existing() };
    let plan = plan(&desired(), &seen);
    let soon = |step: &Step<Action>| match &step.action {
        Action::Render { file } => String::from_utf8_lossy(&file.content).contains("ETCD_SNAPSHOT_COUNT=100\n"),
        _ => false,
    };
    assert!(plan.steps.iter().any(soon), "3.7 reads no log of 3.5 that no snapshot follows: {plan:?}");
}

#[test]
fn a_stuck_learner_is_given_up_by_its_own_master_whether_it_answers_or_not() {
    let learner = Listed { role: Role::Learner, ..voter(3) };
    let still =
        |still| Watched { still: [(3, still)].into(), applied: [(1, 1000), (3, 10)].into(), ..Watched::default() };
    let seen = |local, watched| Observed {
        held: joining(),
        local,
        watched,
        view: view([voter(1), voter(2), learner.clone()]),
        ..healthy()
    };
    let silent = || Local::Silent { why: "timed out".into() };
    for local in [answers(Role::Learner), silent()] {
        assert_eq!(outline(&desired(), &seen(local, still(REJOIN_AFTER))), "remove");
    }
    let shortly_before = still(REJOIN_AFTER - std::time::Duration::from_secs(1));
    assert_eq!(outline(&desired(), &seen(answers(Role::Learner), shortly_before.clone())), "promote");
    assert_eq!(outline(&desired(), &seen(silent(), shortly_before)), "WAIT");
    let voter = Observed { held: joining(), watched: still(REJOIN_AFTER), ..healthy() };
    assert_eq!(outline(&desired(), &voter), "record", "it was promoted after all");
}

#[test]
fn fault_18_no_member_list_is_changed_by_a_version_that_would_do_harm_by_it() {
    let with = |version: &str| Observed {
        versions: [(1, "3.5.30".into()), (2, version.into())].into(),
        view: view([voter(1), voter(2)]),
        ..fresh()
    };
    assert_eq!(outline(&desired(), &with("3.5.30")), "add");
    assert_eq!(outline(&desired(), &with("3.5.2")), "REFUSE");
    assert_eq!(outline(&desired(), &with("devel")), "REFUSE");
    let named = plan(&desired(), &with("3.5.16"));
    assert!(named.steps[0].why.contains("note that 2 (m2) runs etcd 3.5.16"), "{named:?}");
    let stale = Observed { view: view([voter(1), voter(2), voter(3)]), ..with("3.6.0") };
    assert_eq!(outline(&desired(), &stale), "REFUSE", "a removal is a change, too");
    let running = Observed { versions: [(3, "3.5.0".into())].into(), unit: UnitState::Inactive, ..healthy() };
    assert_eq!(outline(&desired(), &running), "start", "what was a member is started in any case");
}

#[test]
fn fault_05_data_that_went_back_in_time_is_not_started() {
    let past = |member, last| highwater::Seen {
        mark: Some(highwater::Mark { cluster: ETCD, member: 3, term: 2, applied: 100 }),
        log: Some(Log { cluster: ETCD, member, term: 2, commit: last, last }),
        ..highwater::Seen::default()
    };
    for held in [formed(), joining()] {
        for unit in [UnitState::Inactive, UnitState::Failed { result: "exit-code".into(), status: None }] {
            let seen = |past, view| Observed {
                data: DataDirectory::HasWal,
                held: held.clone(),
                unit: unit.clone(),
                past,
                view,
                ..fresh()
            };
            assert_eq!(outline(&desired(), &seen(past(3, 100), None)), "env start");
            assert_eq!(outline(&desired(), &seen(past(3, 99), None)), "WAIT", "a majority may rest on what it forgot");
            let others = || view([voter(1), voter(2), voter(3)]);
            assert_eq!(outline(&desired(), &seen(past(3, 99), others())), "removed archive", "then it rejoins");
            let mark = past(3, 0).mark.unwrap();
            let secret = || Secret::of([1; 32]);
            let by = |secret: Secret| {
                others().map(|view| MemberList { marks: [(name(3), secret.seal(mark))].into(), ..view })
            };
            let forgot = || highwater::Seen { mark: None, secret: Some(secret()), ..past(3, 99) };
            let remembers = by(secret());
            assert_eq!(
                outline(&desired(), &seen(forgot(), remembers)),
                "removed archive",
                "its mark went back as well"
            );
            let forged = by(Secret::of([2; 32]));
            assert_eq!(outline(&desired(), &seen(forgot(), forged)), "env start", "another master wrote it");
            assert_eq!(outline(&desired(), &seen(past(4, 200), None)), "REFUSE", "another member's data");
            assert_eq!(outline(&desired(), &seen(past(4, 200), others())), "REFUSE", "and it is kept");
        }
    }
}

#[test]
fn a_member_that_a_peer_refuses_does_not_wait_for_a_majority() {
    let awaited = |seen: &Observed| plan(&desired(), seen).blocked.remove(0).unblock;
    let mut seen = Observed { view: None, ..healthy() };
    assert_eq!(
        awaited(&seen),
        "a majority of the members being up and connected; if they run, allow TCP port 2380 between them"
    );
    seen.peers.insert(name(2), PeerSeen::HangsUp { why: "closed".into() });
    assert_eq!(awaited(&seen), "etcd accepting this host's certificate");
    assert_eq!(plan(&desired(), &seen).blocked[0].code, Code::EtcdUnknown, "help for no-quorum points to a recovery");
    let remedy = seen.shut_out().unwrap().remedy;
    assert!(remedy.contains("on m2") && remedy.contains("does not list member 3,"), "{remedy}");
    assert_eq!(Observed { peers: seen.peers, ..healthy() }.shut_out(), None, "a quorum read outweighs it");
}
