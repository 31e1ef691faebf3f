use crate::cluster::list::Listed;
use crate::cluster::{MemberList, PeerSeen, Recovered};
use crate::marker::round::Nonce;
use crate::marker::{Begun, Marker, MarkerState, Stage};
use crate::plan::plan;
use crate::plan::tests::{
    ETCD, answers, committed, desired, executed, formed, fresh, healthy, joining, name, outline, prepared, removed,
    sealed, unstarted, view, voter,
};
use crate::{DataDirectory, Desired, Local, Observed, RecoverySeen, Role};
use quorate_base::ident::Generation;
use quorate_model::manifest::earlier::Earlier;
use quorate_model::manifest::{EtcdPhase, Recovery};
use quorate_system::systemd::UnitState;
use std::collections::BTreeMap;

mod backup;
mod live;
mod returned;

/// The cluster that came out of the recovery of `ETCD`.
const NEW: u64 = 0xf0110;

fn at(text: &str) -> jiff::Timestamp {
    text.parse().unwrap()
}

/// Returns what a directive that names `from` asks of m3.
fn directive(from: u8, snapshot: bool) -> Desired {
    let snapshot = snapshot.then(|| quorate_base::ident::Digest::of(b"snapshot"));
    let expires_at = at("2026-11-23T06:00:00Z");
    let order =
        Recovery { lost: ETCD, from: name(from), snapshot, backup: None, instead_of: None, discards: None, expires_at };
    Desired { phase: EtcdPhase::Recovery(order), ..desired() }
}

fn nonce() -> Nonce {
    Nonce::of([9; 16])
}

fn begun(stage: Stage) -> MarkerState {
    let begun = Begun { lost: ETCD, member: 3, nonce: nonce(), snapshot: None, stage };
    MarkerState::Marker(Marker::Recovering { cluster: desired().cluster, begun })
}

/// Returns a member list of the lost cluster, as a peer port shows it.
fn of_lost() -> PeerSeen {
    PeerSeen::Members { cluster: ETCD, members: [1, 2, 3].map(voter).into() }
}

/// Returns the survivor m3: etcd runs on the data of the lost cluster and no other master is up.
fn survivor() -> Observed {
    let down = || PeerSeen::NotListening;
    Observed {
        data: DataDirectory::HasWal,
        held: formed(),
        unit: UnitState::Changing,
        local: Local::Silent { why: "no leader".into() },
        peers: [(name(1), down()), (name(2), down())].into(),
        view: None,
        recovery: Some(RecoverySeen {
            is_attended: false,
            hears_successor: false,
            is_refuted: false,
            now: at("2026-11-23T01:00:00Z"),
            own_port: of_lost(),
        }),
        ..healthy()
    }
}

/// Returns a master without data while the directive is in force.
fn wiped(held: MarkerState) -> Observed {
    Observed { data: DataDirectory::Empty, held, unit: UnitState::Inactive, ..no_port(survivor()) }
}

fn no_port(seen: Observed) -> Observed {
    let recovery = seen.recovery.map(|recovery| RecoverySeen { own_port: PeerSeen::NotListening, ..recovery });
    Observed { recovery, ..seen }
}

/// Returns the new cluster, with these voters, recorded as following `ETCD`.
fn followed(members: impl IntoIterator<Item = Listed>) -> Option<MemberList> {
    let recovered = Some(Recovered { nonce: nonce(), by: Some(name(2)), given_up: vec![0xa, ETCD] });
    view(members).map(|view| MemberList { cluster: NEW, recovered, ..view })
}

fn why(desired: &Desired, seen: &Observed) -> String {
    plan(desired, seen).blocked.iter().map(|blocked| blocked.why.clone()).collect::<Vec<_>>().join("; ")
}

/// Returns the marker of a master that has begun `order`.
fn restoring(stage: Stage, order: &Desired) -> MarkerState {
    let MarkerState::Marker(Marker::Recovering { cluster, begun }) = begun(stage) else { panic!() };
    let begun = Begun { snapshot: order.recovery().unwrap().snapshot, ..begun };
    MarkerState::Marker(Marker::Recovering { cluster, begun })
}

