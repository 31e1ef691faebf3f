//! The world of the exploration: hosts with the machine that ships, a kernel that keeps leases, and a wire on which
//! what is sent arrives at any tick within a bound.

mod choices;
mod laws;

use self::laws::hearers_after;
use super::super::{
    Action, AddressesChanged, Etcd, Event as Input, Health, Heard, Machine, Preempt, Report, Rules, Sources, VoteView,
};
use super::bounds::{Bounds, address, rules};
use super::clock::{self, NOW};
use super::cuts::{Cut, Cuts};
use crate::time::{Interval, Time};
use std::net::IpAddr;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Life {
    Up,
    Frozen,
    Down,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Node {
    machine: Machine,
    life: Life,
    refused: bool,
    gagged: bool,
    /// Its own probes fail.
    fails: bool,
    /// The ticks for which its member has had no quorum, up to those after which it is stranded.
    leaderless: u32,
    /// Until when the kernel answers for the addresses, by this host's clock.
    lease: Time,
    installed: bool,
    /// Packets that arrived while it was frozen, each with its time.
    queue: Vec<(Time, Flying)>,
}

impl Node {
    fn answers(&self) -> bool {
        self.installed && self.lease > NOW
    }

    fn due(&self) -> Option<Duration> {
        let due = self.machine.next_timeout().into_iter().chain(self.machine.report_due()).min();
        let due = due.filter(|due| self.life == Life::Up && *due <= NOW);
        due.map(|due| NOW.since(due))
    }
}

/// A packet on its way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Flying {
    to: u8,
    from: u8,
    priority: u8,
    age: u8,
    /// The packet is this report, and no advertisement.
    report: Option<Report>,
}

/// One step. What happens at one moment happens in every order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    Tick,
    Fire(u8),
    Deliver(Flying),
    Lose(Flying),
    Repeat(Flying),
    Freeze(u8),
    Thaw(u8),
    Crash(u8),
    Kill(u8),
    Start(u8),
    Flip(u8),
    Reload(u8),
    Refuse(u8, bool),
    Gag(u8, bool),
    Cut(Cut),
    Mend(Cut),
}

/// A state of everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct World {
    nodes: Vec<Node>,
    flying: Vec<Flying>,
    faults: u8,
    cuts: Cuts,
    /// The hosts that have always heard the first Active, one bit each; none once it may lose the addresses.
    hearers: Option<u8>,
    /// For how many ticks two have answered.
    pub(super) together: u8,
    /// For how many ticks none has answered, with every host that is there in order.
    pub(super) idle: u16,
    /// Transitions since the last fault, or the end of one.
    pub(super) moves: u8,
}

impl World {
    /// Returns the world in which all hosts are there; the first is Active, or none is.
    pub(super) fn first(bounds: &Bounds) -> Self {
        let nodes = (0..bounds.routers).map(|at| Node {
            machine: Machine::new(rules(at, bounds)),
            life: Life::Down,
            refused: false,
            gagged: false,
            fails: false,
            leaderless: 0,
            lease: Time::default(),
            installed: false,
            queue: Vec::new(),
        });
        let mut world = Self { nodes: nodes.collect(), faults: bounds.faults, ..Self::default() };
        if !bounds.cold {
            let first = bounds.first;
            let others = (0..bounds.routers).filter(|at| *at != first);
            world = world.after(Event::Start(first), bounds).until(bounds, |it| it.nodes[usize::from(first)].answers());
            others.clone().for_each(|at| world = world.after(Event::Start(at), bounds));
            world.hearers = (bounds.preempt == Preempt::Never).then(|| others.map(|at| 1 << at).sum());
            let is_whole = |view: VoteView| view.fallback.is_none() && view.unheard.is_empty();
            let heard = |node: &Node| {
                node.machine.active() == Some(address(first)) && node.machine.vote_view(NOW).is_none_or(is_whole)
            };
            world = world.until(bounds, |world| world.nodes.iter().all(heard) && world.flying.is_empty());
            if let Some(dead) = bounds.dead {
                world.down(dead, bounds);
                world.hearers = world.hearers.and_then(|hearers| hearers_after(hearers, Event::Crash(dead), bounds));
                let is_forgotten =
                    |node: &Node| node.machine.vote_view(NOW).is_some_and(|it| it.silent.contains(&dead));
                world = world.until(bounds, |it| is_forgotten(&it.nodes[usize::from(first)]) && it.flying.is_empty());
            }
            world.calmed();
        }
        world
    }

    /// Runs without a fault, and with packets that arrive at once.
    fn until(mut self, bounds: &Bounds, is_so: impl Fn(&Self) -> bool) -> Self {
        while !is_so(&self) {
            let events = self.events(&Bounds { kinds: &[], ..*bounds });
            let arrival = events.iter().find(|event| matches!(event, Event::Deliver(_)));
            let due = events.iter().find(|event| matches!(event, Event::Fire(_)));
            self = self.after(*arrival.or(due).unwrap_or(&Event::Tick), bounds);
        }
        self
    }

