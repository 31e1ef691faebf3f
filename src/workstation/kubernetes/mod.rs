//! Sends the steps of kubeadm's life cycle to the masters, one master at a time. The model plans them.
//!
//! It may use the folders `files` and `remote`.

pub mod config;
pub mod configure;
pub mod endpoint;
pub mod follow;
pub mod kubeconfigs;
pub mod masters;
pub mod renew;
pub mod retire;
pub mod up;
pub mod upgrade;

use quorate_base::exit::Exit;
use quorate_model::kubernetes::Error;

pub fn with_exit_code(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(Error::Refused(_)) => error.context(Exit::Refused),
        Some(Error::Failed(_)) => error.context(Exit::Failed),
        Some(Error::Waiting(_)) => error.context(Exit::Waiting),
        None => error,
    }
}
