//! The seam between the loop and the world: two verbs in our own vocabulary.

use super::{Action, Desired, Observed};
use quorate_base::code::Code;
use quorate_base::plan::{Blocked, Hold, Step};
use std::error::Error;
use std::io;
use tokio::time::Instant;

/// The ways in which a step can end other than well.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// It did all it could; the rest is up to something named. Not a failure: the next look decides again.
    #[error("{why}")]
    Held {
        /// The kind of hold: a wait that ends by itself, or a refusal.
        hold: Hold,
        /// The thing that is missing.
        why: String,
    },
    /// It failed.
    #[error("{attempt}")]
    Failed {
        /// The call that failed.
        attempt: String,
        /// The side on which the reason lies.
        fault: Fault,
        /// The reason why it failed.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
}

/// The side on which the reason of a failure lies. An image on trial is judged by it, so what another master can bring
/// about, by its words or by its state, is never [`Fault::Here`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// In this host: its image, its kernel, its disk.
    Here,
    /// With others, with what they brought, or in something that another image would not cure; or it is unknown.
    Elsewhere,
}

impl Fault {
    /// Returns the fault of an error that was met on this host alone. A full disk is no image's: others fill etcd's
    /// database.
    pub fn here(error: &(dyn Error + 'static)) -> Fault {
        let mut cause = Some(error);
        while let Some(error) = cause {
            let kind = error.downcast_ref::<io::Error>().map(io::Error::kind);
            if matches!(kind, Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)) {
                return Fault::Elsewhere;
            }
            cause = error.source();
        }
        Fault::Here
    }
}

impl StepError {
    /// Returns what `attempt` failed with, on this host alone.
    pub fn here(attempt: String, error: impl Error + Send + Sync + 'static) -> Self {
        StepError::Failed { attempt, fault: Fault::here(&error), source: error.into() }
    }

    /// Returns the held step in the words of a plan.
    pub fn blocked(step: &Step<Action>, hold: Hold, why: &str) -> Blocked {
        let until = match hold {
            Hold::Waiting => "the next run tries again",
            Hold::Refused => "fix that cause; the next run tries again",
        };
        Blocked { part: step.action.part(), ..Code::StepHeld.blocked(hold, &step.action.to_string(), why, until) }
    }
}

/// A host that can be looked at and acted upon. The real one is [`super::machine::LinuxHost`]; tests have a simulated
/// one.
#[expect(async_fn_in_trait, reason = "used by generic functions of this crate only, on one thread")]
pub trait Host {
    /// Looks at everything a plan needs. What cannot be seen is `Unknown` in the answer, never missing.
    async fn observe(&mut self, desired: &Desired) -> Observed;

    /// Carries out one action. A run that dies in the middle of it must be finished by the next one.
    ///
    /// # Errors
    /// Whatever stood in the way, with the object it happened to.
    async fn execute(
        &mut self,
        desired: &Desired,
        action: &Action,
        deadline: Instant,
        progress: &mut dyn FnMut(&str),
    ) -> Result<(), StepError>;

    /// Returns whether a manifest was dropped since the run began, or the run was asked to stop.
    fn new_input(&mut self) -> bool;
}
