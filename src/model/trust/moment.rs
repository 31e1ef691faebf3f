//! Points in time as people and certificates write them.
//!
//! The year 9999 ends later than the last moment that a [`Timestamp`] holds (some hours are kept free for time zones).
//! `9999-12-31T23:59:59Z` is how certificates say "never" (RFC 5280 §4.1.2.5), so the end of that year is read as the
//! last moment there is.

use jiff::Timestamp;

/// Reads RFC 3339: date, time and time zone.
pub fn written(text: &str) -> Option<Timestamp> {
    text.parse().ok().or_else(|| {
        let last_days = ["9999-12-30", "9999-12-31"].iter().any(|day| text.starts_with(day));
        // The same days of another year tell whether the rest is well-formed.
        let well_formed = last_days && text.replacen("9999", "9998", 1).parse::<Timestamp>().is_ok();
        well_formed.then_some(Timestamp::MAX)
    })
}

/// Returns why a text is no such time.
pub fn fault(text: &str) -> &'static str {
    let digit = |letter: char| if letter.is_ascii_digit() { '0' } else { letter.to_ascii_uppercase() };
    let form: String = text.chars().map(digit).collect();
    let rest = form.strip_prefix("0000-00-00").and_then(|rest| rest.strip_prefix(['T', ' ']));
    match rest
        .is_some_and(|time| time.starts_with("00:00") && time.ends_with(['Z', '0']) && time.contains(['Z', '+', '-']))
    {
        true => "there is no such day, or no such time of day",
        false => "it needs date, time and time zone: hosts are not all in one zone",
    }
}

/// Returns a time from Unix time in seconds, as certificates and SSH keys have it; what lies beyond the last moment is
/// the last moment.
pub fn unix(seconds: i64) -> Timestamp {
    let last = if seconds < 0 { Timestamp::MIN } else { Timestamp::MAX };
    Timestamp::from_second(seconds).unwrap_or(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_that_does_not_exist_does_not_lack_a_time_zone() {
        for (text, none) in [
            ("2027-02-29T00:00:00Z", true),
            ("2027-01-01T24:00:00Z", true),
            ("2027-13-01T00:00:00+01:00", true),
            ("2027-01-01T00:00:00", false),
            ("2027-01-01", false),
            ("01/02/2027", false),
        ] {
            assert_eq!(written(text), None);
            assert_eq!(fault(text).starts_with("there is no such day"), none, "{text}");
        }
    }

    #[test]
    fn the_end_of_the_year_9999_is_never_and_no_mistake() {
        for text in [
            "9999-12-31T23:59:59Z",
            "9999-12-31T23:59:59.999999999Z",
            "9999-12-31T23:59:59-12:00",
            "9999-12-30T23:00:00Z",
        ] {
            assert_eq!(written(text), Some(Timestamp::MAX), "{text}");
        }
        for text in [
            "9999-12-31",
            "9999-12-31T23:59:59",
            "9999-12-31T25:00:00Z",
            "9999-12-32T00:00:00Z",
            "10000-01-01T00:00:00Z",
        ] {
            assert_eq!(written(text), None, "{text}");
        }
        assert_eq!(written("9998-12-31T23:59:59Z"), Some(unix(253_370_764_799)));
        assert_eq!(written("2026-11-22T20:00:00Z"), "2026-11-22T20:00:00Z".parse().ok());
        assert_eq!(unix(253_402_300_799), Timestamp::MAX);
        assert_eq!(unix(i64::MIN), Timestamp::MIN);
    }
}
