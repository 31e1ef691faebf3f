//! The roll of an image at the end of a run: this master goes when it is next, and one that came back with another
//! image than it went for has the cluster remember that. The shell around `model/reboot_lock/rollout`.

use super::host::Host;
use super::system::System;
use super::{DowntimeError, PlannedDowntime};
use crate::kubernetes::roll as node;
use crate::kubernetes::roll::Departure;
use crate::status::image::ImageStatus;
use crate::status::{Phase, Status};
use crate::update;
use crate::update::{DeliveryError, fetch, here, os_release, services};
use quorate_base::ident::Generation;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::version::ImageVersion;
use quorate_base::{durable, sanitize};
use quorate_etcd::client::Endpoint;
use quorate_etcd::task::node::Node;
use quorate_model::kubernetes;
use quorate_model::kubernetes::version::Version;
use quorate_model::manifest::Manifest;
use quorate_model::manifest::image::Image;
use quorate_model::reboot_lock::rollout::delivery::offer;
use quorate_model::reboot_lock::rollout::rolled::Rolled;
use quorate_model::reboot_lock::rollout::{
    Facts, Failure, Memory, Next, Returned, Whereabouts, next, returned, whereabouts,
};
use quorate_model::reboot_lock::{LockState, Operation, RebootLock};
use quorate_system::systemd;
use quorate_system::systemd::bus::Bus;

/// Goes, if this master is next, or notes why not. Returns what came of it, when that is new.
///
/// # Errors
/// etcd does not answer; the next run looks again.
pub async fn go_on(
    absence: &PlannedDowntime,
    manifest: &Manifest,
    status: &Status,
    bus: &Bus,
) -> Result<Option<String>, DowntimeError> {
    let Some(asked) = &manifest.image else { return Ok(None) };
    let (decided, masters) = step(asked, status, absence, bus).await?;
    let last = async { absence.endpoint().await?.rolled().await };
    let account = ImageStatus {
        generation: absence.desired.generation,
        wanted: asked.version.clone(),
        here: here::told(&absence.host, &asked.version),
        next: decided,
        masters,
        delivery: None,
        // Nothing depends on it: what cannot be read now is read by the next run.
        last: last.await.ok().flatten(),
    };
    let before = written(&absence.host, manifest);
    if before.as_ref() == Some(&account) {
        return Ok(None);
    }
    let text = serde_json::to_vec(&account).unwrap_or_default();
    // Told once more after a run that cannot write there.
    let _ignored = durable::replace(&absence.host.roll(), &text, 0o644, None);
    let news = before.is_none_or(|before| before.in_words() != account.in_words());
    Ok(news.then(|| account.in_words()))
}

/// Returns what the last run here came to, if that was for the manifest in force, and how far the version is on its
/// way.
pub fn kept(paths: &Paths, manifest: &Manifest) -> Option<ImageStatus> {
    let asked = manifest.image.as_ref().and_then(update::errand);
    let delivery = fetch::account(paths).filter(|account| Some(&account.errand) == asked.as_ref());
    written(paths, manifest).map(|status| ImageStatus { delivery, ..status })
}

fn written(paths: &Paths, manifest: &Manifest) -> Option<ImageStatus> {
    manifest.image.as_ref()?;
    let text = std::fs::read(paths.roll()).ok()?;
    sanitize::json::<ImageStatus>(&text).ok().filter(|account| account.generation == manifest.generation)
}

async fn step(
    asked: &Image,
    status: &Status,
    absence: &PlannedDowntime,
    bus: &Bus,
) -> Result<(Next, Vec<Whereabouts>), DowntimeError> {
    let facts = facts(asked, status, absence).await?;
    let masters = whereabouts(&facts);
    let decided = match next(&facts) {
        Next::Failed { why } => {
            note(absence, &asked.version, absence.desired.generation, why).await?;
            next(&self::facts(asked, status, absence).await?)
        }
        Next::Go => go(asked, status, absence, bus).await?,
        Next::Brings { source, trouble, again: None } => match bring(bus).await {
            Ok(()) => Next::Brings { source, trouble, again: None },
            Err(why) => Next::Waits { why, until: "the next run".into() },
        },
        other => other,
    };
    Ok((decided, masters))
}

