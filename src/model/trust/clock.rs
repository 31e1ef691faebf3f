//! The time that it is at the very least.
//!
//! Hosts come up with clocks at 1970, or years ahead. Nothing here waits for time synchronisation, and no date ever
//! takes a control plane down: time only decides whether something *new* may come in. The floor is the latest of the
//! system clock and of dates that cannot be later than now; a clock that is not synchronised can prove that something
//! has expired, but not that it is fresh; that is reported and stops nothing.
//!
//! One date alone never carries the clock further than a bound over what the clock and the image say: a manifest that
//! was issued in the year 9999 by mistake or by a thief would otherwise stop everything that expires, for ever.

use jiff::{Span, Timestamp};
use serde::Serialize;

/// The hours that one date may raise a synchronised clock: such a clock knows better, give or take a time zone.
const AHEAD_OF_TRUSTED_H: i64 = 24;
/// The hours that one date may raise a clock that is not synchronised: an image may be that old when a manifest is
/// signed.
const AHEAD_OF_UNTRUSTED_H: i64 = 2 * 365 * 24;

/// The time of one run; read once, so that all its decisions agree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Clock {
    /// It is at least this late.
    pub now: Timestamp,
    /// True when the system clock is known to be synchronised.
    pub trusted: bool,
}

impl Clock {
    /// Returns the latest of the system clock, the dates of the image, and what `earlier` boots left behind. A
    /// synchronised clock is its own witness: no date moves it by more than the bound. Otherwise the image is believed
    /// as it is, all else within the bound over that.
    pub fn floor(
        system: Timestamp,
        image: impl IntoIterator<Item = Timestamp>,
        earlier: impl IntoIterator<Item = Timestamp>,
        trusted: bool,
    ) -> Self {
        let clock = Self { now: system, trusted };
        let raise = |clock: Self, at| clock.not_before(at).unwrap_or(clock);
        let clock = image.into_iter().fold(clock, |clock, at| match trusted {
            true => raise(clock, at),
            false => Self { now: clock.now.max(at), ..clock },
        });
        earlier.into_iter().fold(clock, raise)
    }

    /// Returns the same clock, knowing that it cannot be earlier than `at`, when an accepted manifest was issued.
    /// Nothing when that is too far ahead to be believed.
    pub fn not_before(self, at: Timestamp) -> Option<Self> {
        (at <= self.latest()).then(|| Self { now: self.now.max(at), ..self })
    }

    /// Returns the latest that it can be by one date.
    pub fn latest(&self) -> Timestamp {
        let hours = if self.trusted { AHEAD_OF_TRUSTED_H } else { AHEAD_OF_UNTRUSTED_H };
        self.now.checked_add(Span::new().hours(hours)).unwrap_or(Timestamp::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    #[test]
    fn the_clock_is_never_behind_what_is_known_to_have_happened() {
        let (past, present) = (at("1970-01-01T00:00:17Z"), at("2026-11-22T20:00:00Z"));
        assert_eq!(Clock::floor(past, [present], [], false).now, present);
        assert_eq!(Clock::floor(present, [past], [past], true), Clock { now: present, trusted: true });
        let later = at("2027-11-22T20:00:00Z");
        assert_eq!(Clock::floor(past, [present], [later], false).now, later);
        assert_eq!(Clock::floor(past, [present], [], false).not_before(later).map(|clock| clock.now), Some(later));
    }

    #[test]
    fn no_single_date_carries_the_clock_beyond_its_bound() {
        let (never, now) = (at("9999-12-30T00:00:00Z"), at("2026-11-22T20:00:00Z"));
        for (trusted, last, first) in [
            (true, "2026-11-23T20:00:00Z", "2026-11-23T20:00:01Z"),
            (false, "2028-11-21T20:00:00Z", "2028-11-21T20:00:01Z"),
        ] {
            let clock = Clock { now, trusted };
            assert_eq!(clock.not_before(at(last)), Some(Clock { now: at(last), trusted }));
            assert_eq!(clock.not_before(at(first)), None);
            assert_eq!(clock.not_before(never), None);
            assert_eq!(Clock::floor(now, [], [never], trusted).now, now, "a file that an earlier boot left behind");
        }
        assert_eq!(Clock::floor(now, [never], [], true).now, now, "a synchronised clock knows better than the image");
        assert_eq!(
            Clock { now: Timestamp::MAX, trusted: false }.not_before(never).map(|clock| clock.now),
            Some(Timestamp::MAX)
        );
    }
}
