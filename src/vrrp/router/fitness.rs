//! The way from a router's probes to its machine, through damping and probation.

use super::Router;
use crate::health::{Health, ProbeTable};
use crate::machine::{AddressesChanged, Event, State};
use crate::time::Time;

impl Router {
    /// Hands the health of its probes to the machine.
    pub fn handle_health(&mut self, probes: &ProbeTable, now: Time) {
        self.probes.clone_from(probes);
        if probes.is_stalled() != self.machine.is_stalled() {
            self.handle(Event::Stalled(probes.is_stalled()), now);
        }
        self.apply_health(now);
        self.attend_health(now);
    }

    /// Ends damping in time, and begins or ends the delay of preemption after a probe has failed.
    pub fn attend_health(&mut self, now: Time) {
        self.healthy_rival.take_if(|heard| now.since(*heard) > self.config.advert_interval_cs.span() * 3);
        if self.damping.holds() {
            self.apply_health(now);
        }
        if self.probation.preempt(self.config.preempt, now) != self.preempt {
            self.apply_rules(self.fence, AddressesChanged::No, now);
        }
    }

    fn apply_health(&mut self, now: Time) {
        let health = self.damping.health(&self.probes, now);
        self.probation.record(health, now);
        self.handle(Event::Health(health), now);
    }

    /// Records a transition of its machine.
    pub fn moved(&mut self, to: State, now: Time) {
        self.damping.moved(to, now);
    }

    /// Returns whether it keeps the VIP although its probes are slow.
    pub fn is_damped(&self) -> bool {
        self.damping.holds()
    }

    /// Returns the port of an API server whose clients have to go elsewhere. That needs a healthy Active on another
    /// master, so an election or a lost quorum never takes all servers away.
    pub fn failing_port(&self) -> Option<u16> {
        let api = self.config.api.as_ref()?;
        let has_relief = self.machine.state() == State::Backup && self.healthy_rival.is_some();
        (has_relief && api.probes.iter().any(|target| self.probes.fails(target))).then_some(api.port)
    }

    /// Returns whether it holds the VIP, and its probes pass.
    pub fn serves(&self) -> bool {
        self.machine.state() == State::Active && self.probes.health() == Health::Healthy
    }
}
