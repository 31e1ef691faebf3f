//! Looking at this host: what it is, and the files that a plan compares.

use super::Desired;
use crate::downtime::{DowntimeError, PlannedDowntime};
use crate::pki::handshake;
use crate::vip::link;
use crate::{intake, vip};
use quorate_base::ident::NodeName;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::untrusted::ReadError;
use quorate_base::{durable, sanitize, untrusted};
use quorate_etcd as etcd;
use quorate_etcd::marker::{Marker, MarkerState, store};
use quorate_model::manifest::identity::{Fact, HostFacts, IdentityError};
use quorate_model::manifest::{EtcdPhase, Identity, Manifest, Master, identity};
use quorate_model::pki::SERVER_CA;
use quorate_model::pki::bundle::MOST_BYTES;
use quorate_model::pki::serving::Seen;
use quorate_model::trust::Verified;
use quorate_system::systemd::UnitState;
use quorate_vrrp::state::ObservedState;
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::path::Path;

/// Returns what this host knows of itself, to be compared with the identities in the manifest.
pub async fn facts(paths: &Paths) -> HostFacts {
    HostFacts {
        machine_id: text(&paths.machine_id()).and_then(|id| match id.parse() {
            Ok(id) => Fact::Known(id),
            Err(_) => Fact::Unknown { why: format!("'{}' holds none", paths.machine_id().display()) },
        }),
        macs: match link::kernel::observe().await {
            link::Observed::Links(links) => Fact::Known(link::kernel::macs(&links)),
            link::Observed::Unknown { why } => Fact::Unknown { why },
        },
        hostname: identity::hostname(text(&paths.hostname()), || match nix::unistd::gethostname() {
            Ok(name) => Fact::Known(name.to_string_lossy().into_owned()),
            Err(error) => Fact::Unknown { why: error.to_string() },
        }),
        serial: text(&paths.smbios_serial()),
        uuid: text(&paths.smbios_uuid()),
    }
}

/// Reads a property: a machine without SMBIOS has no such file, and so no such property.
fn text(path: &Path) -> Fact<String> {
    match fs::read(path) {
        Ok(bytes) => Fact::Known(String::from_utf8_lossy(&bytes).trim().to_owned()),
        Err(error) if error.kind() == ErrorKind::NotFound => Fact::Absent,
        Err(error) => Fact::Unknown { why: format!("'{}': {error}", path.display()) },
    }
}

/// Returns what `manifest` asks of this host: to be the master that it recognises itself as, or, if there is none and
/// it was one before, to leave.
///
/// # Errors
/// It is not exactly one of the masters, and never was one of this cluster; or an identity cannot be read.
pub async fn desired(manifest: Verified<Manifest>, paths: &Paths) -> Result<Option<Desired>, IdentityError> {
    let facts = facts(paths).await;
    let me = match identity::which(manifest.get(), &facts) {
        Ok(me) => me.name.clone(),
        Err(error @ IdentityError::None { .. }) => {
            let former = former(manifest.get(), &facts, paths).ok_or(error)?;
            return Ok(Some(Desired::leaving(manifest, former, paths.clone())));
        }
        Err(error) => return Err(error),
    };
    let Some(desired) = asked_of(&me, manifest, paths) else { return Ok(None) };
    Ok(Some(Desired { kept: kept(&desired).await, ..desired }))
}

/// Returns the master that this host's member runs as, if the manifest gives it an address that the host lacks.
async fn kept(desired: &Desired) -> Option<(Master, u64)> {
    let MarkerState::Marker(Marker::Formed { etcd: cluster, .. }) = store::read(desired.paths()) else { return None };
    let (name, address) = etcd::observe::read_material(desired.paths()).ok()?.issued_to()?;
    let lacks_it = address != desired.me().address && !has_address(desired, &link::kernel::observe().await);
    lacks_it.then(|| (Master { name, address, ..desired.me().clone() }, cluster))
}

/// Returns whether a link is known to have this master's address. A network on trial may still be reverted.
pub(super) fn has_address(desired: &Desired, network: &link::Observed) -> bool {
    let link::Observed::Links(links) = network else { return false };
    links.iter().flat_map(|link| &link.addresses).any(|net| net.addr() == desired.me().address)
        && matches!(desired.paths().network_trial().try_exists(), Ok(false))
}

