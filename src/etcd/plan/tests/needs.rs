//! A fact that [`needs`] does not ask for never changes what is decided: what a row uses, the driver has asked.

use super::*;
use crate::RecoverySeen;
use crate::cluster::compare::Comparison;
use crate::local::wal::damage::Damage;
use crate::local::wal::tail::Log;
use crate::marker::{Begun, Stage};
use crate::plan::needs;
use crate::plan::replaced::{NOTE, PANICKED};
use quorate_model::manifest::Recovery;

fn phases() -> Vec<Desired> {
    let recovery = |from| {
        let expires_at = "2026-11-23T06:00:00Z".parse().unwrap();
        let order = Recovery {
            lost: ETCD,
            from: name(from),
            snapshot: None,
            backup: None,
            instead_of: None,
            discards: None,
            expires_at,
        };
        Desired { phase: EtcdPhase::Recovery(order), ..desired() }
    };
    let without_me = Desired { members: [1, 2, 4].map(|number| (name(number), address(number))).into(), ..desired() };
    let mut phases = vec![desired(), sealed(ETCD), sealed(0xbad), recovery(2), recovery(3)];
    phases.push(Desired { follows: Some(ETCD), ..sealed(0xbad) });
    phases.push(without_me);
    phases
}

fn markers() -> Vec<MarkerState> {
    let recovering = |stage| {
        let begun = Begun { lost: ETCD, member: 3, nonce: Nonce::of([9; 16]), snapshot: None, stage };
        MarkerState::Marker(Marker::Recovering { cluster: desired().cluster, begun })
    };
    let mut markers = vec![MarkerState::Nothing, prepared(), committed(), executed(), joining(), formed(), removed()];
    markers.extend([
        recovering(Stage::Affirmed),
        recovering(Stage::Aside),
        MarkerState::Unknown { why: "torn".into() },
    ]);
    markers
}

fn lists() -> Vec<Option<MemberList>> {
    let learner = Listed { role: Role::Learner, ..voter(3) };
    let newer = view([voter(1), voter(2), voter(3)]).map(|view| MemberList { generation: Some(Generation(9)), ..view });
    vec![
        None,
        view([voter(1), voter(2), voter(3)]),
        view([voter(1), voter(2)]),
        view([voter(1), voter(2), voter(4)]),
        view([voter(1), voter(2), learner]),
        view([voter(1), voter(2), unstarted(3)]),
        newer,
    ]
}

fn failed(status: Option<i32>) -> UnitState {
    UnitState::Failed { result: "protocol".into(), status }
}

