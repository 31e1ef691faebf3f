//! Applies `spec.host`: the work of quorate-host.service, which has the rights that a run of reconcile lacks.

use super::observe;
use crate::downtime::Absence;
use crate::downtime::host::maintenance;
use crate::etcd::marker::{self, Held, Marker};
use crate::host::change::{self, Method, Path, Peers};
use crate::host::{Record, Report, State, probe, render, store, system};
use crate::journal::chain;
use crate::lock;
use crate::manifest::host::Network;
use crate::manifest::identity;
use crate::manifest::intake::{in_force, in_force_or_first};
use crate::manifest::{Manifest, Master};
use crate::network::{self, Link};
use crate::paths::Paths;
use crate::quorum::membership::Safety;
use crate::systemd::bus::Bus;
use crate::systemd::{Unit, UnitAction, Verb};
use crate::turn::Purpose;
use std::io;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Long enough for a switch port to pass spanning tree's 30 s after a link reset.
const TRIAL: Duration = Duration::from_secs(45);
/// Long enough to carry a new seed to a second master, which is then the first to answer.
const CUT_OFF_TRIAL: Duration = Duration::from_secs(300);
/// The time for which a new network has to work without a break: networkd applies its files in the background.
const STABLE: Duration = Duration::from_secs(6);
const PAUSE: Duration = Duration::from_secs(2);
/// The longest wait for a unit to stop, or for a run of reconcile to end.
const PATIENCE: Duration = Duration::from_secs(60);

/// Applies the settings, and stays until a network change is kept or reverted. `tell` hears each new report.
///
/// # Errors
/// The stored manifest cannot be read, or the report cannot be written.
pub async fn run(paths: &Paths, tell: &mut dyn FnMut(&Report)) -> io::Result<()> {
    let mut connected = Instant::now();
    loop {
        // Before the manifest, which may be unreadable. This also ends a trial that was killed.
        let record = restore(paths).await;
        let accepted = in_force(paths).map_err(io::Error::other)?.is_some();
        // A reinstalled host needs the seed's network to ask its peers for a newer manifest before it accepts any.
        let Some(found) = in_force_or_first(paths).map_err(io::Error::other)? else {
            return record.map(drop);
        };
        let manifest = found.manifest.get();
        let mut job = Job { paths, manifest, tell, connected: &mut connected };
        let outcome = async { job.apply(record?, accepted).await }.await;
        let outcome = outcome.unwrap_or_else(|error| Some((State::Failed, chain(&error))));
        let untouched = manifest.host.is_none() && store::report(paths).is_none();
        let Some((state, why)) = outcome.filter(|(state, _)| *state != State::Applied || (accepted && !untouched))
        else {
            return store::put(&paths.host_report(), None).map(drop);
        };
        job.report(state, why)?;
        if state != State::Pending {
            return Ok(());
        }
        sleep(PAUSE).await;
    }
}

async fn restore(paths: &Paths) -> io::Result<Record> {
    let record = store::record(paths)?;
    system::set_network(paths, record.confirmed.as_ref(), &record).await?;
    store::put(&paths.network_trial(), None)?;
    Ok(record)
}

/// One attempt to apply one manifest.
struct Job<'a> {
    paths: &'a Paths,
    manifest: &'a Manifest,
    tell: &'a mut dyn FnMut(&Report),
    /// The last time that the path to any peer was whole.
    connected: &'a mut Instant,
}

