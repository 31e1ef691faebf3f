//! The renewal or upgrade of Kubernetes' control plane, as planned downtime. etcd keeps running.

use super::cycle::drain;
use super::host::{end_maintenance, maintenance};
use super::{Absence, AbsenceError, Asked};
use crate::journal::chain;
use crate::kubernetes::master::work;
use crate::kubernetes::{Error, Result, Work};
use crate::systemd::bus::Bus;
use crate::turn::Owner;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The longest wait for reconcile to release the lock.
const RELEASED_WITHIN: Duration = Duration::from_secs(180);
const PAUSE: Duration = Duration::from_secs(4);

impl From<AbsenceError> for Error {
    fn from(error: AbsenceError) -> Self {
        if error.is_transient() { Self::Waiting(chain(&error)) } else { Self::Failed(chain(&error)) }
    }
}

/// Runs `change` under the reboot lock, with the VIP elsewhere. An only master keeps the VIP, which kubeadm needs.
///
/// # Errors
/// The lock is not granted within `patience`, or `change` fails. Then this master keeps the lock and stays drained.
pub async fn locked(absence: &Absence, what: Work, patience: Duration, change: impl FnOnce() -> Result) -> Result {
    let (owner, reason) = match what {
        Work::Upgrade => {
            (Owner::KubernetesUpgrade, "Kubernetes upgrade; if interrupted, repeat 'quorate kubernetes upgrade'")
        }
        _ => (Owner::KubernetesRenewal, "certificate renewal; if interrupted, run 'quorate kubernetes renew'"),
    };
    let (paths, is_alone) = (&absence.host, absence.desired.members.len() == 1);
    let is_drained = || maintenance(paths).is_some_and(|note| note.owner() == owner);
    let runs = if is_alone || (is_drained() && absence.holds(owner).await?) {
        None
    } else {
        match absence.ask(owner, reason, patience, &mut |_| {}).await? {
            Asked::Taken(_, runs) => Some(runs),
            Asked::Ruled(ruling) => return Err(AbsenceError::from(ruling).into()),
        }
    };
    work::begin(paths, what)?;
    if !is_alone {
        drain(paths, owner, reason).await?;
    }
    drop(runs);
    change()?;
    // An administrator may have begun maintenance meanwhile.
    if is_drained() {
        end_maintenance(paths)?;
    }
    work::end(paths, what)?;
    let until = Instant::now() + RELEASED_WITHIN;
    while absence.holds(owner).await.unwrap_or(true) {
        if Instant::now() > until {
            return Err(Error::Failed("it keeps the reboot lock; 'quorate turn' there says why".into()));
        }
        let _or_its_timer = async { Bus::connect().await?.queue("quorate-reconcile.service").await }.await;
        sleep(PAUSE).await;
    }
    Ok(())
}
