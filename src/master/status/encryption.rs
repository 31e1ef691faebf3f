//! The encryption of a master's disk in the status document.

use serde::{Deserialize, Serialize};

/// The state of the file system with the master's keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Encryption {
    /// True if it lies on dm-crypt.
    pub encrypted: bool,
    /// True once a workstation has its recovery key; none unless BareOS manages the volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery_key: Option<bool>,
    /// True if the TPM opens it; none unless BareOS manages the volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tpm: Option<bool>,
    /// If it is encrypted, the data directories of etcd that are not known to be.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outside: Vec<String>,
}
