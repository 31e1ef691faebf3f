//! From the manifest to one master's daemon configuration.
//!
//! Priorities come from the order of masters, as high as they can be: 254, 253, … keep the skew, which a successor
//! waits in addition to three intervals, below a thirtieth of an interval (RFC 9568 §6.1). 255 stays for an owner of
//! the addresses, which a master never is. The unhealthy ones lie below all of the healthy ones, in the same order, so
//! that the VIP stays somewhere when every master is unhealthy.

use quorate_base::ident::Digest;
use quorate_model::manifest;
use quorate_model::manifest::parse::API_PORT;
use quorate_model::manifest::role::probes_of;
use quorate_model::manifest::{EtcdPhase, Manifest, Master, ProbeTarget, VrrpChecksum, VrrpVersion, edition};
use quorate_vrrp::config::{ApiServer, Config, Probe, Router, Target, Transport, default_link_local};
use quorate_vrrp::firewall::Firewall;
use quorate_vrrp::health::target::endpoint;
use quorate_vrrp::machine::{Incarnation, Preempt};
use quorate_vrrp::packet::{ChecksumForm, TTL, Version};
use quorate_vrrp::time::Interval;
use std::net::IpAddr;

/// The preferred master's priority.
const HIGHEST: u8 = 254;
/// Unhealthy priorities lie this much below the healthy ones: more masters than any policy allows.
const UNHEALTHY_BELOW: u8 = 16;

/// Returns the configuration of `master`, whose interface label has been resolved to the kernel name `link`, and whose
/// ports `firewall` guards.
pub fn config(manifest: &Manifest, master: &Master, link: &str, firewall: Option<Firewall>) -> Config {
    let router = router(manifest, master, link, &manifest.vip, &manifest.vrrp);
    Config { routers: vec![router], probes: probes(probes_of(master, &manifest.health)), firewall }
}

/// Has the daemon watch the quorum of the etcd member at `metrics_url`. Beside a probe of the API server, it also probes
/// that member, and resets the server's clients while either fails.
pub fn watch_etcd(config: &mut Config, manifest: &Manifest, metrics_url: &str) {
    let Some(router) = config.routers.first_mut() else { return };
    router.unsealed = manifest.etcd == EtcdPhase::Genesis;
    let Some((api, etcd)) = api_probe(manifest).zip(etcd_probe(manifest, metrics_url)) else {
        // Only the pre-vote asks for it.
        router.etcd = router.seat().map(|_| Target::Http(metrics_url.to_owned()));
        return;
    };
    // The arbiter has only its member. The servers judge theirs by its reports.
    let probes = config.probes.contains(&api).then_some(api.target).into_iter().chain([etcd.target.clone()]);
    router.api = Some(ApiServer { port: api_port(manifest), probes: probes.collect() });
    config.probes.push(etcd);
}

/// Returns the incarnation of a master with data of the etcd cluster `etcd`, which has accepted the manifests `before`
/// the one in force. A cluster that none of them names is earlier than any other.
pub fn incarnation(etcd: u64, before: &[Manifest], in_force: &Manifest) -> Incarnation {
    let [a, b, c, d, e, f, g, h, ..] = Digest::of(in_force.cluster_id.to_string().as_bytes()).bytes();
    let edition = edition::of(etcd, before.iter().chain([in_force]));
    Incarnation {
        cluster: u64::from_be_bytes([a, b, c, d, e, f, g, h]),
        etcd,
        issued_at_us: edition.map_or(0, |edition| edition.issued_at.as_microsecond()),
        generation: edition.map_or(0, |edition| edition.generation.0),
    }
}

fn api_port(manifest: &Manifest) -> u16 {
    manifest.api.as_ref().map_or(API_PORT, |api| api.port)
}

fn api_probe(manifest: &Manifest) -> Option<Probe> {
    let asks_api = |target: &Target| endpoint(target).is_ok_and(|at| at.address.port() == api_port(manifest));
    probes(&manifest.health).into_iter().find(|it| matches!(it.target, Target::Https(_)) && asks_api(&it.target))
}

/// Returns a probe of the etcd member at `metrics_url`, at the pace of the API server's probe if there is one. The API
/// server caches its own check of etcd, and reports a dead member two seconds late.
pub fn etcd_probe(manifest: &Manifest, metrics_url: &str) -> Option<Probe> {
    // The old cluster's member may not listen there.
    if manifest.migration.is_some() {
        return None;
    }
    // Any answer shows that the process runs; older versions lack the path. A slow disk or a lost leader must not fail
    // this probe, since they strike all masters alike.
    let target = Target::Http(format!("{metrics_url}/livez?exclude=serializable_read"));
    api_probe(manifest).map(|api| Probe { target, expect: vec![200, 404], ..api })
}

