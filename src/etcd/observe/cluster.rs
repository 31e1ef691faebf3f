//! The part of an observation that asks etcd. Production and the simulator both run it.
//!
//! A converged member costs one connection to itself and one request to each peer port, which shows whether a recovery
//! has replaced its cluster. It asks all peers at once, each with a deadline of about a second, so that dead peers do
//! not add up.

use crate::client::network::Network;
use crate::client::{ClientError, Endpoint, poll};
use crate::cluster::compare::Comparison;
use crate::cluster::fit::{Fit, fit};
use crate::cluster::list::Listed;
use crate::cluster::{MemberList, PeerSeen};
use crate::plan::needs;
use crate::recovery::current;
use crate::task::node::Node;
use crate::upkeep::{cramped, daily, defragment, quota, space};
use crate::{Desired, Local, Observed, RecoverySeen, Role, arbiter};
use futures_util::future::join_all;
use quorate_base::ident::NodeName;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

/// Adds to `seen` what the plan needs of the cluster. `noted` is the last daily comparison of the members' data.
pub async fn look(
    desired: &Desired,
    seen: &mut Observed,
    node: &dyn Node,
    network: &dyn Network,
    noted: Option<&Comparison>,
) {
    let denial = Denial::default();
    (seen.local, seen.view) = local(desired, network, &denial).await;
    if needs::others(desired, seen) {
        let views;
        (seen.peers, views) = others(desired, network, &denial, None).await;
        seen.view = current::choose(desired, seen.data_cluster(), &views);
        if seen.view.is_none() {
            seen.view = former(desired, network).await;
        }
    } else if let Some(own) = needs::successor_of(desired, seen) {
        let (_, views) = others(desired, network, &Denial::default(), Some(own)).await;
        let views: Vec<_> = seen.view.take().into_iter().chain(views).collect();
        seen.view = current::choose(desired, Some(own), &views);
    }
    seen.denied = denial.0.into_inner().filter(|_| seen.view.is_none());
    if needs::given_up(desired, &seen.held) {
        let own_port = network.members(&desired.me, desired.address).await;
        let (is_refuted, is_attended) = (node.is_refuted(&desired.phase), node.is_attended(desired.digest));
        seen.recovery =
            Some(RecoverySeen { now: node.now(), own_port, is_attended, hears_successor: false, is_refuted });
    }
    seen.replaced = seen.data_cluster().and_then(|own| node.replaced(own));
    if let Some(view) = seen.view.as_ref().filter(|_| needs::hashes(desired, seen, noted)) {
        seen.hashes = Some(daily::again(&seen.places, view, network).await);
    }
    if let Some(view) = seen.view.as_ref().filter(|view| needs::members(desired, seen, view)) {
        let asked = poll::poll(view, network).await;
        if quota::is_raised(desired, seen) {
            seen.roomy = with_room(seen, view, &asked, network).await;
        }
        if arbiter::leads(desired, view) {
            // A member that was cut off from the former leader answers, but may not serve yet.
            seen.parted = super::paths::parted(desired, view, &asked.answers, network).await;
        }
        seen.conditions = asked.conditions;
        seen.versions = asked.answers.iter().map(|(member, answer)| (*member, answer.version.clone())).collect();
        seen.largest_database = asked.answers.values().map(|answer| answer.database_bytes).max();
        seen.serving = asked.serving;
        let fragmented = asked.answers.iter().filter(|(_, it)| defragment::is_worth(it, desired.settings.defragment));
        seen.fragmented = fragmented.map(|(member, _)| *member).collect();
        if !seen.fragmented.is_empty() {
            seen.fragmented = &seen.fragmented - &cramped::members(desired, view, network).await;
        }
        seen.watched.applied = asked.answers.iter().map(|(member, answer)| (*member, answer.applied)).collect();
        seen.watched.answering = answering(desired, view, network).await;
    }
}

/// Returns the serving voters that have room below a larger quota than this member's.
async fn with_room(seen: &Observed, view: &MemberList, asked: &poll::Poll, network: &dyn Network) -> BTreeSet<u64> {
    let roomy = space::order(view, &asked.serving).into_iter().map(|listed| async move {
        let (name, address) = poll::endpoint_of(listed)?;
        let quota = network.metrics(&name, address).await?.quota()?;
        quota::is_roomy(seen, asked.answers.get(&listed.id)?, quota).then_some(listed.id)
    });
    join_all(roomy).await.into_iter().flatten().collect()
}

/// Returns the owners of learners whose host answers at its peer port, if only that nothing listens there.
async fn answering(desired: &Desired, view: &MemberList, network: &dyn Network) -> BTreeSet<NodeName> {
    let learners = view.members.iter().filter(|listed| listed.role == Role::Learner);
    let owners = learners.filter_map(|listed| match fit(desired, listed) {
        Fit::Master(name) if name != desired.me => desired.members.get(&name).map(|address| (name, *address)),
        _ => None,
    });
    let asked = owners.map(|(name, address)| async move {
        let silent =
            matches!(network.members(&name, address).await, PeerSeen::Silent { .. } | PeerSeen::HangsUp { .. });
        (!silent).then_some(name)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// The first refusal by etcd's authentication during one look.
#[derive(Default)]
struct Denial(OnceLock<String>);

impl Denial {
    fn note<T>(&self, answer: Result<T, ClientError>) -> Result<T, ClientError> {
        if let Some(error) = answer.as_ref().err().filter(|error| error.is_denial()) {
            self.0.get_or_init(|| error.to_string());
        }
        answer
    }
}

async fn local(desired: &Desired, network: &dyn Network, denial: &Denial) -> (Local, Option<MemberList>) {
    let endpoint = match Endpoint::open(&desired.me, desired.address, network).await {
        Ok(endpoint) => endpoint,
        Err(error) => return (Local::Silent { why: error.to_string() }, None),
    };
    let status = match denial.note(endpoint.status().await) {
        Ok(status) => status,
        Err(error) => return (Local::Silent { why: error.to_string() }, None),
    };
    // A learner serves no linearizable read; the voters answer instead.
    let view = if status.role == Role::Voter { denial.note(endpoint.view().await).ok() } else { None };
    (Local::Answers(status), view)
}

/// Returns each peer port's answer, and the views of the peers that read with quorum in any cluster but `except`.
async fn others(
    desired: &Desired,
    network: &dyn Network,
    denial: &Denial,
    except: Option<u64>,
) -> (BTreeMap<NodeName, PeerSeen>, Vec<MemberList>) {
    let asked = desired.peers().map(|(name, address)| async {
        let port = network.members(name, *address).await;
        // Only a cluster that has run can read with quorum; one that is forming would cost the whole deadline.
        let view = match &port {
            PeerSeen::Members { cluster, members }
                if Some(*cluster) != except && members.iter().any(Listed::has_run) =>
            {
                denial.note(async { Endpoint::open(name, *address, network).await?.view().await }.await).ok()
            }
            _ => None,
        };
        ((name.clone(), port), view)
    });
    let (peers, views): (_, Vec<_>) = join_all(asked).await.into_iter().unzip();
    (peers, views.into_iter().flatten().collect())
}

/// Asks the masters of earlier generations: they serve as members until others vote in their place.
async fn former(desired: &Desired, network: &dyn Network) -> Option<MemberList> {
    let asked = desired
        .former
        .iter()
        .map(|(name, address)| async { Endpoint::open(name, *address, network).await?.view().await });
    join_all(asked).await.into_iter().flatten().find(|view| desired.may_be(view.cluster))
}
