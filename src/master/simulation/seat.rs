//! One master as the loop of reconcile sees it.

use super::{Machine, Shared, manifests, node, wire};
use crate::reconcile::api_server::ApiStep;
use crate::reconcile::host::{Fault, Host, StepError};
use crate::reconcile::machine::step_error;
use crate::reconcile::{Action, Desired, Observed};
use crate::vip;
use quorate_base::paths::Paths;
use quorate_base::plan::Hold;
use quorate_etcd as etcd;
use quorate_etcd::marker::formers::InitialMembers;
use quorate_etcd::task::Task;
use quorate_etcd::task::patience::Deadline;
use quorate_system::systemd::{UnitAction, Verb};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::Instant;

/// The longest pause between two looks that find nothing new. What only time brings (a learner that stands still) is
/// seen by then.
const MOST_PAUSE: Duration = Duration::from_secs(600);

#[derive(Clone)]
pub(super) struct Seat {
    pub(super) world: Shared,
    pub(super) me: usize,
    /// The count of moves at the last look, and how many looks have found nothing new since.
    pub(super) seen: u64,
    pub(super) calm: u32,
    /// The count of moves at the end of a driver's last wait.
    pub(super) idled: Cell<u64>,
}

impl std::fmt::Debug for Seat {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "machine {}", self.me)
    }
}

impl Seat {
    pub(super) fn new(world: Shared, me: usize) -> Self {
        Self { world, me, seen: 0, calm: 0, idled: Cell::new(u64::MAX) }
    }

    pub(super) fn with<T>(&self, act: impl FnOnce(&mut Machine) -> T) -> T {
        self.world.with(|state| act(&mut state.machines[self.me]))
    }

    pub(super) fn change(&self, act: impl FnOnce(&mut Machine)) {
        self.world.change(|state| act(&mut state.machines[self.me]));
    }

    /// Observes the member; `before` has the parts that never change here.
    pub(super) async fn look(&self, desired: &etcd::Desired, before: etcd::Observed) -> etcd::Observed {
        self.world.with(|state| state.laws.looked(self.me));
        let mut seen = self.world.with(|state| node::local(state, self.me, state.etcd.now, before));
        etcd::observe::cluster::look(desired, &mut seen, self, self, None).await;
        seen.note_successor(self.world.with(|state| state.wire.hears_successor(self.me)));
        let now_s = self.world.ms() / 1000;
        self.with(|Machine { record, .. }| {
            *record = std::mem::take(record).after(desired, seen.view.as_ref(), &seen.watched.applied, now_s);
            seen.watched.still = record.still(now_s);
        });
        seen
    }

    /// A look at what has not moved would come to the same plan.
    async fn wait_for_news(&mut self) {
        if self.world.moved.get() == self.seen {
            self.calm += 1;
            let pause = Duration::from_millis(500) * 2_u32.saturating_pow(self.calm.min(12));
            self.world.news(self.seen, pause.min(MOST_PAUSE)).await;
        } else {
            self.calm = 0;
        }
        self.seen = self.world.moved.get();
    }
}

impl Host for Seat {
    async fn observe(&mut self, desired: &Desired) -> Observed {
        self.wait_for_news().await;
        self.world.pause(self.me, 1, 20).await;
        let mut host = self.world.with(|state| state.machines[self.me].host.clone());
        let mut seen = host.observe(desired).await;
        seen.etcd = self.look(&desired.etcd(), seen.etcd).await;
        let look = async || Some(super::downtime::absence(self, desired).look().await.ok()?.1);
        crate::downtime::relief::observe_for_care(self, &desired.etcd(), &mut seen.etcd, look).await;
        seen.maintenance = crate::downtime::host::Host::in_maintenance(self);
        seen.api_server = self.with(|machine| machine.api_presence(self.me));
        // One daemon stands for quorate's and for the former software's.
        seen.migration = Ok(quorate_model::protocol::Progress { owns_vip: true, ..self.with(|it| it.work.progress) });
        seen
    }