/// Everything that can be seen, with every fact at hand. Whether this host's own member reads with quorum is left open.
fn every(check: &mut dyn FnMut(&Desired, &Observed)) {
    let units = [UnitState::Inactive, UnitState::Changing, UnitState::Active, failed(None), failed(Some(PANICKED))];
    let damage = Damage { segment: "0.wal".into(), offset: 0, why: "torn".into() };
    for desired in phases() {
        for held in markers() {
            for unit in &units {
                for data in [DataDirectory::HasWal, DataDirectory::Empty] {
                    for view in lists() {
                        for local in [answers(Role::Voter), answers(Role::Learner), Local::Silent { why: "no".into() }]
                        {
                            for damage in [None, Some(damage.clone())] {
                                let failed = matches!(unit, UnitState::Failed { .. });
                                if damage.is_some() && !(failed && data == DataDirectory::HasWal) {
                                    continue;
                                }
                                let now = "2026-11-23T01:00:00Z".parse().unwrap();
                                let own_port =
                                    PeerSeen::Members { cluster: ETCD, members: [1, 2, 3].map(voter).into() };
                                let still = [(3, REJOIN_AFTER)].into();
                                // It was started once more, and panicked there again.
                                let panicked = matches!(unit, UnitState::Failed { status: Some(PANICKED), .. });
                                let log = Log { cluster: ETCD, member: 3, term: 2, commit: 7, last: 7 };
                                let note = ObservedFile::Present { digest: Digest::of(b"7\n"), mode: 0o644 };
                                let note = (fresh().places.run.join(NOTE), note);
                                let applied = [(1, 1000), (3, 10)].into();
                                check(
                                    &desired,
                                    &Observed {
                                        data: data.clone(),
                                        held: held.clone(),
                                        unit: unit.clone(),
                                        damage,
                                        view: view.clone(),
                                        local: local.clone(),
                                        conditions: [1, 2, 4].map(|id| (id, Condition::Healthy)).into(),
                                        versions: [(1, "3.5.2".into())].into(),
                                        watched: Watched { still, applied, ..Watched::default() },
                                        recovery: Some(RecoverySeen {
                                            is_attended: false,
                                            hears_successor: false,
                                            is_refuted: false,
                                            now,
                                            own_port,
                                        }),
                                        past: highwater::Seen { log: panicked.then_some(log), ..Default::default() },
                                        files: panicked.then_some(note).into_iter().collect(),
                                        ..fresh()
                                    },
                                );
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Steps and holds, in words.
fn decided(desired: &Desired, seen: &Observed) -> String {
    let plan = plan(desired, seen);
    let steps = plan.steps.iter().map(|step| step.action.to_string());
    let blocked = plan.blocked.iter().map(|blocked| format!("{:?} {}", blocked.hold, blocked.why));
    steps.chain(blocked).collect::<Vec<_>>().join("; ")
}

#[test]
fn how_the_members_are_is_asked_wherever_a_row_uses_it() {
    let (mut seen_all, mut used) = (0, 0);
    every(&mut |desired, seen| {
        seen_all += 1;
        let Some(view) = &seen.view else { return };
        let unasked = Observed {
            conditions: BTreeMap::new(),
            versions: BTreeMap::new(),
            hashes: None,
            // The record says for how long they stood still; they say how far they are.
            watched: Watched { applied: BTreeMap::new(), ..seen.watched.clone() },
            ..seen.clone()
        };
        if needs::members(desired, seen, view) {
            used += usize::from(decided(desired, seen) != decided(desired, &unasked));
        } else {
            assert_eq!(decided(desired, seen), decided(desired, &unasked), "{desired:?} {seen:?}");
        }
    });
    assert!(seen_all > 5000 && used > 100, "{used} of {seen_all}");
}

#[test]
fn the_data_is_compared_again_wherever_a_row_uses_it() {
    let odd = Comparison::Differ { odd: vec![desired().me.to_string()], agreed: true };
    let mut used = 0;
    every(&mut |desired, seen| {
        let versions = [1, 2, 3, 4].map(|id| (id, "3.5.30".into())).into();
        let unasked = Observed { versions, ..seen.clone() };
        let asked = Observed { hashes: Some(odd.clone()), ..unasked.clone() };
        if seen.view.is_some() && needs::hashes(desired, &unasked, Some(&odd)) {
            used += usize::from(decided(desired, &asked) != decided(desired, &unasked));
        } else {
            assert_eq!(decided(desired, &asked), decided(desired, &unasked), "{desired:?} {seen:?}");
        }
    });
    assert!(used > 0, "no row uses it");
}

#[test]
fn the_time_and_the_own_port_are_asked_wherever_a_recovery_uses_them() {
    let mut used = 0;
    every(&mut |desired, seen| {
        let unasked = Observed { recovery: None, ..seen.clone() };
        if needs::given_up(desired, &seen.held) {
            used += usize::from(decided(desired, seen) != decided(desired, &unasked));
        } else {
            assert_eq!(decided(desired, seen), decided(desired, &unasked), "{desired:?} {seen:?}");
        }
    });
    assert!(used > 100, "{used}");
}

/// The driver asks the others wherever a row uses what they show, but for the two starts that wait for no peer by
/// intention.
#[test]
fn the_others_are_asked_wherever_a_row_uses_what_they_show() {
    let (mut used, mut started) = (0, 0);
    every(&mut |desired, seen| {
        let unasked = Observed { view: None, peers: BTreeMap::new(), ..seen.clone() };
        if needs::others(desired, &unasked) {
            used += usize::from(decided(desired, seen) != decided(desired, &unasked));
        } else if decided(desired, seen) != decided(desired, &unasked) {
            let words = outline(desired, &unasked);
            let at_once = matches!(words.split(' ').next_back(), Some("start" | "await" | "archive" | "REFUSE"));
            assert!(at_once, "{words}: {} without, {} with", decided(desired, &unasked), decided(desired, seen));
            started += 1;
        }
    });
    assert!(used > 100 && started > 10, "{used} {started}");
}
