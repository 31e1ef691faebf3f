//! A member that runs with other settings than the manifest names is started again: one master at a time, with all of
//! them healthy before and between. Pure.

use super::may_begin;
use crate::capacity::quota_bytes;
use crate::change::{Facts, successor};
use crate::cluster::claim::{Claim, Work};
use crate::cluster::fit::own;
use crate::cluster::{Condition, MemberList};
use crate::service::settings::record;
use crate::{CareStep, Desired, Observed};
use quorate_base::code::Code;
use quorate_base::plan::Plan;
use quorate_model::manifest::EtcdPhase;
use quorate_model::manifest::scalar::Size;
use quorate_system::systemd::{Unit, UnitAction, Verb};
use std::time::Duration;

/// Returns whether the running member was started with other settings than the manifest names, or it is not known with
/// which.
pub fn is_due(desired: &Desired, seen: &Observed) -> bool {
    let record = record(&desired.settings, &seen.places, seen.material.as_ref().ok());
    !desired.is_leaving() && !seen.files.get(&record.path).is_some_and(|observed| observed.is(&record))
}

/// Returns what is next for a member that runs and votes. Nothing when its settings are right and it holds no claim.
pub fn plan(desired: &Desired, seen: &Observed, view: &MemberList) -> Plan<crate::Action> {
    let mut plan = Plan::default();
    let claim = Claim { holder: desired.me.clone(), work: Work::Restart };
    let mine = view.claimed.of(&desired.me) == Some(&claim);
    let facts = Facts { desired, view, conditions: &seen.conditions, applied: &seen.watched.applied };
    if !is_due(desired, seen) {
        if mine {
            let own = own(desired, view).and_then(|listed| seen.conditions.get(&listed.id));
            match own {
                Some(Condition::Healthy) => plan.step(
                    crate::Action::Care(CareStep::Give { claim }),
                    "its member runs with the settings of the manifest and is healthy",
                ),
                _ => {
                    plan.block(Code::RestartPending.waiting(WHAT, "its member is not healthy yet", "it being healthy"))
                }
            }
        }
        return plan;
    }
    let quota = quota_bytes(desired.settings.quota, seen.disk_bytes);
    if seen.database_bytes.is_some_and(|database| database > quota) {
        let database = Size(seen.database_bytes.unwrap_or_default() >> 20 << 20);
        let why =
            format!("the database has {database}, more than the quota of {}: etcd would refuse writes", Size(quota));
        plan.block(Code::QuotaTooSmall.refused(
            WHAT,
            why,
            "a larger 'spec.etcd.quota', or a larger disk where that is the bound",
        ));
        return plan;
    }
    if let Some(blocked) = super::spares_api(WHAT, seen, mine) {
        plan.block(blocked);
        return plan;
    }
    if let Err((why, until)) = may_begin(facts) {
        plan.block(Code::RestartPending.waiting(WHAT, why, until));
        return plan;
    }
    plan.step(crate::Action::Care(CareStep::Take { claim }), "members restart one at a time");
    // That hands leadership on. The others have to follow a member that stays: two that do not reach each other both
    // follow this one, and without it have no quorum. So the next look judges them.
    if own(desired, view).is_some_and(|own| own.id == view.leader && successor(facts, own).is_some()) {
        return plan;
    }
    stop(&mut plan);
    start(&mut plan, desired, seen);
    plan
}

fn unit(verb: Verb) -> crate::Action {
    crate::Action::Unit(UnitAction { unit: Unit::Etcd, verb })
}

pub(super) fn stop(plan: &mut Plan<crate::Action>) {
    plan.step(unit(Verb::Stop), WHY);
}

pub(super) fn start(plan: &mut Plan<crate::Action>, desired: &Desired, seen: &Observed) {
    plan.step(
        crate::Action::Render { file: record(&desired.settings, &seen.places, seen.material.as_ref().ok()) },
        "it records the settings that the member runs with",
    );
    plan.step(unit(Verb::Start), WHY);
}

/// Returns whether the API server has to reconnect after its member's stop. In a recovery, one that `owes_restart` gets
/// new connections by that restart.
pub fn needs_reconnection(desired: &Desired, owes_restart: bool) -> bool {
    !(owes_restart && matches!(desired.phase, EtcdPhase::Recovery(_)))
}

/// Returns how long an API server may take to reach its member again after an `outage`. It has one gRPC connection for
/// each resource, each with its own back-off: 1 s, times 1.6 at each failure, give or take a fifth. Its probes pass as
/// soon as their own connection is back, so they cannot tell when this master may have the VIP again.
pub fn reconnected_after(outage: Duration) -> Duration {
    (outage.mul_f32(0.9) + Duration::from_millis(1500)).min(Duration::from_secs(30))
}

const WHAT: &str = "etcd does not run with the settings of the manifest";
const WHY: &str = "its member runs with other settings, or other CAs, than the manifest names";