    /// Returns the world once `event` has happened.
    pub(super) fn after(&self, event: Event, bounds: &Bounds) -> Self {
        let mut world = self.clone();
        world.hearers = self.hearers.and_then(|hearers| hearers_after(hearers, event, bounds));
        match event {
            Event::Cut(cut) => {
                world.cuts.add(cut);
                world.spend();
            }
            Event::Mend(cut) => {
                world.cuts.remove(cut);
                world.calmed();
            }
            Event::Tick => world.tick(bounds),
            Event::Fire(at) => {
                let machine = &mut world.nodes[usize::from(at)].machine;
                let is_timeout = machine.next_timeout().is_some_and(|due| due <= NOW);
                machine.handle(if is_timeout { Input::Timeout } else { Input::ReportDue }, NOW);
                world.act(at, bounds);
            }
            Event::Deliver(flying) => world.arrive(flying, false, bounds),
            Event::Repeat(flying) => {
                world.arrive(flying, true, bounds);
                world.spend();
            }
            Event::Lose(flying) => {
                world.flying.retain_once(flying);
                world.spend();
            }
            Event::Freeze(at) => {
                world.nodes[usize::from(at)].life = Life::Frozen;
                world.spend();
            }
            Event::Thaw(at) => {
                world.nodes[usize::from(at)].life = Life::Up;
                world.calmed();
                for (moment, flying) in std::mem::take(&mut world.nodes[usize::from(at)].queue) {
                    world.hear(flying, moment, bounds);
                }
            }
            Event::Crash(at) => {
                world.down(at, bounds);
                world.spend();
            }
            Event::Kill(at) => {
                world.spend();
                world.nodes[usize::from(at)].machine.handle(Input::Stop, NOW);
                world.act(at, bounds);
                world.down(at, bounds);
            }
            Event::Start(at) => {
                let node = &mut world.nodes[usize::from(at)];
                node.life = Life::Up;
                let IpAddr::V4(v4) = address(at) else { unreachable!() };
                node.machine.handle(Input::Link(Sources { v4: Some(v4), v6: None }), NOW);
                world.act(at, bounds);
                world.calmed();
            }
            Event::Flip(at) => {
                world.spend();
                world.nodes[usize::from(at)].fails ^= true;
                world.probe(at, bounds);
            }
            Event::Reload(at) => {
                world.spend();
                let machine = &mut world.nodes[usize::from(at)].machine;
                let own = rules(at, bounds);
                let moved = Rules { only_votes: own.only_votes, ..rules((at + 1) % bounds.routers, bounds) };
                let next = if machine.rules == own { moved } else { own };
                machine.handle(Input::Reconfigured(next, AddressesChanged::No), NOW);
                world.act(at, bounds);
            }
            Event::Refuse(at, refused) => {
                world.nodes[usize::from(at)].refused = refused;
                if refused { world.spend() } else { world.calmed() }
            }
            Event::Gag(at, gagged) => {
                world.nodes[usize::from(at)].gagged = gagged;
                if gagged { world.spend() } else { world.calmed() }
            }
        }
        world
    }

    /// Tells a host's machine its health.
    fn probe(&mut self, at: u8, bounds: &Bounds) {
        let node = &mut self.nodes[usize::from(at)];
        let health =
            if node.fails || node.leaderless == stranded_after(at) { Health::Unhealthy } else { Health::Healthy };
        if node.life == Life::Up && node.machine.health != health {
            node.machine.handle(Input::Health(health), NOW);
            self.calmed();
            self.act(at, bounds);
        }
    }

    fn spend(&mut self) {
        self.faults -= 1;
        self.calmed();
    }

    fn calmed(&mut self) {
        (self.idle, self.moves) = (0, 0);
    }

    fn down(&mut self, at: u8, bounds: &Bounds) {
        let node = &mut self.nodes[usize::from(at)];
        node.machine = Machine::new(rules(at, bounds));
        (node.life, node.lease, node.installed) = (Life::Down, Time::default(), false);
        (node.refused, node.gagged, node.fails, node.leaderless) = (false, false, false, 0);
        node.queue.clear();
        self.flying.retain(|flying| flying.to != at);
    }

    fn arrive(&mut self, flying: Flying, stays: bool, bounds: &Bounds) {
        if !stays {
            self.flying.retain_once(flying);
        }
        let node = &mut self.nodes[usize::from(flying.to)];
        match node.life {
            _ if self.cuts.drops(flying.from, flying.to) => {}
            Life::Frozen => {
                // Of the same word from one host the last decides.
                node.queue.retain(|(_, waiting)| *waiting != Flying { age: 0, ..flying });
                node.queue.push((NOW, Flying { age: 0, ..flying }));
            }
            Life::Up => self.hear(flying, NOW, bounds),
            Life::Down => {}
        }
    }

    /// As `Router::handle_datagram`: a Backup counts from the arrival.
    fn hear(&mut self, flying: Flying, arrived: Time, bounds: &Bounds) {
        let machine = &mut self.nodes[usize::from(flying.to)].machine;
        let moment = if machine.state() == super::super::State::Backup { arrived } else { NOW };
        let (source, priority) = (address(flying.from), flying.priority);
        let advert = Input::Heard(Heard { source, priority, interval: Interval::SECOND });
        machine.handle(flying.report.map_or(advert, Input::Report), moment);
        self.act(flying.to, bounds);
    }

