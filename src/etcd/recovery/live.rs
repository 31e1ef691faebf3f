//! Decides what a master does when the manifest gives up a cluster that works. It refutes the order, unless the signer
//! discards that cluster on purpose. Pure.

use super::{RECOVER, begin};
use crate::cluster::{MemberList, alarm};
use crate::marker::{Marker, MarkerState};
use crate::{Action, Desired, Local, LocalStatus, Observed, RecoveryStep};
use quorate_base::code::Code;
use quorate_base::plan::{Blocked, Plan};
use quorate_model::manifest::{EtcdPhase, Recovery};
use quorate_model::protocol::FINISH_OR_CANCEL;

/// Returns the step that refutes the order in force, if this look shows that `given_up` works.
pub(super) fn refutation(desired: &Desired, seen: &Observed, given_up: u64) -> Option<Plan<Action>> {
    // A return is delivered only after its fence. But only the source of another recovery can tell a mistaken one from
    // one that has finished behind a partition.
    let is_judge = desired.recovery().is_none_or(|order| order.discards_live_cluster() || order.from == desired.me);
    let is_fenced =
        |view: &MemberList| view.fence.is_some() && desired.recovery().is_none_or(Recovery::discards_live_cluster);
    let works = seen.view.as_ref().is_some_and(|view| view.cluster == given_up && !is_fenced(view));
    (is_judge && works && !seen.is_refuted()).then(|| {
        let mut plan = Plan::default();
        let step = Action::Recovery(RecoveryStep::Refute { live: given_up });
        plan.step(step, "the manifest gives up a cluster that has a quorum");
        plan
    })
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

/// Returns why this master leaves its data alone under an order to discard a live cluster. Only the source goes on, and
/// only after the fence, while the operator's command runs.
pub(super) fn unattended(seen: &Observed, order: &Recovery) -> Option<Blocked> {
    (order.discards_live_cluster() && !seen.recovery.as_ref().is_some_and(|it| it.is_attended)).then(|| {
        let why = format!("{} restores the older data only while 'quorate apply' runs", order.from);
        Code::RecoveryPending.waiting(RECOVER, why, FINISH_OR_CANCEL)
    })
}

/// Returns the cluster to fence, if nothing that this master can see would then keep it from restoring the data.
pub(super) fn may_fence<'a>(desired: &Desired, seen: &'a Observed) -> Result<&'a MemberList, String> {
    let order = desired.recovery().filter(|order| order.discards_live_cluster() && order.from == desired.me);
    let order @ Recovery { lost, .. } = order.ok_or("the manifest orders no return from this master")?;
    let is_source = match (&seen.held, &seen.local) {
        (MarkerState::Marker(Marker::Recovering { begun, .. }), _) => begun.lost == *lost,
        (_, local) => seen.data_cluster() == Some(*lost) && matches!(local, Local::Answers(_)),
    };
    match seen.view.as_ref().filter(|view| view.cluster == *lost && is_source) {
        None => Err(format!("this master is no member that reaches a quorum of etcd cluster {lost:x}; connect it, or name another with 'quorate recover --from'")),
        Some(view) if seen.is_refuted() || view.edition > Some(desired.edition()) => {
            Err("the order is void, or older than the cluster's manifest; check this machine's clock, and repeat 'quorate recover'".into())
        }
        Some(MemberList { unreadable: Some(why), .. }) => Err(why.clone()),
        Some(view) => match begin::another_may_be_under_way(desired, seen, order) {
            Some(blocked) => Err(format!("{}; {}", blocked.why, blocked.unblock)),
            None => Ok(view),
        },
    }
}

/// Returns the plan of a member whose cluster is fenced. Only a later generation that keeps the cluster lifts the fence.
/// Restored data may have that of the cluster before.
pub(crate) fn fenced(
    desired: &Desired,
    seen: &Observed,
    status: &LocalStatus,
    marker: Option<&Marker>,
) -> Option<Plan<Action>> {
    let latest = alarm::fences(&status.alarms).pop_last().filter(|_| seen.has_quorum(status.cluster))?;
    let is_kept = desired.phase == EtcdPhase::Formed { cluster_id: status.cluster } && desired.generation > latest;
    let mut plan = Plan::default();
    if is_kept || matches!(marker, Some(Marker::Recovering { .. })) {
        for generation in alarm::fences(&status.alarms) {
            plan.step(Action::Recovery(RecoveryStep::Lift { generation }), "a later generation goes on with this data");
        }
    } else {
        plan.block(Code::ClusterFenced.waiting("etcd takes no writes", alarm::fenced(latest), FINISH_OR_CANCEL));
    }
    Some(plan)
}