/// Checks the image's services and the version skew, and goes.
async fn go(asked: &Image, status: &Status, absence: &PlannedDowntime, bus: &Bus) -> Result<Next, DowntimeError> {
    if let Some(obstacle) = lacking_services(&absence.host, &asked.version).await {
        return Ok(obstacle);
    }
    let departure = match status.kubernetes.as_ref().map(|_| departure(&absence.host, &asked.version)).transpose() {
        Ok(departure) => departure,
        Err(kubernetes::Error::Refused(why)) => {
            let instead = "run 'quorate kubernetes upgrade' first, or build an image with the cluster's kubelet".into();
            return Ok(Next::Stopped { why, instead });
        }
        Err(error) => return Ok(Next::Waits { why: error.to_string(), until: "Kubernetes answering".into() }),
    };
    let decide = async || facts(asked, status, absence).await.map(|facts| next(&facts));
    let leave_node = async || departure.map_or(Ok(()), |departure| node::leave(&absence.host, &departure));
    depart(absence, bus, &asked.version, decide, leave_node).await
}

/// Takes the lock, decides again, drains the Kubernetes node and reboots. The last holder has recorded a failed image
/// before it released the lock, so `decide` reads that. After a failed drain, the node takes pods again and the roll pauses.
pub(crate) async fn depart(
    absence: &PlannedDowntime<impl Host>,
    system: &impl System,
    version: &ImageVersion,
    decide: impl AsyncFnOnce() -> Result<Next, DowntimeError>,
    leave_node: impl AsyncFnOnce() -> kubernetes::Result,
) -> Result<Next, DowntimeError> {
    let host = &absence.host;
    if let Some(failure) = host.failure(Operation::Image)
        && let Some(end) = failure.paused_until(host.now())
    {
        return Ok(Next::Waits { why: failure.why, until: format!("the next attempt at {end:.0}") });
    }
    let turn = absence.turn(Operation::Image, &format!("image {version}"));
    let turn = match absence.take(RebootLock { image: Some(version.clone()), ..turn }).await?.map_err(Into::into) {
        Ok(turn) => turn,
        Err(DowntimeError::NotNow { why, until }) => return Ok(Next::Waits { why, until }),
        Err(DowntimeError::Refused { why, instead }) => return Ok(Next::Stopped { why, instead }),
        Err(error) => return Err(error),
    };
    let go = async {
        leave_node().await?;
        Ok(absence.reboot(&turn, system).await?)
    };
    let decided = match decide().await {
        Ok(Next::Go) => match host.record(Operation::Image, go.await) {
            Ok(()) => return Ok(Next::Go),
            Err(error) => {
                let _or_by_the_next_run = host.resume_node(None);
                Next::Waits { why: chain(&error), until: "the next attempt".into() }
            }
        },
        Ok(other) => other,
        Err(error) => Next::Waits { why: error.to_string(), until: "etcd answering".into() },
    };
    // What cannot be given back now is given back by the runs, two minutes from here.
    let _ignored = absence.call_off().await;
    Ok(decided)
}

async fn lacking_services(paths: &Paths, version: &ImageVersion) -> Option<Next> {
    let why = match os_release::value(paths, version, services::KEY) {
        Ok(listed) => match services::check(paths, listed).await.err()? {
            error @ (DeliveryError::Lacks { .. } | DeliveryError::CannotUnlock) => {
                return Some(Next::Stopped { why: error.to_string(), instead: error.remedy() });
            }
            error => chain(&error),
        },
        Err(error) => chain(&error),
    };
    Some(Next::Waits { why, until: "the next run".into() })
}

fn departure(paths: &Paths, version: &ImageVersion) -> kubernetes::Result<Departure> {
    node::plan(paths, os_release::value(paths, version, "KUBELET_VERSION")?.as_deref().and_then(Version::within))
}

/// Has the version brought, unless the units are at it. Starting them once more would fetch what they install.
async fn bring(bus: &Bus) -> Result<(), String> {
    match bus.has_job(&[systemd::IMAGE]).await {
        Ok(true) => Ok(()),
        Ok(false) => bus.queue(systemd::IMAGE).await.map_err(|error| chain(&error)),
        Err(error) => Err(chain(&error)),
    }
}

