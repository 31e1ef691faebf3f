//! Decides which masters are dead, from the pre-vote and from connection attempts.

use quorate_model::protocol::KUBELET_PORT;
use quorate_vrrp::machine::VoteView;
use std::collections::{BTreeMap, BTreeSet};

/// The ports of the successive attempts. One answer shows that the host runs, even if it is a refusal.
const PORTS: [u16; 4] = [quorate_etcd::PEER_PORT, KUBELET_PORT, quorate_etcd::PEER_PORT, KUBELET_PORT];

/// The evidence about the other masters' hosts, by rank.
#[derive(Debug, Default)]
pub struct Evidence {
    /// The number of unanswered attempts in a row.
    unanswered: BTreeMap<u8, usize>,
    alive: BTreeSet<u8>,
    /// The first renewal time that was read of each Node's Lease.
    renewals: BTreeMap<u8, String>,
    /// The masters whose Lease has advanced since.
    renewing: BTreeSet<u8>,
}

impl Evidence {
    /// Returns the port for the next attempt on a master; none once it has answered.
    pub fn next_port(&self, rank: u8) -> Option<u16> {
        let attempts = self.unanswered.get(&rank).copied().unwrap_or(0);
        (!self.alive.contains(&rank) && !self.renewing.contains(&rank)).then(|| PORTS[attempts % PORTS.len()])
    }

    /// Records an attempt.
    pub fn attempted(&mut self, rank: u8, is_silent: bool) {
        if is_silent {
            *self.unanswered.entry(rank).or_default() += 1;
        } else {
            self.unanswered.remove(&rank);
            self.alive.insert(rank);
        }
    }

    /// Records the renewal time of a Node's Lease. If it advances, kubelet reaches the API by some other path.
    pub fn renewed(&mut self, rank: u8, time: String) {
        if *self.renewals.entry(rank).or_insert_with(|| time.clone()) != time {
            self.unanswered.remove(&rank);
            self.renewing.insert(rank);
        }
    }

    /// Forgets the answers of masters whose daemon has gone silent since `earlier`.
    pub fn follow(&mut self, earlier: &VoteView, view: &VoteView) {
        self.alive.retain(|rank| earlier.silent.contains(rank) || !view.silent.contains(rank));
        self.renewals.retain(|rank, _| view.silent.contains(rank));
        self.renewing.retain(|rank| view.silent.contains(rank));
    }

    /// Forgets the attempts. A renewed Lease counts for as long as its master is silent, or its pods would flap.
    pub fn begin_again(&mut self, view: &VoteView) {
        (self.unanswered, self.alive) = Default::default();
        self.follow(view, view);
    }

    /// Returns the dead masters. `view` is that of the VIP's holder.
    pub fn dead(&self, view: &VoteView, voters: usize) -> BTreeSet<u8> {
        let mut lost = view.lost_by_majority(voters);
        lost.retain(|rank| self.unanswered.get(rank).is_some_and(|attempts| *attempts >= PORTS.len()));
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_vrrp::machine::Fallback;

    fn silent<const N: usize>(ranks: [u8; N]) -> VoteView {
        VoteView { silent: ranks.into(), ..VoteView::default() }
    }

    fn unanswered(rank: u8) -> Evidence {
        let mut evidence = Evidence::default();
        PORTS.iter().for_each(|_| evidence.attempted(rank, true));
        evidence
    }

    #[test]
    fn a_verdict_needs_a_majority_of_direct_witnesses() {
        let by_hearsay = VoteView { unheard: [(0, 3), (0, 4)].into(), ..silent([1]) };
        let plain = VoteView { fallback: Some(Fallback::NoReports), ..silent([1]) };
        for (view, voters, is_dead) in [
            (silent([1]), 3, true),
            (silent([1, 2]), 5, true),
            (silent([]), 3, false),
            (silent([1, 2]), 3, false),
            (silent([1]), 2, false),
            (by_hearsay, 5, false),
            (plain, 3, false),
        ] {
            assert_eq!(unanswered(1).dead(&view, voters).contains(&1), is_dead, "{view:?} of {voters}");
        }
    }

    #[test]
    fn one_answer_or_a_renewed_lease_ends_the_verdict() {
        let (view, mut evidence) = (silent([1]), Evidence::default());
        for port in PORTS {
            assert!(evidence.dead(&view, 3).is_empty());
            assert_eq!(evidence.next_port(1), Some(port));
            evidence.attempted(1, true);
        }
        for (time, is_dead) in [("12:00", true), ("12:00", true), ("12:10", false)] {
            evidence.renewed(1, time.into());
            assert_eq!(evidence.dead(&view, 3).contains(&1), is_dead, "{time}");
        }
        evidence.begin_again(&view);
        assert_eq!(evidence.next_port(1), None, "while it stays silent");
        evidence.begin_again(&silent([]));
        assert!(evidence.next_port(1).is_some());
        let mut evidence = unanswered(1);
        evidence.attempted(1, false);
        assert_eq!((evidence.dead(&view, 3).len(), evidence.next_port(1)), (0, None));
    }

    #[test]
    fn a_host_that_answered_is_tried_again_when_its_daemon_goes_silent() {
        let mut evidence = Evidence::default();
        [1, 2].into_iter().for_each(|rank| evidence.attempted(rank, false));
        evidence.follow(&silent([1]), &silent([1, 2]));
        assert_eq!([1, 2].map(|rank| evidence.next_port(rank).is_some()), [false, true]);
    }
}
