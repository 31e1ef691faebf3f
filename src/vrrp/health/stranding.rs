//! Decides whether this master's etcd member is stranded: it has no leader, and the fault is not the whole cluster's.
//!
//! Its API server then only looks slow, which is excused for seconds and damped for a minute.

use crate::machine::{Etcd, PeerQuorum};
use crate::time::Time;
use std::time::Duration;

/// The least time that it must lack a leader. A peer's report of a quorum can be almost this old.
const LEAST: Duration = Duration::from_secs(1);
/// The time that it gets after an outage of the network, because TCP backs off, and where no peer reads in time.
pub const RECONNECTS_WITHIN: Duration = Duration::from_secs(5);

/// The state of one period without a leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stranding {
    /// The peers' state, and the time since which it holds.
    peers: Option<(PeerQuorum, Time)>,
    /// The last time that no majority was heard.
    unheard: Option<Time>,
}

impl Stranding {
    /// Records the present facts, and returns whether the member is stranded. `interval` is that of its probe.
    pub fn update(&mut self, etcd: Etcd, peers: PeerQuorum, interval: Duration, now: Time) -> bool {
        if peers == PeerQuorum::Unheard {
            self.unheard = Some(now);
        }
        let is_leaderless = matches!(etcd, Etcd::NoLeader { .. });
        let has_leader = if peers == PeerQuorum::Slow { PeerQuorum::Present } else { peers };
        self.peers.take_if(|(before, _)| *before != has_leader || !is_leaderless);
        if !is_leaderless {
            return false;
        }
        let lasted = now.since(self.peers.get_or_insert((has_leader, now)).1);
        let reconnects = self.unheard.is_some_and(|at| now.since(at) < RECONNECTS_WITHIN);
        lasted >= LEAST.max(interval * 3)
            && match peers {
                PeerQuorum::Lost => false,
                PeerQuorum::Unheard => true,
                PeerQuorum::Present => !reconnects,
                PeerQuorum::Slow | PeerQuorum::Unknown => lasted >= RECONNECTS_WITHIN,
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes a letter for each half second, and returns the first step at which the member is stranded.
    fn stranded_at(steps: &str) -> Option<usize> {
        let mut stranding = Stranding::default();
        steps.chars().zip(0..).position(|(step, at)| {
            let peers = match step {
                'l' => PeerQuorum::Lost,
                'u' => PeerQuorum::Unheard,
                'w' => PeerQuorum::Slow,
                '?' => PeerQuorum::Unknown,
                _ => PeerQuorum::Present,
            };
            let etcd = if step == 's' {
                Etcd::Slow { since: Time::default() }
            } else {
                Etcd::NoLeader { since: Time::default() }
            };
            stranding.update(etcd, peers, Duration::from_millis(300), Time::from_nanos(at * 500_000_000))
        })
    }

    #[test]
    fn only_a_member_that_alone_lacks_a_leader_is_stranded() {
        assert_eq!(stranded_at("ppp"), Some(2), "its peers have a quorum");
        assert_eq!(stranded_at("pwwwwwwwwwww"), Some(10), "its peers are slow, but have a leader");
        assert_eq!(stranded_at("uuu"), Some(2), "it is cut off");
        assert_eq!(stranded_at("ppllllllllllllllpps"), None, "a long election");
        assert_eq!(stranded_at("ssssppssssppssss"), None, "an overloaded member");
        assert_eq!(stranded_at("uulppppppppppp"), Some(11), "the switch is back");
        assert_eq!(stranded_at("????????????"), Some(10), "plain VRRP");
    }
}
