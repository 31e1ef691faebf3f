//! Decides whether this host's disk and network are fast enough for etcd, before its first start. [`take`] measures.
//!
//! etcd's tuning page asks for a 99th percentile of `fdatasync` below 10 ms, and for an election timeout of ten round trips.
//! A busy machine stalls only some writes of some rounds. So the quietest round counts, and a disk is refused or reported
//! only if half of that round's writes are slow too.
//!
//! It may use the folders `client`, `cluster`, `local` and `task`.

pub mod disk;
pub mod stalls;
pub mod take;

use super::cluster::advice::Advice;
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_model::manifest::settings::EtcdSettings;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// Writes that are timed in one round.
pub const WRITES: usize = 100;
/// The 99th percentile that etcd asks of a disk.
const GOOD_US: u64 = 10_000;
/// A disk whose 99th percentile is above this, and whose median is above [`GOOD_US`], carries no member.
const WORST_US: u64 = 25_000;
/// So many round trips have to fit into an election timeout at least: a vote and an answer have to come through.
const FEWEST_TRIPS: u64 = 2;
/// So many should (etcd's tuning page).
const GOOD_TRIPS: u64 = 10;
/// So many slow writes should fit into an election timeout: a leader sends no heartbeat while it waits for its disk.
const GOOD_SYNCS: u64 = 5;
/// The time for which a measurement that is good enough counts.
const COUNTS_FOR: Duration = Duration::from_secs(3600);
/// The time for which a refusal counts: a busy moment passes.
const REFUSED_FOR: Duration = Duration::from_secs(30);

/// The time that one small write with `fdatasync` takes, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SyncTime {
    /// 99 of 100 writes take no longer.
    pub p99_us: u64,
    /// Half of them take no longer.
    pub median_us: u64,
}

/// The figures of this host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Measured {
    /// The time at which they were measured.
    pub at: Timestamp,
    /// The quietest round of writes into the data's file system; none where that cannot be measured.
    pub sync: Option<SyncTime>,
    /// The space that was free on it, in mebibytes; none when it is unknown.
    pub free_mib: Option<u64>,
    /// The shortest of some round trips to each other master that answered, in microseconds.
    #[serde(default)]
    pub round_trip_us: BTreeMap<NodeName, u64>,
}

/// Returns the time of a round by the times of its writes; none of no writes. By the nearest rank.
pub fn sync_time(mut writes: Vec<Duration>) -> Option<SyncTime> {
    writes.sort_unstable();
    let rank = |percent: usize| {
        let at = (writes.len() * percent).div_ceil(100).saturating_sub(1);
        writes.get(at).map(|time| u64::try_from(time.as_micros()).unwrap_or(u64::MAX))
    };
    Some(SyncTime { p99_us: rank(99)?, median_us: rank(50)? })
}

/// Returns whether a round is good enough to end with.
pub fn is_good(sync: SyncTime) -> bool {
    sync.p99_us <= GOOD_US
}

/// Returns whether it speaks for this host at `now`; a clock that was set back makes it measured anew.
pub fn counts(measured: &Measured, settings: &EtcdSettings, now: Timestamp) -> bool {
    let limit = if judge(measured, settings).is_ok() { COUNTS_FOR } else { REFUSED_FOR };
    Duration::try_from(now.duration_since(measured.at)).is_ok_and(|age| age < limit)
}

/// The reason why this host carries no member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unfit {
    /// The figure and its bound.
    pub why: String,
    /// The way out.
    pub remedy: &'static str,
}

/// Judges whether a member may begin here.
///
/// # Errors
/// The figure that etcd cannot live with. What could not be measured is no reason.
pub fn judge(measured: &Measured, settings: &EtcdSettings) -> Result<(), Unfit> {
    if let Some(sync) = measured.sync.filter(|sync| sync.p99_us > WORST_US && sync.median_us > GOOD_US) {
        return Err(Unfit {
            why: format!(
                "the disk under etcd's data takes {} for a small write (99th percentile; median {}); no new member \
                 starts above {}, and etcd recommends {}",
                words(sync.p99_us),
                words(sync.median_us),
                words(WORST_US),
                words(GOOD_US)
            ),
            remedy: "put etcd's data directory on a faster disk (an SSD, not shared with other loads); it is measured again with \
                     the next run",
        });
    }
    let election_us = micros(settings.election);
    match farthest(measured).filter(|(_, trip_us)| trip_us * FEWEST_TRIPS > election_us) {
        None => Ok(()),
        Some((name, trip_us)) => Err(Unfit {
            why: format!(
                "a round trip to {name} takes {}, and the election timeout is {}: no leader would last",
                words(trip_us),
                words(election_us)
            ),
            remedy: "write a longer 'spec.etcd.heartbeat' and 'spec.etcd.election' in the next generation (ten round trips), \
                     or bring the masters nearer to each other",
        }),
    }
}

