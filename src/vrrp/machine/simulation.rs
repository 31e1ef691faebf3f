//! Three machines on a simulated wire, with faults from a generator: what must hold whatever happens.
//!
//! Deterministic: a failing case is printed by proptest as the list of its faults. Frozen nodes neither receive nor
//! fire until they thaw, and then find everything that came in between waiting for them, as with real sockets.

use super::*;
use crate::packet::{Family, Version};
use proptest::prelude::*;
use std::net::Ipv4Addr;
use std::time::Duration;

const NODES: usize = 3;
/// Shorter than the difference between two skews at one second, 3.9 ms: a real network's delay.
const DELAY: Duration = Duration::from_micros(700);
/// Once the faults are over, a new Active is there after the longest Active_Down_Interval and one interval of
/// listening, or after the hold-off of masters whose kernel refused.
const CALM: Duration = Duration::from_secs(45);

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// The daemon stops doing anything, and its state stays.
    Freeze(usize),
    Thaw(usize),
    /// The daemon is gone, and its unit resigns for it if it held the address.
    Crash(usize),
    Start(usize),
    /// An ordered stop.
    Stop(usize),
    Unhealthy(usize),
    Healthy(usize),
    /// The kernel refuses the address to this node.
    Refuse(usize),
    Accept(usize),
    /// Nothing that this node sends arrives any more.
    Mute(usize),
    Unmute(usize),
    /// The kernel of this node refuses to send.
    Gag(usize),
    Ungag(usize),
    /// Nothing arrives from this node, and nothing at it.
    Cut(usize),
    Join(usize),
}

struct Node {
    machine: Machine,
    frozen: bool,
    mute: bool,
    gagged: bool,
    cut: bool,
    transitions: u32,
    refused: bool,
    /// Until when the kernel answers for the address.
    lease: Time,
    /// Advertisements that arrived and are not processed yet.
    queue: VecDeque<Heard>,
}

struct Wire {
    now: Time,
    nodes: Vec<Node>,
    /// In flight: when it arrives, for whom, what.
    flying: Vec<(Time, usize, Heard)>,
    overlap: Option<String>,
}

impl Wire {
    fn new(rules: impl Fn(usize) -> Rules) -> Self {
        let nodes = (0..NODES).map(|at| Node {
            machine: Machine::new(rules(at)),
            frozen: false,
            mute: false,
            gagged: false,
            cut: false,
            transitions: 0,
            refused: false,
            lease: Time::default(),
            queue: VecDeque::new(),
        });
        let mut wire =
            Self { now: Time::from_nanos(1_000_000_000), nodes: nodes.collect(), flying: Vec::new(), overlap: None };
        for at in 0..NODES {
            wire.nodes[at].machine.handle_link(sources(at), wire.now);
            wire.act(at);
        }
        wire
    }

    fn act(&mut self, at: usize) {
        while let Some(action) = self.nodes[at].machine.poll_action() {
            match action {
                Action::SendAdvert { .. } if self.nodes[at].gagged => self.nodes[at].machine.handle_unsent(self.now),
                Action::SendAdvert { priority } => (0..NODES).for_each(|to| self.carry(at, to, priority)),
                Action::Moved { .. } => self.nodes[at].transitions += 1,
                Action::ExtendLease { until } => {
                    for other in (0..NODES).filter(|other| *other != at) {
                        if self.nodes[other].lease > self.now {
                            let text = format!("{at} and {other} both answer at {:?}", self.now);
                            self.overlap.get_or_insert(text);
                        }
                    }
                    self.nodes[at].lease = until;
                }
                Action::InstallVip | Action::RenewVip if self.nodes[at].refused => {
                    self.nodes[at].machine.handle_vip_refused(self.now);
                }
                Action::InstallVip => self.nodes[at].machine.handle_vip_accepted(self.now),
                Action::RemoveVip { .. } => self.nodes[at].lease = self.now,
                _ => {}
            }
        }
    }

