//! Decides what the timer does about the `kubernetes` Service, and which requests need the master to themselves.

use quorate_model::kubernetes::service::Plan;
use quorate_model::kubernetes::{Error, Step};

/// The timer's next step for the `kubernetes` Service.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ServiceStep {
    /// Restart the API server with its endpoint reconciler switched.
    Restart,
    /// Show this reason in status, and try again later.
    Wait(String),
    /// Clear the pending work from status.
    Done,
    /// Log this error, and leave status as it is.
    Unknown(String),
}

/// Decides from the `plan` for the Service. `wants_vip` says whether the manifest moves pods to the VIP.
pub(super) fn service_step(plan: Result<Plan, Error>, is_member: bool, wants_vip: bool) -> ServiceStep {
    match plan {
        Ok(Plan { restarts: true, .. }) if is_member => ServiceStep::Restart,
        Ok(Plan { unheld: Some(vip), .. }) => ServiceStep::Wait(format!(
            "the API does not answer at {vip}, so pods are not moved there; see 'quorate plan'"
        )),
        Ok(_) => ServiceStep::Done,
        Err(error) if wants_vip => ServiceStep::Wait(error.to_string()),
        // Nothing is known to be pending, and status has its own findings for a server that is down.
        Err(error) => ServiceStep::Unknown(error.to_string()),
    }
}

/// Returns whether `step` may run beside another step or a renewal. Work on workers must hold up neither.
pub(super) fn may_run_beside(step: &Step) -> bool {
    matches!(step, Step::Survey | Step::Nodes | Step::Verify | Step::Validate | Step::Ready)
        || matches!(step, Step::Workers(_) | Step::Drain(_))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_joined_master_restarts_and_an_error_is_pending_only_for_the_vip() {
        let plan = |restarts, unheld: Option<&str>| {
            Ok(Plan { change: None, restarts, unheld: unheld.map(|vip| vip.parse().unwrap()) })
        };
        let down = || Err(Error::Failed("down".into()));
        for (plan, is_member, wants_vip, expected) in [
            (plan(true, None), true, true, "Restart"),
            (plan(true, Some("10.0.0.1:6443")), true, true, "Restart"),
            (plan(true, None), false, true, "Done"),
            (plan(false, Some("10.0.0.1:6443")), true, true, "Wait"),
            (plan(false, None), true, false, "Done"),
            (down(), true, true, "Wait"),
            (down(), true, false, "Unknown"),
        ] {
            let found = format!("{:?}", service_step(plan, is_member, wants_vip));
            assert!(found.starts_with(expected), "{found} instead of {expected}");
        }
    }
}
