//! May this master be away now? The one decision, for a reboot, for maintenance and for whoever asks on a program's
//! behalf.
//!
//! Judged with the lock on the member list held, on facts that were read under it: no master changes the list
//! meanwhile, and no other one is given the turn. Granted only when every *other* master is a healthy voter that runs
//! the manifest of this one and could take the VIP. What is not known is not in order.

use super::owner::Waiver;
use super::{BootId, LockState, OVERDUE_AFTER_S, Operation, RebootLock};
use crate::quorum::membership::Safety;
use crate::quorum::{quorum, tolerance};
use jiff::Timestamp;
use quorate_base::ident::{Generation, NodeName};
use std::collections::BTreeSet;

/// A master's state in a member list that was read with quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Membership {
    /// It votes.
    Voter,
    /// It receives the log and does not vote yet.
    Learner,
    /// It is not listed.
    Absent,
    /// It is down, and the operator of a migration has accepted what that costs (`migration::admission::without`).
    Lost,
}

/// The state that a master reported at the end of its last run (`master/status/notice`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerReport {
    /// The generation that it runs.
    pub generation: Generation,
    /// The reason why its host is not as its manifest says; none when its last plan was empty.
    pub open: Option<String>,
    /// The manifest that it tries at the moment, if it does.
    pub trying: Option<Generation>,
    /// True when its virtual router could take the VIP.
    pub router: bool,
    /// Another fault of that host that would not let it stand in: a probe that fails, a full disk, a certificate that
    /// ends.
    pub ails: Option<String>,
}

impl PeerReport {
    /// Returns whether the master could not stand in for another.
    pub fn has_fault(&self) -> bool {
        self.open.is_some() || !self.router || self.ails.is_some()
    }
}

/// Another master of the manifest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Peer {
    /// Its name.
    pub name: NodeName,
    /// Its place in the member list.
    pub seat: Membership,
    /// The reason why its member is not known to be healthy, in the words of the one judge (`etcd/cluster/condition`).
    pub unhealthy: Option<String>,
    /// The last report; none when that is too long ago.
    pub told: Option<PeerReport>,
}

/// The member list behind a quorum read, and what stands beside it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct List {
    /// This master's own place.
    pub own: Membership,
    /// True when its member leads.
    pub leads: bool,
    /// The other masters of the manifest.
    pub peers: Vec<Peer>,
    /// Members that the manifest does not name, and whether each votes.
    pub strangers: Vec<(String, Membership)>,
    /// The newest manifest by which the list was changed.
    pub changed_by: Option<Generation>,
    /// The state of the turn.
    pub held: LockState,
    /// Work on another master's member that takes it out for a moment, in words.
    pub at_work: Option<String>,
    /// Alarms of any member, each with what ends it.
    pub alarms: Vec<String>,
}

/// The known state of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "one is made for each question")]
pub enum Cluster {
    /// It has not formed.
    Unformed,
    /// The manifest orders a recovery that is not done.
    Recovering,
    /// Nothing was read with quorum.
    NotRead {
        /// The error, as text.
        why: String,
    },
    /// It answers.
    Read(List),
}

/// The facts that the decision rests on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    /// This master.
    pub me: NodeName,
    /// The generation in force here.
    pub generation: Generation,
    /// The cluster.
    pub cluster: Cluster,
}

impl Facts {
    /// Returns the member list, if it was read.
    pub fn list(&self) -> Option<&List> {
        if let Cluster::Read(list) = &self.cluster { Some(list) } else { None }
    }

    /// Returns the masters that could take the VIP from this one.
    pub fn routers(&self) -> impl Iterator<Item = &NodeName> {
        let healthy = self.list().into_iter().flat_map(|list| &list.peers).filter(|peer| peer.unhealthy.is_none());
        healthy.filter(|peer| peer.told.as_ref().is_some_and(|told| told.router)).map(|peer| &peer.name)
    }

    /// Returns the facts with the masters that are declared lost.
    #[must_use]
    pub fn without(mut self, lost: &BTreeSet<NodeName>) -> Self {
        if let Cluster::Read(list) = &mut self.cluster {
            list.peers
                .iter_mut()
                .filter(|peer| lost.contains(&peer.name))
                .for_each(|peer| peer.seat = Membership::Lost);
        }
        self
    }
}

/// An obstacle, and the event that removes it.
pub type Wait = (String, String);

/// Decides whether this master may be away now, without any waiver.
pub fn may_go(facts: &Facts) -> Safety {
    judge(facts, &[], |_| None)
}

/// Decides whether `owner` gets the lock.
pub fn may_ask(facts: &Facts, owner: Operation) -> Safety {
    judge(facts, owner.waivers(), |list| busy(list, owner))
}

/// Returns the obstacle for planned work on the only server whose API works.
pub fn last_server() -> Wait {
    (
        "no other server has a ready API server and can take the VIP".into(),
        "a second one being ready (see 'quorate status --all')".into(),
    )
}

