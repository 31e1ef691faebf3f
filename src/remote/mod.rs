//! Managing masters from the workstation, over the user's own `ssh`.

mod failure;
pub mod progress;
pub mod ssh;

use crate::ident::NodeName;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The input of `quorate receive`. Both sides ignore fields that they do not know.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Delivery {
    /// The master that the receiving host has to be under this manifest; none for one that the manifest removes.
    pub master: Option<NodeName>,
    /// The manifest.
    pub manifest: String,
    /// Its signatures.
    pub signature: String,
    /// The master's node bundle.
    pub bundle: Option<String>,
}

/// The output of `quorate receive`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Receipt {
    /// The time before the files were dropped, by the master's clock.
    pub at: Timestamp,
}