/// Names what works and is near a bound.
pub fn advice(measured: &Measured, settings: &EtcdSettings) -> Vec<Advice> {
    let is_near = |sync: &SyncTime| !is_good(*sync) && sync.median_us > GOOD_US / 2;
    let slow = measured.sync.filter(is_near).map(|sync| Advice {
        code: Code::DiskSlow,
        what: format!(
            "the disk under etcd's data took {} for a small write (99th percentile) when this master joined; etcd \
             recommends {}",
            words(sync.p99_us),
            words(GOOD_US)
        ),
        remedy: "put etcd's data directory on a faster disk, or keep other loads off this one".into(),
    });
    let (heartbeat_us, election_us) = (micros(settings.heartbeat), micros(settings.election));
    let far = farthest(measured).filter(|(_, us)| *us > heartbeat_us || us * GOOD_TRIPS > election_us);
    let far = far.map(|(name, trip_us)| Advice {
        code: Code::NetworkSlow,
        what: format!(
            "a round trip to {name} takes {}, more than the heartbeat of {} or a tenth of the election timeout of {} \
                 allows for",
            words(trip_us),
            words(heartbeat_us),
            words(election_us)
        ),
        remedy: longer_timing(fitting_heartbeat_ms(trip_us)),
    });
    let tight = measured.sync.filter(|sync| sync.p99_us * GOOD_SYNCS > election_us).map(|sync| Advice {
        code: Code::DiskSlow,
        what: format!(
            "the disk under etcd's data took {} for a small write (99th percentile), which can cause elections at a \
             timeout of {}",
            words(sync.p99_us),
            words(election_us)
        ),
        remedy: longer_timing(fitting_heartbeat_ms(sync.p99_us)),
    });
    slow.or(tight).into_iter().chain(far).collect()
}

fn longer_timing(heartbeat_ms: u64) -> String {
    format!(
        "write 'etcd: {{ heartbeat: {heartbeat_ms}ms, election: {}ms }}' in the next generation",
        heartbeat_ms * GOOD_TRIPS
    )
}

/// Returns the heartbeat that fits a round trip, in milliseconds: half as long again, on full fifties, never below
/// etcd's own.
fn fitting_heartbeat_ms(trip_us: u64) -> u64 {
    let wanted_ms = (trip_us + trip_us / 2).div_ceil(1000);
    wanted_ms.next_multiple_of(50).clamp(100, 5000)
}

