//! The order in which a driver secures, hands on and changes: the next thing to do about an intended change, each time
//! that the list was read anew with the lock held. Pure.

use super::{Facts, First, Permit, Ruling, first, rule};
use crate::cluster::list::Listed;
use quorate_base::plan::Blocked;

/// The next thing to do about a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Nothing: the list shows the change.
    Done,
    /// This is in the way.
    Await(Blocked),
    /// A snapshot, before a vote is lost. A large database takes longer than the lock lasts, so the list is read anew
    /// after it.
    Snapshot,
    /// Leadership goes to another member, and the list is read anew.
    HandOn {
        /// The leader's entry; only its own endpoint does this.
        leader: Listed,
        /// The member id of its successor.
        to: u64,
    },
    /// The change itself, as it is permitted on this very list.
    Change(Permit),
}

/// Decides what comes next about the change that `intended` permitted on an earlier list.
pub fn next(intended: &Permit, facts: Facts<'_>, has_snapshot: bool) -> Next {
    let permit = match rule(intended.wanted().clone(), facts) {
        Ruling::Permitted(permit) => permit,
        Ruling::Done => return Next::Done,
        Ruling::Held(blocked) => return Next::Await(blocked),
    };
    if permit.takes_a_vote() && !has_snapshot {
        return Next::Snapshot;
    }
    match first(&permit, facts) {
        First::Nothing => Next::Change(permit),
        First::Await(blocked) => Next::Await(blocked),
        First::HandOn { leader, to } => Next::HandOn { leader, to },
    }
}
