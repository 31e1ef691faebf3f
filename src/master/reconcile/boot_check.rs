//! The end of a run at boot, by which systemd blesses the image or leaves it for the one before.
//!
//! Only what lies in this host speaks against its image. A drop, a stick or a bundle that is refused says nothing about
//! it, and neither does what another master answers, is, or put into etcd: whoever can bring about one of these could
//! otherwise take an update back. All of it is shown, and the next run of the timer ends by it.
//! The exception is an etcd [`member`] that does not start.

pub mod member;

use crate::intake::Refused;
use crate::intake::source::Origin;
use crate::reconcile::exit::{classes, exit_of_phase, exit_of_refused};
use crate::reconcile::host::Fault;
use crate::reconcile::run::{Finished, RunError};
use crate::status::Phase;
use quorate_base::code::Code;
use quorate_base::exit::Exit;
use quorate_base::plan::{Blocked, Hold, Part};

/// The account of a finished run, as far as it tells about the image.
#[derive(Debug, Clone, Copy)]
pub struct Facts<'a> {
    phase: Phase,
    blocked: &'a [Blocked],
    faults: &'a [Fault],
    knows_its_units: bool,
    refused: &'a [Refused],
}

impl<'a> Facts<'a> {
    /// Returns what that run says.
    pub fn of(finished: &'a Finished) -> Self {
        let Finished { status, faults, knows_its_units, refused, tried: _ } = finished;
        Self { phase: status.phase, blocked: &status.blocked, faults, knows_its_units: *knows_its_units, refused }
    }
}

/// Returns how the process ends.
pub fn exit(facts: &Facts<'_>) -> Exit {
    // What this host accepted, or the image itself carries, and this image refuses.
    let own = |one: &&Refused| matches!(one.origin, Origin::Accepted(_) | Origin::Image(_));
    if let Some(exit) = exit_of_refused(classes(facts.refused.iter().filter(own))) {
        return exit;
    }
    if facts.blocked.iter().any(|blocked| blocked.code == Code::EtcdCannotOpenData) {
        return Exit::Refused;
    }
    let against_it = match facts.phase {
        Phase::Failed => facts.faults.contains(&Fault::Here),
        Phase::Refused => !facts.knows_its_units || facts.blocked.iter().any(is_of_this_host),
        Phase::Converged | Phase::Converging | Phase::Waiting | Phase::NoManifest => true,
    };
    if against_it { exit_of_phase(facts.phase) } else { Exit::Waiting }
}

/// Keys and certificates come from others, and what etcd is refused for mostly lies with its other members; the
/// manifest was accepted by the image before, links are the kernel's, and the virtual router has no other master behind
/// it.
fn is_of_this_host(blocked: &Blocked) -> bool {
    match blocked.part {
        Part::Manifest | Part::Network | Part::Vrrp => blocked.hold == Hold::Refused,
        Part::Pki | Part::Etcd | Part::Image => false,
    }
}

/// Returns the exit of a process that did not come to a run that it could account for.
pub fn exit_without_a_run(error: &RunError) -> Exit {
    match Fault::here(error) {
        Fault::Here => Exit::Failed,
        Fault::Elsewhere => Exit::Waiting,
    }
}

#[cfg(test)]
mod tests;
