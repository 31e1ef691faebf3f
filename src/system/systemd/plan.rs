//! The way of a unit from where it was seen to running: the one place that decides it.

use super::{Unit, UnitAction, UnitState, Verb};
use quorate_base::code::Code;
use quorate_base::plan::{Blocked, Hold, Part, Plan};

/// Returns the plan that ends with `unit` running, for the part that needs it.
pub fn running(unit: Unit, state: &UnitState, part: Part, why: &str) -> Plan<UnitAction> {
    let mut plan = Plan::default();
    let mut block = |code, hold, why: String, unblock: String| {
        plan.block(Blocked { code, part, hold, what: format!("{unit} is not started"), why, unblock });
    };
    match state {
        UnitState::Active => {}
        UnitState::Inactive => plan.step(UnitAction { unit, verb: Verb::Start }, why),
        // A failed unit is started again by the reconciler's timer: systemd's own restarts are spent by then.
        UnitState::Failed { result, .. } => {
            plan.step(UnitAction { unit, verb: Verb::ResetAndStart }, format!("{why}; it failed before ({result})"));
        }
        UnitState::Changing => {
            block(
                Code::UnitChanging,
                Hold::Waiting,
                "it is changing state".into(),
                "the running systemd job finishing".into(),
            );
        }
        UnitState::Missing => block(
            Code::UnitMissing,
            Hold::Refused,
            "systemd does not know it".into(),
            "build the image with 'quorate install --root', which places the unit".into(),
        ),
        UnitState::Unknown { why } => plan.block(unknown(unit, part, why)),
    }
    plan
}

/// Returns the plan that ends with `unit` not running.
pub fn stopped(unit: Unit, state: &UnitState, part: Part, why: &str) -> Plan<UnitAction> {
    let mut plan = Plan::default();
    match state {
        UnitState::Active | UnitState::Changing => plan.step(UnitAction { unit, verb: Verb::Stop }, why),
        UnitState::Missing | UnitState::Inactive | UnitState::Failed { .. } => {}
        UnitState::Unknown { why } => plan.block(unknown(unit, part, why)),
    }
    plan
}

fn unknown(unit: Unit, part: Part, why: &str) -> Blocked {
    let what = format!("the state of {unit} is unknown");
    Blocked { part, ..Code::UnitUnknown.waiting(&what, why, "systemd answering on D-Bus") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_state_leads_to_running_or_says_why_not() {
        let table = [
            (UnitState::Active, None, None),
            (UnitState::Inactive, Some(Verb::Start), None),
            (UnitState::Failed { result: "exit-code".into(), status: None }, Some(Verb::ResetAndStart), None),
            (UnitState::Changing, None, Some(Hold::Waiting)),
            (UnitState::Missing, None, Some(Hold::Refused)),
            (UnitState::Unknown { why: "no bus".into() }, None, Some(Hold::Waiting)),
        ];
        for (state, verb, hold) in table {
            let plan = running(Unit::Etcd, &state, Part::Etcd, "spec.etcd");
            assert_eq!(plan.steps.first().map(|step| step.action.verb), verb, "{state:?}");
            assert_eq!(plan.blocked.first().map(|blocked| blocked.hold), hold, "{state:?}");
        }
    }

    #[test]
    fn what_runs_is_stopped_and_what_does_not_is_left() {
        let table = [
            (UnitState::Active, 1),
            (UnitState::Changing, 1),
            (UnitState::Inactive, 0),
            (UnitState::Failed { result: "exit-code".into(), status: None }, 0),
            (UnitState::Missing, 0),
        ];
        for (state, steps) in table {
            let plan = stopped(Unit::Vrrpd, &state, Part::Vrrp, "it leaves");
            assert_eq!((plan.steps.len(), plan.blocked.len()), (steps, 0), "{state:?}");
        }
        let unknown = stopped(Unit::Vrrpd, &UnitState::Unknown { why: "no bus".into() }, Part::Vrrp, "it leaves");
        assert_eq!((unknown.steps.len(), unknown.blocked.len()), (0, 1));
    }
}
