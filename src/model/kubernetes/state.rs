//! The control plane of this master in the status document, and when its certificates are due.

use crate::pki::profile::RENEW_WITHIN;
use crate::reboot_lock::backoff::Failure;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// kubelet's name among the components.
pub const KUBELET: &str = "kubelet";
/// The container runtime's name among the components.
pub const RUNTIME: &str = "container-runtime";

/// The control plane that kubeadm has set up on this master.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ControlPlane {
    /// Its certificates.
    pub certificates: Vec<Certificate>,
    /// True for each component that answers, false for one whose port is closed. Any other is left out.
    pub components: BTreeMap<String, bool>,
    /// The errors of files that could not be read.
    pub unreadable: Vec<String>,
    /// The nodes that were Ready once, and were not at the last look.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_ready: Vec<String>,
    /// The kubelets' certificate requests that the manifest does not justify, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unapproved: BTreeMap<String, String>,
    /// The work that has begun and that no process carries on, such as `join` or `upgrade`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unfinished: Vec<String>,
    /// A recent failure of the certificates' renewal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_renewal: Option<Failure>,
    /// A recent failure to undo an interrupted change of the control plane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_undo: Option<Failure>,
    /// A recent failure to drain the node and reboot for an image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_drain: Option<Failure>,
    /// The reason why the `kubernetes` Service is not yet as the manifest says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_service: Option<String>,
    /// The shared keys of which other masters have other versions, such as `sa.pub on m2`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differing_keys: Vec<String>,
    /// Its differences from the manifest and from kubeadm's stored settings.
    #[serde(default)]
    pub drift: Vec<Drift>,
}

/// One difference between this master's control plane and what it should be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Drift {
    /// The difference.
    pub what: String,
    /// The means that removes it.
    pub closed_by: ClosedBy,
    /// True if it breaks this master, or keeps nodes from the API.
    pub is_harmful: bool,
}

/// The means that removes a [`Drift`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClosedBy {
    /// `quorate apply --key`, or `quorate kubernetes configure`.
    Apply,
    /// `quorate kubernetes configure`.
    Configure,
    /// No command of quorate.
    #[serde(other)]
    Hand,
}

/// The need for a renewal. The days are those of a one-year certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// There is none.
    None,
    /// 60 days are left.
    Due,
    /// 30 days are left, and status warns.
    Overdue,
    /// 7 days are left, and status is degraded.
    Critical,
    /// No time is left.
    Expired,
}

/// One certificate of the control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Certificate {
    /// kubeadm's name for it.
    pub name: String,
    /// The party that renews it.
    pub renewed_by: Renewer,
    /// The time of its issue.
    pub issued_at: Timestamp,
    /// The end of its validity.
    pub not_after: Timestamp,
}

/// The party that renews a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Renewer {
    /// `quorate kubernetes renew`, or the master by itself.
    Kubeadm,
    /// kubelet, with at least a tenth of the lifetime left.
    Kubelet,
    /// An administrator: it is a CA, or its CA's key is elsewhere.
    Administrator,
}

impl Certificate {
    /// Returns the time from which status warns.
    pub fn warned_from(&self) -> Timestamp {
        let months = if self.name.ends_with("ca") { 12 } else { 1 };
        self.before_end(if self.renewed_by == Renewer::Kubelet { 12 } else { 4 }, months)
    }

    /// Returns whether most of the time since the first warning has passed.
    pub fn is_critical(&self, now: Timestamp) -> bool {
        self.not_after.duration_since(now) <= self.not_after.duration_since(self.warned_from()) * 7 / 30
    }

    /// Returns how urgently this master has to renew it.
    pub fn urgency(&self, now: Timestamp) -> Urgency {
        match now {
            _ if !self.is_due(now) => Urgency::None,
            _ if now > self.not_after => Urgency::Expired,
            _ if self.is_critical(now) => Urgency::Critical,
            _ if now >= self.warned_from() => Urgency::Overdue,
            _ => Urgency::Due,
        }
    }

    /// Returns whether the master renews it by itself at `now`.
    pub fn is_due(&self, now: Timestamp) -> bool {
        match self.renewed_by {
            Renewer::Kubeadm => now >= self.before_end(2, 2),
            Renewer::Kubelet => now > self.not_after,
            Renewer::Administrator => false,
        }
    }

    /// Returns the time when one `part` of the lifetime is left, and at most so many `months`.
    fn before_end(&self, part: i32, months: i32) -> Timestamp {
        let margin = (self.not_after.duration_since(self.issued_at) / part).min(RENEW_WITHIN * months);
        self.not_after.checked_sub(margin).unwrap_or(self.not_after)
    }
}
