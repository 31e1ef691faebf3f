//! A router that claims the addresses and does not hold them yet. Masters that count from different moments, since one
//! has just started or overslept, may claim within one delivery of each other; and a router that takes over from a
//! living one claims before that one can have heard it. So a claim stands for a moment: who loses it yields without
//! having answered once, and who has held until now lets go before the winner begins (spec/vrrp.md, Never two holders).
//! The moment goes before the end of Active_Down_Timer, and not on top of it: the addresses are held no later than RFC
//! 9568 §6.4.2 says.

use super::words::{Action, Reason, State};
use super::{Machine, Phase, active};
use crate::packet::{OWNER, Version};
use crate::time::{Interval, Time};
use std::time::Duration;

/// Returns how long a claim stands before the addresses are held, until it has reached the others and the answer of
/// one that goes on has come back: one step of the skew (§6.1), 3.9 ms of an interval of a second. No skew is shorter,
/// so none claims before three intervals have passed.
pub fn settling(version: Version, interval: Interval) -> Duration {
    match version {
        Version::V3 => interval.skew(OWNER),
        Version::V2 => Interval::SECOND.skew(OWNER),
    }
}

/// A claim that has not stood for long enough.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Claimed {
    /// The time when it has.
    pub(super) until: Time,
    /// The reason why it was made.
    pub(super) why: Reason,
}

impl Machine {
    /// Returns whether it advertises and does not hold the addresses yet.
    pub(super) fn is_settling(&self) -> bool {
        matches!(self.phase, Phase::Active { claimed: Some(_), .. })
    }

    /// Returns when it claims the addresses, to hold them when the Active_Down_Timer ends.
    pub(super) fn claims_at(&self, down: Time) -> Time {
        down.before(self.rules.settling)
    }

    /// Has a claim stand for its whole time once more, where the others have answered another priority: one that goes
    /// on beside `answered` may have to yield to the new one, and has to hear of it first.
    pub(super) fn claim_anew(&mut self, answered: u8, now: Time) {
        let (is_news, until) = (self.priority() != answered, now.after(self.rules.settling));
        if let Phase::Active { claimed: Some(claimed), .. } = &mut self.phase
            && is_news
        {
            claimed.until = until;
        }
    }

    /// Holds the addresses if its claim has stood for long enough.
    pub(super) fn settle(&mut self, now: Time) {
        let Phase::Active { claimed, sent, carried, .. } = &mut self.phase else { return };
        let Some(Claimed { why, .. }) = claimed.take_if(|claimed| claimed.until <= now) else { return };
        let until = sent.after(active::lease(*carried));
        self.hold(until, now);
        self.actions.push_back(Action::Moved { from: State::Backup, to: State::Active, why });
    }

    /// The lease of what was sent, the addresses, and the neighbours.
    pub(super) fn hold(&mut self, until: Time, now: Time) {
        self.actions.extend([Action::ExtendLease { until }, Action::InstallVip]);
        self.announce(0, now);
    }

    /// Lets the addresses go, if it holds them.
    pub(super) fn let_go(&mut self, why: Reason) {
        if !self.is_settling() {
            self.actions.push_back(Action::RemoveVip { why });
        }
    }
}
