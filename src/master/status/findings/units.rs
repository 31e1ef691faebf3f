//! Units of this host that do not run although they should, as systemd told at the moment of looking.

use super::{Finding, Verdict};
use crate::status::{MemberRole, Status};
use quorate_base::code::Code;
use quorate_base::plan::Part;
use quorate_system::systemd::{TIMER, Unit, UnitState};

pub(super) fn units(status: &Status, found: &mut Vec<Finding>) {
    found.extend(status.units.iter().filter_map(|seen| {
        let (part, why, remedy) = if seen.unit == TIMER {
            (
                None,
                "reconcile no longer runs by itself, so this host is not repaired and its status goes stale",
                restart(&seen.state, TIMER, &format!("'systemctl start {TIMER}'")),
            )
        } else {
            let unit = Unit::ALL.into_iter().find(|unit| unit.name() == seen.unit)?;
            if !is_down(status, unit) {
                return None;
            }
            let (part, why) = match unit {
                Unit::Vrrpd => (Part::Vrrp, "this host neither holds the VIP nor can take it over"),
                Unit::Etcd => (Part::Etcd, "etcd is missing this master's vote"),
            };
            let name = unit.name().trim_end_matches(".service");
            let act = format!("'journalctl -u {name} -n 50' says why; 'quorate reconcile' starts it");
            (Some(part), why, restart(&seen.state, name, &act))
        };
        let mut what = format!("{} {}", seen.unit, fallen(&seen.state)?);
        let (mut why, mut remedy) = (why.to_owned(), remedy);
        if let Some(step) = failed_step(&seen.state) {
            let name = seen.unit.trim_end_matches(".service");
            what = format!("systemd could not start {}", seen.unit);
            why = format!("it could not {step}, so the program never ran; {why}");
            remedy = format!(
                "fix what 'journalctl -u {name} -n 20' and 'systemctl cat {name}' show, then run 'systemctl daemon-reload && quorate reconcile'"
            );
        }
        Some(Finding { code: Code::UnitDown, verdict: Verdict::Degraded, part, what, why, remedy })
    }));
}

/// Returns the step at which systemd failed to prepare the unit's process, by the exit codes of systemd.exec(5).
fn failed_step(state: &UnitState) -> Option<&'static str> {
    let UnitState::Failed { result, status } = state else { return None };
    Some(match status {
        Some(203) => "execute the program",
        Some(216 | 217) => "find the unit's user or group",
        Some(226) => "set up the unit's mounts",
        Some(233 | 238..=241) => "set up the unit's directories",
        Some(200..=245) => "set up the unit's sandbox",
        _ if result == "resources" => "read a file that the unit names",
        _ => return None,
    })
}

/// Returns whether a failed step was the start of this part's unit.
pub(super) fn is_start_of(failure: &Finding, part: Part) -> bool {
    failure.what.contains(if part == Part::Etcd { Unit::Etcd } else { Unit::Vrrpd }.name())
}

/// Returns whether `unit` should run on this host and does not. The plan says of a unit that it keeps back why it does.
pub(super) fn is_down(status: &Status, unit: Unit) -> bool {
    let is_held = |part: Part| status.blocked.iter().any(|blocked| blocked.part == part);
    let here = status.masters.iter().find(|master| Some(&master.name) == status.host.as_ref());
    let is_due = match unit {
        Unit::Vrrpd => here.is_some() && !is_held(Part::Vrrp) && !is_held(Part::Network),
        Unit::Etcd => {
            let is_member = |role| matches!(role, MemberRole::Leader | MemberRole::Voter | MemberRole::Learner);
            here.is_some_and(|here| is_member(here.member)) && !is_held(Part::Etcd)
        }
    };
    is_due && status.units.iter().any(|seen| seen.unit == unit.name() && fallen(&seen.state).is_some())
}

/// Returns how a unit is that does not run; none for one that runs, is on its way, or could not be asked for.
pub fn fallen(state: &UnitState) -> Option<String> {
    match state {
        UnitState::Inactive => Some("does not run".into()),
        UnitState::Failed { result, .. } => Some(format!("has failed ({result})")),
        UnitState::Missing => Some("is masked, or missing from this image".into()),
        UnitState::Active | UnitState::Changing | UnitState::Unknown { .. } => None,
    }
}

fn restart(state: &UnitState, name: &str, act: &str) -> String {
    match state {
        UnitState::Missing => format!("'systemctl status {name}' says which; 'systemctl unmask {name}' unmasks it"),
        _ => act.to_owned(),
    }
}
