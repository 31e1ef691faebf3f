//! The operations that take the reboot lock, and the rules that each one waives (spec/turns.md).

use super::Purpose;
use serde::{Deserialize, Serialize};

/// The operation that holds the reboot lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Operation {
    /// `quorate reboot`, or a shutdown that systemd has begun.
    Reboot,
    /// A reboot into the image that the manifest asks for.
    Image,
    /// A reboot by a FleetLock client.
    FleetLock,
    /// `quorate maintenance begin` and `quorate etcd move-data`.
    Maintenance,
    /// The trial of a network change.
    Network,
    /// One stage of `quorate migrate`.
    Migration,
    /// The renewal of kubeadm's certificates.
    KubernetesRenewal,
    /// The restart of the API server for `spec.api.service`.
    KubernetesService,
    /// `quorate kubernetes upgrade`.
    KubernetesUpgrade,
    /// `quorate kubernetes configure`, or the undoing of an interrupted one.
    KubernetesConfiguration,
    /// An operation of a later release.
    #[serde(other)]
    Other,
}

/// An exception to the rules. None relaxes the lock or the claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiver {
    /// Masters may have another generation, an open plan or a failing probe.
    Convergence,
    /// This master's member may be listed at its former address.
    FormerAddress,
    /// The other masters need not have published a status.
    PeerReports,
    /// etcd's leadership may stay here until the member is about to stop.
    LateHandover,
    /// The cluster may have fewer than three masters.
    SmallCluster,
    /// A quorum is enough, whatever the state of each master. Only for work that stops no member.
    Health,
}

impl Operation {
    /// Returns its exceptions to the rules.
    pub fn waivers(self) -> &'static [Waiver] {
        match self {
            // The change itself may be the cure for both.
            Self::Network => &[Waiver::Convergence, Waiver::FormerAddress],
            // Reconcile cannot write to the old etcd, and most stages stop no member.
            Self::Migration => &[Waiver::PeerReports, Waiver::LateHandover],
            // Neither stops a member, and certificates also expire while a master is dead.
            Self::KubernetesRenewal => &[Waiver::LateHandover, Waiver::SmallCluster, Waiver::Health],
            // It stops no member, and is the cure for an API server at its former address.
            Self::KubernetesConfiguration => &[Waiver::LateHandover, Waiver::SmallCluster, Waiver::Health],
            Self::KubernetesUpgrade | Self::KubernetesService => &[Waiver::LateHandover, Waiver::SmallCluster],
            Self::Reboot | Self::Image | Self::FleetLock | Self::Maintenance | Self::Other => &[],
        }
    }

    /// Returns the class by which all releases judge its lock.
    pub fn purpose(self) -> Purpose {
        match self {
            Self::Reboot | Self::Image | Self::FleetLock | Self::Network => Purpose::Reboot,
            Self::Maintenance
            | Self::Migration
            | Self::KubernetesRenewal
            | Self::KubernetesService
            | Self::KubernetesUpgrade
            | Self::KubernetesConfiguration
            | Self::Other => Purpose::Maintenance,
        }
    }

    /// Returns whether its work is a reboot.
    pub fn reboots(self) -> bool {
        matches!(self, Self::Reboot | Self::Image | Self::FleetLock)
    }

    /// Returns whether it changes Kubernetes' control plane, and leaves etcd alone.
    pub fn is_kubernetes(self) -> bool {
        self.ends_with_process() || self == Self::KubernetesUpgrade
    }

    /// Returns whether its lock and note count only while its process runs, since no operator may be watching.
    pub fn ends_with_process(self) -> bool {
        matches!(self, Self::KubernetesRenewal | Self::KubernetesService | Self::KubernetesConfiguration)
    }

    /// Returns whether the timer repeats it, with growing pauses after each failure.
    pub fn backs_off(self) -> bool {
        matches!(self, Self::KubernetesRenewal | Self::KubernetesService)
    }

    /// Returns whether it has to wait for `other` on the same master. An operator may repair a master that a network
    /// trial has left unhealthy.
    pub fn waits_for(self, other: Self) -> bool {
        let yields = matches!(self, Self::Network | Self::Migration) || self.is_kubernetes();
        self != other && (yields || other == Self::Migration)
    }

    /// Returns the command that ends it, if it needs one.
    pub fn ended_by(self) -> Option<&'static str> {
        match self {
            Self::Maintenance => Some("quorate maintenance end"),
            Self::Migration => Some("quorate migrate"),
            _ => None,
        }
    }

    /// Returns the owner of a record that 5cdbffd5 or an earlier release wrote.
    pub(super) fn of_earlier_release(purpose: Purpose, reason: &str) -> Self {
        match (purpose, reason) {
            (Purpose::Maintenance, MIGRATION) => Self::Migration,
            (Purpose::Maintenance, _) => Self::Maintenance,
            (Purpose::Reboot, NETWORK) => Self::Network,
            (Purpose::Reboot, _) if reason.starts_with(FLEETLOCK) => Self::FleetLock,
            (Purpose::Reboot, _) => Self::Reboot,
        }
    }
}

/// The reason of a migration. Earlier releases recognise their locks by these three texts, so they must not change.
pub const MIGRATION: &str = "migration; if it was interrupted, run 'quorate migrate' again";
/// The reason of a network trial.
pub const NETWORK: &str = "network change";
/// The start of a FleetLock client's reason.
pub const FLEETLOCK: &str = "FleetLock:";
