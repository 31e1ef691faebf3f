//! The work of the units around the reboot lock: the hand-over at a shutdown, the inhibitor, and FleetLock requests.

use crate::downtime::fleetlock;
use crate::downtime::inhibitor::{HoldBackError, inhibit_shutdown};
use crate::downtime::system::System as _;
use crate::downtime::{DowntimeError, PlannedDowntime};
use crate::reconcile::follow::follow;
use crate::reconcile::observe;
use crate::{intake, runtime, withdrawal};
use anyhow::{Context, Result, anyhow};
use futures_util::StreamExt as _;
use quorate_base::exit::Exit;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::sayln;
use quorate_model::reboot_lock::fleetlock::FleetLockResponse;
use quorate_model::reboot_lock::shutdown::Inhibitor;
use quorate_system::systemd::bus::Bus;
use quorate_system::systemd::{Unit, UnitState};
use std::os::fd::AsFd;
use tokio::net::TcpStream;

/// Hands over at a shutdown. A failed step does not fail the unit, for the host goes down whatever comes of it.
pub async fn hand_over(paths: &Paths) -> Result<Exit> {
    let bus = Bus::connect().await.context("cannot ask systemd")?;
    if !bus.is_stopping().await.context("cannot ask systemd")? {
        sayln!("this host is not going down: nothing is handed over");
        return Ok(Exit::Fine);
    }
    let absence = match observe::absence(paths).await {
        Err(error) => running_member(paths, &bus).await.ok_or(error),
        found => found,
    };
    match absence {
        Ok(absence) => absence.hand_over(&bus, &mut |what| sayln!("{what}")).await,
        Err(error) => {
            let resigned = bus.resign().await;
            sayln!("{resigned}");
            return Err(with_exit_code(error));
        }
    }
    Ok(Exit::Fine)
}

/// Opens the master whose etcd member runs here, by its certificate. A host that matches no identity, as after a change
/// of its hostname, still votes until it goes down.
async fn running_member(paths: &Paths, bus: &Bus) -> Option<PlannedDowntime> {
    if bus.state(Unit::Etcd).await != UnitState::Active {
        return None;
    }
    let (name, address) = quorate_etcd::observe::read_material(paths).ok()?.issued_to()?;
    let desired = observe::asked_of(&name, intake::in_force(paths).ok()??.manifest, paths);
    PlannedDowntime::of(desired.filter(|desired| desired.me().address == address)?.etcd(), paths).ok()
}

/// Hands the VIP over when logind announces a shutdown that kubelet delays: it ends the API server in that time, before
/// any unit stops. Otherwise [`hand_over`] comes early enough, and serves while it waits for the turn.
///
/// This is the only resident process that may start units and use the API. So it also starts a run when the cluster
/// changes, and withdraws a dead master's pods.
pub async fn await_shutdown(paths: &Paths) -> Result<Exit> {
    // In threads of their own: they read files, and a stalled disk must not delay the handover.
    let (runtime, own) = (runtime::start()?, paths.clone());
    std::thread::Builder::new().spawn(move || runtime.block_on(follow(&own))).context("cannot start")?;
    let (runtime, own) = (runtime::start()?, paths.clone());
    std::thread::Builder::new().spawn(move || runtime.block_on(withdrawal::watch(&own))).context("cannot start")?;
    let bus = Bus::connect().await.context("cannot ask systemd")?;
    let mut shutdowns = bus.shutdowns().await?;
    while let Some(begins) = shutdowns.next().await {
        if begins && bus.kubelet_delays_shutdown().await {
            let resigned = bus.resign().await;
            sayln!("a shutdown is announced: {resigned}");
        }
    }
    anyhow::bail!("the system bus has closed the connection")
}

/// Holds a shutdown back, or lets it go. What cannot be judged or held is logged and fails nothing: a unit that failed
/// to reload would look like one that cannot hand over.
pub async fn bring_in_step(paths: &Paths) -> Result<Exit> {
    let bus = Bus::connect().await.context("cannot ask systemd")?;
    match inhibit_shutdown(observe::absence(paths).await, &bus).await {
        Ok(Inhibitor::Needless) => sayln!("this host needs no shutdown inhibitor"),
        Ok(Inhibitor::Block { why }) => sayln!("a shutdown of this host is held back: {why}"),
        Err(error @ HoldBackError::Kept(_)) => return Err(error).context(Exit::Failed),
        Err(error) => sayln!("{}", chain(&error)),
    }
    Ok(Exit::Fine)
}

/// Serves the connection that systemd accepted and passed as standard input.
pub async fn serve(paths: &Paths) -> Result<Exit> {
    let socket = std::io::stdin().as_fd().try_clone_to_owned().context("cannot use standard input")?;
    let stream = std::net::TcpStream::from(socket);
    stream.set_nonblocking(true).context("cannot use standard input")?;
    let stream = TcpStream::from_std(stream).context("standard input is not a socket").context(Exit::Usage)?;
    let served = fleetlock::serve(stream, async |ask, client| {
        let answer = match Bus::connect().await {
            Ok(bus) => {
                let account = crate::status::document::read(&paths.status()).ok();
                fleetlock::answer(observe::absence(paths).await, &bus, account.as_ref(), ask, &client).await
            }
            Err(error) => FleetLockResponse::no(503, "not_asked", chain(&error)),
        };
        match &answer.failure {
            None => sayln!("{ask:?} of {} is answered with yes", client.reason()),
            Some(failure) => sayln!("{ask:?} of {} is answered with no: {}", client.reason(), failure.value),
        }
        answer
    });
    // A client that goes away or sends rubbish is no failure of this host.
    if let Err(error) = served.await {
        sayln!("a FleetLock request failed: {error}");
    }
    Ok(Exit::Fine)
}

/// Attaches its exit code to an error of work under the reboot lock.
pub fn with_exit_code(error: DowntimeError) -> anyhow::Error {
    let exit = match &error {
        DowntimeError::NotAMaster { .. } | DowntimeError::Unknown { .. } | DowntimeError::Refused { .. } => {
            Exit::Refused
        }
        _ if error.is_transient() => Exit::Waiting,
        _ => Exit::Failed,
    };
    anyhow!(error).context(exit)
}
