//! The one rule for every change of the member list, and the permit without which none is made.
//!
//! [`rule`] is the only place that makes a [`Permit`]; a step of a plan holds one, and the client of etcd asks for one.
//! The planner calls it, and the driver calls it again on a fresh list with the turn taken: the same function over the
//! same kind of facts. A permit of the planner is therefore an intention, and the one that is used is never older than
//! the list that it was judged by.

use super::watch::LAG_ENTRIES;
use super::{Fit, HEALTHY, MEMBERS, condition, fit};
use crate::cluster::fit::moved;
use crate::cluster::list::Listed;
use crate::cluster::{Condition, MemberList};
use crate::{Desired, Role};
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::Blocked;
use quorate_model::quorum::membership::{Change, Members, Safety, judge_change};
use quorate_model::quorum::policy::Acknowledgements;
use quorate_model::reboot_lock::permission::may_change_members;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// The facts that a change is judged by: the manifest, a list behind a quorum read, and what its members said.
#[derive(Debug, Clone, Copy)]
pub struct Facts<'a> {
    /// The etcd part of the manifest for this master.
    pub desired: &'a Desired,
    /// The list.
    pub view: &'a MemberList,
    /// The condition of each listed member, by member id. One that is missing is not known to be healthy.
    pub conditions: &'a BTreeMap<u64, Condition>,
    /// The index of the last log entry that each member which answered has applied.
    pub applied: &'a BTreeMap<u64, u64>,
}

/// One change of the member list, as a plan or a driver wants it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "do", rename_all = "camelCase")]
pub enum Wanted {
    /// Add this master as a learner.
    AddLearner {
        /// The etcd cluster to join.
        cluster: u64,
        /// The URL under which the peers will reach it.
        peer_url: String,
    },
    /// Remove a member: this master's own stale entry, or one that no manifest names.
    RemoveMember {
        /// The etcd cluster.
        cluster: u64,
        /// Its entry, as it stood when this was decided.
        entry: Listed,
    },
    /// Remove another master's learner that stands still, unless it moves after all.
    EvictLearner {
        /// The etcd cluster.
        cluster: u64,
        /// Its entry, as it stood when this was decided.
        entry: Listed,
        /// The log index that it had applied then, if it said so.
        applied: Option<u64>,
    },
    /// Make this master's learner a voter once it has caught up.
    Promote {
        /// The etcd cluster.
        cluster: u64,
        /// Its member id.
        member: u64,
    },
}

/// A change that the rule allows. Nothing but [`rule`] makes one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Permit {
    wanted: Wanted,
}

impl Permit {
    /// Returns the change.
    pub fn wanted(&self) -> &Wanted {
        &self.wanted
    }

    /// Returns the etcd cluster whose list it changes.
    pub fn cluster(&self) -> u64 {
        match &self.wanted {
            Wanted::AddLearner { cluster, .. }
            | Wanted::RemoveMember { cluster, .. }
            | Wanted::EvictLearner { cluster, .. }
            | Wanted::Promote { cluster, .. } => *cluster,
        }
    }

    /// Returns whether a vote is lost by it: then a snapshot is taken first.
    pub fn takes_a_vote(&self) -> bool {
        matches!(&self.wanted, Wanted::RemoveMember { entry: Listed { role: Role::Voter, .. }, .. })
    }
}

impl fmt::Display for Permit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.wanted {
            Wanted::AddLearner { cluster, peer_url } => {
                write!(f, "add {peer_url} as a learner of etcd cluster {cluster:x}")
            }
            Wanted::RemoveMember { cluster, entry } => {
                write!(f, "remove member {} from etcd cluster {cluster:x}", entry.label())
            }
            Wanted::EvictLearner { cluster, entry, .. } => {
                write!(f, "remove the stuck learner {} from etcd cluster {cluster:x}", entry.label())
            }
            Wanted::Promote { member, .. } => write!(f, "make member {member:x} a voter once it has caught up"),
        }
    }
}

/// The ruling on a wanted change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ruling {
    /// It may be made.
    Permitted(Permit),
    /// The list shows it already.
    Done,
    /// It may not be made now, or not at all.
    Held(Blocked),
}

/// Judges one change of the member list.
pub fn rule(wanted: Wanted, facts: Facts<'_>) -> Ruling {
    if is_done(&wanted, facts.view) {
        return Ruling::Done;
    }
    match allowed(&wanted, facts) {
        Ok(()) => Ruling::Permitted(Permit { wanted }),
        Err(blocked) => Ruling::Held(blocked),
    }
}

fn is_done(wanted: &Wanted, view: &MemberList) -> bool {
    match wanted {
        Wanted::AddLearner { peer_url, .. } => view.members.iter().any(|listed| listed.peer_urls.contains(peer_url)),
        Wanted::RemoveMember { entry, .. } | Wanted::EvictLearner { entry, .. } => view.member(entry.id).is_none(),
        Wanted::Promote { member, .. } => view.member(*member).is_some_and(|listed| listed.role == Role::Voter),
    }
}

