//! The API server of this host in the status document.

use super::Status;
use quorate_model::pki::serving::Seen;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The API server of this host, as its clients see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiServerStatus {
    /// The port at which it should listen.
    pub port: u16,
    /// True when quorate makes its certificate.
    pub signed_here: bool,
    /// The sight at that port.
    pub shown: Seen,
    /// The addresses of the VIP that API servers of this cluster give as their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub advertised: Vec<IpAddr>,
}

impl Status {
    /// Returns whether the newest proven backup has Kubernetes' keys.
    pub fn has_kubernetes_backup(&self) -> bool {
        self.backup.as_ref().and_then(|state| state.newest.as_ref()).is_some_and(|newest| newest.kubernetes_keys)
    }

    /// Returns when the certificate ends that the API server of this host shows; none where none was seen.
    pub fn api_ends(&self) -> Option<jiff::Timestamp> {
        match self.api.as_ref()?.shown {
            Seen::Certificate { not_after, .. } => Some(not_after),
            Seen::NoTls { .. } | Seen::Unknown { .. } => None,
        }
    }
}
