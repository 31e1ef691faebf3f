//! The link of the world, and on each master the virtual router that ships, with the rules that reconcile rendered.
//!
//! On a quiet link the same is said again and again. Its clock therefore stands still once nothing has come of the last
//! news for [`QUIET`]: every further interval would be as the one before.

use super::laws::{Law, Laws};
use super::{State, manifests};
use quorate_vrrp::config::{Config, Fence, Router};
use quorate_vrrp::health::Health;
use quorate_vrrp::machine::{self, Action, AddressesChanged, Etcd, Event, Heard, Sources};
use quorate_vrrp::time::Time;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

/// The delay of a packet.
const DELAY: Duration = Duration::from_micros(700);

/// Longer than anything takes that follows from one piece of news: an unhealthy Active that is cut off resigns after
/// 35 s, and then another one starts.
const QUIET: Duration = Duration::from_secs(90);

/// The part of it in which nothing moves any more.
const STILL: Duration = Duration::from_secs(40);

/// After a cable is whole again, two that were Active on its ends hear of each other within one interval.
const MEET: Duration = Duration::from_secs(2);

/// The part of a daemon that the rest of the world decides.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Condition {
    /// The configuration that it runs; none where it does not run.
    pub(super) runs: Option<Router>,
    pub(super) frozen: bool,
    pub(super) healthy: bool,
    /// True when its etcd member answers quorum reads.
    pub(super) has_quorum: bool,
    pub(super) is_arbiter: bool,
}

#[derive(Debug, Default)]
struct Daemon {
    is: Condition,
    machine: Option<machine::Machine>,
    /// The end of the time for which the kernel answers for the VIP.
    lease: Time,
    /// The packets that came and were not read yet.
    queue: VecDeque<Event>,
}

#[derive(Debug)]
pub(super) struct Wire {
    /// The time of the world until which it was lived through, and its own.
    lived_ms: u64,
    now: Time,
    /// Nothing comes of the last news from then on.
    quiet: Time,
    /// The time when a daemon changed its state last.
    moved: Time,
    daemons: Vec<Daemon>,
    /// The pairs that do not reach each other, and since when others do again.
    cut: BTreeSet<(usize, usize)>,
    whole: BTreeMap<(usize, usize), Time>,
    /// In flight: when it arrives, where, and what.
    flying: VecDeque<(Time, usize, Event)>,
}

impl Wire {
    pub(super) fn new() -> Self {
        // The first moments of a clock would hide what lies before them.
        let now = Time::from_nanos(1_000_000_000_000);
        Self {
            lived_ms: 0,
            now,
            quiet: now,
            moved: now,
            daemons: (0..manifests::MACHINES).map(|_| Daemon::default()).collect(),
            cut: BTreeSet::new(),
            whole: BTreeMap::new(),
            flying: VecDeque::new(),
        }
    }

    /// Returns the state of the daemon on `machine`, as its state document has it.
    pub(super) fn role(&self, machine: usize) -> machine::State {
        self.daemons[machine].machine.as_ref().map_or(machine::State::Initialize, machine::Machine::state)
    }

    /// Returns the view of the voters that `machine` has, if it holds the VIP.
    pub(super) fn holder_view(&self, machine: usize) -> Option<machine::VoteView> {
        self.daemons[machine].machine.as_ref().filter(|it| it.state() == machine::State::Active)?.vote_view(self.now)
    }

    /// Returns whether the daemon on `machine` hears a later incarnation.
    pub(super) fn hears_successor(&self, machine: usize) -> bool {
        self.daemons[machine].machine.as_ref().is_some_and(machine::Machine::hears_successor)
    }

    fn reach(&self, one: usize, other: usize) -> bool {
        !self.cut.contains(&(one.min(other), one.max(other)))
    }

    fn answers(&self, at: usize) -> bool {
        let daemon = &self.daemons[at];
        !daemon.is.frozen && daemon.lease > self.now
    }

    /// Lives on until `ms` of the world.
    pub(super) fn live(&mut self, ms: u64, laws: &mut Laws) {
        let passed = Duration::from_millis(ms.saturating_sub(self.lived_ms));
        self.lived_ms = ms;
        if self.now >= self.quiet {
            return;
        }
        self.run_until(self.now.after(passed).min(self.quiet), laws);
        if self.now >= self.quiet {
            self.judge(laws);
        }
    }

