//! The paths between the members, which the arbiter needs before it hands leadership back.
//!
//! Each master tries the others' peer ports, and publishes the result in its notice. etcd's metric of active peers is no
//! substitute: 3.5.30 goes on counting a peer whose packets are dropped.

use crate::client::Endpoint;
use crate::client::network::Network;
use crate::cluster::{MemberList, PeerSeen};
use crate::{Desired, arbiter};
use futures_util::future::join_all;
use quorate_base::ident::NodeName;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// The part of a notice that is read here.
#[derive(Default, Deserialize)]
struct Notice {
    #[serde(default)]
    unreached: BTreeSet<NodeName>,
}

/// Returns the servers whose peer port this server does not reach. Without an arbiter, it asks none.
pub async fn unreached(desired: &Desired, network: &dyn Network) -> BTreeSet<NodeName> {
    let asked = desired.other_servers().filter(|_| desired.is_beside_arbiter()).map(|(name, address)| async {
        (!matches!(network.members(name, *address).await, PeerSeen::Members { .. })).then(|| name.clone())
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Returns the `running` members that lack a path to another one, or all if the notices cannot be read.
pub(super) async fn parted(
    desired: &Desired,
    view: &MemberList,
    running: BTreeSet<u64>,
    network: &dyn Network,
) -> BTreeSet<u64> {
    let notices = async { Endpoint::open(&desired.me, desired.address, network).await?.notices().await };
    let Ok(notices) = notices.await else { return running };
    let read = |text: &[u8]| serde_json::from_slice::<Notice>(text).unwrap_or_default().unreached;
    let unreached = notices.into_iter().map(|(name, text)| (name, read(&text))).collect();
    let members = view.members.iter().filter(|listed| running.contains(&listed.id));
    let running: BTreeMap<_, _> = members.filter_map(|listed| Some((listed.name.parse().ok()?, listed.id))).collect();
    arbiter::parted(&running, &unreached)
}