fn allowed(wanted: &Wanted, facts: Facts<'_>) -> Result<(), Blocked> {
    newest(facts)?;
    nobody_away(facts)?;
    let refused = |what: &str, why: String, unblock: &str| Err(Code::MemberChangeOutdated.refused(what, why, unblock));
    match wanted {
        Wanted::AddLearner { .. } => {
            let change = if facts.view.recovered.is_some() { Change::GrowBack } else { Change::AddLearner };
            judge(facts, change, "join the cluster")
        }
        Wanted::RemoveMember { entry, .. } => match facts.view.member(entry.id) {
            // What was decided was about this id at this URL under this name (M5).
            Some(listed) if (&listed.name, &listed.peer_urls) != (&entry.name, &entry.peer_urls) => {
                refused(MEMBERS, format!("member {} has changed meanwhile", listed.label()), "the next run")
            }
            Some(listed) => removal(facts, listed),
            None => Ok(()),
        },
        Wanted::EvictLearner { entry, applied, .. } => match facts.view.member(entry.id) {
            Some(listed) if listed.role != Role::Learner => {
                refused(EVICT, format!("member {} has become a voter", listed.label()), "no action is needed")
            }
            Some(listed) if facts.applied.get(&entry.id).copied() > *applied => {
                refused(EVICT, format!("member {} makes progress again", listed.label()), "no action is needed")
            }
            _ => judge(facts, Change::RemoveLearner, EVICT),
        },
        Wanted::Promote { member, .. } => {
            let what = format!("make member {member:x} a voter");
            match facts.view.member(*member).map(|listed| fit(facts.desired, listed)) {
                None => refused(&what, format!("member {member:x} is no longer listed"), "it joining as a new member"),
                Some(Fit::Master(name)) if name == facts.desired.me => {
                    let back = facts.view.recovered.is_some();
                    judge(facts, if back { Change::PromoteBack } else { Change::Promote }, &what)
                }
                Some(_) => refused(
                    &what,
                    format!("member {member:x} is not this master's"),
                    "its own master asks for its vote once it has caught up",
                ),
            }
        }
    }
}

/// Judges whether `target` may be removed now: by its own master whose data is lost, or because no manifest names it.
fn removal(facts: Facts<'_>, target: &Listed) -> Result<(), Blocked> {
    let Facts { desired, view, conditions, .. } = facts;
    let what = format!("remove member {}", target.label());
    let wait = |why: String, until: &str| Code::MemberChangeWaits.waiting(&what, why, until);
    let whose = fit(desired, target);
    match &whose {
        Fit::Master(name) if *name != desired.me => {
            let why = format!("it belongs to {name}, and only that master may remove its own member");
            return Err(Code::MemberChangeUnsafe.refused(&what, why, "a manifest that replaces it"));
        }
        Fit::Master(_) | Fit::Foreign => {}
    }
    if target.role == Role::Learner {
        return judge(facts, Change::RemoveLearner, &what);
    }
    // Only the host that has the new address knows that it is no typing error.
    if let Some((name, address)) = moved(desired, target).filter(|to| *to != (&desired.me, &desired.address)) {
        let (place, field) =
            if target.name == name.as_str() { ("its new", "address") } else { ("that member's", "name") };
        return Err(wait(
            format!("it keeps its vote until {name} runs at {place} address {address}"),
            &format!("{name} having {address} and a certificate for it, or a generation that corrects the {field}"),
        ));
    }
    let lives = conditions.get(&target.id) == Some(&HEALTHY);
    // M4: while another master of the manifest is down, no member is removed. But for this master's own that is dead:
    // the cluster may lose as many without it, and two that lost their disks would wait for each other for ever.
    let is_own_and_dead = whose != Fit::Foreign && !lives;
    for listed in view.members.iter().filter(|listed| listed.id != target.id && listed.role == Role::Voter) {
        if let (Fit::Master(name), Condition::Unhealthy { why }) = (fit(desired, listed), condition(conditions, listed))
            && !is_own_and_dead
        {
            return Err(wait(
                format!("{name} is not healthy: {why}"),
                "every other master of the manifest being healthy",
            ));
        }
    }
    // Fault 16: one that the manifest names and that does not vote yet. An orphan is no reason to wait.
    let joining = |listed: &&Listed| listed.role == Role::Learner && matches!(fit(desired, listed), Fit::Master(_));
    if let Some(learner) = view.members.iter().find(joining) {
        return Err(wait(format!("{} is still a learner", learner.label()), "that learner becoming a voter"));
    }
    if let Some(newcomer) = newcomer(facts, target).filter(|_| lives && whose == Fit::Foreign) {
        let why = format!("it is healthy, and stays until {newcomer} has a vote");
        return Err(wait(why, &format!("{newcomer} joining and getting its vote")));
    }
    judge(facts, Change::Remove { healthy: lives }, &what)
}

