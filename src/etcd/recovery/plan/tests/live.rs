//! Orders that give up a cluster which works.

use super::*;
use crate::Action;
use crate::cluster::Edition;
use crate::recovery::current::{choose, obstacle};
use quorate_model::manifest::Discards;

fn with(seen: Observed, is_refuted: bool, source_port: Option<PeerSeen>) -> Observed {
    Observed { recovery: survivor().recovery.map(|it| RecoverySeen { is_refuted, source_port, ..it }), ..seen }
}

fn discarding(from: u8) -> Desired {
    let mut desired = directive(from, true);
    let EtcdPhase::Recovery(order) = &mut desired.phase else { panic!() };
    order.discards = Some(Discards::LiveCluster);
    desired
}

/// Returns the marker that the plan writes first.
fn written(order: &Desired, seen: &Observed) -> Marker {
    let plan = crate::plan::plan(order, seen);
    let Action::WriteMarker { marker } = &plan.steps[0].action else { panic!("{plan:?}") };
    marker.clone()
}

#[test]
fn a_master_that_has_seen_the_quorum_never_carries_the_order_out() {
    let wrong_id = Desired { follows: Some(ETCD), ..sealed(NEW) };
    for order in [directive(3, false), directive(3, true), wrong_id] {
        assert_eq!(outline(&order, &with(healthy(), false, None)), "refute");
        assert_eq!(outline(&order, &with(healthy(), true, None)), "REFUSE");
        let booted = with(Observed { unit: UnitState::Inactive, ..survivor() }, true, None);
        assert_eq!(outline(&order, &booted), "start REFUSE");
        assert_eq!(obstacle(&order, &booted), None, "it may hold the VIP");
    }
    let blank = |is_refuted, view| with(Observed { view, ..wiped(MarkerState::Nothing) }, is_refuted, None);
    assert_eq!(outline(&directive(3, true), &blank(false, healthy().view)), "refute");
    assert_eq!(outline(&directive(3, true), &blank(true, None)), "REFUSE");
    let interrupted = Observed { held: begun(Stage::Affirmed), view: healthy().view, ..survivor() };
    assert_eq!(outline(&directive(3, false), &interrupted), "refute");
    assert_eq!(outline(&directive(3, false), &with(interrupted, true, None)), "REFUSE");
}

#[test]
fn a_live_cluster_is_discarded_by_its_source_first_and_restored_once_it_takes_no_writes() {
    assert_eq!(outline(&discarding(3), &with(healthy(), false, None)), "affirm");
    let silent = || PeerSeen::Silent { why: "timed out".into() };
    for (port, expected) in [
        (of_lost(), "WAIT"),
        (silent(), "WAIT"),
        (PeerSeen::NotListening, "stop WAIT"),
        (PeerSeen::Members { cluster: NEW, members: vec![voter(2)] }, "stop WAIT"),
    ] {
        let view = healthy().view.map(|view| MemberList { generation: Some(discarding(2).generation), ..view });
        assert_eq!(outline(&discarding(2), &with(Observed { view, ..healthy() }, false, Some(port))), expected);
    }
    for (m1, m2, expected) in
        [(of_lost(), of_lost(), "WAIT"), (silent(), silent(), "WAIT"), (silent(), PeerSeen::NotListening, "restore")]
    {
        let seen =
            Observed { peers: [(name(1), m1), (name(2), m2)].into(), ..wiped(restoring(Stage::Aside, &discarding(3))) };
        assert_eq!(outline(&discarding(3), &seen), expected);
    }
}

#[test]
fn a_source_that_is_down_before_it_has_begun_stops_no_member() {
    let view = healthy().view.map(|view| MemberList { generation: None, ..view });
    let seen = |is_refuted, view| with(Observed { view, ..healthy() }, is_refuted, Some(PeerSeen::NotListening));
    assert_eq!(outline(&discarding(2), &seen(false, view.clone())), "refute");
    assert_eq!(outline(&discarding(2), &seen(true, view.clone())), "REFUSE");
    let Local::Answers(status) = answers(Role::Voter) else { panic!() };
    let local = Local::Answers(crate::LocalStatus { alarms: vec!["memberID:1 alarm:NOSPACE".into()], ..status });
    let full = Observed { local, ..seen(false, view) };
    assert_eq!(outline(&discarding(2), &full), "stop WAIT", "a full database cannot have the record");
    assert!(!outline(&discarding(2), &seen(true, None)).contains("stop"));
}

#[test]
fn a_return_to_a_backup_keeps_the_data_in_place_while_it_waits_and_ends_with_its_order() {
    let (mut order, peers) = (discarding(3), [(name(1), of_lost()), (name(2), of_lost())].into());
    let waiting = Observed { held: restoring(Stage::Affirmed, &order), peers, ..survivor() };
    assert_eq!(outline(&order, &waiting), "stop WAIT");
    let EtcdPhase::Recovery(it) = &mut order.phase else { panic!() };
    it.expires_at = waiting.recovery.as_ref().unwrap().now;
    assert!(matches!(written(&order, &waiting), Marker::Formed { etcd: ETCD, .. }));
    let peers = [1, 2].map(|at| (name(at), PeerSeen::NotListening)).into();
    assert_eq!(outline(&order, &Observed { peers, ..wiped(restoring(Stage::Aside, &order)) }), "REFUSE");
}

#[test]
fn a_source_does_not_begin_while_it_is_cut_off_and_gives_up_once_another_master_has_refuted_the_order() {
    let (order, silent) = (discarding(3), || PeerSeen::Silent { why: "timed out".into() });
    let cut_off = Observed { peers: [(name(1), silent()), (name(2), silent())].into(), ..survivor() };
    assert!(why(&order, &cut_off).contains("reaches no majority") && !outline(&order, &cut_off).contains("affirm"));
    let edition = Some(Edition { generation: Generation(order.generation.0 + 1), ..order.edition() });
    let view = healthy().view.map(|view| MemberList { edition, ..view });
    let waiting = Observed { held: restoring(Stage::Affirmed, &order), view, ..survivor() };
    assert_eq!(outline(&order, &waiting), "refute");
    assert!(matches!(written(&order, &with(waiting, true, None)), Marker::Formed { etcd: ETCD, .. }));
}

#[test]
fn a_begun_recovery_restores_the_data_that_the_latest_order_names() {
    let (order, seen) = (directive(3, true), wiped(begun(Stage::Aside)));
    assert_eq!(MarkerState::Marker(written(&order, &seen)), restoring(Stage::Aside, &order));
}

#[test]
fn of_two_clusters_that_meet_the_one_with_the_later_manifest_goes_on() {
    let desired = Desired { issued_at: at("2026-11-23T00:00:00Z"), generation: Generation(9), ..sealed(ETCD) };
    for (date, expected) in [("2026-11-22T00:00:00Z", ""), ("2026-11-24T00:00:00Z", "stop REFUSE")] {
        let edition = Some(Edition { issued_at: at(date), generation: Generation(3) });
        for other in [followed([voter(2)]), view([voter(2)])] {
            let views = [healthy().view.unwrap(), MemberList { cluster: NEW, edition, ..other.unwrap() }];
            let seen = Observed { view: choose(&desired, Some(ETCD), &views), ..healthy() };
            assert_eq!(outline(&desired, &seen), expected, "{date}");
        }
    }
}