#[test]
fn the_named_master_affirms_the_loss_then_sets_aside_restores_starts_and_records() {
    let order = directive(3, false);
    assert_eq!(outline(&order, &survivor()), "affirm");
    let with = |held: &MarkerState, data, unit| Observed { held: held.clone(), data, unit, ..survivor() };
    let affirmed = begun(Stage::Affirmed);
    assert_eq!(outline(&order, &with(&affirmed, DataDirectory::HasWal, UnitState::Changing)), "stop archive");
    assert_eq!(outline(&order, &with(&affirmed, DataDirectory::HasWal, UnitState::Inactive)), "archive");
    assert_eq!(outline(&order, &with(&affirmed, DataDirectory::Empty, UnitState::Inactive)), "aside");
    let aside = begun(Stage::Aside);
    assert_eq!(outline(&order, &with(&aside, DataDirectory::Empty, UnitState::Inactive)), "restore");
    assert_eq!(outline(&order, &with(&aside, DataDirectory::HasWal, UnitState::Inactive)), "start");
    let Local::Answers(status) = answers(Role::Voter) else { panic!() };
    let runs = |cluster| Observed {
        local: Local::Answers(crate::LocalStatus { cluster, ..status.clone() }),
        view: view([voter(3)]).map(|view| MemberList { cluster, ..view }),
        ..with(&aside, DataDirectory::HasWal, UnitState::Active)
    };
    assert_eq!(outline(&order, &runs(NEW)), "record-recovery");
    assert_eq!(outline(&order, &runs(ETCD)), "REFUSE", "the old data was put back");
    let done = Observed { held: formed_as(NEW), ..runs(NEW) };
    assert_eq!(outline(&order, &done), "", "a later run finds nothing to do");
}

fn formed_as(etcd: u64) -> MarkerState {
    MarkerState::Marker(Marker::Formed { cluster: desired().cluster, etcd, member: 3 })
}

#[test]
fn a_recovery_is_not_begun_on_any_doubt() {
    let order = directive(3, false);
    let late = survivor().recovery.map(|recovery| RecoverySeen { now: at("2026-11-23T06:00:00Z"), ..recovery });
    let refuted = survivor().recovery.map(|recovery| RecoverySeen { is_refuted: true, ..recovery });
    let two_up: BTreeMap<_, _> = [(name(1), of_lost()), (name(2), PeerSeen::NotListening)].into();
    let learner = Listed { role: Role::Learner, ..voter(1) };
    let one_learns = PeerSeen::Members { cluster: ETCD, members: vec![learner, voter(2), voter(3), voter(4)] };
    let foreign = PeerSeen::Members { cluster: NEW, members: [1, 2, 3].map(voter).into() };
    let beside = |port: PeerSeen| {
        let recovery = survivor().recovery.map(|recovery| RecoverySeen { own_port: port.clone(), ..recovery });
        let peers = [(name(1), port.clone()), (name(2), PeerSeen::NotListening)].into();
        Observed { recovery, peers, ..survivor() }
    };
    let table = [
        ("'spec.etcd.recovery' expired", Observed { recovery: late, ..survivor() }),
        ("2 of 3 voters", Observed { peers: two_up, ..survivor() }),
        ("it is not lost", Observed { recovery: refuted, ..survivor() }),
        (
            "has no record that it was recovered from",
            Observed { view: view([voter(1)]).map(|view| MemberList { cluster: NEW, ..view }), ..survivor() },
        ),
        ("does not run here as a member", no_port(survivor())),
        ("does not run here as a member", Observed { peers: survivor().peers, ..beside(foreign.clone()) }),
        ("m1 runs etcd cluster f0110", beside(foreign)),
        ("not been checked", Observed { recovery: None, ..survivor() }),
    ];
    for (expected, seen) in table {
        assert!(!outline(&order, &seen).contains("affirm"), "{expected}");
        assert!(why(&order, &seen).contains(expected), "{expected}: {}", why(&order, &seen));
    }
    assert_eq!(outline(&order, &beside(one_learns)), "affirm", "a learner is no vote");
    let silent = PeerSeen::Silent { why: "timed out".into() };
    let away = Observed { peers: [(name(1), silent.clone()), (name(2), silent)].into(), ..survivor() };
    assert_eq!(outline(&order, &away), "affirm", "that the silent ones are lost is what was signed");
}