    async fn execute(
        &mut self,
        desired: &Desired,
        action: &Action,
        deadline: Instant,
        _progress: &mut dyn FnMut(&str),
    ) -> Result<(), StepError> {
        self.world.pause(self.me, 1, 30).await;
        match action {
            Action::Etcd(action) => self.etcd(desired, action, deadline).await,
            Action::ApiServer(ApiStep::Withdraw) => {
                crate::downtime::relief::withdraw_api(self, &desired.etcd()).await;
                Ok(())
            }
            Action::ApiServer(ApiStep::Restore) => {
                self.restore_api_server();
                Ok(())
            }
            Action::Vrrp(vip::Action::Unit(_)) if self.with(|machine| machine.work.vrrp_fails) => {
                Err(failed("start the VRRP daemon", "exit-code"))
            }
            Action::Pki(_) | Action::Vrrp(vip::Action::WriteConfig(_) | vip::Action::Unit(_)) => {
                self.world.change(|state| {
                    let machine = &mut state.machines[self.me];
                    match action {
                        Action::Vrrp(vip::Action::WriteConfig(file)) => {
                            machine.rendered = Some(wire::router(&file.content));
                        }
                        Action::Vrrp(vip::Action::Unit(UnitAction { verb: Verb::Stop, .. })) => {
                            machine.runs = None;
                        }
                        Action::Vrrp(vip::Action::Unit(_)) => machine.runs.clone_from(&machine.rendered),
                        _ => {}
                    }
                    let host = &mut machine.host;
                    host.effect(desired, action);
                    // What was taken over is cleared away: reading certificates is most of the work of this world.
                    host.bundle &= !matches!(action, Action::Pki(_));
                    if matches!(action, Action::Pki(quorate_model::pki::Action::Install { .. })) {
                        state.set_expired(self.me, false);
                    }
                });
                Ok(())
            }
        }
    }

    fn new_input(&mut self) -> bool {
        self.world.with(|state| state.machines[self.me].news)
    }
}

impl Seat {
    pub(super) async fn etcd(
        &mut self,
        desired: &Desired,
        action: &etcd::Action,
        deadline: Instant,
    ) -> Result<(), StepError> {
        let who = manifests::name(self.me);
        let rendered = matches!(action, etcd::Action::Render { .. });
        if !rendered {
            self.world.tell(who.as_str(), format_args!("goes about to {action}"));
        }
        let done = self.carry_out(&desired.etcd(), action, deadline).await;
        if let Err(error) = &done {
            self.world.tell(who.as_str(), format_args!("did not {action}: {error}"));
        }
        done
    }

    /// Changes the simulated files and units, and leaves all else to the shipped driver.
    async fn carry_out(&self, desired: &etcd::Desired, action: &etcd::Action, until: Instant) -> Result<(), StepError> {
        let (world, me) = (&self.world, self.me);
        match action {
            etcd::Action::Unit(unit) => self.unit(*unit).await?,
            etcd::Action::NoteFormers { masters } => {
                self.change(|machine| machine.kept.formers = InitialMembers::Of { masters: masters.clone() });
            }
            etcd::Action::Care(etcd::CareStep::MakeRoom { .. }) => {
                world.with(|state| state.database.compacted_by.insert(me));
            }
            etcd::Action::Measure => {
                world.pause(me, 200, 2000).await;
                self.change(|machine| machine.kept.measured_ms = Some(world.ms()));
            }
            etcd::Action::Render { file } => self.change(|machine| {
                machine.host.write(file);
                if file.path.ends_with("environment") {
                    machine.environment = Some(String::from_utf8_lossy(&file.content).into_owned());
                }
            }),
            etcd::Action::ArchiveData { name }
                if world
                    .with(|it| it.etcd.hosts[me].disk.is_some() && it.machines[me].kept.archive.contains_key(name)) =>
            {
                return Err(failed("archive", "Directory not empty"));
            }
            etcd::Action::ArchiveData { name } => world.change(|state| {
                let kept = &mut state.machines[me].kept;
                kept.archive.extend(state.etcd.hosts[me].disk.take().map(|disk| (name.clone(), disk)));
                kept.touched += 1;
            }),
            etcd::Action::Recovery(etcd::RecoveryStep::Restore { begun }) => self.restore(desired, begun)?,
            etcd::Action::Recovery(etcd::RecoveryStep::PutBack { name }) => world.change(|state| {
                let kept = &mut state.machines[me].kept;
                (state.etcd.hosts[me].disk, kept.touched) = (kept.archive.remove(name), kept.touched + 1);
            }),
            _ => {}
        }
        let (paths, patience) = (&Paths::below("/dev/null"), Deadline { until, progress: &|_| {} });
        let (task, mut agent) = (Task { desired, paths, node: self, network: self, what: "", patience }, self.clone());
        tokio::select! {
            biased;
            done = task.execute(action, &mut agent) => done.map_err(|error| step_error(action, error)),
            () = world.until(me, |machine| machine.news) => Err(held(Hold::Waiting, "new input")),
        }
    }
}

/// Returns a step that did all it could.
pub(super) fn held(hold: Hold, why: impl Into<String>) -> StepError {
    StepError::Held { hold, why: why.into() }
}

/// Returns a step that failed through no fault of this host.
pub(super) fn failed(attempt: &str, why: impl Into<String>) -> StepError {
    StepError::Failed { attempt: attempt.to_owned(), fault: Fault::Elsewhere, source: why.into().into() }
}
