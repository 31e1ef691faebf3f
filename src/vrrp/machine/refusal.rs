//! An Active whose kernel refuses the addresses (B5): it asks again for a moment, then leaves them to a master whose
//! kernel takes them.

use super::words::{Action, Reason};
use super::{Machine, Phase};
use crate::time::Time;
use std::time::Duration;

/// The pause before the daemon asks the kernel again.
const ASK_AGAIN: Duration = Duration::from_millis(20);
/// The time that an Active puts up with it: an address that vanished is back or resigned within 100 ms, the way to the
/// kernel included.
const BEAR_WITH: Duration = Duration::from_millis(60);
/// The time that a master that resigned over it does not start again, whatever it hears or does not hear. Where it is
/// the preferred one and its kernel still refuses, that is how seldom the cluster pays for another try; where it is the
/// last one, how soon it tries by itself.
const HOLD_OFF: Duration = Duration::from_secs(30);

/// The kernel refuses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Refusal {
    /// Since when.
    pub(super) since: Time,
    /// The time when the daemon asks again; nothing while it awaits the answer.
    pub(super) again: Option<Time>,
}

impl Machine {
    /// The kernel refused to put the addresses on the link, or to keep them there.
    pub fn handle_vip_refused(&mut self, now: Time) {
        self.demote_if_late(now);
        let Phase::Active { refusal, claimed: None, .. } = &mut self.phase else { return };
        let since = refusal.map_or(now, |refusal| refusal.since);
        if now.since(since) < BEAR_WITH {
            *refusal = Some(Refusal { since, again: Some(now.after(ASK_AGAIN)) });
            return;
        }
        self.held_off = Some(now.after(HOLD_OFF));
        self.resign(Reason::VipRefused, now);
    }

    /// The kernel took the addresses after it had refused them: the neighbours have not been told where they are.
    pub fn handle_vip_accepted(&mut self, now: Time) {
        self.demote_if_late(now);
        if let Phase::Active { refusal, .. } = &mut self.phase
            && refusal.take().is_some()
        {
            self.announce(0, now);
        }
    }

    /// Asks the kernel again if it is time.
    pub(super) fn ask_again(&mut self, now: Time) {
        if let Phase::Active { refusal: Some(refusal), .. } = &mut self.phase
            && refusal.again.is_some_and(|again| again <= now)
        {
            refusal.again = None;
            self.actions.push_back(Action::InstallVip);
        }
    }

    /// Returns `moment`, but not before the hold-off ends.
    pub(super) fn held_off(&self, moment: Time) -> Time {
        self.held_off.map_or(moment, |end| end.max(moment))
    }
}
