//! The conditions under which the named master may begin: not after the time, not beside another recovery, and not
//! while a majority runs.

use super::{RECOVER, live};
use crate::cluster::PeerSeen;
use crate::cluster::list::Listed;
use crate::{Desired, Observed, Role, peer_url};
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::{Blocked, Hold};
use quorate_model::manifest::Recovery;
use quorate_model::manifest::earlier::Earlier;
use quorate_model::quorum::quorum;
use std::collections::BTreeMap;

/// Returns what keeps the named master from beginning: the time, another recovery, or a lost cluster that is not lost.
pub(super) fn hindrance(desired: &Desired, seen: &Observed, order: &Recovery) -> Option<Blocked> {
    if order.discards_live_cluster() {
        return live::unattended(seen, order);
    }
    let Some(recovery) = &seen.recovery else {
        return Some(Code::RecoveryPending.waiting(
            RECOVER,
            "the clock and the local etcd port have not been checked yet",
            "the next run",
        ));
    };
    if recovery.now >= order.expires_at {
        let why = format!("'spec.etcd.recovery' expired at {}", order.expires_at);
        return Some(Code::RecoveryExpired.refused(
            RECOVER,
            why,
            "repeat 'quorate recover' with the same options, and apply its new draft",
        ));
    }
    if let Some(blocked) = another_may_be_under_way(desired, seen, order) {
        return Some(blocked);
    }
    let ports = seen.peers.iter().chain(std::iter::once((&desired.me, &recovery.own_port)));
    let (up, voters) = running(desired, order.lost, ports);
    (up >= quorum(voters)).then(|| {
        let why = format!("{up} of {voters} voters of etcd cluster {:x} run: that is a majority", order.lost);
        Code::RecoveryNotNeeded.refused(RECOVER, why, "restore the network between them; the cluster is not lost")
    })
}

/// Returns what keeps the named master from beginning: another recovery of the cluster that this host knows of, or
/// cannot know of.
pub(super) fn another_may_be_under_way(desired: &Desired, seen: &Observed, order: &Recovery) -> Option<Blocked> {
    let lost = order.lost;
    let refused = |why: String, unblock: String| Some(Code::RecoveryConflict.refused(RECOVER, why, unblock));
    match &desired.earlier {
        Earlier::Clear | Earlier::After(_) => {}
        Earlier::From { generation, master } => {
            return refused(
                format!(
                    "generation {generation} asked {master} to recover etcd cluster {lost:x}, and no later generation \
                     cancelled that"
                ),
                format!("sign the recovery again with 'insteadOf: {master}', or with 'from: {master}'"),
            );
        }
        // Every machine is new: what this host cannot remember, the others show by having no etcd that runs.
        Earlier::Nothing if order.backup.is_some() => {
            if let Some(blocked) = not_alone(seen) {
                return Some(blocked);
            }
        }
        Earlier::Nothing => {
            return refused(
                format!(
                    "this host accepted no generation before this recovery, so it cannot know whether one of them \
                     asked another master to recover etcd cluster {lost:x}"
                ),
                format!(
                    "sign the recovery again with that master in 'insteadOf'; if there was no earlier recovery, first \
                     deliver a generation with 'formed: {{ clusterId: \"{lost:016x}\" }}' here, then sign the \
                     recovery again"
                ),
            );
        }
        Earlier::Unknown { why } => {
            return refused(
                format!("the manifests that this host accepted before the recovery cannot be read: {why}"),
                "copy that generation's directory in /var/lib/quorate/manifests from another master; if it ordered no \
                 recovery, move it elsewhere instead"
                    .to_owned(),
            );
        }
        Earlier::NotAsked => {
            return Some(Code::RecoveryPending.waiting(
                RECOVER,
                "this host's earlier manifests have not been checked yet",
                "the next run",
            ));
        }
    }
    // What came out of the other recovery may have lost its quorum again, and shows itself at its peer port alone.
    let is_known = |id: &u64| *id == lost || matches!(&desired.earlier, Earlier::After(ids) if ids.contains(id));
    seen.peers.iter().find_map(|(name, port)| match port {
        PeerSeen::Members { cluster, .. } if !is_known(cluster) => Some(Code::RecoveryConflict.waiting(
            RECOVER,
            format!("{name} runs etcd cluster {cluster:x}, which may have come out of another recovery of {lost:x}"),
            format!("{name} receiving this manifest; to discard its data, sign the recovery with 'insteadOf: {name}'"),
        )),
        _ => None,
    })
}

/// Returns a master that may have restored the backup before this one: it runs etcd, or does not say that it runs none.
fn not_alone(seen: &Observed) -> Option<Blocked> {
    seen.peers.iter().find_map(|(name, port)| {
        let (why, unblock) = match port {
            PeerSeen::NotListening => return None,
            PeerSeen::Members { cluster, .. } => (
                format!("{name} runs etcd cluster {cluster:x}: not every master is gone"),
                format!(
                    "a quorum in cluster {cluster:x}, which this master then joins; to discard its data, sign the \
                     recovery with 'insteadOf: {name}'"
                ),
            ),
            PeerSeen::Silent { why } | PeerSeen::HangsUp { why } => (
                format!("{name} does not show whether it runs etcd ({why}): it may have restored the cluster already"),
                format!(
                    "{name} being switched on; or deliver a generation with 'formed' and the lost cluster's id here, \
                     then sign the recovery again"
                ),
            ),
        };
        Some(Code::RecoveryConflict.waiting(RECOVER, why, unblock))
    })
}