    fn carry(&mut self, from: usize, to: usize, priority: u8) {
        let node = &self.nodes[from];
        if from != to && !node.mute && !node.cut {
            let heard = Heard { source: address(from), priority, interval: Interval::SECOND };
            self.flying.push((self.now.after(DELAY), to, heard));
        }
    }

    /// Hears what waits before any timer fires.
    fn turn(&mut self, at: usize) {
        while let Some(heard) = self.nodes[at].queue.pop_front() {
            self.nodes[at].machine.handle_packet(heard, self.now);
            self.act(at);
        }
        if self.nodes[at].machine.next_timeout().is_some_and(|deadline| deadline <= self.now) {
            self.nodes[at].machine.handle_timeout(self.now);
            self.act(at);
        }
    }

    fn run_until(&mut self, end: Time) {
        loop {
            let timers = self.nodes.iter().filter(|node| !node.frozen).filter_map(|node| node.machine.next_timeout());
            let next = timers.chain(self.flying.iter().map(|(arrival, ..)| *arrival)).min();
            let Some(next) = next.filter(|next| *next <= end) else { break };
            self.now = self.now.max(next);
            let now = self.now;
            for (_, to, heard) in self.flying.extract_if(.., |(arrival, ..)| *arrival <= now) {
                if !self.nodes[to].cut {
                    self.nodes[to].queue.push_back(heard);
                }
            }
            for at in 0..NODES {
                if !self.nodes[at].frozen {
                    self.turn(at);
                }
            }
        }
        self.now = end;
    }

    fn suffer(&mut self, fault: Fault) {
        match fault {
            Fault::Freeze(at) => self.nodes[at].frozen = true,
            Fault::Thaw(at) => {
                self.nodes[at].frozen = false;
                self.turn(at);
            }
            // The address is taken off and a resignation sent: what an ordered stop does, without the daemon.
            Fault::Crash(at) | Fault::Stop(at) => {
                self.nodes[at].machine.stop();
                self.nodes[at].frozen = false;
                self.nodes[at].queue.clear();
                self.act(at);
            }
            Fault::Start(at) => {
                self.nodes[at].machine.handle_link(sources(at), self.now);
                self.act(at);
            }
            Fault::Unhealthy(at) | Fault::Healthy(at) => {
                let unhealthy = matches!(fault, Fault::Unhealthy(_));
                let health = if unhealthy { Health::Unhealthy } else { Health::Healthy };
                self.nodes[at].machine.handle_health(health, self.now);
                self.act(at);
            }
            Fault::Refuse(at) => self.nodes[at].refused = true,
            Fault::Accept(at) => self.nodes[at].refused = false,
            Fault::Mute(at) => self.nodes[at].mute = true,
            Fault::Unmute(at) => self.nodes[at].mute = false,
            Fault::Gag(at) => self.nodes[at].gagged = true,
            Fault::Ungag(at) => self.nodes[at].gagged = false,
            Fault::Cut(at) => self.nodes[at].cut = true,
            Fault::Join(at) => self.nodes[at].cut = false,
        }
    }

    fn cure(&mut self, at: usize) {
        for cure in [Fault::Unmute, Fault::Join, Fault::Ungag, Fault::Accept, Fault::Thaw, Fault::Start] {
            self.suffer(cure(at));
        }
    }

    fn actives(&self) -> Vec<usize> {
        (0..NODES).filter(|at| self.nodes[*at].machine.state() == State::Active).collect()
    }
}

fn address(at: usize) -> IpAddr {
    sources(at).v4.unwrap().into()
}

fn sources(at: usize) -> Sources {
    let octet = u8::try_from(11 + at).unwrap();
    Sources { v4: Some(Ipv4Addr::new(10, 9, 0, octet)), v6: None }
}

fn rules(at: usize, preempt: Preempt) -> Rules {
    let priority = 254 - u8::try_from(at).unwrap();
    Rules {
        version: Version::V3,
        priority,
        unhealthy_priority: priority - 16,
        healthy_from: 252,
        seat: None,
        only_votes: false,
        sealed: false,
        incarnation: None,
        interval: Interval::SECOND,
        preempt,
        lead: Family::V4,
        settling: settling(Version::V3, Interval::SECOND),
        lifetime: Duration::from_secs(10),
    }
}

