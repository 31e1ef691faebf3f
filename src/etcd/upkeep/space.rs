//! A database that has reached its quota: etcd refuses every write (NOSPACE) until room is made. One master
//! does it for all. Nothing can be claimed meanwhile, for a claim is a write; the lowest-named master that serves is
//! known to all. Pure.

use crate::capacity::is_nearly_full;
use crate::cluster::MemberList;
use crate::cluster::alarm::{Alarm, Kind};
use crate::cluster::fit::{Fit, fit};
use crate::cluster::list::Listed;
use crate::{CareStep, Desired, LocalStatus, Observed, Role};
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::Plan;
use quorate_model::manifest::scalar::Size;
use std::collections::BTreeSet;

/// Revisions that a compaction leaves: a watch that is this little behind goes on, and one that is further behind
/// begins anew, as after each compaction of an API server.
pub const MARGIN_REVISIONS: i64 = 100;

/// Returns the alarms of kind NOSPACE among what a member shows.
pub fn full(status: &LocalStatus) -> Vec<Alarm> {
    status.alarms.iter().map(|text| Alarm::read(text)).filter(|alarm| alarm.kind == Kind::NoSpace).collect()
}

/// Returns what is next while the database of some member is full.
pub fn plan(desired: &Desired, seen: &Observed, alarm: &Alarm, view: &MemberList) -> Plan<crate::Action> {
    let mut plan = Plan::default();
    let (what, _) = alarm.in_words(Some(view));
    // A member keeps voting while it is defragmented, and writes are refused anyway, so a dead master is no obstacle.
    match actor(desired, order(view, &seen.serving).into_iter()) {
        Some(actor) if actor == desired.me => {
            let why = format!("{what}; what a compaction frees is given back to the disk");
            plan.step(crate::Action::Care(CareStep::MakeRoom { margin: MARGIN_REVISIONS }), why);
        }
        Some(actor) => plan.block(Code::DatabaseFull.waiting(WHAT, what, format!("{actor} making room"))),
        None => plan.block(Code::DatabaseFull.waiting(WHAT, what, "a member that the manifest names answering")),
    }
    plan
}

/// Returns the master that makes room for all: the lowest-named one that votes.
fn actor<'a>(desired: &Desired, voters: impl Iterator<Item = &'a Listed>) -> Option<NodeName> {
    let master = |listed: &Listed| match fit(desired, listed) {
        Fit::Master(name) => Some(name),
        Fit::Foreign => None,
    };
    voters.filter_map(master).min()
}

/// Returns up to which revision the history is given up, at revision `newest`, so that `margin` revisions stay; none
/// when there are not that many.
pub fn compacted_up_to(newest: i64, margin: i64) -> Option<i64> {
    Some(newest - margin).filter(|revision| *revision > 2)
}

/// Judges whether the members have room, after a compaction, by what of their databases is in use.
///
/// # Errors
/// Which has none.
pub fn has_room(quota_bytes: u64, in_use: &[(String, u64)]) -> Result<(), String> {
    match in_use.iter().find(|(_, used)| is_nearly_full(*used, quota_bytes)) {
        None => Ok(()),
        Some((name, used)) => Err(format!(
            "the database of {name} has {} MiB in use without its history, of a quota of {}",
            used >> 20,
            Size(quota_bytes >> 20 << 20)
        )),
    }
}

/// Returns the voters that are `serving`, in the order of their defragmentation: the leader last.
pub fn order<'a>(view: &'a MemberList, serving: &BTreeSet<u64>) -> Vec<&'a Listed> {
    let mut order: Vec<_> =
        view.members.iter().filter(|it| it.role == Role::Voter && serving.contains(&it.id)).collect();
    order.sort_by_key(|listed| (listed.id == view.leader, listed.name.clone()));
    order
}

/// Returns what a key is counted under: its first two steps, for `/registry/pods/default/web` that is
/// `/registry/pods/`.
pub fn prefix_of(key: &[u8]) -> &[u8] {
    let lead = usize::from(key.first() == Some(&b'/'));
    let ends = key.iter().enumerate().skip(lead).filter(|(_, byte)| **byte == b'/').map(|(at, _)| at + 1);
    let end = ends.take(2).last().unwrap_or(key.len().min(LONGEST_PREFIX));
    &key[..end.min(LONGEST_PREFIX)]
}

/// A key without steps is shown by its first letters.
const LONGEST_PREFIX: usize = 64;

/// Returns the first key behind all that begin with `prefix`; none when there is none.
pub fn behind(prefix: &[u8]) -> Option<Vec<u8>> {
    let mut next = prefix.to_vec();
    while let Some(last) = next.pop() {
        if let Some(last) = last.checked_add(1) {
            next.push(last);
            return Some(next);
        }
    }
    None
}

