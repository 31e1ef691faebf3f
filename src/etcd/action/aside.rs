//! Putting the data of a membership that is over aside.

use crate::marker::Marker;
use crate::{Action, Observed};
use quorate_base::plan::Plan;
use quorate_system::systemd::{Unit, UnitAction, UnitState, Verb};

/// A membership that is over: its cluster and member id.
pub(crate) struct Ended {
    pub etcd: u64,
    pub member: u64,
}

/// Stops what may still hang on the dead data (E16), notes the end, and puts the data aside.
pub(crate) fn put_aside(seen: &Observed, ended: &Ended, marker: Option<&Marker>, why: &str) -> Plan<Action> {
    let mut plan = Plan::default();
    if matches!(seen.unit, UnitState::Active | UnitState::Changing) {
        plan.step(Action::Unit(UnitAction { unit: Unit::Etcd, verb: Verb::Stop }), why);
    }
    if let Some(marker) = marker.filter(|marker| !matches!(marker, Marker::Removed { .. })) {
        let removed = Marker::Removed { cluster: marker.cluster().clone(), etcd: ended.etcd, member: ended.member };
        plan.step(Action::WriteMarker { marker: removed }, why);
    }
    plan.step(Action::ArchiveData { name: format!("{:x}-{:x}", ended.etcd, ended.member) }, "data is never deleted");
    plan
}
