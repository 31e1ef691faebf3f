//! The API server beside each master, and the probe of it.

use super::Found;
use crate::manifest::document::Spec;
use crate::manifest::parse::API_PORT;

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
