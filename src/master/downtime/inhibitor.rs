//! Keeps the inhibitor that holds a shutdown back in step with the cluster. `model/reboot_lock/shutdown` decides.
//!
//! logind ends an inhibitor when the last copy of its descriptor is closed, and every process here ends within minutes.
//! systemd keeps the descriptor for quorate-handover.service, which is active as long as the host is up: `quorate turn
//! hold-back` is what that unit runs when it is reloaded, and runs of reconcile reload it when something is due.

use super::cycle::ANSWERED_WITHIN;
use super::facts::facts;
use super::host::Host as _;
use super::{DowntimeError, PlannedDowntime};
use quorate_base::notify;
use quorate_base::paths::Paths;
use quorate_etcd::Desired;
use quorate_etcd::cluster::ClusterHealth;
use quorate_model::reboot_lock::shutdown::{Due, Inhibitor, due, inhibitor, name};
use quorate_system::systemd::HANDOVER;
use quorate_system::systemd::bus::{Bus, BusError};
use quorate_system::systemd::logind::LogindError;
use std::convert::Infallible;
use std::os::fd::AsFd;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Between two looks during a run that waits. Runs come every half minute anyway.
const LOOK_AGAIN: Duration = Duration::from_secs(20);
/// For the reload by which an inhibitor ends.
const LET_PASS_WITHIN: Duration = Duration::from_secs(15);

/// The reason why nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum HoldBackError {
    /// This host cannot be judged.
    #[error("cannot update the shutdown inhibitor")]
    Unjudged(#[from] DowntimeError),
    /// The members do not answer in time.
    #[error("cannot update the shutdown inhibitor: the members of etcd took longer than {} s", ANSWERED_WITHIN.as_secs())]
    Late,
    /// Nothing can be held back.
    #[error(transparent)]
    Logind(#[from] LogindError),
    /// systemd does not take or keep it.
    #[error("systemd does not store the shutdown inhibitor")]
    Kept(#[source] std::io::Error),
    /// systemd is not asked.
    #[error(transparent)]
    Bus(#[from] BusError),
}

/// Returns what this host should hold, and what is due by what stands.
async fn look(absence: Option<&PlannedDowntime>, bus: &Bus) -> Result<(Inhibitor, Due), HoldBackError> {
    let standing = bus.shutdown_blocks().await?;
    let wanted = match absence {
        Some(absence) => inhibitor(&timeout(ANSWERED_WITHIN, absence.facts()).await.map_err(|_| HoldBackError::Late)?),
        // No master has no turn.
        None => Inhibitor::Needless,
    };
    let due = due(&wanted, &standing);
    Ok((wanted, due))
}

/// Updates logind's inhibitors from a process of quorate-handover.service, and returns the one in force.
///
/// # Errors
/// This host's state is unknown, or there is no logind. Nothing has changed then.
pub async fn inhibit_shutdown(
    absence: Result<PlannedDowntime, DowntimeError>,
    bus: &Bus,
) -> Result<Inhibitor, HoldBackError> {
    let absence = match absence {
        Ok(absence) => Some(absence),
        Err(DowntimeError::NotAMaster { .. }) => None,
        Err(error) => return Err(error.into()),
    };
    let (inhibitor, due) = look(absence.as_ref(), bus).await?;
    if let Some(why) = &due.take {
        let name = name(why);
        let inhibitor = bus.block_shutdown(why).await?;
        // A descriptor of that name would be of an inhibitor that logind knows no longer.
        notify::close(&name).and_then(|()| notify::keep(&name, inhibitor.as_fd())).map_err(HoldBackError::Kept)?;
    }
    for why in &due.end {
        notify::close(&name(why)).map_err(HoldBackError::Kept)?;
    }
    Ok(inhibitor)
}

/// Has quorate-handover.service bring the inhibitors in step, if anything is due. Without `desired` this host is no
/// master. etcd is not asked again if `recent` needs no inhibitor and none stands.
///
/// # Errors
/// As [`inhibit_shutdown`].
pub async fn keep_in_step(
    desired: Option<Desired>,
    recent: Option<&ClusterHealth>,
    paths: &Paths,
    bus: &Bus,
) -> Result<(), HoldBackError> {
    if let Some((desired, recent)) = desired.as_ref().zip(recent)
        && !paths.is_working()
        && let wanted @ Inhibitor::Needless = inhibitor(&facts(desired, Ok(recent), true))
        && due(&wanted, &bus.shutdown_blocks().await?).is_nothing()
    {
        return Ok(());
    }
    let absence = desired.filter(|desired| !desired.is_leaving()).map(|desired| PlannedDowntime::of(desired, paths));
    let (_, due) = look(absence.transpose()?.as_ref(), bus).await?;
    if !due.is_nothing() {
        bus.queue_reload(HANDOVER).await?;
    }
    Ok(())
}

/// Does the same again and again, beside a run that waits.
pub async fn keep_in_step_meanwhile(desired: Desired, paths: &Paths) -> Infallible {
    loop {
        sleep(LOOK_AGAIN).await;
        if let Ok(bus) = Bus::connect().await {
            // The end of the run tells what is wrong.
            let _kept = keep_in_step(Some(desired.clone()), None, paths, &bus).await;
        }
    }
}

/// Lets the shutdown pass for which this master has just taken the turn: what stood was judged before. Whether nothing
/// of ours is in its way.
///
/// # Errors
/// systemd or logind does not answer.
pub async fn let_pass(bus: &Bus) -> Result<bool, HoldBackError> {
    let until = Instant::now() + LET_PASS_WITHIN;
    let mut reloaded = false;
    loop {
        match bus.shutdown_blocks().await {
            Ok(standing) if standing.is_empty() => return Ok(true),
            Err(LogindError::Absent) => return Ok(true),
            Err(error) => return Err(error.into()),
            Ok(_) if Instant::now() >= until => return Ok(false),
            Ok(_) if !reloaded => bus.queue_reload(HANDOVER).await?,
            Ok(_) => sleep(Duration::from_millis(50)).await,
        }
        reloaded = true;
    }
}
