//! `spec.image`: the version that the masters run, who goes first, and when. Pure: the time is an argument.

use super::scalar::ImagePlace;
use jiff::civil::Weekday;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::{Digest, NodeName};
use quorate_base::version::ImageVersion;
use std::time::Duration;

/// The image that the manifest asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    /// `version`.
    pub version: ImageVersion,
    /// `source` and `sha256`; without them, an administrator or a timer brings the version into the
    /// other slot.
    pub source: Option<Source>,
    /// `canary`: goes first.
    pub canary: Option<NodeName>,
    /// `window`; without one, masters go at any time.
    pub window: Option<Window>,
}

/// The place from which each master brings the version, and what vouches for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// `source`.
    pub place: ImagePlace,
    /// `sha256`: the digest of the list of its files.
    pub sha256: Digest,
}

/// The hours in which masters go for a new version, in UTC.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Window {
    /// Days on which it begins; every day when there is none.
    pub days: Vec<Weekday>,
    /// Its beginning, in minutes since midnight.
    pub from: u16,
    /// Its length: a day at most.
    pub length: Duration,
}

/// Bounds of `for`: a shutdown with its boot has to fit in, and windows must not overlap.
pub const WINDOW: std::ops::RangeInclusive<Duration> = Duration::from_secs(600)..=Duration::from_secs(86_400);

/// As far as the next beginning can be: a week, and one day for a window that began yesterday.
const DAYS: i64 = 8;

impl Image {
    /// Returns the next opening of the window, if it is closed at `now`.
    pub fn closed_until(&self, now: Timestamp) -> Option<Timestamp> {
        self.window.as_ref().and_then(|window| window.closed_until(now))
    }
}

impl Window {
    fn closed_until(&self, now: Timestamp) -> Option<Timestamp> {
        let length = SignedDuration::try_from(self.length).unwrap_or(SignedDuration::ZERO);
        // The one of yesterday may still be open.
        let beginnings = (-1..=DAYS).filter_map(|days| self.beginning(now, days));
        let mut next = None;
        for begins in beginnings {
            let ends = begins.checked_add(length).unwrap_or(Timestamp::MAX);
            if (begins..ends).contains(&now) {
                return None;
            }
            if begins > now {
                next = next.or(Some(begins));
            }
        }
        // No beginning within a week is none at all: the end of time.
        Some(next.unwrap_or(Timestamp::MAX))
    }

    /// Returns its beginning on the day so many days from that of `now`; none where that day is not named.
    fn beginning(&self, now: Timestamp, days: i64) -> Option<Timestamp> {
        let day = now.checked_add(SignedDuration::from_hours(24 * days)).ok()?.to_zoned_datetime(TimeZone::UTC).date();
        let named = self.days.is_empty() || self.days.contains(&day.weekday());
        let midnight = day.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp();
        named.then(|| midnight.checked_add(SignedDuration::from_mins(i64::from(self.from))).ok()).flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_open_from_its_beginning_to_its_end_over_midnight_too_and_otherwise_says_when_it_opens() {
        let window = |days: &[Weekday], from, hours: u64| Window {
            days: days.to_vec(),
            from,
            length: Duration::from_secs(hours * 3600),
        };
        let night = window(&[Weekday::Tuesday, Weekday::Wednesday], 60, 3);
        let late = window(&[Weekday::Sunday], 23 * 60, 2);
        // 2026-12-01 is a Tuesday.
        let table = [
            (&night, "2026-12-01T00:59:59Z", Some("2026-12-01T01:00:00Z")),
            (&night, "2026-12-01T01:00:00Z", None),
            (&night, "2026-12-01T03:59:59Z", None),
            (&night, "2026-12-01T04:00:00Z", Some("2026-12-02T01:00:00Z")),
            (&night, "2026-12-02T04:00:00Z", Some("2026-12-08T01:00:00Z")),
            (&late, "2026-12-06T23:30:00Z", None),
            (&late, "2026-12-07T00:59:59Z", None),
            (&late, "2026-12-07T01:00:00Z", Some("2026-12-13T23:00:00Z")),
            (&window(&[], 0, 24), "2026-12-03T00:00:00Z", None),
            (&window(&[], 60, 24), "2026-12-03T00:30:00Z", None),
            (&window(&[], 60, 1), "2026-12-03T02:00:00Z", Some("2026-12-04T01:00:00Z")),
        ];
        for (window, now, expected) in table {
            let read = |text: &str| text.parse::<Timestamp>().unwrap();
            assert_eq!(window.closed_until(read(now)), expected.map(read), "{window:?} at {now}");
        }
    }
}
