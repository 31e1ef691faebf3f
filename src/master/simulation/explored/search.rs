//! The search through all places, and the way back from each.

use super::super::manifests::{self, MACHINES};
use super::Meanwhile;
use super::place::{Event, Place, Stage};
use std::collections::HashMap;

/// The most pauses that a round has.
const MOST_PAUSES: u32 = 400;
/// More places than any bounds have; they end before memory does.
const MOST_PLACES: usize = 1_000_000;

/// The bounds within which all is looked at.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    /// The machines to which anything happens.
    pub(super) machines: &'static [usize],
    /// Leadership goes from one to the other for no reason.
    pub(super) leads: bool,
}

/// A place as the search remembers it.
struct Node {
    from: u32,
    by: Event,
    /// The places to which a run of each machine leads; or the one to which the next mend does. None where all is well.
    back: Vec<u32>,
}

/// The figures of one search.
#[derive(Debug, Default)]
pub(super) struct Looked {
    pub(super) places: usize,
    pub(super) events: usize,
    pub(super) depth: usize,
}

impl Bounds {
    /// Returns what mends a place next, when something is wrong that is no master's to mend.
    fn mend(&self, stage: &Stage, place: &Place) -> Option<Event> {
        let mut machines = self.machines.iter().copied();
        let off = machines.clone().find(|machine| !place.is_on(*machine)).map(Event::On);
        off.or_else(|| machines.find(|machine| stage.next(place, *machine).is_some()).map(Event::Drop))
    }

    /// Returns what else may happen, but for runs.
    fn events(&self, stage: &Stage, place: &Place) -> Vec<Event> {
        let mut events = Vec::new();
        for me in self.machines.iter().copied() {
            if !place.is_on(me) {
                events.push(Event::On(me));
                continue;
            }
            if stage.next(place, me).is_some() {
                events.push(Event::Drop(me));
            }
            if place.faults > 0 {
                events.push(Event::Off(me));
                if stage.may_lose(place, me) {
                    events.push(Event::Wipe(me));
                }
            }
            if self.leads && stage.may_lead(place, me) {
                events.push(Event::Lead(me));
            }
        }
        events
    }

    /// Returns what may come between the deeds of a run of `me`.
    fn between(&self, place: &Place, me: usize) -> Vec<Meanwhile> {
        if place.faults == 0 {
            return Vec::new();
        }
        let others = self.machines.iter().copied().filter(|other| *other != me && place.is_on(*other));
        let runs = others.map(Meanwhile::Runs);
        [Meanwhile::Killed, Meanwhile::Off(me)].into_iter().chain(runs).collect()
    }
}

struct Search<'a> {
    stage: &'a Stage,
    bounds: Bounds,
    first: Place,
    known: HashMap<u64, u32>,
    nodes: Vec<Node>,
    next: Vec<(u32, Place)>,
    events: usize,
}

