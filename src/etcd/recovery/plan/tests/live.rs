//! Orders that give up a cluster which works.

use super::*;
use crate::cluster::Edition;
use crate::recovery::current::{choose, obstacle};
use quorate_model::manifest::Discards;

fn with(seen: Observed, is_refuted: bool, is_attended: bool) -> Observed {
    Observed { recovery: survivor().recovery.map(|it| RecoverySeen { is_refuted, is_attended, ..it }), ..seen }
}

/// Returns a healthy member of a cluster that `generation` has fenced.
fn fenced(generation: Generation) -> Observed {
    let Local::Answers(status) = answers(Role::Voter) else { panic!() };
    let alarms = vec![format!("memberID:{} alarm:CORRUPT", crate::cluster::alarm::fence_id(generation).unwrap())];
    let view = healthy().view.map(|view| MemberList { fence: Some(generation), ..view });
    Observed { local: Local::Answers(crate::LocalStatus { alarms, ..status }), view, ..healthy() }
}

fn discarding(from: u8) -> Desired {
    let mut desired = directive(from, true);
    let EtcdPhase::Recovery(order) = &mut desired.phase else { panic!() };
    order.discards = Some(Discards::LiveCluster);
    desired
}

#[test]
fn a_master_that_has_seen_the_quorum_never_carries_the_order_out() {
    let wrong_id = Desired { follows: Some(ETCD), ..sealed(NEW) };
    for order in [directive(3, false), directive(3, true), wrong_id] {
        assert_eq!(outline(&order, &with(healthy(), false, false)), "refute");
        assert_eq!(outline(&order, &with(healthy(), true, false)), "REFUSE");
        let booted = with(Observed { unit: UnitState::Inactive, ..survivor() }, true, false);
        assert_eq!(outline(&order, &booted), "start REFUSE");
        assert_eq!(obstacle(&order, &booted), None, "it may hold the VIP");
    }
    let blank = |is_refuted, view| with(Observed { view, ..wiped(MarkerState::Nothing) }, is_refuted, false);
    assert_eq!(outline(&directive(3, true), &blank(false, healthy().view)), "refute");
    assert_eq!(outline(&directive(3, true), &blank(true, None)), "REFUSE");
    let interrupted = Observed { held: begun(Stage::Affirmed), view: healthy().view, ..survivor() };
    assert_eq!(outline(&directive(3, false), &interrupted), "refute");
    assert_eq!(outline(&directive(3, false), &with(interrupted, true, false)), "marker", "it is a member again");
}

#[test]
fn a_return_takes_each_step_only_while_its_command_runs() {
    let order = discarding(3);
    let stopped = |stage, data| Observed { data, ..wiped(restoring(stage, &order)) };
    for (seen, attended, unattended) in [
        (fenced(order.generation), "affirm", "WAIT WAIT"),
        (stopped(Stage::Affirmed, DataDirectory::HasWal), "archive", "WAIT"),
        (stopped(Stage::Aside, DataDirectory::Empty), "restore", "WAIT"),
        (stopped(Stage::Aside, DataDirectory::HasWal), "start", "WAIT"),
        (Observed { unit: UnitState::Changing, ..stopped(Stage::Aside, DataDirectory::HasWal) }, "WAIT", "stop WAIT"),
    ] {
        assert_eq!(outline(&order, &with(seen.clone(), false, true)), attended);
        assert_eq!(outline(&order, &with(seen, false, false)), unattended);
    }
}

#[test]
fn a_return_without_a_fence_is_void_on_every_master_and_its_source_goes_back_to_its_data() {
    for from in [2, 3] {
        assert_eq!(outline(&discarding(from), &with(healthy(), false, true)), "refute");
    }
    let restored = Observed { view: healthy().view, ..stopped_with(restoring(Stage::Aside, &discarding(3)), NEW) };
    assert_eq!(outline(&discarding(3), &with(restored.clone(), false, true)), "refute");
    assert_eq!(outline(&discarding(3), &with(restored, true, true)), "archive aside");
}

#[test]
fn only_a_later_generation_that_keeps_the_cluster_lifts_its_fence() {
    let seen = with(fenced(Generation(5)), false, false);
    let at = |generation, desired| outline(&Desired { generation: Generation(generation), ..desired }, &seen);
    assert_eq!([at(4, sealed(ETCD)), at(5, sealed(ETCD)), at(6, sealed(ETCD))], ["WAIT", "WAIT", "lift"]);
    assert_eq!([at(6, discarding(2)), at(6, directive(2, false))], ["WAIT WAIT", "WAIT REFUSE"]);
}

#[test]
fn a_source_fences_only_a_cluster_that_it_can_replace() {
    let may = |order: &Desired, seen: &Observed| crate::recovery::live::may_fence(order, seen).is_ok();
    let (order, edition) =
        (discarding(3), Some(Edition { issued_at: at("2030-01-01T00:00:00Z"), generation: Generation(1) }));
    assert!(may(&order, &healthy()) && !may(&discarding(2), &healthy()) && !may(&directive(3, true), &healthy()));
    let later = Observed { view: healthy().view.map(|view| MemberList { edition, ..view }), ..healthy() };
    let blank = Observed { view: healthy().view, ..wiped(MarkerState::Nothing) };
    assert!([survivor(), later, blank, with(healthy(), true, false)].iter().all(|seen| !may(&order, seen)));
}

#[test]
fn a_begun_recovery_starts_over_if_a_later_order_names_other_data() {
    assert_eq!(outline(&directive(3, true), &wiped(begun(Stage::Affirmed))), "put-back marker");
}

#[test]
fn of_two_clusters_that_meet_the_one_with_the_later_manifest_goes_on() {
    let desired = Desired { issued_at: at("2026-11-23T00:00:00Z"), generation: Generation(9), ..sealed(ETCD) };
    for (date, expected) in [("2026-11-22T00:00:00Z", ""), ("2026-11-24T00:00:00Z", "stop remember REFUSE")] {
        let edition = Some(Edition { issued_at: at(date), generation: Generation(3) });
        for other in [followed([voter(2)]), view([voter(2)])] {
            let views = [healthy().view.unwrap(), MemberList { cluster: NEW, edition, ..other.unwrap() }];
            let seen = Observed { view: choose(&desired, Some(ETCD), &views), ..healthy() };
            assert_eq!(outline(&desired, &seen), expected, "{date}");
        }
    }
}
