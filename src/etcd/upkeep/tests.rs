use super::*;
use crate::cluster::claim::{Claim, Claimed, Work};
use crate::cluster::list::Listed;
use crate::cluster::{Condition, MemberList};
use crate::plan::tests::{address, answers, desired, healthy, name, outline, unstarted, view, voter};
use crate::{Desired, Local, LocalStatus, Observed, Role};
use quorate_base::ident::Generation;
use quorate_base::plan::Hold;
use quorate_model::manifest::scalar::Size;
use quorate_model::manifest::settings::EtcdSettings;
use std::time::Duration;

fn claimed(number: u8) -> Claimed {
    Claimed::By(Claim { holder: name(number), work: Work::Restart })
}

fn of(claimed: Claimed) -> Option<MemberList> {
    view([voter(1), voter(2), voter(3)]).map(|view| MemberList { claimed, ..view })
}

/// Returns what a manifest with another heartbeat asks of m3.
fn changed() -> Desired {
    let settings = EtcdSettings { heartbeat: Duration::from_millis(300), ..EtcdSettings::default() };
    Desired { settings, ..desired() }
}

/// Returns m3 as it should be, but for the settings of [`changed`]; the environment is there already.
pub(crate) fn behind() -> Observed {
    let conditions = [1, 2, 3].map(|id| (id, Condition::Healthy)).into();
    Observed { conditions, view: of(Claimed::Free), ..healthy() }
}

#[test]
fn other_settings_restart_the_member_with_the_claim_and_only_while_everybody_is_healthy() {
    let roll = "env take stop settings start";
    assert_eq!(outline(&changed(), &behind()), roll);
    assert_eq!(outline(&changed(), &Observed { view: of(claimed(3)), ..behind() }), roll, "a run that was killed");
    assert_eq!(outline(&changed(), &Observed { view: of(claimed(4)), ..behind() }), roll, "m4 is no master: void");
    for other in [1, 2] {
        assert_eq!(outline(&changed(), &Observed { view: of(claimed(other)), ..behind() }), "env WAIT", "m{other}");
    }
    let unreadable = of(Claimed::read(Some(b"{\"holder\":\"m2\",\"work\":\"fly\"}")));
    assert_eq!(outline(&changed(), &Observed { view: unreadable, ..behind() }), "env WAIT");
    for member in [1, 2, 3] {
        for condition in [
            None,
            Some(Condition::Unhealthy { why: "no answer".into() }),
            Some(Condition::NotAsked { why: "no key".into() }),
        ] {
            let mut seen = behind();
            seen.conditions.remove(&member);
            seen.conditions.extend(condition.clone().map(|condition| (member, condition)));
            assert_eq!(outline(&changed(), &seen), "env WAIT", "{member}: {condition:?}");
        }
    }
    let newer = of(Claimed::Free).map(|view| MemberList { generation: Some(Generation(9)), ..view });
    assert_eq!(outline(&changed(), &Observed { view: newer, ..behind() }), "env WAIT");
    // The simulated world found two members that did not reach each other, and followed the one that went.
    let leads = of(Claimed::Free).map(|view| MemberList { leader: 3, ..view });
    assert_eq!(outline(&changed(), &Observed { view: leads, ..behind() }), "env take", "another one leads first");
    let others: [(&str, Vec<Listed>); 3] = [
        ("a learner", vec![voter(1), voter(3), unstarted(2)]),
        ("one is missing", vec![voter(1), voter(3)]),
        ("a stranger", vec![voter(1), voter(2), voter(3), voter(5)]),
    ];
    for (what, members) in others {
        let mut seen = Observed { view: view(members), ..behind() };
        seen.conditions.insert(5, Condition::Healthy);
        assert!(!outline(&changed(), &seen).contains("stop"), "{what}");
    }
}

