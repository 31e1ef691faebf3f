//! The events that are possible in a state.

use super::super::bounds::{Bounds, Fault};
use super::super::clock;
use super::{Event, Flying, Life, World};

impl World {
    /// Returns all that may happen next.
    pub(in super::super) fn events(&self, bounds: &Bounds) -> Vec<Event> {
        let mut events = Vec::new();
        let may = |fault: Fault| self.faults > 0 && bounds.kinds.contains(&fault);
        let mut waits = false;
        for (at, node) in (0_u8..).zip(&self.nodes) {
            let coming = || self.flying.iter().filter(move |flying| flying.to == at);
            if let Some(late) = node.due() {
                // What was received is drained before timers.
                if coming().all(|flying| flying.age < bounds.delay) {
                    events.push(Event::Fire(at));
                }
                waits |= late >= clock::tick() * u32::from(bounds.late);
            }
            match node.life {
                // A host that stops between two things that concern it stops before the second.
                Life::Up => {
                    let concerned = node.due().is_some() || coming().next().is_some();
                    if may(Fault::Freeze) && concerned {
                        events.push(Event::Freeze(at));
                    }
                    if may(Fault::Crash) && concerned {
                        events.push(Event::Crash(at));
                    }
                    if may(Fault::Kill) {
                        events.push(Event::Kill(at));
                    }
                    if may(Fault::Flip) {
                        events.push(Event::Flip(at));
                    }
                    if may(Fault::Reload) {
                        events.push(Event::Reload(at));
                    }
                    if node.refused || may(Fault::Refuse) {
                        events.push(Event::Refuse(at, !node.refused));
                    }
                    if node.gagged || may(Fault::Gag) {
                        events.push(Event::Gag(at, !node.gagged));
                    }
                }
                Life::Frozen => events.push(Event::Thaw(at)),
                Life::Down if bounds.dead == Some(at) => {}
                Life::Down => events.push(Event::Start(at)),
            }
        }
        let mut before: Option<&Flying> = None;
        for flying in &self.flying {
            // Reports rely on the order of one sender's packets, which a switch keeps.
            let is_behind =
                |it: &Flying| it == flying || (bounds.votes && (it.to, it.from) == (flying.to, flying.from));
            if !before.replace(flying).is_some_and(is_behind) {
                events.push(Event::Deliver(*flying));
                events.extend(self.cuts.changes(flying.from, flying.to, may));
                if may(Fault::Lose) {
                    events.push(Event::Lose(*flying));
                }
                if may(Fault::Repeat) {
                    events.push(Event::Repeat(*flying));
                }
            }
        }
        if !waits && self.flying.iter().all(|flying| flying.age < bounds.delay) {
            events.push(Event::Tick);
        }
        events
    }
}
