//! Lost masters that return together, with their disks, after a recovery.

use super::interrupted::among;
use super::manifests::Intent;
use super::{Shared, faults, life, recovery};
use std::time::Duration;
use tokio::time::sleep;

/// Long enough for a delivery, and for a recovery or the joins that follow it.
const SETTLES: Duration = Duration::from_secs(900);
/// Not the first master by name, so that peers ask a member of the old cluster first.
pub(super) const SURVIVOR: usize = 1;

fn cluster_of(world: &Shared, machine: usize) -> Option<u64> {
    world.with(|state| state.etcd.hosts[machine].disk.as_ref().map(|disk| disk.cluster))
}

/// Seals the cluster, switches `lost` off and recovers from the survivor. Returns the id of the lost cluster.
async fn recover_without(world: &Shared, lost: &[usize]) -> u64 {
    seal(world).await;
    recover(world, lost).await
}

pub(super) async fn seal(world: &Shared) {
    let old = cluster_of(world, SURVIVOR).unwrap();
    let (newest, _) = world.with(|state| state.newest.clone()).unwrap();
    faults::publish(world, &Intent { generation: newest.generation + 1, formed: Some(old), ..newest }, 1_000);
    sleep(SETTLES).await;
}

pub(super) async fn recover(world: &Shared, lost: &[usize]) -> u64 {
    let old = cluster_of(world, SURVIVOR).unwrap();
    lost.iter().for_each(|machine| life::power_off(world, *machine));
    recovery::draft(world).await;
    sleep(SETTLES).await;
    recovery::seal(world, old);
    sleep(SETTLES).await;
    assert_ne!(cluster_of(world, SURVIVOR).unwrap(), old);
    old
}

/// Boots `machines` with the manifest that they had.
pub(super) fn boot(world: &Shared, machines: &[usize]) {
    for machine in machines {
        life::switch_on(world, *machine);
        life::run(world, *machine);
    }
}

fn deliver(world: &Shared, machines: &[usize]) {
    let (_, manifest) = world.with(|state| state.newest.clone()).unwrap();
    machines.iter().for_each(|machine| world.drop_manifest(*machine, &manifest));
}

async fn assert_stopped(world: &Shared, machines: &[usize], old: u64) {
    sleep(SETTLES).await;
    for &machine in machines {
        let runs = world.with(|state| (state.etcd.runs(machine), state.machines[machine].runs.is_some()));
        assert_eq!((runs, cluster_of(world, machine)), ((false, false), Some(old)), "etcd, VRRP and data of {machine}");
    }
}

async fn assert_joined(world: &Shared, machines: &[usize], old: u64) {
    sleep(2 * SETTLES).await;
    for &machine in machines {
        assert_eq!(
            cluster_of(world, machine),
            cluster_of(world, SURVIVOR),
            "{}",
            world.with(|state| state.told.join("\n"))
        );
        assert!(world.with(|state| state.votes(machine)));
        assert!(world.with(|state| state.machines[machine].kept.archive.values().any(|disk| disk.cluster == old)));
    }
}

#[test]
fn they_stay_stopped_until_the_manifest_arrives_and_then_join() {
    for (masters, lost, returning) in [(3, &[0, 2][..], 2), (3, &[0, 2], 1), (5, &[0, 2, 3], 3), (5, &[0, 2, 3, 4], 3)]
    {
        among(masters, 0, async |seat| {
            let (world, (back, dead)) = (&seat.world, lost.split_at(returning));
            let old = recover_without(world, lost).await;
            boot(world, back);
            assert_stopped(world, back, old).await;
            deliver(world, back);
            assert_joined(world, back, old).await;
            assert!(dead.iter().all(|machine| cluster_of(world, *machine) == Some(old)));
        });
    }
}

#[test]
fn they_join_after_missing_two_recoveries() {
    among(5, 0, async |seat| {
        let world = &seat.world;
        let first = recover_without(world, &[0, 2, 3]).await;
        let second = recover_without(world, &[4]).await;
        boot(world, &[0, 2, 3, 4]);
        assert_stopped(world, &[0, 2, 3], first).await;
        assert_stopped(world, &[4], second).await;
        deliver(world, &[0, 2, 3, 4]);
        assert_joined(world, &[0, 2, 3], first).await;
        assert_joined(world, &[4], second).await;
    });
}

#[test]
fn a_running_old_majority_stops_only_when_it_sees_the_recovered_cluster() {
    for (masters, lost) in [(3, &[0, 2][..]), (5, &[0, 2, 3, 4])] {
        for manifest_first in [true, false] {
            among(masters, 0, async |seat| {
                let world = &seat.world;
                let old = recover_without(world, lost).await;
                life::power_off(world, SURVIVOR);
                // With neither, nothing tells them of the recovery: the laws hold again once they have stopped.
                let laws = world.with(|state| std::mem::take(&mut state.laws));
                boot(world, lost);
                sleep(SETTLES).await;
                assert!(world.with(|state| state.votes(0)), "the old cluster has a quorum");
                if manifest_first {
                    deliver(world, lost);
                    sleep(SETTLES).await;
                    assert!(world.with(|state| state.etcd.read(0).is_ok()), "the id in the manifest may be wrong");
                    boot(world, &[SURVIVOR]);
                    sleep(SETTLES).await;
                    world.with(|state| state.laws = laws);
                } else {
                    boot(world, &[SURVIVOR]);
                    assert_stopped(world, lost, old).await;
                    world.with(|state| state.laws = laws);
                    deliver(world, lost);
                }
                assert_joined(world, lost, old).await;
            });
        }
    }
}

#[test]
fn a_power_cut_before_or_after_the_archive_only_delays_the_join() {
    use quorate_etcd::marker::{Marker, MarkerState};
    among(3, 0, async |seat| {
        let (world, lost) = (&seat.world, &[0, 2]);
        let old = recover_without(world, lost).await;
        boot(world, lost);
        deliver(world, lost);
        let stages: [fn(&super::Machine) -> bool; 3] = [
            |machine| matches!(machine.kept.held, MarkerState::Marker(Marker::Removed { .. })),
            |machine| !machine.kept.archive.is_empty(),
            |machine| matches!(machine.kept.held, MarkerState::Marker(Marker::Joining { .. })),
        ];
        for stage in stages {
            world.until(0, stage).await;
            world.with(|state| state.laws.faults += 1);
            lost.iter().for_each(|machine| life::power_off(world, *machine));
            boot(world, lost);
        }
        assert_joined(world, lost, old).await;
    });
}
