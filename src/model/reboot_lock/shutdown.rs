//! A shutdown from elsewhere: whether this host holds it back before it begins, and how it goes once it is under way.
//!
//! Before it begins, logind can refuse it: a `block` inhibitor, whose reason is the sentence of [`may_go`]. Once it is
//! under way nothing can call it off; then it is only a question whether the master goes now, or waits a while for the
//! turn.

use super::permission::{Cluster, Facts, List, Membership, Peer, may_change_members, may_go};
use crate::quorum::membership::Safety;
use crate::quorum::{quorum, tolerance};
use quorate_base::ident::Digest;
use std::time::Duration;

/// The inhibitor of this host against a shutdown that did not come from quorate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Inhibitor {
    /// None: the master may go, or its absence costs no vote that counts, or waiting would change nothing.
    Needless,
    /// One of kind `block`, with its reason.
    Block {
        /// The fact in the way, and what it waits for.
        why: String,
    },
}

/// The way out. logind names 'systemctl reboot -i', which needs polkit, and then still waits for the lock.
const PAST_IT: &str = "'quorate reboot --force' overrides this";

/// Decides what this host holds against a shutdown from elsewhere.
pub fn inhibitor(facts: &Facts) -> Inhibitor {
    match (may_go(facts), &facts.cluster) {
        // No cluster yet; or none of whose votes this one is. A reboot may be what helps.
        (_, Cluster::Unformed) | (_, Cluster::Read(List { own: Membership::Learner | Membership::Absent, .. })) => {
            Inhibitor::Needless
        }
        (Safety::NotNow { why, until }, _) => {
            Inhibitor::Block { why: format!("{why}; this waits for {until}; {PAST_IT}") }
        }
        (Safety::Safe | Safety::Never { .. }, _) => Inhibitor::Needless,
    }
}

/// The changes that are due to the inhibitors that stand.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Due {
    /// The reason of the one to be taken first.
    pub take: Option<String>,
    /// The reasons of those that end then. Whoever looks meanwhile finds one.
    pub end: Vec<String>,
}

impl Due {
    /// Returns whether all is as it should be.
    pub fn is_nothing(&self) -> bool {
        self.take.is_none() && self.end.is_empty()
    }
}

/// Compares what this host should hold with the reasons of the inhibitors that it has.
pub fn due(inhibitor: &Inhibitor, standing: &[String]) -> Due {
    let wanted = match inhibitor {
        Inhibitor::Needless => None,
        Inhibitor::Block { why } => Some(why),
    };
    Due {
        take: wanted.filter(|why| !standing.contains(why)).cloned(),
        end: standing.iter().filter(|why| wanted != Some(why)).cloned().collect(),
    }
}

/// Returns the name under which systemd keeps the inhibitor with that reason: found again from what logind lists.
pub fn name(why: &str) -> String {
    format!("shutdown-{}", Digest::of(why.as_bytes()).short())
}

/// Decides whether a master whose shutdown is under way takes the turn and goes. `may_go` asks for everything that
/// makes an absence harmless; here only what it must not cost counts, because the one that waits serves less and less.
pub fn may_go_in_passing(facts: &Facts) -> Safety {
    let without = |why: String| Safety::Never { why, instead: "the shutdown goes on without the reboot lock".into() };
    let list = match &facts.cluster {
        Cluster::Read(list) => list,
        Cluster::Unformed => return without("the cluster has not formed yet".into()),
        Cluster::Recovering => return without("a recovery is under way".into()),
        Cluster::NotRead { why } => return without(format!("cannot read from etcd: {why}")),
    };
    if list.own != Membership::Voter {
        return without("this master is not an etcd voter, so it needs no reboot lock".into());
    }
    if tolerance(list.peers.len() + 1) == 0 {
        return without("etcd loses its quorum without this master, even with the reboot lock".into());
    }
    if let Err((why, until)) = may_change_members(&list.held, &facts.me) {
        return not_now(why, until);
    }
    if let Some(work) = &list.at_work {
        return not_now(work.clone(), "the end of that work".into());
    }
    quorum_without(list).map_or(Safety::Safe, |why| not_now(why, "more voters being healthy".into()))
}

/// The state of a shutdown that asks for the turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leaving {
    /// The host is switched off. That may be the end of the power, whose battery must not run out during a wait.
    pub powers_off: bool,
    /// An operator has run `quorate reboot --force`. That a shutdown has passed the inhibitor is no such evidence:
    /// logind does not check it when a scheduled reboot is due, and a signal to systemd bypasses logind.
    pub is_forced: bool,
    /// The cluster has needed this master's vote since the shutdown began, and its member still runs.
    pub is_needed: bool,
}

impl Leaving {
    /// Returns the rule that decides whether this master may go.
    pub fn rule(self) -> fn(&Facts) -> Safety {
        if self.is_needed { may_go_after_waiting } else { may_go_in_passing }
    }

    /// Returns the seconds after its start at which the shutdown goes on without the turn.
    pub fn limit_s(self) -> u64 {
        match self {
            Self { is_needed: false, .. } => ANSWERS_WITHIN_S,
            Self { powers_off: false, is_forced: false, .. } => LINGERS_S,
            Self { .. } => 0,
        }
    }
}

/// Decides for a master that waits. A missing quorum does not release it: the others need its vote to regain one, and
/// all waiting masters would go at once.
fn may_go_after_waiting(facts: &Facts) -> Safety {
    match &facts.cluster {
        Cluster::NotRead { why } => not_now(format!("cannot read from etcd: {why}"), "the quorum".into()),
        _ => may_go_in_passing(facts),
    }
}

fn not_now(why: String, until: String) -> Safety {
    Safety::NotNow { why, until }
}

/// Says why the others are no quorum without this master. What is not known to be healthy does not count.
fn quorum_without(list: &List) -> Option<String> {
    let votes = |peer: &&Peer| peer.seat == Membership::Voter;
    let strangers = list.strangers.iter().filter(|(_, seat)| *seat == Membership::Voter).count();
    let voters = 1 + strangers + list.peers.iter().filter(votes).count();
    let healthy = list.peers.iter().filter(votes).filter(|peer| peer.unhealthy.is_none()).count();
    let majority = quorum(voters);
    (healthy < majority)
        .then(|| format!("without this master {healthy} of {voters} voters are healthy, and {majority} have to agree"))
}

/// The time that a shutdown under way waits for the turn, in seconds: below the half hour after which systemd restarts
/// a host whose shutdown does not end (JobTimeoutSec= of reboot.target), and below TimeoutStopSec= of
/// quorate-handover.service.
pub const LINGERS_S: u64 = 25 * 60;
/// The time that one waits for an answer of etcd, in seconds: a leader that left at this moment has a successor by
/// then.
pub const ANSWERS_WITHIN_S: u64 = 15;

/// Returns whether a `quorate reboot --force` of this age applies to the shutdown. An old one was killed or cancelled,
/// and must not free a later, plain reboot from the lock. The limit allows for an eviction.
pub fn is_forced(ago: Option<Duration>) -> bool {
    ago.is_some_and(|ago| ago < Duration::from_mins(5))
}

#[cfg(test)]
mod tests;
