//! The exit codes of a run of reconcile.

use crate::intake::{Class, Refused};
use crate::status::Phase;
use quorate_base::exit::Exit;

pub fn exit_of_phase(phase: Phase) -> Exit {
    match phase {
        Phase::Converged => Exit::Fine,
        Phase::Refused => Exit::Refused,
        Phase::Failed => Exit::Failed,
        Phase::Waiting | Phase::NoManifest | Phase::Converging => Exit::Waiting,
    }
}

pub fn classes<'a>(refused: impl IntoIterator<Item = &'a Refused>) -> impl Iterator<Item = Class> {
    refused.into_iter().map(|refused| refused.class)
}

/// Returns how refused drops end the process, if at all: by the reason that has to be repaired first.
pub fn exit_of_refused(classes: impl Iterator<Item = Class>) -> Option<Exit> {
    match classes.min()? {
        Class::NotTrusted => Some(Exit::NotTrusted),
        Class::Invalid => Some(Exit::Invalid),
        Class::Unsafe => Some(Exit::Refused),
        Class::Stale | Class::Awaited => None,
    }
}
