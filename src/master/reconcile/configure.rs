//! Applies `spec.host`: the work of quorate-host.service, which has the rights that a run of reconcile lacks.

use super::{observe, worker};
use crate::downtime::trial::{self, Change, Verdict};
use crate::host::change::{self, Method, Path, Peers};
use crate::host::{Record, Report, State, lease, links, probe, render, services, store, system};
use crate::intake::{in_force, in_force_or_first};
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_etcd::marker;
use quorate_etcd::marker::{Marker, MarkerState};
use quorate_model::manifest::host::Network;
use quorate_model::manifest::{Manifest, Master, identity};
use quorate_system::systemd::bus::Bus;
use std::io;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Long enough for a switch port to pass spanning tree's 30 s after a link reset.
const TRIAL: Duration = Duration::from_secs(45);
/// Long enough to carry a new seed to a second master, which is then the first to answer.
const CUT_OFF_TRIAL: Duration = Duration::from_secs(300);
const PAUSE: Duration = Duration::from_secs(2);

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
        let worker = worker::me(self.manifest, self.paths).await;
        let me = match identity::which(self.manifest, &observe::facts(self.paths).await) {
            Ok(me) => Some((me, host.names.get(&me.name), host.networks.get(&me.name))),
            Err(_) => worker.map(|me| (&me.entry, me.hostname.as_ref(), me.network.as_ref())),
        };
        let own = worker.map_or_else(|| self.manifest.clone(), |me| self.manifest.as_seen_by(me));
        if let Some((_, hostname, _)) = me.filter(|(_, hostname, _)| accepted && record.hostname.as_ref() != *hostname)
        {
            record.hostname = hostname.cloned();
            store::save(&self.paths.host_record(), &record)?;
        }
        let is_outdated = self.manifest.stands_in_for.is_some();
        // The SSH keys of an old seed or an old generation must not open the host.
        if accepted && !is_outdated {
            store::put(&self.paths.authorized_keys(), render::authorized_keys(&host).as_deref())?;
        }
        // A failure here does not hold the network back.
        let basics = if accepted { services::apply(self.paths, &own, record.hostname.as_ref()).await } else { Ok(()) };
        let outcome = match me {
            _ if is_outdated => (State::Applied, String::new()),
            Some((me, _, network)) => self.network(record, me, network).await?,
            // A former master keeps its network, which it needs to leave the cluster.
            None => return basics.map(|()| None),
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
            for port in links::ports(wanted, &system::links().await?).map_err(io::Error::other)? {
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
        let may_vote = !matches!(
            marker::store::read(self.paths),
            MarkerState::Nothing | MarkerState::Marker(Marker::Prepared { .. })
        );
        let has_address = system::links().await?.iter().any(|link| link.holds(me.address));
        let method = change::method(may_vote, has_address, &before, self.connected.elapsed());
        let is_cut_off = method == Method::Unlocked && before.values().max().is_some_and(|best| *best < Path::HostOnly);
        let (paths, limit) = (self.paths, if is_cut_off { CUT_OFF_TRIAL } else { TRIAL });
        let mut candidate = Candidate { job: self, record, me, wanted, before, limit };
        match method {
            Method::AtOnce => {
                candidate.record(&Ok(()))?;
                candidate.restore().await.map(|()| (State::Applied, String::new()))
            }
            Method::Unlocked => trial::unlocked(paths, &mut candidate, limit).await,
            Method::Locked => {
                // The lock is granted only when every peer is healthy, whatever the probe before it saw.
                candidate.before.values_mut().for_each(|path| *path = Path::Whole);
                match observe::absence(paths).await {
                    Ok(absence) => trial::locked(&absence, &mut candidate, limit).await,
                    Err(error) => Ok((State::Pending, error.to_string())),
                }
            }
        }
    }

    async fn peers(&self, me: &Master) -> Peers {
        if self.manifest.worker(&me.name).is_some() {
            return probe::api(self.manifest).await;
        }
        probe::peers(&self.manifest.voters.iter().filter(|master| master.name != me.name).collect::<Vec<_>>()).await
    }
}

/// A network that is not confirmed yet.
struct Candidate<'a, 'job> {
    job: &'a mut Job<'job>,
    record: Record,
    me: &'a Master,
    wanted: Option<&'a Network>,
    before: Peers,
    limit: Duration,
}

impl Change for Candidate<'_, '_> {
    async fn apply(&mut self) -> io::Result<()> {
        self.job
            .report(State::Pending, format!("the new network is on trial for at most {} s", self.limit.as_secs()))?;
        system::set_network(self.job.paths, self.wanted, &self.record).await
    }

    async fn check(&self) -> io::Result<Verdict> {
        let silent = probe::silent_routers(self.wanted, self.me.address, &system::links().await?).await?;
        let after = self.job.peers(self.me).await;
        Ok(silent.and_then(|silent| change::verdict(&self.before, &after, &silent)))
    }

    fn record(&mut self, verdict: &Verdict) -> io::Result<()> {
        self.record.rejected = verdict.clone().err().map(|why| (self.job.manifest.digest, why));
        if verdict.is_ok() {
            self.record.confirmed = self.wanted.cloned();
        }
        store::save(&self.job.paths.host_record(), &self.record)
    }

    async fn restore(&self) -> io::Result<()> {
        restore(self.job.paths).await?;
        bus().await?.queue(super::machine::RUN_UNIT).await.map_err(io::Error::other)
    }
}

async fn bus() -> io::Result<Bus> {
    Bus::connect().await.map_err(io::Error::other)
}

/// Stores this master's DHCP lease, for a boot without the DHCP server.
pub(super) async fn remember_own_lease(desired: &super::Desired) {
    let network = desired.manifest().host.as_ref().and_then(|host| host.networks.get(&desired.me().name));
    remember_lease(desired.paths(), network, desired.me().address).await;
}

/// Stores the lease of `address`, if `network` uses DHCP.
pub(super) async fn remember_lease(paths: &Paths, network: Option<&Network>, address: std::net::IpAddr) {
    if network.is_some_and(|network| network.dhcp)
        && let Err(error) = lease::remember(paths, address).await
    {
        quorate_base::warning!(
            LeaseNotStored,
            "cannot store the DHCP lease: {}; the next run tries again",
            chain(&error)
        );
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
