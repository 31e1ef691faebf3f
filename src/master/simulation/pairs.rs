//! Every pair of troubles, on one master and on two. The printed remedies have to end in a healthy cluster.

use super::database::Database;
use super::downtime::request;
use super::interrupted::among;
use super::laws::Law;
use super::manifests::{self, Intent};
use super::seat::Seat;
use super::{Shared, State, faults, life, operator, returned};
use futures_util::future::join_all;
use quorate_etcd::cluster::claim::Claimed;
use quorate_model::pki::Installed;
use quorate_model::reboot_lock::Operation;
use std::time::Duration;
use tokio::time::sleep;

const MINUTE: Duration = Duration::from_secs(60);
/// The operator looks this often, and so many times.
const LOOKS: (Duration, usize) = (Duration::from_secs(300), 24);
/// The machine that replaces a dead master.
const SPARE: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    InterruptedConfigure,
    InterruptedRestart,
    HeldLock,
    FullOfHistory,
    FullOfData,
    LostMastersReturn,
    FullDisk,
    ExpiredCertificate,
    DeadMaster,
}
use Trouble::*;

/// Those that need a working cluster to begin come first.
const TROUBLES: [Trouble; 9] = [
    InterruptedConfigure,
    InterruptedRestart,
    HeldLock,
    FullOfHistory,
    FullOfData,
    LostMastersReturn,
    FullDisk,
    ExpiredCertificate,
    DeadMaster,
];

fn next_generation(world: &Shared) -> Intent {
    let (newest, _) = world.with(|state| state.newest.clone()).unwrap();
    Intent { generation: newest.generation + 1, ..newest }
}

async fn cause(trouble: Trouble, seat: &Seat) {
    let (world, me) = (&seat.world, seat.me);
    let cut_power = || {
        world.with(|state| state.laws.faults += 1);
        life::power_off(world, me);
        returned::boot(world, &[me]);
    };
    seat.tell(format_args!("{trouble:?}"));
    world.with(|state| state.laws.faults += 1);
    match trouble {
        InterruptedConfigure => {
            seat.with(|it| it.plane.bad_settings = true);
            let cut = async {
                world.until(me, |it| it.plane.configured).await;
                cut_power();
            };
            tokio::join!(request(world.clone(), me, Operation::KubernetesConfiguration, 0), cut);
        }
        InterruptedRestart => {
            faults::publish(world, &Intent { snapshot_count: 20_000, ..next_generation(world) }, 1_000);
            // A master that boots takes the settings without a claim.
            while world.with(|state| state.claimed() == Claimed::Free) {
                world.news.notified().await;
            }
            cut_power();
        }
        HeldLock => {
            while !request(world.clone(), me, Operation::Maintenance, 86_400_000).await {
                sleep(MINUTE).await;
            }
        }
        FullOfHistory | FullOfData => world.change(|state| {
            state.database = Database {
                has_data: trouble == FullOfData,
                has_history: true,
                full: (0..3).collect(),
                alarm: true,
                compacted_by: [].into(),
            };
        }),
        LostMastersReturn => {
            let survivor = Seat::new(world.clone(), returned::SURVIVOR);
            let attend = async {
                sleep(LOOKS.0).await;
                operator::repair(&survivor);
            };
            tokio::join!(returned::recover(world, &[0, 2]), attend);
            returned::boot(world, &[0, 2]);
        }
        FullDisk => world.change(|state| {
            state.etcd.kill(me);
            (state.machines[me].work.disk_full, state.machines[me].failed) = (true, Some("exit-code".into()));
        }),
        ExpiredCertificate => world.change(|state| {
            state.machines[me].host.installed = Installed::Present(manifests::expired_bundle(me));
            state.set_expired(me, true);
        }),
        DeadMaster => {
            life::power_off(world, me);
            world.with(|state| state.laws.lose(me));
        }
    }
}

