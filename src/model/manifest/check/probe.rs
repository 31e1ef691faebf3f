//! The target of a probe, and its pace.

use super::Found;
use crate::manifest::document::{Probe, Spec};
use crate::yaml::Place;
use crate::yaml::read::Written;
use std::net::{IpAddr, SocketAddr};

pub(super) fn probes(spec: &Spec, found: &mut Found<'_>) {
    for (at, probe) in spec.health.iter().flat_map(|health| health.value.iter().enumerate()) {
        target(at, probe, found);
        at_cluster(spec, at, &probe.value, found);
    }
}

fn target(at: usize, probe: &Written<Probe>, found: &mut Found<'_>) {
    let Probe { https, http, tcp, interval, expect, .. } = &probe.value;
    let targets = usize::from(https.is_some()) + usize::from(http.is_some()) + usize::from(tcp.is_some());
    if targets != 1 && found.all_read(&format!("spec.health[{at}]")) {
        found.invalid(
            "probe-target",
            &format!("spec.health[{at}]"),
            &probe.place,
            format!("this probe has {} target", if targets == 0 { "no" } else { "more than one" }),
            "its rise and fall count the answers of one target",
            "write one of 'https', 'http' and 'tcp' per probe",
        );
    }
    if let (Some(expect), Some(_)) = (expect, tcp) {
        found.invalid(
            "probe-target",
            &format!("spec.health[{at}].expect"),
            &expect.place,
            "a TCP probe gets no status code".into(),
            "it asks for nothing but a connection",
            "remove 'expect', or ask by 'https' or 'http'",
        );
    }
    if let Some(written) = interval
        && !(100..=60_000).contains(&written.value.0)
    {
        found.invalid(
            "probe-interval",
            &format!("spec.health[{at}].interval"),
            &written.place,
            format!("{} between probes", written.value),
            "faster probes load what they watch, slower ones notice nothing in time",
            "write 100ms to 60s, for example 1s",
        );
    }
}

/// Every master runs every probe: one that asks an address of the cluster asks one master's service on behalf of all.
/// When that one dies, every master becomes unhealthy, and the VIP stays where it is.
fn at_cluster(spec: &Spec, at: usize, probe: &Probe, found: &mut Found<'_>) {
    for (kind, text, place) in targets(probe) {
        let Some(asked) = host(text).filter(is_another) else { continue };
        let own = format!("ask this master's own service: {kind}: \"{}\"", at_loopback(text, asked));
        let field = format!("spec.health[{at}].{kind}");
        let vips = spec.vip.as_ref().and_then(|vip| vip.value.addresses.as_ref());
        if let Some(vip) = vips.and_then(|vips| vips.value.iter().find(|vip| vip.value.to_canonical() == asked)) {
            found.invalid(
                "probe-at-vip",
                &field,
                place,
                "this probe asks the virtual IP".into(),
                "the active master answers it for all of them; when its service dies every master becomes unhealthy, \
                 and the VIP stays where it is",
                &own,
            );
            found.see(&vip.place, "the virtual IP");
        } else if let Some((name, address)) = master(spec, asked) {
            found.invalid(
                "probe-at-master",
                &field,
                place,
                format!("on every master this probe asks {name}"),
                "when the service of that one master dies every master becomes unhealthy, and the VIP stays where it is",
                &own,
            );
            found.see(&address.place, format!("the address of {name}"));
        }
    }
}

/// Returns what a probe asks, in all ways in which that can be written.
fn targets(probe: &Probe) -> impl Iterator<Item = (&'static str, &str, &Place)> {
    let Probe { https, http, tcp, .. } = probe;
    let written = [
        ("https", https.as_ref().map(|url| (url.value.0.as_str(), &url.place))),
        ("http", http.as_ref().map(|url| (url.value.0.as_str(), &url.place))),
        ("tcp", tcp.as_ref().map(|socket| (socket.value.0.as_str(), &socket.place))),
    ];
    written.into_iter().filter_map(|(kind, target)| target.map(|(text, place)| (kind, text, place)))
}

/// Returns the master at `asked`, where there is another one that would ask it.
fn master(spec: &Spec, asked: IpAddr) -> Option<(String, &Written<IpAddr>)> {
    let masters = &spec.masters.as_ref().filter(|masters| masters.value.len() > 1)?.value;
    masters.iter().find_map(|master| {
        let address = master.value.address.as_ref().filter(|address| address.value.to_canonical() == asked)?;
        let name = master.value.name.as_ref().map_or_else(|| asked.to_string(), |name| name.value.to_string());
        Some((name, address))
    })
}