/// Returns the prefixes with the most keys, in words.
pub fn largest(mut counts: Vec<(String, u64)>) -> String {
    counts.sort_by(|one, other| other.1.cmp(&one.1).then(one.0.cmp(&other.0)));
    let words: Vec<String> = counts.iter().take(3).map(|(prefix, count)| format!("'{prefix}' ({count})")).collect();
    if words.is_empty() { "it has no keys".to_owned() } else { format!("most keys begin with {}", words.join(", ")) }
}

pub(super) const WHAT: &str = "the database of etcd is full";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Local;
    use crate::cluster::Condition;
    use crate::plan::tests::{answers, desired, healthy, name, outline, view, voter};

    fn full(me: u8) -> (Desired, Observed) {
        let Local::Answers(status) = answers(Role::Voter) else { panic!() };
        let alarms = vec!["memberID:2 alarm:NOSPACE".to_owned()];
        let local = Local::Answers(LocalStatus { member: me.into(), alarms, ..status });
        let held = crate::marker::MarkerState::Marker(crate::marker::Marker::Formed {
            cluster: desired().cluster,
            etcd: crate::plan::tests::ETCD,
            member: me.into(),
        });
        let conditions = [1, 3].map(|id| (id, Condition::Healthy)).into();
        let seen = Observed { local, held, conditions, serving: [1, 2, 3].into(), ..healthy() };
        (Desired { me: name(me), address: crate::plan::tests::address(me), ..desired() }, seen)
    }

    #[test]
    fn a_full_database_is_given_room_by_the_first_master_that_serves() {
        let outline_of = |me, change: &dyn Fn(&mut Observed)| {
            let (desired, mut seen) = full(me);
            change(&mut seen);
            outline(&desired, &seen).replace("env", "").trim().to_owned()
        };
        assert_eq!(outline_of(1, &|_| ()), "room");
        for other in [2, 3] {
            assert_eq!(outline_of(other, &|_| ()), "WAIT", "m{other}: m1 does it for all");
        }
        for (silent, actor) in [(1, 2), (2, 1), (3, 1)] {
            let silence = |seen: &mut Observed| seen.serving.retain(|id| *id != silent);
            assert_eq!(outline_of(actor, &silence), "room", "m{silent} does not serve");
        }
        assert_eq!(outline_of(1, &|seen| seen.running_quota = Some(1 << 20)), "WAIT", "it needs a restart");
        let corrupt = |seen: &mut Observed| {
            if let Local::Answers(status) = &mut seen.local {
                status.alarms.push("memberID:3 alarm:CORRUPT".into());
            }
        };
        assert_eq!(outline_of(1, &corrupt), "REFUSE", "of data that is wrong nothing is dropped");
    }

    #[test]
    fn the_leader_is_last_and_a_margin_of_the_history_stays() {
        let view = MemberList { leader: 2, ..view([voter(1), voter(2), voter(3)]).unwrap() };
        assert_eq!(order(&view, &[1, 2, 3].into()).iter().map(|listed| listed.id).collect::<Vec<_>>(), [1, 3, 2]);
        for (newest, up_to) in [
            (1, None),
            (MARGIN_REVISIONS + 1, None),
            (MARGIN_REVISIONS + 2, None),
            (MARGIN_REVISIONS + 3, Some(3)),
            (5000, Some(4900)),
        ] {
            assert_eq!(compacted_up_to(newest, MARGIN_REVISIONS), up_to, "{newest}");
        }
    }

    #[test]
    fn there_is_room_only_where_a_tenth_of_the_quota_is_free() {
        let used = |bytes: u64| vec![("m1".to_owned(), 1), ("m2".to_owned(), bytes)];
        assert_eq!(has_room(1000 << 20, &used(899 << 20)), Ok(()));
        let said = has_room(1000 << 20, &used(900 << 20)).unwrap_err();
        assert_eq!(said, "the database of m2 has 900 MiB in use without its history, of a quota of 1000MiB");
    }

    #[test]
    fn keys_are_counted_under_their_first_two_steps() {
        let table = [
            ("/registry/pods/default/web", "/registry/pods/"),
            ("/registry/pods", "/registry/"),
            ("registry/pods/default", "registry/pods/"),
            ("bulk", "bulk"),
            ("written/00000017", "written/"),
            ("/", "/"),
            ("", ""),
        ];
        for (key, prefix) in table {
            assert_eq!(prefix_of(key.as_bytes()), prefix.as_bytes(), "{key}");
        }
        assert_eq!(prefix_of(&[b'x'; 1000]).len(), LONGEST_PREFIX);
        assert_eq!(behind(b"/registry/pods/"), Some(b"/registry/pods0".to_vec()));
        assert_eq!(behind(b"a\xff\xff"), Some(b"b".to_vec()));
        assert_eq!(behind(b"\xff"), None);
        let counts =
            [("/a/", 3), ("/b/", 70), ("/c/", 5), ("/d/", 4)].map(|(prefix, count)| (prefix.to_owned(), count));
        assert_eq!(largest(counts.into()), "most keys begin with '/b/' (70), '/c/' (5), '/d/' (4)");
        assert_eq!(largest(Vec::new()), "it has no keys");
    }
}