#[test]
fn a_recovery_that_was_begun_goes_on_after_its_end_and_stops_when_it_is_not_asked_for() {
    let late = survivor().recovery.map(|recovery| RecoverySeen { now: at("2027-01-01T00:00:00Z"), ..recovery });
    let seen = Observed { recovery: late, held: begun(Stage::Affirmed), unit: UnitState::Inactive, ..survivor() };
    assert_eq!(outline(&directive(3, false), &seen), "archive");
    for desired in [desired(), directive(2, false)] {
        assert_eq!(outline(&desired, &seen), "REFUSE", "{:?}", desired.phase);
    }
}

#[test]
fn a_directive_that_is_not_about_this_masters_data_changes_nothing() {
    let order = directive(3, false);
    let replayed = Observed { held: formed_as(NEW), unit: UnitState::Inactive, view: None, ..survivor() };
    assert_eq!(outline(&order, &replayed), "start", "it has been carried out: this is the data of the new cluster");
    let lost_again = wiped(formed_as(NEW));
    for order in [directive(3, false), directive(3, true)] {
        assert_eq!(outline(&order, &lost_again), "WAIT", "carried out before, and the data is gone");
        assert_eq!(outline(&order, &wiped(removed())), "WAIT");
    }
    for held in [MarkerState::Nothing, prepared(), committed()] {
        assert_eq!(outline(&order, &Observed { held, ..survivor() }), "REFUSE", "no master knows whose data this is");
    }
}

#[test]
fn a_master_killed_in_genesis_knows_its_cluster_from_its_own_etcd() {
    let order = directive(3, false);
    assert_eq!(outline(&order, &Observed { held: executed(), ..survivor() }), "affirm");
    let stopped = Observed { held: executed(), unit: UnitState::Inactive, ..no_port(survivor()) };
    assert_eq!(outline(&order, &stopped), "start");
}

#[test]
fn without_data_the_named_master_needs_a_snapshot() {
    for held in [MarkerState::Nothing, formed(), joining(), executed()] {
        assert_eq!(outline(&directive(3, false), &wiped(held.clone())), "WAIT", "{held:?}");
        assert_eq!(outline(&directive(3, true), &wiped(held.clone())), "affirm", "{held:?}");
    }
    let both = [(name(1), of_lost()), (name(2), of_lost())].into();
    let alive = Observed { peers: both, ..wiped(MarkerState::Nothing) };
    assert_eq!(outline(&directive(3, true), &alive), "REFUSE", "a majority runs");
    let damaged =
        Observed { unit: UnitState::Failed { result: "exit-code".into(), status: None }, ..no_port(survivor()) };
    assert_eq!(outline(&directive(3, false), &damaged), "start WAIT", "its own etcd has to show whose data this is");
    assert_eq!(outline(&directive(3, true), &damaged), "affirm", "a snapshot needs no data");
}

#[test]
fn fault_24_the_others_keep_their_data_until_the_new_cluster_records_that_it_follows() {
    let order = directive(2, false);
    let mine = |view| Observed { view, ..survivor() };
    assert!(why(&order, &mine(None)).contains("has not been recovered yet"));
    assert!(!outline(&order, &mine(None)).contains("archive"));
    let unrecorded = view([voter(2)]).map(|view| MemberList { cluster: NEW, ..view });
    assert!(!outline(&order, &mine(unrecorded)).contains("archive"));
    for held in [formed(), joining(), executed()] {
        let seen = Observed { held, ..mine(followed([voter(2)])) };
        assert_eq!(outline(&order, &seen), "stop removed archive");
    }
    // It was away, and the manifest was sealed again meanwhile.
    assert_eq!(outline(&sealed(NEW), &mine(followed([voter(1), voter(2)]))), "stop removed archive");
    assert_eq!(outline(&sealed(0xbad), &mine(followed([voter(2)]))), "REFUSE", "another cluster than the sealed one");
    let old_manifest = outline(&desired(), &mine(followed([voter(2)])));
    assert!(!old_manifest.contains("archive"), "{old_manifest}");
    // On the far side of a partition the cluster is alive.
    let alive = mine(view([voter(1), voter(2), voter(3)]));
    assert!(why(&order, &alive).contains("it is not lost"));
}

