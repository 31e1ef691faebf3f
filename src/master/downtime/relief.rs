//! The driver of all work that stops an API server: lock, hand-over, work, return. [`decide`] has the rule.

use super::cycle::drain;
use super::host::Host;
use super::{DowntimeError, LockOutcome, PlannedDowntime, facts};
use futures_util::future::{join, join_all};
use quorate_base::journal::chain;
use quorate_etcd::cluster::ClusterHealth;
use quorate_etcd::upkeep::{defragment, restart};
use quorate_etcd::{Desired, Observed};
use quorate_model::kubernetes::presence::Presence;
use quorate_model::kubernetes::relief::{HandoverDecision, Server, Stop, decide};
use quorate_model::kubernetes::{Error, Result};
use quorate_model::reboot_lock::Operation;
use quorate_model::reboot_lock::owner::Waiver;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const NO_RELIEF: &str = "no other master has a ready API server and can take the VIP; see 'quorate status --all'";
/// The longest wait for reconcile to release the lock.
const RELEASED_WITHIN: Duration = Duration::from_secs(180);
const PAUSE: Duration = Duration::from_secs(1);

/// One piece of work on the control plane.
#[derive(Clone, Copy)]
pub(super) struct Job {
    pub owner: Operation,
    pub reason: &'static str,
    /// None if the API server keeps running.
    pub stop: Option<Stop>,
    pub locking: Locking,
}

/// A job's use of the reboot lock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Locking {
    /// It waits this long for the lock.
    Take(Duration),
    /// Its interrupted attempt has kept the lock.
    Held,
    /// It goes on without the lock, and so without moving the VIP.
    Skip,
}

impl From<DowntimeError> for Error {
    fn from(error: DowntimeError) -> Self {
        if error.is_transient() { Self::Waiting(chain(&error)) } else { Self::Failed(chain(&error)) }
    }
}

async fn observe(host: &impl Host, stop: Stop, own: IpAddr, peers: impl Iterator<Item = &IpAddr>) -> HandoverDecision {
    let (own, peers) = join(host.api_server(own), join_all(peers.map(|address| host.api_server(*address)))).await;
    decide(stop, own, &peers)
}

/// Returns whether any master's API server is ready, or only slow.
pub(super) async fn has_api(host: &impl Host, desired: &Desired) -> bool {
    let servers = desired.other_servers().map(|(_, address)| *address).chain([desired.address]);
    join_all(servers.map(|address| host.api_server(address)))
        .await
        .iter()
        .any(|it| matches!(it, Server::Ready | Server::Slow))
}

/// Returns whether another master can serve the clients while this one's member pauses.
pub(super) async fn can_send_clients_away(host: &impl Host, desired: &Desired) -> bool {
    observe(host, Stop::BeforeMember, desired.address, desired.other_servers().map(|(_, address)| address)).await
        == HandoverDecision::HandOver
}

/// Returns whether the VIP's clients depend on this server alone, beside an arbiter. It asks the API servers, because
/// notices are too old where one fault leaves no spare. `look` gives the notices, which say who runs a VRRP daemon.
pub(super) async fn is_last_server(
    host: &impl Host,
    desired: &Desired,
    look: impl AsyncFnOnce() -> Option<ClusterHealth>,
) -> bool {
    if !desired.is_beside_arbiter() {
        return false;
    }
    let outlook = look().await;
    let others = match outlook.as_ref().and_then(|outlook| facts::told(outlook, &desired.me)) {
        // This server has no VIP to give up.
        Some(own) if !own.router => desired.other_servers().map(|it| *it.1).collect(),
        _ => {
            let facts = facts::facts(desired, outlook.as_ref().ok_or_else(String::new), true);
            facts::relievers(desired, &facts, &host.silent_routers())
        }
    };
    observe(host, Stop::Planned, desired.address, others.iter()).await == HandoverDecision::Keep
}

/// Adds that fact to `seen`, if the member is due for a pause.
pub async fn observe_for_care(
    host: &impl Host,
    desired: &Desired,
    seen: &mut Observed,
    look: impl AsyncFnOnce() -> Option<ClusterHealth>,
) {
    let is_due = seen.view.is_some() && (restart::is_due(desired, seen) || defragment::is_due(desired, seen));
    seen.is_last_server = is_due && is_last_server(host, desired, look).await;
}

