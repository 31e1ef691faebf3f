//! The paths between the members, which the arbiter needs before it hands leadership back.
//!
//! Each server tries the others' peer ports, and publishes the result in its notice. etcd's metric of active peers is no
//! substitute: 3.5.30 goes on counting a peer whose packets are dropped.

use crate::Desired;
use crate::arbiter::{self, Paths};
use crate::client::Endpoint;
use crate::client::network::Network;
use crate::cluster::{MemberList, PeerSeen};
use crate::local::LocalStatus;
use futures_util::future::join_all;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// The part of a notice that is read here.
#[derive(Deserialize)]
struct Notice {
    paths: Paths,
}

/// Tries the other servers' peer ports. Only a server beside an arbiter does, and only while its own member answers.
pub async fn probe(desired: &Desired, network: &dyn Network) -> Option<Paths> {
    if !desired.is_beside_arbiter() {
        return None;
    }
    // Read first, so that no probe is older than this term.
    let term = Endpoint::open(&desired.me, desired.address, network).await.ok()?.status().await.ok()?.term;
    let asked = desired.other_servers().map(|(name, address)| async {
        (!matches!(network.members(name, *address).await, PeerSeen::Members { .. })).then(|| name.clone())
    });
    Some(Paths { term, unreached: join_all(asked).await.into_iter().flatten().collect() })
}

/// Returns the `running` members that may lack a path to another one, or all if the notices cannot be read.
pub(super) async fn parted(
    desired: &Desired,
    view: &MemberList,
    running: &BTreeMap<u64, LocalStatus>,
    network: &dyn Network,
) -> BTreeSet<u64> {
    let notices = async { Endpoint::open(&desired.me, desired.address, network).await?.notices().await };
    let (Ok(notices), Some(leader)) = (notices.await, running.get(&view.leader)) else {
        return running.keys().copied().collect();
    };
    let read = |(name, text): (_, Vec<u8>)| Some((name, serde_json::from_slice::<Notice>(&text).ok()?.paths));
    let members = view.members.iter().filter(|listed| running.contains_key(&listed.id));
    let members = members.filter_map(|listed| Some((listed.name.parse().ok()?, listed.id))).collect();
    arbiter::parted(&members, &notices.into_iter().filter_map(read).collect(), leader.term)
}