#[test]
fn an_empty_master_joins_only_the_cluster_that_follows() {
    let order = directive(2, false);
    for held in [MarkerState::Nothing, prepared(), committed(), executed(), joining(), formed(), removed()] {
        let seen = |view| Observed { view, ..wiped(held.clone()) };
        assert_eq!(outline(&order, &seen(None)), "WAIT", "{held:?}");
        assert_eq!(outline(&order, &seen(followed([voter(2)]))), "add", "back from one voter: {held:?}");
        assert_eq!(outline(&order, &seen(followed([voter(2), unstarted(3)]))), "env:join joining start", "{held:?}");
        assert_eq!(outline(&order, &seen(view([voter(1), voter(2)]))), "REFUSE", "the lost cluster is alive");
        let unrecorded = view([voter(2)]).map(|view| MemberList { cluster: NEW, ..view });
        assert_eq!(outline(&order, &seen(unrecorded)), "WAIT");
    }
    let never = Observed { view: view([voter(2)]), ..fresh() };
    assert_eq!(outline(&desired(), &never), "REFUSE", "from any other single voter nothing grows");
}

#[test]
fn a_recovery_that_lost_against_a_later_one_puts_its_data_aside() {
    let recovered = Some(Recovered { nonce: Nonce::of([8; 16]), by: None, given_up: vec![ETCD] });
    let other = view([voter(2)]).map(|view| MemberList { cluster: 0xbeef, recovered, ..view });
    for (stage, steps) in [(Stage::Affirmed, "stop removed archive"), (Stage::Aside, "stop archive removed")] {
        let seen = Observed { held: begun(stage), view: other.clone(), ..survivor() };
        assert_eq!(outline(&directive(2, false), &seen), steps);
        let empty = Observed { data: DataDirectory::Empty, unit: UnitState::Inactive, ..seen };
        assert_eq!(outline(&directive(2, false), &empty), "removed");
    }
    // Its own record, read back through another member: killed right after it was made.
    let own =
        Observed { held: begun(Stage::Aside), view: followed([voter(3)]), unit: UnitState::Inactive, ..survivor() };
    assert_eq!(outline(&directive(3, false), &own), "start");
}

fn instead(from: u8, of: u8) -> Desired {
    let mut desired = directive(from, false);
    let EtcdPhase::Recovery(order) = &mut desired.phase else { panic!() };
    order.instead_of = Some(name(of));
    desired
}

/// Returns a log whose data is the member 3 of `cluster`, etcd stopped.
fn stopped_with(held: MarkerState, cluster: u64) -> Observed {
    let log = crate::local::wal::tail::Log { cluster, member: 3, term: 2, commit: 9, last: 9 };
    let past = crate::local::highwater::Seen { log: Some(log), ..Default::default() };
    Observed { held, past, unit: UnitState::Inactive, ..no_port(survivor()) }
}

/// Returns whether it runs `cluster` alone, and reads with quorum.
fn runs_alone(held: MarkerState, cluster: u64, by: u8) -> Observed {
    let Local::Answers(status) = answers(Role::Voter) else { panic!() };
    let recovered = Some(Recovered { nonce: nonce(), by: Some(name(by)), given_up: vec![ETCD] });
    Observed {
        held,
        unit: UnitState::Active,
        local: Local::Answers(crate::LocalStatus { cluster, ..status }),
        view: view([voter(3)]).map(|view| MemberList { cluster, recovered, ..view }),
        ..survivor()
    }
}

#[test]
fn a_restored_backup_with_the_record_of_an_earlier_recovery_is_kept() {
    let mut seen = runs_alone(begun(Stage::Aside), NEW, 2);
    seen.view.as_mut().unwrap().recovered = other_recovery().unwrap().recovered;
    let steps = plan(&directive(3, false), &seen).steps;
    assert!(matches!(steps[0].action, crate::Action::Recovery(crate::RecoveryStep::Record { .. })));
}

