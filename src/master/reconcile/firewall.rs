//! The hosts that the daemon lets to etcd's ports (`spec.etcd.firewall`).
//!
//! It must never cost the quorum. So whoever is in the member list stays admitted, whatever the manifest says; a list
//! that was not read changes nothing; and a host that speaks to another master from an address that is not admitted has
//! no firewall: its own connections are what the others' firewalls drop, and the hosts without one go on reaching each
//! other.

use super::{Desired, Observed};
use quorate_base::code::Code;
use quorate_base::ident::Digest;
use quorate_base::plan::Blocked;
use quorate_etcd::marker::{Marker, MarkerState};
use quorate_etcd::{AGENT_PORT, CLIENT_PORT, METRICS_PORT, PEER_PORT};
use quorate_model::manifest;
use quorate_model::manifest::EtcdPhase;
use quorate_vrrp::firewall::{Admitted, Firewall, Net};
use quorate_vrrp::state::{ObservedState, State};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

const PORTS: [u16; 3] = [CLIENT_PORT, PEER_PORT, AGENT_PORT];

/// etcd's member list, as far as it tells who has to be admitted.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Members {
    /// It was read: these.
    At(BTreeSet<IpAddr>),
    /// There is none yet: the masters of the manifest form the cluster.
    NotYet,
    /// There is one, and it was not read.
    Unknown,
}

/// Returns the firewall that this host has to have now, and why it is not the one of the manifest.
pub fn firewall(desired: &Desired, observed: &Observed) -> (Option<Firewall>, Option<Blocked>) {
    let manifest = desired.manifest();
    let Some(wanted) = &manifest.firewall else { return (None, None) };
    let masters: BTreeSet<IpAddr> = manifest.voters.iter().map(|master| master.address).collect();
    let (firewall, blocked) =
        decide(wanted, &masters, &members(desired, observed), in_force(&observed.vrrp.state), &observed.sources);
    (if manifest.settings.metrics { firewall.map(with_metrics) } else { firewall }, blocked)
}

/// Returns the refusal of a host with these `sources` once the members are the masters of `manifest`.
pub(super) fn refusal(manifest: &manifest::Manifest, sources: &BTreeMap<IpAddr, IpAddr>) -> Option<Blocked> {
    let masters = manifest.voters.iter().map(|master| master.address).collect();
    decide(manifest.firewall.as_ref()?, &masters, &Members::NotYet, None, sources).1
}

/// Guards the metrics port too, and admits masters and clients to it.
fn with_metrics(mut firewall: Firewall) -> Firewall {
    firewall.ports.push(METRICS_PORT);
    firewall.admitted.iter_mut().for_each(|admitted| admitted.ports.push(METRICS_PORT));
    firewall
}

fn members(desired: &Desired, observed: &Observed) -> Members {
    if let Some(view) = &observed.etcd.view {
        let listed: Option<Vec<Vec<IpAddr>>> = view.members.iter().map(|listed| listed.addresses()).collect();
        return listed.map_or(Members::Unknown, |listed| Members::At(listed.concat().into_iter().collect()));
    }
    let before_the_first_list = matches!(
        observed.etcd.held,
        MarkerState::Nothing
            | MarkerState::Marker(Marker::Prepared { .. } | Marker::Committed { .. } | Marker::Executed { .. })
    );
    if before_the_first_list && desired.manifest().etcd == EtcdPhase::Genesis {
        Members::NotYet
    } else {
        Members::Unknown
    }
}

fn in_force(state: &ObservedState) -> Option<&Firewall> {
    let ObservedState::Present(state) = state else { return None };
    Some(&state.firewall.as_ref()?.rules)
}

fn decide(
    wanted: &manifest::Firewall,
    masters: &BTreeSet<IpAddr>,
    members: &Members,
    in_force: Option<&Firewall>,
    sources: &BTreeMap<IpAddr, IpAddr>,
) -> (Option<Firewall>, Option<Blocked>) {
    let admitted = match (members, in_force) {
        (Members::At(listed), _) => masters | listed,
        (Members::NotYet, _) => masters.clone(),
        (Members::Unknown, Some(firewall)) => masters | &hosts(firewall),
        (Members::Unknown, None) => {
            let why = "the member list has not been read yet, so the firewall could shut a member out".to_owned();
            return (None, Some(Code::FirewallPending.waiting(NO_FIREWALL, why, "the member list, read with quorum")));
        }
    };
    let everything = |from: Net| Admitted { from, ports: PORTS.to_vec() };
    let networks = |list: &[manifest::scalar::Cidr]| -> Vec<Net> {
        list.iter().filter_map(|network| Net::new(network.address, network.prefix)).collect()
    };
    let clients = networks(&wanted.clients).into_iter().map(|from| Admitted { from, ports: vec![CLIENT_PORT] });
    let all = admitted.into_iter().map(Net::host).chain(networks(&wanted.masters)).map(everything);
    let firewall = Firewall { ports: PORTS.to_vec(), admitted: all.chain(clients).collect() };
    match sources.iter().find(|(_, source)| !firewall.admits(**source)) {
        None => (Some(firewall), None),
        Some((peer, source)) => {
            let why = format!("this host speaks to the master at {peer} from {source}, which its firewall would drop");
            let unblock =
                format!("a route with this master's address as its source, or {source} in spec.etcd.firewall.masters");
            (None, Some(Code::FirewallBlocksMaster.refused(NO_FIREWALL, why, unblock)))
        }
    }
}

/// Returns single addresses that reach every port: masters, and not the networks that the manifest names, which may
/// have changed.
fn hosts(firewall: &Firewall) -> BTreeSet<IpAddr> {
    let all = |admitted: &&Admitted| firewall.ports.iter().all(|port| admitted.ports.contains(port));
    firewall.admitted.iter().filter(all).filter_map(|admitted| admitted.from.single()).collect()
}

/// Returns what keeps rules from being in force that the daemon with that configuration was asked for.
pub fn not_in_force(wanted: Option<&Firewall>, config: &Digest, state: &ObservedState) -> Option<Blocked> {
    let (wanted, ObservedState::Present(state)) = (wanted?, state) else { return None };
    let State { config_digest, firewall, .. } = state.as_ref();
    if config_digest != config {
        return None;
    }
    match firewall {
        Some(firewall) if firewall.rules == *wanted => firewall.problem.as_ref().map(|problem| {
            let unblock =
                "a kernel and an image with nftables ('journalctl -u quorate-vrrpd'); it is tried every second";
            Code::FirewallPending.waiting(NO_FIREWALL, problem, unblock)
        }),
        _ => Some(Code::FirewallPending.waiting(NO_FIREWALL, "quorate-vrrpd has not reported it yet", "its report")),
    }
}

const NO_FIREWALL: &str = "the firewall of etcd's ports is not in force";

#[cfg(test)]
mod tests;
