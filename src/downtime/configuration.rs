//! A change of the control plane's settings, as planned downtime. A change that fails or is interrupted is undone.

use super::Absence;
use super::control_plane::{NO_RELIEF, TIMER_PATIENCE};
use super::cycle::drain;
use super::host::Host;
use crate::downtime::AbsenceError;
use crate::kubernetes::change::Edit;
use crate::kubernetes::master::Kubeadm;
use crate::kubernetes::state::Urgency;
use crate::kubernetes::{Error, Result, Work};
use crate::turn::Owner;
use std::time::Duration;

const OWNER: Owner = Owner::KubernetesConfiguration;
const REASON: &str = "change of the control plane's settings";

impl<H: Host> Absence<H> {
    /// Installs `edit` under the reboot lock, or leaves the master as it was. Either way it returns to service.
    pub(crate) async fn configure(&self, kubeadm: &impl Kubeadm, edit: &Edit, patience: Duration) -> Result {
        let work = async || {
            kubeadm.begin_change(edit)?;
            let Err(cause) = kubeadm.install(edit).await else { return kubeadm.end(Work::Configure) };
            Err(Error::Failed(match undo(kubeadm).await {
                Ok(()) => format!("the change is undone on this master, because {cause}"),
                Err(error) => format!("{cause}; then, while undoing the change: {error}"),
            }))
        };
        self.relieved(kubeadm, edit.restarts_api_server(), patience, work).await
    }

    /// Undoes a change that was interrupted, if there is one. A server that is down needs no lock for that.
    pub(crate) async fn undo_interrupted(&self, kubeadm: &impl Kubeadm, patience: Duration) -> Result {
        if !kubeadm.has_begun(Work::Configure)? {
            return Ok(());
        }
        if kubeadm.is_ready(&self.desired.me) {
            return self.relieved(kubeadm, true, patience, async || undo(kubeadm).await).await;
        }
        self.undo_unlocked(kubeadm).await
    }

    async fn undo_unlocked(&self, kubeadm: &impl Kubeadm) -> Result {
        let _working = self.host.begin_work().await.map_err(AbsenceError::from)?;
        undo(kubeadm).await.and(self.undrain(OWNER))
    }

    /// Does the same for the timer, which pauses after a failure. A renewal waits for this, so shortly before expiry
    /// it does without the lock, as the renewal does.
    pub(crate) async fn undo_unattended(&self, kubeadm: &impl Kubeadm) -> Result {
        if self.host.failure(OWNER).is_some_and(|failure| failure.paused_until(self.host.now()).is_some()) {
            return Err(Error::Waiting("the last attempt to undo an interrupted change failed".into()));
        }
        match self.undo_interrupted(kubeadm, TIMER_PATIENCE).await {
            Err(Error::Waiting(_)) if kubeadm.urgency() >= Urgency::Critical => {
                self.host.record(OWNER, self.undo_unlocked(kubeadm).await)
            }
            waiting @ Err(Error::Waiting(_)) => waiting,
            outcome => self.host.record(OWNER, outcome),
        }
    }

    /// Runs `work` under the lock. If it `restarts` the API server, another master takes the VIP first.
    async fn relieved(
        &self,
        kubeadm: &impl Kubeadm,
        restarts: bool,
        patience: Duration,
        work: impl AsyncFnOnce() -> Result,
    ) -> Result {
        self.drains(kubeadm, restarts).await?;
        let runs = if self.is_alone() { None } else { Some(self.lock(OWNER, REASON, patience).await?) };
        let outcome = async {
            // The last holder's change may have broken its API server.
            let drains = self.drains(kubeadm, restarts).await?;
            let _working = self.host.begin_work().await.map_err(AbsenceError::from)?;
            let worked = async {
                self.undrain(OWNER)?;
                if drains {
                    drain(&self.host, OWNER, REASON).await?;
                }
                drop(runs);
                work().await
            };
            worked.await.and(self.undrain(OWNER))
        };
        let outcome = outcome.await;
        if !self.is_alone() && !self.await_release(OWNER).await {
            let _or_by_the_next_run = self.finish(OWNER).await;
        }
        outcome
    }

    /// Returns whether the VIP leaves. The only working API server is not restarted; a broken one may be.
    async fn drains(&self, kubeadm: &impl Kubeadm, restarts: bool) -> Result<bool> {
        if !restarts || self.is_alone() {
            return Ok(false);
        }
        let has_relief = self.facts().await.routers().any(|name| kubeadm.is_ready(name));
        if !has_relief && kubeadm.is_ready(&self.desired.me) {
            return Err(Error::Waiting(NO_RELIEF.into()));
        }
        Ok(has_relief)
    }
}

/// Restores the files. The work then ends, since a second undo would not mend a component that stays down.
async fn undo(kubeadm: &impl Kubeadm) -> Result {
    kubeadm.restore()?;
    kubeadm.await_restored().await.and(kubeadm.end(Work::Configure))
}
