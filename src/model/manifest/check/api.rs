//! The API server beside each master, and the probe of it.

use super::Found;
use crate::manifest::ApiService;
use crate::manifest::document::{Probe, Spec};
use crate::manifest::parse::API_PORT;
use std::collections::BTreeSet;

/// Pods verify the API server by the address of its service, so a certificate for it has that among its names.
pub(super) fn serving(spec: &Spec, found: &mut Found<'_>) {
    let Some(serving) = spec.api.as_ref().and_then(|api| api.value.serving.as_ref()) else { return };
    let services = spec.networks.as_ref().and_then(|networks| networks.value.services.as_ref());
    if serving.value
        && services.is_none_or(|services| services.value.is_empty())
        && found.all_read("spec.networks.services")
    {
        found.invalid(
            "api-services",
            "spec.api.serving",
            &serving.place,
            "the range of the services is not named".into(),
            "pods reach the API server by its first address, and verify that name",
            "add 'networks: { services: [10.96.0.0/12] }' with the --service-cluster-ip-range of the API server",
        );
    }
}

/// The `kubernetes` Service has one address family, that of the API servers' own addresses.
pub(super) fn service(spec: &Spec, found: &mut Found<'_>) {
    let service = spec.api.as_ref().and_then(|api| api.value.service.as_ref());
    let vips = spec.vip.as_ref().and_then(|vip| vip.value.addresses.as_ref());
    let master = spec.masters.as_ref().and_then(|masters| masters.value.first()?.value.address.as_ref());
    if let (Some(service), Some(vips), Some(master)) = (service, vips, master)
        && service.value == ApiService::Vip
        && found.all_read("spec.vip.addresses")
        && vips.value.iter().all(|vip| vip.value.is_ipv4() != master.value.is_ipv4())
    {
        found.invalid(
            "api-service-family",
            "spec.api.service",
            &service.place,
            format!("no VIP has the address family of {}", master.value),
            "the 'kubernetes' Service has only the family of the masters' addresses",
            "add a VIP of that family, or write 'service: masters'",
        );
    }
}

/// The kernel accepts connections for a process that is stopped or hangs, as long as its queue has room.
pub(super) fn by_connection(spec: &Spec, found: &mut Found<'_>) {
    let port = spec.api.as_ref().and_then(|api| api.value.port.as_ref());
    let port = port.map_or(API_PORT.into(), |port| port.value.number);
    for (at, probe) in spec.health.iter().flat_map(|health| health.value.iter().enumerate()) {
        let Some(tcp) = &probe.value.tcp else { continue };
        if tcp.value.0.rsplit_once(':').is_some_and(|(_, asked)| asked == port.to_string()) {
            found.warning(
                "probe-by-connection",
                &format!("spec.health[{at}].tcp"),
                &tcp.place,
                format!("a connection to port {port} is all that this probe asks for"),
                "the kernel accepts it for an API server that is stopped, hangs or has no etcd, and the VIP stays with it",
                &format!("ask for an answer: https: \"https://127.0.0.1:{port}/livez\""),
            );
        }
    }
}

/// Warns when `spec.api.port` was changed and the probe was not.
pub(super) fn other_port(spec: &Spec, found: &mut Found<'_>) {
    let Some(port) = spec.api.as_ref().and_then(|api| api.value.port.as_ref()) else { return };
    let probes = spec.health.iter().flat_map(|health| health.value.iter().enumerate());
    let urls: Vec<_> = probes.filter_map(|(at, probe)| Some((at, probe.value.https.as_ref()?))).collect();
    let (usual, own) = (format!(":{API_PORT}/"), format!(":{}/", port.value.number));
    if urls.iter().any(|(_, url)| url.value.0.contains(&own)) {
        return;
    }
    for (at, url) in urls.iter().filter(|(_, url)| url.value.0.contains(&usual)) {
        found.warning(
            "probe-other-port",
            &format!("spec.health[{at}].https"),
            &url.place,
            format!("this probe asks port {API_PORT}, and the API server listens at {}", port.value.number),
            "if nothing answers there, every master is unhealthy and the VIP follows no API server",
            &format!("write https: \"{}\"", url.value.0.replacen(&usual, &own, 1)),
        );
    }
}

/// Returns the URL or socket that a probe asks.
fn target(probe: &Probe) -> Option<&String> {
    let url = probe.https.as_ref().map(|url| &url.value.0).or(probe.http.as_ref().map(|url| &url.value.0));
    url.or(probe.tcp.as_ref().map(|socket| &socket.value.0))
}

/// Warns when `health` replaces the default probe of the API server with none.
pub(super) fn unprobed(spec: &Spec, found: &mut Found<'_>) {
    let (Some(api), Some(health)) = (&spec.api, &spec.health) else { return };
    let port = api.value.port.as_ref().map_or(API_PORT.into(), |port| port.value.number);
    let asks = |target: &String| {
        let socket = target.split('/').nth(2).unwrap_or(target);
        let written = socket.rsplit_once(':').and_then(|(_, port)| port.parse::<u64>().ok());
        !target.starts_with("http:") && written.unwrap_or(443) == port
    };
    let is_told = found.list.iter().any(|finding| finding.rule == "probe-other-port");
    if !is_told
        && found.all_read("spec.health")
        && !health.value.iter().filter_map(|probe| target(&probe.value)).any(asks)
    {
        found.warning(
            "api-without-probe",
            "spec.health",
            &health.place,
            format!("no probe asks the API server at port {port}"),
            "the VIP stays on a master whose API server has died",
            &format!("add {{ https: \"https://127.0.0.1:{port}/livez\" }} to 'health'"),
        );
    }
}

/// Warns of two probes of one router with the same target.
pub(super) fn probed_twice(spec: &Spec, found: &mut Found<'_>) {
    for (path, router) in spec.all_routers() {
        let mut seen = BTreeSet::new();
        let mut probes = router.health.iter().flat_map(|health| health.value.iter().enumerate());
        if let Some((at, probe)) = probes.find(|(_, probe)| target(&probe.value).is_some_and(|url| !seen.insert(url))) {
            found.warning(
                "probe-twice",
                &format!("{path}.health[{at}]"),
                &probe.place,
                "an earlier probe has the same target".into(),
                "both run, and the stricter one moves the VIP",
                "remove one of the two",
            );
        }
    }
}