/// Takes a listed API server away from pods before its member pauses, if another master's can serve them. A failure is
/// only logged: it costs pods time, and must not keep a master from being repaired.
pub async fn withdraw_api(host: &impl Host, desired: &Desired) {
    if host.api_presence() == Presence::Listed
        && can_send_clients_away(host, desired).await
        && let Err(error) = host.stop_api_server().await
    {
        quorate_base::warnln!("pods may stay connected to this master's API server: {error}");
    }
}

impl<H: Host> PlannedDowntime<H> {
    /// Runs `work` under the lock, after another master has taken the VIP. Afterwards this master returns to service,
    /// unless the work failed and its owner outlives the process.
    pub(super) async fn relieved(&self, job: Job, work: impl AsyncFnOnce() -> Result) -> Result {
        let job = if self.desired.members.len() == 1 { Job { locking: Locking::Skip, ..job } } else { job };
        self.hands_over(job).await?;
        let runs = match job.locking {
            Locking::Take(patience) => Some(self.lock(job, patience).await?),
            Locking::Held | Locking::Skip => None,
        };
        let outcome = self.work_drained(job, runs, work).await;
        if job.locking == Locking::Skip || self.is_drained(job.owner) {
            return outcome;
        }
        outcome.and(self.await_release(job.owner).await)
    }

    async fn work_drained(&self, job: Job, runs: Option<H::Lock>, work: impl AsyncFnOnce() -> Result) -> Result {
        let owner = job.owner;
        // The last holder's work may have broken its API server.
        let drains = self.hands_over(job).await? && self.host.in_maintenance().is_none_or(|it| it.owner() == owner);
        let _working = self.host.begin_work().await.map_err(DowntimeError::from)?;
        let mut outcome = async {
            if job.locking != Locking::Held {
                // The note of an interrupted attempt would count again.
                self.undrain(owner)?;
            }
            if drains {
                drain(&self.host, owner, job.reason).await?;
            }
            drop(runs);
            work().await
        }
        .await;
        if outcome.is_ok() || owner.ends_with_process() {
            outcome = outcome.and(self.undrain(owner));
        }
        if owner.backs_off() { self.host.record(owner, outcome) } else { outcome }
    }

    /// Returns whether the VIP leaves, or ends as waiting.
    async fn hands_over(&self, job: Job) -> Result<bool> {
        let Some(stop) = job.stop.filter(|_| job.locking != Locking::Skip) else { return Ok(false) };
        let others = facts::relievers(&self.desired, &self.facts().await, &self.host.silent_routers());
        match observe(&self.host, stop, self.desired.address, others.iter()).await {
            HandoverDecision::HandOver => Ok(true),
            // Only the drain's note keeps the lock of an owner that outlives the process.
            HandoverDecision::InPlace => Ok(!job.owner.ends_with_process()),
            HandoverDecision::Keep => Err(Error::Waiting(NO_RELIEF.into())),
        }
    }

    async fn lock(&self, job: Job, patience: Duration) -> Result<H::Lock> {
        match self.ask(job.owner, job.reason, patience, &mut |_| {}).await? {
            LockOutcome::Taken(_, runs) => Ok(runs),
            LockOutcome::Ruled(ruling) => Err(DowntimeError::from(ruling).into()),
        }
    }

    pub(super) fn is_drained(&self, owner: Operation) -> bool {
        self.host.in_maintenance().is_some_and(|note| note.owner() == owner)
    }

    pub(super) fn undrain(&self, owner: Operation) -> Result {
        if self.is_drained(owner) { Ok(self.host.end_maintenance()?) } else { Ok(()) }
    }

    /// Has reconcile start the VRRP daemon and release the lock. Work that began on an unhealthy master may end on one.
    async fn await_release(&self, owner: Operation) -> Result {
        let until = Instant::now() + RELEASED_WITHIN;
        while Instant::now() < until {
            self.host.queue_run().await;
            if self.holds(owner).await.is_ok_and(|holds| !holds) {
                return Ok(());
            }
            sleep(PAUSE).await;
        }
        if !owner.waivers().contains(&Waiver::Health) {
            return Err(Error::Failed("it keeps the reboot lock; 'quorate turn' there says why".into()));
        }
        let _or_by_the_next_run = self.finish(owner).await;
        Ok(())
    }
}
