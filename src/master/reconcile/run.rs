//! A whole run: lock, intake, converge, account. What `quorate reconcile` and its units execute.

use super::account::{Follower, News, StatusWriter};
use super::apply::{self, Ending, Event, Failure};
use super::attempt::{self, Ended, Try};
use super::host::{Fault, Host};
use super::machine::LinuxHost;
use super::peer_sync::consult;
use super::recording::Recorder;
use super::{Desired, configure, moves, observe, peer_sync, worker};
use crate::downtime::TurnAtEnd;
use crate::downtime::inhibitor::{self, HoldBackError};
use crate::intake::source::{Origin, Where};
use crate::intake::{Change, Class, Intake, IntakeError, Mode, Refused, intake, intake_from};
use crate::status::compose::Cluster;
use crate::status::{EtcdStatus, FailedStep, Phase, RefusedDrop, Status};
use jiff::Timestamp;
use quorate_base::clock::now;
use quorate_base::code::Code;
use quorate_base::durable;
use quorate_base::durable::DurableError;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::plan::Blocked;
use quorate_etcd::local::location;
use quorate_etcd::marker;
use quorate_etcd::measure::stalls;
use quorate_model::manifest::identity;
use quorate_model::manifest::identity::IdentityError;
use quorate_model::reboot_lock::proof::is_looked_for;
use quorate_system::run_lock;
use quorate_system::run_lock::LockError;
use quorate_system::systemd::logind::LogindError;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The options of a run.
#[derive(Debug)]
pub struct Options {
    /// The paths of everything.
    pub paths: Paths,
    /// The longest time to stay while something named is on its way.
    pub patience: Duration,
    /// A manifest to be tried first.
    pub trial: Option<Try>,
    /// True for the run at boot: the other masters may wait for the turn that this one took along.
    pub at_boot: bool,
}

