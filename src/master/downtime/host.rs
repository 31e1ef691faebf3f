//! The state of this host that planned downtime depends on: maintenance, boot, image and the run lock.

use super::DowntimeError;
use crate::kubernetes::{api_server, roll, work};
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::version::ImageVersion;
use quorate_base::{durable, sanitize};
use quorate_etcd::task::node::Node;
use quorate_model::kubernetes;
use quorate_model::kubernetes::presence::Presence;
use quorate_model::kubernetes::relief::Server;
use quorate_model::reboot_lock::backoff::Failure;
use quorate_model::reboot_lock::{BootId, Maintenance, Operation};
use quorate_system::run_lock;
use quorate_system::run_lock::{Lock, LockError};
use quorate_system::systemd::bus::Bus;
use quorate_system::systemd::{Unit, UnitAction, Verb};
use std::fs;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

/// Longer than the daemon's `TimeoutStopSec=`.
const STOPS_WITHIN: Duration = Duration::from_secs(30);

/// This host: the files below its [`Paths`], or a machine of the simulator.
pub trait Host: Node {
    /// Keeps runs of reconcile out until it is dropped.
    type Lock;
    /// Takes the run lock.
    fn lock_runs(&self, patience: Duration) -> impl Future<Output = Result<Self::Lock, LockError>>;
    /// Returns the maintenance that this host is in.
    fn in_maintenance(&self) -> Option<Maintenance>;
    /// Notes that this host is in maintenance; its next run takes the VIP off.
    fn note_maintenance(&self, note: &Maintenance) -> Result<(), DowntimeError>;
    /// Returns the time since `quorate reboot --force` last ran in this boot.
    fn forced_ago(&self) -> Option<Duration>;
    /// Stops the VRRP daemon, which hands the VIP over.
    fn stop_vrrp(&self) -> impl Future<Output = Result<(), String>>;
    /// Returns the addresses of the masters whose VRRP daemon a majority has lost. Their notices say so only later.
    fn silent_routers(&self) -> Vec<IpAddr>;
    /// Observes the API server of the master at `address`.
    fn api_server(&self, address: IpAddr) -> impl Future<Output = Server>;
    /// Returns the part that its own API server has for pods.
    fn api_presence(&self) -> Presence;
    /// Stops that server. The next run that finds no work under way starts it again.
    fn stop_api_server(&self) -> impl Future<Output = kubernetes::Result>;
    /// Returns the version of the running image, and whether it is still on trial.
    fn image(&self) -> (Option<ImageVersion>, bool);
    /// Removes the note of maintenance.
    fn end_maintenance(&self) -> Result<(), DowntimeError>;
    /// Starts a run of reconcile. If that fails, its timer does.
    fn queue_run(&self) -> impl Future<Output = ()>;
    /// Marks this process as changing the control plane, until the result is dropped.
    fn begin_work(&self) -> impl Future<Output = Result<Self::Lock, LockError>>;
    /// Returns whether a process is so marked.
    fn is_working(&self) -> bool;
    /// Records that its Kubernetes node has to be Ready again, and `evicts` its pods for a limited time. It fails if
    /// Kubernetes forbids an eviction, or cannot be asked.
    fn leave_node(&self, evicts: bool) -> impl Future<Output = Result<(), DowntimeError>>;
    /// Returns whether its Kubernetes node has yet to return to service.
    fn has_left_node(&self) -> bool;
    /// Does that; with `boot`, only once the node is Ready in it.
    fn resume_node(&self, boot: Option<&BootId>) -> kubernetes::Result;
    /// Returns the last failure of `owner`'s work.
    fn failure(&self, owner: Operation) -> Option<Failure>;
    /// Stores or clears that.
    fn set_failure(&self, owner: Operation, failure: Option<Failure>);

    /// Returns whether its next boot would wait for the disk's recovery key.
    fn boot_needs_key(&self) -> bool {
        false
    }

    /// Records the outcome of `owner`'s work, and returns it.
    fn record(&self, owner: Operation, outcome: kubernetes::Result) -> kubernetes::Result {
        let why = outcome.as_ref().err().map(ToString::to_string);
        self.set_failure(owner, why.map(|why| Failure::after(self.failure(owner), self.now(), why)));
        outcome
    }
}

impl Host for Paths {
    type Lock = Lock;

    async fn lock_runs(&self, patience: Duration) -> Result<Lock, LockError> {
        run_lock::take_over(self, patience).await
    }

    fn in_maintenance(&self) -> Option<Maintenance> {
        maintenance(self)
    }

    fn note_maintenance(&self, note: &Maintenance) -> Result<(), DowntimeError> {
        let text = serde_json::to_vec(note).unwrap_or_default();
        // A network on trial does not outlast the boot, so its note is in /run.
        let path = if note.owner() == Operation::Network { self.network_trial() } else { self.maintenance() };
        durable::replace(&path, &text, 0o644, None).map_err(|error| DowntimeError::Note { why: chain(&error) })
    }

    fn forced_ago(&self) -> Option<Duration> {
        super::force::age(self)
    }

    fn boot_needs_key(&self) -> bool {
        self.volume_without_tpm().exists()
    }