/// Holds back a reboot that would end at the prompt for the disk's recovery key. One in maintenance has a person at hand.
pub fn unattended(owner: Operation, needs_key: bool) -> Option<Safety> {
    (owner.reboots() && needs_key).then(|| Safety::NotNow {
        why: "no TPM opens this master's encrypted /var".into(),
        until: "'quorate maintenance begin' and a reboot with the recovery key at hand".into(),
    })
}

/// Decides whether a shutdown or renewal on `me` goes on beside `turn`, under the claim. Neither can wait for weeks.
///
/// The holder's own shutdown needs the claim well before any other may pass its lock, so the two exclude each other.
pub fn passes(turn: &RebootLock, me: &NodeName, owner: Operation, now: Timestamp) -> bool {
    match (turn.holder == *me, owner.reboots()) {
        (true, true) => !turn.owner().reboots() || turn.age_s(now) > OVERDUE_AFTER_S / 3,
        (true, false) if turn.owner() == owner => false,
        _ => turn.owner() == Operation::Maintenance || turn.age_s(now) > OVERDUE_AFTER_S,
    }
}

/// Decides whether `owner` moves etcd's leadership away: only if nothing else keeps its member from stopping.
pub fn hands_on(facts: &Facts, owner: Operation) -> bool {
    facts.list().is_some_and(|list| {
        let cluster = Cluster::Read(List { leads: false, ..list.clone() });
        list.leads && may_stop(&Facts { cluster, ..facts.clone() }, owner) == Safety::Safe
    })
}

/// Decides whether `owner` may stop this master's member now. The peers' reports lag behind the VIP that has just moved.
pub fn may_stop(facts: &Facts, owner: Operation) -> Safety {
    judge(facts, &[owner.waivers(), &[Waiver::PeerReports]].concat(), |list| {
        let is_held = list.held.turn().is_some_and(|turn| turn.owner() == owner);
        if is_held { leads(list) } else { wait("this master has lost the reboot lock", "another attempt") }
    })
}

/// Applies the common rule without `waivers`, and then `also`, which sees no lock of another master.
pub fn judge(facts: &Facts, waivers: &[Waiver], also: impl Fn(&List) -> Option<Wait>) -> Safety {
    let waits = match &facts.cluster {
        Cluster::Unformed => wait("the cluster has not formed yet", "the first formation of the cluster"),
        Cluster::Recovering => wait("a recovery is under way", "the end of the recovery (see 'quorate status')"),
        Cluster::NotRead { why } => wait(format!("cannot read from etcd: {why}"), "etcd having a quorum"),
        Cluster::Read(list) if tolerance(list.peers.len() + 1) == 0 && !waivers.contains(&Waiver::SmallCluster) => {
            return Safety::Never {
                why: "with fewer than 3 masters, etcd has no quorum without this one".into(),
                instead: "announce that the cluster will be down, then run 'systemctl reboot'".into(),
            };
        }
        Cluster::Read(list) => obstacle(facts, list, waivers).or_else(|| also(list)),
    };
    waits.map_or(Safety::Safe, |(why, until)| Safety::NotNow { why, until })
}

fn wait(why: impl Into<String>, until: impl Into<String>) -> Option<Wait> {
    Some((why.into(), until.into()))
}

fn busy(list: &List, owner: Operation) -> Option<Wait> {
    list.held.turn().filter(|turn| owner.waits_for(turn.owner())).map(|turn| (turn.to_string(), turn.until()))
}

/// Two members that do not reach each other can both follow this one, and have no quorum without it.
fn leads(list: &List) -> Option<Wait> {
    wait("this master's member leads etcd", "another member leading").filter(|_| list.leads)
}

/// Finds the first obstacle. One that explains others comes first.
fn obstacle(facts: &Facts, list: &List, waivers: &[Waiver]) -> Option<Wait> {
    if let Err(locked) = may_change_members(&list.held, &facts.me) {
        return Some(locked);
    }
    if let Some(work) = &list.at_work {
        return wait(work, "the end of that work");
    }
    if waivers.contains(&Waiver::Health) {
        return None;
    }
    if let Some(newest) = list.changed_by.filter(|newest| *newest > facts.generation) {
        let why = format!("generation {newest} has changed the members already, this master runs {}", facts.generation);
        return wait(why, format!("generation {newest} on this master"));
    }
    let peers_suffice = list.peers.len() >= quorum(list.peers.len() + list.strangers.len());
    let vote = "its vote (see 'quorate status')";
    match (list.own, list.strangers.first()) {
        (Membership::Absent, _) if waivers.contains(&Waiver::FormerAddress) && peers_suffice => {}
        (Membership::Absent | Membership::Lost, _) => return wait("this master is not an etcd member yet", vote),
        (Membership::Learner, _) => return wait("this master is still an etcd learner", vote),
        (Membership::Voter, Some((other, _))) => return wait(format!("{other} is not in the manifest"), "its removal"),
        (Membership::Voter, None) => {}
    }
    if let Some(alarm) = list.alarms.first() {
        return wait(format!("etcd has an alarm: {alarm}"), "that alarm being disarmed");
    }
    list.peers.iter().find_map(|peer| awaited(facts, peer, waivers))
}

