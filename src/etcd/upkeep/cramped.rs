//! Members whose disks cannot hold the copy that a defragmentation writes. Each says so in its notice, so that no other
//! master waits for it or defragments it.

use crate::Desired;
use crate::client::Endpoint;
use crate::client::network::Network;
use crate::cluster::MemberList;
use crate::local::{free_space, storage};
use quorate_base::paths::Paths;
use serde::Deserialize;
use std::collections::BTreeSet;

/// The part of a notice that is read here.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Notice {
    is_cramped: bool,
}

/// Returns the size of the largest copy that fits beside the database, if a whole one would not.
pub(crate) fn room(paths: &Paths) -> Option<u64> {
    let database = storage::database_bytes(paths)?;
    free_space::room_for_copy(&storage::directory(paths)).filter(|room| *room < database)
}

/// Returns whether this host is known to lack the room.
pub async fn is_here(desired: &Desired, paths: &Paths, network: &dyn Network) -> bool {
    let Some(room) = room(paths) else { return false };
    let status = async { Endpoint::open(&desired.me, desired.address, network).await?.status().await };
    status.await.is_ok_and(|status| room < status.in_use_bytes)
}

/// Returns the members whose notices say that they lack it.
pub(crate) async fn members(desired: &Desired, view: &MemberList, network: &dyn Network) -> BTreeSet<u64> {
    let notices = async { Endpoint::open(&desired.me, desired.address, network).await?.notices().await };
    let notices = notices.await.unwrap_or_default().into_iter();
    let cramped = notices.filter(|(_, text)| serde_json::from_slice(text).is_ok_and(|it: Notice| it.is_cramped));
    cramped.filter_map(|(name, _)| Some(view.members.iter().find(|it| it.name == name.as_str())?.id)).collect()
}
