//! The invariants of the exploration.

use super::super::bounds::{Bounds, bound_of_silence};
use super::super::clock::NOW;
use super::super::cuts::Cut;
use super::{Event, Node, World};
use crate::machine::{Etcd, Fallback, Machine};
use crate::time::Interval;

impl World {
    /// Checks what must hold in every state.
    pub(in super::super) fn check(&self, bounds: &Bounds) -> Result<(), String> {
        // Without etcd's evidence, a host that is cut off takes itself for the last one, and answers too. So does one
        // that starts while it is cut off, but that one draws no clients to itself.
        // Here its etcd member is back with the link, up to an interval before it hears the holder.
        let is_just_back = |machine: &Machine| {
            let is_new = machine.vote_view(NOW).is_some_and(|view| view.fallback == Some(Fallback::NoMajorityYet));
            is_new && matches!(machine.etcd, Etcd::Quorum { since, .. } if NOW.since(since) <= Interval::SECOND.span())
        };
        let draws_clients =
            |node: &&Node| node.answers() && !node.machine.started_cut_off(NOW) && !is_just_back(&node.machine);
        let has_rival = bounds.etcd && self.nodes.iter().filter(draws_clients).count() > 1;
        if self.hearers.is_some() && (has_rival || !self.nodes[usize::from(bounds.first)].answers()) {
            return Err("displaced: a holder that serves, and that a majority hears".into());
        }
        if bounds.arbiter.is_some_and(|at| self.nodes[usize::from(at)].machine.advert_due().is_some()) {
            return Err("the arbiter claims".into());
        }
        if self.cuts.is_only(Cut::Two) && bounds.faults == 1 && self.nodes[1].machine.advert_due().is_some() {
            return Err("a Backup claims in a minority".into());
        }
        if self.together > bounds.together {
            let names = (0_u8..).zip(&self.nodes).filter(|(_, node)| node.answers()).map(|(at, _)| at);
            return Err(format!("two answer for {} ticks: {:?}", self.together, names.collect::<Vec<_>>()));
        }
        if self.idle > bound_of_silence(bounds) {
            return Err(format!("none answers for {} ticks, and nothing is wrong", self.idle));
        }
        if self.moves > 2 * bounds.routers + 2 {
            return Err(format!("{} transitions without a fault", self.moves));
        }
        Ok(())
    }
}

/// Returns the hosts that have still always heard the first Active; none if they are no majority with it, or it fails.
pub(super) fn hearers_after(hearers: u8, event: Event, bounds: &Bounds) -> Option<u8> {
    let lost: u8 = match event {
        Event::Freeze(at) | Event::Crash(at) | Event::Kill(at) => 1 << at,
        Event::Flip(at) | Event::Refuse(at, _) | Event::Gag(at, _) if at == bounds.first => return None,
        // When the whole network stops, no other host is a better holder.
        Event::Cut(cut) if cut != Cut::All => {
            (0..bounds.routers).filter(|to| cut.drops(bounds.first, *to)).map(|to| 1 << to).sum()
        }
        _ => 0,
    };
    let left = hearers & !lost;
    (lost & (1 << bounds.first) == 0 && left.count_ones() >= u32::from(bounds.routers / 2)).then_some(left)
}