/// Between two looks for the proof that gives the turn back.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// An event of a run, for its caller to print.
#[derive(Debug)]
pub enum RunEvent<'a> {
    /// Another run has the lock.
    LockedBy(&'a str),
    /// The result of the intake.
    Intake(&'a Intake),
    /// Nothing could be taken in; what is in force stays so.
    NotTakenIn(&'a FailedStep),
    /// Something stands in the way before anything can be planned.
    Blocked(&'a Blocked),
    /// Something went wrong that nothing depends on.
    Ignored(&'a str),
    /// Something about the turn.
    Turn(&'a str),
    /// Something happened while converging.
    Event(Event<'a>),
    /// News of a trial.
    Trial(attempt::News<'a>),
    /// A trial is over; an ordinary run follows.
    Tried(&'a Ended),
}

/// The reason why there was no run, or none that could be accounted for.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// Another run has the lock.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// No manifest could be judged: the image or the store is damaged.
    #[error("cannot take in a manifest")]
    Intake(#[from] IntakeError),
    /// The status document or metrics could not be written.
    #[error("cannot account for this run")]
    Account(#[from] DurableError),
}

/// The way in which a run ended.
#[derive(Debug)]
pub struct Finished {
    /// The last status document.
    pub status: Status,
    /// The side on which the reason of each failure lies, when there was one.
    pub faults: Vec<Fault>,
    /// True when systemd knows the units that this host is kept by.
    pub knows_its_units: bool,
    /// Drops that were refused.
    pub refused: Vec<Refused>,
    /// The way in which the trial ended, when there was one.
    pub tried: Option<Ended>,
}

/// Runs until converged, blocked, failed, or out of patience.
///
/// # Errors
/// When another run keeps the lock, or status cannot be written.
pub async fn run(options: &mut Options, tell: &mut dyn FnMut(RunEvent<'_>)) -> Result<Finished, RunError> {
    let Options { paths, patience, trial, at_boot } = options;
    durable::directory(&paths.run(), 0o755)?;
    let mut held = run_lock::take(&paths.lock(), *patience, |holder| tell(RunEvent::LockedBy(holder))).await?;
    let has_marker = marker::store::read(paths) != marker::MarkerState::Nothing;
    if has_marker && let Err(error) = location::renew_note(paths) {
        tell(RunEvent::Ignored(&format!("cannot record the location of etcd's data: {}", chain(&error))));
    }
    if let Err(error) = location::choose(paths, has_marker) {
        tell(RunEvent::Ignored(&format!("cannot choose the data directory of etcd: {}", chain(&error))));
    }
    if let Err(error) = crate::host::chrony::note_synchronisation(paths) {
        tell(RunEvent::Ignored(&format!("cannot ask chrony whether the clock is synchronised: {error}")));
    }
    let mut tried = None;
    if let Some(trial) = trial {
        let ended = attempt::attempt(trial, paths, tell).await?;
        tell(RunEvent::Tried(&ended));
        tried = Some(ended);
    }
    let deadline = Instant::now() + *patience;
    let mut proof = Proof { at_boot: *at_boot, said: String::new(), since: None };
    loop {
        consult(paths, crate::intake::trust_files::clock(paths)).await;
        // Before the intake: what is dropped while it reads makes this pass begin again.
        let mut machine = LinuxHost::new(paths.clone()).await;
        if run_lock::is_requested(paths) {
            held = run_lock::step_aside(held, paths, *patience).await?;
            continue;
        }
        let (intake, failed) = take_in(paths, mode(paths).await, tell)?;
        tell(RunEvent::Intake(&intake));
        // However it ended: the path unit does not fire for what arrives while its service runs.
        let faults = failed.iter().map(|(_, fault)| *fault).collect();
        let failed: Vec<_> = failed.into_iter().map(|(failed, _)| failed).collect();
        let passed = loop {
            let passed = pass(&mut machine, &intake, failed.clone(), paths, deadline, tell).await?;
            let Some(passed) = passed.filter(|_| !machine.new_input()) else { break None };
            if !proof.is_awaited(&passed, tell) {
                break Some(passed);
            }
            sleep(LOOK_AGAIN).await;
        };
        if let Some(Passed { status, faults: of_steps, knows_its_units, .. }) = passed {
            let faults = [faults, of_steps].concat();
            return Ok(Finished { status, faults, knows_its_units, refused: intake.refused, tried });
        }
    }
}

/// The wait for the proof that this host is back.
struct Proof {
    at_boot: bool,
    /// The words that were told last.
    said: String,
    since: Option<Instant>,
}

impl Proof {
    /// Returns whether another look is worth it, and tells what the turn waits for.
    fn is_awaited(&mut self, passed: &Passed, tell: &mut dyn FnMut(RunEvent<'_>)) -> bool {
        let Some(what) = &passed.unproven else { return false };
        if *what != self.said {
            tell(RunEvent::Turn(what));
            self.said.clone_from(what);
        }
        let waited = self.since.get_or_insert_with(Instant::now).elapsed();
        is_looked_for(self.at_boot, passed.status.phase == Phase::Converged, waited)
    }
}

/// The result of a pass.
struct Passed {
    status: Status,
    faults: Vec<Fault>,
    knows_its_units: bool,
    /// The proof that is missing, where this master keeps the turn for it.
    unproven: Option<String>,
}

impl Passed {
    /// Returns the end of a run before anything could be planned.
    fn early(status: Status) -> Self {
        Self { status, faults: Vec::new(), knows_its_units: true, unproven: None }
    }
}

/// Returns whether to store what the intake chooses. The first manifest binds a host to its cluster for good, so a
/// seed that was made for other machines is shown with its fault and not stored.
async fn mode(paths: &Paths) -> Mode {
    if !matches!(crate::intake::store::high_water(paths), Ok(None)) {
        return Mode::Store;
    }
    let first =
        intake(paths, crate::intake::trust_files::clock(paths), Mode::DryRun).ok().and_then(|intake| intake.in_force);
    match first.as_ref().map(|first| first.manifest.get()).filter(|manifest| manifest.host.is_some()) {
        Some(seed) if identity::which_host(seed, &observe::facts(paths).await).is_err() => Mode::DryRun,
        _ => Mode::Store,
    }
}

/// Does during a long wait what each run does at its start and its end.
async fn meanwhile(desired: &Desired) -> Infallible {
    loop {
        sleep(Duration::from_secs(15)).await;
        configure::request(desired.paths(), desired.manifest()).await;
        configure::remember_own_lease(desired).await;
        peer_sync::sync(desired).await;
    }
}

/// Returns what is in force from here on. When nothing can be taken in (a full disk, a damaged store), what was
/// accepted earlier is kept to all the same, and the failure is part of the account.
fn take_in(
    paths: &Paths,
    mode: Mode,
    tell: &mut dyn FnMut(RunEvent<'_>),
) -> Result<(Intake, Vec<(FailedStep, Fault)>), RunError> {
    let clock = || crate::intake::trust_files::clock(paths);
    let error = match intake(paths, clock(), mode) {
        Ok(intake) if mode == Mode::DryRun => return Ok((Intake { change: Change::Nothing, ..intake }, Vec::new())),
        Ok(intake) => return Ok((intake, Vec::new())),
        Err(error) => error,
    };
    let failed = FailedStep { step: "accept the delivered files".into(), error: chain(&error) };
    match intake_from(Where::Nowhere, paths, clock(), Mode::DryRun) {
        Ok(intake) if intake.in_force.is_some() => {
            tell(RunEvent::NotTakenIn(&failed));
            Ok((intake, vec![(failed, Fault::here(&error))]))
        }
        Ok(_) | Err(_) => {
            let (refused_drops, awaited) = (Vec::new(), Vec::new());
            let account = StatusWriter { paths, refused_drops, awaited, origin: None, failed: vec![failed] };
            account.write(Phase::Failed, None, News::default())?;
            Err(error.into())
        }
    }
}

/// Returns one pass with one manifest; nothing when new input asks for another.
async fn pass(
    machine: &mut LinuxHost,
    intake: &Intake,
    failed: Vec<FailedStep>,
    paths: &Paths,
    deadline: Instant,
    tell: &mut dyn FnMut(RunEvent<'_>),
) -> Result<Option<Passed>, DurableError> {
    // Every accepted drop becomes stale; that is no reason for an alert.
    let refused = intake.refused.iter().filter(|refused| refused.class.needs_repair());
    let refused_drops =
        refused.map(|refused| RefusedDrop { origin: refused.origin.to_string(), why: refused.why.clone() }).collect();
    let awaited = intake.refused.iter().filter(|refused| refused.class == Class::Awaited);
    let awaited = awaited.map(|refused| format!("{}: {}", refused.origin, refused.why)).collect();
    let origin = intake.in_force.as_ref().map(|in_force| in_force.origin.clone());
    let account = StatusWriter { paths, refused_drops, awaited, origin, failed };
    let Some(manifest) = intake.in_force.as_ref().map(|in_force| &in_force.manifest) else {
        let blocked = no_manifest(paths, &intake.refused);
        tell(RunEvent::Blocked(&blocked));
        inhibit_shutdown(machine, None, tell).await;
        let news = News { blocked: vec![blocked], ..News::default() };
        return account.write(Phase::NoManifest, None, news).map(Passed::early).map(Some);
    };
    configure::request(paths, manifest.get()).await;
    if let Some(me) = worker::me(manifest.get(), paths).await {
        worker::record(paths, manifest.get(), Some(me))?;
        configure::remember_lease(paths, me.network.as_ref(), me.address).await;
        return account.write_worker(manifest.get(), me).map(Passed::early).map(Some);
    }
    let desired = match observe::desired(manifest.clone(), paths).await {
        Ok(Some(desired)) => desired,
        Ok(None) => return Ok(None),
        Err(error) => {
            let blocked = not_a_master(&error);
            tell(RunEvent::Blocked(&blocked));
            inhibit_shutdown(machine, None, tell).await;
            let cluster = Cluster { manifest: manifest.get(), me: None, seen: None };
            let news = News { blocked: vec![blocked], ..News::default() };
            return account.write(Phase::Refused, Some(cluster), news).map(Passed::early).map(Some);
        }
    };
    worker::record(paths, manifest.get(), None)?;
    if let Err(error) = crate::migration::ports::remember(paths, desired.me().address) {
        tell(RunEvent::Ignored(&format!("cannot record the other etcd on this host: {}", chain(&error))));
    }
    let patience = deadline.saturating_duration_since(Instant::now());
    let until = now().checked_add(patience).unwrap_or(Timestamp::MAX);
    let mut follower = Follower::new(&account, &desired, until);
    let mut recorder = Recorder::new(paths);
    let mut hear = |event: Event<'_>| {
        follower.hear(&event);
        recorder.hear(&desired, &event);
        tell(RunEvent::Event(event));
    };
    let converged = async {
        tokio::join!(
            apply::converge(machine, &desired, deadline, &mut hear),
            stalls::record(paths, desired.me().address)
        )
        .0
    };
    let ending = tokio::select! {
        ending = converged => ending,
        never = inhibitor::keep_in_step_meanwhile(desired.etcd(), paths) => match never {},
        never = meanwhile(&desired) => match never {},
    };
    configure::remember_own_lease(&desired).await;
    if let Some(error) = recorder.trouble() {
        tell(RunEvent::Ignored(&format!("decisions are missing in the recording: {}, ignoring", chain(&error))));
    }
    let faults = match &ending {
        Ending::Failed(failures) => failures.iter().map(Failure::fault).collect(),
        _ => Vec::new(),
    };
    let knows_its_units = follower.knows_its_units();
    let status = follower.end(&ending)?;
    if let Some(status) = status.as_ref().filter(|status| matches!(status.etcd, EtcdStatus::Quorate { .. }))
        && let Err(error) = machine.publish(&desired, status).await
    {
        tell(RunEvent::Ignored(&format!(
            "cannot publish this master's status in etcd: {error}; the next run tries again"
        )));
    }
    let mut unproven = None;
    if let Some(status) = &status {
        match machine.end_turn(&desired, status).await {
            Ok(Some(TurnAtEnd::Settled(what))) => tell(RunEvent::Turn(&what)),
            Ok(Some(TurnAtEnd::Unproven(what))) => unproven = Some(what),
            Ok(None) => {}
            Err(error) => tell(RunEvent::Ignored(&format!("cannot check or release the reboot lock: {error}"))),
        }
        match machine.roll(&desired, status).await {
            Ok(came_to) => came_to.iter().for_each(|what| tell(RunEvent::Turn(what))),
            Err(error) => tell(RunEvent::Ignored(&format!("cannot continue the image update: {error}"))),
        }
        inhibit_shutdown(machine, Some(&desired), tell).await;
        moves::news(paths, status).iter().for_each(|what| tell(RunEvent::Turn(what)));
        peer_sync::sync(&desired).await;
    }
    Ok(status.map(|status| Passed { status, faults, knows_its_units, unproven }))
}

/// A failure does not stop the run. `quorate turn` reports a host without logind.
async fn inhibit_shutdown(machine: &LinuxHost, desired: Option<&Desired>, tell: &mut dyn FnMut(RunEvent<'_>)) {
    match machine.inhibit_shutdown(desired).await {
        Ok(()) | Err(HoldBackError::Logind(LogindError::Absent)) => {}
        Err(error) => tell(RunEvent::Ignored(&chain(&error))),
    }
}

/// Returns what stands in the way before the first drop.
pub fn no_manifest(paths: &Paths, refused: &[Refused]) -> Blocked {
    let awaited = refused.iter().filter(|refused| refused.class == Class::Awaited);
    let awaited: String = awaited.map(|refused| format!("; {}: {}", refused.origin, refused.why)).collect();
    let kept = refused.iter().any(|refused| matches!(refused.origin, Origin::Accepted(_)));
    let before = if kept { "the one that was accepted is refused now" } else { "none was ever accepted" };
    let places: Vec<String> = paths.drops().iter().map(|place| place.display().to_string()).collect();
    Code::NoManifest.waiting(
        "no manifest is in force here",
        format!("{before}{awaited}"),
        format!("'manifest.yaml', 'manifest.yaml.sig' and this master's 'node.pem' in one of {}", places.join(", ")),
    )
}

/// Returns what stands in the way on a host that the manifest does not name exactly once, as far as that is known.
pub fn not_a_master(error: &IdentityError) -> Blocked {
    let (code, what, unblock) = match error {
        IdentityError::None { .. } => {
            (Code::NotAMaster, "this host is not a master", "a manifest that names this host exactly once")
        }
        IdentityError::Several(_) => (
            Code::IdentityAmbiguous,
            "this host could be several masters",
            "a manifest that names this host exactly once",
        ),
        IdentityError::Unknown { .. } => (
            Code::IdentityUnknown,
            "this host may be a master",
            "make that value readable, or identify this master by another one",
        ),
    };
    code.refused(what, error.to_string(), unblock)
}

/// Returns what an intake changed, in words.
pub fn accepted(change: &Change) -> Option<String> {
    match change {
        Change::Nothing => None,
        Change::Accepted { from: None, to } => Some(format!("generation {to}, the first on this host")),
        Change::Accepted { from: Some(from), to } => Some(format!("generation {to} in place of {from}")),
    }
}

#[cfg(test)]
mod tests;
