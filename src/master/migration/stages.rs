//! Takes one master through the stages, each as planned downtime.

use super::plan::{self, Direction, Step};
use super::{Error, Result};
use crate::downtime::cycle::drain;
use crate::downtime::host::Host;
use crate::downtime::{DowntimeError, LockOutcome, PlannedDowntime};
use quorate_base::ident::NodeName;
use quorate_model::manifest::migration::Migration;
use quorate_model::protocol::{Progress, Stage};
use quorate_model::reboot_lock::Operation;
use quorate_model::reboot_lock::owner::MIGRATION;
use std::time::Duration;

/// The longest wait for a run of reconcile to end.
const PATIENCE: Duration = Duration::from_secs(360);

/// The software that a migration changes: this master's, or that of a machine of the simulator.
#[expect(async_fn_in_trait, reason = "its futures stay on one thread")]
pub trait Software {
    fn progress(&self) -> Result<Progress>;
    fn save(&self, progress: Progress) -> Result;
    /// Checks what `stage` needs beyond the reboot lock.
    async fn admits(&self, stage: Stage, direction: Direction) -> Result;
    async fn holds_vip(&self, direction: Direction) -> Result<bool>;
    /// Returns false only if no etcd process runs here.
    fn member_may_run(&self) -> bool;
    /// Carries out a step. One that waits for reconcile drops the run lock in `runs`.
    async fn execute<L>(&self, step: Step<'_>, runs: &mut Option<L>) -> Result;
}

/// A migration on one master, in one direction.
#[derive(Debug)]
pub struct Stages<'a, H, S> {
    pub absence: PlannedDowntime<H>,
    pub software: S,
    pub from: &'a Migration,
    pub direction: Direction,
}

impl<H: Host, S: Software> Stages<'_, H, S> {
    /// Runs stages until none is left or this master has to wait. `tell` hears each step as it begins.
    pub async fn advance(&self, tell: &mut dyn FnMut(&str)) -> Result {
        for stage in plan::remaining(self.software.progress()?, self.direction) {
            let mut runs = match self.software.progress()?.partial {
                Some(_) => self.resume(stage).await?,
                None => Some(self.begin(stage).await?),
            };
            for step in plan::steps(self.from, stage, self.direction) {
                tell(&format!("{stage:<8}  {step}"));
                self.step(step, &mut runs).await.map_err(|error| match error {
                    Error::Waiting(_) => error,
                    _ => Error::Failed(format!(
                        "could not {step}: {error}. Run 'quorate migrate' again, with or without '--back'"
                    )),
                })?;
            }
            self.software.save(plan::ended(self.software.progress()?, self.direction))?;
        }
        self.release().await
    }

    async fn step(&self, step: Step<'_>, runs: &mut Option<H::Lock>) -> Result {
        if runs.is_none() {
            *runs = Some(self.absence.host.lock_runs(PATIENCE).await.map_err(DowntimeError::from)?);
        }
        if matches!(step, Step::Drain | Step::StopOldEtcd(_) | Step::Disown) && self.software.member_may_run() {
            self.absence.confirm(Operation::Migration).await?;
        }
        match step {
            Step::Drain => Ok(drain(&self.absence.host, Operation::Migration, MIGRATION).await?),
            _ => self.software.execute(step, runs).await,
        }
    }

    async fn begin(&self, stage: Stage) -> Result<H::Lock> {
        self.release().await?;
        let holds_vip = self.software.holds_vip(self.direction).await?;
        self.is_next(stage, holds_vip).await?;
        self.software.admits(stage, self.direction).await?;
        self.lock(stage, holds_vip).await
    }

    async fn resume(&self, stage: Stage) -> Result<Option<H::Lock>> {
        let locked = async {
            self.release_lost().await?;
            if self.absence.holds(Operation::Migration).await? {
                Ok(None)
            } else {
                self.lock(stage, false).await.map(Some)
            }
        };
        match locked.await {
            // The stage starts the member again. The quorum, or the lock's new holder, may be waiting for that.
            Err(_) if matches!(stage, Stage::Trust | Stage::Etcd) && !self.software.member_may_run() => Ok(None),
            locked => locked,
        }
    }

    /// Takes the reboot lock, under which no other master's progress changes, and records that `stage` has begun.
    async fn lock(&self, stage: Stage, holds_vip: bool) -> Result<H::Lock> {
        let runs = match self.absence.ask(Operation::Migration, MIGRATION, Duration::ZERO, &mut |_| {}).await? {
            LockOutcome::Taken(_, runs) => runs,
            LockOutcome::Ruled(ruling) => return Err(DowntimeError::from(ruling).into()),
        };
        if let Err(waits) = self.is_next(stage, holds_vip).await {
            self.absence.call_off().await?;
            return Err(waits);
        }
        // Published, so that the others stay within one stage even if an operator releases the lock.
        let begun = plan::begun(self.software.progress()?, stage);
        self.publish(begun).await?;
        self.software.save(begun).map(|()| runs)
    }

    async fn is_next(&self, stage: Stage, holds_vip: bool) -> Result {
        let published = self.absence.endpoint().await?.migration().await?;
        let progress = |name: &NodeName| match published.get(name).map(|text| serde_json::from_slice(text)).transpose()
        {
            Ok(progress) => Ok((name.clone(), progress.unwrap_or_default())),
            Err(_) => Err(Error::Waiting(format!("the progress of {name} is unreadable; run 'quorate migrate' there"))),
        };
        let others = self.absence.desired.peers().filter(|(name, _)| !self.absence.lost.contains(name));
        let others = others.map(|(name, _)| progress(name)).collect::<Result<_>>()?;
        let Some(name) = plan::awaited(stage, self.direction, holds_vip, &others) else { return Ok(()) };
        let holder = if holds_vip && stage == Stage::Vip { "; the holder of a VIP goes last" } else { "" };
        Err(Error::Waiting(format!("the migration of {name} has to go on first{holder}")))
    }

    /// Releases the reboot lock if a lost master holds it.
    async fn release_lost(&self) -> Result {
        let read = self.absence.endpoint().await?.turn().await?;
        if let Some(turn) = read.held.turn().filter(|turn| self.absence.lost.contains(&turn.holder)) {
            self.absence.release(&turn.holder, false).await?;
        }
        Ok(())
    }

    async fn release(&self) -> Result {
        self.release_lost().await?;
        self.publish(self.software.progress()?).await?;
        Ok(self.absence.finish(Operation::Migration).await?)
    }

    async fn publish(&self, progress: Progress) -> Result {
        let text = serde_json::to_vec(&progress).map_err(|error| Error::Failed(error.to_string()))?;
        Ok(self.absence.endpoint().await?.put_migration(&self.absence.desired.me, text).await?)
    }
}

impl From<DowntimeError> for Error {
    fn from(error: DowntimeError) -> Self {
        if error.is_transient() {
            Self::Waiting(error.to_string())
        } else {
            Self::Failed(quorate_base::journal::chain(&error))
        }
    }
}