/// Finds what `peer` lacks to stand in for this master.
fn awaited(facts: &Facts, peer: &Peer, waivers: &[Waiver]) -> Option<Wait> {
    let Peer { name, seat, unhealthy, told } = peer;
    let look = format!("(see 'quorate status' on {name})");
    match seat {
        Membership::Voter => {}
        Membership::Lost => return None,
        Membership::Learner => {
            return wait(format!("{name} is still an etcd learner"), format!("{name} getting its vote"));
        }
        Membership::Absent => return wait(format!("{name} is not an etcd member"), format!("{name} joining")),
    }
    if let Some(why) = unhealthy {
        let why = format!("the etcd member of {name} is not healthy: {why}");
        return wait(why, format!("{name} being healthy {look}"));
    }
    let converges = !waivers.contains(&Waiver::Convergence);
    match told {
        _ if waivers.contains(&Waiver::PeerReports) => None,
        None => wait(
            format!("{name} has not reported its status for several minutes"),
            format!("the end of its next run ('systemctl start quorate-reconcile' on {name})"),
        ),
        Some(PeerReport { generation, .. }) if converges && *generation != facts.generation => {
            let behind = if *generation > facts.generation { "this master" } else { name.as_str() };
            let why = format!("{name} runs generation {generation}, this master {}", facts.generation);
            wait(why, format!("generation {} on {behind}", facts.generation.max(*generation)))
        }
        Some(PeerReport { trying: Some(tried), .. }) => {
            wait(format!("{name} tries generation {tried}"), "the end of that try")
        }
        Some(PeerReport { open: Some(open), .. }) if converges => {
            wait(format!("{name} has not converged: {open}"), format!("{name} converging {look}"))
        }
        Some(PeerReport { router: false, .. }) => {
            wait(format!("{name} cannot take the VIP over"), format!("{name} being a Backup {look}"))
        }
        Some(PeerReport { ails: Some(fault), .. }) if converges => {
            wait(format!("{name} has a fault: {fault}"), format!("a fix {look}"))
        }
        Some(_) => None,
    }
}

/// Decides whether the reboot lock lets `me` change or stop a member. The holder may: it may have to join again.
///
/// # Errors
/// Another master holds the lock, or may hold it.
pub fn may_change_members(held: &LockState, me: &NodeName) -> Result<(), Wait> {
    match held {
        LockState::By(turn) if turn.holder != *me => Err((
            turn.to_string(),
            format!("{}; if it never comes back: 'quorate turn release {} --yes'", turn.until(), turn.holder),
        )),
        LockState::Unreadable { why } => Err((
            format!("this version of quorate cannot read the reboot lock in etcd: {why}"),
            format!("the same version on every master; if the lock is damaged: 'quorate turn release {me} --yes'"),
        )),
        LockState::Free | LockState::By(_) => Ok(()),
    }
}

/// Decides whether `me` writes the key. A holder writes it again in a new boot, or for other work.
pub fn may_take(held: &LockState, me: &NodeName, boot: &BootId, owner: Operation) -> Taking {
    let serves = |turn: &RebootLock| turn.owner() == owner || (turn.owner().reboots() && owner.reboots());
    match held {
        LockState::Free => Taking::Write,
        LockState::By(turn) if turn.holder == *me && turn.boot == *boot && serves(turn) => Taking::Has,
        LockState::By(turn) if turn.holder == *me => Taking::Write,
        LockState::By(_) | LockState::Unreadable { .. } => Taking::Not,
    }
}

/// Decides whether an administrator may take the turn away. A holder that answers gives it back by itself, and one that
/// is just going down still answers: taken away then, a second master could go at the same time. On the holder itself
/// the administrator knows that it is there to stay.
///
/// # Errors
/// Why not, and what to do instead.
pub fn may_release(
    turn: &RebootLock,
    by: &NodeName,
    stopping: bool,
    holder_answers: bool,
) -> Result<(), (String, String)> {
    let holder = &turn.holder;
    if *by == *holder {
        return match (stopping, turn.owner().ended_by()) {
            (true, _) => Err(("this host is going down".into(), "'quorate turn release' once it is back".into())),
            (false, Some(command)) => Err(("this host is in maintenance".into(), format!("run '{command}' here"))),
            (false, None) => Ok(()),
        };
    }
    if holder_answers {
        return Err((
            format!("the etcd member of {holder} answers, so {holder} is not lost"),
            format!("'quorate turn' on {holder} shows what it waits for; 'quorate turn release {holder} --yes' there"),
        ));
    }
    Ok(())
}

/// The ruling on a request for the turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Taking {
    /// It is written, if the key is still as it was read.
    Write,
    /// It stands there already: an answer was lost, or a run was killed.
    Has,
    /// Another master has it.
    Not,
}
