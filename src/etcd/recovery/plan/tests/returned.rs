//! Lost masters that return after a recovery and have a quorum of their own.

use super::*;
use crate::plan::reset::may_archive;
use crate::recovery::current::choose;
use quorate_base::code::Code;

fn old() -> MemberList {
    healthy().view.unwrap()
}

/// Returns the cluster that generation 5 recovered.
fn new() -> MemberList {
    MemberList { generation: Some(Generation(5)), ..followed([voter(2)]).unwrap() }
}

fn follows(lost: u64) -> Desired {
    Desired { follows: Some(lost), generation: Generation(6), ..sealed(NEW) }
}

/// Returns a running member of the old cluster that has read `views`.
fn returned(desired: &Desired, views: &[MemberList]) -> Observed {
    Observed { view: choose(desired, Some(ETCD), views), ..healthy() }
}

#[test]
fn a_master_with_the_new_manifest_archives_its_data_despite_its_quorum() {
    for desired in [follows(ETCD), follows(0xa), directive(2, false)] {
        for views in [[old(), new()], [new(), old()]] {
            assert_eq!(outline(&desired, &returned(&desired, &views)), "stop removed archive", "{desired:?}");
        }
        let unreadable = MemberList { unreadable: Some("torn".into()), ..new() };
        assert_eq!(outline(&desired, &returned(&desired, &[old(), unreadable])), "stop");
    }
}

#[test]
fn one_witness_of_the_recovery_stops_etcd_and_keeps_the_data() {
    let unrecorded = MemberList { recovered: None, ..new() };
    for (desired, views, hold, code) in [
        (sealed(ETCD), vec![old(), new()], "REFUSE", Code::ClusterReplaced),
        (desired(), vec![old(), new()], "REFUSE", Code::ClusterReplaced),
        (follows(0xa), vec![old(), unrecorded], "REFUSE", Code::DataOfOtherCluster),
    ] {
        let running = returned(&desired, &views);
        let note = if code == Code::ClusterReplaced { "remember " } else { "" };
        assert_eq!(outline(&desired, &running), format!("stop {note}{hold}"));
        let stopped = Observed { unit: UnitState::Inactive, replaced: Some(desired.edition()), ..running };
        assert_eq!(outline(&desired, &stopped), hold);
        assert_eq!(plan(&desired, &stopped).blocked[0].code, code);
        assert_eq!(may_archive(&desired, &stopped).is_ok(), code == Code::DataOfOtherCluster);
    }
}

#[test]
fn a_master_remembers_its_replacement_until_a_later_manifest_keeps_its_cluster() {
    let booted =
        Observed { unit: UnitState::Inactive, view: None, replaced: Some(sealed(ETCD).edition()), ..healthy() };
    let later = |desired| Desired { generation: Generation(9), ..desired };
    for desired in [sealed(ETCD), later(directive(2, false)), later(follows(ETCD))] {
        assert_eq!(outline(&desired, &booted), "REFUSE");
    }
    assert_eq!(outline(&later(sealed(ETCD)), &booted), "forget");
    let hears =
        Observed { recovery: survivor().recovery.map(|it| RecoverySeen { hears_successor: true, ..it }), ..healthy() };
    assert_eq!(outline(&follows(ETCD), &hears), "stop remember REFUSE");
    assert_eq!(outline(&sealed(ETCD), &hears), "", "a packet alone stops nothing");
}

#[test]
fn without_a_witness_follows_only_keeps_a_member_from_starting() {
    let running = returned(&follows(ETCD), &[]);
    assert_eq!(outline(&follows(ETCD), &running), "REFUSE");
    assert_eq!(outline(&follows(ETCD), &Observed { unit: UnitState::Inactive, ..running }), "WAIT");
}

#[test]
fn a_cancelled_recovery_an_unrelated_cluster_and_a_mistyped_id_stop_no_member() {
    let cancelled = Desired { generation: Generation(6), ..sealed(ETCD) };
    assert_eq!(outline(&cancelled, &returned(&cancelled, &[old(), new()])), "");
    let unrelated = MemberList { recovered: None, ..new() };
    assert_eq!(outline(&sealed(ETCD), &returned(&sealed(ETCD), &[old(), unrelated])), "");
    assert_eq!(outline(&sealed(0xbad), &returned(&sealed(0xbad), &[old()])), "refute");
}

#[test]
fn survivors_and_empty_masters_do_not_take_the_old_majority_for_the_cluster() {
    for desired in [follows(ETCD), follows(0xa), directive(2, false)] {
        assert_eq!(choose(&desired, Some(NEW), &[old()]), None);
        for own in [Some(NEW), None] {
            assert_eq!(choose(&desired, own, &[old(), new()]), Some(new()));
        }
    }
    let view = followed([voter(2), unstarted(3)]);
    let joiner = Observed {
        view,
        peers: [(name(1), PeerSeen::Members { cluster: ETCD, members: vec![voter(1)] })].into(),
        ..wiped(removed())
    };
    assert_eq!(outline(&follows(ETCD), &joiner), "env:join joining start");
}

#[test]
fn no_remedy_gives_up_the_recovered_cluster() {
    for desired in [follows(ETCD), follows(0xa), directive(2, false)] {
        let empty = Observed { view: choose(&desired, None, &[old()]), ..wiped(removed()) };
        for seen in [returned(&desired, &[]), empty] {
            let remedy = &plan(&desired, &seen).blocked[0].unblock;
            assert!(!remedy.contains("follows:") && !remedy.contains(&format!("{ETCD:016x}")), "{remedy}");
        }
    }
}
