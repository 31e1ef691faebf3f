//! The verdict that a master is dead, on the shipped virtual routers under every partial partition.

use super::laws::Laws;
use super::wire::{self, Condition, Wire};
use crate::withdrawal::facts::Evidence;
use serde_json::json;
use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Host {
    Up,
    DaemonStopped,
    Off,
}

type Cuts = BTreeSet<(usize, usize)>;

fn reach(cuts: &Cuts, one: usize, other: usize) -> bool {
    !cuts.contains(&(one.min(other), one.max(other)))
}

fn conditions(hosts: &[Host], cuts: &Cuts) -> Vec<Condition> {
    let condition = |at: usize| {
        let router = json!({
            "vrid": 51, "link": "eth0", "priority": 254 - at, "unhealthyPriority": 238 - at, "healthyFrom": 255 - hosts.len(),
            "advertIntervalCs": 10, "preempt": "never", "transport": "multicast", "addresses": ["10.20.0.100"],
        });
        let runs = (hosts[at] == Host::Up).then(|| wire::router(json!({ "routers": [router] }).to_string().as_bytes()));
        let members = (0..hosts.len()).filter(|other| hosts[*other] != Host::Off && reach(cuts, at, *other)).count();
        Condition { runs, healthy: true, has_quorum: members > hosts.len() / 2, ..Condition::default() }
    };
    (0..hosts.len()).map(condition).collect()
}

/// Strikes a settled cluster, and returns each holder's verdicts within 5 s as pairs of holder and dead master.
fn verdicts(hosts: &[Host], cuts: &Cuts) -> BTreeSet<(usize, usize)> {
    let (mut wire, mut laws, mut found) = (Wire::new(), Laws::default(), BTreeSet::new());
    wire.see(conditions(&vec![Host::Up; hosts.len()], &Cuts::new()), &Cuts::new(), &mut laws);
    wire.live(3000, &mut laws);
    wire.see(conditions(hosts, cuts), cuts, &mut laws);
    let mut evidence: Vec<_> = hosts.iter().map(|_| Evidence::default()).collect();
    for ms in (3250..8000).step_by(250) {
        wire.live(ms, &mut laws);
        for (at, evidence) in evidence.iter_mut().enumerate() {
            let Some(view) = wire.holder_view(at) else { continue };
            for (rank, other) in (0..).zip(0..hosts.len()).filter(|(_, other)| *other != at) {
                evidence.attempted(rank, hosts[other] == Host::Off || !reach(cuts, at, other));
            }
            found.extend(evidence.dead(&view, hosts.len()).into_iter().map(|rank| (at, usize::from(rank))));
        }
    }
    found
}

/// Checks every set of cuts, with each fault of one master.
fn explore(count: usize, step: usize) {
    let pairs: Vec<_> = (0..count).flat_map(|one| (one + 1..count).map(move |other| (one, other))).collect();
    for (mask, victim, fault) in (0..1 << pairs.len()).step_by(step).flat_map(|mask: usize| {
        [(0, Host::Up), (0, Host::Off), (1, Host::Off), (0, Host::DaemonStopped), (1, Host::DaemonStopped)]
            .map(|(victim, fault)| (mask, victim, fault))
    }) {
        let cuts: Cuts = pairs.iter().enumerate().filter(|(bit, _)| mask >> bit & 1 == 1).map(|it| *it.1).collect();
        let mut hosts = vec![Host::Up; count];
        hosts[victim] = fault;
        let (found, case) = (verdicts(&hosts, &cuts), format!("{hosts:?} with cuts {cuts:?}"));
        for (holder, dead) in &found {
            let is_witness = |at: &usize| {
                let hears_it = hosts[*dead] == Host::Up && reach(&cuts, *at, *dead);
                hosts[*at] == Host::Up && reach(&cuts, *holder, *at) && !hears_it
            };
            assert!((0..count).filter(is_witness).count() > count / 2, "no majority against {dead}: {case}");
            assert!(hosts[*dead] == Host::Off || !reach(&cuts, *holder, *dead), "{dead} answers: {case}");
        }
        if cuts.is_empty() || (cuts.len() == 1 && fault == Host::Up) {
            let dead: Vec<_> = found.iter().map(|(_, dead)| *dead).collect();
            assert_eq!(dead, Vec::from_iter((fault == Host::Off).then_some(victim)), "{case}");
        }
    }
}

#[test]
fn only_a_host_that_a_majority_has_lost_is_dead() {
    explore(3, 1);
    explore(5, 7);
}
