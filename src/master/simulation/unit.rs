//! The unit of etcd, as systemd runs it.

use super::State;
use super::laws::Law;
use super::seat::{Seat, failed, held};
use crate::reconcile::host::StepError;
use quorate_base::plan::Hold;
use quorate_etcd::marker::{Marker, MarkerState};
use quorate_etcd::plan::replaced::PANICKED;
use quorate_system::systemd::{Unit, UnitAction, UnitState, Verb};
use quorate_testkit::etcd::{End, Id, Start};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// A start that is not ready by then is seen as changing by the next look (`master/reconcile/machine`).
const JOB_DEADLINE: Duration = Duration::from_secs(10);

impl Seat {
    pub(super) async fn unit(&self, action: UnitAction) -> Result<(), StepError> {
        let (world, me) = (&self.world, self.me);
        match action.verb {
            Verb::Start | Verb::ResetAndStart | Verb::Reload => {
                world.change(|state| start(state, me)).map_err(|why| failed("start etcd", why))?;
                let until = Instant::now() + JOB_DEADLINE;
                while world.with(|state| unit(state, me)) == UnitState::Changing {
                    if Instant::now() >= until {
                        return Err(held(Hold::Waiting, "the start of etcd goes on"));
                    }
                    world.pause(me, 500, 600).await;
                }
                if let UnitState::Failed { result, .. } = world.with(|state| unit(state, me)) {
                    return Err(failed("start etcd", result));
                }
            }
            Verb::Stop if action.unit == Unit::Vrrpd => self.end_vrrp(),
            Verb::Stop => {
                world.change(|state| {
                    if state.claimed().of(&super::manifests::name(me)).is_some() && state.votes(me) {
                        state.cuts_api_off(me);
                    }
                    state.leaves(me, "stops its member");
                    hand_on(state, me);
                    state.etcd.kill(me);
                });
            }
        }
        Ok(())
    }
}

/// Returns the state of the unit of etcd, as systemd has it.
pub(super) fn unit(state: &State, me: usize) -> UnitState {
    match (state.etcd.runs(me), state.etcd.serves(me), state.etcd.hosts[me].ended, &state.machines[me].failed) {
        (true, true, ..) => UnitState::Active,
        (true, false, ..) => UnitState::Changing,
        (.., Some(result)) => UnitState::Failed { result: result.clone(), status: None },
        (.., Some(End::Panicked), None) => UnitState::Failed { result: "exit-code".into(), status: Some(PANICKED) },
        // A unit that notifies and ends before it did has failed, whatever its code.
        (.., Some(End::Removed { served: false }), None) => {
            UnitState::Failed { result: "protocol".into(), status: None }
        }
        (.., Some(End::Removed { served: true }) | None, None) => UnitState::Inactive,
    }
}

/// Hands leadership on, where this master has it, to any voter that serves. Returns whether it did.
pub(super) fn hand_on(state: &mut State, me: usize) -> bool {
    if state.etcd.leader(me) != Some(me) {
        return false;
    }
    let others: Vec<Id> = (0..state.machines.len())
        .filter(|other| *other != me && state.votes(*other))
        .filter_map(|other| member(state, other))
        .collect();
    others.into_iter().any(|to| state.etcd.move_leader(me, to).is_ok())
}

/// Has systemd start etcd with whatever is rendered.
pub(super) fn start(state: &mut State, me: usize) -> Result<(), String> {
    let Some(environment) = &state.machines[me].environment else { return Err("no environment was rendered".into()) };
    let variables: BTreeMap<&str, &str> = environment.lines().filter_map(|line| line.split_once('=')).collect();
    let members = || {
        let pairs = variables.get("ETCD_INITIAL_CLUSTER")?.split(',').filter_map(|pair| pair.split_once('='));
        Some(pairs.map(|(name, url)| (name.to_owned(), url.to_owned())).collect())
    };
    let start = match (variables.get("ETCD_INITIAL_CLUSTER_STATE"), members()) {
        (Some(&"new"), Some(members)) => {
            Start::New { token: variables.get("ETCD_INITIAL_CLUSTER_TOKEN").map_or("", |it| it).to_owned(), members }
        }
        (_, Some(members)) => Start::Join { members },
        (_, None) => Start::Existing,
    };
    let had_data = state.etcd.hosts[me].disk.is_some();
    let is_marked =
        matches!(state.machines[me].kept.held, MarkerState::Marker(Marker::Executed { .. } | Marker::Joining { .. }));
    let started = if state.machines[me].work.disk_full { Err("no space".into()) } else { state.etcd.start(me, &start) };
    if !had_data && !is_marked && started.is_ok() {
        state.laws.break_it(Law::MarkedFirst, format!("machine {me} holds {:?}", state.machines[me].kept.held));
    }
    state.machines[me].kept.touched += i64::from(!had_data && started.is_ok());
    state.machines[me].failed = started.as_ref().err().map(|_| "exit-code".to_owned());
    started
}

/// Returns the member id of the member on `machine`.
pub(super) fn member(state: &State, machine: usize) -> Option<Id> {
    Some(state.etcd.hosts[machine].disk.as_ref()?.member)
}
