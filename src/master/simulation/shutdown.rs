//! The reboot of a simulated machine, with the shipped handover.

use super::laws::Law;
use super::seat::Seat;
use super::{Watchman, downtime, life, unit};
use crate::downtime::DowntimeError;
use crate::downtime::host::Host as _;
use crate::downtime::system::System;
use quorate_model::reboot_lock::shutdown::LINGERS_S;
use quorate_system::systemd::{Unit, UnitState};
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

impl Seat {
    pub(super) fn end_vrrp(&self) {
        self.change(|it| (it.runs, it.host.vrrpd_runs, it.host.vrrpd) = (None, None, UnitState::Inactive));
    }

    /// Begins a reboot that no inhibitor stops, such as a scheduled one: it ends all other processes, and asks none.
    pub(super) fn shut_down(&self) {
        if self.with(|machine| machine.on && !machine.stopping) {
            self.change(|machine| {
                (machine.stopping, machine.plane.restarting) = (true, false);
                machine.run.take().inspect(tokio::task::AbortHandle::abort);
            });
            self.world.change(|state| state.end_trial(self.me));
            spawn_local(self.clone().go_down());
        }
    }

    async fn go_down(self) {
        let (world, me, _watchman) = (&self.world, self.me, Watchman(self.world.clone()));
        tokio::select! {
            biased;
            () = world.until(me, |machine| !machine.stopping) => return,
            () = self.hand_over() => {}
        }
        life::power_off(world, me);
        sleep(Duration::from_secs(45)).await;
        life::power_on(world, me);
    }

    async fn hand_over(&self) {
        let (world, me, began, mut is_granted) = (&self.world, self.me, Instant::now(), true);
        let faults = world.with(|state| {
            state.laws.looked(me);
            state.votes(me).then_some(state.laws.faults)
        });
        if let Some(desired) = world.desired(me) {
            let mut tell = |line: &str| {
                is_granted &= !line.starts_with("shutting down without");
                self.tell(line);
            };
            downtime::absence(self, &desired).hand_over(self, &mut tell).await;
        }
        self.tell(if is_granted { "goes down with the turn" } else { "goes down" });
        world.change(|state| {
            // A shutdown cannot be refused: out of time or without etcd, it is a fault like a power cut.
            if is_granted || (began.elapsed().as_secs() < LINGERS_S && faults == Some(state.laws.faults)) {
                state.leaves(me, "reboots");
            } else {
                state.laws.faults += 1;
            }
            unit::hand_on(state, me);
        });
    }
}

impl System for Seat {
    async fn unit_state(&self, unit: Unit) -> UnitState {
        self.world.with(|state| match unit {
            Unit::Etcd => unit::unit(state, self.me),
            Unit::Vrrpd => state.machines[self.me].host.vrrpd.clone(),
        })
    }

    async fn start_vrrp(&self) {
        self.queue_run().await;
    }

    async fn end_inhibitor(&self) {}

    async fn begin_reboot(&self) -> Result<(), DowntimeError> {
        if self.is_working() {
            self.world.with(|state| state.laws.break_it(Law::OneAway, format!("{self:?} reboots while kubeadm runs")));
        }
        self.shut_down();
        Ok(())
    }

    async fn powers_off(&self) -> bool {
        false
    }

    async fn resign(&self) -> String {
        self.end_vrrp();
        "resigns".into()
    }

    async fn end_api_server(&self) -> Option<String> {
        self.world.pause(self.me, 100, 5_000).await;
        None
    }
}
