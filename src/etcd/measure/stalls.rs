//! The times that the running member has waited long for its disk, in a sync or a compaction, by etcd's own metrics.

use crate::client::http;
use crate::client::http::HttpError;
use crate::cluster::advice::Advice;
use crate::metrics_address;
use http_body_util::Empty;
use hyper::Request;
use hyper::body::Bytes;
use jiff::{SignedDuration, Timestamp};
use quorate_base::code::Code;
use quorate_base::paths::Paths;
use quorate_base::{clock, durable};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::time::Duration;
use tokio::net::TcpStream;

/// Two of etcd's histograms, each with the bucket of the times that are no stall.
const SYNCS: (&str, &str) = ("etcd_disk_wal_fsync_duration_seconds", "1.024");
const COMPACTION_STEPS: (&str, &str) = ("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", "512");
/// Status names a stall for this long.
const SHOWN_FOR: SignedDuration = SignedDuration::from_hours(1);
/// A frozen member must not hold up the run.
const ANSWERED_WITHIN: Duration = Duration::from_millis(500);
/// etcd's metrics have about 200 KB.
const MOST_BYTES: usize = 4 << 20;

/// The stalls of this boot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stalls {
    syncs: Count,
    compactions: Count,
}

/// The stalls of one kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Count {
    /// etcd's count at the last look.
    count: u64,
    /// The look at which it last had risen.
    noticed: Option<Timestamp>,
}

impl Count {
    /// Returns the state after a look at `metrics`; the same if they lack the histogram.
    fn after(self, metrics: &str, (name, bucket): (&str, &str), now: Timestamp) -> Self {
        let value = |key: String| metrics.lines().find_map(|line| line.strip_prefix(&key))?.parse::<f64>().ok();
        let counts = value(format!("{name}_count ")).zip(value(format!("{name}_bucket{{le=\"{bucket}\"}} ")));
        // Large counts come in floating point notation.
        let Some(count) = counts.and_then(|(all, fast)| format!("{:.0}", all - fast).parse().ok()) else { return self };
        // The count begins again when etcd restarts.
        let has_risen = count != self.count && count > 0;
        Self { count, noticed: if has_risen { Some(now) } else { self.noticed } }
    }
}

impl Stalls {
    fn after(self, metrics: &str, now: Timestamp) -> Self {
        let compactions = self.compactions.after(metrics, COMPACTION_STEPS, now);
        Self { syncs: self.syncs.after(metrics, SYNCS, now), compactions }
    }

    /// Returns the advice at `now` for each kind of stall that is recent.
    pub fn advice(self, now: Timestamp) -> impl Iterator<Item = Advice> {
        let kinds = [
            (self.syncs, "etcd waited more than a second for this master's disk", "keep other writers off that disk"),
            (
                self.compactions,
                "a compaction blocked this master's etcd for over half a second",
                "keep etcd's database in memory, and other writers off its disk",
            ),
        ];
        kinds.into_iter().filter_map(move |(count, what, remedy)| {
            let noticed = count.noticed.filter(|noticed| now.duration_since(*noticed) < SHOWN_FOR)?;
            Some(Advice {
                code: Code::DiskSlow,
                what: format!("{what}, which holds up API requests; last noticed at {noticed:.0}"),
                remedy: remedy.into(),
            })
        })
    }
}

/// Returns the stalls as last recorded.
pub fn recorded(paths: &Paths) -> Stalls {
    let text = std::fs::read(paths.disk_stalls()).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}

/// Looks at the metrics of the member at `address`, and records any news. The next run makes up for a failure, because
/// the count only grows.
pub async fn record(paths: &Paths, address: IpAddr) {
    let Ok(Some(metrics)) = tokio::time::timeout(ANSWERED_WITHIN, metrics(address)).await else { return };
    let before = recorded(paths);
    let stalls = before.after(&String::from_utf8_lossy(&metrics), clock::now());
    if stalls != before {
        let text = serde_json::to_vec(&stalls).unwrap_or_default();
        let _next_run = durable::replace(&paths.disk_stalls(), &text, 0o644, None);
    }
}

async fn metrics(address: IpAddr) -> Option<Bytes> {
    let stream = TcpStream::connect(metrics_address(address)).await.ok()?;
    let request = Request::get("/metrics").header("Host", "localhost").body(Empty::<Bytes>::new()).ok()?;
    let read = async |answer: hyper::Response<_>| http::whole(answer.into_body(), MOST_BYTES).await;
    http::exchange::<_, _, HttpError>(stream, request, read).await.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_is_named_for_an_hour_after_the_count_has_risen() {
        let mut stalls = Stalls::default();
        for (minute, all, fast, is_named) in [
            (0, "90", "90", false),
            (1, "1.000002e+06", "1e+06", true),
            (60, "1.000009e+06", "1.000007e+06", true),
            (61, "1.000009e+06", "1.000007e+06", false),
            (62, "5", "5", false),
            (63, "9", "8", true),
        ] {
            let now = Timestamp::from_second(minute * 60).unwrap();
            let name = SYNCS.0;
            stalls = stalls.after(&format!("# HELP\n{name}_bucket{{le=\"1.024\"}} {fast}\n{name}_count {all}\n"), now);
            assert_eq!(stalls.advice(now).count(), usize::from(is_named), "minute {minute}");
        }
        assert_eq!(stalls.after("404 page not found", Timestamp::UNIX_EPOCH), stalls);
        let (name, now) = (COMPACTION_STEPS.0, Timestamp::MAX);
        let stalls = stalls.after(&format!("{name}_bucket{{le=\"512\"}} 5\n{name}_count 8\n"), now);
        assert!(stalls.advice(now).map(|advice| advice.what.starts_with("a compaction")).eq([true]));
    }
}
