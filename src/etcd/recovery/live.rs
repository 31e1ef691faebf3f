//! Decides what a master does when the manifest gives up a cluster that works. It refutes the order, unless the signer
//! discards that cluster on purpose. Pure.

use super::RECOVER;
use crate::cluster::PeerSeen;
use crate::{Action, Desired, Local, Observed, RecoveryStep};
use jiff::SignedDuration;
use quorate_base::code::Code;
use quorate_base::plan::{Blocked, Plan};
use quorate_model::manifest::{EtcdPhase, Recovery};
use quorate_model::quorum::quorum;

/// The others stay stopped for this long after the order's end, since a restore that began in time may still run.
const RESTORED_WITHIN: SignedDuration = SignedDuration::from_mins(10);
const DRAFT_AGAIN: &str = "run 'quorate apply --key KEY', which cancels the order, or repeat 'quorate recover'";

/// Returns the step that refutes the order in force, if this look shows that `given_up` has a quorum.
pub(super) fn refutation(desired: &Desired, seen: &Observed, given_up: u64) -> Option<Plan<Action>> {
    let is_judge = match desired.recovery() {
        None => true,
        Some(order) if order.discards_live_cluster() => {
            // Another master has refuted it, or has a later manifest.
            let is_outdated = seen.view.as_ref().is_some_and(|view| view.edition > Some(desired.edition()));
            let has_ended = has_source_failed(desired, seen) || expiry(seen, order).is_some();
            is_outdated || (order.from != desired.me && has_ended)
        }
        // Another master cannot tell a mistaken recovery from one that has finished behind a partition.
        Some(order) => order.from == desired.me,
    };
    (is_judge && seen.has_quorum(given_up) && !seen.is_refuted()).then(|| {
        let mut plan = Plan::default();
        let step = Action::Recovery(RecoveryStep::Refute { live: given_up });
        plan.step(step, "the manifest gives up a cluster that has a quorum");
        plan
    })
}

/// Returns whether the source's etcd is down although it has not begun. It records its beginning before it stops,
/// unless an alarm makes etcd refuse all writes.
fn has_source_failed(desired: &Desired, seen: &Observed) -> bool {
    seen.recovery.as_ref().is_some_and(|it| it.source_port == Some(PeerSeen::NotListening))
        && seen.view.as_ref().is_some_and(|view| view.generation != Some(desired.generation))
        && !matches!(&seen.local, Local::Answers(status) if !status.alarms.is_empty())
}

/// Returns the refusal of a refuted order, which gives up the cluster `live`.
pub(super) fn refusal(desired: &Desired, seen: &Observed, live: u64) -> Option<Blocked> {
    let has = if seen.has_quorum(live) { "has" } else { "had" };
    seen.is_refuted().then(|| match &desired.phase {
        EtcdPhase::Formed { cluster_id } => Code::ClusterIdMismatch.refused(
            "the etcd cluster is not given up",
            format!("the manifest names etcd cluster {cluster_id:x}, but this master's cluster {live:x} {has} a quorum"),
            format!(
                "if a recovery made {cluster_id:016x}, connect this master to it. Otherwise write 'formed: {{ clusterId: \
                 \"{live:016x}\" }}' and run 'quorate apply --key KEY'"
            ),
        ),
        EtcdPhase::Recovery(order) if order.discards_live_cluster() => Code::RecoveryNotNeeded.refused(
            RECOVER,
            format!("the order is void: it has expired, or etcd on {} was down before it began", order.from),
            DRAFT_AGAIN,
        ),
        _ => Code::RecoveryNotNeeded.refused(
            RECOVER,
            format!("etcd cluster {live:x} {has} a quorum under this order: it is not lost, and the order is void"),
            if seen.has_quorum(live) {
                "run 'quorate apply --key KEY', which cancels the recovery"
            } else {
                "if the quorum is now lost for good, run 'quorate recover' for a new order"
            },
        ),
    })
}

/// Returns why this member stops for an order that discards its live cluster. The source stops first, once it has
/// checked the backup; otherwise [`refutation`] comes first.
pub(super) fn gives_way(seen: &Observed, order: &Recovery) -> Option<Blocked> {
    let recovery = seen.recovery.as_ref()?;
    let has_begun = match recovery.source_port.as_ref()? {
        PeerSeen::NotListening => recovery.now.duration_since(order.expires_at) < RESTORED_WITHIN,
        PeerSeen::Members { cluster, .. } => *cluster != order.lost,
        PeerSeen::Silent { .. } | PeerSeen::HangsUp { .. } => false,
    };
    has_begun.then(|| {
        let why = format!("the manifest discards etcd cluster {:x}, and {} has left it", order.lost, order.from);
        Code::RecoveryPending.waiting("etcd stays stopped", why, format!("{} restoring the backup", order.from))
    })
}

/// Returns the refusal of an order to discard a live cluster, once its time is over. Unlike the recovery of a lost
/// cluster it does not resume, because the others go on taking writes.
pub(super) fn expiry(seen: &Observed, order: &Recovery) -> Option<Blocked> {
    (order.discards_live_cluster() && seen.recovery.as_ref()?.now >= order.expires_at).then(|| {
        let why = format!("'spec.etcd.recovery' expired at {}", order.expires_at);
        Code::RecoveryExpired.refused(RECOVER, why, DRAFT_AGAIN)
    })
}

/// Returns why the source may not begin: it is cut off from masters that may have a quorum, and cannot tell them.
pub(super) fn cut_off(desired: &Desired, seen: &Observed, order: &Recovery) -> Option<Blocked> {
    let silent = seen.peers.values().filter(|port| matches!(port, PeerSeen::Silent { .. } | PeerSeen::HangsUp { .. }));
    (order.discards_live_cluster() && seen.view.is_none() && silent.count() >= quorum(desired.members.len())).then(
        || {
            let why = format!("this master reaches no majority of etcd cluster {:x}", order.lost);
            Code::RecoveryPending.waiting(RECOVER, why, "a connection to it, or a draft with another master in --from")
        },
    )
}

/// Returns why the source may not start a new cluster yet: a majority of the discarded one may still take writes.
pub(super) fn still_running(desired: &Desired, seen: &Observed, order: &Recovery) -> Option<Blocked> {
    let peers = desired.peers().map(|(name, _)| name);
    let running: Vec<_> = peers.filter(|name| seen.peers.get(name) != Some(&PeerSeen::NotListening)).collect();
    let may_write = seen.has_quorum(order.lost) || running.len() >= quorum(desired.members.len());
    (order.discards_live_cluster() && may_write).then(|| {
        let names = quorate_model::manifest::host::joined(running, ", ");
        Code::RecoveryPending.waiting(
            RECOVER,
            format!("{names} may still run etcd cluster {:x}", order.lost),
            format!("them getting this manifest and stopping etcd; the order ends at {:.0}", order.expires_at),
        )
    })
}
