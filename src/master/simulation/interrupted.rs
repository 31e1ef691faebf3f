//! Migrations and network trials on three masters at once, with each fault after each step of the first master.

use super::downtime::absence;
use super::seat::Seat;
use super::story::{begin, heal};
use super::{Shared, Watchman, World, life, manifests, unit};
use crate::downtime::host::Host as _;
use crate::downtime::{DowntimeError, LockOutcome, PlannedDowntime, trial};
use crate::host::State;
use crate::migration::plan::Direction;
use crate::migration::stages::Stages;
use futures_util::future::join_all;
use quorate_etcd::client::away::TURN_KEY;
use quorate_model::manifest::migration::{Migration, Service};
use quorate_model::reboot_lock::Operation;
use quorate_model::reboot_lock::owner::{MIGRATION, NETWORK};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{sleep, timeout};

const FAULT_LASTS: Duration = Duration::from_secs(30);
const RETRY: Duration = Duration::from_secs(10);
pub(super) const TRIAL: Duration = Duration::from_secs(8);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    PowerCut,
    /// The same, and an operator releases the lock meanwhile.
    PowerCutAndRelease,
    /// An operator deletes the lock while the work goes on.
    LockDeleted,
    /// The master cannot connect to its own member, and another master fails.
    BlindAndPeerLost,
    /// The master cannot connect to its own member, which has become the leader.
    BlindAndLeading,
    SystemdFails,
}

impl Seat {
    pub(super) fn absence(&self) -> PlannedDowntime<Seat> {
        absence(self, &self.world.desired(self.me).unwrap())
    }

    /// Ends a step, and lets a fault strike if one is due.
    pub(super) async fn stepped(&self) {
        let trap = self.with(|machine| machine.work.trap.take());
        match trap {
            Some((0, fault)) => {
                self.world.until(self.me, |machine| !machine.work.struck).await;
                spawn_local(strike(self.clone(), fault));
            }
            _ => self.with(|machine| machine.work.trap = trap.map(|(steps, fault)| (steps - 1, fault))),
        }
        self.world.pause(self.me, 100, 500).await;
    }
}

async fn strike(seat: Seat, fault: Fault) {
    let (world, me, peer, _watchman) = (&seat.world, seat.me, seat.me + 1, Watchman(seat.world.clone()));
    world.tell("*", format_args!("{fault:?}"));
    seat.change(|machine| {
        machine.work.struck = true;
        machine.work.own_port_closed = matches!(fault, Fault::BlindAndPeerLost | Fault::BlindAndLeading);
        machine.work.systemd_fails = fault == Fault::SystemdFails;
    });
    let holds = world.with(|state| state.reboot_lock()).is_some_and(|turn| turn.holder == manifests::name(me));
    match fault {
        Fault::PowerCut | Fault::PowerCutAndRelease => life::power_off(world, me),
        Fault::BlindAndPeerLost => life::power_off(world, peer),
        Fault::LockDeleted if holds => world.change(|state| {
            assert_eq!(state.etcd.write(peer, Vec::new(), vec![(TURN_KEY.into(), None)]), Ok(true));
        }),
        Fault::BlindAndLeading => world.change(|state| {
            if state.votes(me) && state.leader() != Some(me) {
                state.etcd.move_leader(state.leader().unwrap(), unit::member(state, me).unwrap()).unwrap();
            }
        }),
        Fault::LockDeleted | Fault::SystemdFails => {}
    }
    sleep(FAULT_LASTS).await;
    if fault == Fault::PowerCutAndRelease && holds {
        Seat::new(world.clone(), peer).absence().release(&manifests::name(me), false).await.unwrap();
    }
    seat.change(|machine| (machine.work.own_port_closed, machine.work.systemd_fails) = (false, false));
    [me, peer].into_iter().for_each(|machine| life::power_on(world, machine));
    seat.change(|machine| machine.work.struck = false);
}

/// Runs `scenario` with the first master of a formed cluster, which has to be healthy again afterwards.
fn in_cluster<T>(seed: u64, scenario: impl AsyncFnOnce(&Seat) -> T) -> T {
    among(3, seed, scenario)
}

