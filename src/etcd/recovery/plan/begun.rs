//! Continues or ends a recovery that this master has begun, from the stage in its marker. Pure.

use super::{SUPERSEDED, Turn, one, only, refuted, stop};
use crate::action::aside::{Ended, put_aside};
use crate::cluster::MemberList;
use crate::marker::{Begun, Marker, Stage};
use crate::recovery::{RECOVER, live};
use crate::{Action, DataDirectory, Desired, Local, Observed, RecoveryStep as Step};
use quorate_base::code::Code;
use quorate_base::plan::Plan;
use quorate_model::manifest::{EtcdPhase, Recovery};

const INSTEAD: &str = "the manifest cancels the recovery that began here";

/// Returns the next step of the recovery that this master has begun.
pub(super) fn under_way(desired: &Desired, seen: &Observed, marker: Option<&Marker>, begun: &Begun) -> Turn {
    let has_restored = (begun.stage, &seen.data) == (Stage::Aside, &DataDirectory::HasWal);
    // A restored backup has the record of the recovery before it.
    let own = restored(seen).filter(|_| has_restored).map(|it| it.etcd);
    let other = |view: &&MemberList| {
        own != Some(view.cluster)
            && view.recovered.as_ref().is_some_and(|it| it.nonce != begun.nonce && it.given_up.contains(&begun.lost))
    };
    if let Some(view) = seen.view.as_ref().filter(other) {
        // Another master's recovery of the same cluster was signed later and succeeded: this one is over.
        let ended = Ended { etcd: begun.lost, member: begun.member };
        if seen.data == DataDirectory::HasWal {
            return Turn::Instead(put_aside(
                seen,
                &ended,
                marker,
                "another recovery of the same cluster finished first",
            ));
        }
        let why = format!("etcd cluster {:x} came out of another recovery", view.cluster);
        return Turn::Instead(removed(desired, &ended, &why));
    }
    if let Some(turn) = no_longer_asked_for(desired, seen, marker, begun) {
        return turn;
    }
    let why = format!("the recovery of etcd cluster {:x} is under way", begun.lost);
    // The lost masters may have returned while this one was off. Restored data may have taken writes, so it goes on.
    if let Some(turn) = desired.recovery().filter(|_| !has_restored).and_then(|it| held_up(desired, seen, begun, it)) {
        return turn;
    }
    match (begun.stage, &seen.data) {
        (Stage::Affirmed, DataDirectory::HasWal) => {
            let mut plan = stop(seen, &why);
            plan.step(Action::ArchiveData { name: begun.archive() }, "data is never deleted");
            Turn::Instead(plan)
        }
        (Stage::Affirmed, _) => {
            let begun = Begun { stage: Stage::Aside, ..begun.clone() };
            let marker = Marker::Recovering { cluster: desired.cluster.clone(), begun };
            Turn::Instead(one(Action::WriteMarker { marker }, "the old data is in the archive"))
        }
        (Stage::Aside, DataDirectory::HasWal) => match &seen.local {
            Local::Answers(status) if status.cluster == begun.lost => refuse(
                format!("etcd runs cluster {:x}, which is declared lost", begun.lost),
                "find out who put its data back",
            ),
            _ => Turn::Ordinary,
        },
        (Stage::Aside, _) => {
            let mut plan = stop(seen, &why);
            plan.step(Action::Recovery(Step::Restore { begun: begun.clone() }), why);
            Turn::Instead(plan)
        }
    }
}

/// Returns what comes before the next step of a begun recovery that has restored nothing yet.
fn held_up(desired: &Desired, seen: &Observed, begun: &Begun, order: &Recovery) -> Option<Turn> {
    match refuted(desired, seen, begun.lost) {
        Some(Turn::Beside(blocked)) => {
            let resumed = resume_membership(desired, seen, begun).filter(|_| order.discards_live_cluster());
            return Some(resumed.unwrap_or_else(|| only(blocked)));
        }
        Some(turn) => return Some(turn),
        None => {}
    }
    if let Some(blocked) = live::expiry(seen, order) {
        return Some(resume_membership(desired, seen, begun).unwrap_or_else(|| only(blocked)));
    }
    if order.snapshot != begun.snapshot {
        let begun = Begun { snapshot: order.snapshot, ..begun.clone() };
        let marker = Marker::Recovering { cluster: desired.cluster.clone(), begun };
        return Some(Turn::Instead(one(Action::WriteMarker { marker }, "a later order names other data")));
    }
    // The data stays in place meanwhile, so that this master can go on as a member.
    live::still_running(desired, seen, order).map(|wait| {
        let mut plan = stop(seen, "the manifest discards its cluster");
        plan.block(wait);
        Turn::Instead(plan)
    })
}

/// Ends a begun recovery if this master's data is untouched.
fn resume_membership(desired: &Desired, seen: &Observed, begun: &Begun) -> Option<Turn> {
    (begun.stage == Stage::Affirmed && seen.data == DataDirectory::HasWal && begun.member != 0).then(|| {
        let marker = Marker::Formed { cluster: desired.cluster.clone(), etcd: begun.lost, member: begun.member };
        let why = "the recovery was cancelled, and this master's data is untouched";
        Turn::Instead(one(Action::WriteMarker { marker }, why))
    })
}

