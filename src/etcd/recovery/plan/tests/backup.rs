//! A directive that names a backup, on a master that remembers nothing.

use super::super::{Turn, turn};
use super::{at, directive, of_lost, survivor};
use crate::cluster::PeerSeen;
use crate::marker::MarkerState;
use crate::plan::tests::{name, voter};
use crate::{DataDirectory, Observed, RecoverySeen};
use quorate_base::ident::Digest;
use quorate_base::plan::Hold;
use quorate_model::manifest::earlier::Earlier;
use quorate_model::manifest::{DroppedBackup, EtcdPhase};
use quorate_system::systemd::UnitState;

#[test]
fn a_backup_is_not_restored_beside_a_master_that_may_have_done_so() {
    let digest = Digest::of(b"backup");
    let mut wanted = directive(3, true);
    if let EtcdPhase::Recovery(order) = &mut wanted.phase {
        order.backup = Some(DroppedBackup { digest, taken_at: None });
        order.snapshot = Some(digest);
    }
    wanted.earlier = Earlier::Nothing;
    let blank = |m1: PeerSeen| Observed {
        data: DataDirectory::Absent,
        held: MarkerState::Nothing,
        unit: UnitState::Inactive,
        peers: [(name(1), m1), (name(2), PeerSeen::NotListening)].into(),
        recovery: Some(RecoverySeen {
            is_attended: false,
            hears_successor: false,
            is_refuted: false,
            now: at("2026-11-23T01:00:00Z"),
            own_port: PeerSeen::NotListening,
        }),
        ..survivor()
    };
    let silent = PeerSeen::Silent { why: "no answer".into() };
    let runs = PeerSeen::Members { cluster: 7, members: [1, 2, 3].map(voter).into() };
    let rows = [
        ("all are new", PeerSeen::NotListening, None),
        ("one is silent", silent, Some((Hold::Waiting, "it may have restored the cluster already"))),
        ("one runs another cluster", runs, Some((Hold::Waiting, "m1 runs etcd cluster 7: not every master is gone"))),
        ("one runs the lost one", of_lost(), Some((Hold::Waiting, "not every master is gone"))),
    ];
    for (row, m1, expected) in rows {
        let Turn::Instead(plan) = turn(&wanted, &blank(m1), None) else { panic!("{row}") };
        match expected {
            None => assert!(plan.blocked.is_empty() && plan.steps.len() == 1, "{row}: {plan:?}"),
            Some((hold, why)) => {
                let [blocked] = &plan.blocked[..] else { panic!("{row}: {plan:?}") };
                assert!(
                    plan.steps.is_empty() && blocked.hold == hold && blocked.why.contains(why),
                    "{row}: {blocked:?}"
                );
            }
        }
    }
}