/// Returns what keeps the cluster from being healthy.
fn ailments(state: &mut State) -> Vec<String> {
    let mut lacks = state.lacks();
    let masters = state.newest.iter().flat_map(|(intent, _)| &intent.masters);
    let does_its_part = |at: usize| state.machines[at].is_arbiter(at) || state.serves_api(at);
    let unfit = masters.filter(|at| !does_its_part(**at) || state.machines[**at].runs.is_none());
    lacks.extend(unfit.map(|at| format!("machine {at} does not serve")));
    lacks.extend(state.reboot_lock().map(|turn| format!("{turn:?}")));
    lacks.extend((state.database.alarm || state.database.has_history).then(|| "the database is full".into()));
    lacks
}

async fn live_through(seats: &[Seat], troubles: [(Trouble, usize); 2]) {
    let world = &seats[0].world;
    returned::seal(world).await;
    world.change(|state| state.client_writes(1, "before".into()));
    for (trouble, machine) in troubles {
        cause(trouble, &seats[machine]).await;
    }
    for _ in 0..LOOKS.1 {
        sleep(LOOKS.0).await;
        if world.with(ailments).is_empty() {
            return world.with(|state| state.signed_ms = 0);
        }
        for seat in seats {
            operator::attend(seat).await;
            operator::repair(seat);
        }
        // "A master is down" in docs/emergencies.md.
        let mut next = next_generation(world);
        if let Some(dead) = next.masters.iter().find(|at| world.with(|state| state.laws.gone.contains(at))) {
            next.replace(*dead, SPARE);
            faults::publish(world, &next, 1_000);
        }
    }
    let left = world.with(ailments);
    world.with(|state| state.laws.break_it(Law::WorkEnds, format!("{troubles:?}: {left:?}")));
}

/// Stands for the timer of `quorate-kubernetes.service`, which undoes an interrupted change.
async fn timer(seat: &Seat) {
    loop {
        sleep(MINUTE).await;
        if seat.with(|it| !it.plane.begun.is_empty()) {
            request(seat.world.clone(), seat.me, Operation::KubernetesRenewal, 0).await;
        }
    }
}

/// Combines `second` with each trouble before it.
fn pair_with(second: Trouble) {
    pair_in(0, second);
}

/// The same in the world of `seed`, which may have an arbiter.
fn pair_in(seed: u64, second: Trouble) {
    let firsts = TROUBLES.into_iter().take_while(|first| *first != second);
    let is_local = |trouble| !matches!(trouble, FullOfHistory | FullOfData | LostMastersReturn);
    for (first, other) in firsts.flat_map(|first| [(first, 0), (first, 2)]).filter(|it| it.1 == 0 || is_local(second)) {
        println!("{first:?} on machine 0, {second:?} on machine {other}");
        among(3, seed, async |seat| {
            let seats = [0, 1, 2, SPARE].map(|me| Seat::new(seat.world.clone(), me));
            tokio::select! {
                biased;
                () = live_through(&seats, [(first, 0), (second, other)]) => {}
                _ = join_all(seats.iter().map(timer)) => {}
            }
        });
    }
}

#[test]
fn a_dead_master_beside_any_trouble() {
    pair_with(DeadMaster);
}

#[test]
fn an_expired_certificate_beside_any_trouble() {
    pair_with(ExpiredCertificate);
}

#[test]
fn a_full_disk_beside_any_trouble() {
    pair_with(FullDisk);
}

#[test]
fn a_recovery_beside_any_trouble() {
    pair_with(LostMastersReturn);
}

#[test]
fn a_full_database_beside_unfinished_work() {
    [FullOfHistory, FullOfData].into_iter().for_each(pair_with);
}

#[test]
fn a_held_lock_beside_an_interrupted_change() {
    pair_with(HeldLock);
}

/// The second trouble hits the first one's server, or the arbiter.
#[test]
fn every_pair_with_the_arbiter() {
    TROUBLES[2..].iter().for_each(|second| pair_in(manifests::ARBITER_SEEDS + 2, *second));
}

/// The troubles hit one server or both, and a recovery uses the arbiter's data.
#[test]
fn every_pair_with_both_servers() {
    TROUBLES[2..].iter().for_each(|second| pair_in(manifests::ARBITER_SEEDS + 1, *second));
}
