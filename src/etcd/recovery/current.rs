//! Decides which etcd cluster is the current one. Lost masters that return together have a quorum of their own, so a
//! quorum read alone does not tell. Pure.

use crate::cluster::{Edition, MemberList};
use crate::{Action, Desired, Observed, RecoveryStep};
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::{Blocked, Plan};
use quorate_model::manifest::{EtcdPhase, Recovery};
use quorate_system::systemd::UnitState;

const STOPPED: &str = "etcd stays stopped";

/// Returns the view of the current cluster, if `views` has one. Of equally good views, the first wins.
pub fn choose(desired: &Desired, own: Option<u64>, views: &[MemberList]) -> Option<MemberList> {
    let replaces = |other: &MemberList, view: &MemberList| {
        // This master's manifest may be older than those of both clusters.
        let is_outdated = other.edition.is_some() && other.edition < view.edition;
        is_successor(desired, other, view.cluster) && !is_outdated
    };
    let is_given_up = |view: &MemberList| {
        // A member has to see the quorum of its own cluster, to refute an order that gives it up.
        (desired.gives_up(view.cluster) && own != Some(view.cluster)) || views.iter().any(|other| replaces(other, view))
    };
    // 'follows' names only the last of several lost clusters.
    let is_unrelated = |view: &MemberList| {
        desired.phase != EtcdPhase::Genesis
            && !is_named(desired, view)
            && own.is_some_and(|own| own != view.cluster && desired.may_be(own) && !is_successor(desired, view, own))
    };
    let candidates = views.iter().filter(|view| !is_given_up(view) && !is_unrelated(view));
    candidates.min_by_key(|view| !is_named(desired, view)).cloned()
}

/// Returns why this master must not serve its data, if that data belongs to a given-up cluster.
pub fn obstacle(desired: &Desired, seen: &Observed) -> Option<Blocked> {
    let own = seen.data_cluster()?;
    let is_known =
        seen.replaced.is_some_and(|by| !is_kept(desired, own, by)) || hears_ordered_successor(desired, seen, own);
    match (seen.view.as_ref().filter(|view| view.cluster != own), &desired.phase) {
        (Some(view), _) if view.replaces(own) && is_named(desired, view) => Some(Code::RecoveryPending.waiting(
            STOPPED,
            format!("a recovery has replaced etcd cluster {own:x}"),
            "this master archiving its data",
        )),
        (Some(view), _) if is_successor(desired, view, own) => Some(outdated_manifest(view, own)),
        (Some(view), _)
            if is_named(desired, view) && desired.recovery().is_none_or(|it| is_made_by(view, &it.from)) =>
        {
            Some(Code::DataOfOtherCluster.refused(
                STOPPED,
                format!(
                    "this master's data is of etcd cluster {own:x}; {} runs {:x}, which the manifest names",
                    view.from, view.cluster
                ),
                "run 'quorate etcd archive --yes' here; this master then joins as a new member",
            ))
        }
        _ if is_known => Some(Code::ClusterReplaced.refused(
            STOPPED,
            format!("this master has seen that a recovery has replaced etcd cluster {own:x}"),
            format!(
                "connect it to the recovered cluster, and run 'quorate apply --key KEY'. Only if that cluster is lost \
                 for good, first make {own:016x} the 'clusterId' in 'spec.etcd.formed', and put the lost one in 'follows'"
            ),
        )),
        // Without a sight of the named cluster, 'follows' keeps a member from starting, and stops none that serves.
        _ if seen.unit == UnitState::Active || seen.has_quorum(own) || seen.is_refuted() => None,
        (_, EtcdPhase::Formed { cluster_id }) if desired.gives_up(own) => Some(Code::RecoveryPending.waiting(
            STOPPED,
            format!("this master's data is of etcd cluster {own:x}, which the manifest gives up"),
            format!(
                "a connection to a quorum of etcd cluster {cluster_id:016x}, which this master then joins; \
                 if no master ever had that id, a generation that names the right one and follows the wrong one"
            ),
        )),
        _ => None,
    }
}

/// Returns the step that remembers a replacement over a boot, or forgets one that a later manifest takes back.
pub(super) fn note(desired: &Desired, seen: &Observed) -> Plan<Action> {
    let (mut plan, Some(cluster)) = (Plan::default(), seen.data_cluster()) else { return Plan::default() };
    let successor = seen.view.as_ref().filter(|view| view.cluster != cluster && is_successor(desired, view, cluster));
    let is_seen = successor.is_some() || hears_ordered_successor(desired, seen, cluster);
    let by = match is_seen {
        true => successor.and_then(|view| view.edition).max(Some(desired.edition())).max(seen.replaced),
        false => seen.replaced.filter(|by| !is_kept(desired, cluster, *by)),
    };
    if by != seen.replaced {
        plan.step(Action::Recovery(RecoveryStep::Replaced { cluster, by }), "a boot must not undo this");
    }
    plan
}

/// Returns whether the manifest is later than the one `by` which `own` was replaced, and goes on from this master's data.
fn is_kept(desired: &Desired, own: u64, by: Edition) -> bool {
    let is_needed = |order: &Recovery| order.lost == own && order.from == desired.me;
    desired.edition() > by && desired.recovery().map_or(desired.may_be(own), is_needed)
}

/// Returns whether the VRRP daemon hears a later incarnation, and a signed manifest gives up `own`.
fn hears_ordered_successor(desired: &Desired, seen: &Observed, own: u64) -> bool {
    let is_ordered = desired.recovery().is_some_and(|order| order.lost == own && order.from != desired.me);
    seen.recovery
        .as_ref()
        .is_some_and(|it| it.hears_successor && (desired.gives_up(own) || (is_ordered && !it.is_refuted)))
}

/// Returns the refusal of a master that has missed the recovery of `lost`.
pub fn outdated_manifest(view: &MemberList, lost: u64) -> Blocked {
    let MemberList { cluster, from, .. } = view;
    Code::ClusterReplaced.refused(
        STOPPED,
        match view.replaces(lost) {
            true => format!("a recovery has replaced etcd cluster {lost:x} with {cluster:x}, which {from} runs"),
            false => format!("{from} runs etcd cluster {cluster:x} under a later manifest than that of {lost:x}"),
        },
        "deliver the current manifest with 'quorate apply --key KEY'; this master then archives any old data and joins",
    )
}

/// Returns whether the cluster of `view` has replaced `cluster`. Of two clusters that meet, the one with the later
/// manifest goes on. So a recovery beats the masters that missed it, and a manifest that keeps `cluster` cancels it.
pub fn is_successor(desired: &Desired, view: &MemberList, cluster: u64) -> bool {
    let is_later = match view.edition {
        Some(edition) => view.cluster != cluster && edition > desired.edition(),
        None => view.replaces(cluster) && view.generation > Some(desired.generation),
    };
    is_later || (view.replaces(cluster) && is_named(desired, view))
}

fn is_made_by(view: &MemberList, master: &NodeName) -> bool {
    view.recovered.as_ref().is_some_and(|recovered| recovered.by.as_ref() == Some(master))
}

/// Returns whether the manifest names this cluster, or the recovery that made it.
fn is_named(desired: &Desired, view: &MemberList) -> bool {
    match &desired.phase {
        EtcdPhase::Formed { cluster_id } => *cluster_id == view.cluster,
        EtcdPhase::Recovery(order) => view.replaces(order.lost),
        EtcdPhase::Genesis => false,
    }
}