#[test]
fn no_work_on_a_member_begins_while_another_master_is_away_on_purpose() {
    use quorate_model::reboot_lock::{BootId, LockState, Purpose, RebootLock};
    let of = |holder: u8| {
        let boot = BootId::read(&"0".repeat(32)).unwrap();
        let (reason, since) = (String::new(), "2026-01-01T00:00:00Z".parse().unwrap());
        LockState::By(RebootLock {
            holder: name(holder),
            boot,
            purpose: Purpose::Maintenance,
            owner: None,
            reason,
            since,
            image: None,
            had_fault: false,
        })
    };
    let with = |turn: LockState, seen: Observed| {
        let view = seen.view.clone().map(|view| MemberList { turn, ..view });
        Observed { view, ..seen }
    };
    let rows = [(of(1), false), (of(2), false), (of(3), true), (of(4), true), (LockState::Free, true)];
    for (turn, begins) in rows {
        let restart = outline(&changed(), &with(turn.clone(), behind()));
        assert_eq!(restart, if begins { "env take stop settings start" } else { "env WAIT" }, "{turn:?}");
        let defragment = outline(&desired(), &with(turn.clone(), fragmented(&[])));
        assert_eq!(defragment.contains("take"), begins, "{turn:?}: {defragment}");
        let seen = with(turn.clone(), behind());
        let (desired, none) = (desired(), std::collections::BTreeMap::new());
        let view = seen.view.as_ref().unwrap();
        let facts = Facts { desired: &desired, view, conditions: &seen.conditions, applied: &none };
        match (may_begin(facts), begins) {
            (Ok(()), true) => {}
            (Err((why, until)), false) => {
                assert!(
                    why.contains("holds the reboot lock") && until.contains("quorate turn release"),
                    "{why}; {until}"
                );
            }
            (ruled, _) => panic!("{turn:?}: {ruled:?}"),
        }
    }
}

#[test]
fn a_member_that_is_back_and_healthy_gives_the_claim_back() {
    let back = |condition| {
        let conditions = [(3, condition)].into();
        Observed { view: of(claimed(3)), conditions, ..healthy() }
    };
    assert_eq!(outline(&desired(), &back(Condition::Healthy)), "give");
    assert_eq!(outline(&desired(), &back(Condition::Unhealthy { why: "it follows no leader".into() })), "WAIT");
    let others = Observed { view: of(claimed(1)), ..healthy() };
    assert_eq!(outline(&desired(), &others), "", "another one's claim is its own business");
}

#[test]
fn a_member_that_starts_anyway_takes_the_new_settings_with_it() {
    use quorate_system::systemd::UnitState;
    for unit in [UnitState::Inactive, UnitState::Failed { result: "exit-code".into(), status: None }] {
        let seen = Observed { unit, local: crate::Local::Silent { why: "down".into() }, view: None, ..behind() };
        assert_eq!(outline(&changed(), &seen), "env start");
        let notes = |step: &quorate_base::plan::Step<_>| matches!(&step.action, crate::Action::Render { file } if file.path.ends_with("settings"));
        assert!(crate::plan::plan(&changed(), &seen).steps.iter().any(notes), "what it runs with from now on");
    }
    let starting = Observed { unit: UnitState::Changing, view: None, ..behind() };
    assert_eq!(outline(&changed(), &starting), "env WAIT", "the note is about the process that starts");
}

#[test]
fn a_member_above_its_old_quota_restarts_without_a_claim_only_if_a_quorum_has_room() {
    let raised =
        Desired { settings: EtcdSettings { quota: Some(Size(2 << 30)), ..EtcdSettings::default() }, ..desired() };
    let Local::Answers(status) = behind().local else { unreachable!() };
    let seen = |database_bytes| {
        let local = Local::Answers(LocalStatus { database_bytes, ..status.clone() });
        Observed { local, running_quota: Some(1 << 30), ..behind() }
    };
    assert!(outline(&raised, &seen(1 << 29)).contains("take stop"));
    assert!(!outline(&raised, &seen(1 << 30)).contains("take"));
    assert_eq!(crate::plan::plan(&raised, &seen(1 << 30)).blocked[0].code, quorate_base::code::Code::QuotaNeedsRestart);
    let beside = |roomy: &[u64], claim| {
        outline(&raised, &Observed { roomy: roomy.iter().copied().collect(), view: of(claim), ..seen(1 << 30) })
    };
    assert_eq!(beside(&[1, 2], Claimed::Free), "env stop disarm settings start");
    assert_eq!(beside(&[1, 2], claimed(3)), "env stop disarm settings start");
    assert_eq!(beside(&[1, 2], claimed(1)), "env WAIT");
    assert_eq!(beside(&[1, 3], Claimed::Free), "env WAIT");
    let view = of(Claimed::Free).map(|view| MemberList { leader: 3, ..view });
    assert_eq!(outline(&raised, &Observed { roomy: [1, 2].into(), view, ..seen(1 << 30) }), "env lead");
    let is_roomy = |(database_bytes, bytes)| {
        quota::is_roomy(&seen(1 << 30), &LocalStatus { database_bytes, ..status.clone() }, bytes)
    };
    assert_eq!([(1 << 30, 2 << 30), (1 << 20, 1 << 30), (2 << 30, 2 << 30)].map(is_roomy), [true, false, false]);
}

