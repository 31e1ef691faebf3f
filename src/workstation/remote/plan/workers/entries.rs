//! Lists all the work that is due on the workers, by host.

use super::roll::{Goal, Reason};
use super::{Site, Step};
use crate::remote::plan::hosts::Job;
use quorate_model::kubernetes::Result;
use quorate_model::kubernetes::workers::State;
use quorate_model::manifest::host::{joined, some_of};
use quorate_model::manifest::worker::Worker;
use std::collections::BTreeMap;

/// The work on one worker's packages.
#[derive(Debug, Default)]
pub struct Jobs {
    pub at_once: Option<Job>,
    pub when_drained: Option<Job>,
    pub firewall: Option<String>,
}

/// The work on one worker, in its order.
#[derive(Debug, Default)]
pub struct Entry {
    pub name: String,
    /// The steps during which its pods keep running.
    pub steps: Vec<String>,
    /// The reason for its drain and reboot.
    pub reboot: Option<Reason>,
    /// The Node that is drained.
    pub drains: Option<String>,
    /// The packages of a host that lacks quorate.
    pub first_install: Option<Job>,
}

impl Site<'_> {
    /// Plans the work on `worker`, whose `state` is unknown until it has quorate.
    pub fn entry(&self, worker: &Worker, state: Option<&State>, jobs: Jobs, trust: u64, goal: &Goal) -> Result<Entry> {
        let mut entry = Entry { name: worker.name.to_string(), ..Entry::default() };
        entry.steps.extend(jobs.firewall.map(|firewall| format!("open {firewall}")));
        entry.steps.extend(jobs.at_once.as_ref().map(|_| "install packages".into()));
        let Some(state) = state else {
            entry.steps.extend(jobs.at_once.is_none().then(|| "install quorate, given --packages".into()));
            let joins = self.fleet.is_some() && !self.has_node_at(worker);
            entry.steps.extend([Step::Deliver].iter().chain(joins.then_some(&Step::Join)).map(Step::to_string));
            return Ok(Entry { first_install: jobs.at_once, ..entry });
        };
        let steps = self.steps(worker, state, trust)?;
        entry.steps.extend(steps.iter().map(Step::to_string));
        if self.predecessor(worker, state).is_some() {
            entry.steps.push(format!("{}, once the former node is deleted", Step::Join));
        }
        entry.steps.extend(self.unmarked(worker, Some(state)).map(|(node, wanted)| {
            let old = node.listing.as_ref().map(|it| it.marks.clone()).unwrap_or_default();
            match wanted.marks.changes_from(&old).join(" ") {
                changes if changes.is_empty() => "check and label its node".into(),
                changes => format!("mark its node with {changes}"),
            }
        }));
        let node = self.node_of(worker, Some(state));
        let is_claimed = node.is_some_and(|node| self.is_claimed(node));
        entry.steps.extend(is_claimed.then(|| "finish its roll".into()));
        let delivered =
            State { manifest: Some((self.manifest.cluster_id.clone(), self.manifest.digest)), ..state.clone() };
        let state = if steps.contains(&Step::Deliver) && goal.networks { &delivered } else { state };
        let reason = node.and_then(|node| goal.reason(self, worker, node, state, jobs.when_drained.is_some()));
        entry.reboot = reason.or((goal.networks && self.rejoins(worker, state, &steps)).then_some(Reason::NewNode));
        entry.drains = node.filter(|_| entry.reboot.is_some() && !is_claimed).map(|node| node.name.clone());
        Ok(entry)
    }

    /// Plans the removal of the Nodes that have left the list, as far as the operator has accepted it.
    pub fn removals(&self, listed_before: &[Worker], accepts_risks: bool) -> impl Iterator<Item = Entry> {
        let (accepted, unasked) = super::removal::by_consent(self, listed_before, accepts_risks);
        let all = accepted.into_iter().map(|node| (node, true)).chain(unasked.into_iter().map(|node| (node, false)));
        all.map(|(node, is_accepted)| Entry {
            name: node.name.clone(),
            steps: vec![
                if is_accepted { "drain it and delete its node" } else { "keep it; its removal needs --yes" }.into(),
            ],
            drains: (is_accepted && node.is_ready).then(|| node.name.clone()),
            ..Entry::default()
        })
    }
}

/// Returns a line for all workers with the same work. It leaves out no name of one that is drained.
pub fn lines(entries: &[Entry]) -> Vec<String> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for entry in entries {
        let reboot = entry.reboot.as_ref().map(|reason| format!("drain and reboot it {reason}"));
        let work = joined(entry.steps.iter().chain(&reboot), ", ");
        groups.entry((reboot.is_some() || entry.drains.is_some(), work)).or_default().push(&entry.name);
    }
    groups.retain(|(_, work), _| !work.is_empty());
    let line =
        |((drains, work), names)| format!("{}: {work}", if drains { joined(names, ", ") } else { some_of(names) });
    groups.into_iter().map(line).collect()
}
