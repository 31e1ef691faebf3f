//! Retention: which backups may go, never the newest proven one, the newest with Kubernetes' keys, or
//! what quorate did not write.

use super::{Record, newest_proven};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::NodeName;
use quorate_model::manifest::Keep;
use std::collections::BTreeSet;
use std::time::Duration;

/// One that is not proven may be on its way to it for as long as a large restoration takes.
const UNPROVEN_FOR: SignedDuration = SignedDuration::from_hours(24);
/// The unproven backups that each master keeps. Every one is a full copy.
const MOST_UNPROVEN: usize = 2;
/// The newest proven backups that stay even if they share an hour, unless `hourly` is less. A backup that follows a
/// mistake must not replace the last one from before it.
const MOST_RECENT: usize = 6;

/// Returns when `me` may try again, if its last proofs all failed. Without the pause it would write a copy every few
/// minutes, which fills a store that refuses removals.
pub fn paused_until(records: &[Record], me: &NodeName, every: Duration, now: Timestamp) -> Option<Timestamp> {
    let proven = newest_proven(records, now).map_or(Timestamp::MIN, |newest| newest.taken_at);
    let failed = unproven(records, me, proven, now);
    let until = failed.iter().max()?.checked_add(every).ok()?;
    (failed.len() >= MOST_UNPROVEN && now < until).then_some(until)
}

/// Returns the times of one master's unproven backups between `after` and `now`.
fn unproven(records: &[Record], by: &NodeName, after: Timestamp, now: Timestamp) -> Vec<Timestamp> {
    let own = records.iter().filter(|record| record.proven.is_none() && record.by == *by);
    own.map(|record| record.taken_at).filter(|at| after < *at && *at <= now).collect()
}

