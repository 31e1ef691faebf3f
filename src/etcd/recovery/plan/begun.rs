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
use quorate_system::systemd::UnitState;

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
        let why = format!("etcd cluster {:x} came out of another recovery", view.cluster);
        let mut plan = put_aside(seen, &ended, marker, &why);
        if begun.stage == Stage::Aside || seen.data != DataDirectory::HasWal {
            // The old data is in that archive already.
            plan = archive_restored(seen, begun);
            let removed = Marker::Removed { cluster: desired.cluster.clone(), etcd: begun.lost, member: begun.member };
            plan.step(Action::WriteMarker { marker: removed }, why);
        }
        return Turn::Instead(plan);
    }
    if let Some(turn) = no_longer_asked_for(desired, seen, marker, begun) {
        return turn;
    }
    let why = format!("the recovery of etcd cluster {:x} is under way", begun.lost);
    // Restored data may have taken writes, so it goes on. A return starts on it only while its command runs.
    let goes_on =
        |order: &&Recovery| has_restored && (seen.unit == UnitState::Active || !order.discards_live_cluster());
    if let Some(turn) = desired.recovery().filter(|it| !goes_on(it)).and_then(|it| held_up(desired, seen, begun, it)) {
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

/// Returns what comes before the next step of a begun recovery. The lost masters may have returned while this one was off.
fn held_up(desired: &Desired, seen: &Observed, begun: &Begun, order: &Recovery) -> Option<Turn> {
    match refuted(desired, seen, begun.lost) {
        Some(Turn::Beside(_)) => Some(undo(desired, seen, begun)),
        // A later order names other data.
        None if order.snapshot != begun.snapshot => Some(undo(desired, seen, begun)),
        // A start that is under way would end in a cluster that takes writes.
        None if let Some(blocked) = live::unattended(seen, order) => {
            let mut plan = if begun.stage == Stage::Aside { stop(seen, &blocked.why) } else { Plan::default() };
            plan.block(blocked);
            Some(Turn::Instead(plan))
        }
        turn => turn,
    }
}

/// Makes this master the member that it was. Its old data is unchanged, so its votes still hold.
fn undo(desired: &Desired, seen: &Observed, begun: &Begun) -> Turn {
    let (cluster, mut plan) = (desired.cluster.clone(), Plan::default());
    if begun.stage == Stage::Aside {
        plan = archive_restored(seen, begun);
        let begun = Begun { stage: Stage::Affirmed, ..begun.clone() };
        plan.step(Action::WriteMarker { marker: Marker::Recovering { cluster, begun } }, INSTEAD);
    } else {
        if seen.data == DataDirectory::Empty {
            plan.step(Action::Recovery(Step::PutBack { name: begun.archive() }), INSTEAD);
        }
        let marker = Marker::Formed { cluster, etcd: begun.lost, member: begun.member };
        plan.step(Action::WriteMarker { marker }, INSTEAD);
    }
    Turn::Instead(plan)
}

fn archive_restored(seen: &Observed, begun: &Begun) -> Plan<Action> {
    let mut plan = stop(seen, INSTEAD);
    if seen.data == DataDirectory::HasWal {
        plan.step(Action::ArchiveData { name: format!("restored-{}", begun.nonce) }, "data is never deleted");
    }
    plan
}

/// Returns what becomes of a recovery that was begun here, where the manifest in force asks for something else by now.
fn no_longer_asked_for(desired: &Desired, seen: &Observed, marker: Option<&Marker>, begun: &Begun) -> Option<Turn> {
    let has_restored = begun.stage == Stage::Aside && seen.data == DataDirectory::HasWal;
    let wait = |why: String, unblock: String| {
        // An etcd that runs on restored data would accept writes that the signed manifest has given up.
        let mut plan = if has_restored { stop(seen, INSTEAD) } else { Plan::default() };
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
        // The cluster is kept after all.
        EtcdPhase::Formed { cluster_id } if *cluster_id == begun.lost => Some(undo(desired, seen, begun)),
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

/// Returns whose the restored data is, by the running etcd or by its log. Nothing when neither tells.
fn restored(seen: &Observed) -> Option<Ended> {
    match &seen.local {
        Local::Answers(status) => Some(Ended { etcd: status.cluster, member: status.member }),
        Local::Silent { .. } => seen.past.log.as_ref().map(|log| Ended { etcd: log.cluster, member: log.member }),
    }
}

fn refuse(why: String, unblock: &str) -> Turn {
    only(Code::RecoveryConflict.refused(RECOVER, why, unblock))
}
