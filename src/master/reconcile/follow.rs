//! Starts a run when a VRRP role or a probe changes, etcd elects a leader, or a member is lost or returns.

use super::machine::RUN_UNIT;
use super::observe;
use crate::status::live::UNITS;
use crate::status::trigger::{Signs, Trigger, is_paused};
use crate::status::{Status, members};
use futures_util::future::join_all;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{sanitize, warning};
use quorate_etcd::client::quick::Connections;
use quorate_etcd::observe::read_material;
use quorate_system::systemd::bus::{Bus, BusError};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// The time between two looks. A dead or frozen member is noticed within 1.5 s; a slow one can stretch a look to 4 s.
const PERIOD: Duration = Duration::from_millis(500);
/// The unit of the run at boot.
const BOOT_UNIT: &str = "quorate-firstboot.service";

/// Watches the cluster for as long as the process runs.
pub async fn follow(paths: &Paths) -> Infallible {
    let (mut connections, mut trigger, start) = (Connections::default(), Trigger::default(), Instant::now());
    let mut period = interval(PERIOD);
    period.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        period.tick().await;
        let status = std::fs::read(paths.status()).ok().and_then(|text| sanitize::json::<Status>(&text).ok());
        let leaders = match (status, read_material(paths)) {
            (Some(status), Ok(material)) => connections.leaders(&members::targets(&status), &material).await,
            // A run reports both faults.
            _ => BTreeMap::new(),
        };
        if !trigger.is_due(Signs::new(leaders, &observe::state(&paths.vrrpd_state())), start.elapsed()) {
            continue;
        }
        match start_run(paths).await {
            Ok(false) => {
                period.reset_after(trigger.postpone(start.elapsed()).max(PERIOD));
                continue;
            }
            Ok(true) => {}
            Err(error) => warning!(SideTaskFailed, "the metrics wait for the timer's next run: {}", chain(&error)),
        }
        trigger.settle(start.elapsed());
    }
}

/// Starts a run unless runs are paused. Returns false while one is under way, which may have looked before the change.
async fn start_run(paths: &Paths) -> Result<bool, BusError> {
    let bus = Bus::connect().await?;
    if bus.has_job(&[RUN_UNIT, BOOT_UNIT]).await? {
        return Ok(false);
    }
    let units = join_all(UNITS.map(|name| bus.look(name))).await;
    if !is_paused(&units, paths.maintenance().exists()) && !bus.is_stopping().await? {
        bus.queue(RUN_UNIT).await?;
    }
    Ok(true)
}