/// Faults of these kinds, each with the milliseconds until it strikes.
fn faults(kinds: &'static [fn(usize) -> Fault]) -> impl Strategy<Value = Vec<(u64, Fault)>> {
    let fault = (prop::sample::select(kinds), 0..NODES).prop_map(|(kind, at)| kind(at));
    prop::collection::vec((0_u64..4000, fault), 1..25)
}

const STANDSTILLS: &[fn(usize) -> Fault] = &[
    Fault::Freeze,
    Fault::Thaw,
    Fault::Crash,
    Fault::Stop,
    Fault::Start,
    Fault::Refuse,
    Fault::Accept,
    Fault::Gag,
    Fault::Ungag,
];
const EVERYTHING: &[fn(usize) -> Fault] = &[
    Fault::Freeze,
    Fault::Thaw,
    Fault::Crash,
    Fault::Stop,
    Fault::Start,
    Fault::Unhealthy,
    Fault::Healthy,
    Fault::Refuse,
    Fault::Accept,
    Fault::Mute,
    Fault::Unmute,
    Fault::Gag,
    Fault::Ungag,
    Fault::Cut,
    Fault::Join,
];

fn strike(wire: &mut Wire, faults: &[(u64, Fault)]) {
    for (milliseconds, fault) in faults {
        let at = wire.now.after(Duration::from_millis(*milliseconds));
        wire.run_until(at);
        wire.suffer(*fault);
    }
}

/// Found by the property below: the former Active, frozen, dies just when its successor has started and freezes as
/// well.
#[test]
fn f7_a_resignation_for_a_former_active_starts_nobody_over_its_successor() {
    let mut wire = Wire::new(|at| rules(at, Preempt::Never));
    strike(
        &mut wire,
        &[
            (899, Fault::Freeze(2)),
            (2109, Fault::Freeze(0)),
            (0, Fault::Thaw(2)),
            (3013, Fault::Freeze(1)),
            (0, Fault::Crash(0)),
        ],
    );
    wire.run_until(wire.now.after(Duration::from_secs(2)));
    assert_eq!(wire.overlap, None);
}

proptest! {
    /// However daemons freeze, thaw, crash, stop and start on a wire that delivers: no two kernels answer at one time.
    #[test]
    fn two_never_answer_while_the_wire_delivers(faults in faults(STANDSTILLS)) {
        let mut wire = Wire::new(|at| rules(at, Preempt::Never));
        strike(&mut wire, &faults);
        prop_assert_eq!(wire.overlap, None);
    }

    /// Whatever happened: once it is over, one is Active, all know it, and it stays.
    #[test]
    fn after_any_faults_exactly_one_is_active_and_stays(faults in faults(EVERYTHING), preempting in any::<bool>()) {
        let preempt = if preempting { Preempt::AtOnce } else { Preempt::Never };
        let mut wire = Wire::new(|at| rules(at, preempt));
        strike(&mut wire, &faults);
        for at in 0..NODES {
            wire.cure(at);
        }
        wire.run_until(wire.now.after(CALM));
        let actives = wire.actives();
        prop_assert_eq!(actives.len(), 1);
        let expected: Option<IpAddr> = sources(actives[0]).v4.map(IpAddr::from);
        prop_assert!(wire.nodes.iter().all(|node| node.machine.active() == expected));
        wire.run_until(wire.now.after(CALM));
        prop_assert_eq!(wire.actives(), actives);
    }
}

/// Returns a wire with one Active, its addresses there, all in the same cluster.
fn settled() -> Wire {
    let mut wire = Wire::new(|at| rules(at, Preempt::Never));
    wire.run_until(wire.now.after(Duration::from_secs(10)));
    assert_eq!(wire.actives(), [0]);
    wire
}

