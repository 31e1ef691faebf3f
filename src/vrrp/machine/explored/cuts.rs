//! The paths of the explored world that drop every packet.

use super::bounds::Fault;
use super::world::Event;
use std::collections::BTreeSet;

/// One fault of the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Cut {
    OneWay {
        from: u8,
        to: u8,
    },
    Pair(u8, u8),
    Off(u8),
    /// Hosts 0 and 1 are parted from the others.
    Two,
    All,
}

impl Cut {
    pub(super) fn drops(self, from: u8, to: u8) -> bool {
        from != to && Self::of_path(from, to).any(|(_, cut)| cut == self)
    }

    /// Returns all cuts that drop the packets of one path.
    fn of_path(from: u8, to: u8) -> impl Iterator<Item = (Fault, Self)> {
        [
            (Fault::CutOneWay, Self::OneWay { from, to }),
            (Fault::CutPair, Self::Pair(from.min(to), from.max(to))),
            (Fault::CutOff, Self::Off(from)),
            (Fault::CutOff, Self::Off(to)),
            (Fault::CutAll, Self::All),
        ]
        .into_iter()
        .chain(((from < 2) != (to < 2)).then_some((Fault::CutTwo, Self::Two)))
    }
}

/// The cuts in force.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Cuts(BTreeSet<Cut>);

impl Cuts {
    pub(super) fn add(&mut self, cut: Cut) {
        self.0.insert(cut);
    }

    pub(super) fn remove(&mut self, cut: Cut) {
        self.0.remove(&cut);
    }

    pub(super) fn is_only(&self, cut: Cut) -> bool {
        self.0.iter().eq([&cut])
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn drops(&self, from: u8, to: u8) -> bool {
        self.0.iter().any(|cut| cut.drops(from, to))
    }

    /// Returns the cuts that may begin or end before a packet on this path arrives. No other moment differs from these.
    pub(super) fn changes(&self, from: u8, to: u8, may: impl Fn(Fault) -> bool) -> impl Iterator<Item = Event> {
        Cut::of_path(from, to).filter_map(move |(fault, cut)| {
            if self.0.contains(&cut) { Some(Event::Mend(cut)) } else { may(fault).then_some(Event::Cut(cut)) }
        })
    }
}