/// The exploration's case: generation 2 recovered from m3, generation 3 recovers the same lost cluster from m2.
#[test]
fn a_recovery_that_a_later_directive_ends_leaves_one_cluster_however_far_it_was() {
    let order = instead(2, 3);
    let untouched = Observed { held: begun(Stage::Affirmed), unit: UnitState::Inactive, ..survivor() };
    assert_eq!(
        outline(&order, &untouched),
        "WAIT",
        "the lost cluster's data is kept until m2 has carried its own over"
    );
    let joined = Observed { view: other_recovery(), ..untouched.clone() };
    assert_eq!(outline(&order, &joined), "removed archive");
    let restored = stopped_with(begun(Stage::Aside), NEW);
    assert_eq!(outline(&order, &restored), "removed archive", "what it restored ends; the old data is in the archive");
    let running = Observed { unit: UnitState::Active, ..restored.clone() };
    assert_eq!(outline(&order, &running), "stop removed archive");
    let nothing = Observed { data: DataDirectory::Empty, unit: UnitState::Inactive, ..running.clone() };
    assert_eq!(outline(&order, &nothing), "WAIT", "it was killed before it restored anything");
    assert_eq!(outline(&order, &runs_alone(formed_as(NEW), NEW, 3)), "stop removed archive", "it came out already");
    assert_eq!(outline(&order, &wiped(removed())), "WAIT", "then it waits for the other one");
    // What the directive asks for is left alone, by all that are in it, also while its first member is listed no
    // longer.
    assert!(!outline(&order, &runs_alone(formed_as(NEW), NEW, 2)).contains("archive"));
    assert!(
        !outline(&directive(2, false), &runs_alone(formed_as(NEW), NEW, 3)).contains("archive"),
        "the manifest did not end it"
    );
}

fn other_recovery() -> Option<MemberList> {
    let recovered = Some(Recovered { nonce: Nonce::of([8; 16]), by: Some(name(2)), given_up: vec![ETCD] });
    view([voter(2)]).map(|view| MemberList { cluster: 0xbeef, recovered, ..view })
}

#[test]
fn a_sealed_manifest_ends_what_was_begun_and_did_not_become_its_cluster() {
    let follows = |cluster| Desired { follows: Some(ETCD), ..sealed(cluster) };
    let untouched = Observed { held: begun(Stage::Affirmed), unit: UnitState::Inactive, ..survivor() };
    assert_eq!(outline(&follows(0xbeef), &untouched), "WAIT", "its cluster came out elsewhere");
    assert_eq!(outline(&follows(0xbeef), &Observed { view: other_recovery(), ..untouched.clone() }), "removed archive");
    let restored = stopped_with(begun(Stage::Aside), NEW);
    assert_eq!(outline(&follows(NEW), &restored), "start", "it is the cluster that was sealed");
    assert_eq!(outline(&follows(0xbeef), &restored), "removed archive");
    assert_eq!(outline(&sealed(0xbeef), &restored), "REFUSE", "a wrong id is not enough");
    // Two clusters met: each came out of the same lost one, and the signed manifest names the one that goes on.
    assert_eq!(outline(&follows(0xbeef), &runs_alone(formed_as(NEW), NEW, 3)), "stop removed archive");
    assert_eq!(outline(&sealed(0xbeef), &runs_alone(formed_as(NEW), NEW, 3)), "refute");
    assert_eq!(outline(&follows(NEW), &runs_alone(formed_as(NEW), NEW, 3)), "");
}

/// Each end that the words name as a way out is one.
#[test]
fn a_recovery_that_nothing_asks_for_any_longer_has_the_ways_out_that_its_words_name() {
    let untouched = Observed { held: begun(Stage::Affirmed), unit: UnitState::Inactive, ..survivor() };
    assert_eq!(outline(&directive(2, false), &untouched), "REFUSE");
    let said = plan(&directive(2, false), &untouched).blocked[0].unblock.clone();
    assert!(said.contains("'from: m3' to finish") && said.contains("'insteadOf: m3'"), "{said}");
    assert_eq!(outline(&directive(3, false), &untouched), "archive", "signed again it goes on");
    assert_eq!(
        outline(&instead(2, 3), &Observed { view: other_recovery(), ..untouched.clone() }),
        "removed archive",
        "ended"
    );
    // The lost cluster was not lost.
    assert_eq!(outline(&sealed(ETCD), &untouched), "marker", "its data is untouched: a member as before");
    let aside = Observed { data: DataDirectory::Empty, held: begun(Stage::Aside), ..untouched.clone() };
    assert_eq!(outline(&sealed(ETCD), &aside), "aside");
    assert_eq!(outline(&sealed(ETCD), &Observed { held: begun(Stage::Affirmed), ..aside }), "put-back marker");
    let unsealed = plan(&desired(), &untouched);
    assert!(unsealed.blocked[0].unblock.contains("'formed'"), "{unsealed:?}");
}

