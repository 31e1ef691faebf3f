//! The disk and clock of a simulated machine, behind the traits that the shipped drivers use.

use super::network::entries;
use super::seat::Seat;
use super::unit::unit;
use super::{State, manifests};
use crate::downtime::DowntimeError;
use crate::downtime::host::Host;
use async_trait::async_trait;
use quorate_base::ident::{ClusterId, Digest};
use quorate_base::version::ImageVersion;
use quorate_etcd::change::watch::Watched;
use quorate_etcd::client::Endpoint;
use quorate_etcd::cluster::Edition;
use quorate_etcd::driver::steps::Listener;
use quorate_etcd::local::highwater;
use quorate_etcd::local::wal::damage::Damage;
use quorate_etcd::local::wal::tail::Log;
use quorate_etcd::marker::formers::InitialMembers;
use quorate_etcd::marker::round::Nonce;
use quorate_etcd::marker::{Marker, MarkerState, Stamp, refuted};
use quorate_etcd::measure::Measured;
use quorate_etcd::task::node::Node;
use quorate_etcd::{DataDirectory, Desired, EtcdError, Local, Observed, Recent};
use quorate_model::kubernetes;
use quorate_model::kubernetes::presence::Presence;
use quorate_model::kubernetes::relief::Server;
use quorate_model::manifest::EtcdPhase;
use quorate_model::protocol::ATTENDED_FOR;
use quorate_model::reboot_lock::backoff::Failure;
use quorate_model::reboot_lock::{BootId, Maintenance, Operation};
use quorate_system::run_lock::LockError;
use quorate_system::systemd::UnitState;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

/// A measurement counts for so long.
const MEASURED_FOR_MS: u64 = 3_600_000;

#[async_trait(?Send)]
impl Node for Seat {
    fn now(&self) -> jiff::Timestamp {
        self.world.now() + self.with(|machine| machine.skew)
    }

    fn nonce(&self) -> Result<Nonce, EtcdError> {
        Ok(self.world.with(|state| state.nonce(self.me)))
    }

    fn marker(&self) -> MarkerState {
        self.with(|machine| machine.kept.held.clone())
    }

    fn write_marker(&self, marker: &Marker) -> Result<(), EtcdError> {
        self.change(|machine| machine.kept.held = MarkerState::Marker(marker.clone()));
        Ok(())
    }

    fn is_refuted(&self, order: &EtcdPhase) -> bool {
        self.with(|machine| machine.kept.refuted.contains(&refuted::name(order)))
    }

    fn refute(&self, order: &EtcdPhase) -> Result<(), EtcdError> {
        self.change(|machine| machine.kept.refuted.extend([refuted::name(order)]));
        Ok(())
    }

    fn replaced(&self, cluster: u64) -> Option<Edition> {
        self.with(|machine| machine.kept.replaced.get(&cluster).copied())
    }

    fn set_replaced(&self, cluster: u64, by: Option<Edition>) -> Result<(), EtcdError> {
        self.change(|machine| {
            machine.kept.replaced.remove(&cluster);
            machine.kept.replaced.extend(by.map(|by| (cluster, by)));
        });
        Ok(())
    }

    fn is_fenced(&self, order: Digest) -> bool {
        self.with(|machine| machine.kept.fenced.contains(&order))
    }

    fn attend(&self, order: Digest) -> Result<(), EtcdError> {
        // A renewal changes no plan.
        if !self.is_attended(order) {
            self.change(|machine| machine.kept.fenced.extend([order]));
        }
        self.with(|machine| machine.attended = Some((order, tokio::time::Instant::now() + ATTENDED_FOR)));
        Ok(())
    }

    fn is_attended(&self, order: Digest) -> bool {
        self.with(|machine| machine.attended)
            .is_some_and(|(it, until)| it == order && tokio::time::Instant::now() < until)
    }