fn farthest(measured: &Measured) -> Option<(&NodeName, u64)> {
    measured.round_trip_us.iter().map(|(name, us)| (name, *us)).max_by_key(|(_, us)| *us)
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// Writes a time in milliseconds with one digit.
fn words(us: u64) -> String {
    if us.is_multiple_of(1000) { format!("{} ms", us / 1000) } else { format!("{}.{} ms", us / 1000, us % 1000 / 100) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(p99_ms: u64, median_ms: u64, trip_ms: u64) -> Measured {
        Measured {
            at: "2026-11-28T12:00:00Z".parse().unwrap(),
            sync: Some(SyncTime { p99_us: p99_ms * 1000, median_us: median_ms * 1000 }),
            free_mib: Some(1000),
            round_trip_us: [("m2".parse().unwrap(), 100), ("m3".parse().unwrap(), trip_ms * 1000)].into(),
        }
    }

    fn settings(heartbeat_ms: u64, election_ms: u64) -> EtcdSettings {
        EtcdSettings {
            heartbeat: Duration::from_millis(heartbeat_ms),
            election: Duration::from_millis(election_ms),
            ..EtcdSettings::default()
        }
    }

    #[test]
    fn a_disk_is_refused_where_even_its_quietest_round_is_slow_and_named_where_it_is_near() {
        // 99th percentile, median, whether a member begins, whether status says so.
        let table = [
            (1, 0, true, false),
            (10, 9, true, false),
            (11, 5, true, false),
            (11, 6, true, true),
            (25, 25, true, true),
            (26, 11, false, true),
            (30, 30, false, true),
            // A busy machine with a good disk.
            (60, 3, true, false),
            (5000, 10, true, true),
        ];
        for (p99, median, begins, named) in table {
            let measured = measured(p99, median, 1);
            let judged = judge(&measured, &EtcdSettings::default());
            assert_eq!(judged.is_ok(), begins, "{p99} {median}: {judged:?}");
            assert_eq!(!advice(&measured, &EtcdSettings::default()).is_empty(), named, "{p99} {median}");
        }
        let why = judge(&measured(30, 29, 1), &EtcdSettings::default()).unwrap_err().why;
        assert!(
            why.contains("takes 30 ms") && why.contains("above 25 ms") && why.contains("recommends 10 ms"),
            "{why}"
        );
        let unknown = Measured { sync: None, round_trip_us: BTreeMap::new(), ..measured(1, 1, 1) };
        assert_eq!(judge(&unknown, &EtcdSettings::default()), Ok(()), "what is not known refuses no member");
        assert!(advice(&unknown, &EtcdSettings::default()).is_empty());
    }

    #[test]
    fn a_round_trip_is_held_against_the_election_timeout_and_the_heartbeat_that_fits_is_named() {
        // Heartbeat and election of the manifest, round trip, whether a member begins, the heartbeat that is advised.
        let table = [
            (100, 1000, 1, true, None),
            (100, 1000, 100, true, None),
            (100, 1000, 101, true, Some("heartbeat: 200ms, election: 2000ms")),
            (100, 1000, 500, true, Some("heartbeat: 750ms, election: 7500ms")),
            (100, 1000, 501, false, Some("heartbeat: 800ms, election: 8000ms")),
            (800, 8000, 501, true, None),
            (10, 100, 20, true, Some("heartbeat: 100ms, election: 1000ms")),
            (100, 50_000, 24_000, true, Some("heartbeat: 5000ms, election: 50000ms")),
        ];
        for (heartbeat, election, trip, begins, advised) in table {
            let (measured, settings) = (measured(1, 0, trip), settings(heartbeat, election));
            assert_eq!(judge(&measured, &settings).is_ok(), begins, "{heartbeat} {election} {trip}");
            let said = advice(&measured, &settings);
            assert_eq!(said.is_empty(), advised.is_none(), "{said:?}");
            if let Some(advised) = advised {
                assert!(said[0].what.contains("to m3 takes") && said[0].remedy.contains(advised), "{said:?}");
            }
        }
    }

    #[test]
    fn a_disk_is_held_against_the_election_timeout() {
        assert!(advice(&measured(50, 1, 1), &settings(25, 250)).is_empty());
        let said = advice(&measured(51, 1, 1), &settings(25, 250));
        assert!(said[0].what.contains("51 ms") && said[0].what.contains("250 ms"), "{said:?}");
        assert!(said[0].remedy.contains("heartbeat: 100ms, election: 1000ms"), "{said:?}");
        assert!(advice(&measured(51, 1, 1), &settings(100, 1000)).is_empty(), "the remedy ends the advice");
    }

    #[test]
    fn a_good_measurement_counts_for_an_hour_and_a_refusal_for_half_a_minute() {
        let settings = EtcdSettings::default();
        let counts_after = |measured: &Measured, seconds: i64| {
            counts(measured, &settings, measured.at + jiff::SignedDuration::from_secs(seconds))
        };
        let (good, bad) = (measured(1, 0, 1), measured(90, 80, 1));
        assert!(counts_after(&good, 0) && counts_after(&good, 3599) && !counts_after(&good, 3600));
        assert!(counts_after(&bad, 0) && counts_after(&bad, 29) && !counts_after(&bad, 30));
        assert!(!counts_after(&good, -1), "a clock that was set back");
    }

    #[test]
    fn percentiles_are_those_of_the_nearest_rank() {
        let round = |times: &[u64]| sync_time(times.iter().map(|ms| Duration::from_millis(*ms)).collect());
        assert_eq!(round(&[]), None);
        assert_eq!(round(&[7]), Some(SyncTime { p99_us: 7000, median_us: 7000 }));
        let hundred: Vec<u64> = (1..=100).rev().collect();
        assert_eq!(round(&hundred), Some(SyncTime { p99_us: 99_000, median_us: 50_000 }));
    }
}
