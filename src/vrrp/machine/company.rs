//! An unhealthy Active that is cut off: it has nothing to offer, and its clients are stolen from the side that has.
//! Backups are silent in VRRP, so it cannot tell by itself whether another router hears it; unhealthy Backups tell it
//! (healthy ones take over).
//!
//! | Active | others | what happens |
//! |---|---|---|
//! | healthy | none heard | it stays: alone and healthy is the last master |
//! | unhealthy | a healthy one | that one takes over ([`Rules::healthy_from`](super::Rules)) |
//! | unhealthy | unhealthy ones that hear it | they witness it, it stays: the VIP moves for no gain |
//! | unhealthy | none heard for [`ALONE_AFTER`] intervals | it stands down, and calls until it hears another router or
//! is healthy |
//!
//! A master that was never healthy since its daemon started does not stand down: at the first boot of a cluster the VIP
//! comes before what the probes ask for.

use super::words::{Action, Heard, Reason};
use super::{Etcd, Machine, Phase, State, Wait};
use crate::health::Health;
use crate::health::stranding::RECONNECTS_WITHIN;
use crate::packet::RESIGNING;
use crate::time::Time;

/// Advertisements of an unhealthy Active that no Backup witnesses.
const ALONE_AFTER: u8 = 30;
/// Intervals between two words of a witness, and between two calls of a master that stood down.
const SAY_EVERY: u32 = 5;
/// The priority of a witness. Below every priority that competes, so an Active that hears it has lost nothing.
pub const WITNESS: u8 = 1;

/// The other routers, as far as an unhealthy master knows them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Company {
    /// It was healthy while it took part.
    pub(super) proven: bool,
    /// Own advertisements since another master was heard.
    lonely: u8,
    /// The time when it witnessed last.
    pub(super) witnessed: Option<Time>,
}

impl Machine {
    /// It takes part, or its health changed.
    pub(super) fn prove(&mut self) {
        if self.health == Health::Healthy && self.state() != State::Initialize {
            self.company.proven = true;
        }
    }

    /// Another master was heard.
    pub(super) fn in_company(&mut self) {
        self.company.lonely = 0;
    }

    /// Returns whether `heard` only says that a Backup hears us.
    pub(super) fn is_witness(&self, heard: Heard) -> bool {
        self.health == Health::Unhealthy && heard.priority == WITNESS && self.priority() > WITNESS
    }

    /// Decides before each advertisement that the timer asks for whether it was one too many: whether it was one too
    /// many.
    pub(super) fn stands_down(&mut self, now: Time) -> bool {
        // Standing down resets the clients, whose connections would outlive a short outage of the switch.
        let may_reconnect = matches!(self.etcd, Etcd::NoLeader { since } if now.since(since) < RECONNECTS_WITHIN);
        let company = &mut self.company;
        if self.health == Health::Healthy || may_reconnect || !company.proven || !self.rules.others {
            company.lonely = 0;
            return false;
        }
        company.lonely = company.lonely.saturating_add(1);
        if company.lonely <= ALONE_AFTER {
            return false;
        }
        let why = Reason::Alone;
        self.actions.push_back(Action::SendAdvert { priority: RESIGNING });
        self.let_go(why);
        self.watch(why, now, self.rules.interval);
        self.wait_for_company(now);
        true
    }

    /// Calls: a resignation of an Active that it is not. Another master that stood down starts on it, an Active answers
    /// it, and a Backup that has an Active does not heed it.
    pub(super) fn call(&mut self, now: Time) {
        self.actions.push_back(Action::SendAdvert { priority: RESIGNING });
        self.wait_for_company(now);
    }

    fn wait_for_company(&mut self, now: Time) {
        self.rearm(self.rules.interval.span() * SAY_EVERY, Wait::Company, now);
    }

    /// An unhealthy Backup tells an unhealthy Active that it is heard.
    pub(super) fn witness(&mut self, heard: Heard, now: Time) {
        let both = self.health == Health::Unhealthy && heard.priority < self.rules.healthy_from;
        let again = self.rules.interval.span() * SAY_EVERY;
        let due = self.company.witnessed.is_none_or(|last| now.since(last) >= again);
        if both && due && heard.priority > WITNESS && matches!(self.phase, Phase::Backup { .. }) {
            self.company.witnessed = Some(now);
            self.actions.push_back(Action::Witness { to: heard.source });
        }
    }
}