#[test]
fn a_quota_below_what_the_database_has_restarts_nobody() {
    let small =
        Desired { settings: EtcdSettings { quota: Some(Size(1 << 30)), ..EtcdSettings::default() }, ..desired() };
    let seen = |database_bytes| Observed { database_bytes: Some(database_bytes), ..behind() };
    assert!(outline(&small, &seen(1 << 29)).contains("take stop"));
    assert_eq!(outline(&small, &seen(3 << 30)), "env REFUSE");
    let plan = crate::plan::plan(&small, &seen(3 << 30));
    let said = &plan.blocked[0];
    assert_eq!(said.hold, Hold::Refused);
    assert!(said.why.contains("the database has 3GiB, more than the quota of 1GiB"), "{}", said.why);
}

#[test]
fn a_claim_is_read_as_it_was_written_and_what_is_not_understood_stands_in_the_way() {
    let claim = Claim { holder: name(2), work: Work::Restart };
    assert_eq!(Claimed::read(Some(&serde_json::to_vec(&claim).unwrap())), Claimed::By(claim.clone()));
    assert_eq!(Claimed::read(None), Claimed::Free);
    for text in [&b""[..], b"{}", b"null", b"{\"holder\":\"m2\",\"work\":\"else\"}"] {
        assert!(matches!(Claimed::read(Some(text)), Claimed::Unreadable { .. }), "{text:?}");
    }
    let moved = Desired { members: [1, 3].map(|number| (name(number), address(number))).into(), ..desired() };
    assert!(Claimed::By(claim.clone()).in_the_way(&desired()).is_some());
    assert!(Claimed::By(claim).in_the_way(&moved).is_none());
}

/// Returns m3, whose own database is half free, and what else is.
fn fragmented(also: &[u64]) -> Observed {
    let Local::Answers(status) = answers(Role::Voter) else { panic!() };
    let local = Local::Answers(LocalStatus { database_bytes: 400 << 20, in_use_bytes: 100 << 20, ..status });
    Observed { local, fragmented: also.iter().copied().chain([3]).collect(), ..behind() }
}

fn claimed_for(number: u8, work: Work) -> Option<MemberList> {
    of(Claimed::By(Claim { holder: name(number), work }))
}

#[test]
fn a_database_is_written_anew_only_where_both_a_share_and_an_amount_are_free() {
    let Local::Answers(status) = answers(Role::Voter) else { panic!() };
    let bounds = EtcdSettings::default().defragment;
    // Mebibytes on disk, in use; worth it.
    let table = [
        (400, 100, true),
        (400, 220, true),
        (400, 221, false),
        (200, 99, true),
        (200, 101, false),
        (150, 60, false),
        (8000, 7000, false),
        (400, 0, false),
        (100, 400, false),
    ];
    for (database, used, worth) in table {
        let status = LocalStatus { database_bytes: database << 20, in_use_bytes: used << 20, ..status.clone() };
        assert_eq!(defragment::is_worth(&status, bounds), worth, "{database} {used}");
    }
}

