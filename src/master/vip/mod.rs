//! Configures the VRRP daemon from the manifest, and decides whether its unit runs. [`link`] chooses and checks the
//! VIP's network link. The daemon itself is the package `quorate-vrrp`.
//!
//! It may use no other folder.

pub mod derive;
pub mod link;
pub mod plan;

use quorate_base::file::{ObservedFile, RenderedFile};
use quorate_system::systemd::{UnitAction, UnitState};
use quorate_vrrp::state;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The virtual router that the manifest asks of this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Desired {
    /// The daemon's configuration, as rendered from [`quorate_vrrp::config::Config`].
    pub config: RenderedFile,
}

/// The virtual router as it was seen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observed {
    /// The file where the configuration belongs.
    pub config_file: ObservedFile,
    /// The daemon's unit.
    pub unit: UnitState,
    /// The state document of the daemon.
    pub state: state::ObservedState,
}

/// The acts of this verb.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// Write the daemon's configuration.
    WriteConfig(RenderedFile),
    /// Start, reload or stop the daemon.
    Unit(UnitAction),
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::WriteConfig(file) => write!(f, "write {}", file.path.display()),
            Action::Unit(action) => action.fmt(f),
        }
    }
}
