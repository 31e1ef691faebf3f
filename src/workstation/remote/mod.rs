//! Reaches the masters over the user's own `ssh`, and decides what the operator's commands do.
//!
//! [`cluster`] observes, and [`plan`] has the decisions. Each command that a host runs is a method of [`ssh::Connection`].
//!
//! It may use no other folder.

pub mod access;
pub mod backups;
pub mod cluster;
pub mod disk;
pub mod facts;
mod failure;
pub mod packages;
pub mod plan;
pub mod poll;
pub mod progress;
pub mod recovery;
pub mod requests;
mod shutdown;
pub mod ssh;
pub mod standstill;
pub mod status;
pub mod workers;

pub use shutdown::HURRIED_LOGIN;

use quorate_base::ident::NodeName;

/// The reason why a request has no answer.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The command did not run to its end.
    #[error(transparent)]
    Unreachable(#[from] ssh::Unreachable),
    /// The command failed.
    #[error("{master}: {cause}")]
    Failed {
        /// The master's name and address.
        master: String,
        /// The command's exit code.
        code: i32,
        /// Its error message.
        cause: String,
    },
    /// The master's release lacks the command.
    #[error("quorate on {0} is too old for this command; upgrade it")]
    TooOld(NodeName),
    /// The answer has an unknown form.
    #[error("cannot read the answer of {0} ({1}); use its version of quorate here")]
    Unreadable(NodeName, String),
}

impl Error {
    /// Returns why the command did not run to its end; none if it did.
    pub fn unreachable(&self) -> Option<ssh::Kind> {
        if let Self::Unreachable(error) = self { Some(error.kind) } else { None }
    }
}

/// A result with this module's error.
pub type Result<T = ()> = std::result::Result<T, Error>;