    async fn stop_vrrp(&self) -> Result<(), String> {
        // The running daemon does not belong to a tree below another root.
        if *self != Paths::default() {
            return Ok(());
        }
        let stop = UnitAction { unit: Unit::Vrrpd, verb: Verb::Stop };
        async { Bus::connect().await?.execute(stop, STOPS_WITHIN).await }.await.map_err(|error| chain(&error))
    }

    async fn api_server(&self, address: IpAddr) -> Server {
        api_server::observe(self, address).await
    }

    fn silent_routers(&self) -> Vec<IpAddr> {
        let state =
            fs::read(self.vrrpd_state()).ok().and_then(|text| sanitize::json::<quorate_vrrp::state::State>(&text).ok());
        let Some(view) = state.and_then(|state| state.routers.into_iter().next()?.vote) else { return Vec::new() };
        let Ok(Some(in_force)) = crate::intake::in_force(self) else { return Vec::new() };
        let voters = &in_force.manifest.get().voters;
        let lost = view.lost_by_majority(voters.len());
        lost.into_iter().filter_map(|rank| Some(voters.get(usize::from(rank))?.address)).collect()
    }

    fn api_presence(&self) -> Presence {
        api_server::presence(self)
    }

    async fn stop_api_server(&self) -> kubernetes::Result {
        super::api_server::stop(self).await
    }

    async fn leave_node(&self, evicts: bool) -> Result<(), DowntimeError> {
        let evicted =
            roll::prepare(self, evicts).map_err(|error| DowntimeError::EvictionFailed { why: error.to_string() })?;
        evicted.map_err(|why| DowntimeError::PodStays { why })
    }

    fn end_maintenance(&self) -> Result<(), DowntimeError> {
        end_maintenance(self).map(drop)
    }

    async fn queue_run(&self) {
        if *self == Paths::default() {
            let _or_its_timer = async { Bus::connect().await?.queue("quorate-reconcile.service").await }.await;
        }
    }

    async fn begin_work(&self) -> Result<Lock, LockError> {
        // A process that only tests the lock holds it for a moment.
        run_lock::take(&self.working_lock(), Duration::from_secs(10), |_| {}).await
    }

    fn is_working(&self) -> bool {
        run_lock::is_held(&self.working_lock())
    }

    fn has_left_node(&self) -> bool {
        self.kubernetes_roll().try_exists().unwrap_or(true)
    }

    fn resume_node(&self, boot: Option<&BootId>) -> kubernetes::Result {
        roll::come_back(self, boot)
    }

    fn failure(&self, owner: Operation) -> Option<Failure> {
        work::failure(self, owner)
    }

    fn set_failure(&self, owner: Operation, failure: Option<Failure>) {
        if let Err(error) = work::set_failure(self, owner, failure.as_ref()) {
            quorate_base::warnln!("{error}");
        }
    }

    fn image(&self) -> (Option<ImageVersion>, bool) {
        (crate::intake::trust_files::image_version(self).ok().flatten(), crate::update::here::is_on_trial(self))
    }
}

/// The variable by which systemd gives a sandboxed unit the boot id (`%b`), since it does not see the kernel's own
/// file.
const BOOT_VARIABLE: &str = "QUORATE_BOOT";

/// Reads the id of the running boot.
pub(crate) fn boot(paths: &Paths) -> Result<BootId, DowntimeError> {
    let given = std::env::var(BOOT_VARIABLE).ok();
    let read = || fs::read_to_string(paths.boot_id()).ok();
    given.or_else(read).and_then(|text| BootId::read(&text)).ok_or_else(|| DowntimeError::NotAsked {
        why: format!("'{}' gives no boot id, nor does {BOOT_VARIABLE}=", paths.boot_id().display()),
    })
}

/// Returns whether an administrator has this host in maintenance. A note that cannot be read ends nothing.
pub fn maintenance(paths: &Paths) -> Option<Maintenance> {
    let unreadable = |why: String| Some(Maintenance { since: None, owner: None, reason: why });
    // A network trial keeps the VIP, the leadership and the reboot lock as maintenance does.
    let trial =
        || Maintenance { since: None, owner: Some(Operation::Network), reason: "a network change is on trial".into() };
    let note = match fs::read(paths.maintenance()) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => unreadable(format!("cannot read '{}': {error}", paths.maintenance().display())),
        Ok(bytes) => match sanitize::json(&bytes) {
            Ok(maintenance) => Some(maintenance),
            Err(error) => unreadable(format!("cannot read '{}': {error}", paths.maintenance().display())),
        },
    };
    let note = note.filter(|note| note.is_in_force(paths.is_working()));
    note.or_else(|| paths.network_trial().try_exists().unwrap_or(true).then(trial))
}

/// Ends maintenance on this host, without etcd, so that it works while etcd does not. Returns whether there was any.
///
/// # Errors
/// Names the file.
pub fn end_maintenance(paths: &Paths) -> Result<bool, DowntimeError> {
    let place = paths.maintenance();
    let failed = |error: String| DowntimeError::Note { why: format!("'{}': {error}", place.display()) };
    match fs::remove_file(&place) {
        Ok(()) => {
            let directory = place.parent().unwrap_or(&place);
            durable::sync_directory(directory).map_err(|error| failed(chain(&error)))?;
            Ok(true)
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(failed(error.to_string())),
    }
}
