//! The master that takes the backup that is due. Each judges by the member list alone, so they need not agree on
//! anything.
//!
//! The healthy followers in the order of their names, the leader last: a snapshot keeps a disk busy, and the leader's
//! disk is the one that every write waits for. Each later master waits a quarter of the period longer, so that one
//! whose
//! store is away does not keep the cluster from a backup. Two that act at once write two backups.

use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::NodeName;
use std::time::Duration;

/// A member as it was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seat {
    /// Its name.
    pub name: String,
    /// It is a voter, and answers in order.
    pub serves: bool,
    /// It leads.
    pub leads: bool,
}

/// The answer to whether this master takes a backup now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Turn {
    /// It does.
    Take,
    /// Nothing is due for this master before then.
    NotBefore(Timestamp),
    /// Its member is not fit to give one.
    Unfit,
}

/// From when on a backup is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Due {
    /// The time of the newest proven one; none where there is none.
    pub newest: Option<Timestamp>,
    /// Since when this master looks at the store: from then on the first one is due.
    pub since: Timestamp,
    /// The period.
    pub every: Duration,
}

/// Returns whether the master `me` takes a backup now. `seats` are those that serve by a read with quorum: without one,
/// a member
/// may hold an old state.
pub fn turn(me: &NodeName, seats: &[Seat], due: Due, now: Timestamp) -> Turn {
    let mut able: Vec<&Seat> = seats.iter().filter(|seat| seat.serves).collect();
    able.sort_by_key(|seat| (seat.leads, &seat.name));
    let Some(rank) = able.iter().position(|seat| seat.name == me.as_str()) else { return Turn::Unfit };
    let Due { newest, since, every } = due;
    let due = newest.map_or(since, |newest| after(newest, every));
    let due = after(due, every / 4 * u32::try_from(rank).unwrap_or(u32::MAX));
    if due <= now { Turn::Take } else { Turn::NotBefore(due) }
}

fn after(moment: Timestamp, time: Duration) -> Timestamp {
    SignedDuration::try_from(time).ok().and_then(|time| moment.checked_add(time).ok()).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn seats(leader: &str, away: &[&str]) -> Vec<Seat> {
        let seat = |name: &str| Seat { name: name.into(), serves: !away.contains(&name), leads: name == leader };
        ["m3", "m1", "m2"].map(seat).to_vec()
    }

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + minute * 60).unwrap()
    }

    fn takes(seats: &[Seat], newest: Option<i64>, minute: i64) -> Vec<&'static str> {
        let due = Due { newest: newest.map(at), since: at(0), every: HOUR };
        let takes = |name: &&str| turn(&name.parse().unwrap(), seats, due, at(minute)) == Turn::Take;
        ["m1", "m2", "m3"].into_iter().filter(takes).collect()
    }

    #[test]
    fn one_healthy_follower_takes_it_and_the_leader_only_when_no_other_did() {
        type Row = (&'static str, &'static str, &'static [&'static str], Option<i64>, i64, &'static [&'static str]);
        let rows: [Row; 12] = [
            ("none yet", "m1", &[], None, 0, &["m2"]),
            ("none yet, another leader", "m2", &[], None, 0, &["m1"]),
            ("the first follower is away", "m1", &["m2"], None, 0, &["m3"]),
            ("only the leader is left", "m1", &["m2", "m3"], None, 0, &["m1"]),
            ("none yet, and the first in the row takes none", "m1", &[], None, 15, &["m2", "m3"]),
            ("not due", "m1", &[], Some(0), 59, &[]),
            ("due", "m1", &[], Some(0), 60, &["m2"]),
            ("the second waits a quarter longer", "m1", &[], Some(0), 74, &["m2"]),
            ("then it does", "m1", &[], Some(0), 75, &["m2", "m3"]),
            ("the leader waits two quarters", "m1", &[], Some(0), 90, &["m1", "m2", "m3"]),
            ("no quorum: no member is found", "", &["m1", "m2", "m3"], Some(0), 600, &[]),
            ("a clock that was set back", "m1", &[], Some(100), 0, &[]),
        ];
        for (name, leader, away, newest, minute, expected) in rows {
            assert_eq!(takes(&seats(leader, away), newest, minute), expected, "{name}");
        }
    }

    #[test]
    fn a_master_without_a_seat_takes_none() {
        let due = Due { newest: None, since: at(0), every: HOUR };
        assert_eq!(turn(&"m4".parse().unwrap(), &seats("m1", &[]), due, at(0)), Turn::Unfit);
        assert_eq!(turn(&"m1".parse().unwrap(), &[], due, at(0)), Turn::Unfit);
    }

    #[test]
    fn a_later_master_is_told_when_it_would() {
        let due = Due { newest: Some(at(0)), since: at(0), every: HOUR };
        let turn = turn(&"m3".parse().unwrap(), &seats("m1", &[]), due, at(10));
        assert_eq!(turn, Turn::NotBefore(at(75)));
    }
}
