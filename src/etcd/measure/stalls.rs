//! The times that the running member has waited long for its disk, by etcd's own metrics.

use crate::code::Code;
use crate::etcd::cluster::advice::Advice;
use crate::etcd::metrics_address;
use crate::http::{self, HttpError};
use crate::paths::Paths;
use crate::{clock, durable};
use http_body_util::Empty;
use hyper::Request;
use hyper::body::Bytes;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::time::Duration;
use tokio::net::TcpStream;

/// All syncs of etcd's log since its start, and those that took at most a second.
const ALL: &str = "etcd_disk_wal_fsync_duration_seconds_count ";
const FAST: &str = "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"1.024\"} ";
/// Status names a stall for this long.
const SHOWN_FOR: SignedDuration = SignedDuration::from_hours(1);
/// A frozen member must not hold up the run.
const ANSWERED_WITHIN: Duration = Duration::from_millis(500);
/// etcd's metrics have about 200 KB.
const MOST_BYTES: usize = 4 << 20;

/// The stalls of this boot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stalls {
    /// etcd's count at the last look.
    count: u64,
    /// The look at which it last had risen.
    noticed: Option<Timestamp>,
}

impl Stalls {
    /// Returns the state after a look at `metrics`; none if they lack the figure.
    fn after(self, metrics: &str, now: Timestamp) -> Option<Self> {
        let value = |name| metrics.lines().find_map(|line| line.strip_prefix(name))?.parse::<f64>().ok();
        let count = format!("{:.0}", value(ALL)? - value(FAST)?).parse().ok()?;
        // The count begins again when etcd restarts.
        let has_risen = count != self.count && count > 0;
        Some(Self { count, noticed: if has_risen { Some(now) } else { self.noticed } })
    }

    /// Returns the advice at `now`, if a stall is recent.
    pub fn advice(self, now: Timestamp) -> Option<Advice> {
        let noticed = self.noticed.filter(|noticed| now.duration_since(*noticed) < SHOWN_FOR)?;
        Some(Advice {
            code: Code::DiskSlow,
            what: format!(
                "etcd waited more than a second for this master's disk, last before {noticed:.0}; API requests can wait as long"
            ),
            remedy:
                "'journalctl -u quorate-etcd -g fdatasync' lists each wait; keep other writers off that disk, or give \
                     etcd one of its own (docs/etcd.md)"
                    .into(),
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
    if let Some(stalls) = before.after(&String::from_utf8_lossy(&metrics), clock::now()).filter(|it| *it != before) {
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
            stalls = stalls.after(&format!("# HELP\n{FAST}{fast}\n{ALL}{all}\n"), now).unwrap();
            assert_eq!(stalls.advice(now).is_some(), is_named, "minute {minute}");
        }
        assert_eq!(stalls.after("404 page not found", Timestamp::UNIX_EPOCH), None);
    }
}
