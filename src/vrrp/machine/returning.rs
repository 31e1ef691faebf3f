//! The priorities of a master whose link has just come back.
//!
//! A switch port can have carrier long before it forwards (spanning tree, LACP, 802.1X). The master behind it hears
//! nothing and becomes Active, and its priority would beat the working Active once the port forwards. So it ranks below
//! all other masters of the same health for a while. It still takes a VIP that no other master holds.

use super::words::{Preempt, Rules};
use crate::packet::OWNER;

impl Rules {
    /// Returns how far a returning master lowers its priorities: by the number of masters, if that many priorities are
    /// free between the healthy and the unhealthy ones.
    pub(super) fn return_penalty(&self) -> u8 {
        let masters = OWNER - self.healthy_from;
        let step = self.priority.saturating_sub(self.unhealthy_priority);
        if self.preempt == Preempt::Never && masters <= step / 2 { masters } else { 0 }
    }

    /// Returns whether a master of this cluster can advertise `priority`: healthy or not, returning or not.
    pub fn is_of_cluster(&self, priority: u8) -> bool {
        let healthy = self.healthy_from.saturating_sub(self.return_penalty())..OWNER;
        let step = self.priority.saturating_sub(self.unhealthy_priority);
        healthy.contains(&priority) || healthy.contains(&priority.saturating_add(step))
    }

    /// Returns the rules for the time after the link came back.
    #[must_use]
    pub fn returning(mut self) -> Self {
        if self.others && (self.healthy_from..OWNER).contains(&self.priority) {
            let penalty = self.return_penalty();
            self.priority -= penalty;
            self.unhealthy_priority = self.unhealthy_priority.saturating_sub(penalty).max(1);
        }
        self
    }
}