/// Does the same with so many masters.
pub(super) fn among<T>(masters: usize, seed: u64, scenario: impl AsyncFnOnce(&Seat) -> T) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let world = Rc::new(World::new(seed));
        begin(&world, masters, seed);
        heal(&world).await;
        sleep(3 * FAULT_LASTS).await;
        let ended = timeout(Duration::from_secs(8 * 3600), scenario(&Seat::new(world.clone(), 0))).await;
        sleep(9 * FAULT_LASTS).await;
        heal(&world).await;
        let left = world.with(|state| (state.laws.broken.take(), state.reboot_lock()));
        let told = world.with(|state| state.told[state.told.len().saturating_sub(60)..].join("\n"));
        assert!(
            ended.is_ok() && left == (None, None) && !world.fell.get(),
            "{told}\nseed {seed}, ended: {}, {left:?}",
            ended.is_ok()
        );
        ended.unwrap()
    })
}

/// Repeats `command` on all masters until it has succeeded on each. A power cut kills it.
async fn everywhere(world: &Shared, command: impl AsyncFn(Seat) -> bool) {
    let on = async |me| loop {
        tokio::select! {
            biased;
            () = world.until(me, |machine| !machine.on) => {}
            done = command(Seat::new(world.clone(), me)) => if done { return },
        }
        if world.with(|state| state.laws.broken.is_some()) {
            return;
        }
        sleep(RETRY).await;
    };
    join_all([on(0), on(1), on(2)]).await;
}

pub(super) async fn migrate(seat: Seat, direction: Direction, begins: impl Fn(&str)) -> bool {
    let unit = |name: &str| Service::Unit(name.into());
    let from =
        &Migration { etcd: unit("etcd"), vip: None, shared_vip: true, api_server: Some(unit("api")), kubeadm: false };
    let absence = PlannedDowntime { migrates: true, ..seat.absence() };
    let tell = |line: &str| seat.world.tell(manifests::name(seat.me).as_str(), line);
    let stages = Stages { absence, software: seat.clone(), from, direction };
    stages
        .advance(&mut |step| {
            tell(step);
            begins(step);
        })
        .await
        .inspect_err(|error| tell(&error.to_string()))
        .is_ok()
}

/// Migrates and goes back. The fault strikes each time that the first master has done a step for the first time.
fn migration_survives(fault: Fault) {
    let outcome = in_cluster(0, async |first| {
        let mut outcome = Vec::new();
        for direction in [Direction::Forward, Direction::Back] {
            let seen = RefCell::new(BTreeSet::new());
            everywhere(&first.world, async |seat| {
                let me = seat.me;
                migrate(seat, direction, |step| {
                    if me == first.me && seen.borrow_mut().insert(step.to_owned()) {
                        first.with(|machine| machine.work.trap = Some((0, fault)));
                    }
                })
                .await
            })
            .await;
            let adopted = first.world.with(|state| state.machines.iter().filter(|it| it.work.adopted).count());
            outcome.push((seen.borrow().len(), adopted));
        }
        outcome
    });
    assert_eq!(outcome, [(16, 3), (12, 0)], "steps and migrated masters");
}

#[test]
fn a_migration_resumes_after_a_power_cut() {
    migration_survives(Fault::PowerCut);
}

#[test]
fn a_migration_whose_lock_was_released_takes_it_again() {
    migration_survives(Fault::PowerCutAndRelease);
}

#[test]
fn a_migration_whose_lock_is_deleted_stops_no_member() {
    migration_survives(Fault::LockDeleted);
}

#[test]
fn a_migration_that_cannot_read_its_member_keeps_the_quorum() {
    migration_survives(Fault::BlindAndPeerLost);
}

#[test]
fn a_migration_that_cannot_read_its_member_stops_no_leader() {
    migration_survives(Fault::BlindAndLeading);
}

