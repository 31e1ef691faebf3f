//! The first formation: at no moment are two rounds of one cluster committed, whatever is lost, delayed, repeated,
//! killed, wiped, or run by a manifest of another generation.
//!
//! Left out is what another order shows as well: a poll that is lost or repeated equals one that comes later; a process
//! that dies loses only what it heard, as if it had not asked; a decision changes nothing before all others are heard;
//! and a master that neither leads nor is prepared decides nothing.

use quorate_base::ident::{Digest, Generation, NodeName};
use quorate_etcd::genesis::Attestation;
use quorate_etcd::genesis::machine::{Heard, Move, Prepare, PrepareReply, next, prepare};
use quorate_etcd::marker::formers::{InitialMembers, is_to_be_noted};
use quorate_etcd::marker::round::{Nonce, Round};
use quorate_etcd::marker::{Marker, MarkerState};
use quorate_etcd::{DataDirectory, Desired};
use quorate_model::manifest::EtcdPhase;
use stateright::{Checker, Model, Property};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The number of a master, from 0.
type Who = u8;
/// A nonce, by the order in which they are drawn.
type Drawn = u8;

/// The content of the disk of one master.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Disk {
    /// The generation of the manifest in force.
    generation: u8,
    held: Kept,
    /// True when etcd's directory holds data.
    data: bool,
    /// The generation whose masters it noted as those of the first formation.
    formers: Option<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Kept {
    Nothing,
    Prepared(Drawn, u8),
    Committed(Drawn, u8),
    Executed(Drawn, u8),
}

impl Kept {
    /// Returns the round, when it is committed for good.
    fn committed(self) -> Option<Drawn> {
        match self {
            Kept::Committed(drawn, _) | Kept::Executed(drawn, _) => Some(drawn),
            Kept::Nothing | Kept::Prepared(..) => None,
        }
    }
}

/// A request to prepare on its way. It may arrive late, more than once, or never.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Request {
    from: Who,
    to: Who,
    generation: u8,
    round: (Drawn, u8),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    disks: Vec<Disk>,
    /// The news that each master had of each other one since its last decision: a look may be as old as that.
    heard: Vec<BTreeMap<Who, Disk>>,
    requests: BTreeSet<Request>,
    drawn: Drawn,
    wiped: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    /// `0` asks `1`, and hears how it is.
    Poll(Who, Who),
    /// It decides from what it heard, and forgets it.
    Decide(Who),
    Deliver(Request),
    /// It notes that etcd is started, and dies before etcd is.
    Note(Who),
    /// etcd is started.
    Start(Who),
    /// The disk is replaced.
    Wipe(Who),
    /// The next generation comes into force.
    Drop(Who),
}

/// The bounds within which all is looked at.
struct Formation {
    /// The masters of each generation, by number; a master outside has no manifest of it.
    generations: Vec<Vec<Who>>,
    hosts: Who,
    /// The number of rounds that may be drawn.
    rounds: Drawn,
    wipes: u8,
}

impl Formation {
    fn name(who: Who) -> NodeName {
        format!("m{}", who + 1).parse().unwrap()
    }

    fn members(&self, generation: u8) -> BTreeMap<NodeName, IpAddr> {
        let masters = &self.generations[usize::from(generation) - 1];
        masters.iter().map(|who| (Self::name(*who), IpAddr::from([10, 0, 0, who + 1]))).collect()
    }

    fn desired(&self, who: Who, generation: u8) -> Desired {
        Desired {
            me: Self::name(who),
            address: IpAddr::from([10, 0, 0, who + 1]),
            members: self.members(generation),
            arbiter: None,
            former: BTreeMap::new(),
            phase: EtcdPhase::Genesis,
            follows: None,
            earlier: quorate_model::manifest::earlier::Earlier::Clear,
            issued_at: Default::default(),
            acknowledged: Default::default(),
            settings: Default::default(),
            cluster: "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(),
            generation: Generation(generation.into()),
            digest: Digest::of(&[generation]),
        }
    }

    fn round(&self, (drawn, generation): (Drawn, u8)) -> Round {
        let Desired { cluster, members, .. } = self.desired(0, generation);
        Round { cluster, members, nonce: Nonce::of([drawn; 16]) }
    }

    fn attestation(&self, who: Who, disk: Disk) -> Attestation {
        let desired = self.desired(who, disk.generation);
        let marker = |marker| MarkerState::Marker(marker);
        Attestation {
            node: desired.me.clone(),
            cluster: desired.cluster.clone(),
            generation: desired.generation,
            digest: desired.digest,
            data: if disk.data { DataDirectory::HasWal } else { DataDirectory::Empty },
            held: match disk.held {
                Kept::Nothing => MarkerState::Nothing,
                Kept::Prepared(drawn, of) => marker(Marker::Prepared { round: self.round((drawn, of)) }),
                Kept::Committed(drawn, of) => marker(Marker::Committed { round: self.round((drawn, of)) }),
                Kept::Executed(drawn, of) => {
                    marker(Marker::Executed { round: self.round((drawn, of)), untouched: None })
                }
            },
            formers: disk
                .formers
                .map_or(InitialMembers::NotSeen, |of| InitialMembers::Of { masters: self.members(of) }),
            clock_s: 0,
        }
    }

