//! The pre-vote as status shows it. Masters are named by rank.

use super::Fallback;
use crate::machine::Machine;
use crate::time::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// One master's view of the voters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VoteView {
    /// This master.
    pub rank: u8,
    /// The reason why it follows plain VRRP, if it does.
    pub fallback: Option<Fallback>,
    /// The masters that hold the addresses, as it or a peer hears them.
    pub holders: BTreeSet<u8>,
    /// The masters whose reports reach neither it nor a peer that it hears.
    pub silent: BTreeSet<u8>,
    /// Pairs of running masters, of which the first does not hear the second.
    pub unheard: BTreeSet<(u8, u8)>,
    /// The masters that get the holder's reports, but not its VRRP advertisements.
    pub miss_adverts: BTreeSet<u8>,
}

impl VoteView {
    /// Returns the masters that a majority of the `voters` has lost. Only those that this master hears are witnesses.
    pub fn lost_by_majority(&self, voters: usize) -> BTreeSet<u8> {
        let unheard = self.unheard.iter().filter(|(to, _)| *to == self.rank).map(|(_, from)| *from);
        let absent: BTreeSet<u8> = unheard.chain(self.silent.iter().copied()).collect();
        let has_majority = voters.saturating_sub(absent.len()) > voters / 2;
        if has_majority && self.fallback.is_none() { self.silent.clone() } else { BTreeSet::new() }
    }

    /// Returns this view with only the faults that `earlier` has too. Every start and takeover shows some briefly.
    #[must_use]
    pub fn confirmed_by(&self, earlier: &Self) -> Self {
        Self {
            holders: if self.holders.len() > 1 { &self.holders & &earlier.holders } else { self.holders.clone() },
            silent: &self.silent & &earlier.silent,
            unheard: &self.unheard & &earlier.unheard,
            miss_adverts: &self.miss_adverts & &earlier.miss_adverts,
            fallback: self.fallback.filter(|_| earlier.fallback.is_some()),
            rank: self.rank,
        }
    }
}

impl Machine {
    /// Returns its view of the voters, if it is one.
    pub fn vote_view(&self, now: Time) -> Option<VoteView> {
        let (peers, own) = (&self.vote.as_ref().filter(|_| !self.hears_successor())?.peers, self.compose(now)?);
        let reports: Vec<_> = peers.fresh(now).map(|peer| peer.report).chain([own]).collect();
        let runs = |rank: &u8| reports.iter().any(|report| report.seat.rank == *rank || report.hears(*rank));
        let (running, silent): (BTreeSet<u8>, _) = (0..own.seat.voters).partition(runs);
        let mut view = VoteView { rank: own.seat.rank, fallback: peers.fallback(now), silent, ..VoteView::default() };
        for report in &reports {
            let rank = report.seat.rank;
            let unheard = running.iter().filter(|other| **other != rank && !report.hears(**other));
            view.unheard.extend(unheard.map(|other| (rank, *other)));
            view.holders.extend(report.backs.map(|holder| holder.rank));
            view.miss_adverts.extend(report.misses_adverts.then_some(rank));
        }
        Some(view)
    }
}