    fn act(&mut self, at: u8, bounds: &Bounds) {
        let own = usize::from(at);
        while let Some(action) = self.nodes[own].machine.poll_action() {
            let node = &mut self.nodes[own];
            match action {
                Action::SendAdvert { .. } if node.gagged => node.machine.handle(Input::Unsent, NOW),
                Action::SendAdvert { priority } => self.send(at, priority, None),
                Action::SendReport(report) | Action::Proclaim(report) => self.send(at, 0, Some(report)),
                Action::ExtendLease { until } => node.lease = until.after(clock::tick() * u32::from(bounds.slack)),
                Action::InstallVip | Action::RenewVip if node.refused => node.machine.handle(Input::VipRefused, NOW),
                Action::InstallVip | Action::RenewVip => {
                    node.installed = true;
                    node.machine.handle_vip_accepted(NOW);
                }
                Action::RemoveVip { .. } => (node.lease, node.installed) = (Time::default(), false),
                Action::Moved { .. } => self.moves = self.moves.saturating_add(1),
                Action::Announce | Action::Remark(_) => {}
            }
        }
        clock::forget(&mut self.nodes[own].machine);
    }

    fn send(&mut self, from: u8, priority: u8, report: Option<Report>) {
        for (to, node) in (0_u8..).zip(&self.nodes) {
            if to != from && node.life != Life::Down {
                self.flying.push(Flying { to, from, priority, age: 0, report });
            }
        }
        let votes = self.nodes[0].machine.vote.is_some();
        self.flying.sort_by_key(|it| (it.to, it.from, (!votes).then_some((it.priority, it.age))));
    }

    fn tick(&mut self, bounds: &Bounds) {
        let answering = self.nodes.iter().filter(|node| node.answers()).count();
        self.together = if answering > 1 && self.cuts.is_empty() { self.together + 1 } else { 0 };
        let sound = |node: &Node| node.life != Life::Frozen && !node.refused && !node.gagged;
        // Without etcd's evidence, a voter that lacks a majority claims only if it is healthy.
        let fit = |node: &Node| {
            let may_claim = node.machine.health == Health::Healthy || bounds.etcd || !bounds.votes;
            node.life == Life::Up && may_claim && !node.machine.rules.only_votes
        };
        let calm = self.nodes.iter().all(sound) && self.nodes.iter().any(fit);
        let reads: Vec<_> = (0..bounds.routers).map(|at| self.reaches_majority(at)).collect();
        let promised = self.nodes.iter().zip(&reads).any(|(node, reads)| fit(node) && *reads);
        let calm = calm && (promised || !bounds.etcd);
        for (at, (node, reads)) in (0..).zip(self.nodes.iter_mut().zip(reads)).filter(|_| bounds.etcd) {
            node.leaderless = if reads || !bounds.strands { 0 } else { stranded_after(at).min(node.leaderless + 1) };
            let since = if let Etcd::Quorum { since, .. } = node.machine.etcd { since } else { NOW };
            node.machine.etcd = if reads { Etcd::Quorum { since, last: NOW } } else { Etcd::Unknown };
        }
        self.idle = if calm && answering == 0 { self.idle + 1 } else { 0 };
        // A kernel that goes on refusing costs a try every 30 s (refusal.rs): no end of that is promised.
        self.moves = if calm { self.moves } else { 0 };
        self.flying.iter_mut().for_each(|flying| flying.age += 1);
        for (node, drift) in self.nodes.iter_mut().zip(bounds.drift) {
            let span = clock::tick() * u32::try_from(1000 + drift).unwrap() / 1000;
            clock::age(&mut node.machine, span);
            node.lease = if node.answers() { clock::aged(node.lease, span) } else { Time::default() };
            node.queue.iter_mut().for_each(|(arrived, _)| *arrived = clock::aged(*arrived, span));
        }
        (0..bounds.routers).for_each(|at| self.probe(at, bounds));
    }

    fn reaches_majority(&self, at: u8) -> bool {
        let running = (0_u8..).zip(&self.nodes).filter(|(_, node)| node.life != Life::Down);
        let reached = running.filter(|(other, _)| !self.cuts.drops(at, *other) && !self.cuts.drops(*other, at));
        reached.count() > self.nodes.len() / 2
    }
}

/// Returns the ticks without a quorum after which a host is stranded. Members notice that one after the other.
fn stranded_after(at: u8) -> u32 {
    (12 + 4 * u32::from(at)) * clock::TICKS
}

trait RetainOnce {
    fn retain_once(&mut self, gone: Flying);
}

impl RetainOnce for Vec<Flying> {
    /// Takes out one of those that are alike.
    fn retain_once(&mut self, gone: Flying) {
        let at = self.iter().position(|flying| *flying == gone).unwrap();
        self.remove(at);
    }
}
