//! The master that is away on purpose, and for how long already.

use super::{Finding, Verdict};
use crate::code::Code;
use crate::status::{Status, elapsed};
use crate::turn::Purpose;
use jiff::Timestamp;

/// A reboot that takes longer than this needs a look: firmware of large machines takes ten minutes.
const LATE_AFTER_S: i64 = 900;

pub(super) fn turn(status: &Status, now: Timestamp, found: &mut Vec<Finding>) {
    let Some(turn) = &status.turn else { return };
    let name = &turn.holder;
    let here = Some(name) == status.host.as_ref();
    let (seconds, reason) = (elapsed::seconds(turn.since, now), &turn.reason);
    let age = elapsed::words(seconds);
    let late = turn.purpose == Purpose::Reboot && seconds > LATE_AFTER_S;
    let named = if reason.is_empty() { String::new() } else { format!(", for: {reason}") };
    let (what, remedy) = match (turn.purpose, here) {
        (Purpose::Maintenance, true) => {
            ("this master is in maintenance".to_owned(), "'quorate maintenance end' here ends it".to_owned())
        }
        (Purpose::Maintenance, false) => (
            format!("{name} is in maintenance"),
            format!("'quorate maintenance end' on {name} ends it; until then no other master may go"),
        ),
        (Purpose::Reboot, true) => (
            format!("this master has the turn{}", if late { " and does not give it back" } else { "" }),
            "it gives the turn back once it is in order; 'quorate turn' says what that waits for".to_owned(),
        ),
        (Purpose::Reboot, false) if late => (
            format!("{name} went away on purpose and has not given the turn back"),
            format!(
                "look at {name} (console, 'quorate turn' there); when it is lost for good, 'quorate turn release {name} \
                 --yes' here lets the others go"
            ),
        ),
        (Purpose::Reboot, false) => (
            format!("{name} is away on purpose"),
            format!(
                "it gives the turn back once it is in order; until then no other master may go ('quorate turn' on {name})"
            ),
        ),
    };
    found.push(Finding {
        code: if late { Code::RebootLockOverdue } else { Code::RebootLockHeld },
        verdict: if late { Verdict::Degraded } else { Verdict::Fine },
        part: None,
        what,
        why: format!("it took the turn {age} ago ({}{named})", turn.purpose),
        remedy,
    });
}
