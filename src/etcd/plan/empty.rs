//! Rows without data: genesis, a start that was agreed to, joining, or waiting. Never `new` on a guess.

use super::{START, changing, facts, moving, render, render_start};
use crate::change::Wanted;
use crate::cluster::fit::own;
use crate::cluster::list::Listed;
use crate::cluster::{Condition, Evidence, MemberList, PeerSeen, evidence};
use crate::marker::Marker;
use crate::marker::formers::WAY_OUT;
use crate::marker::round::Round;
use crate::service::material::TlsCredentials;
use crate::service::{Start, key_files, revoked};
use crate::{Action, Desired, Observed, Recent, Role, change, client_url, measure, peer_url};
use quorate_base::code::Code;
use quorate_base::ident::NodeName;
use quorate_base::plan::{Blocked, Part, Plan};
use quorate_model::manifest::EtcdPhase;
use quorate_system::systemd;
use quorate_system::systemd::{Unit, UnitState};

/// Decides the rows without data: genesis, a start that was committed, joining, or waiting. Never `new` on a guess.
pub(super) fn empty(
    desired: &Desired,
    seen: &Observed,
    material: &TlsCredentials,
    marker: Option<&Marker>,
) -> Plan<Action> {
    let mut plan = Plan::default();
    let mut wait = |code: Code, why: String, unblock: &str| {
        plan.block(Blocked { part: Part::Etcd, ..code.waiting(START, why, unblock) });
        std::mem::take(&mut plan)
    };
    match &seen.unit {
        UnitState::Changing => {
            return wait(
                Code::UnitChanging,
                "etcd is starting and has no data directory yet".into(),
                "the start to end",
            );
        }
        UnitState::Active => {
            plan.block(Code::DataDeleted.refused(
                START,
                "the data directory vanished under a running etcd",
                "stop quorate-etcd.service and look at the storage",
            ));
            return plan;
        }
        _ => {}
    }
    // A member that runs out of room while it joins is a learner that keeps all others from joining.
    if let Err(why) = &seen.room {
        plan.block(Code::DataUnavailable.refused(START, why.clone(), "free space, or mount the data partition"));
        return plan;
    }
    let marker = as_committed(seen, marker);
    let marker = marker.as_ref();
    match (marker, &desired.phase, evidence(seen.view.as_ref(), &seen.peers)) {
        // All masters agreed, and this one has never run: nothing that the others show could make its start unsafe, and
        // a late one is fine (E15). The others may need it for their quorum, so it does not wait for them.
        (Some(Marker::Committed { round }), EtcdPhase::Genesis, _)
            if round.fits(&desired.cluster, &desired.members) =>
        {
            start_new(desired, seen, material, round)
        }
        (Some(Marker::Committed { .. }), EtcdPhase::Genesis, _) => {
            plan.block(Code::BootstrapMastersChanged.refused(
                START,
                "the masters of the manifest changed during bootstrap",
                WAY_OUT,
            ));
            plan
        }
        (_, _, Evidence::Quorum(view)) => beside(desired, seen, material, marker, view),
        (_, _, Evidence::NoQuorum { cluster }) if !desired.gives_up(cluster) => wait(
            Code::NoQuorum,
            format!("etcd cluster {cluster:x} exists and has no quorum, so this master cannot join it"),
            "a majority of its members being up; if their data is lost for good, a signed recovery",
        ),
        (_, EtcdPhase::Formed { cluster_id }, Evidence::None) => wait(
            Code::NoQuorum,
            format!("the manifest names etcd cluster {cluster_id:x}, but no other master in it runs etcd"),
            "their etcd running again; if the members are former masters, a generation that names one of them; if all \
             data is lost for good, a signed recovery",
        ),
        (_, EtcdPhase::Formed { cluster_id }, _) => wait(
            Code::NoQuorum,
            format!("the manifest names etcd cluster {cluster_id:x}, but none of its members can be read"),
            "a majority of its members being up; if their data is lost for good, a signed recovery",
        ),
        (_, EtcdPhase::Recovery(order), _) => wait(
            Code::RecoveryPending,
            format!("etcd cluster {:x} is declared lost, and the recovered cluster cannot be reached", order.lost),
            "a majority of the members of the new cluster being up",
        ),
        (None | Some(Marker::Prepared { .. }), EtcdPhase::Genesis, _) => {
            if let Some(plan) = unmeasured(desired, seen) {
                return plan;
            }
            plan.step(
                Action::FormCluster { with: desired.peers().map(|(name, _)| name.clone()).collect() },
                "spec.etcd.phase is genesis and no master shows a cluster",
            );
            plan
        }
        (Some(marker), EtcdPhase::Genesis, _) => wait(
            Code::DataDeleted,
            format!("the data of this master is gone ({marker}), and no cluster is there to join"),
            "the other masters; if no data is left anywhere, 'quorate etcd reset --yes' on every master",
        ),
    }
}

