//! The master that is away on purpose, and for how long already.

use super::{Finding, Verdict};
use crate::status::{Health, Status, elapsed};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_model::reboot_lock::OVERDUE_AFTER_S;

fn is_healthy(status: &Status, name: &str) -> bool {
    status.masters.iter().any(|it| it.name.as_str() == name && it.health == Health::Healthy)
}

pub(super) fn turn(status: &Status, now: Timestamp, found: &mut Vec<Finding>) {
    let Some(turn) = &status.turn else { return };
    let name = &turn.holder;
    let here = Some(name) == status.host.as_ref();
    let (seconds, reason) = (elapsed::seconds(turn.since, now), &turn.reason);
    let age = elapsed::words(seconds);
    let late = turn.owner().ended_by().is_none() && seconds > OVERDUE_AFTER_S;
    let named = if reason.is_empty() { String::new() } else { format!(", for: {reason}") };
    let who = if here { "this master" } else { name.as_str() };
    let (what, remedy) = match turn.owner().ended_by() {
        Some(command) if !here && !is_healthy(status, name.as_str()) => (
            format!("{who} is in maintenance"),
            format!("'{command}' on {name} ends it; if that master is lost, run 'quorate turn release {name} --yes'"),
        ),
        Some(command) => (
            format!("{who} is in maintenance"),
            format!("'{command}' on {name} ends it; until then no other master may reboot"),
        ),
        None if late => (
            format!("{who} has not released the reboot lock"),
            format!("run 'quorate turn' on {name}; if that master is lost, run 'quorate turn release {name} --yes'"),
        ),
        None => (
            format!("{who} holds the reboot lock"),
            format!("it releases the lock once it is healthy; 'quorate turn' on {name} shows what it waits for"),
        ),
    };
    found.push(Finding {
        code: if late { Code::RebootLockOverdue } else { Code::RebootLockHeld },
        verdict: if late { Verdict::Degraded } else { Verdict::Fine },
        part: None,
        what,
        why: format!("it took the reboot lock {age} ago ({}{named})", turn.purpose),
        remedy,
    });
}
