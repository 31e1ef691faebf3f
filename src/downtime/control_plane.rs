//! The renewal, restart or upgrade of Kubernetes' control plane, as planned downtime. etcd keeps running.

use super::cycle::drain;
use super::host::Host;
use super::{Absence, AbsenceError, Asked};
use crate::journal::chain;
use crate::kubernetes::master::Kubeadm;
use crate::kubernetes::state::Urgency;
use crate::kubernetes::{Error, Result, Upgrade, Work};
use crate::turn::Owner;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RENEWAL: &str = "certificate renewal";
const SERVICE: &str = "restart of the API server for 'spec.api.service'";
const UPGRADE: &str = "Kubernetes upgrade; if interrupted, repeat 'quorate kubernetes upgrade'";
pub(super) const NO_RELIEF: &str =
    "no other master has a ready API server and can take the VIP; see 'quorate status --all'";
/// Long enough for the other masters, whose certificates are due at the same time.
pub(super) const TIMER_PATIENCE: Duration = Duration::from_secs(300);
/// Long enough for one other master. The workstation's steps wait meanwhile.
const SERVICE_PATIENCE: Duration = Duration::from_secs(60);
/// The longest wait for reconcile to release the lock.
const RELEASED_WITHIN: Duration = Duration::from_secs(180);
const PAUSE: Duration = Duration::from_secs(4);

impl From<AbsenceError> for Error {
    fn from(error: AbsenceError) -> Self {
        if error.is_transient() { Self::Waiting(chain(&error)) } else { Self::Failed(chain(&error)) }
    }
}

/// Returns whether the timer renews now. It finishes an interrupted renewal even if renewal is not automatic.
pub(crate) fn is_renewal_due(host: &impl Host, kubeadm: &impl Kubeadm, is_automatic: bool) -> Result<bool> {
    let is_paused = host.failure(Owner::KubernetesRenewal).is_some_and(|it| it.paused_until(host.now()).is_some());
    Ok(!is_paused && (kubeadm.has_begun(Work::Renew)? || (is_automatic && kubeadm.urgency() >= Urgency::Due)))
}

impl<H: Host> Absence<H> {
    /// Renews for the timer. Shortly before expiry it does without a lock that it cannot get, as when etcd is full.
    pub(crate) async fn renew_unattended(&self, kubeadm: &impl Kubeadm) -> Result {
        match self.renew(kubeadm, TIMER_PATIENCE).await {
            Err(Error::Waiting(_)) if kubeadm.urgency() >= Urgency::Critical => {
                self.run_renewal(kubeadm, None, false).await
            }
            outcome => outcome,
        }
    }

    /// Renews under the reboot lock. Whatever the outcome, the master returns to service and releases the lock.
    pub(crate) async fn renew(&self, kubeadm: &impl Kubeadm, patience: Duration) -> Result {
        kubeadm.check_ca()?;
        if self.is_alone() {
            return self.run_renewal(kubeadm, None, false).await;
        }
        self.has_relief(kubeadm).await?;
        let runs = self.lock(Owner::KubernetesRenewal, RENEWAL, patience).await?;
        // The last holder's renewal may have broken its API server.
        let renewed = async { self.run_renewal(kubeadm, Some(runs), self.has_relief(kubeadm).await?).await }.await;
        if !self.await_release(Owner::KubernetesRenewal).await {
            let _or_by_the_next_run = self.finish(Owner::KubernetesRenewal).await;
        }
        renewed
    }

    /// Returns whether another master can serve the VIP's clients. If none can, an early renewal waits.
    async fn has_relief(&self, kubeadm: &impl Kubeadm) -> Result<bool> {
        let has_relief = self.facts().await.routers().any(|name| kubeadm.is_ready(name));
        if has_relief
            || kubeadm.urgency() >= Urgency::Overdue
            || kubeadm.has_begun(Work::Renew)?
            || !kubeadm.is_ready(&self.desired.me)
        {
            return Ok(has_relief);
        }
        Err(Error::Waiting(NO_RELIEF.into()))
    }

