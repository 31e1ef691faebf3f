//! Work on this master's etcd member that an operator orders: a defragmentation, a move of its data, a larger quota.

use super::cycle::Result;
use super::host::Host as _;
use super::relief::{can_send_clients_away, withdraw_api};
use super::{DowntimeError, PlannedDowntime};
use quorate_base::durable;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_etcd as etcd;
use quorate_etcd::service::settings;
use quorate_etcd::upkeep::quota;
use quorate_etcd::{Action, Local, Observed};
use quorate_model::reboot_lock::Operation;
use quorate_system::run_lock::Lock;
use quorate_system::systemd::bus::Bus;
use quorate_system::systemd::{Unit, UnitAction, Verb};
use std::time::Duration;

/// Longer than `TimeoutStopSec=` of etcd's unit.
pub const STOPS_WITHIN: Duration = Duration::from_secs(30);
/// etcd reads the whole database before it is ready.
const STARTS_WITHIN: Duration = Duration::from_secs(300);
/// The longest wait for a run of reconcile to end.
const RUN_PATIENCE: Duration = Duration::from_secs(90);

/// Stops the VRRP daemon for a caller that has the run lock. The queued run starts everything again, however that ends.
async fn hand_vip_over(paths: &Paths) -> Result {
    paths.queue_run().await;
    paths.stop_vrrp().await.map_err(|why| DowntimeError::VipStays { why })
}

async fn switch_etcd(bus: &Bus, verb: Verb, limit: Duration) -> Result {
    let done = bus.execute(UnitAction { unit: Unit::Etcd, verb }, limit).await;
    done.map_err(|error| DowntimeError::Member { why: chain(&error) })
}

/// Stops the member for a caller that has the run lock, and with `absence` also the reboot lock.
///
/// # Errors
/// A unit does not stop, or the cluster can no longer spare the member.
pub async fn stop(paths: &Paths, bus: &Bus, absence: Option<&PlannedDowntime>) -> Result {
    hand_vip_over(paths).await?;
    if let Some(absence) = absence {
        withdraw_api(paths, &absence.desired).await;
        absence.confirm(Operation::Maintenance).await?;
    }
    switch_etcd(bus, Verb::Stop, STOPS_WITHIN).await
}

impl PlannedDowntime {
    /// Sends this master's clients to the others, if they can serve them, until the returned run lock is dropped.
    ///
    /// # Errors
    /// A run of reconcile does not end, or the VRRP daemon does not stop.
    pub async fn send_clients_away(&self) -> Result<Option<Lock>> {
        if !can_send_clients_away(&self.host, &self.desired).await {
            return Ok(None);
        }
        let runs = self.host.lock_runs(RUN_PATIENCE).await?;
        hand_vip_over(&self.host).await?;
        withdraw_api(&self.host, &self.desired).await;
        Ok(Some(runs))
    }

    /// Restarts a full member with its raised quota, and waits until it is ready. Returns false if it needs no restart.
    ///
    /// # Errors
    /// [`quota::may_restart`] refuses, or the member does not come back.
    pub async fn raise_quota(&self, bus: &Bus, accepts_pause: bool) -> Result<bool> {
        let _runs = self.host.lock_runs(RUN_PATIENCE).await?;
        self.host.queue_run().await;
        let seen = self.observe_member(bus).await;
        let not_now = |why| DowntimeError::NotNow { why, until: "another attempt".into() };
        if !quota::may_restart(&self.desired, &seen, accepts_pause).map_err(not_now)? {
            return Ok(false);
        }
        if matches!(
            etcd::plan::plan(&self.desired, &seen).steps.first().map(|it| &it.action),
            Some(Action::Render { .. })
        ) {
            return Err(not_now("reconcile has yet to write the new settings".into()));
        }
        switch_etcd(bus, Verb::Stop, STOPS_WITHIN).await?;
        let record = settings::record(&self.desired.settings, &seen.places, seen.material.as_ref().ok());
        durable::replace(&record.path, &record.content, record.mode, None)
            .map_err(|error| DowntimeError::Member { why: chain(&error) })?;
        switch_etcd(bus, Verb::Start, STARTS_WITHIN).await?;
        match self.observe_member(bus).await.local {
            Local::Answers(_) => Ok(true),
            Local::Silent { why } => Err(DowntimeError::Member { why }),
        }
    }

    async fn observe_member(&self, bus: &Bus) -> Observed {
        etcd::observe::observe(&self.desired, &self.host, bus.state(Unit::Etcd).await).await
    }
}
