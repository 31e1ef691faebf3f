//! The decision tables of spec/turns.md, row by row.

use super::permission::{
    Cluster, Facts, List, Membership, Peer, PeerReport, Taking, hands_on, may_ask, may_change_members, may_go,
    may_release, may_stop, may_take, passes,
};
use super::proof::{CALLED_OFF_AFTER_S, ReleaseFacts, ReleaseVerdict, is_looked_for, is_over};
use super::{BootId, LockState, Operation, Purpose, RebootLock};
use crate::quorum::membership::Safety;
use crate::reboot_lock::testing::{at, boot, name, turn};
use quorate_base::ident::Generation;
use std::time::Duration;

pub(crate) fn fine(number: usize) -> Peer {
    let told = PeerReport { generation: Generation(4), open: None, trying: None, router: true, ails: None };
    Peer { name: name(number), seat: Membership::Voter, unhealthy: None, told: Some(told) }
}

/// Returns what m1 of `masters` sees when all is well.
pub(crate) fn well(masters: usize) -> (Facts, List) {
    let list = List {
        own: Membership::Voter,
        leads: false,
        peers: (2..=masters).map(fine).collect(),
        strangers: Vec::new(),
        changed_by: Some(Generation(4)),
        held: LockState::Free,
        at_work: None,
        alarms: Vec::new(),
    };
    (Facts { me: name(1), generation: Generation(4), cluster: Cluster::Read(list.clone()) }, list)
}

fn asked(list: List) -> Safety {
    may_go(&Facts { cluster: Cluster::Read(list), ..well(3).0 })
}

#[test]
fn a_master_may_go_when_all_others_are_healthy_voters_that_run_its_manifest_and_only_then() {
    for masters in [3, 4, 5, 7] {
        assert_eq!(may_go(&well(masters).0), Safety::Safe, "{masters}");
    }
    let told = |change: fn(&mut PeerReport)| move |list: &mut List| change(list.peers[1].told.as_mut().unwrap());
    type Row = (&'static str, Box<dyn Fn(&mut List)>, &'static str);
    let table: Vec<Row> = vec![
        ("turn", Box::new(|list| list.held = LockState::By(turn(2, 1))), "m2 being healthy again"),
        ("unreadable", Box::new(|list| list.held = LockState::Unreadable { why: "x".into() }), "the same version"),
        ("work", Box::new(|list| list.at_work = Some("m2 defragments its member".into())), "the end of that work"),
        ("behind", Box::new(|list| list.changed_by = Some(Generation(5))), "generation 5 on this master"),
        ("learner", Box::new(|list| list.own = Membership::Learner), "its vote"),
        ("absent", Box::new(|list| list.own = Membership::Absent), "its vote"),
        ("stranger", Box::new(|list| list.strangers.push(("9 (m9)".into(), Membership::Voter))), "its removal"),
        ("new learner", Box::new(|list| list.strangers.push(("9 (m9)".into(), Membership::Learner))), "its removal"),
        ("alarm", Box::new(|list| list.alarms.push("NOSPACE".into())), "disarmed"),
        ("joining", Box::new(|list| list.peers[1].seat = Membership::Learner), "m3 getting its vote"),
        ("missing", Box::new(|list| list.peers[1].seat = Membership::Absent), "m3 joining"),
        ("dead", Box::new(|list| list.peers[0].unhealthy = Some("no answer".into())), "m2 being healthy"),
        ("silent", Box::new(|list| list.peers[1].told = None), "its next run"),
        ("older", Box::new(told(|told| told.generation = Generation(3))), "generation 4 on m3"),
        ("newer", Box::new(told(|told| told.generation = Generation(5))), "generation 5 on this master"),
        ("trial", Box::new(told(|told| told.trying = Some(Generation(5)))), "the end of that try"),
        ("open", Box::new(told(|told| told.open = Some("it waits".into()))), "m3 converging"),
        ("router", Box::new(told(|told| told.router = false)), "m3 being a Backup"),
        ("ails", Box::new(told(|told| told.ails = Some("disk full".into()))), "'quorate status' on m3"),
    ];
    for (row, change, awaited) in table {
        let mut list = well(3).1;
        change(&mut list);
        let Safety::NotNow { until, .. } = asked(list) else { panic!("{row}: not held back") };
        assert!(until.contains(awaited), "{row}: {until}");
    }
}