/// Returns what `manifest` asks of its master `me`, with what this host knows of the generations before.
pub fn asked_of(me: &NodeName, manifest: Verified<Manifest>, paths: &Paths) -> Option<Desired> {
    let earlier = intake::earlier(paths, manifest.get(), me);
    // Reading every generation back takes a while, and only who has no member of its own looks for others.
    let member_of =
        if let MarkerState::Marker(Marker::Formed { etcd, .. }) = store::read(paths) { Some(etcd) } else { None };
    let former = if member_of.is_some() { BTreeMap::new() } else { intake::former_masters(paths, manifest.get()) };
    let is_named = member_of.is_some_and(|cluster_id| manifest.get().etcd == EtcdPhase::Formed { cluster_id });
    let before = if is_named { Vec::new() } else { intake::generations_before(paths, manifest.get()) };
    Some(Desired::new(manifest, me, paths.clone())?.knowing(earlier, former).after(before))
}

/// Returns the master that this host was in the same cluster. Where its marker says that it was a member, its
/// certificate says as which. One that never came to be a member may hold the VIP all the same: an earlier generation
/// says which it was. One whose name and address the manifest has is meant by it, and recognises itself by a wrong
/// identity; it does not leave for that.
fn former(manifest: &Manifest, facts: &HostFacts, paths: &Paths) -> Option<Master> {
    let (name, address) = match store::read(paths) {
        MarkerState::Unknown { .. } => return None,
        MarkerState::Marker(marker) if *marker.cluster() != manifest.cluster_id => return None,
        MarkerState::Nothing | MarkerState::Marker(Marker::Prepared { .. } | Marker::Committed { .. }) => {
            let was = intake::named_before(paths, manifest, facts)?;
            (was.name, was.address)
        }
        MarkerState::Marker(_) => etcd::observe::read_material(paths).ok()?.issued_to()?,
    };
    let meant = manifest.voters.iter().any(|master| master.name == name && master.address == address);
    (!meant).then(|| Master { name, address, identity: Identity::default(), interface: None, role: Default::default() })
}

/// Returns the VRRP daemon: its configuration as rendered, its unit, and what it says of itself.
pub fn vrrp(paths: &Paths, unit: UnitState) -> vip::Observed {
    vip::Observed { config_file: durable::observe(&paths.vrrpd_config()), unit, state: state(&paths.vrrpd_state()) }
}

/// Opens this master for planned downtime, by the manifest in force.
///
/// # Errors
/// It is no master, or has no usable key.
pub async fn absence(paths: &Paths) -> Result<PlannedDowntime, DowntimeError> {
    let none = |why: String| DowntimeError::NotAMaster { why };
    let in_force = intake::in_force(paths).map_err(|error| DowntimeError::Unknown { why: chain(&error) })?;
    let manifest = in_force.ok_or_else(|| none("no manifest is in force".into()))?.manifest;
    if let Some(me) = super::worker::me(manifest.get(), paths).await {
        let instead = format!("to drain and reboot it, run 'quorate reboot --on {}' on the workstation", me.name);
        return Err(DowntimeError::Refused { why: "this host is a worker".into(), instead });
    }
    let desired = desired(manifest, paths).await.map_err(|error| match error {
        IdentityError::None { .. } => none(error.to_string()),
        _ => DowntimeError::Unknown { why: error.to_string() },
    })?;
    let desired = desired.filter(|desired| !desired.is_leaving());
    PlannedDowntime::of(desired.ok_or_else(|| none("the manifest in force does not name it".into()))?.etcd(), paths)
}

/// The daemon writes some hundred bytes per virtual router, of which a link has 255 at most.
const MOST_STATE_BYTES: u64 = 1 << 20;

/// Returns the document of the VRRP daemon at `path`. The daemon has its own user, who may put anything in this place.
pub fn state(path: &Path) -> ObservedState {
    match untrusted::read_file(path, MOST_STATE_BYTES) {
        Ok(bytes) => match sanitize::json(&bytes) {
            Ok(state) => ObservedState::Present(Box::new(state)),
            Err(error) => ObservedState::Unknown { why: format!("cannot read '{}': {error}", path.display()) },
        },
        Err(ReadError::Absent(_)) => ObservedState::Absent,
        Err(error) => ObservedState::Unknown { why: chain(&error) },
    }
}

/// Returns what the API server of this host shows to its clients, where the manifest names one.
pub async fn api_shown(desired: &Desired) -> Option<Seen> {
    let api = desired.manifest().api_of(desired.me())?;
    let (port, vips) = (api.port, desired.manifest().vip.addresses.clone());
    let handed_over = api.serving.as_ref().map(|_| desired.paths().apiserver_run().join(SERVER_CA));
    let look = move || {
        let ca = handed_over.and_then(|path| untrusted::read_file(&path, MOST_BYTES as u64).ok());
        let ca = ca.and_then(|ca| String::from_utf8(ca).ok());
        handshake::look(port, &vips, ca.as_deref())
    };
    // It waits for a server that hangs.
    match tokio::task::spawn_blocking(look).await {
        Ok(seen) => Some(seen),
        Err(error) => Some(Seen::Unknown { why: error.to_string() }),
    }
}

