//! The virtual router explored: every order of timers, packets and faults within the bounds that a test names, over the
//! machine that ships. [`world`] is what happens, [`clock`] how time passes without an end.
//!
//! A tick is 1/32 of an interval here, and priorities are far apart, so that skews are whole ticks: 4, 8, 12. What is
//! found is an inequality in d (delivery), r (drift), l (lateness of timers) and the differences of skews; spec/vrrp.md
//! has it for the priorities that ship.

mod bounds;
mod clock;
mod cuts;
mod votes;
mod world;

use super::Preempt;
use bounds::{Bounds, Fault};
use std::collections::HashSet;
use std::hash::{BuildHasherDefault, Hash, Hasher};
use world::{Event, World};

/// States by a number of 64 bits of each: two that share one would hide one of them, once in 3,000 runs of 10^8 states.
#[derive(Default)]
struct Number(u64);

impl Hasher for Number {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for part in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..part.len()].copy_from_slice(part);
            self.write_u64(u64::from_le_bytes(word));
        }
    }

    fn write_u64(&mut self, word: u64) {
        let mixed = (self.0.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 = mixed ^ (mixed >> 32);
    }

    fn write_u8(&mut self, word: u8) {
        self.write_u64(word.into());
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }

    fn write_usize(&mut self, word: usize) {
        self.write(&word.to_le_bytes());
    }
}

fn number(world: &World) -> u64 {
    let mut hasher = Number::default();
    world.hash(&mut hasher);
    hasher.finish()
}

/// More states than any bounds of `make test` have; those of `make prove` end before memory does.
const MOST: usize = 400_000;

/// The figures of one exploration.
#[derive(Debug, Default)]
struct Looked {
    states: usize,
    depth: usize,
    /// The most ticks for which two answered, and none did although nothing was wrong; the most transitions after a
    /// fault.
    together: u8,
    idle: u16,
    moves: u8,
}

/// Visits everything, breadth first. Fails with the shortest way to a state that must not be.
fn explore(bounds: &Bounds) -> Result<Looked, String> {
    let first = World::first(bounds);
    let mut seen: HashSet<u64, BuildHasherDefault<Number>> = HashSet::default();
    seen.insert(number(&first));
    // Of each state, by which event it came from which.
    let mut ways: Vec<(u32, Event)> = vec![(0, Event::Tick)];
    let (mut level, mut looked) = (vec![(0_u32, first)], Looked::default());
    while !level.is_empty() {
        if ways.len() > if wide() { MOST * 1000 } else { MOST } {
            return Err(format!("more than {} states", ways.len()));
        }
        let mut next = Vec::new();
        for (number_of, world) in &level {
            if let Err(fault) = world.check(bounds) {
                return Err(format!("{fault}\n{}", way(&ways, *number_of)));
            }
            looked.together = looked.together.max(world.together);
            looked.idle = looked.idle.max(world.idle);
            looked.moves = looked.moves.max(world.moves);
            for event in world.events(bounds) {
                let after = world.after(event, bounds);
                if seen.insert(number(&after)) {
                    next.push((u32::try_from(ways.len()).unwrap(), after));
                    ways.push((*number_of, event));
                }
            }
        }
        level = next;
        looked.depth += 1;
    }
    looked.states = ways.len();
    Ok(looked)
}

/// Tells how state `number` came about: each event with its tick.
fn way(ways: &[(u32, Event)], mut number: u32) -> String {
    let mut events = Vec::new();
    while number > 0 {
        let (before, event) = ways[usize::try_from(number).unwrap()];
        events.push(event);
        number = before;
    }
    let (mut tick, mut lines) = (0, String::new());
    for event in events.iter().rev() {
        match event {
            Event::Tick => tick += 1,
            event => lines += &format!("  tick {tick}: {event:?}\n"),
        }
    }
    lines
}

/// Explores, prints what was looked at, and fails on a state that must not be.
#[expect(clippy::disallowed_methods, reason = "how long it took is part of what it prints")]
fn holds(what: &str, bounds: &Bounds) -> Looked {
    let start = std::time::Instant::now();
    let looked = explore(bounds).unwrap_or_else(|fault| panic!("{what}: {fault}"));
    println!(
        "{what}: {} states, depth {}, in {:.1?}; two for {} ticks, none for {}, {} transitions",
        looked.states,
        looked.depth,
        start.elapsed(),
        looked.together,
        looked.idle,
        looked.moves
    );
    looked
}

/// Two routers, one of them Active, and no fault.
const CALM: Bounds = Bounds {
    routers: 2,
    preempt: Preempt::Never,
    delay: 1,
    late: 0,
    drift: [0; 5],
    slack: 0,
    settling: 2,
    faults: 0,
    kinds: &[],
    together: 0,
    cold: false,
    first: 0,
    votes: false,
    etcd: false,
    strands: false,
    dead: None,
    arbiter: None,
};

/// All that may go wrong.
const ANYTHING: &[Fault] = &[
    Fault::Freeze,
    Fault::Crash,
    Fault::Kill,
    Fault::Flip,
    Fault::Reload,
    Fault::Refuse,
    Fault::Gag,
    Fault::Lose,
    Fault::Repeat,
];