/// Returns one of `spec.routers`, on `link`.
pub fn further(manifest: &Manifest, master: &Master, link: &str, wanted: &manifest::Router) -> Router {
    Router {
        probes: Some(probes(probes_of(master, &wanted.health))),
        ..router(manifest, master, link, &wanted.vip, &wanted.vrrp)
    }
}

fn router(manifest: &Manifest, master: &Master, link: &str, vip: &manifest::Vip, wanted: &manifest::Vrrp) -> Router {
    let place = manifest.voters.iter().position(|other| other.name == master.name).unwrap_or(0);
    let masters = u8::try_from(manifest.voters.len()).unwrap_or(UNHEALTHY_BELOW).clamp(1, UNHEALTHY_BELOW);
    let priority = HIGHEST - u8::try_from(place).unwrap_or(UNHEALTHY_BELOW).min(masters - 1);
    Router {
        vrid: wanted.router_id,
        incarnation: None,
        unsealed: false,
        etcd: None,
        link: link.to_owned(),
        version: match wanted.version {
            VrrpVersion::V3 => Version::V3,
            VrrpVersion::V2 => Version::V2,
        },
        priority,
        unhealthy_priority: priority - UNHEALTHY_BELOW,
        healthy_from: HIGHEST + 1 - masters,
        // The parser holds it to the same bounds; a second is what the protocol itself falls back to.
        advert_interval_cs: Interval::try_from(wanted.advertise_interval_cs).unwrap_or(Interval::SECOND),
        preempt: match (wanted.preempt, u32::try_from(wanted.preempt_delay.as_millis()).unwrap_or(u32::MAX)) {
            (false, _) => Preempt::Never,
            (true, 0) => Preempt::AtOnce,
            (true, delay_ms) => Preempt::AfterMs(delay_ms),
        },
        transport: match wanted.transport {
            manifest::Transport::Multicast => Transport::Multicast,
            manifest::Transport::Unicast => Transport::Unicast {
                source: Some(master.address),
                peers: manifest.voters.iter().filter(|m| m.name != master.name).map(|m| m.address).collect(),
            },
        },
        checksum: match wanted.checksum {
            VrrpChecksum::MessageOnly => ChecksumForm::MessageOnly,
            VrrpChecksum::PseudoHeader => ChecksumForm::PseudoHeader,
        },
        ttl_min: TTL,
        addresses: with_link_local(&vip.addresses, wanted.router_id.octet()),
        password: wanted.password.clone(),
        probes: None,
        ignore_conflicts: !vip.detect_conflicts,
        yields: manifest.migration.is_some(),
        only_votes: master.server().is_none(),
        api: None,
    }
}

/// Returns the manifest's probes in the daemon's terms.
pub fn probes(health: &[manifest::Probe]) -> Vec<Probe> {
    let probes = health.iter().map(|probe| Probe {
        target: match &probe.target {
            ProbeTarget::Tcp(address) => Target::Tcp(address.clone()),
            ProbeTarget::Http(url) => Target::Http(url.clone()),
            ProbeTarget::Https(url) => Target::Https(url.clone()),
        },
        expect: probe.expect.clone(),
        interval_ms: u32::try_from(probe.interval.as_millis()).unwrap_or(u32::MAX).max(1),
        fall: probe.fall.max(1),
        rise: probe.rise.max(1),
    });
    probes.collect()
}

/// IPv6 advertisements begin with the link-local address of the virtual router (RFC 9568 §5.2.9). A manifest that names
/// none gets the default one.
fn with_link_local(addresses: &[IpAddr], vrid: u8) -> Vec<IpAddr> {
    let link_local = |address: &IpAddr| matches!(address, IpAddr::V6(v6) if v6.is_unicast_link_local());
    let mut ordered = addresses.to_vec();
    if addresses.iter().any(IpAddr::is_ipv6) && !addresses.iter().any(link_local) {
        ordered.push(default_link_local(vrid));
    }
    // Stable: everything else stays in the manifest's order.
    ordered.sort_by_key(|address| (address.is_ipv6(), !link_local(address)));
    ordered
}

#[cfg(test)]
mod tests;