    fn holdings(&self, _: &ClusterId) -> (DataDirectory, InitialMembers) {
        let has_data = self.world.with(|state| state.etcd.hosts[self.me].disk.is_some());
        (if has_data { DataDirectory::HasWal } else { DataDirectory::Empty }, self.with(|it| it.kept.formers.clone()))
    }

    async fn save_snapshot(&self, _: &Endpoint, _: u64) -> Result<PathBuf, EtcdError> {
        self.world.pause(self.me, 100, 30_000).await;
        Ok("snapshot".into())
    }

    /// Skips the attempts that would find nothing new.
    async fn idle(&self, pause: Duration) {
        tokio::time::sleep(pause).await;
        self.world.news(self.idled.get(), Duration::from_secs(60)).await;
        self.world.pause(self.me, 1, 20).await;
        self.idled.set(self.world.moved.get());
    }
}

impl Listener for Seat {
    async fn listen(&mut self, desired: &Desired) -> Result<(), EtcdError> {
        self.change(|machine| machine.agent = Some(desired.clone()));
        Ok(())
    }

    fn close(&mut self) {
        self.with(|machine| machine.agent = None);
    }
}

impl Host for Seat {
    type Lock = tokio::sync::OwnedMutexGuard<()>;

    async fn lock_runs(&self, _: Duration) -> Result<Self::Lock, LockError> {
        // A run that waits steps aside.
        self.change(|machine| machine.news = true);
        Ok(self.with(|machine| machine.lock.clone()).lock_owned().await)
    }

    fn in_maintenance(&self) -> Option<Maintenance> {
        let note = self.with(|machine| machine.kept.maintenance.clone());
        note.filter(|note| note.is_in_force(self.is_working())).or(self.with(|machine| machine.work.trial.clone()))
    }

    fn note_maintenance(&self, note: &Maintenance) -> Result<(), DowntimeError> {
        self.change(|machine| match note.owner() {
            Operation::Network => machine.work.trial = Some(note.clone()),
            _ => machine.kept.maintenance = Some(note.clone()),
        });
        Ok(())
    }

    fn forced_ago(&self) -> Option<Duration> {
        self.with(|machine| machine.forced.map(|at| at.elapsed()))
    }

    async fn stop_vrrp(&self) -> Result<(), String> {
        self.call_systemd().map_err(|error| error.to_string())?;
        self.world.with(|state| state.drains(self.me));
        self.end_vrrp();
        self.stepped().await;
        Ok(())
    }

    fn silent_routers(&self) -> Vec<IpAddr> {
        let is_silent = |at: &usize| self.world.with(|state| state.machines[*at].runs.is_none());
        (0..manifests::MACHINES).filter(|at| !is_silent(&self.me) && is_silent(at)).map(manifests::address).collect()
    }

    async fn api_server(&self, address: IpAddr) -> Server {
        let at = (0..manifests::MACHINES).find(|at| manifests::address(*at) == address).unwrap();
        self.world.with(|state| match (state.etcd.reach(self.me, at), state.serves_api(at)) {
            (false, _) => Server::Unreachable,
            (true, false) => Server::Unready,
            (true, true) => Server::Ready,
        })
    }

    fn api_presence(&self) -> Presence {
        self.with(|machine| machine.api_presence(self.me))
    }

    async fn stop_api_server(&self) -> kubernetes::Result {
        self.change(|machine| machine.plane.presence = Some(Presence::Stopped));
        self.world.pause(self.me, 3_000, 10_000).await;
        Ok(())
    }

    async fn leave_node(&self, evicts: bool) -> Result<(), DowntimeError> {
        if self.with(|machine| machine.plane.cannot_ask) {
            return Err(DowntimeError::EvictionFailed { why: "the API does not answer".into() });
        }
        let had_left = self.with(|machine| std::mem::replace(&mut machine.plane.cordoned, true));
        if evicts && !had_left && self.with(|machine| machine.plane.has_pods) {
            self.world.pause(self.me, 500, 60_000).await;
        }
        let stays = evicts && self.with(|machine| machine.plane.is_at_budget);
        if stays { Err(DowntimeError::PodStays { why: "a budget forbids the eviction".into() }) } else { Ok(()) }
    }

