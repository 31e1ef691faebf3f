//! The effects of a migration's steps and of a network change on a simulated machine.

use super::interrupted::Fault;
use super::laws::Law;
use super::manifests::{self, MACHINES};
use super::seat::Seat;
use super::{State, unit};
use crate::downtime::trial::{Change, Verdict};
use crate::migration::Result;
use crate::migration::plan::{Direction, Step};
use crate::migration::stages::Software;
use quorate_etcd::client::away::TURN_KEY;
use quorate_etcd::cluster::claim::Claimed;
use quorate_model::protocol::{Progress, Stage};
use quorate_model::reboot_lock::{Maintenance, Operation, RebootLock};
use std::io;

/// The state of such work on one machine.
#[derive(Debug, Default)]
pub(super) struct Work {
    pub(super) progress: Progress,
    /// True when quorate runs the member, and not the former software.
    pub(super) adopted: bool,
    /// True while the member stays stopped, also over a boot.
    pub(super) parked: bool,
    /// The note of a network trial.
    pub(super) trial: Option<Maintenance>,
    /// True when the new network reaches no other master.
    pub(super) miswired: bool,
    pub(super) verdict: Option<Verdict>,
    /// The fault that strikes after so many more steps.
    pub(super) trap: Option<(usize, Fault)>,
    /// True until the last fault is over.
    pub(super) struck: bool,
    pub(super) own_port_closed: bool,
    pub(super) systemd_fails: bool,
    /// True while the VRRP daemon does not start.
    pub(super) vrrp_fails: bool,
    /// True while etcd's file system takes no write.
    pub(super) disk_full: bool,
    /// True while no member accepts its certificate.
    pub(super) expired: bool,
}

impl State {
    pub(super) fn reboot_lock(&self) -> Option<RebootLock> {
        Some(serde_json::from_str(&self.etcd.shown(self.leader()?)?.1.values.get(TURN_KEY)?.text).unwrap())
    }

    pub(super) fn claimed(&self) -> Claimed {
        let text = || Some(self.etcd.shown(self.leader()?)?.1.values.get("/quorate/care")?.text.as_bytes());
        Claimed::read(text())
    }

    pub(super) fn connect(&mut self, me: usize, connected: bool) {
        for pair in (0..MACHINES).filter(|end| *end != me).map(|end| (me.min(end), me.max(end))) {
            if connected {
                self.etcd.cut.remove(&pair)
            } else {
                self.etcd.cut.insert(pair)
            };
        }
        self.etcd.changed();
    }

    pub(super) fn set_expired(&mut self, me: usize, expired: bool) {
        if std::mem::replace(&mut self.machines[me].work.expired, expired) != expired {
            self.connect(me, !expired);
        }
    }

    pub(super) fn end_trial(&mut self, me: usize) {
        if self.machines[me].work.trial.take().is_some() {
            self.connect(me, true);
        }
    }

    /// Judges a step that takes a running member out. Faults strike only between steps, so none excuses it.
    fn takes_out(&mut self, me: usize, owner: Operation) {
        self.laws.looked(me);
        self.leaves(me, "takes its member out");
        let (lock, leader, machine) = (self.reboot_lock(), self.leader(), &self.machines[me]);
        let holds = lock.as_ref().is_some_and(|turn| turn.holder == manifests::name(me) && turn.owner() == owner);
        if !holds || leader == Some(me) || machine.runs.is_some() || machine.lock.try_lock().is_ok() {
            self.laws.break_it(Law::DrainedAndLocked, format!("machine {me}, leader {leader:?}, lock {lock:?}"));
        }
    }
}

impl Seat {
    pub(super) fn call_systemd(&self) -> io::Result<()> {
        if self.with(|machine| machine.work.systemd_fails) { Err(io::Error::other("no bus")) } else { Ok(()) }
    }
}

impl Software for Seat {
    fn progress(&self) -> Result<Progress> {
        Ok(self.with(|machine| machine.work.progress))
    }

    fn save(&self, progress: Progress) -> Result {
        self.change(|machine| machine.work.progress = progress);
        Ok(())
    }

    /// Admits every stage: the model has no certificates.
    async fn admits(&self, _: Stage, _: Direction) -> Result {
        Ok(())
    }

    async fn holds_vip(&self, _: Direction) -> Result<bool> {
        Ok(self.world.with(|state| state.wire.role(self.me)) == quorate_vrrp::machine::State::Active)
    }

    fn member_may_run(&self) -> bool {
        self.world.with(|state| state.etcd.runs(self.me))
    }

    async fn execute<L>(&self, step: Step<'_>, runs: &mut Option<L>) -> Result {
        let (world, me) = (&self.world, self.me);
        match (step, self.with(|machine| machine.work.adopted)) {
            (Step::StopOldEtcd(_), false) | (Step::Disown, true) => world.change(|state| {
                if state.etcd.runs(me) {
                    state.takes_out(me, Operation::Migration);
                }
                state.etcd.kill(me);
                let work = &mut state.machines[me].work;
                (work.parked, work.adopted) = (true, false);
            }),
            (Step::StartOldEtcd(_) | Step::Adopt, _) => {
                *runs = None;
                world.change(|state| {
                    let work = &mut state.machines[me].work;
                    (work.parked, work.adopted) = (false, step == Step::Adopt);
                    if !state.etcd.runs(me) {
                        let _or_by_reconcile_after_a_boot = unit::start(state, me);
                    }
                });
                while !world.with(|state| state.votes(me)) {
                    world.pause(me, 1000, 2000).await;
                }
            }
            (Step::StartVrrp, _) => {
                *runs = None;
                self.change(|machine| machine.kept.maintenance = None);
                world.until(me, |machine| machine.runs.is_some()).await;
            }
            _ => {}
        }
        self.stepped().await;
        Ok(())
    }
}

impl Change for Seat {
    async fn apply(&mut self) -> io::Result<()> {
        self.call_systemd()?;
        self.world.change(|state| {
            state.takes_out(self.me, Operation::Network);
            state.cuts_api_off(self.me);
            state.connect(self.me, false);
        });
        self.stepped().await;
        self.world.change(|state| state.connect(self.me, !state.machines[self.me].work.miswired));
        Ok(())
    }

    async fn check(&self) -> io::Result<Verdict> {
        self.stepped().await;
        self.call_systemd()?;
        Ok(if self.with(|machine| machine.work.miswired) { Err("no other master answers".into()) } else { Ok(()) })
    }

    fn record(&mut self, verdict: &Verdict) -> io::Result<()> {
        self.change(|machine| machine.work.verdict = Some(verdict.clone()));
        Ok(())
    }

    async fn restore(&self) -> io::Result<()> {
        self.stepped().await;
        self.world.change(|state| state.end_trial(self.me));
        Ok(())
    }
}
