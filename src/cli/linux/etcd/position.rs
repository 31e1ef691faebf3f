//! `quorate etcd position`: tells `quorate recover` what this master's member has, also without a quorum.

use crate::cli::Exit;
use crate::etcd::Role;
use crate::etcd::client::network::Network;
use crate::etcd::cluster::PeerSeen;
use crate::etcd::observe::read_material;
use crate::out;
use crate::paths::Paths;
use crate::remote::recovery::Position;

/// Prints the position, or null if no member answers here.
pub(super) async fn run(paths: &Paths) -> Exit {
    out::json(&position(paths).await);
    Exit::Fine
}

async fn position(paths: &Paths) -> Option<Position> {
    let material = read_material(paths).ok()?;
    let (me, address) = material.issued_to()?;
    let PeerSeen::Members { cluster, members } = material.members(&me, address).await else { return None };
    let voters = members.iter().filter(|member| member.role == Role::Voter);
    let voters = voters.map(|member| member.addresses()?.first().copied()).collect::<Option<_>>()?;
    Some(Position { cluster, revision: material.revision(&me, address, cluster).await, voters })
}