    fn end_maintenance(&self) -> Result<(), DowntimeError> {
        self.change(|machine| machine.kept.maintenance = None);
        Ok(())
    }

    async fn queue_run(&self) {
        self.change(|_| ());
    }

    async fn begin_work(&self) -> Result<Self::Lock, LockError> {
        Ok(self.with(|machine| machine.plane.working.clone()).lock_owned().await)
    }

    fn is_working(&self) -> bool {
        self.with(|machine| machine.plane.is_working())
    }

    fn has_left_node(&self) -> bool {
        self.with(|machine| machine.plane.cordoned)
    }

    fn resume_node(&self, boot: Option<&BootId>) -> kubernetes::Result {
        // kubelet reports to its own master's API server.
        // The arbiter has no node to wait for.
        let reports = self.world.with(|state| state.serves_api(self.me) || state.machines[self.me].is_arbiter(self.me));
        self.with(|machine| {
            let is_broken = machine.plane.kubelet_fails || (machine.plane.bad_image && machine.kept.image.0 > 1);
            machine.plane.cordoned &= boot.is_some() && (is_broken || !reports)
        });
        if self.has_left_node() { Err(kubernetes::Error::Waiting("it is not Ready".into())) } else { Ok(()) }
    }

    fn failure(&self, owner: Operation) -> Option<Failure> {
        self.with(|machine| machine.plane.failures.get(&owner).cloned().flatten())
    }

    fn set_failure(&self, owner: Operation, failure: Option<Failure>) {
        self.with(|machine| machine.plane.failures.insert(owner, failure));
    }

    fn image(&self) -> (Option<ImageVersion>, bool) {
        let (version, blessed_ms) = self.with(|machine| machine.kept.image);
        (version.to_string().try_into().ok(), self.world.ms() < blessed_ms)
    }
}

/// Returns what the disk of a master shows.
pub(super) fn local(state: &State, me: usize, now_ms: u64, before: Observed) -> Observed {
    let kept = &state.machines[me].kept;
    let disk = state.etcd.hosts[me].disk.as_ref();
    let unit = unit(state, me);
    let rests = matches!(unit, UnitState::Inactive | UnitState::Failed { .. });
    let log = disk.filter(|disk| rests && !disk.damaged).map(|disk| Log {
        cluster: disk.cluster,
        member: disk.member,
        term: disk.term,
        commit: entries(disk.last()),
        last: entries(disk.last()),
    });
    let damage = disk.filter(|disk| disk.damaged && matches!(unit, UnitState::Failed { .. })).map(|_| Damage {
        segment: "0.wal".into(),
        offset: 8,
        why: "its checksum is another one".into(),
    });
    let measured = Measured { at: super::sim::now(), sync: None, free_mib: None, round_trip_us: BTreeMap::new() };
    let counts = |since: u64| if now_ms < since + MEASURED_FOR_MS { Recent::Yes } else { Recent::No };
    let past = if rests && disk.is_some() {
        highwater::Seen { mark: kept.mark, secret: kept.secret.clone(), log, ..highwater::Seen::default() }
    } else {
        highwater::Seen::default()
    };
    Observed {
        data: if disk.is_some() { DataDirectory::HasWal } else { DataDirectory::Empty },
        stamp: Some(Stamp { device: 1, inode: 2, modified_s: 3, modified_ns: kept.touched }),
        measured: kept.measured_ms.map(|since| (measured, counts(since))),
        damage,
        room: if state.machines[me].work.disk_full { Err("no space".into()) } else { Ok(()) },
        held: kept.held.clone(),
        formers: kept.formers.clone(),
        unit,
        local: Local::Silent { why: "connection refused".into() },
        peers: BTreeMap::new(),
        view: None,
        past,
        versions: BTreeMap::new(),
        watched: Watched::default(),
        conditions: BTreeMap::new(),
        ..before
    }
}