#[test]
fn only_a_holder_that_waits_for_nothing_else_moves_the_leadership() {
    let hands_on = |list| hands_on(&Facts { cluster: Cluster::Read(list), ..well(3).0 }, Operation::Reboot);
    let holder = List { leads: true, held: LockState::By(turn(1, 1)), ..well(3).1 };
    assert!(hands_on(holder.clone()));
    assert!(!hands_on(List { held: LockState::Free, ..holder.clone() }));
    assert!(!hands_on(List { at_work: Some("m2 is rebooting".into()), ..holder }));
}

#[test]
fn a_holders_shutdown_needs_the_claim_before_another_may_pass_its_lock() {
    for (owner, second, expected) in [
        (Operation::Reboot, 0, [false, false]),
        (Operation::Image, 400, [true, false]),
        (Operation::Image, 1000, [true, true]),
        (Operation::KubernetesRenewal, 0, [true, false]),
        (Operation::Maintenance, 0, [true, true]),
    ] {
        let turn = RebootLock { owner: Some(owner), ..turn(1, 1) };
        assert_eq!([1, 2].map(|me| passes(&turn, &name(me), Operation::Reboot, at(second))), expected, "{owner:?}");
    }
}

#[test]
fn without_a_read_with_quorum_no_master_may_go() {
    let rows = [Cluster::Unformed, Cluster::Recovering, Cluster::NotRead { why: "no answer".into() }];
    for cluster in rows {
        let ruling = may_go(&Facts { cluster: cluster.clone(), ..well(3).0 });
        assert!(matches!(ruling, Safety::NotNow { .. }), "{cluster:?}: {ruling:?}");
    }
}

#[test]
fn where_no_vote_can_be_spared_the_answer_is_never_with_what_to_do_instead() {
    for masters in [1, 2] {
        let ruling = may_go(&well(masters).0);
        let Safety::Never { instead, .. } = ruling else { panic!("{masters}: {ruling:?}") };
        assert!(instead.contains("systemctl reboot"), "{instead}");
    }
}

#[test]
fn a_holder_may_go_once_more_and_the_turn_of_a_replaced_master_is_void() {
    for boot in [1, 2] {
        let own = List { held: LockState::By(turn(1, boot)), ..well(3).1 };
        assert_eq!(asked(own), Safety::Safe, "its own turn is no reason to wait");
    }
    let masters = [name(1), name(2), name(3)];
    assert_eq!(LockState::By(turn(9, 1)).among(&masters), LockState::Free);
    assert_eq!(LockState::By(turn(3, 1)).among(&masters), LockState::By(turn(3, 1)));
    let strange = LockState::Unreadable { why: "x".into() };
    assert_eq!(strange.among(&masters), strange, "it may be any master's");
}

#[test]
fn the_key_is_written_over_nobody_elses() {
    let taking = |held: LockState| may_take(&held, &name(1), &boot(1), Operation::Reboot);
    assert_eq!(taking(owned(1, Operation::Network)), Taking::Write, "a run would release that one at once");
    assert_eq!(taking(LockState::Free), Taking::Write);
    assert_eq!(taking(LockState::By(turn(1, 1))), Taking::Has);
    assert_eq!(taking(LockState::By(turn(1, 2))), Taking::Write);
    assert_eq!(taking(LockState::By(turn(2, 1))), Taking::Not);
    assert_eq!(taking(LockState::Unreadable { why: "x".into() }), Taking::Not);
}

#[test]
fn the_member_list_stays_as_it_is_while_another_master_is_away_on_purpose() {
    assert!(may_change_members(&LockState::By(turn(2, 1)), &name(1)).is_err());
    assert!(may_change_members(&LockState::Unreadable { why: "x".into() }, &name(1)).is_err());
    for held in [LockState::Free, LockState::By(turn(1, 1))] {
        assert_eq!(may_change_members(&held, &name(1)), Ok(()), "{held:?}");
    }
}

#[test]
fn a_turn_is_taken_away_from_a_holder_that_does_not_answer_or_by_the_holder_that_stays() {
    let maintained = RebootLock { purpose: Purpose::Maintenance, ..turn(1, 2) };
    let table = [
        (turn(1, 1), 2, false, false, Ok(())),
        (turn(1, 1), 2, false, true, Err("'quorate turn' on m1")),
        (turn(1, 1), 1, false, true, Ok(())),
        (turn(1, 1), 1, true, true, Err("once it is back")),
        (maintained.clone(), 2, false, false, Ok(())),
        (maintained, 1, false, true, Err("'quorate maintenance end'")),
    ];
    for (turn, by, stopping, answers, expected) in table {
        let ruled = may_release(&turn, &name(by), stopping, answers);
        match (&ruled, expected) {
            (Ok(()), Ok(())) => {}
            (Err((_, instead)), Err(words)) => assert!(instead.contains(words), "{instead}"),
            _ => panic!("{turn} by m{by}, {stopping}, {answers}: {ruled:?}"),
        }
    }
}