/// The master without memory that is named with a snapshot, and those that remember another recovery.
#[test]
fn a_recovery_is_not_begun_while_another_one_of_the_same_cluster_may_be_under_way() {
    let table = [
        (Earlier::Clear, "affirm", ""),
        (Earlier::Nothing, "REFUSE", "no generation before this recovery"),
        (Earlier::From { generation: Generation(2), master: name(2) }, "REFUSE", "generation 2 asked m2"),
        (Earlier::Unknown { why: "torn".into() }, "REFUSE", "torn"),
        (Earlier::NotAsked, "WAIT", "not been checked"),
    ];
    for (earlier, decision, words) in table {
        for (snapshot, seen) in [(true, wiped(MarkerState::Nothing)), (true, survivor()), (false, survivor())] {
            let order = Desired { earlier: earlier.clone(), ..directive(3, snapshot) };
            let decided = outline(&order, &seen);
            assert!(decided.split(' ').next_back() == Some(decision), "{earlier:?} {snapshot}: {decided}");
            assert!(why(&order, &seen).contains(words), "{}", why(&order, &seen));
            // What was begun is finished, and the others join whatever they remember.
            let begun = Observed { held: restoring(Stage::Affirmed, &order), unit: UnitState::Inactive, ..survivor() };
            assert_eq!(outline(&order, &begun), "archive");
            let other = Desired { earlier: earlier.clone(), ..directive(2, snapshot) };
            assert!(why(&other, &seen).contains("has not been recovered yet"), "{}", why(&other, &seen));
        }
    }
    let remedy = |earlier| {
        let order = Desired { earlier, ..directive(3, true) };
        plan(&order, &wiped(MarkerState::Nothing)).blocked[0].unblock.clone()
    };
    assert!(remedy(Earlier::Nothing).contains("clusterId: \"00000000000000c1\""), "{}", remedy(Earlier::Nothing));
    let asked = remedy(Earlier::From { generation: Generation(2), master: name(2) });
    assert!(asked.contains("'insteadOf: m2'"), "{asked}");
}

/// Two members of what m1 restored, of which one is away: it reads with no quorum, and its port shows another cluster.
#[test]
fn another_cluster_at_a_peer_s_port_is_no_silence() {
    let shown = PeerSeen::Members { cluster: NEW, members: [1, 2].map(voter).into() };
    let peers: BTreeMap<_, _> = [(name(1), shown), (name(2), PeerSeen::NotListening)].into();
    for (snapshot, seen) in [(true, wiped(MarkerState::Nothing)), (false, survivor())] {
        let seen = Observed { peers: peers.clone(), ..seen };
        assert!(!outline(&directive(3, snapshot), &seen).contains("affirm"));
        let said = why(&directive(3, snapshot), &seen);
        assert!(said.contains("m1 runs etcd cluster f0110"), "{said}");
    }
}

#[test]
fn any_quorum_stops_a_recovery_and_only_that_of_the_lost_cluster_refutes_it() {
    for (read, running, expected) in
        [(None, 1, None), (None, 2, Some(false)), (Some(NEW), 1, Some(false)), (Some(ETCD), 1, Some(true))]
    {
        let (m1, ports) = (name(1), (1..=running).map(|master| (name(master), of_lost())).collect());
        let reads = Vec::from_iter(read.map(|cluster| (&m1, cluster)));
        let found = crate::recovery::begin::sign_of_life(&directive(3, false), ETCD, &reads, &ports);
        assert_eq!(found.map(|it| it.refutes_order), expected, "{read:?}, {running} running");
    }
}

#[test]
fn only_a_recovery_that_restarts_the_api_server_skips_the_wait_for_its_reconnection() {
    use crate::upkeep::restart::needs_reconnection;
    assert!(!needs_reconnection(&directive(1, true), true));
    assert!(needs_reconnection(&directive(1, true), false));
    assert!(needs_reconnection(&desired(), true));
}
