//! Limits the Active's answers to other routers, so that a flood of advertisements does not draw a second flood.

use crate::time::{Interval, Time};

/// Answers that may be due at once: the Active answers resignations and losers, and each answer is a multicast.
const ANSWERS: u8 = 10;

/// The number of answers left: ten at once, and ten an interval after that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Answers {
    left: u8,
    counted: Time,
}

impl Default for Answers {
    fn default() -> Self {
        Self { left: ANSWERS, counted: Time::default() }
    }
}

impl Answers {
    /// Returns whether one may be given now; if so it counts as given.
    pub(super) fn take(&mut self, interval: Interval, now: Time) -> bool {
        let step = interval.span() / u32::from(ANSWERS);
        let earned = now.since(self.counted).as_nanos() / step.as_nanos().max(1);
        if earned > 0 {
            self.left = self.left.saturating_add(u8::try_from(earned).unwrap_or(ANSWERS)).min(ANSWERS);
            self.counted = now;
        }
        let may = self.left > 0;
        self.left = self.left.saturating_sub(1);
        may
    }
}
