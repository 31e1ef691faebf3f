//! Planned downtime of one master, from asking for the reboot lock to releasing it. [`cycle`] has the states.
//!
//! It may use the folders `host`, `intake`, `kubernetes`, `status` and `update`.

pub mod api_server;
mod cluster;
mod configuration;
pub mod control_plane;
pub mod cycle;
pub mod facts;
pub mod fleetlock;
pub mod force;
pub mod host;
pub mod inhibitor;
pub mod member;
mod release;
pub mod relief;
pub mod roll;
pub mod shutdown;
pub mod system;
pub mod trial;

pub use cluster::Grant;

use crate::status::Status;
use facts::Own;
use host::Host;
use quorate_base::ident::NodeName;
use quorate_base::paths::Paths;
use quorate_etcd as etcd;
use quorate_etcd::client::ClientError;
use quorate_etcd::client::network::Network;
use quorate_etcd::cluster::ClusterHealth;
use quorate_etcd::cluster::claim::Claimed;
use quorate_etcd::marker::{Marker, MarkerState as MarkerHeld};
use quorate_model::quorum::membership::Safety;
use quorate_model::reboot_lock::permission::{Cluster, Facts, may_go};
use quorate_model::reboot_lock::proof::{ReleaseFacts, ReleaseVerdict, is_over};
use quorate_model::reboot_lock::{BootId, LockState, Maintenance, Operation, RebootLock};
use quorate_system::run_lock;
use quorate_system::run_lock::Lock;
use std::collections::BTreeSet;

const WORKING: &str = "a renewal, restart or upgrade of Kubernetes runs on this master";

/// The reason why planned downtime cannot begin or continue.
#[derive(Debug, thiserror::Error)]
pub enum DowntimeError {
    /// This host is no master of a manifest in force.
    #[error("this host is not a master ({why}) and needs no reboot lock; run 'systemctl reboot'")]
    NotAMaster {
        /// The reason.
        why: String,
    },
    /// The manifest or this host's identity cannot be read.
    #[error("cannot tell whether this host is a master: {why}; see 'quorate status'")]
    Unknown {
        /// The cause.
        why: String,
    },
    /// The cluster cannot be asked.
    #[error("cannot ask etcd: {why}; see 'quorate status'")]
    NotAsked {
        /// The reason.
        why: String,
    },
    /// The request is not granted.
    #[error("{why}; {instead}")]
    Refused {
        /// The fact in the way.
        why: String,
        /// The act to do instead.
        instead: String,
    },
    /// The cluster cannot spare this master now.
    #[error("{why}; this waits for {until}")]
    NotNow {
        /// The obstacle.
        why: String,
        /// The event that removes it.
        until: String,
    },
    /// Kubernetes forbids an eviction.
    #[error("{why}; wait for its other replicas, or relax its budget ('kubectl get poddisruptionbudgets -A')")]
    PodStays {
        /// The pod, and the API's answer.
        why: String,
    },
    /// Kubernetes cannot be asked for the evictions.
    #[error("cannot evict this master's pods: {why}; repair that, or use 'quorate reboot --force'")]
    EvictionFailed {
        /// The error of the request.
        why: String,
    },
    /// The VRRP daemon did not stop.
    #[error("the VIP has not left this master: {why}")]
    VipStays {
        /// systemd's error.
        why: String,
    },
    /// etcd did not stop or start.
    #[error("cannot stop or start etcd: {why}; see 'journalctl -u quorate-etcd'")]
    Member {
        /// The cause.
        why: String,
    },
    /// systemd refuses the reboot.
    #[error("cannot reboot this host")]
    Reboot(#[from] Box<quorate_system::systemd::bus::BusError>),
    /// Another run does not end.
    #[error(transparent)]
    Locked(#[from] run_lock::LockError),
    /// The note of maintenance cannot be written or removed.
    #[error("cannot update the maintenance file: {why}")]
    Note {
        /// The file and the error.
        why: String,
    },
}

impl DowntimeError {
    /// Returns whether waiting may be enough.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::NotAsked { .. } | Self::NotNow { .. } | Self::Locked(run_lock::LockError::Held { .. }))
            || self.keeps_pods()
    }

    /// Returns whether a reboot was called off for the sake of this master's pods.
    pub fn keeps_pods(&self) -> bool {
        matches!(self, Self::PodStays { .. } | Self::EvictionFailed { .. })
    }
}

impl From<ClientError> for DowntimeError {
    fn from(error: ClientError) -> Self {
        DowntimeError::NotAsked { why: error.to_string() }
    }
}

impl From<Safety> for DowntimeError {
    fn from(refusal: Safety) -> Self {
        match refusal {
            Safety::NotNow { why, until } => Self::NotNow { why, until },
            Safety::Never { why, instead } => Self::Refused { why, instead },
            Safety::Safe => Self::NotAsked { why: "the answer was lost".into() },
        }
    }
}

/// The result of asking for the reboot lock.
#[derive(Debug)]
pub enum LockOutcome<L = Lock> {
    /// The turn is this master's. No run of reconcile begins before the lock is dropped.
    Taken(RebootLock, L),
    /// It may not go, not now or never.
    Ruled(Safety),
}

/// Takes one master out of service under the reboot lock, and returns it.
#[derive(Debug)]
pub struct PlannedDowntime<H = Paths> {
    pub(crate) host: H,
    pub(crate) desired: etcd::Desired,
    pub(crate) network: Box<dyn Network>,
    pub(crate) boot: BootId,
    /// True when other software may run members, under other names.
    pub(crate) migrates: bool,
    /// The masters that the operator of a migration has declared lost.
    pub(crate) lost: BTreeSet<NodeName>,
}

/// The turn, as this master sees it: who has it, and whether this master may go.
#[derive(Debug, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TurnAccount {
    /// This master.
    pub host: NodeName,
    /// The state of the turn.
    pub held: LockState,
    /// The answer to whether this master may go now.
    pub may_go: Safety,
    /// The wait of this master's own turn, by the account of its last run.
    pub awaits: Option<String>,
    /// That an administrator has this host in maintenance.
    pub maintenance: Option<Maintenance>,
}