/// Returns an etcd that was started and never touched its directory is as good as one that was not started.
fn as_committed(seen: &Observed, marker: Option<&Marker>) -> Option<Marker> {
    match marker {
        Some(Marker::Executed { round, untouched }) if untouched.is_some() && *untouched == seen.stamp => {
            Some(Marker::Committed { round: round.clone() })
        }
        marker => marker.cloned(),
    }
}

/// Decides the rows of an empty directory beside a cluster with quorum.
fn beside(
    desired: &Desired,
    seen: &Observed,
    material: &TlsCredentials,
    marker: Option<&Marker>,
    view: &MemberList,
) -> Plan<Action> {
    let mut plan = Plan::default();
    if let EtcdPhase::Formed { cluster_id } = desired.phase
        && cluster_id != view.cluster
    {
        let why = format!("the masters run etcd cluster {:x}, the manifest names {cluster_id:x}", view.cluster);
        plan.block(super::other_cluster(desired, seen, cluster_id, why));
        return plan;
    }
    let url = peer_url(desired.address);
    // The first members vote before they ever run; one that was added later learns first.
    let is_first = |entry: &Listed| entry.role == Role::Voter && !entry.has_run();
    let runs_here = |entry: &&Listed| {
        entry.client_urls.contains(&client_url(desired.address))
            && seen.conditions.get(&entry.id) == Some(&Condition::Healthy)
    };
    match own(desired, view) {
        Some(entry) if is_first(entry) && round_of(marker, view).is_some() => {
            // The cluster was formed with this master's consent while it was away: a late `new` is fine (E15).
            if let Some(round) = round_of(marker, view) {
                if matches!(marker, Some(Marker::Prepared { .. })) {
                    let marker = Marker::Committed { round: round.clone() };
                    plan.step(Action::WriteMarker { marker }, "the cluster's bootstrap record matches this master's");
                }
                plan.extend(start_new(desired, seen, material, round));
            }
        }
        Some(entry) if is_first(entry) && matches!(marker, Some(Marker::Prepared { .. })) && view.genesis.is_none() => {
            plan.block(Code::BootstrapUnrecorded.waiting(
                START,
                "the cluster has just formed, and its bootstrap record is not in etcd yet",
                "another master writing that record",
            ));
        }
        Some(entry) if entry.role == Role::Learner && entry.name.is_empty() => match unaware(seen, view, entry) {
            Some(peer) => plan.block(Code::MemberChangeWaits.waiting(
                START,
                format!("{peer} does not list this master's learner yet"),
                "every reachable master listing it (etcd refuses an earlier start)",
            )),
            None => plan.extend(start_joining(desired, seen, material, view, entry)),
        },
        Some(_) | None if let Some(entry) = view.members.iter().find(runs_here) => {
            plan.block(Code::MemberAddressTaken.refused(
                START,
                format!("member {} runs at this master's address and has its data elsewhere", entry.label()),
                "switch off the other machine that has this address, or correct this master's address in the manifest",
            ))
        }
        // From here on a membership would begin. A member that was added already goes on: it keeps all others waiting.
        Some(_) | None if let Some(refused) = unable(desired, seen) => return refused,
        Some(entry) => {
            let wanted = Wanted::RemoveMember { cluster: view.cluster, entry: entry.clone() };
            let why = "its data is gone, so this master joins as a new member";
            plan.extend(changing(desired, seen, view, wanted, why));
        }
        None if let Some(moving) = moving(desired, seen, view) => return moving,
        None => match view.members.iter().find(|listed| listed.peer_urls.contains(&url)) {
            Some(listed) => plan.block(Code::MemberChangeWaits.waiting(
                START,
                format!("member {} is listed at this master's address", listed.label()),
                "another master removing that member",
            )),
            None if let Some(dead) = change::in_the_way(facts(desired, seen, view)) => {
                let wanted = Wanted::RemoveMember { cluster: view.cluster, entry: dead.clone() };
                let why = "no manifest names it, it does not answer, and no master of the manifest has a vote yet";
                plan.extend(changing(desired, seen, view, wanted, why));
            }
            // One more than the manifest has: the voter whose place this master takes goes once this one votes.
            None if view.members.len() > desired.members.len() => plan.block(Code::MemberChangeWaits.waiting(
                START,
                format!("the cluster has {} members already, none of them this master", view.members.len()),
                "the member that no manifest names being removed by another master",
            )),
            None => {
                let wanted = Wanted::AddLearner { cluster: view.cluster, peer_url: url };
                let why = format!("etcd cluster {:x} works and this master is not in it", view.cluster);
                plan.extend(changing(desired, seen, view, wanted, &why));
            }
        },
    }
    plan
}

