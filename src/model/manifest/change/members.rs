//! The changes for the members of etcd.

use super::Effects;
use crate::manifest::{EtcdPhase, Manifest, Recovery};
use crate::quorum::membership::{Seat, Transition};
use crate::quorum::tolerance;
use quorate_base::plan::Part;

pub(super) fn effects(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let change = Transition::between(&before.seats(), &after.seats());
    match after.etcd {
        _ if change.is_empty() => {}
        EtcdPhase::Formed { .. } => one_at_a_time(before, after, effects),
        EtcdPhase::Recovery(_) => effects.add(
            Part::Etcd,
            change.to_string(),
            "the recovered cluster has the masters of this manifest",
            Some("masters that still run at their old addresses are not noticed: switch them off first"),
        ),
        EtcdPhase::Genesis => effects.add(
            Part::Etcd,
            change.to_string(),
            "these masters form the cluster; if they cannot prove that it has not formed before, their status asks for \
             'quorate etcd reset --yes'",
            Some("if the cluster has formed already, its masters accept only one such change per generation"),
        ),
    }
    phase(before, after, effects);
}

fn one_at_a_time(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let (seats_before, seats_after) = (before.seats(), after.seats());
    let Transition { mut added, mut removed, moved } = Transition::between(&seats_before, &seats_after);
    let at = |seats: &[Seat], name: &quorate_base::ident::NodeName| {
        seats.iter().find(|seat| seat.name == *name).map_or_else(String::new, |seat| seat.address.to_string())
    };
    // How many have a vote once the step is done: what may be lost then is what it risks.
    let mut voters = seats_before.len();
    added.retain(|name| {
        let address = at(&seats_after, name);
        let Some(old) = removed.iter().position(|old| at(&seats_before, old) == address) else { return true };
        effects.add(
            Part::Etcd,
            format!("'{name}' replaces '{}' at {address}", removed.remove(old)),
            "once it runs at that address, it removes the old member, learns and is promoted",
            Some(&meanwhile(voters.saturating_sub(1))),
        );
        false
    });
    for name in &added {
        voters += 1;
        // An even number is passed through: one more to lose, and none gained.
        let risk = match removed.is_empty() {
            true => voters.is_multiple_of(2).then(|| meanwhile(voters)),
            false => Some(beside(seats_before.len())),
        };
        let role = match after.arbiter() {
            Some(arbiter) if arbiter.name == *name => " as the arbiter",
            None if before.arbiter().is_some() => " as a server, and no arbiter is left",
            _ => "",
        };
        effects.add(
            Part::Etcd,
            format!("'{name}' ({}) joins{role}", at(&seats_after, name)),
            "it joins as a learner and is promoted once it is in sync; the next one waits for it",
            risk.as_deref(),
        );
    }
    for name in &removed {
        voters = voters.saturating_sub(1);
        effects.add(
            Part::Etcd,
            format!("'{name}' ({}) leaves", at(&seats_before, name)),
            if added.is_empty() {
                "it hands over leadership and removes itself; if it is dead, a healthy master removes it"
            } else {
                "once the newcomer has its vote it hands over leadership and removes itself; if it is dead, a healthy \
                 master removes it before"
            },
            (added.is_empty()).then(|| meanwhile(voters)).as_deref(),
        );
    }
    for name in &moved {
        effects.add(
            Part::Etcd,
            format!("'{name}' moves from {} to {}", at(&seats_before, name), at(&seats_after, name)),
            "for etcd it is another member: the old one leaves, the new one learns and is promoted",
            Some(&meanwhile(voters.saturating_sub(1))),
        );
    }
}