/// Any two of these together. A living Active whose daemon stands still while it is taken over from has its lease as
/// the limit, and a packet that is lost was not delivered (spec/vrrp.md).
const ANY_TWO: &[Fault] =
    &[Fault::Crash, Fault::Kill, Fault::Flip, Fault::Reload, Fault::Refuse, Fault::Gag, Fault::Repeat];

/// Bounds of `make test`, or the wider ones of `make prove`.
fn wide() -> bool {
    std::env::var_os("QUORATE_PROVE").is_some()
}

/// Prints the shortest way to two holders within these bounds.
fn two_answer(what: &str, bounds: &Bounds) {
    let way = explore(bounds).expect_err(what);
    assert!(way.starts_with("two answer"), "{what}: {way}");
    println!("{what}: {way}");
}

#[test]
fn at_most_one_answers_whatever_one_thing_goes_wrong() {
    holds("2 routers, 1 fault of any kind", &Bounds { faults: 1, kinds: ANYTHING, ..CALM });
    let kinds = &[Fault::Freeze, Fault::Crash, Fault::Flip, Fault::Reload];
    holds("3 routers, 1 fault", &Bounds { routers: 3, faults: 1, kinds, ..CALM });
    if wide() {
        let (delay, settling) = (2, 4);
        let wider = Bounds { delay, settling, kinds: ANYTHING, ..CALM };
        holds("3 routers, 1 fault of any kind", &Bounds { routers: 3, faults: 1, ..wider });
        holds("2 routers, late timers, 1 fault of any kind", &Bounds { late: 2, faults: 1, ..wider });
        // Four healthy Backups that take over from one that fails have more orders than memory.
        let kinds = &[Fault::Freeze, Fault::Crash];
        holds("5 routers, 1 fault", &Bounds { routers: 5, faults: 1, kinds, ..CALM });
        holds("2 routers, 2 faults", &Bounds { faults: 2, kinds: ANY_TWO, ..wider });
        let kinds = &[Fault::Crash, Fault::Kill, Fault::Flip, Fault::Reload];
        holds("2 routers, 3 faults", &Bounds { faults: 3, kinds, ..CALM });
        holds("3 routers, 2 faults", &Bounds { routers: 3, faults: 2, kinds: &[Fault::Crash, Fault::Flip], ..CALM });
    }
}

#[test]
fn masters_that_start_at_any_moments_never_answer_together() {
    let cold = Bounds { cold: true, delay: 2, ..CALM };
    holds("2 routers that start", &Bounds { settling: 2, ..cold });
    two_answer("a claim shorter than a delivery", &Bounds { settling: 1, ..cold });
    two_answer("as it was before claims", &Bounds { settling: 0, delay: 1, ..cold });
    if wide() {
        holds("3 routers that start", &Bounds { routers: 3, settling: 1, delay: 1, ..cold });
    }
}

#[test]
fn who_is_taken_over_from_lets_go_before_its_successor_answers() {
    let flip = Bounds { faults: 1, kinds: &[Fault::Flip], delay: 4, ..CALM };
    holds("an unhealthy Active", &Bounds { settling: 4, ..flip });
    two_answer("a claim shorter than a delivery", &Bounds { settling: 3, ..flip });
    // One that is healthy again goes on, and its answer to the claim has to come back.
    let twice = Bounds { faults: 2, delay: 2, ..flip };
    holds("one that is healthy again", &Bounds { settling: 4, ..twice });
    two_answer("a claim shorter than two deliveries", &Bounds { settling: 3, ..twice });
    let preempt = Bounds { preempt: Preempt::AtOnce, faults: 1, kinds: &[Fault::Crash], ..CALM };
    holds("preemption", &preempt);
    two_answer("preemption without a claim", &Bounds { settling: 0, ..preempt });
}

/// A lease has 88 ticks. A successor answers after 104, its down interval. An Active that sent nothing for 96 goes on,
/// and has to be heard before that.
#[test]
fn a_frozen_active_is_silent_before_its_successor_speaks() {
    let freeze = Bounds { faults: 1, kinds: &[Fault::Freeze], ..CALM };
    holds("a kernel that keeps a lease too long", &Bounds { slack: 16, ..freeze });
    two_answer("by a tick more", &Bounds { slack: 17, ..freeze });
    holds("a clock that is slow by 5 %", &Bounds { drift: [-50, 0, 0, 0, 0], ..freeze });
    two_answer("by 10 %", &Bounds { drift: [-100, 0, 0, 0, 0], ..freeze });
    if wide() {
        holds("a clock that is slow by 6 %", &Bounds { drift: [-60, 0, 0, 0, 0], ..freeze });
        holds("clocks that drift apart", &Bounds { drift: [-30, 30, 0, 0, 0], ..freeze });
    }
}

/// The limits that spec/vrrp.md accepts. Were these not found, the others would prove nothing.
#[test]
fn the_known_limits_are_what_is_found_beyond_the_bounds() {
    let two = Bounds { faults: 2, ..CALM };
    two_answer("frozen while it is taken over from", &Bounds { kinds: &[Fault::Freeze, Fault::Flip], ..two });
    let lost = Bounds { kinds: &[Fault::Flip, Fault::Lose], ..two };
    two_answer("a lost claim", &lost);
    let looked = holds("a lost claim, for less than an interval", &Bounds { together: 31, ..lost });
    assert!(looked.together > 0);
}