/// Returns the master that is to take the place of a voter which is no longer named and still works. A vote that works
/// is given up only for another one: with the newcomer's vote first the cluster may lose as many as before at every
/// moment. A master that moved to another address is no newcomer beside itself: it has one data directory, and cannot
/// join while its former member runs (fault 22).
fn newcomer<'a>(facts: Facts<'a>, target: &Listed) -> Option<&'a NodeName> {
    if moved(facts.desired, target).is_some() {
        return None;
    }
    let voters = || facts.view.members.iter().filter(|listed| listed.role == Role::Voter);
    let votes = |name: &&NodeName| {
        voters().any(|listed| matches!(fit(facts.desired, listed), Fit::Master(master) if master == **name))
    };
    let enough = voters().count() > facts.desired.members.len();
    facts.desired.members.keys().find(|name| !votes(name)).filter(|_| !enough)
}

/// Refuses a change by a master that is behind: one that has not seen the newest manifest would undo what the others do
/// by it.
fn newest(facts: Facts<'_>) -> Result<(), Blocked> {
    let own = facts.desired.generation;
    match facts.view.generation {
        Some(newest) if newest > own => Err(Code::MembersNewer.waiting(
            MEMBERS,
            format!("generation {newest} has changed the members already, this master runs {own}"),
            format!("generation {newest} being dropped here"),
        )),
        _ => Ok(()),
    }
}

/// While a master is away on purpose the others keep the list as it is: what is missing then is not missing by chance.
/// One that is not on the list has no vote to come back to: having lost its data, it waits for the list to change.
fn nobody_away(facts: Facts<'_>) -> Result<(), Blocked> {
    let listed = |name: &&NodeName| {
        facts.view.members.iter().any(|listed| fit(facts.desired, listed) == Fit::Master((*name).clone()))
    };
    let held = facts.view.turn.among(facts.desired.members.keys().filter(listed));
    may_change_members(&held, &facts.desired.me)
        .map_err(|(why, until)| Code::MembersLocked.waiting(MEMBERS, why, until))
}

fn judge(facts: Facts<'_>, change: Change, what: &str) -> Result<(), Blocked> {
    let Facts { desired, view, conditions, .. } = facts;
    let voters = || view.members.iter().filter(|listed| listed.role == Role::Voter);
    let members = Members {
        voters: voters().count(),
        healthy: voters().filter(|listed| conditions.get(&listed.id) == Some(&HEALTHY)).count(),
        learners: view.members.len() - voters().count(),
    };
    // What was signed for shrinking to one master says nothing about a cluster that is to have more.
    let single = desired.acknowledged.single_master_remains && desired.members.len() == 1;
    let acknowledged = Acknowledgements { single_master_remains: single, ..desired.acknowledged.clone() };
    match judge_change(members, change, &acknowledged) {
        Safety::Safe => Ok(()),
        Safety::NotNow { why, until } => Err(Code::MemberChangeUnsafe.waiting(what, why, until)),
        Safety::Never { why, instead } => Err(Code::MemberChangeUnsafe.refused(what, why, instead)),
    }
}

/// A change that has to happen right before a permitted one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum First {
    /// Nothing.
    Nothing,
    /// Leadership goes to this member: a leader that is removed would cost an election.
    HandOn {
        /// The leader's entry; only its own endpoint does this.
        leader: Listed,
        /// The member id of its successor.
        to: u64,
    },
    /// This is awaited.
    Await(Blocked),
}

/// Returns what comes before `permit` is used.
pub fn first(permit: &Permit, facts: Facts<'_>) -> First {
    let wait =
        |why: String, until: &str| First::Await(Code::MemberChangeWaits.waiting(&permit.to_string(), why, until));
    match &permit.wanted {
        Wanted::RemoveMember { entry, .. } if permit.takes_a_vote() && facts.view.leader == entry.id => {
            match successor(facts, entry) {
                Some(to) => First::HandOn { leader: entry.clone(), to: to.id },
                None => wait("it leads".into(), "a healthy voter to lead"),
            }
        }
        // The same measure as etcd's own, taken by what the leader has.
        Wanted::Promote { member, .. } => match (facts.applied.get(&facts.view.leader), facts.applied.get(member)) {
            (Some(leader), Some(own)) if leader.saturating_sub(*own) <= LAG_ENTRIES => First::Nothing,
            (Some(leader), Some(own)) => {
                wait(format!("it is {} entries behind", leader.saturating_sub(*own)), "the learner catching up")
            }
            (None, _) => wait("the leader's log position is unknown".into(), "the leader answering"),
            (_, None) => wait("the learner's log position is unknown".into(), "the learner answering"),
        },
        _ => First::Nothing,
    }
}

/// Returns the healthy voter of the manifest that leads in place of `leader`: of several the server that has most of the
/// log, and none that is about to go.
pub fn successor<'a>(facts: Facts<'a>, leader: &Listed) -> Option<&'a Listed> {
    let goes = |name: &NodeName| facts.view.turn.turn().is_some_and(|turn| turn.holder == *name);
    let able = facts.view.members.iter().filter(|listed| {
        listed.id != leader.id
            && listed.role == Role::Voter
            && matches!(fit(facts.desired, listed), Fit::Master(name) if !goes(&name))
            && facts.conditions.get(&listed.id) == Some(&HEALTHY)
    });
    able.rev().max_by_key(|listed| (!facts.desired.is_arbiter(&listed.name), facts.applied.get(&listed.id)))
}

const EVICT: &str = "remove a stuck learner";