    /// Takes over what has changed around the daemons.
    pub(super) fn see(&mut self, conditions: Vec<Condition>, cut: &BTreeSet<(usize, usize)>, laws: &mut Laws) {
        let is_old = |(daemon, now): (&Daemon, &Condition)| daemon.is == *now || (daemon.is.frozen && now.frozen);
        if self.cut == *cut && self.daemons.iter().zip(&conditions).all(is_old) {
            return;
        }
        let now = self.now;
        self.whole.extend(self.cut.difference(cut).map(|pair| (*pair, now)));
        self.cut.clone_from(cut);
        for (at, condition) in conditions.into_iter().enumerate() {
            self.meet(at, condition, laws);
        }
        self.quiet = now.after(QUIET);
    }

    fn meet(&mut self, at: usize, now: Condition, laws: &mut Laws) {
        let before = self.daemons[at].is.clone();
        // Who is frozen learns of nothing until it thaws.
        let now = if now.frozen { Condition { frozen: true, ..before.clone() } } else { now };
        self.daemons[at].is = now.clone();
        let daemon = &mut self.daemons[at];
        let health = if now.healthy { Health::Healthy } else { Health::Unhealthy };
        let mut events = Vec::new();
        match (&before.runs, &now.runs) {
            // With the power, or by an order: no daemon resigns.
            (_, None) => {
                (daemon.machine, daemon.lease) = (None, self.now);
                daemon.queue.clear();
            }
            (None, Some(config)) => {
                daemon.machine = Some(machine::Machine::new(config.rules(Fence::Lease)));
                events.extend([Event::Health(health), Event::Link(sources(at))]);
            }
            (Some(old), Some(new)) => {
                if old != new {
                    events.push(Event::Reconfigured(new.rules(Fence::Lease), AddressesChanged::No));
                }
                // A thawed daemon reads what came for it (vrrp/driver/event_loop), and then that its probes timed out.
                if before.frozen && !now.frozen {
                    self.turn(at, laws);
                    events.push(Event::Health(Health::Unhealthy));
                }
                if before.frozen || before.healthy != now.healthy {
                    events.push(Event::Health(health));
                }
            }
        }
        events.into_iter().for_each(|event| self.handle(at, event, laws));
    }

    fn run_until(&mut self, end: Time, laws: &mut Laws) {
        loop {
            let awake = self.daemons.iter().filter(|daemon| !daemon.is.frozen);
            let timers =
                awake.flat_map(|daemon| &daemon.machine).flat_map(|it| [it.next_timeout(), it.report_due()]).flatten();
            let next = timers.chain(self.flying.front().map(|(arrival, ..)| *arrival)).min();
            let Some(next) = next.filter(|next| *next <= end) else { break };
            self.now = self.now.max(next);
            while self.flying.front().is_some_and(|(arrival, ..)| *arrival <= self.now) {
                let arrived = self.flying.pop_front();
                arrived.into_iter().for_each(|(_, to, heard)| self.daemons[to].queue.push_back(heard));
            }
            (0..self.daemons.len()).for_each(|at| self.turn(at, laws));
        }
        self.now = end;
    }

    /// Has one daemon read what came, and then look at its timers.
    fn turn(&mut self, at: usize, laws: &mut Laws) {
        if self.daemons[at].is.frozen {
            return;
        }
        while let Some(packet) = self.daemons[at].queue.pop_front() {
            self.handle(at, packet, laws);
        }
        let (daemon, now) = (&self.daemons[at], self.now);
        if let Some(machine) = daemon.machine.as_ref().filter(|it| it.next_timeout().is_some_and(|due| due <= now)) {
            let since = if let Etcd::Quorum { since, .. } = machine.etcd() { since } else { now };
            let etcd = if daemon.is.has_quorum { Etcd::Quorum { since, last: now } } else { Etcd::Unknown };
            [Event::Etcd(etcd), Event::Timeout].into_iter().for_each(|event| self.handle(at, event, laws));
        }
        if self.daemons[at].machine.as_ref().and_then(machine::Machine::report_due).is_some_and(|due| due <= now) {
            self.handle(at, Event::ReportDue, laws);
        }
    }

    fn handle(&mut self, at: usize, event: Event, laws: &mut Laws) {
        if let Some(machine) = &mut self.daemons[at].machine {
            machine.handle(event, self.now);
        }
        self.act(at, laws);
    }