/// Returns what becomes of a recovery that was begun here, where the manifest in force asks for something else by now.
fn no_longer_asked_for(desired: &Desired, seen: &Observed, marker: Option<&Marker>, begun: &Begun) -> Option<Turn> {
    let has_restored = begun.stage == Stage::Aside && seen.data == DataDirectory::HasWal;
    let wait = |why: String, unblock: String| {
        let mut plan = stop_restored(seen, has_restored);
        plan.block(Code::RecoveryConflict.waiting(RECOVER, why, unblock));
        Some(Turn::Instead(plan))
    };
    match &desired.phase {
        EtcdPhase::Recovery(order) if order.lost == begun.lost && order.from == desired.me => None,
        // What it restored ends by the directive; the old data is kept until the other cluster is there to be joined.
        EtcdPhase::Recovery(order) if order.instead_of.as_ref() == Some(&desired.me) => match restored(seen) {
            Some(ended) if has_restored => Some(Turn::Instead(put_aside(seen, &ended, marker, INSTEAD))),
            _ => wait(INSTEAD.to_owned(), format!("{} restoring its data as a new cluster", order.from)),
        },
        EtcdPhase::Recovery(order) => Some(refuse(
            format!(
                "a recovery of etcd cluster {:x} was begun here, and the manifest asks for another one",
                begun.lost
            ),
            &format!(
                "sign the recovery again with 'lostClusterId: \"{:016x}\"' and 'from: {}' to finish it, or add \
                 'insteadOf: {}' to the one from {} to end it; the old data is untouched or in the archive",
                begun.lost, desired.me, desired.me, order.from
            ),
        )),
        // The cluster was not lost after all. As long as its data is untouched, this master is its member as before.
        EtcdPhase::Formed { cluster_id } if *cluster_id == begun.lost => {
            if let Some(turn) = resume_membership(desired, seen, begun) {
                return Some(turn);
            }
            if seen.view.as_ref().is_some_and(|view| view.cluster == begun.lost) && !has_restored {
                let ended = Ended { etcd: begun.lost, member: begun.member };
                return Some(Turn::Instead(removed(
                    desired,
                    &ended,
                    "the recovery was cancelled; this master rejoins",
                )));
            }
            wait(
                format!(
                    "a recovery of etcd cluster {:x} was begun here, and the manifest keeps that cluster",
                    begun.lost
                ),
                format!(
                    "a quorum in cluster {:016x}, which this master then rejoins; if it is lost, sign the recovery \
                     again with 'from: {}'",
                    begun.lost, desired.me
                ),
            )
        }
        // A cluster came out of a recovery. Only what this master restored may be that one; before that it was
        // another's.
        EtcdPhase::Formed { cluster_id } => match restored(seen).filter(|_| has_restored) {
            Some(ended) if ended.etcd != *cluster_id && desired.follows == Some(begun.lost) => {
                Some(Turn::Instead(put_aside(seen, &ended, marker, SUPERSEDED)))
            }
            Some(ended) if ended.etcd != *cluster_id => Some(refuse(
                format!("this master restored etcd cluster {:x}, the manifest names {cluster_id:x}", ended.etcd),
                &format!(
                    "correct 'formed.clusterId', or add 'follows: \"{:016x}\"' to say that {cluster_id:016x} replaces \
                     the cluster that was restored here",
                    begun.lost
                ),
            )),
            None if !has_restored => wait(
                format!(
                    "a recovery of etcd cluster {:x} was begun here, but another recovery has finished",
                    begun.lost
                ),
                format!("a majority of the members of {cluster_id:016x}, which this master then joins"),
            ),
            _ => None,
        },
        EtcdPhase::Genesis => Some(refuse(
            format!(
                "a recovery of etcd cluster {:x} was begun here, and the manifest says 'phase: genesis'",
                begun.lost
            ),
            "write 'formed' with the 'clusterId' of the cluster that exists in place of 'phase: genesis'",
        )),
    }
}

/// Returns an etcd that runs on restored data would accept writes that the signed manifest has given up.
fn stop_restored(seen: &Observed, has_restored: bool) -> Plan<Action> {
    if has_restored { stop(seen, INSTEAD) } else { Plan::default() }
}

/// Returns whose the restored data is, by the running etcd or by its log. Nothing when neither tells.
fn restored(seen: &Observed) -> Option<Ended> {
    match &seen.local {
        Local::Answers(status) => Some(Ended { etcd: status.cluster, member: status.member }),
        Local::Silent { .. } => seen.past.log.as_ref().map(|log| Ended { etcd: log.cluster, member: log.member }),
    }
}

fn removed(desired: &Desired, ended: &Ended, why: &str) -> Plan<Action> {
    let removed = Marker::Removed { cluster: desired.cluster.clone(), etcd: ended.etcd, member: ended.member };
    one(Action::WriteMarker { marker: removed }, why)
}

fn refuse(why: String, unblock: &str) -> Turn {
    only(Code::RecoveryConflict.refused(RECOVER, why, unblock))
}
