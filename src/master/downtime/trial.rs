//! The trial of a network change, as planned downtime.

use super::cycle::drain;
use super::host::Host;
use super::{DowntimeError, LockOutcome, PlannedDowntime};
use crate::host::State;
use quorate_model::reboot_lock::Operation;
use quorate_model::reboot_lock::owner::NETWORK;
use std::io;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time for which a new network has to work without a break: networkd applies its files in the background.
const STABLE: Duration = Duration::from_secs(6);
const PAUSE: Duration = Duration::from_secs(2);
/// The longest wait for reconcile to release the lock before the outcome is reported.
const RELEASED_WITHIN: Duration = Duration::from_secs(60);

/// The result of checks that could be made; an error names the one that the network failed.
pub(crate) type Verdict = Result<(), String>;

/// A network change on this host, or on a machine of the simulator.
pub(crate) trait Change {
    /// Switches to the new network until the next boot.
    async fn apply(&mut self) -> io::Result<()>;
    /// Checks the new network once.
    async fn check(&self) -> io::Result<Verdict>;
    /// Records the new network as confirmed or rejected.
    fn record(&mut self, verdict: &Verdict) -> io::Result<()>;
    /// Runs the confirmed network, removes the trial's note and starts reconcile.
    async fn restore(&self) -> io::Result<()>;
}

/// Tries `change` under the reboot lock, for about `limit` at most.
pub(crate) async fn locked(
    absence: &PlannedDowntime<impl Host>,
    change: &mut impl Change,
    limit: Duration,
) -> io::Result<(State, String)> {
    let (turn, runs) = match absence.ask(Operation::Network, NETWORK, Duration::ZERO, &mut |_| {}).await {
        Ok(LockOutcome::Taken(turn, runs)) => (turn, runs),
        Ok(LockOutcome::Ruled(ruling)) => return Ok((State::Pending, DowntimeError::from(ruling).to_string())),
        Err(error) => return Ok((State::Pending, error.to_string())),
    };
    let outcome = run(absence.leave(&turn).await, change, limit).await;
    drop(runs);
    let until = Instant::now() + RELEASED_WITHIN;
    while Instant::now() < until && absence.holds(Operation::Network).await.unwrap_or(true) {
        sleep(PAUSE).await;
    }
    outcome
}

/// Tries `change` on a master that is part of no quorum, and so cannot get the lock.
pub(crate) async fn unlocked(
    host: &impl Host,
    change: &mut impl Change,
    limit: Duration,
) -> io::Result<(State, String)> {
    run(drain(host, Operation::Network, NETWORK).await, change, limit).await
}

async fn run(
    left: Result<(), DowntimeError>,
    change: &mut impl Change,
    limit: Duration,
) -> io::Result<(State, String)> {
    let outcome = match left {
        Ok(()) => test(change, limit).await,
        Err(waits @ DowntimeError::NotNow { .. }) => Ok((State::Pending, waits.to_string())),
        Err(error) => Err(io::Error::other(error)),
    };
    change.restore().await.and(outcome)
}

/// Records a verdict only if the new network ran and could be checked. Any other error is tried again.
async fn test(change: &mut impl Change, limit: Duration) -> io::Result<(State, String)> {
    change.apply().await?;
    let (start, mut failed) = (Instant::now(), Instant::now());
    let verdict = loop {
        sleep(PAUSE).await;
        match change.check().await {
            Ok(Ok(())) if failed.elapsed() >= STABLE => break Ok(()),
            Ok(Ok(())) => {}
            checked if start.elapsed() >= limit => break checked?,
            _ => failed = Instant::now(),
        }
    };
    change.record(&verdict)?;
    Ok(verdict.map_or_else(|why| (State::Reverted, why), |()| (State::Applied, String::new())))
}