    /// Returns a marker as the model keeps it. The nonce says which round it is, the masters of which generation.
    fn kept(&self, marker: &Marker) -> Kept {
        let of = |round: &Round| {
            let drawn = (1..=self.rounds).find(|drawn| Nonce::of([*drawn; 16]) == round.nonce).unwrap();
            let generations = 1..=u8::try_from(self.generations.len()).unwrap();
            (drawn, generations.into_iter().find(|of| self.members(*of) == round.members).unwrap())
        };
        match marker {
            Marker::Prepared { round } => Kept::Prepared(of(round).0, of(round).1),
            Marker::Committed { round } => Kept::Committed(of(round).0, of(round).1),
            other => panic!("the formation never notes {other}"),
        }
    }

    /// Notes what the plan notes before anything is decided or answered.
    fn noted(&self, disk: &mut Disk) {
        let formers = self.attestation(0, *disk).formers;
        let empty = disk.held == Kept::Nothing && !disk.data;
        if empty && is_to_be_noted(&formers, &EtcdPhase::Genesis, Generation(disk.generation.into())) {
            disk.formers = Some(disk.generation);
        }
    }

    fn takes_part(&self, who: Who, disk: Disk) -> bool {
        self.generations[usize::from(disk.generation) - 1].contains(&who)
    }
}

impl Model for Formation {
    type State = State;
    type Action = Event;

    fn init_states(&self) -> Vec<State> {
        let disk = Disk { generation: 1, held: Kept::Nothing, data: false, formers: None };
        let hosts = usize::from(self.hosts);
        let mut disks = vec![disk; hosts];
        // A host that generation 1 does not name begins with the first one that does.
        for (who, disk) in disks.iter_mut().enumerate() {
            let named = |masters: &Vec<Who>| masters.contains(&Who::try_from(who).unwrap());
            let first = self.generations.iter().position(named).unwrap();
            disk.generation = u8::try_from(first).unwrap() + 1;
        }
        vec![State { disks, heard: vec![BTreeMap::new(); hosts], requests: BTreeSet::new(), drawn: 0, wiped: 0 }]
    }

    fn actions(&self, state: &State, events: &mut Vec<Event>) {
        for who in 0..self.hosts {
            let disk = state.disks[usize::from(who)];
            let forms = self.takes_part(who, disk) && disk.held.committed().is_none() && !disk.data;
            let masters = &self.generations[usize::from(disk.generation) - 1];
            if forms && (masters.first() == Some(&who) || disk.held != Kept::Nothing) {
                let heard = &state.heard[usize::from(who)];
                let mut missing =
                    masters.iter().filter(|other| **other != who && !heard.contains_key(other)).peekable();
                if missing.peek().is_none() {
                    events.push(Event::Decide(who));
                }
                events.extend(missing.map(|other| Event::Poll(who, *other)));
            }
            match disk.held {
                Kept::Committed(..) => events.extend([Event::Note(who), Event::Start(who)]),
                Kept::Executed(..) | Kept::Nothing | Kept::Prepared(..) => {}
            }
            if state.wiped < self.wipes && (disk.held != Kept::Nothing || disk.formers.is_some()) {
                events.push(Event::Wipe(who));
            }
            if usize::from(disk.generation) < self.generations.len() {
                events.push(Event::Drop(who));
            }
        }
        events.extend(state.requests.iter().copied().map(Event::Deliver));
    }