impl PlannedDowntime {
    /// Opens the master of a run.
    ///
    /// # Errors
    /// It has no usable key.
    pub fn of(desired: etcd::Desired, paths: &Paths) -> Result<Self, DowntimeError> {
        Self::new(desired, paths, host::boot(paths)?)
    }

    /// Opens the master of `desired`, whose files lie below `paths`, in this `boot`.
    ///
    /// # Errors
    /// It has no usable key.
    pub fn new(desired: etcd::Desired, paths: &Paths, boot: BootId) -> Result<Self, DowntimeError> {
        let material = etcd::observe::read_material(paths).map_err(|why| DowntimeError::NotAsked { why })?;
        Ok(Self {
            host: paths.clone(),
            desired,
            network: Box::new(material),
            boot,
            migrates: false,
            lost: BTreeSet::new(),
        })
    }
}

impl<H: Host> PlannedDowntime<H> {
    /// Asks for what the turn is judged by, without taking anything.
    pub async fn facts(&self) -> Facts {
        let outlook = self.look().await.map(|(_, outlook, _)| outlook).map_err(|error| error.to_string());
        self.made_of(outlook.as_ref().map_err(String::clone))
    }

    fn made_of(&self, outlook: Result<&ClusterHealth, String>) -> Facts {
        let formed =
            matches!(self.host.marker(), MarkerHeld::Marker(Marker::Formed { .. }) | MarkerHeld::Unknown { .. });
        let mut facts = facts::facts(&self.desired, outlook, formed || self.migrates).without(&self.lost);
        if let (Cluster::Read(list), true) = (&mut facts.cluster, self.host.is_working()) {
            list.at_work = Some(WORKING.into());
        }
        facts
    }

    /// Returns the lock that this master would write now.
    pub(crate) fn turn(&self, owner: Operation, reason: &str) -> RebootLock {
        let (holder, boot, reason) = (self.desired.me.clone(), self.boot.clone(), quorate_base::sanitize::line(reason));
        RebootLock {
            holder,
            boot,
            purpose: owner.purpose(),
            owner: Some(owner),
            reason,
            since: self.host.now(),
            image: None,
            had_fault: false,
        }
    }

    fn own<'a>(&self, held: &'a LockState) -> Option<&'a RebootLock> {
        held.turn().filter(|turn| turn.holder == self.desired.me)
    }

    /// Looks how the turn stands; `status` is the account of the last run here.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn account(&self, status: Option<&Status>, stopping: bool) -> Result<TurnAccount, DowntimeError> {
        let (_, outlook, _) = self.look().await?;
        let maintenance = self.host.in_maintenance();
        let awaits = status.and_then(|status| match self.over(&outlook, Some(status), stopping) {
            ReleaseVerdict::Kept { until } => Some(until),
            ReleaseVerdict::GiveBack { .. } => {
                let awaited = self.own(&outlook.view.turn).and_then(|turn| roll::awaited(self, turn));
                awaited.or_else(|| Some("the end of the next run".into()))
            }
            ReleaseVerdict::NotMine => None,
        });
        let may_go = may_go(&self.made_of(Ok(&outlook)));
        Ok(TurnAccount { host: self.desired.me.clone(), held: outlook.view.turn, may_go, awaits, maintenance })
    }

    fn over(&self, outlook: &ClusterHealth, status: Option<&Status>, stopping: bool) -> ReleaseVerdict {
        let mut here = self.here(outlook, status, stopping);
        // A renewal holds its lock while its process runs, with or without a note.
        if self.own(&outlook.view.turn).is_some_and(|turn| turn.owner().ends_with_process()) {
            here.maintenance = self.host.is_working();
        }
        is_over(&outlook.view.turn, &here)
    }

    fn here(&self, outlook: &ClusterHealth, status: Option<&Status>, stopping: bool) -> ReleaseFacts {
        let maintenance = self.host.in_maintenance().is_some();
        let known = Own { boot: self.boot.clone(), now: self.host.now(), stopping, maintenance, status };
        facts::here(&self.desired, outlook, &known)
    }
}

/// Returns whether a run of `me` has to end with [`PlannedDowntime::after_run`].
pub fn is_under_way(me: &NodeName, status: &Status, claimed: Option<&Claimed>, host: &impl Host) -> bool {
    status.turn.as_ref().is_some_and(|turn| turn.holder == *me)
        || claimed.and_then(|claimed| claimed.of(me)).is_some_and(|claim| claim.work.is_beside_lock())
        || host.in_maintenance().is_some()
        || host.has_left_node()
}

/// The outcome for the turn at the end of a run, in words.
#[derive(Debug)]
pub enum TurnAtEnd {
    /// It stands as it will until something else happens.
    Settled(String),
    /// This master keeps it until it has proved that it is back, which may take seconds.
    Unproven(String),
}