impl Search<'_> {
    /// Returns the number of the place to which `event` leads, and whether the round had nothing to do; none when what
    /// was to come between never came.
    fn follow(&mut self, from: u32, place: &Place, event: Event) -> Result<Option<(u32, bool)>, String> {
        self.events += 1;
        let after = self.stage.after(place, event);
        if let Some((law, how)) = after.broken {
            return Err(format!("{law}: {how}\n{}{event:?}\n{}", self.way(from, 0), after.told.join("\n")));
        }
        if !after.came {
            return Ok(None);
        }
        let new = u32::try_from(self.nodes.len()).unwrap();
        let number = *self.known.entry(after.place.number()).or_insert(new);
        if number == new {
            self.nodes.push(Node { from, by: event, back: Vec::new() });
            self.next.push((new, after.place));
        }
        Ok(Some((number, after.idle)))
    }

    fn visit(&mut self, number: u32, place: &Place) -> Result<(), String> {
        let (mut back, mut idle) = (Vec::new(), true);
        let runs: Vec<usize> = self.bounds.machines.iter().copied().filter(|machine| place.is_on(*machine)).collect();
        for me in &runs {
            let (led, had_nothing) = self.follow(number, place, Event::Run(*me))?.unwrap();
            back.push(led);
            idle &= had_nothing || !self.stage.is_wanted(*me);
        }
        let mend = self.bounds.mend(self.stage, place);
        for event in self.bounds.events(self.stage, place) {
            let led = self.follow(number, place, event)?;
            if Some(event) == mend {
                back = led.into_iter().map(|(led, _)| led).collect();
            }
        }
        for me in runs {
            for what in self.bounds.between(place, me) {
                for pauses in 0..MOST_PAUSES {
                    if self.follow(number, place, Event::Struck(me, pauses, what))?.is_none() {
                        break;
                    }
                }
            }
        }
        if mend.is_none() && idle && self.stage.is_whole(place) {
            back.clear();
        }
        self.nodes[number as usize].back = back;
        Ok(())
    }

    /// Tells how a place came about, and what the masters do once nothing more goes wrong.
    fn way(&self, mut number: u32, rounds: usize) -> String {
        let mut events = Vec::new();
        while number > 0 {
            let Node { from, by, .. } = &self.nodes[number as usize];
            events.push(*by);
            number = *from;
        }
        let (mut place, mut told) = (self.first.clone(), String::new());
        let mut happens = |place: &mut Place, event: Event| {
            let after = self.stage.after(place, event);
            told += &format!("{event:?}\n{}", after.told.iter().map(|line| format!("{line}\n")).collect::<String>());
            *place = after.place;
        };
        events.into_iter().rev().for_each(|event| happens(&mut place, event));
        while let Some(mend) = self.bounds.mend(self.stage, &place) {
            happens(&mut place, mend);
        }
        for _ in 0..rounds {
            for me in self.bounds.machines {
                happens(&mut place, Event::Run(*me));
            }
        }
        told
    }

    /// Fails on a place from which the masters do not find back, each running when it is its turn.
    fn all_find_back(&self) -> Result<(), String> {
        #[derive(Clone, Copy, PartialEq, Eq)]
        enum Seen {
            Not,
            Now,
            Well,
        }
        let turns = self.bounds.machines.len();
        let mut seen = vec![Seen::Not; self.nodes.len() * turns];
        for start in 0..self.nodes.len() {
            let (mut at, mut turn, mut way) = (start, 0, Vec::new());
            loop {
                let back = &self.nodes[at].back;
                let here = &mut seen[at * turns + turn];
                if back.is_empty() || *here == Seen::Well {
                    break;
                }
                if *here == Seen::Now {
                    let way = self.way(u32::try_from(start).unwrap(), 6);
                    return Err(format!("the masters do not find back:\n{way}"));
                }
                *here = Seen::Now;
                way.push(at * turns + turn);
                at = back[turn % back.len()] as usize;
                turn = (turn + 1) % turns;
            }
            way.into_iter().for_each(|passed| seen[passed] = Seen::Well);
        }
        Ok(())
    }
}

/// Visits every place that can be reached from `first`, breadth first.
pub(super) fn search(stage: &Stage, first: Place, bounds: Bounds) -> Result<Looked, String> {
    assert!(bounds.machines.iter().all(|machine| *machine < MACHINES), "{}", manifests::name(MACHINES - 1));
    let by = Event::Run(0);
    let known = HashMap::from([(first.number(), 0)]);
    let nodes = vec![Node { from: 0, by, back: Vec::new() }];
    let mut search = Search { stage, bounds, first: first.clone(), known, nodes, next: vec![(0, first)], events: 0 };
    let mut depth = 0;
    while !search.next.is_empty() {
        depth += 1;
        for (number, place) in std::mem::take(&mut search.next) {
            search.visit(number, &place)?;
            if search.nodes.len() > MOST_PLACES {
                return Err(format!("more than {MOST_PLACES} places"));
            }
        }
    }
    search.all_find_back()?;
    Ok(Looked { places: search.nodes.len(), events: search.events, depth })
}