/// Returns from which address this host speaks to each other master, as its routes have it; a master to which there is
/// none is left out. Asks the kernel alone: a datagram socket that is connected sends nothing.
pub fn sources(manifest: &Manifest, me: &Master) -> BTreeMap<IpAddr, IpAddr> {
    let others = manifest.voters.iter().filter(|master| manifest.firewall.is_some() && master.name != me.name);
    let source = |peer: IpAddr| {
        let any: IpAddr = if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect((peer, etcd::PEER_PORT)).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    others.filter_map(|master| Some((master.address, source(master.address)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::manifest::parse::parse;
    use quorate_model::pki::issue::Authority;
    use quorate_model::pki::{CA, CERTIFICATE, KEY, profile};

    #[test]
    fn a_daemon_that_never_ran_is_absent_and_a_torn_document_is_unknown() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        assert_eq!(vrrp(&paths, UnitState::Inactive).state, ObservedState::Absent);
        fs::create_dir_all(paths.vrrpd_state().parent().unwrap()).unwrap();
        fs::write(paths.vrrpd_state(), "{").unwrap();
        assert!(matches!(vrrp(&paths, UnitState::Inactive).state, ObservedState::Unknown { .. }));
    }

    fn three_masters() -> Manifest {
        parse(
            "m.yaml",
            &fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/../../spec/examples/three-masters.yaml")).unwrap(),
        )
        .unwrap()
        .manifest
    }

    /// Returns a host with what it was given as m3 of three.
    fn issued() -> (tempfile::TempDir, Paths) {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        let authority = Authority::create(&profile::authority("2026-11-22T20:00:00Z".parse().unwrap())).unwrap();
        let whole = three_masters();
        let profile = profile::node(&whole, &whole.voters[2], "2026-11-22T20:00:00Z".parse().unwrap());
        let bundle = authority.issue(&profile).unwrap();
        fs::create_dir_all(paths.node_pki()).unwrap();
        for (name, text) in [(KEY, bundle.key()), (CERTIFICATE, bundle.certificate()), (CA, bundle.ca())] {
            fs::write(paths.node_pki().join(name), text).unwrap();
        }
        (root, paths)
    }

    fn was_a_member(paths: &Paths) {
        let cluster = three_masters().cluster_id;
        store::write(paths, &Marker::Formed { cluster, etcd: 1, member: 3 }).unwrap();
    }

    #[test]
    fn a_former_member_leaves_and_neither_a_stranger_nor_a_mistaken_identity_does() {
        let (_root, paths) = issued();
        let former =
            |manifest: &Manifest| former(manifest, &HostFacts::default(), &paths).map(|master| master.name.to_string());
        let mut shrunk = three_masters();
        let third = shrunk.voters.pop().unwrap();
        assert_eq!(former(&shrunk), None, "it was never a member, and no generation before named it");
        was_a_member(&paths);
        assert_eq!(former(&shrunk), Some(third.name.to_string()));
        assert_eq!(former(&three_masters()), None, "the manifest has its name and address: its identity is mistaken");
        shrunk.voters.push(Master { address: "10.20.0.99".parse().unwrap(), ..third.clone() });
        assert_eq!(former(&shrunk), Some(third.name.to_string()), "another host has its name now");
        let foreign = Manifest { cluster_id: "00000000-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(), ..shrunk };
        assert_eq!(former(&foreign), None, "another cluster");
    }

    #[tokio::test]
    async fn a_member_under_a_new_address_does_not_leave_because_it_cannot_read_what_it_is_known_by() {
        let (_root, paths) = issued();
        was_a_member(&paths);
        let serial = paths.smbios_serial();
        let looks = async || {
            let mut moved = three_masters();
            moved.voters[2].address = "10.20.0.99".parse().unwrap();
            moved.voters[2].identity = Identity { serial: Some("CZ3".into()), ..Identity::default() };
            let desired = desired(Verified::assumed(moved), &paths).await;
            desired.map(|desired| desired.unwrap().is_leaving()).map_err(|error| error.to_string())
        };
        // A directory cannot be read, whoever tries.
        fs::create_dir_all(&serial).unwrap();
        let refused = looks().await.unwrap_err();
        assert!(refused.starts_with("whether this host is 'm3' of cluster 'prod-east' is unknown"), "{refused}");
        fs::remove_dir(&serial).unwrap();
        for (content, leaves) in [("CZ3\n", false), ("CZ4\n", true)] {
            fs::write(&serial, content).unwrap();
            assert_eq!(looks().await, Ok(leaves), "{content}");
        }
        fs::remove_file(&serial).unwrap();
        assert_eq!(looks().await, Ok(true), "a machine without a serial is not the one that has it");
    }
}