/// Reads the facts that decide.
async fn facts(asked: &Image, status: &Status, absence: &PlannedDowntime) -> Result<Facts, DowntimeError> {
    let subject = &absence.desired;
    let (endpoint, outlook, _) = absence.look().await?;
    let memory = endpoint.failed_image().await?.memory;
    let places = super::facts::places(subject, &outlook, status);
    let paths = &absence.host;
    Ok(Facts {
        me: subject.me.clone(),
        generation: subject.generation,
        wanted: asked.version.clone(),
        canary: asked.canary.clone(),
        closed_until: asked.closed_until(absence.host.now()),
        here: here::told(paths, &asked.version),
        unready: unready(paths, status),
        place: places.own,
        peers: places.peers,
        memory,
        offer: update::errand(asked).map(|errand| offer(&errand, fetch::account(paths).as_ref(), absence.host.now())),
    })
}

/// Returns what this host itself lacks to go.
fn unready(paths: &Paths, status: &Status) -> Option<String> {
    if paths.in_maintenance().is_some() {
        return Some("'quorate maintenance end' on this host".into());
    }
    if status.phase != Phase::Converged {
        return Some("this host converging".into());
    }
    here::is_on_trial(paths).then(|| "the image that runs here being blessed".into())
}

/// Has the cluster remember that `version` failed here, unless it does already.
async fn note(
    absence: &PlannedDowntime<impl Host>,
    version: &ImageVersion,
    generation: Generation,
    why: String,
) -> Result<(), DowntimeError> {
    let subject = &absence.desired;
    let endpoint = absence.endpoint().await?;
    let read = endpoint.failed_image().await?;
    let known = |failure: &Failure| failure.version == *version && failure.generation >= generation;
    if matches!(&read.memory, Memory::Failed(failure) if known(failure)) {
        return Ok(());
    }
    let (version, master) = (version.clone(), subject.me.clone());
    let failure = Failure { version, generation, master, why: sanitize::line(&why), at: absence.host.now() };
    if endpoint.note_failed_image(&failure, &read).await? {
        return Ok(());
    }
    Err(DowntimeError::NotAsked { why: "another master recorded a failed image at the same time".into() })
}

/// Returns what the cluster remembers once this host gives back the turn `held`; none unless it runs the image that it
/// went for.
///
/// # Errors
/// etcd does not answer.
pub(super) async fn rolled(
    absence: &PlannedDowntime<impl Host>,
    endpoint: &Endpoint,
    held: &LockState,
) -> Result<Option<Rolled>, DowntimeError> {
    let (runs, _) = absence.host.image();
    let went = held.turn().filter(|turn| turn.boot != absence.boot && turn.image.is_some() && turn.image == runs);
    let Some(turn) = went else { return Ok(None) };
    Ok(Rolled::after(endpoint.rolled().await?, turn, absence.host.now()))
}

/// Returns what keeps this host from giving back the turn that it took for an image. Notes a failure before that.
///
/// # Errors
/// etcd does not answer; then the turn stays.
pub(super) async fn keeps_the_turn(
    absence: &PlannedDowntime<impl Host>,
    turn: Option<&RebootLock>,
) -> Result<Option<String>, DowntimeError> {
    let (runs, on_trial) = absence.host.image();
    match turn.map_or(Returned::NotAway, |turn| returned(turn, &absence.boot, runs.as_ref(), on_trial)) {
        Returned::NotAway | Returned::Runs => Ok(None),
        Returned::OnTrial { until } => Ok(Some(until)),
        Returned::Failed { version, why } => {
            note(absence, &version, absence.desired.generation, why).await.map(|()| None)
        }
    }
}

/// Returns what a roll still awaits on the holder of `turn`. It changes nothing.
pub(super) fn awaited(absence: &PlannedDowntime<impl Host>, turn: &RebootLock) -> Option<String> {
    let (runs, on_trial) = absence.host.image();
    match returned(turn, &absence.boot, runs.as_ref(), on_trial) {
        Returned::OnTrial { until } => Some(until),
        _ => absence.host.has_left_node().then(|| "its Kubernetes node being Ready ('journalctl -u kubelet')".into()),
    }
}