#[test]
fn where_every_master_fails_one_stays_and_nothing_moves() {
    let mut wire = settled();
    strike(&mut wire, &[(0, Fault::Unhealthy(1)), (0, Fault::Unhealthy(2)), (0, Fault::Unhealthy(0))]);
    wire.run_until(wire.now.after(CALM * 10));
    assert_eq!(wire.actives(), [0]);
    assert!(wire.nodes.iter().all(|node| node.transitions <= 2), "two of them are the start");
}

/// Another host says in the Active's name that it is unhealthy, again and again.
#[test]
fn a_forged_word_of_bad_health_moves_the_vip_to_the_first_master_at_most() {
    let mut wire = settled();
    assert_eq!(wire.actives(), [0]);
    let forge = |wire: &mut Wire, active: usize| {
        let priority = rules(active, Preempt::Never).unhealthy_priority;
        let heard = Heard { source: address(active), priority, interval: Interval::SECOND };
        let others = (0..NODES).filter(|to| *to != active).map(|to| (wire.now, to, heard));
        wire.flying.extend(others.collect::<Vec<_>>());
        wire.run_until(wire.now.after(Duration::from_millis(300)));
    };
    (0..50).for_each(|_| forge(&mut wire, 0));
    assert_eq!((wire.actives(), wire.nodes[0].transitions), (vec![0], 2), "the first master answers, and stays");
    strike(&mut wire, &[(0, Fault::Stop(0)), (500, Fault::Start(0)), (4000, Fault::Join(0))]);
    assert_eq!(wire.actives(), [1]);
    forge(&mut wire, 1);
    assert_eq!(wire.actives(), [0], "one that prefers another yields, once");
    (0..50).for_each(|_| forge(&mut wire, 0));
    assert_eq!((wire.actives(), wire.overlap), (vec![0], None));
}

#[test]
fn a_cluster_that_was_never_healthy_has_its_address_all_the_same() {
    let mut wire = Wire::new(|at| rules(at, Preempt::Never));
    for at in 0..NODES {
        let mut machine = Machine::new(rules(at, Preempt::Never));
        machine.handle_health(Health::Unhealthy, wire.now);
        wire.nodes[at].machine = machine;
    }
    // The first master of a cluster, long before the others.
    wire.suffer(Fault::Start(0));
    wire.run_until(wire.now.after(CALM * 10));
    assert_eq!(wire.actives(), [0]);
}

#[test]
fn who_cannot_send_is_not_active_and_another_takes_over() {
    let mut wire = settled();
    strike(&mut wire, &[(0, Fault::Gag(0))]);
    wire.run_until(wire.now.after(Duration::from_secs(5)));
    assert_eq!((wire.actives(), wire.overlap.take()), (vec![1], None));
    // None can: none is, and none pretends; the first that can again is.
    strike(&mut wire, &[(0, Fault::Gag(1)), (0, Fault::Gag(2))]);
    wire.run_until(wire.now.after(CALM));
    assert_eq!(wire.actives(), [0_usize; 0]);
    let before: Vec<u32> = wire.nodes.iter().map(|node| node.transitions).collect();
    wire.run_until(wire.now.after(CALM));
    assert_eq!(wire.nodes.iter().map(|node| node.transitions).collect::<Vec<_>>(), before, "trying is no transition");
    wire.suffer(Fault::Ungag(2));
    wire.run_until(wire.now.after(Duration::from_secs(5)));
    assert_eq!(wire.actives(), [2]);
}

#[test]
fn the_simulation_can_see_two_holders() {
    // Deaf to each other, both answer: if this were not seen, the property above would prove nothing.
    let mut wire = Wire::new(|at| rules(at, Preempt::Never));
    strike(&mut wire, &[(0, Fault::Mute(0)), (0, Fault::Mute(1)), (0, Fault::Mute(2))]);
    wire.run_until(wire.now.after(CALM));
    assert_eq!(wire.actives().len(), NODES);
    assert!(wire.overlap.is_some());
}