fn phase(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    second_recovery(before, after, effects);
    let is_recovered = |was: &EtcdPhase| match was {
        EtcdPhase::Recovery(_) => true,
        // A lost master has missed the generation that ordered the recovery.
        EtcdPhase::Formed { cluster_id } => {
            after.follows == Some(*cluster_id) && after.generation.0.saturating_sub(before.generation.0) > 1
        }
        EtcdPhase::Genesis => false,
    };
    match (&before.etcd, &after.etcd) {
        (EtcdPhase::Genesis, EtcdPhase::Formed { cluster_id }) => effects.add(
            Part::Etcd,
            format!("the etcd cluster is {cluster_id:016x} and exists"),
            "no master bootstraps a cluster again, even after losing its data",
            None,
        ),
        (_, EtcdPhase::Recovery(order)) if before.etcd != after.etcd && order.discards_live_cluster() => effects.add(
            Part::Etcd,
            format!("the live etcd cluster {:016x} is stopped; '{}' restores older data", order.lost, order.from),
            "the API is down until then; each master archives its data and joins the new cluster",
            Some(&match order.backup.and_then(|backup| backup.taken_at) {
                Some(time) => format!("every write since {time:.0} is gone"),
                None => "every write since that snapshot is gone".into(),
            }),
        ),
        (_, EtcdPhase::Recovery(Recovery { lost, from, snapshot, expires_at, .. })) if before.etcd != after.etcd => effects.add(
            Part::Etcd,
            match snapshot {
                Some(digest) => format!("etcd cluster {lost:016x} is given up; '{from}' restores snapshot {}", digest.short()),
                None => format!("etcd cluster {lost:016x} is given up; '{from}' carries its data over into a new one"),
            },
            &format!(
                "unless a majority of the lost cluster still runs, and not after {expires_at}; all old data is archived, \
                 and the others join the new cluster one after another"
            ),
            Some(snapshot.map_or("writes that only the other masters had are gone", |_| "writes after that snapshot are gone")),
        ),
        (EtcdPhase::Recovery(order), EtcdPhase::Formed { cluster_id }) if order.lost == *cluster_id => effects.add(
            Part::Etcd,
            format!("the recovery is cancelled, and etcd cluster {cluster_id:016x} stays"),
            "its members keep their data",
            None,
        ),
        (was, EtcdPhase::Formed { cluster_id }) if is_recovered(was) => effects.add(
            Part::Etcd,
            format!("the etcd cluster is {cluster_id:016x}"),
            "the recovery is over; data of the lost cluster is archived wherever it turns up",
            None,
        ),
        (EtcdPhase::Formed { cluster_id: was }, EtcdPhase::Formed { cluster_id }) if after.follows == Some(*was) => effects.add(
            Part::Etcd,
            format!("etcd cluster {was:016x} is given up for {cluster_id:016x} without a recovery"),
            "a master that sees a quorum of the first cluster refuses this; any other does not start its member again",
            Some("if the first cluster is the right one and has no quorum, it stays down"),
        ),
        (EtcdPhase::Formed { cluster_id: was }, EtcdPhase::Formed { cluster_id }) if before.follows == Some(*cluster_id) && was != cluster_id => effects.add(
            Part::Etcd,
            format!("the etcd cluster is {cluster_id:016x} again"),
            &format!("only a master that has refused {was:016x} and still runs that cluster accepts this"),
            None,
        ),
        (was, is) if was != is => effects.add(
            Part::Etcd,
            "the etcd cluster is another, or none yet".into(),
            "no master accepts this",
            Some("a second cluster formed over the first loses its data"),
        ),
        _ => {}
    }
}

/// Tells what becomes of a recovery that an earlier generation began, where this one names another master.
fn second_recovery(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let EtcdPhase::Recovery(Recovery { lost, from, instead_of: Some(instead), .. }) = &after.etcd else { return };
    if before.etcd == after.etcd {
        return;
    }
    effects.add(
        Part::Etcd,
        format!("any recovery of etcd cluster {lost:016x} from '{instead}' is cancelled, even if it has finished"),
        &format!("'{instead}' stops etcd, archives what it restored, and joins the cluster that '{from}' makes"),
        Some("every write that a cluster restored on that master accepted since is gone from the running cluster"),
    );
}

/// Returns what a replacement risks: nothing while the former master works, and a dead one has to go first.
fn beside(voters: usize) -> String {
    format!(
        "none while the master that it replaces works; if that one is dead, {} voters are left until this one votes, which \
         may lose {}",
        voters.saturating_sub(1),
        tolerance(voters.saturating_sub(1))
    )
}

/// Returns what the cluster may lose while it has this many voters.
fn meanwhile(voters: usize) -> String {
    match tolerance(voters) {
        0 => format!("until the next step is done the cluster has {voters} voters: losing one more stops it"),
        some => format!("until the next step is done the cluster has {voters} voters and may lose {some}"),
    }
}
