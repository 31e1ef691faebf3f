//! The way from a router's probes to its machine, through damping and probation.

use super::Router;
use crate::health::{Health, ProbeTable};
use crate::machine::{AddressesChanged, Etcd, Event, State};
use crate::time::Time;
use std::time::Duration;

impl Router {
    /// Hands the health of its probes to the machine.
    pub fn handle_health(&mut self, probes: &ProbeTable, now: Time) {
        self.probes.clone_from(probes);
        let is_watched = self.config.etcd_target().is_some();
        if is_watched == (self.machine.etcd() == Etcd::Unwatched) {
            self.is_stranded = false;
            self.handle(Event::Etcd(if is_watched { Etcd::Unknown } else { Etcd::Unwatched }), now);
        }
        if probes.is_stalled() != self.machine.is_stalled() {
            self.handle(Event::Stalled(probes.is_stalled()), now);
        }
        self.apply_health(now);
        self.attend_health(now);
    }

    /// Takes the state of this master's etcd member, which the prober reads once in `interval`.
    pub fn handle_etcd(&mut self, etcd: Etcd, interval: Duration, now: Time) {
        if self.config.etcd_target().is_none() {
            return;
        }
        self.handle(Event::Etcd(etcd), now);
        let peers = self.machine.peer_quorum(now);
        self.is_stranded = self.stranding.update(etcd, peers, interval, now);
        if self.machine.state() == State::Active {
            self.damping.etcd(matches!(etcd, Etcd::Quorum { .. }), peers, now);
        }
        self.apply_health(now);
    }

    /// Records a stall on a saturated host. The load of an API's clients would follow the VIP.
    pub fn handle_saturation(&mut self, now: Time) {
        if self.config.api.is_some() && self.machine.state() == State::Active {
            self.damping.saturated(now);
        }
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
        let health = if self.is_stranded { Health::Unhealthy } else { health };
        self.probation.record(health, now);
        self.handle(Event::Health(health), now);
    }

    /// Records a transition of its machine.
    pub fn moved(&mut self, to: State, now: Time) {
        self.damping.moved(to, now);
    }

    /// Returns whether it keeps the VIP although its probes are slow.
    pub fn is_damped(&self) -> bool {
        self.damping.holds() && !self.is_stranded
    }

    /// Returns the port of an API server whose clients have to go elsewhere. That needs a healthy Active on another
    /// master, so an election or a lost quorum never takes all servers away. A server that is only slow keeps its
    /// clients unless its etcd is stranded: their reconnects would add to its load.
    pub fn failing_port(&self) -> Option<u16> {
        let api = self.config.api.as_ref()?;
        let has_relief = self.machine.state() == State::Backup && self.healthy_rival.is_some();
        let fails = api.probes.iter().any(|target| self.probes.fails(target));
        let is_excused = self.probes.is_only_slow() && !matches!(self.machine.etcd(), Etcd::Unwatched | Etcd::Unknown);
        (has_relief && (self.is_stranded || (fails && !is_excused))).then_some(api.port)
    }

    /// Returns whether it holds the VIP, and its probes pass.
    pub fn serves(&self) -> bool {
        self.machine.state() == State::Active && self.probes.health() == Health::Healthy
    }
}
