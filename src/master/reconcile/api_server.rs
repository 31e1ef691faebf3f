//! Adds the API server to a plan: it leaves pods before its member stops, and returns when no work keeps it away.

use super::{Action, Desired, Observed};
use crate::vip;
use quorate_base::plan::{Plan, Step};
use quorate_etcd as etcd;
use quorate_etcd::CareStep;
use quorate_model::kubernetes::presence::Presence;
use quorate_system::systemd::{Unit, UnitAction, UnitState, Verb};
use serde::Serialize;
use std::fmt;

/// A step on the API server's static pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ApiStep {
    /// Stop it, if another master has a ready one.
    Withdraw,
    /// Start it again.
    Restore,
}

impl fmt::Display for ApiStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Withdraw => "stop the API server",
            Self::Restore => "start the API server",
        })
    }
}

/// Returns whether the member answers no client during this step.
pub(super) fn interrupts(action: &etcd::Action) -> bool {
    matches!(
        action,
        etcd::Action::Care(CareStep::Defragment)
            | etcd::Action::Unit(UnitAction { unit: Unit::Etcd, verb: Verb::Stop })
    )
}

/// Returns `plan` with the steps on the API server.
pub(super) fn add(mut plan: Plan<Action>, desired: &Desired, observed: &Observed) -> Plan<Action> {
    let find = |is: fn(&Action) -> bool| plan.steps.iter().position(|step| is(&step.action));
    let claim = find(|action| matches!(action, Action::Etcd(etcd::Action::Care(CareStep::Take { .. }))));
    let work = find(|action| matches!(action, Action::Etcd(action) if interrupts(action)));
    let step = |action, why: &str| Step { action: Action::ApiServer(action), why: why.into() };
    let withdraw = step(ApiStep::Withdraw, "pods have to leave it while its etcd member still serves");
    let is_kept_away = observed.maintenance.as_ref().is_some_and(|note| !note.owner().is_kubernetes());
    match (observed.api_server, claim.zip(work)) {
        (Presence::Listed, _) if desired.is_leaving() => {
            // Only together with the VIP: a server that has no relief stays, and the plan has to settle.
            if let Some(at) = find(|action| matches!(action, Action::Vrrp(vip::Action::Unit(_)))) {
                plan.steps.insert(at + 1, withdraw);
            }
        }
        (Presence::Listed, Some((claim, work))) => {
            // The stop takes seconds, so the claim is judged once more.
            let again = plan.steps[claim].clone();
            plan.steps.splice(work..work, [withdraw, again]);
        }
        (Presence::Stopped, None)
            if !is_kept_away && !desired.is_leaving() && observed.etcd.unit == UnitState::Active =>
        {
            // Before the claim is released, so that the next master finds this server back.
            let at = find(|action| matches!(action, Action::Etcd(_))).unwrap_or(plan.steps.len());
            plan.steps.insert(at, step(ApiStep::Restore, "the work that stopped it has ended"));
        }
        _ => {}
    }
    plan
}

/// Returns the steps of `plan` that the member's own plan has.
pub(super) fn without(plan: &Plan<Action>) -> impl Iterator<Item = &Step<Action>> {
    let withdraws = |step: &Step<Action>| step.action == Action::ApiServer(ApiStep::Withdraw);
    let repeats =
        move |at: usize| at > 0 && withdraws(&plan.steps[at - 1]) && plan.steps[..at].contains(&plan.steps[at]);
    plan.steps.iter().enumerate().filter(move |(at, _)| !repeats(*at)).map(|(_, step)| step)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reconcile::host::Host as _;
    use crate::reconcile::sim;
    use quorate_etcd::cluster::claim::{Claim, Work};
    use quorate_model::reboot_lock::{Maintenance, Operation};

    #[tokio::test]
    async fn the_server_stops_between_two_judgements_of_the_claim_and_starts_before_its_release() {
        let desired = sim::desired(&[]);
        let seen = sim::SimHost::new().observe(&desired).await;
        let claim = Claim { holder: "m1".parse().unwrap(), work: Work::Defragment };
        let care = |step| Action::Etcd(etcd::Action::Care(step));
        let (take, give) = (&care(CareStep::Take { claim: claim.clone() }), &care(CareStep::Give { claim }));
        let defragment = &care(CareStep::Defragment);
        let [withdraw, restore] = &[ApiStep::Withdraw, ApiStep::Restore].map(Action::ApiServer);
        let (runs, listed, stopped) = (UnitState::Active, Presence::Listed, Presence::Stopped);
        for (api_server, unit, owner, steps, expected) in [
            (listed, &runs, None, vec![take, defragment], vec![take, withdraw, take, defragment]),
            (Presence::Unlisted, &runs, None, vec![take, defragment], vec![take, defragment]),
            (listed, &runs, None, vec![take], vec![take]),
            (stopped, &runs, None, vec![take, defragment], vec![take, defragment]),
            (stopped, &runs, None, vec![give], vec![restore, give]),
            (stopped, &runs, Some(Operation::KubernetesRenewal), vec![], vec![restore]),
            (stopped, &runs, Some(Operation::Maintenance), vec![], vec![]),
            (stopped, &UnitState::Changing, None, vec![], vec![]),
        ] {
            let maintenance = owner.map(|owner| Maintenance { since: None, owner: Some(owner), reason: String::new() });
            let mut observed = Observed { api_server, maintenance, ..seen.clone() };
            observed.etcd.unit = unit.clone();
            let mut plan = Plan::default();
            steps.iter().for_each(|action| plan.step((*action).clone(), ""));
            let plan = add(plan, &desired, &observed);
            assert_eq!(plan.steps.iter().map(|step| &step.action).collect::<Vec<_>>(), expected, "{steps:?}");
            let of_member = without(&plan).map(|step| &step.action).filter(|it| matches!(it, Action::Etcd(_)));
            assert_eq!(of_member.collect::<Vec<_>>(), steps);
        }
    }
}
