//! `quorate etcd position`: tells `quorate recover` what this master's member has, also without a quorum.

use quorate_base::exit::Exit;
use quorate_base::out;
use quorate_base::paths::Paths;
use quorate_etcd::client::network::Network;
use quorate_etcd::cluster::{PeerSeen, list};
use quorate_etcd::observe::read_material;
use quorate_workstation::remote::recovery::Position;

/// Prints the position, or null if no member answers here.
pub(super) async fn run(paths: &Paths) -> Exit {
    out::json(&position(paths).await);
    Exit::Fine
}

async fn position(paths: &Paths) -> Option<Position> {
    let material = read_material(paths).ok()?;
    let (me, address) = material.issued_to()?;
    let PeerSeen::Members { cluster, members } = material.members(&me, address).await else { return None };
    let voters = list::voters(&members)?;
    Some(Position { cluster, revision: material.revision(&me, address, cluster).await, voters })
}