    async fn run_renewal(&self, kubeadm: &impl Kubeadm, runs: Option<H::Lock>, has_relief: bool) -> Result {
        let (host, owner) = (&self.host, Owner::KubernetesRenewal);
        let drains = has_relief && host.in_maintenance().is_none();
        let _working = host.begin_work().await.map_err(AbsenceError::from)?;
        let renewed = async {
            // The note of an interrupted renewal would count again.
            self.undrain(owner)?;
            kubeadm.begin(Work::Renew)?;
            let required = kubeadm.running();
            if drains {
                drain(host, owner, RENEWAL).await?;
            }
            drop(runs);
            kubeadm.renew().await?;
            // Another renewal would not mend a component that stays down.
            kubeadm.await_components(&required).await.and(kubeadm.end(Work::Renew))
        };
        host.record(owner, renewed.await.and(self.undrain(owner)))
    }

    /// Switches the API server for `spec.api.service` under the reboot lock, which stays until this master is healthy.
    pub(crate) async fn switch_service(&self, kubeadm: &impl Kubeadm) -> Result {
        let (host, owner) = (&self.host, Owner::KubernetesService);
        if let Some(failure) = host.failure(owner)
            && let Some(end) = failure.paused_until(host.now())
        {
            return Err(Error::Waiting(format!("{}; the next attempt is at {end:.0}", failure.why)));
        }
        let runs = if self.is_alone() { None } else { Some(self.lock(owner, SERVICE, SERVICE_PATIENCE).await?) };
        let working = host.begin_work().await.map_err(AbsenceError::from)?;
        let switched = async {
            if !self.is_alone() {
                drain(host, owner, SERVICE).await?;
            }
            drop(runs);
            kubeadm.switch_service().await
        };
        let outcome = host.record(owner, switched.await.and(self.undrain(owner)));
        drop(working);
        host.queue_run().await;
        outcome
    }

    /// Upgrades under the reboot lock. After a failure this master keeps the lock and stays drained, so no other follows.
    /// An only master keeps the VIP, which kubeadm needs.
    pub(crate) async fn upgrade(&self, kubeadm: &impl Kubeadm, upgrade: Upgrade, patience: Duration) -> Result {
        let (owner, is_resumed) = (Owner::KubernetesUpgrade, self.is_upgrading().await?);
        let runs = if self.is_alone() || is_resumed { None } else { Some(self.lock(owner, UPGRADE, patience).await?) };
        let working = self.host.begin_work().await.map_err(AbsenceError::from)?;
        if !is_resumed && kubeadm.has_begun(Work::Upgrade)? {
            // Repairs the files of an abandoned upgrade, and archives its record.
            kubeadm.begin(Work::Upgrade).and_then(|()| kubeadm.end(Work::Upgrade))?;
        }
        kubeadm.begin(Work::Upgrade)?;
        if !self.is_alone() {
            drain(&self.host, owner, UPGRADE).await?;
        }
        drop(runs);
        kubeadm.upgrade(upgrade).await?;
        self.undrain(owner)?;
        kubeadm.end(Work::Upgrade)?;
        drop(working);
        let kept = || Error::Failed("it keeps the reboot lock; 'quorate turn' there says why".into());
        self.await_release(owner).await.then_some(()).ok_or_else(kept)
    }

    /// Returns whether an upgrade has held the lock and kept this master drained since it began.
    pub(crate) async fn is_upgrading(&self) -> Result<bool> {
        Ok(self.is_drained(Owner::KubernetesUpgrade) && self.holds(Owner::KubernetesUpgrade).await?)
    }

    pub(super) async fn lock(&self, owner: Owner, reason: &str, patience: Duration) -> Result<H::Lock> {
        match self.ask(owner, reason, patience, &mut |_| {}).await? {
            Asked::Taken(_, runs) => Ok(runs),
            Asked::Ruled(ruling) => Err(AbsenceError::from(ruling).into()),
        }
    }

    pub(super) fn is_alone(&self) -> bool {
        self.desired.members.len() == 1
    }

    fn is_drained(&self, owner: Owner) -> bool {
        self.host.in_maintenance().is_some_and(|note| note.owner() == owner)
    }

    pub(super) fn undrain(&self, owner: Owner) -> Result {
        if self.is_drained(owner) { Ok(self.host.end_maintenance()?) } else { Ok(()) }
    }

    /// Has reconcile start the VRRP daemon and release the lock. Returns whether it did so in time.
    pub(super) async fn await_release(&self, owner: Owner) -> bool {
        let until = Instant::now() + RELEASED_WITHIN;
        while Instant::now() < until {
            self.host.queue_run().await;
            if self.holds(owner).await.is_ok_and(|holds| !holds) {
                return true;
            }
            sleep(PAUSE).await;
        }
        false
    }
}