/// Evidence that a recovery is not needed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SignOfLife {
    pub why: String,
    /// The lost cluster itself has a quorum, so the order must never be carried out.
    pub refutes_order: bool,
}

/// Judges one look at all masters. `reads` has the cluster of each member that reads with quorum.
pub(super) fn sign_of_life(
    desired: &Desired,
    lost: u64,
    reads: &[(&NodeName, u64)],
    ports: &BTreeMap<NodeName, PeerSeen>,
) -> Option<SignOfLife> {
    if let Some((name, cluster)) = reads.first() {
        let why = format!("{name} reads etcd cluster {cluster:x} with quorum");
        return Some(SignOfLife { why, refutes_order: *cluster == lost });
    }
    let (up, voters) = running(desired, lost, ports.iter());
    let why = format!("{up} of {voters} voters of etcd cluster {lost:x} run");
    (up >= quorum(voters)).then_some(SignOfLife { why, refutes_order: false })
}

/// Returns how many voters of `lost` run and how many it has, as the peer ports of all masters show it.
pub fn running<'a>(
    desired: &Desired,
    lost: u64,
    ports: impl Iterator<Item = (&'a NodeName, &'a PeerSeen)>,
) -> (usize, usize) {
    let shown: Vec<_> = ports
        .filter_map(|(name, port)| match port {
            PeerSeen::Members { cluster, members } if *cluster == lost => Some((name, members)),
            _ => None,
        })
        .collect();
    // Lists may be stale; the one with the most voters asks for the least to be careful, the one with the fewest for
    // most.
    let voters = shown.iter().map(|(_, members)| members.iter().filter(|member| member.role == Role::Voter).count());
    let votes = |name: &NodeName| {
        let url = desired.members.get(name).map(|address| peer_url(*address));
        let learns = shown.iter().flat_map(|(_, members)| members.iter()).any(|member| {
            member.role == Role::Learner && url.as_ref().is_some_and(|url| member.peer_urls.contains(url))
        });
        !learns
    };
    let up = shown.iter().filter(|(name, _)| votes(name)).count();
    // Members dial each other at their listed addresses. If none is left there, each is alone.
    let are_apart = shown.iter().all(|(name, members)| is_displaced(desired, name, members));
    (if are_apart { up.min(1) } else { up }, voters.min().unwrap_or(desired.members.len()))
}

/// Returns whether the manifest puts the master `name` at an address where `members` do not look for it.
fn is_displaced(desired: &Desired, name: &NodeName, members: &[Listed]) -> bool {
    let Some(url) = desired.members.get(name).map(|address| peer_url(*address)) else { return false };
    let entry = members.iter().find(|member| member.name == name.as_str());
    entry.map_or_else(
        || members.iter().all(|member| !member.peer_urls.contains(&url)),
        |own| !own.peer_urls.contains(&url),
    )
}

/// Returns the members of the lost cluster if this master was renumbered. The others then still have their data, and
/// [`is_newest`] has to hold.
pub fn renumbered<'a>(desired: &Desired, own_port: &'a PeerSeen) -> Option<&'a [Listed]> {
    let PeerSeen::Members { members, .. } = own_port else { return None };
    is_displaced(desired, &desired.me, members).then_some(members)
}

/// Judges whether this master has the newest data of a majority of `members`, by the `revisions` of those that told one.
///
/// # Errors
/// Too few have told theirs, or another master is ahead.
pub fn is_newest(
    desired: &Desired,
    members: &[Listed],
    revisions: &BTreeMap<NodeName, i64>,
) -> Result<(), (Hold, String)> {
    let me = &desired.me;
    let own = revisions.get(me).ok_or_else(|| (Hold::Waiting, "the local etcd reporting its revision".to_owned()))?;
    if let Some((name, newest)) =
        revisions.iter().filter(|(_, revision)| *revision > own).max_by_key(|(_, revision)| **revision)
    {
        let why = format!(
            "{name} has newer data (revision {newest}, {own} here); sign the next generation with \
             'from: {name}' and 'insteadOf: {me}'"
        );
        return Err((Hold::Refused, why));
    }
    let voters = || members.iter().filter(|member| member.role == Role::Voter);
    let is_missing =
        |name: &&NodeName| !revisions.contains_key(name) && voters().any(|voter| voter.name == name.as_str());
    match desired.members.keys().find(is_missing).filter(|_| revisions.len() < quorum(voters().count())) {
        Some(name) => Err((
            Hold::Waiting,
            format!(
                "{name}, which may have newer data; if its disk is lost, give it a new name in the next generation"
            ),
        )),
        None => Ok(()),
    }
}