#[test]
fn a_network_is_judged_by_its_checks_alone_whatever_interrupts_its_trial() {
    use Fault::*;
    for fault in [PowerCut, PowerCutAndRelease, LockDeleted, BlindAndPeerLost, BlindAndLeading, SystemdFails] {
        in_cluster(0, async |first| {
            // After the drain, after the switch, in a check, and before the network is restored.
            for (steps, miswired) in [(0, false), (1, true), (2, false), (5, false)] {
                first.with(|machine| {
                    let work = &mut machine.work;
                    (work.trap, work.miswired, work.verdict) = (Some((steps, fault)), miswired, None);
                });
                everywhere(&first.world, async |mut seat| {
                    if seat.with(|machine| machine.work.verdict.is_some()) {
                        return true;
                    }
                    let outcome = trial::locked(&seat.absence(), &mut seat, TRIAL).await;
                    seat.world.tell(manifests::name(seat.me).as_str(), format_args!("{outcome:?}"));
                    false
                })
                .await;
                let (trap, verdict) = first.with(|machine| (machine.work.trap, machine.work.verdict.clone()));
                let broken = first.world.with(|state| state.laws.broken.clone());
                assert_eq!(
                    (broken, trap, verdict.map(|it| it.is_err())),
                    (None, None, Some(miswired)),
                    "{fault:?} {steps}"
                );
                first.world.until(first.me, |machine| !machine.work.struck).await;
            }
        });
    }
}

#[test]
fn a_reboot_stops_at_a_disruption_budget_and_frees_the_lock() {
    in_cluster(0, async |seat| {
        let absence = seat.absence();
        let asked = absence.ask(Operation::Reboot, "", FAULT_LASTS, &mut |_| {}).await;
        let Ok(LockOutcome::Taken(turn, _runs)) = asked else { panic!("{asked:?}") };
        seat.with(|machine| machine.plane.is_at_budget = true);
        assert!(matches!(absence.reboot(&turn, &seat.clone()).await, Err(DowntimeError::PodStays { .. })));
        assert!(!absence.holds(Operation::Reboot).await.unwrap() && !seat.has_left_node());
        seat.with(|machine| machine.plane.is_at_budget = false);
    });
}

#[test]
fn a_reboot_that_cannot_evict_goes_on_only_without_any_api_server() {
    in_cluster(0, async |seat| {
        let absence = seat.absence();
        let asked = absence.ask(Operation::Reboot, "", FAULT_LASTS, &mut |_| {}).await;
        let Ok(LockOutcome::Taken(turn, _runs)) = asked else { panic!("{asked:?}") };
        let stop_servers = |are_down| {
            seat.world.with(|state| state.machines.iter_mut().for_each(|it| it.plane.restarting = are_down));
        };
        seat.with(|machine| machine.plane.cannot_ask = true);
        stop_servers(true);
        absence.leave(&turn).await.unwrap();
        stop_servers(false);
        assert!(matches!(absence.reboot(&turn, &seat.clone()).await, Err(DowntimeError::EvictionFailed { .. })));
        assert!(!absence.holds(Operation::Reboot).await.unwrap());
        seat.with(|machine| machine.plane.cannot_ask = false);
    });
}

#[test]
fn maintenance_fails_while_the_vip_stays_and_its_reason_lets_no_other_work_in() {
    for reason in [NETWORK, MIGRATION] {
        in_cluster(0, async |seat| {
            let absence = seat.absence();
            let asked = absence.ask(Operation::Maintenance, reason, FAULT_LASTS, &mut |_| {}).await;
            let Ok(LockOutcome::Taken(turn, runs)) = asked else { panic!("{asked:?}") };
            seat.with(|machine| machine.work.systemd_fails = true);
            assert!(matches!(absence.leave(&turn).await, Err(DowntimeError::VipStays { .. })));
            seat.with(|machine| machine.work.systemd_fails = false);
            drop(runs);
            assert_eq!(trial::locked(&absence, &mut seat.clone(), TRIAL).await.unwrap().0, State::Pending);
            assert!(!migrate(seat.clone(), Direction::Forward, |_| {}).await);
            assert_eq!(seat.with(|machine| machine.work.progress.touched()), None);
            assert!(seat.in_maintenance().is_some() && absence.holds(Operation::Maintenance).await.unwrap());
            seat.change(|machine| machine.kept.maintenance = None);
        });
    }
}

#[test]
fn an_operator_can_release_a_damaged_lock() {
    in_cluster(0, async |seat| {
        let damaged = quorate_testkit::etcd::Value { text: "{".into(), lease: None };
        seat.world.change(|state| state.etcd.write(0, Vec::new(), vec![(TURN_KEY.into(), Some(damaged))])).unwrap();
        seat.absence().release(&manifests::name(1), false).await.unwrap_err();
        seat.absence().release(&manifests::name(0), false).await.unwrap();
    });
}
