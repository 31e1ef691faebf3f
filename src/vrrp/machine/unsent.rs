//! An advertisement that the kernel did not send: it extends no lease and keeps no address, and who cannot send is not
//! Active.

use super::words::{Action, Reason, State};
use super::{Machine, Phase, Wait, active};
use crate::time::Time;

impl Machine {
    /// The advertisement of the last [`Action::SendAdvert`] left, but not to another router that advertises as Active.
    /// That one goes on, since it never learns of us; of two, the one that every other can hear stays.
    pub fn handle_rival_unreached(&mut self, now: Time) {
        let Phase::Active { claimed, .. } = self.phase else { return };
        if claimed.is_some() {
            return self.handle_unsent(now);
        }
        self.extend_nothing();
        self.actions.push_back(Action::RemoveVip { why: Reason::CannotSend });
        self.watch(Reason::CannotSend, now, self.rules.interval);
    }

    /// The advertisement of the last [`Action::SendAdvert`] left in no family. The driver reports it before it polls
    /// the next action: what hangs on that advertisement is still among them.
    pub fn handle_unsent(&mut self, now: Time) {
        let Phase::Active { claimed, .. } = self.phase else { return };
        self.extend_nothing();
        let begun = self.actions.iter().find_map(|action| match action {
            Action::Moved { from, to: State::Active, .. } => Some(*from),
            _ => None,
        });
        if let Some(from) = begun.or(claimed.map(|_| State::Backup)) {
            // It never was Active: nothing was promised and nothing is installed.
            self.actions.retain(|action| {
                !matches!(action, Action::InstallVip | Action::Announce | Action::Moved { to: State::Active, .. })
            });
            let interval = self.rules.interval;
            let down = self.held_off(now.after(self.down_interval(interval)));
            self.phase = Phase::Backup { down, since: now, wait: Wait::Silence, interval, better_since: None };
            self.active = None;
            if from != State::Backup {
                self.actions.push_back(Action::Moved { from, to: State::Backup, why: Reason::CannotSend });
            }
            return;
        }
        let Phase::Active { sent, carried, before, unsent, .. } = &mut self.phase else { return };
        (*sent, *carried) = *before;
        *unsent = true;
        // Peers take over now, and the lease has ended.
        if now.since(*sent) >= active::lease(*carried) {
            self.actions.push_back(Action::RemoveVip { why: Reason::CannotSend });
            self.watch(Reason::CannotSend, now, self.rules.interval);
        }
    }
    /// Takes back what hangs on an advertisement that was not heard.
    fn extend_nothing(&mut self) {
        self.actions
            .retain(|action| !matches!(action, Action::ExtendLease { .. } | Action::RenewVip | Action::SendReport(_)));
    }
}