    fn next_state(&self, before: &State, event: Event) -> Option<State> {
        let mut state = before.clone();
        match event {
            Event::Poll(who, other) => {
                let seen = state.disks[usize::from(other)];
                state.heard[usize::from(who)].insert(other, seen);
            }
            Event::Decide(who) => {
                let heard = std::mem::take(&mut state.heard[usize::from(who)]);
                let disk = &mut state.disks[usize::from(who)];
                self.noted(disk);
                let desired = self.desired(who, disk.generation);
                let answer = |(other, disk): (&Who, &Disk)| {
                    (Self::name(*other), Heard::Attested(Box::new(self.attestation(*other, *disk))))
                };
                let heard: BTreeMap<_, _> = heard.iter().map(answer).collect();
                let fresh = state.drawn + 1;
                match next(&desired, &self.attestation(who, *disk), &heard, Nonce::of([fresh; 16])) {
                    Move::Persist(Marker::Prepared { round }) if round.nonce == Nonce::of([fresh; 16]) => {
                        if fresh > self.rounds {
                            return None;
                        }
                        state.drawn = fresh;
                        disk.held = self.kept(&Marker::Prepared { round });
                    }
                    Move::Persist(marker) => disk.held = self.kept(&marker),
                    Move::Ask { round, to } => {
                        let Kept::Prepared(drawn, of) = self.kept(&Marker::Prepared { round }) else { return None };
                        let asked = (0..self.hosts).filter(|other| to.contains(&Self::name(*other)));
                        let generation = disk.generation;
                        state.requests.extend(asked.map(|to| Request {
                            from: who,
                            to,
                            generation,
                            round: (drawn, of),
                        }));
                    }
                    Move::Wait { .. } | Move::Done | Move::Refuse { .. } => {}
                }
            }
            Event::Deliver(request) => {
                let disk = &mut state.disks[usize::from(request.to)];
                if !self.takes_part(request.to, *disk) {
                    return None;
                }
                self.noted(disk);
                let desired = self.desired(request.to, disk.generation);
                let asks = Prepare {
                    generation: Generation(request.generation.into()),
                    digest: Digest::of(&[request.generation]),
                    round: self.round(request.round),
                };
                let own = self.attestation(request.to, *disk);
                if let PrepareReply::Persist(marker) = prepare(&desired, &own, &Self::name(request.from), &asks) {
                    disk.held = self.kept(&marker);
                }
            }
            Event::Note(who) | Event::Start(who) => {
                let disk = &mut state.disks[usize::from(who)];
                let Kept::Committed(drawn, of) = disk.held else { return None };
                disk.held = Kept::Executed(drawn, of);
                disk.data = matches!(event, Event::Start(_));
                state.heard[usize::from(who)].clear();
            }
            Event::Wipe(who) => {
                let disk = &mut state.disks[usize::from(who)];
                *disk = Disk { held: Kept::Nothing, data: false, formers: None, ..*disk };
                state.heard[usize::from(who)].clear();
                state.wiped += 1;
            }
            Event::Drop(who) => {
                state.disks[usize::from(who)].generation += 1;
                state.heard[usize::from(who)].clear();
            }
        }
        let decided =
            matches!(event, Event::Decide(_)) && (&state.disks, &state.requests) == (&before.disks, &before.requests);
        // It would only forget what it heard, as if it had not asked.
        (state != *before && !decided).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no two rounds are committed at a time", |_, state: &State| {
                committed(state).windows(2).all(|pair| pair[0] == pair[1])
            }),
            Property::sometimes("a cluster is formed", |_, state: &State| {
                state.disks.iter().filter(|disk| disk.data).count() == 3
            }),
            Property::sometimes("a disk is wiped beside a commitment, if any is", |model: &Self, state: &State| {
                state.wiped == model.wipes && !committed(state).is_empty()
            }),
        ]
    }
}

/// Returns the rounds that are committed, by each master that holds one.
fn committed(state: &State) -> Vec<Drawn> {
    state.disks.iter().filter_map(|disk| disk.held.committed()).collect()
}

/// Explores all of it, breadth first, and prints what was looked at.
#[expect(clippy::disallowed_methods, reason = "how long it took is part of what it prints")]
fn explore(what: &str, formation: Formation) {
    let start = std::time::Instant::now();
    let Formation { rounds, wipes, .. } = formation;
    let checker = formation.checker().threads(2).spawn_bfs().join();
    println!(
        "{what}, {rounds} rounds, {wipes} wiped disks: {} states, {} of them different, depth {}, in {:.1?}",
        checker.state_count(),
        checker.unique_state_count(),
        checker.max_depth(),
        start.elapsed()
    );
    assert!(checker.is_done(), "not all was looked at");
    checker.assert_properties();
}

/// Returns a bound of `make test`, or the wider one of `make prove`.
fn bound(short: u8, long: u8) -> u8 {
    if std::env::var_os("QUORATE_PROVE").is_some() { long } else { short }
}

#[test]
fn three_masters_of_one_manifest() {
    let generations = vec![vec![0, 1, 2]];
    explore("three masters", Formation { generations, hosts: 3, rounds: bound(2, 3), wipes: bound(1, 3) });
}

#[test]
fn three_masters_between_two_generations() {
    let generations = vec![vec![0, 1, 2], vec![0, 1, 2]];
    let formation = Formation { generations, hosts: 3, rounds: bound(1, 2), wipes: bound(0, 2) };
    explore("three masters between two generations", formation);
}

/// A second formation beside living data was found by exploring once: the data of masters that are listed no longer has
/// to stop it.
#[test]
fn masters_that_are_listed_no_longer() {
    let generations = vec![vec![0, 1, 2], vec![0, 3, 4]];
    let formation = Formation { generations, hosts: 5, rounds: bound(1, 2), wipes: bound(1, 2) };
    explore("two of three masters replaced in 'genesis'", formation);
}

/// With five there are more orders than time: as many as the bound has, depth first, so that most of them end in a
/// formation.
#[test]
fn some_orders_of_five_masters() {
    let formation = Formation { generations: vec![vec![0, 1, 2, 3, 4]], hosts: 5, rounds: 2, wipes: 1 };
    let states = 100_000 * usize::from(bound(1, 10));
    let checker = formation.checker().threads(2).target_state_count(states).spawn_dfs().join();
    let (states, depth) = (checker.state_count(), checker.max_depth());
    println!("five masters, 2 rounds, 1 wiped disk: {states} states, depth {depth}");
    checker.assert_no_discovery("no two rounds are committed at a time");
    checker.assert_any_discovery("a cluster is formed");
}
