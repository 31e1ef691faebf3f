//! A change of the control plane's settings, as planned downtime. A change that fails or is interrupted is undone.

use super::PlannedDowntime;
use super::control_plane::TIMER_PATIENCE;
use super::host::Host;
use super::relief::{Job, Locking};
use crate::kubernetes::Kubeadm;
use quorate_model::kubernetes::change::Edit;
use quorate_model::kubernetes::relief::{Server, Stop};
use quorate_model::kubernetes::state::Urgency;
use quorate_model::kubernetes::{Error, Result, Work};
use quorate_model::reboot_lock::Operation;
use std::time::Duration;

const OWNER: Operation = Operation::KubernetesConfiguration;
const REASON: &str = "change of the control plane's settings";

impl<H: Host> PlannedDowntime<H> {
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
        let stop = edit.restarts_api_server().then_some(if edit.is_repair { Stop::Urgent } else { Stop::Planned });
        self.relieved(job(stop, Locking::Take(patience)), work).await
    }

    /// Undoes a change that was interrupted, if there is one. A server that is down needs no lock for that.
    pub(crate) async fn undo_interrupted(&self, kubeadm: &impl Kubeadm, patience: Duration) -> Result {
        if !kubeadm.has_begun(Work::Configure)? {
            return Ok(());
        }
        match self.host.api_server(self.desired.address).await {
            Server::Ready | Server::Slow => self.undo(kubeadm, Locking::Take(patience)).await,
            Server::Unready | Server::Unreachable => self.undo(kubeadm, Locking::Skip).await,
        }
    }

    async fn undo(&self, kubeadm: &impl Kubeadm, locking: Locking) -> Result {
        self.relieved(job(Some(Stop::Planned), locking), async || undo(kubeadm).await).await
    }

    /// Does the same for the timer, which pauses after a failure. A renewal waits for this, so shortly before expiry
    /// it does without the lock, as the renewal does.
    pub(crate) async fn undo_unattended(&self, kubeadm: &impl Kubeadm) -> Result {
        if self.host.failure(OWNER).is_some_and(|failure| failure.paused_until(self.host.now()).is_some()) {
            return Err(Error::Waiting("the last attempt to undo an interrupted change failed".into()));
        }
        match self.undo_interrupted(kubeadm, TIMER_PATIENCE).await {
            Err(Error::Waiting(_)) if kubeadm.urgency() >= Urgency::Critical => {
                self.host.record(OWNER, self.undo(kubeadm, Locking::Skip).await)
            }
            waiting @ Err(Error::Waiting(_)) => waiting,
            outcome => self.host.record(OWNER, outcome),
        }
    }
}

fn job(stop: Option<Stop>, locking: Locking) -> Job {
    Job { owner: OWNER, reason: REASON, stop, locking }
}

/// Restores the files. The work then ends, since a second undo would not mend a component that stays down.
async fn undo(kubeadm: &impl Kubeadm) -> Result {
    kubeadm.restore()?;
    kubeadm.await_restored().await.and(kubeadm.end(Work::Configure))
}
