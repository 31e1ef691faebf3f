//! Finds another program at etcd's ports, before this host has a member of its own.

use super::Stranger;
use crate::process;
use quorate_base::durable;
use quorate_base::durable::DurableError;
use quorate_base::paths::Paths;
use quorate_etcd::marker::{Marker, MarkerState, store};
use quorate_etcd::{CLIENT_PORT, PEER_PORT};
use quorate_system::systemd::UnitState;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Returns the program that listens where the member at `address` would, or an etcd that did so earlier.
pub fn stranger(paths: &Paths, address: IpAddr, own_unit: &UnitState) -> Option<Stranger> {
    if !has_never_run(paths) || matches!(own_unit, UnitState::Active | UnitState::Changing) {
        return None;
    }
    listening(address).or_else(|| {
        let earlier =
            paths.other_etcd().exists().then(|| fs::read_to_string(paths.other_etcd()).unwrap_or_default())?;
        Some(Stranger { what: format!("another etcd ran here and may only be restarting: {earlier}"), is_etcd: true })
    })
}

/// Notes another etcd, so that no empty cluster takes its ports while it restarts.
///
/// # Errors
/// The note cannot be written.
pub fn remember(paths: &Paths, address: IpAddr) -> Result<(), DurableError> {
    if !has_never_run(paths) || paths.other_etcd().exists() || paths.etcd_run().join("environment").exists() {
        return Ok(());
    }
    let Some(other) = listening(address).filter(|other| other.is_etcd) else { return Ok(()) };
    durable::directory(&paths.markers(), 0o700)?;
    durable::replace(&paths.other_etcd(), other.what.as_bytes(), 0o600, None)
}

fn has_never_run(paths: &Paths) -> bool {
    matches!(store::read(paths), MarkerState::Nothing | MarkerState::Marker(Marker::Prepared { .. }))
}

fn listening(address: IpAddr) -> Option<Stranger> {
    // A kernel without IPv6 has no second table.
    let table = |name: &str| fs::read_to_string(format!("/proc/thread-self/net/{name}")).unwrap_or_default();
    let tables = table("tcp") + &table("tcp6");
    let in_the_way = |at: &SocketAddr| {
        [CLIENT_PORT, PEER_PORT].contains(&at.port())
            && (at.ip().is_unspecified() || [address, Ipv4Addr::LOCALHOST.into()].contains(&at.ip()))
    };
    let (at, inode) =
        tables.lines().filter_map(listener).filter(|(at, _)| in_the_way(at)).max_by_key(|(at, _)| at.port())?;
    // The units' sandbox hides the open files of other processes, but not their names.
    let etcd = process::named("etcd").next();
    let program = process::all().find(|process| process.has_socket(inode)).or(etcd);
    let program = program.map_or_else(|| "another program".into(), |process| process.to_string());
    Some(Stranger { what: format!("{program} listens at {at}"), is_etcd: etcd.is_some() || at.port() == PEER_PORT })
}

/// Returns the address and inode of a listening socket, from its line in /proc/net/tcp.
fn listener(line: &str) -> Option<(SocketAddr, &str)> {
    let [_, local, _, "0A", _, _, _, _, _, inode, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    let (address, port) = local.split_once(':')?;
    let word = |at: usize| u32::from_str_radix(address.get(at * 8..at * 8 + 8)?, 16).ok();
    let octets: Vec<u8> = (0..4).map_while(word).flat_map(u32::to_ne_bytes).collect();
    let v6 = <[u8; 16]>::try_from(&octets[..]).map(IpAddr::from);
    let address = v6.or_else(|_| <[u8; 4]>::try_from(&octets[..]).map(IpAddr::from)).ok()?;
    Some((SocketAddr::new(address.to_canonical(), u16::from_str_radix(port, 16).ok()?), inode))
}
