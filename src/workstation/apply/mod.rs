//! `apply`: observes the folder and the masters, and takes the steps that [`crate::remote::plan`] decides.
//!
//! It may use the folders `backups`, `ca`, `files`, `kubernetes`, `remote`, `sign` and `workers`.

mod conclude;
mod consent;
pub mod delivery;
pub mod dry_run;
mod fence;
pub mod hosts;
pub mod prepare;
pub mod recovery;
pub mod revoke;
pub mod signers;
pub mod steps;
pub mod trust;
mod upgrade;
mod workers;

use crate::apply::trust::TrustFile;
use crate::remote::ssh::Login;
use quorate_base::ident::NodeName;
use std::path::PathBuf;
use std::time::Duration;

/// One change to a cluster.
#[derive(Debug, Clone, Default)]
pub struct Change {
    pub file: PathBuf,
    pub pki: PathBuf,
    pub login: Login,
    pub skip: Vec<NodeName>,
    pub wait: Duration,
    pub days: Option<u16>,
    pub trust: Option<TrustFile>,
    pub base: Option<PathBuf>,
    pub backup: Option<PathBuf>,
    pub keys: Option<signers::KeyEdit>,
    /// True if the run leaves no backup in the site's folder.
    pub skips_backup: bool,
    pub packages: Option<crate::install::Packages>,
    pub workers: crate::workers::Options,
    pub accepts: Accepts,
}

/// The keys that a run has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// None: it delivers a signed file.
    Deliver,
    /// The signing key, and the CA's key if the folder has it.
    Sign,
    /// None, but it plans as if it had both.
    Unsigned,
}

/// The things that the operator has accepted beforehand.
#[derive(Debug, Clone, Default)]
pub struct Accepts {
    pub risks: bool,
    pub overwriting: bool,
    pub ca_outage: bool,
    /// True if restored hosts keep their own signers.
    pub forgetting_signers: bool,
    pub intent: crate::remote::plan::recovery::discard::Intent,
}

impl Change {
    /// Returns a change whose risks the operator has accepted by another command.
    pub fn confirmed(file: PathBuf, login: Login, skip: Vec<NodeName>, wait: Duration) -> Self {
        let accepts = Accepts { risks: true, ..Accepts::default() };
        Self { file, pki: "pki".into(), login, skip, wait, accepts, ..Self::default() }
    }
}
