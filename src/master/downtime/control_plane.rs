//! The renewal, restart or upgrade of Kubernetes' control plane, as planned downtime. etcd keeps running.

use super::PlannedDowntime;
use super::host::Host;
use super::relief::{Job, Locking};
use crate::kubernetes::Kubeadm;
use quorate_model::kubernetes::relief::Stop;
use quorate_model::kubernetes::state::Urgency;
use quorate_model::kubernetes::{Error, Result, UPGRADE_REASON, Upgrade, Work};
use quorate_model::reboot_lock::Operation;
use std::time::Duration;

const RENEWAL: &str = "certificate renewal";
const SERVICE: &str = "restart of the API server for 'spec.api.service'";
/// Long enough for the other masters, whose certificates are due at the same time.
pub(super) const TIMER_PATIENCE: Duration = Duration::from_secs(300);
/// Long enough for one other master. The workstation's steps wait meanwhile.
const SERVICE_PATIENCE: Duration = Duration::from_secs(60);

/// Returns whether the timer renews now. It finishes an interrupted renewal even if renewal is not automatic.
pub(crate) fn is_renewal_due(host: &impl Host, kubeadm: &impl Kubeadm, is_automatic: bool) -> Result<bool> {
    let is_paused = host.failure(Operation::KubernetesRenewal).is_some_and(|it| it.paused_until(host.now()).is_some());
    Ok(!is_paused && (kubeadm.has_begun(Work::Renew)? || (is_automatic && kubeadm.urgency() >= Urgency::Due)))
}

impl<H: Host> PlannedDowntime<H> {
    /// Renews for the timer. Shortly before expiry it does without a lock that it cannot get, as when etcd is full.
    pub(crate) async fn renew_unattended(&self, kubeadm: &impl Kubeadm) -> Result {
        match self.renew(kubeadm, TIMER_PATIENCE).await {
            Err(Error::Waiting(_)) if kubeadm.urgency() >= Urgency::Critical => {
                self.run_renewal(kubeadm, Locking::Skip).await
            }
            outcome => outcome,
        }
    }

    /// Renews under the reboot lock. Whatever the outcome, the master returns to service and releases the lock.
    pub(crate) async fn renew(&self, kubeadm: &impl Kubeadm, patience: Duration) -> Result {
        kubeadm.check_ca()?;
        self.run_renewal(kubeadm, Locking::Take(patience)).await
    }

    async fn run_renewal(&self, kubeadm: &impl Kubeadm, locking: Locking) -> Result {
        let is_urgent = kubeadm.urgency() >= Urgency::Overdue || kubeadm.has_begun(Work::Renew)?;
        let stop = Some(if is_urgent { Stop::Urgent } else { Stop::Planned });
        let work = async || {
            kubeadm.begin(Work::Renew)?;
            let required = kubeadm.running();
            kubeadm.renew().await?;
            // Another renewal would not mend a component that stays down.
            kubeadm.await_components(&required).await.and(kubeadm.end(Work::Renew))
        };
        self.relieved(Job { owner: Operation::KubernetesRenewal, reason: RENEWAL, stop, locking }, work).await
    }

    /// Switches the API server for `spec.api.service` under the reboot lock, which stays until this master is healthy.
    pub(crate) async fn switch_service(&self, kubeadm: &impl Kubeadm) -> Result {
        let owner = Operation::KubernetesService;
        if let Some(failure) = self.host.failure(owner)
            && let Some(end) = failure.paused_until(self.host.now())
        {
            return Err(Error::Waiting(format!("{}; the next attempt is at {end:.0}", failure.why)));
        }
        let job = Job { owner, reason: SERVICE, stop: Some(Stop::Planned), locking: Locking::Take(SERVICE_PATIENCE) };
        self.relieved(job, async || kubeadm.switch_service().await).await
    }

    /// Upgrades under the reboot lock. After a failure this master keeps the lock and stays drained, so no other follows.
    /// An only master keeps the VIP, which kubeadm needs.
    pub(crate) async fn upgrade(&self, kubeadm: &impl Kubeadm, upgrade: Upgrade, patience: Duration) -> Result {
        let (stop, locking) = match self.is_upgrading().await? {
            true => (Some(Stop::Urgent), Locking::Held),
            false => (Some(Stop::Planned), Locking::Take(patience)),
        };
        let work = async || {
            if locking != Locking::Held && kubeadm.has_begun(Work::Upgrade)? {
                // Repairs the files of an abandoned upgrade, and archives its record.
                kubeadm.begin(Work::Upgrade).and_then(|()| kubeadm.end(Work::Upgrade))?;
            }
            kubeadm.begin(Work::Upgrade)?;
            kubeadm.upgrade(upgrade).await?;
            // Without the record, no repeated command would end the drain.
            self.undrain(Operation::KubernetesUpgrade)?;
            kubeadm.end(Work::Upgrade)
        };
        self.relieved(Job { owner: Operation::KubernetesUpgrade, reason: UPGRADE_REASON, stop, locking }, work).await
    }

    /// Returns whether an upgrade has held the lock and kept this master drained since it began.
    pub(crate) async fn is_upgrading(&self) -> Result<bool> {
        Ok(self.is_drained(Operation::KubernetesUpgrade) && self.holds(Operation::KubernetesUpgrade).await?)
    }
}
