//! The pause after unattended work has failed.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

const FIRST: SignedDuration = SignedDuration::from_mins(5);
const LONGEST: SignedDuration = SignedDuration::from_hours(1);

/// The last failure of one kind of work on this master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// Its time.
    pub at: Timestamp,
    /// The number of failures in a row.
    pub count: u32,
    /// The error.
    pub why: String,
}

impl Failure {
    /// Returns the failure that follows `before`.
    pub fn after(before: Option<Self>, at: Timestamp, why: String) -> Self {
        Self { at, count: before.filter(|it| it.is_recent(at)).map_or(1, |it| it.count.saturating_add(1)), why }
    }

    /// Returns the end of the pause, while that lasts. A clock that was set back ends it.
    pub fn paused_until(&self, now: Timestamp) -> Option<Timestamp> {
        let pause = FIRST.saturating_mul(2_i32.saturating_pow(self.count.saturating_sub(1))).min(LONGEST);
        self.at.checked_add(pause).ok().filter(|end| (self.at..*end).contains(&now))
    }

    /// Returns whether status reports it. Work that is still due has been tried again by then.
    pub fn is_recent(&self, now: Timestamp) -> bool {
        now.duration_since(self.at).abs() < LONGEST * 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_up_to_an_hour() {
        let (mut now, mut last) = (Timestamp::UNIX_EPOCH, None);
        for minutes in [5, 10, 20, 40].into_iter().chain([60; 40]) {
            let failure = Failure::after(last, now, String::new());
            assert_eq!(failure.paused_until(now - FIRST), None);
            now = failure.paused_until(now).unwrap();
            assert_eq!((now.duration_since(failure.at).as_mins(), failure.paused_until(now)), (minutes, None));
            last = Some(failure);
        }
    }
}
