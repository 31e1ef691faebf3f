//! The decisions that only the arbiter's member needs: whether its disk may vote, and when it hands leadership back.

use super::change::{Facts, successor};
use super::cluster::MemberList;
use super::cluster::advice::Advice;
use super::cluster::claim::Claimed;
use super::cluster::fit::own;
use super::{Action, CareStep, Desired, Observed};
use crate::capacity::judge_arbiter;
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::Step;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A server's probes of the other servers' peer ports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paths {
    /// Its member's raft term before the probes.
    pub term: u64,
    /// The servers that did not answer.
    pub unreached: BTreeSet<NodeName>,
}

/// Returns whether this master is the arbiter, and leads.
pub fn leads(desired: &Desired, view: &MemberList) -> bool {
    desired.is_arbiter(desired.me.as_str()) && own(desired, view).is_some_and(|own| own.id == view.leader)
}

/// Returns the hand-over to a healthy server, if one is due. The holder of a claim is about to stop its member, and under
/// a `parted` leader, another member would have none.
pub fn hand_back(facts: Facts<'_>, parted: &BTreeSet<u64>) -> Option<Step<Action>> {
    let Facts { desired, view, .. } = facts;
    let own = own(desired, view).filter(|_| leads(desired, view))?;
    let mut conditions = facts.conditions.clone();
    conditions.retain(|id, _| !parted.contains(id));
    let next = successor(Facts { conditions: &conditions, ..facts }, own)?;
    let is_claimed = matches!(&view.claimed, Claimed::By(claim) if claim.holder.as_str() == next.name);
    let why = format!("every write waits for the leader's disk, and {} is a server", next.name);
    (!is_claimed).then_some(Step { action: Action::Care(CareStep::HandBack { to: next.id }), why })
}

/// Returns the `running` followers at either end of a broken path, and those that have not probed in the leader's `term`.
/// Often only one end can tell: a member without a leader publishes nothing. A server without a report is not waited
/// for: the notice of a master that has stopped reconciling expires.
pub fn parted(running: &BTreeMap<NodeName, u64>, reports: &BTreeMap<NodeName, Paths>, term: u64) -> BTreeSet<u64> {
    let paths = reports.iter().flat_map(|(from, report)| report.unreached.iter().map(move |to| (from, to)));
    let broken = paths.filter_map(|(from, to)| Some([*running.get(from)?, *running.get(to)?])).flatten();
    let outdated = reports.iter().filter(|(_, report)| report.term != term).filter_map(|(name, _)| running.get(name));
    broken.chain(outdated.copied()).collect()
}

/// Returns the cause and the remedy if this is the arbiter, and its member could be full before a server's.
pub fn too_small(desired: &Desired, seen: &Observed) -> Option<(String, String)> {
    let free = seen.free_mib.map(|mib| mib << 20);
    judge_arbiter(desired.settings.quota, seen.disk_bytes, free, seen.largest_database)
        .filter(|_| desired.is_arbiter(desired.me.as_str()))
}

/// Returns the note for an arbiter that votes already, once a higher quota has outgrown its disk.
pub fn outgrown(desired: &Desired, seen: &Observed) -> Option<Advice> {
    let votes = desired.is_arbiter(desired.me.as_str()) && seen.database_bytes.is_some();
    let (what, remedy) = judge_arbiter(desired.settings.quota, seen.disk_bytes, None, None).filter(|_| votes)?;
    // A lower quota is no remedy for a database that fills it.
    let remedy =
        judge_arbiter(desired.settings.quota, seen.disk_bytes, None, seen.database_bytes).map_or(remedy, |it| it.1);
    Some(Advice { code: Code::ArbiterDiskSmall, what, remedy })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_parted_by_either_ends_report_or_until_it_probes_in_this_term() {
        let name = |number: &u64| format!("m{number}").parse::<NodeName>().unwrap();
        for (running, term, unreached, expected) in [
            (vec![2, 3], 5, vec![], vec![]),
            (vec![2, 3], 5, vec![3], vec![2, 3]),
            (vec![2], 5, vec![3], vec![]),
            (vec![2, 3], 4, vec![], vec![2]),
            // A recovery restores the notices, and begins with a low term.
            (vec![2, 3], 9, vec![], vec![2]),
            (vec![3], 4, vec![], vec![]),
        ] {
            let reports = [(name(&2), Paths { term, unreached: unreached.iter().map(name).collect() })].into();
            let running = running.into_iter().map(|id| (name(&id), id)).collect();
            assert_eq!(Vec::from_iter(parted(&running, &reports, 5)), expected, "{running:?} {reports:?}");
        }
    }
}
