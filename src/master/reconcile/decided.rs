//! A decision about this host's etcd member, together with everything that it was made from: so it can be made again,
//! at a desk and by another version.
//!
//! A plan reads no clock and no file, so the same facts lead to the same steps. Where they do not, the version that
//! reads them decides otherwise, or the decision rested on something that no observation holds. Secrets stay on their
//! host ([`etcd::Observed::without_secrets`]).

use super::plan::VipRole;
use super::{Action, Desired, Observed, plan};
use jiff::Timestamp;
use quorate_base::plan::{Blocked, Part, Plan, Step};
use quorate_etcd as etcd;
use quorate_model::pki;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use std::fmt;

/// A decision, and the facts behind it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Decided {
    /// The time at which it was made.
    pub at: Timestamp,
    desired: etcd::Desired,
    seen: etcd::Observed,
    #[serde(flatten)]
    role: VipRole,
    plan: Plan<Json>,
}

/// A replayed decision that differs from the recorded one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplayMismatch {
    /// The time of the one that was written down.
    pub at: Timestamp,
    /// The decision at that time.
    pub then: Plan<Json>,
    /// The decision of this version, from the same facts.
    pub now: Plan<Json>,
}

impl Decided {
    /// Returns the part of `plan` that concerns the member; none while it has no key to run with, so that nothing was
    /// decided about it.
    pub fn of(at: Timestamp, desired: &Desired, observed: &Observed, plan: &Plan<Action>) -> Option<Self> {
        // A replay would not know that steps were withheld.
        if desired.manifest().stands_in_for.is_some()
            || plan::is_stopped_for_maintenance(observed)
            || observed.stranger.is_some()
            || super::beside::is_migrating(desired, observed)
        {
            return None;
        }
        let leaves = desired.is_leaving();
        if !leaves && !pki::plan::usable(&desired.pki(), &observed.pki) {
            return None;
        }
        let steps = super::api_server::without(plan).filter_map(|step| match &step.action {
            Action::Etcd(action) => Some(Step { action: action.clone(), why: step.why.clone() }),
            Action::Pki(_) | Action::Vrrp(_) | Action::ApiServer(_) => None,
        });
        let blocked = plan.blocked.iter().filter(|blocked| blocked.part == Part::Etcd).cloned();
        let plan = Plan { steps: steps.collect(), blocked: blocked.collect() };
        let role = if leaves { VipRole::default() } else { VipRole::of(observed) };
        Some(Self::new(at, &desired.etcd(), &observed.etcd, role, plan))
    }

    /// Returns the decision for `plan`, made from these facts.
    pub fn new(
        at: Timestamp,
        desired: &etcd::Desired,
        seen: &etcd::Observed,
        role: VipRole,
        plan: Plan<etcd::Action>,
    ) -> Self {
        Self { at, desired: desired.clone(), seen: seen.without_secrets(), role, plan: noted(plan) }
    }

    /// Returns the steps and waits, as `quorate plan --json` has them.
    pub fn plan(&self) -> &Plan<Json> {
        &self.plan
    }

    /// Decides again.
    ///
    /// # Errors
    /// It comes out otherwise.
    pub fn again(&self) -> Result<(), Box<ReplayMismatch>> {
        let now = noted(plan::member(&self.desired, &self.seen, self.role));
        // Texts change between versions.
        let same = |(then, now): (&Blocked, &Blocked)| (then.hold, then.code) == (now.hold, now.code);
        let actions = |plan: &Plan<Json>| plan.steps.iter().map(|step| step.action.to_string()).collect::<Vec<_>>();
        if actions(&self.plan) == actions(&now)
            && self.plan.blocked.len() == now.blocked.len()
            && self.plan.blocked.iter().zip(&now.blocked).all(same)
        {
            return Ok(());
        }
        Err(Box::new(ReplayMismatch { at: self.at, then: self.plan.clone(), now }))
    }
}

/// Returns a plan as it is written down. The content of files is not in it: what a plan compares are their digests.
fn noted(plan: Plan<etcd::Action>) -> Plan<Json> {
    plan.map(|action| serde_json::to_value(&action).unwrap_or_else(|_| action.to_string().into()))
}

impl fmt::Display for ReplayMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { at, then, now } = self;
        write!(f, "{at:.0}: the host {}; this version {}", words(then), words(now))
    }
}

/// Returns the content of a plan in one line.
fn words(plan: &Plan<Json>) -> String {
    let steps = plan.steps.iter().map(|step| format!("does {} ({})", step.action, step.why));
    let blocked = plan.blocked.iter().map(|blocked| format!("leaves '{}' undone ({})", blocked.what, blocked.why));
    let all: Vec<String> = steps.chain(blocked).collect();
    if all.is_empty() { "finds nothing to do".to_owned() } else { all.join(", ") }
}

#[cfg(test)]
mod tests;