/// A target on a host outside the cluster, which is no service of this master.
pub(super) fn elsewhere(spec: &Spec, found: &mut Found<'_>) {
    for (at, probe) in spec.health.iter().flat_map(|health| health.value.iter().enumerate()) {
        for (kind, text, place) in targets(&probe.value) {
            let Some(asked) = host(text).filter(is_another) else { continue };
            let vips = spec.vip.iter().filter_map(|vip| vip.value.addresses.as_ref()).flat_map(|vips| &vips.value);
            let masters = spec.masters.iter().flat_map(|masters| &masters.value);
            let masters = masters.filter_map(|master| master.value.address.as_ref());
            let is_clusters = vips.chain(masters).any(|address| address.value.to_canonical() == asked);
            if is_clusters {
                continue;
            }
            found.warning(
                "probe-elsewhere",
                &format!("spec.health[{at}].{kind}"),
                place,
                format!("every master asks '{asked}', which is none of them"),
                "when that host is away every master becomes unhealthy at once, and the VIP goes to no better one",
                &format!("ask this master's own service: {kind}: \"{}\"", at_loopback(text, asked)),
            );
        }
    }
}

/// Returns whether an address may be of another host. The unspecified one is this host's own, as connect(2) takes it.
fn is_another(address: &IpAddr) -> bool {
    !address.is_loopback() && !address.is_unspecified()
}

/// Returns the address that a target asks, an IPv4 address in IPv6 form being that IPv4 address. None for `localhost`.
fn host(target: &str) -> Option<IpAddr> {
    let authority = authority(target);
    let address = match authority.parse::<SocketAddr>() {
        Ok(socket) => socket.ip(),
        Err(_) => authority.trim_start_matches('[').trim_end_matches(']').parse().ok()?,
    };
    Some(address.to_canonical())
}

fn authority(target: &str) -> &str {
    let rest = target.split_once("://").map_or(target, |(_, rest)| rest);
    rest.split(['/', '?', '#']).next().unwrap_or_default()
}

/// Returns the same target on this master's own loopback.
fn at_loopback(target: &str, asked: IpAddr) -> String {
    let authority = authority(target);
    let port = authority.parse::<SocketAddr>().ok().map(|socket| format!(":{}", socket.port())).unwrap_or_default();
    let loopback = if asked.is_ipv4() { "127.0.0.1" } else { "[::1]" };
    target.replacen(authority, &format!("{loopback}{port}"), 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_codes_are_for_probes_that_get_some() {
        use crate::manifest::parse::parse;
        let with_probe = |probe: &str| {
            let example = include_str!("../../../../spec/examples/three-masters.yaml");
            let old = "{ https: \"https://127.0.0.1:6443/livez\", interval: 1s, fall: 3, rise: 2 }";
            assert!(example.contains(old));
            parse("manifest.yaml", example.replace(old, probe).as_bytes())
        };
        let with = with_probe("{ https: \"https://127.0.0.1:6443/livez\", expect: [200, 401] }").unwrap();
        assert_eq!(with.manifest.health[0].expect, [200, 401]);
        let refused = with_probe("{ tcp: \"127.0.0.1:6443\", expect: [200] }").unwrap_err().to_string();
        assert!(refused.contains("a TCP probe gets no status code"), "{refused}");
        assert!(with_probe("{ https: \"https://127.0.0.1:6443/livez\", expect: [20] }").is_err());
    }

    #[test]
    fn a_target_is_known_in_every_spelling_of_its_address() {
        let vip: IpAddr = "10.20.0.100".parse().unwrap();
        for target in [
            "10.20.0.100:6443",
            "[::ffff:10.20.0.100]:6443",
            "[::ffff:a14:64]:6443",
            "http://10.20.0.100",
            "http://10.20.0.100/x",
            "http://10.20.0.100?x",
            "http://10.20.0.100:80/healthz",
            "http://[::ffff:10.20.0.100]/",
        ] {
            assert_eq!(host(target), Some(vip), "{target}");
        }
        let six: IpAddr = "fd00::64".parse().unwrap();
        for target in ["[fd00::64]:6443", "[fd00:0:0:0:0:0:0:64]:6443", "http://[FD00::0064]/x"] {
            assert_eq!(host(target), Some(six), "{target}");
        }
        assert_eq!(host("http://localhost:80/10.20.0.100"), None);
        assert_eq!(at_loopback("http://10.20.0.100:81/10.20.0.100", vip), "http://127.0.0.1:81/10.20.0.100");
        assert_eq!(at_loopback("[fd00::64]:6443", six), "[::1]:6443");
    }
}
