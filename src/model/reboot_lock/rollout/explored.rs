//! Every order of events in a roll over three masters, with the shipped functions: a master decides, takes the turn and
//! decides again at any later moment; it comes back, notes a failure and gives its turn back in three steps, and may be
//! stopped between any two. VIP and leadership move to any other master.

use super::tests::{failure, told, version};
use super::*;
use crate::reboot_lock::testing::{boot, name, turn};
use std::collections::HashSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum At {
    Up,
    /// It decided to go, and did not ask for the turn yet.
    Decided,
    /// It has the turn.
    Away,
    /// It is back in another boot, with the turn.
    Back,
    /// It has noted that the image failed.
    Noted,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct World {
    at: [At; 3],
    new: [bool; 3],
    tried: [bool; 3],
    active: usize,
    leader: usize,
    failed: bool,
}

/// The facts that stay: whether the new version is good, and the master that goes first.
#[derive(Debug, Clone, Copy)]
struct Terms {
    good: bool,
    canary: Option<usize>,
}

impl World {
    fn told(&self, master: usize, terms: Terms) -> Told {
        let slot = if self.tried[master] && !terms.good { Slot::Failed } else { Slot::Ready };
        told(if self.new[master] { "2" } else { "1" }, slot).unwrap()
    }

    fn place(&self, master: usize) -> Place {
        match master {
            master if master == self.active => Place::Active,
            master if master == self.leader => Place::Leader,
            _ => Place::Backup,
        }
    }

    fn next(&self, master: usize, terms: Terms) -> Next {
        let peers = (0..3).filter(|peer| *peer != master).map(|peer| Peer {
            name: name(peer + 1),
            place: self.place(peer),
            told: Some(self.told(peer, terms)),
        });
        super::next(&Facts {
            me: name(master + 1),
            generation: Generation(4),
            wanted: version("2"),
            canary: terms.canary.map(|canary| name(canary + 1)),
            closed_until: None,
            here: self.told(master, terms),
            unready: None,
            place: self.place(master),
            peers: peers.collect(),
            memory: if self.failed { Memory::Failed(failure("2", 4)) } else { Memory::Nothing },
            offer: None,
        })
    }

    fn with(&self, master: usize, at: At) -> Self {
        let mut next = self.clone();
        next.at[master] = at;
        next
    }

    fn steps(&self, terms: Terms) -> Vec<Self> {
        let held = self.at.iter().any(|at| matches!(at, At::Away | At::Back | At::Noted));
        (0..3).flat_map(|master| self.steps_of(master, terms, held)).collect()
    }

    fn steps_of(&self, master: usize, terms: Terms, held: bool) -> Vec<Self> {
        match self.at[master] {
            At::Up if self.next(master, terms) == Next::Go => vec![self.with(master, At::Decided)],
            At::Up => Vec::new(),
            // Its run is killed, or it takes the turn; then it decides on what it reads behind that.
            At::Decided if held => vec![self.with(master, At::Up)],
            At::Decided if self.next(master, terms) != Next::Go => vec![self.with(master, At::Up)],
            At::Decided => {
                let others: Vec<usize> = (0..3).filter(|other| *other != master).collect();
                let mut gone = vec![self.with(master, At::Up)];
                for (active, leader) in
                    others.iter().flat_map(|active| others.iter().map(move |leader| (*active, *leader)))
                {
                    let mut next = self.with(master, At::Away);
                    next.active = if self.active == master { active } else { self.active };
                    next.leader = if self.leader == master { leader } else { self.leader };
                    gone.push(next);
                }
                gone
            }
            At::Away => {
                let mut next = self.with(master, At::Back);
                (next.new[master], next.tried[master]) = (terms.good, true);
                vec![next]
            }
            At::Back => {
                let went = RebootLock { image: Some(version("2")), ..turn(master + 1, 1) };
                let runs = version(if self.new[master] { "2" } else { "1" });
                match returned(&went, &boot(2), Some(&runs), false) {
                    Returned::Failed { .. } => {
                        let mut next = self.with(master, At::Noted);
                        next.failed = true;
                        vec![next]
                    }
                    Returned::Runs => vec![self.with(master, At::Up)],
                    other => panic!("{other:?} in {self:?}"),
                }
            }
            At::Noted => vec![self.with(master, At::Up)],
        }
    }
}

fn explore(terms: Terms) -> usize {
    let mut found = HashSet::new();
    let mut open: Vec<World> = (0..9)
        .map(|start| World {
            at: [At::Up; 3],
            new: [false; 3],
            tried: [false; 3],
            active: start / 3,
            leader: start % 3,
            failed: false,
        })
        .collect();
    while let Some(world) = open.pop() {
        if !found.insert(world.clone()) {
            continue;
        }
        let away = world.at.iter().filter(|at| matches!(at, At::Away)).count();
        assert!(away <= 1, "two away: {world:?}");
        let tried = world.tried.iter().filter(|tried| **tried).count();
        assert!(terms.good || tried <= 1, "a second master tried what failed: {world:?}");
        if let Some(canary) = terms.canary {
            let other = (0..3).any(|master| master != canary && (world.tried[master] || world.at[master] == At::Away));
            assert!(!other || world.new[canary], "another one went before m{}: {world:?}", canary + 1);
        }
        let next = world.steps(terms);
        if next.is_empty() {
            let all = world.new == [true; 3];
            assert!(if terms.good { all } else { world.failed }, "a master waits for ever: {world:?}");
        }
        open.extend(next);
    }
    found.len()
}

#[test]
fn a_good_image_reaches_every_master_and_a_bad_one_a_single_one_in_every_order() {
    for good in [true, false] {
        for canary in [None, Some(0), Some(1), Some(2)] {
            let states = explore(Terms { good, canary });
            println!("good: {good}, canary: {canary:?}: {states} states");
        }
    }
}

#[test]
fn the_active_goes_last_while_the_places_stay() {
    let terms = Terms { good: true, canary: None };
    let first = World { at: [At::Up; 3], new: [false; 3], tried: [false; 3], active: 0, leader: 1, failed: false };
    let who = |world: &World| (0..3).filter(|master| world.next(*master, terms) == Next::Go).collect::<Vec<_>>();
    assert_eq!(who(&first), [2]);
    let then = World { new: [false, false, true], ..first };
    assert_eq!(who(&then), [1]);
    let last = World { new: [false, true, true], ..then };
    assert_eq!(who(&last), [0]);
}
