//! Kubernetes' versions and its version skew policy.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A kubelet may be this many minor versions older than an API server.
const KUBELET_LAG: u16 = 3;
/// The newest minor version that the whole-cluster lab runs (tests/kube/cluster/version).
const NEWEST_TESTED: u16 = 37;

/// A release of Kubernetes 1, without a vendor's suffix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version {
    /// 34 in v1.34.3.
    pub minor: u16,
    /// 3 in v1.34.3.
    pub patch: u16,
}

impl Version {
    /// Finds the version at the end of an image's name or a program's output.
    pub fn within(text: &str) -> Option<Self> {
        text.trim().split('@').next()?.rsplit([':', ' ']).next()?.split(['-', '+', '_']).next()?.parse().ok()
    }

    /// Returns a warning if this minor version is newer than all that were tested.
    pub fn untested(self) -> Option<String> {
        (self.minor > NEWEST_TESTED).then(|| {
            format!(
                "warning: Kubernetes {self} is newer than v1.{NEWEST_TESTED}, the newest that this quorate was tested with; \
                 going on"
            )
        })
    }

    /// Returns whether an API server of this version supports `kubelet`.
    pub fn supports(self, kubelet: Self) -> bool {
        self.minor.checked_sub(kubelet.minor).is_some_and(|lag| lag <= KUBELET_LAG)
    }
}

impl FromStr for Version {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let read = || {
            let (minor, patch) = text.strip_prefix('v').unwrap_or(text).strip_prefix("1.")?.split_once('.')?;
            Some(Self { minor: minor.parse().ok()?, patch: patch.parse().ok()? })
        };
        read().ok_or_else(|| "write a Kubernetes release with three numbers, such as v1.34.3".into())
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v1.{}.{}", self.minor, self.patch)
    }
}