pub(super) fn back() -> ReleaseFacts {
    ReleaseFacts {
        me: name(1),
        boot: boot(2),
        now: at(CALLED_OFF_AFTER_S),
        stopping: false,
        maintenance: false,
        seat: Membership::Voter,
        unhealthy: None,
        lags: None,
        open: None,
        router: true,
        ails: None,
    }
}

#[test]
fn a_turn_ends_when_its_holder_is_back_and_in_order_and_by_nothing_less() {
    let held = LockState::By(turn(1, 1));
    assert!(matches!(is_over(&held, &back()), ReleaseVerdict::GiveBack { .. }));
    type Row = (Box<dyn Fn(&mut ReleaseFacts)>, &'static str);
    let table: Vec<Row> = vec![
        (Box::new(|here| here.stopping = true), "systemd is taking it down"),
        (Box::new(|here| here.maintenance = true), "quorate maintenance end"),
        (Box::new(|here| here.seat = Membership::Learner), "its vote"),
        (Box::new(|here| here.seat = Membership::Absent), "joining"),
        (Box::new(|here| here.unhealthy = Some("no leader".into())), "no leader"),
        (Box::new(|here| here.lags = Some("900 entries behind".into())), "900 entries"),
        (Box::new(|here| here.open = Some("it waits".into())), "it waits"),
        (Box::new(|here| here.router = false), "Backup or Active"),
        (Box::new(|here| here.ails = Some("a probe fails".into())), "a probe fails"),
    ];
    for (change, awaited) in table {
        let mut here = back();
        change(&mut here);
        let ReleaseVerdict::Kept { until } = is_over(&held, &here) else { panic!("{awaited}: given back") };
        assert!(until.contains(awaited), "{until}");
    }
    for other in [LockState::Free, LockState::By(turn(2, 1)), LockState::Unreadable { why: "x".into() }] {
        assert_eq!(is_over(&other, &back()), ReleaseVerdict::NotMine, "{other:?}");
    }
}

#[test]
fn a_reboot_that_does_not_come_is_left_alone_for_a_while_and_then_called_off() {
    let held = LockState::By(turn(1, 2));
    let after = |seconds| is_over(&held, &ReleaseFacts { now: at(seconds), ..back() });
    for fresh in [0, 1, CALLED_OFF_AFTER_S - 1, -3600] {
        assert!(matches!(after(fresh), ReleaseVerdict::Kept { .. }), "{fresh}");
    }
    assert!(matches!(after(CALLED_OFF_AFTER_S), ReleaseVerdict::GiveBack { .. }));
    let maintained = LockState::By(RebootLock { purpose: Purpose::Maintenance, ..turn(1, 2) });
    let ended = is_over(&maintained, &ReleaseFacts { now: at(1), ..back() });
    assert!(matches!(ended, ReleaseVerdict::GiveBack { .. }), "ended by the administrator: {ended:?}");
}

#[test]
fn a_turn_reads_back_as_it_was_written_and_what_is_not_understood_is_not_free() {
    let text = serde_json::to_vec(&turn(2, 7)).unwrap();
    assert_eq!(LockState::read(Some(&text)), LockState::By(turn(2, 7)));
    assert_eq!(LockState::read(None), LockState::Free);
    for strange in [&b""[..], b"{}", b"m2"] {
        assert!(matches!(LockState::read(Some(strange)), LockState::Unreadable { .. }), "{strange:?}");
    }
    let (kernel, systemd) = ("0A7e5ac0-ffee-40d1-a1b2-c3d4e5f60701\n", "0a7e5ac0ffee40d1a1b2c3d4e5f60701");
    assert_eq!(BootId::read(kernel), BootId::read(systemd));
    assert_eq!(BootId::read("none"), None);
}

#[test]
fn the_run_at_boot_looks_for_a_proof_that_may_come_in_seconds() {
    let cases = [
        (true, true, 0, true),
        (true, true, 14, true),
        (true, true, 15, false),
        // It waits for more than a probe.
        (true, false, 0, false),
        // The host may be about to go.
        (false, true, 0, false),
    ];
    for (at_boot, converged, waited_s, looks) in cases {
        assert_eq!(is_looked_for(at_boot, converged, Duration::from_secs(waited_s)), looks, "{at_boot} {converged}");
    }
}

fn owned(holder: usize, owner: Operation) -> LockState {
    LockState::By(RebootLock {
        purpose: owner.purpose(),
        owner: Some(owner),
        reason: "network change".into(),
        ..turn(holder, 1)
    })
}

#[test]
fn each_owner_is_spared_only_the_rules_that_it_waives() {
    use Operation::*;
    fn moved(list: &mut List, strangers: usize) {
        (list.own, list.strangers) = (Membership::Absent, vec![("old".into(), Membership::Voter); strangers]);
    }
    type Row = (fn(&mut List), &'static [Operation]);
    let table: [Row; 12] = [
        (|list| list.peers[0].unhealthy = Some("silent".into()), &[]),
        (|list| list.at_work = Some("m2 defragments".into()), &[]),
        (|list| list.held = owned(2, Network), &[]),
        (|list| list.held = owned(1, Maintenance), &[Reboot, Image, FleetLock, Maintenance]),
        (|list| list.held = owned(1, Network), &[Reboot, Image, FleetLock, Maintenance, Network]),
        (|list| list.held = owned(1, Migration), &[Migration]),
        (|list| list.peers[0].told.as_mut().unwrap().ails = Some("probe".into()), &[Network, Migration]),
        (|list| list.peers[0].told.as_mut().unwrap().router = false, &[Migration]),
        (|list| list.leads = true, &[Reboot, Image, FleetLock, Maintenance, Network, Migration]),
        (|list| moved(list, 1), &[Network]),
        (|list| moved(list, 2), &[]),
        (|list| list.strangers.push(("old".into(), Membership::Voter)), &[]),
    ];
    for (row, (change, granted)) in table.into_iter().enumerate() {
        let (facts, mut list) = well(3);
        change(&mut list);
        let facts = Facts { cluster: Cluster::Read(list.clone()), ..facts };
        for owner in [Reboot, Image, FleetLock, Maintenance, Network, Migration] {
            assert_eq!(may_ask(&facts, owner) == Safety::Safe, granted.contains(&owner), "{row} {owner:?}");
            assert_eq!(may_stop(&facts, owner) == Safety::Safe, list.held == owned(1, owner), "{row} {owner:?}");
        }
    }
}

#[test]
fn the_locks_of_earlier_and_later_releases_have_an_owner() {
    let migration = "migration; if it was interrupted, run 'quorate migrate' again";
    for (purpose, reason, more, owner) in [
        ("reboot", "network change", "", Operation::Network),
        ("reboot", "FleetLock: default 1", "", Operation::FleetLock),
        ("reboot", "FleetLocker: x", "", Operation::Reboot),
        ("maintenance", migration, "", Operation::Migration),
        ("maintenance", "network change", "", Operation::Maintenance),
        ("reboot", "network change", r#","owner":"reboot""#, Operation::Reboot),
        ("maintenance", "", r#","owner":"later""#, Operation::Other),
    ] {
        let head = r#""holder":"m1","boot":"1","since":"2026-01-01T00:00:00Z""#;
        let text = format!(r#"{{{head},"purpose":"{purpose}","reason":"{reason}"{more}}}"#);
        assert_eq!(LockState::read(Some(text.as_bytes())).turn().map(RebootLock::owner), Some(owner), "{text}");
        assert_eq!(owner.purpose().to_string(), purpose);
    }
}

#[test]
fn a_network_trial_keeps_the_lock_until_its_member_and_router_are_back() {
    let here = ReleaseFacts { boot: boot(1), now: at(1), open: Some("reverted".into()), ..back() };
    let is_kept =
        |here: ReleaseFacts| matches!(is_over(&owned(1, Operation::Network), &here), ReleaseVerdict::Kept { .. });
    assert!(is_kept(ReleaseFacts { router: false, ..here.clone() }));
    assert!(is_kept(ReleaseFacts { unhealthy: Some("no leader".into()), ..here.clone() }));
    assert!(!is_kept(here));
}

#[test]
fn a_master_that_needs_its_recovery_key_reboots_only_in_maintenance() {
    use super::permission::unattended;
    for owner in [Operation::Reboot, Operation::Image, Operation::FleetLock] {
        assert!(unattended(owner, true).is_some() && unattended(owner, false).is_none());
    }
    assert_eq!(unattended(Operation::Maintenance, true), None);
}