#[test]
fn members_are_defragmented_with_the_claim_one_at_a_time_and_the_leader_last() {
    let go = "take defragment";
    let told = |change: &dyn Fn(&mut Observed)| {
        let mut seen = fragmented(&[]);
        change(&mut seen);
        outline(&desired(), &seen)
    };
    assert_eq!(told(&|_| ()), go);
    assert_eq!(told(&|seen| seen.view = claimed_for(3, Work::Defragment)), go, "a run that was killed");
    assert_eq!(told(&|seen| seen.view = claimed_for(1, Work::Defragment)), "WAIT", "m1 is at it");
    assert_eq!(told(&|seen| seen.view = claimed_for(1, Work::Restart)), "WAIT", "m1 restarts");
    assert_eq!(told(&|seen| drop(seen.conditions.remove(&2))), "WAIT", "m2 is not known to be healthy");
    let leads = |also: &[u64]| {
        let seen = fragmented(also);
        let view = seen.view.clone().map(|view| MemberList { leader: 3, ..view });
        outline(&desired(), &Observed { view, ..seen })
    };
    assert_eq!(leads(&[]), go, "the others are done; taking the claim hands leadership on");
    assert_eq!(leads(&[2]), "WAIT", "the leader is last");
    let beside_old = Observed { versions: [(2, "3.4.23".to_owned())].into(), ..fragmented(&[2]) };
    let view = beside_old.view.clone().map(|view| MemberList { leader: 3, ..view });
    assert_eq!(outline(&desired(), &Observed { view, ..beside_old }), go, "m2 is never done with that version");
    let ago = |seconds| move |seen: &mut Observed| seen.defragmented_ago = Some(Duration::from_secs(seconds));
    assert_eq!(told(&ago(60)), "", "it was tried a minute ago, whatever came of it");
    assert_eq!(told(&ago(300)), go);
    let done = |seen: &mut Observed| {
        seen.view = claimed_for(3, Work::Defragment);
        seen.defragmented_ago = Some(Duration::from_secs(1));
    };
    assert_eq!(told(&done), "give");
    let room = |bytes| move |seen: &mut Observed| seen.room_for_copy = Some(bytes);
    assert_eq!(told(&room(1)), "", "the copy would fill the disk");
    assert_eq!(told(&room(u64::MAX)), go);
    let filled = |seen: &mut Observed| (seen.view, seen.room_for_copy) = (claimed_for(3, Work::Defragment), Some(1));
    assert_eq!(told(&filled), "give", "the disk has filled since it took the claim");
    assert_eq!(outline(&changed(), &fragmented(&[])), "env take stop settings start", "one after the other");
}

#[test]
fn by_hand_a_member_is_defragmented_only_while_the_others_serve() {
    let Local::Answers(status) = answers(Role::Voter) else { panic!() };
    let serves = LocalStatus { leader: Some(1), ..status.clone() };
    let lost = LocalStatus { leader: None, ..status };
    let ask = |claimed: &Claimed, leader, second: Option<&LocalStatus>| {
        let members = [("m1", Role::Voter, Some(&serves)), ("m2", Role::Voter, second), ("m4", Role::Learner, None)];
        defragment::by_hand(&name(1), &quorate_model::reboot_lock::LockState::Free, claimed, leader, &members)
    };
    let beside_a_reboot = |status: &LocalStatus| {
        let held = quorate_model::reboot_lock::LockState::By(quorate_model::reboot_lock::testing::turn(2, 1));
        defragment::by_hand(&name(1), &held, &Claimed::Free, Some(1), &[("m2", Role::Voter, Some(status))])
    };
    assert!(beside_a_reboot(&serves).unwrap_err().contains("reboot lock"));
    assert_eq!(beside_a_reboot(&LocalStatus { alarms: vec!["NOSPACE".into()], ..serves.clone() }), Ok(()));
    assert!(ask(&Claimed::read(Some(b"{")), Some(1), Some(&serves)).is_err());
    assert_eq!(ask(&Claimed::Free, Some(1), Some(&serves)), Ok(()));
    let mine = Claimed::By(Claim { holder: name(1), work: Work::Restart });
    assert_eq!(ask(&mine, Some(1), Some(&serves)), Ok(()));
    assert!(ask(&claimed(2), Some(1), Some(&serves)).unwrap_err().starts_with("m2 restarts its member"));
    assert!(ask(&Claimed::Free, None, Some(&serves)).unwrap_err().contains("quorum"));
    let full = LocalStatus { alarms: vec!["alarm:NOSPACE".into()], ..serves.clone() };
    let beside_dead = [("m1", Role::Voter, Some(&full)), ("m2", Role::Voter, None)];
    assert_eq!(
        defragment::by_hand(&name(1), &quorate_model::reboot_lock::LockState::Free, &claimed(2), Some(1), &beside_dead),
        Ok(())
    );
    for silent in [None, Some(&lost)] {
        assert!(ask(&Claimed::Free, Some(1), silent).unwrap_err().starts_with("m2 does not serve"));
    }
}