    fn act(&mut self, at: usize, laws: &mut Laws) {
        while let Some(action) = self.daemons[at].machine.as_mut().and_then(machine::Machine::poll_action) {
            match action {
                Action::SendAdvert { priority } => {
                    let Some(interval) = self.daemons[at].is.runs.as_ref().map(|it| it.advert_interval_cs) else {
                        continue;
                    };
                    self.send(at, &Event::Heard(Heard { source: manifests::address(at), priority, interval }));
                }
                Action::SendReport(report) | Action::Proclaim(report) => self.send(at, &Event::Report(report)),
                Action::Moved { .. } => self.moved = self.now,
                Action::ExtendLease { until } => {
                    self.daemons[at].lease = until;
                    self.judge_holder(at, laws);
                }
                Action::RemoveVip { .. } => self.daemons[at].lease = self.now,
                Action::InstallVip => {
                    let now = self.now;
                    self.daemons[at].machine.iter_mut().for_each(|machine| machine.handle_vip_accepted(now));
                }
                Action::RenewVip | Action::Announce | Action::Remark(_) => {}
            }
        }
    }

    fn send(&mut self, from: usize, packet: &Event) {
        for to in 0..self.daemons.len() {
            if to != from && self.reach(from, to) && self.daemons[to].is.runs.is_some() {
                self.flying.push_back((self.now.after(DELAY), to, packet.clone()));
            }
        }
    }

    /// Judges that `at` answers for the VIP.
    fn judge_holder(&self, at: usize, laws: &mut Laws) {
        if self.daemons[at].is.is_arbiter {
            laws.break_it(Law::ArbiterOnlyVotes, format!("machine {at}"));
        }
        let others = (0..self.daemons.len()).filter(|other| *other != at && self.answers(*other));
        for other in others.filter(|other| self.reach(at, *other)) {
            let whole = self.whole.get(&(at.min(other), at.max(other)));
            if whole.is_none_or(|since| self.now.since(*since) > MEET) {
                laws.break_it(Law::OneHolder, format!("machines {other} and {at} answer at the same time"));
            }
        }
    }

    /// Judges where the VIP is once everything that could come of the last news has come.
    fn judge(&self, laws: &mut Laws) {
        let takes_part = |at: &usize| self.daemons[*at].machine.is_some() && !self.daemons[*at].is.frozen;
        let holds = |at: usize| self.answers(at);
        let all = || (0..self.daemons.len()).filter(takes_part);
        // A master of a cluster that was given up stays out, however well it serves.
        let is_fit = |at: &usize| self.daemons[*at].is.healthy && !self.hears_successor(*at);
        for at in all().filter(is_fit) {
            // A holder stays if only a peer hears it.
            let hears_holder = |peer: usize| all().any(|other| holds(other) && self.reach(peer, other));
            if !all().any(|peer| self.reach(at, peer) && hears_holder(peer)) {
                laws.break_it(Law::AHolder, format!("machine {at} is healthy, and reaches no holder of the VIP"));
            }
        }
        // In a partition, an unhealthy holder may not be heard by a healthy majority.
        let is_whole = self.cut.is_empty();
        if is_whole
            && let Some(ill) = all().find(|at| holds(*at) && !self.daemons[*at].is.healthy)
            && let Some(well) = all().find(|at| is_fit(at) && self.reach(ill, *at))
        {
            laws.break_it(Law::AHolder, format!("machine {ill} holds the VIP and fails, and machine {well} does not"));
        }
        if self.now.since(self.moved) < STILL {
            laws.break_it(Law::AHolder, "the VIP moves although nothing happens".to_owned());
        }
    }
}

fn sources(at: usize) -> Sources {
    match manifests::address(at) {
        IpAddr::V4(v4) => Sources { v4: Some(v4), v6: None },
        IpAddr::V6(v6) => Sources { v4: None, v6: Some(v6) },
    }
}

/// Returns the virtual router of a rendered configuration, as the daemon reads it.
pub(super) fn router(rendered: &[u8]) -> Router {
    Config::parse(rendered).unwrap().routers.remove(0)
}

impl State {
    /// Lets the virtual routers live until now.
    pub(super) fn wire_lives(&mut self) {
        self.wire.live(self.etcd.now, &mut self.laws);
    }

    /// Shows them what has changed.
    pub(super) fn wire_sees(&mut self) {
        let condition = |at: usize| {
            let machine = &self.machines[at];
            Condition {
                runs: machine.runs.clone().filter(|_| machine.on),
                frozen: machine.frozen_ms > self.etcd.now,
                healthy: self.serves_api(at),
                has_quorum: self.votes(at),
                is_arbiter: machine.is_arbiter(at),
            }
        };
        let conditions = (0..self.machines.len()).map(condition).collect();
        self.wire.see(conditions, &self.etcd.cut, &mut self.laws);
        for at in 0..self.machines.len() {
            self.machines[at].host.role = self.wire.role(at);
            self.machines[at].host.hears_successor = self.wire.hears_successor(at);
        }
    }
}