/// Returns the backups among `records` that are not kept, by their stems. `records` are those of one cluster with a
/// record of
/// its own beside each: what has none was not written by quorate, and is not in the list.
pub fn expired(records: &[Record], keep: Keep, now: Timestamp) -> Vec<String> {
    let newest = newest_proven(records, now);
    let mut proven: Vec<&Record> = records.iter().filter(|record| record.proven.is_some()).collect();
    proven.sort_by_key(|record| std::cmp::Reverse(record.taken_at));
    let mut kept: BTreeSet<String> =
        newest.into_iter().chain(super::kubernetes::newest(records)).map(Record::stem).collect();
    kept.extend(proven.iter().take(keep.hourly.min(MOST_RECENT)).map(|record| record.stem()));
    // Each period's form names the hour, day or month in UTC: the same on all masters, and without gaps or repeats.
    for (form, most) in [("%Y%m%d%H", keep.hourly), ("%Y%m%d", keep.daily), ("%Y%m", keep.monthly)] {
        let mut periods = BTreeSet::new();
        for record in &proven {
            let period = record.taken_at.to_zoned_datetime(TimeZone::UTC).strftime(form).to_string();
            if periods.len() < most && periods.insert(period) {
                kept.insert(record.stem());
            }
        }
    }
    let goes = |record: &&Record| match record.proven {
        // From the future: the clock that wrote it or this one is off, and neither may cost a backup.
        _ if record.taken_at > now => false,
        Some(_) => !kept.contains(&record.stem()),
        None if unproven(records, &record.by, record.taken_at, now).len() >= MOST_UNPROVEN => true,
        None => {
            newest.is_some_and(|newest| record.taken_at < newest.taken_at)
                && now.duration_since(record.taken_at) > UNPROVEN_FOR
        }
    };
    records.iter().filter(goes).map(Record::stem).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::record;
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    fn left(taken: &[(&str, bool)], keep: Keep, now: &str) -> Vec<String> {
        let records: Vec<Record> = taken.iter().map(|(text, proven)| record(text, *proven)).collect();
        let gone = expired(&records, keep, at(now));
        records.iter().map(Record::stem).filter(|stem| !gone.contains(stem)).collect()
    }

    #[test]
    fn the_newest_of_each_hour_day_and_month_is_kept() {
        let keep = Keep { hourly: 2, daily: 2, monthly: 2 };
        let taken = [
            ("2026-09-30T10:00:00Z", true),
            ("2026-10-30T10:00:00Z", true),
            ("2026-11-20T23:00:00Z", true),
            ("2026-11-21T22:00:00Z", true),
            ("2026-11-21T23:00:00Z", true),
            ("2026-11-22T08:10:00Z", true),
            ("2026-11-22T09:05:00Z", true),
            ("2026-11-22T09:10:00Z", true),
            ("2026-11-22T09:50:00Z", true),
        ];
        assert_eq!(
            left(&taken, keep, "2026-11-22T10:00:00Z"),
            ["20261030T100000Z", "20261121T230000Z", "20261122T081000Z", "20261122T091000Z", "20261122T095000Z"]
                .map(|time| format!("{time}-m2"))
        );
    }

    #[test]
    fn a_backup_outlasts_the_next_five_of_its_hour() {
        let keep = Keep { hourly: 24, daily: 14, monthly: 6 };
        let records: Vec<_> = (0..7).map(|minute| record(&format!("2026-11-22T09:0{minute}:00Z"), true)).collect();
        assert!(expired(&records[..6], keep, at("2026-11-22T09:30:00Z")).is_empty());
        assert_eq!(expired(&records, keep, at("2026-11-22T09:30:00Z")), [records[0].stem()]);
    }

    #[test]
    fn the_last_backup_with_kubernetes_keys_stays() {
        let mut records = [1, 2, 3, 4].map(|month| record(&format!("2026-0{month}-01T00:00:00Z"), true));
        records[..2].iter_mut().for_each(|record| record.kubernetes_keys = Some("keys".into()));
        let gone = expired(&records, Keep { hourly: 1, daily: 1, monthly: 1 }, at("2026-05-01T00:00:00Z"));
        assert_eq!(gone, [records[0].stem(), records[2].stem()]);
    }

    #[test]
    fn the_last_proven_one_stays_whatever_came_after_it() {
        let keep = Keep { hourly: 1, daily: 1, monthly: 1 };
        let taken = [("2026-01-01T00:00:00Z", true), ("2026-11-20T00:00:00Z", false), ("2026-11-21T00:00:00Z", false)];
        assert_eq!(left(&taken, keep, "2026-11-22T00:00:00Z").len(), 3);
        assert_eq!(left(&taken[1..], keep, "2026-12-22T00:00:00Z").len(), 2, "none is proven: none goes");
    }

    #[test]
    fn one_that_was_never_proven_goes_once_a_newer_one_is_and_a_day_has_passed() {
        let keep = Keep { hourly: 9, daily: 9, monthly: 9 };
        let taken = [("2026-11-20T00:00:00Z", false), ("2026-11-20T01:00:00Z", true)];
        assert_eq!(left(&taken, keep, "2026-11-20T02:00:00Z").len(), 2);
        assert_eq!(left(&taken, keep, "2026-11-21T00:00:01Z"), ["20261120T010000Z-m2"]);
    }

    #[test]
    fn a_master_keeps_two_unproven_copies_and_then_tries_once_per_period() {
        let times = ["2026-11-20T00:00:00Z", "2026-11-20T00:02:00Z", "2026-11-20T00:04:00Z"];
        let keep = Keep { hourly: 9, daily: 9, monthly: 9 };
        let records = times.map(|time| record(time, false));
        assert_eq!(expired(&records, keep, at(times[2])), [records[0].stem()]);
        let paused = |records: &[Record], me: &str, now| {
            paused_until(records, &me.parse().unwrap(), Duration::from_secs(3600), at(now))
        };
        assert_eq!(paused(&records, "m2", times[2]), Some(at("2026-11-20T01:04:00Z")));
        assert_eq!(paused(&records, "m2", "2026-11-20T01:04:00Z"), None);
        assert_eq!(paused(&records, "m1", times[2]), None);
        assert_eq!(paused(&records[..1], "m2", times[2]), None);
    }

    #[test]
    fn a_record_from_the_future_costs_no_backup_and_stays() {
        let keep = Keep { hourly: 1, daily: 1, monthly: 1 };
        let taken = [("2026-11-20T00:00:00Z", true), ("2030-01-01T00:00:00Z", true)];
        assert_eq!(left(&taken, keep, "2026-11-20T02:00:00Z").len(), 2);
    }

    #[test]
    fn any_set_of_backups_keeps_its_newest_proven_one() {
        let keep = Keep { hourly: 1, daily: 1, monthly: 1 };
        let times = ["2026-10-01T00:00:00Z", "2026-11-01T00:00:00Z", "2026-11-01T00:30:00Z", "2026-12-01T00:00:00Z"];
        for mask in 0..(1 << times.len()) {
            let taken: Vec<_> = times.iter().enumerate().map(|(at, text)| (*text, mask & (1 << at) != 0)).collect();
            let newest = taken.iter().rev().find(|(_, proven)| *proven);
            let left = left(&taken, keep, "2026-12-31T00:00:00Z");
            if let Some((text, _)) = newest {
                assert!(left.contains(&record(text, true).stem()), "{taken:?}: {left:?}");
            }
        }
    }
}