/// Judges what keeps a membership from beginning here: this image's etcd beside those of the others, the disk, the
/// paths.
fn unable(desired: &Desired, seen: &Observed) -> Option<Plan<Action>> {
    let Err(refusal) = seen.programs.may_join(seen.versions.values().map(String::as_str)) else {
        return unmeasured(desired, seen);
    };
    let mut plan = Plan::default();
    plan.block(Code::EtcdCannotJoin.refused(START, refusal.why, refusal.remedy));
    Some(plan)
}

/// Measures the disk and the paths, or says what is wrong with them; nothing where they carry a member.
fn unmeasured(desired: &Desired, seen: &Observed) -> Option<Plan<Action>> {
    let mut plan = Plan::default();
    if let Some((why, remedy)) = crate::arbiter::too_small(desired, seen) {
        plan.block(Code::ArbiterDiskSmall.refused(START, why, remedy));
        return Some(plan);
    }
    match &seen.measured {
        Some((measured, Recent::Yes)) => match measure::judge(measured, &desired.settings) {
            Ok(()) => return None,
            Err(unfit) => plan.block(Code::TooSlowForEtcd.refused(START, unfit.why, unfit.remedy)),
        },
        Some((_, Recent::No)) | None => {
            plan.step(Action::Measure, "a new member needs a disk and a network that are fast enough");
        }
    }
    Some(plan)
}

/// Returns a peer whose own list does not show `entry` yet (fault 6).
fn unaware<'a>(seen: &'a Observed, view: &MemberList, entry: &Listed) -> Option<&'a NodeName> {
    seen.peers.iter().find_map(|(name, shown)| match shown {
        // A member of a given-up cluster never lists it, and etcd asks only listed members.
        PeerSeen::Members { cluster, .. }
            if *cluster != view.cluster && view.members.iter().all(|listed| listed.name != name.as_str()) =>
        {
            None
        }
        PeerSeen::Members { members, .. } if !members.iter().any(|listed| listed.id == entry.id) => Some(name),
        _ => None,
    })
}

fn start_new(desired: &Desired, seen: &Observed, material: &TlsCredentials, round: &Round) -> Plan<Action> {
    let start = Start::New(round.clone());
    let marker = Marker::Executed { round: round.clone(), untouched: seen.stamp };
    starting(desired, seen, material, &start, marker, "all masters agreed to it")
}

fn start_joining(
    desired: &Desired,
    seen: &Observed,
    material: &TlsCredentials,
    view: &MemberList,
    entry: &Listed,
) -> Plan<Action> {
    let name = |listed: &Listed| if listed.id == entry.id { desired.me.to_string() } else { listed.name.clone() };
    let members = view.members.iter().flat_map(|listed| listed.peer_urls.iter().map(|url| (name(listed), url.clone())));
    let marker = Marker::Joining { cluster: desired.cluster.clone(), etcd: view.cluster, member: entry.id };
    starting(desired, seen, material, &Start::Join(members.collect()), marker, "the cluster lists it as a learner")
}

/// Files first, then the marker, then the start: the marker says that etcd may have run from here on.
fn starting(
    desired: &Desired,
    seen: &Observed,
    material: &TlsCredentials,
    start: &Start,
    marker: Marker,
    why: &str,
) -> Plan<Action> {
    let mut plan = Plan::default();
    render(&mut plan, seen, key_files(&seen.places, material), "etcd reads its own copy of the key and certificates");
    render(&mut plan, seen, [revoked::file(&desired.settings.revoked, &seen.places, material)], revoked::WHY);
    render_start(&mut plan, desired, seen, start, why);
    let unit = systemd::plan::running(Unit::Etcd, &seen.unit, Part::Etcd, why).map(Action::Unit);
    if unit.blocked.is_empty() {
        plan.step(Action::WriteMarker { marker }, "from here on an empty data directory means lost data");
    }
    plan.extend(unit);
    plan
}

/// Returns the round this master agreed to, if the cluster records that it came from it.
fn round_of<'a>(marker: Option<&'a Marker>, view: &MemberList) -> Option<&'a Round> {
    match marker {
        Some(Marker::Prepared { round } | Marker::Committed { round }) if view.genesis == Some(round.nonce) => {
            Some(round)
        }
        _ => None,
    }
}