impl Job<'_> {
    fn report(&mut self, state: State, why: String) -> io::Result<()> {
        let report = Report { digest: self.manifest.digest, state, why };
        if store::report(self.paths).as_ref() != Some(&report) {
            (self.tell)(&report);
        }
        store::save(&self.paths.host_report(), &report)
    }

    /// Returns none on a host that the manifest does not name. Its network card may be late, so reconcile asks again.
    async fn apply(&mut self, mut record: Record, accepted: bool) -> io::Result<Option<(State, String)>> {
        let host = self.manifest.host.clone().unwrap_or_default();
        let me = identity::which(self.manifest, &observe::facts(self.paths).await);
        if let Some(me) = me.as_ref().ok().filter(|me| accepted && record.hostname.as_ref() != host.names.get(&me.name))
        {
            record.hostname = host.names.get(&me.name).cloned();
            store::save(&self.paths.host_record(), &record)?;
        }
        let is_outdated = self.manifest.stands_in_for.is_some();
        // The SSH keys of an old seed or an old generation must not open the host.
        if accepted && !is_outdated {
            store::put(&self.paths.authorized_keys(), render::authorized_keys(&host).as_deref())?;
        }
        // A failure here does not hold the network back.
        let basics =
            if accepted { system::set_basics(self.paths, &host, record.hostname.as_ref()).await } else { Ok(()) };
        let outcome = match me {
            _ if is_outdated => (State::Applied, String::new()),
            Ok(me) => self.network(record, me, host.networks.get(&me.name)).await?,
            // A former master keeps its network, which it needs to leave the cluster.
            Err(_) => return basics.map(|()| None),
        };
        if outcome.0 == State::Applied { basics.map(|()| Some(outcome)) } else { Ok(Some(outcome)) }
    }

    async fn network(
        &mut self,
        mut record: Record,
        me: &Master,
        wanted: Option<&Network>,
    ) -> io::Result<(State, String)> {
        if record.confirmed.as_ref() == wanted {
            return Ok((State::Applied, String::new()));
        }
        if let Some((_, why)) = record.rejected.as_ref().filter(|(digest, _)| *digest == self.manifest.digest) {
            return Ok((State::Reverted, why.clone()));
        }
        system::has_networkd().await?;
        if let Some(wanted) = wanted {
            for port in change::ports(wanted, &links().await?).map_err(io::Error::other)? {
                if let Some(mtu) = system::mtu(&port.name) {
                    record.original_mtus.entry(port.name.clone()).or_insert(mtu);
                }
            }
            store::save(&self.paths.host_record(), &record)?;
        }
        let before = self.peers(me).await;
        if before.values().any(|path| *path == Path::Whole) {
            *self.connected = Instant::now();
        }
        let may_vote =
            !matches!(marker::store::read(self.paths), Held::Nothing | Held::Marker(Marker::Prepared { .. }));
        let has_address = links().await?.iter().any(|link| link.holds(me.address));
        let method = change::method(may_vote, has_address, &before, self.connected.elapsed());
        let turn = match method {
            Method::Locked => match take_turn(self.paths).await {
                Ok(absence) => Some(absence),
                Err(why) => return Ok((State::Pending, why)),
            },
            Method::AtOnce | Method::Unlocked => None,
        };
        let verdict = match method {
            Method::AtOnce => Ok(()),
            // The lock is granted only when every peer is healthy, whatever the probe before it saw.
            Method::Locked => {
                let whole = before.into_keys().map(|name| (name, Path::Whole)).collect();
                self.trial(&record, me, wanted, &whole, TRIAL).await
            }
            Method::Unlocked => {
                let is_cut_off = before.values().max().is_some_and(|best| *best < Path::HostOnly);
                self.trial(&record, me, wanted, &before, if is_cut_off { CUT_OFF_TRIAL } else { TRIAL }).await
            }
        };
        record.rejected = verdict.err().map(|error| (self.manifest.digest, chain(&error)));
        if record.rejected.is_none() {
            record.confirmed = wanted.cloned();
        }
        // If the record cannot be written, the old network returns.
        let saved = store::save(&self.paths.host_record(), &record);
        restore(self.paths).await?;
        resume(self.paths, turn).await?;
        saved?;
        Ok(record.rejected.map_or((State::Applied, String::new()), |(_, why)| (State::Reverted, why)))
    }

    async fn peers(&self, me: &Master) -> Peers {
        probe::peers(&self.manifest.masters.iter().filter(|master| master.name != me.name).collect::<Vec<_>>()).await
    }

    /// Runs `wanted` without the VIP until it has proved stable, or fails with the cause.
    async fn trial(
        &mut self,
        record: &Record,
        me: &Master,
        wanted: Option<&Network>,
        before: &Peers,
        limit: Duration,
    ) -> io::Result<()> {
        self.report(State::Pending, format!("the new network is on trial for at most {} s", limit.as_secs()))?;
        store::put(&self.paths.network_trial(), Some(""))?;
        let stop = UnitAction { unit: Unit::Vrrpd, verb: Verb::Stop };
        bus().await?.execute(stop, PATIENCE).await.map_err(io::Error::other)?;
        system::set_network(self.paths, wanted, record).await?;
        let (start, mut failed) = (Instant::now(), Instant::now());
        loop {
            sleep(PAUSE).await;
            match self.look(me, wanted, before).await {
                Ok(()) if failed.elapsed() >= STABLE => return Ok(()),
                Ok(()) => {}
                Err(error) if start.elapsed() >= limit => return Err(error),
                Err(_) => failed = Instant::now(),
            }
        }
    }

    async fn look(&self, me: &Master, wanted: Option<&Network>, before: &Peers) -> io::Result<()> {
        let links = links().await?;
        let link = change::carrier(wanted, me.address, &links).map_err(io::Error::other)?;
        if let Some(wanted) = wanted.filter(|wanted| system::mtu(&link.name).map(u64::from) != Some(wanted.mtu)) {
            return Err(io::Error::other(format!("{} does not accept the MTU {}", link.name, wanted.mtu)));
        }
        let silent = probe::silent_gateways(&link.name, wanted.map_or(&[], |wanted| &wanted.gateways)).await?;
        change::verdict(before, &self.peers(me).await, &silent).map_err(io::Error::other)
    }
}

/// Takes the reboot lock and hands etcd's leadership on, or says why not.
async fn take_turn(paths: &Paths) -> Result<Absence, String> {
    let absence = observe::absence(paths).await.map_err(|error| error.to_string())?;
    let mut ruling = change::may_try(&absence.facts().await);
    if ruling == Safety::Safe {
        // Before the judgement under the lock, which then sees the peers follow a leader that stays.
        absence.hand_on().await?;
        match absence.take(Purpose::Reboot, change::REASON, change::may_try_as_follower).await {
            Ok(Ok(_)) => return Ok(absence),
            Ok(Err(ruled)) => ruling = ruled,
            Err(error) => return Err(error.to_string()),
        }
    }
    Err(match ruling {
        Safety::NotNow { why, .. } | Safety::Never { why, .. } => format!("it waits for the reboot lock: {why}"),
        Safety::Safe => "it waits for the reboot lock".into(),
    })
}

/// Has reconcile start the virtual router again, and releases the reboot lock. A lock that stays is released by the
/// runs of reconcile, like that of a reboot that never came.
async fn resume(paths: &Paths, turn: Option<Absence>) -> io::Result<()> {
    let bus = bus().await?;
    bus.queue(super::machine::RUN_UNIT).await.map_err(io::Error::other)?;
    let Some(absence) = turn else { return Ok(()) };
    let deadline = Instant::now() + PATIENCE;
    while Instant::now() < deadline {
        sleep(PAUSE).await;
        // A reboot or maintenance that began on this host meanwhile relies on the same lock.
        let Ok(_no_verb_runs) = lock::take(&paths.lock(), PAUSE, |_| {}).await else { continue };
        let in_use = bus.is_stopping().await.unwrap_or(true) || maintenance(paths).is_some();
        if in_use || absence.call_off().await.is_ok() {
            break;
        }
    }
    Ok(())
}

async fn bus() -> io::Result<Bus> {
    Bus::connect().await.map_err(io::Error::other)
}

async fn links() -> io::Result<Vec<Link>> {
    match network::kernel::observe().await {
        network::Observed::Links(links) => Ok(links),
        network::Observed::Unknown { why } => Err(io::Error::other(why)),
    }
}

/// Starts quorate-host.service unless it has dealt with `manifest`. If systemd refuses, the next run tries again.
pub(super) async fn request(paths: &Paths, manifest: &Manifest) {
    let due = match store::report(paths) {
        Some(report) => report.digest != manifest.digest || matches!(report.state, State::Pending | State::Failed),
        None => manifest.host.is_some(),
    };
    if due
        && *paths == Paths::default()
        && let Ok(bus) = bus().await
    {
        let _queued = bus.queue(crate::host::UNIT).await;
    }
}
