//! The kubeadm configuration that follows from the manifest.

use crate::kubernetes::Error;
use crate::kubernetes::service::RECONCILER;
use crate::kubernetes::settings::Settings;
use crate::manifest::parse::API_PORT;
use crate::manifest::{Manifest, api};
use anyhow::Result;
use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};

/// The objects that give the leases of pods a priority level of their own. Kubernetes queues them with all other
/// requests of service accounts, and answers 429 when lists fill that level.
pub const LEASE_PRIORITY: &str = include_str!("lease-priority.json");

/// Returns the text of the configuration. The certificate of the API server covers every
/// name and address by which a client may reach it. Each API server asks the etcd member beside it: that one answers
/// exactly when its master works.
pub fn configuration(manifest: &Manifest, port: Option<u16>) -> String {
    let port = port.or(manifest.api.as_ref().map(|api| api.port)).unwrap_or(API_PORT);
    let mut before =
        "# Before it: 'quorate etcd health' succeeds. Status is degraded until the API servers run.".to_owned();
    if manifest.api.is_none() {
        before += "\n# Copy the three files named at the end to each master: pki/ca.crt, and its own\n\
                   # pki/nodes/NAME/apiserver-etcd-client.crt and .key. With 'spec.api', quorate places them.";
    }
    if port != API_PORT {
        let _ = write!(
            before,
            "
# On the other masters, add '--apiserver-bind-port {port}' to 'kubeadm join'.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint:
  bindPort: {port}
---"
        );
    }
    let unspecified = IpAddr::V4(std::net::Ipv4Addr::UNSPECIFIED);
    let vip = manifest.vip.addresses.first().copied().unwrap_or(unspecified);
    let name = manifest.api.as_ref().and_then(|api| api.endpoint.as_ref());
    let endpoint = name.map_or_else(|| SocketAddr::new(vip, port).to_string(), |name| format!("{name}:{port}"));
    let reconciler = api::service_vip(manifest).map_or_else(String::new, |_| {
        format!("    - {{ name: {RECONCILER}, value: none }}   # quorate points the 'kubernetes' Service at the VIP\n")
    });
    let mut text = format!(
        "\
# For 'kubeadm init --config' on the first master: made from generation {} of cluster {} by 'quorate kubeadm'.
{before}
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
clusterName: \"{}\"
controlPlaneEndpoint: \"{}\"
apiServer:
  extraArgs:   # at a stop, it answers until pods have left it
    - {{ name: shutdown-delay-duration, value: 3s }}
    - {{ name: shutdown-watch-termination-grace-period, value: 2s }}
{reconciler}  certSANs:
",
        manifest.generation, manifest.name, manifest.name, endpoint
    );
    for name in api::names(manifest, manifest.servers()) {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "    - \"{name}\"");
    }
    if manifest.api.as_ref().is_some_and(|api| api.withdraw_pods) {
        for component in ["controllerManager", "scheduler"] {
            let _ = writeln!(text, "{component}:\n  extraArgs:   # a dead leader's lease ends after 12 s, not 15");
            text += "    - { name: leader-elect-lease-duration, value: 12s }\n";
            text += "    - { name: leader-elect-retry-period, value: 1s }\n";
        }
    }
    text += &networking(manifest);
    let (ca, client) = match manifest.api {
        Some(_) => ("/run/quorate/apiserver/ca.crt", "/run/quorate/apiserver"),
        None => ("/etc/kubernetes/pki/etcd/ca.crt", "/etc/kubernetes/pki"),
    };
    let _ = write!(
        text,
        "\
etcd:
  external:
    endpoints: [\"https://127.0.0.1:2379\"]   # the member of the same master
    caFile: {ca}
    certFile: {client}/apiserver-etcd-client.crt
    keyFile: {client}/apiserver-etcd-client.key
"
    );
    text
}

/// Returns the ranges. kubeadm takes one of each family, and the API server needs its own address's family first.
fn networking(manifest: &Manifest) -> String {
    let v4_first = manifest.voters.first().is_none_or(|master| master.address.is_ipv4());
    let mut text = String::new();
    let mut services = manifest.service_ranges.clone();
    if services.is_empty() && !v4_first {
        services.extend(manifest.voters.first().map(|master| api::default_services(master.address)));
    }
    for (key, ranges) in [("podSubnet", &manifest.pod_ranges), ("serviceSubnet", &services)] {
        let first = |v4: bool| ranges.iter().find(|range| range.address.is_ipv4() == v4).map(ToString::to_string);
        let taken: Vec<_> = [v4_first, !v4_first].into_iter().filter_map(first).collect();
        if taken.len() < ranges.len() {
            text += "  # The manifest has more ranges; kubeadm takes only one of each family.\n";
        }
        if !taken.is_empty() {
            let _ = writeln!(text, "  {key}: \"{}\"", taken.join(","));
        }
    }
    if text.is_empty() { text } else { format!("networking:\n{text}") }
}

/// Returns the settings that follow from the manifest.
pub fn settings(manifest: &Manifest) -> Result<Settings, Error> {
    if manifest.api.is_none() {
        return Err(Error::Refused(
            "the manifest has no 'spec.api'; add 'api: { renew: true, hardened: true, service: vip }', then run 'quorate apply --key KEY'".into(),
        ));
    }
    Settings::read(&configuration(manifest, None))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::parse::parse;

    #[test]
    fn an_endpoint_at_an_ipv6_vip_has_brackets_and_every_name_is_covered() {
        let example = include_str!("../../../spec/examples/three-masters.yaml").replace("10.20.0.", "fd00:20::");
        let manifest = parse("manifest.yaml", example.as_bytes()).unwrap().manifest;
        let text = configuration(&manifest, Some(8443));
        assert!(text.contains("controlPlaneEndpoint: \"[fd00:20::100]:8443\"\n"), "{text}");
        for name in ["fd00:20::100", "fd00:20::11", "fd00:20::13", "m1", "m3"] {
            assert!(text.contains(&format!("    - \"{name}\"\n")), "{name}: {text}");
        }
    }

    #[test]
    fn the_port_and_the_files_are_those_of_the_manifest_where_it_names_an_api_server() {
        let example = include_str!("../../../spec/examples/three-masters.yaml");
        let with = example.replace("\nspec:\n", "\nspec:\n  api: { port: 7443 }\n");
        let text =
            |example: &str, port| configuration(&parse("manifest.yaml", example.as_bytes()).unwrap().manifest, port);
        assert!(text(example, None).contains("10.20.0.100:6443"));
        assert!(text(example, None).contains("keyFile: /etc/kubernetes/pki/apiserver-etcd-client.key"));
        assert!(text(&with, None).contains("10.20.0.100:7443"));
        assert!(text(&with, Some(8443)).contains("10.20.0.100:8443"));
        assert!(text(&with, None).contains("caFile: /run/quorate/apiserver/ca.crt\n"));
        assert!(text(&with, None).contains("keyFile: /run/quorate/apiserver/apiserver-etcd-client.key\n"));
    }

    #[test]
    fn kubeadm_gets_the_port_and_one_range_of_each_family() {
        let more = "\nspec:\n  api: { port: 8443 }\n  networks: { pods: [10.32.0.0/16, 10.33.0.0/16], \
                    services: ['fd00:96::/112', 10.96.0.0/16] }\n";
        let example = include_str!("../../../spec/examples/three-masters.yaml").replace("\nspec:\n", more);
        let text = configuration(&parse("manifest.yaml", example.as_bytes()).unwrap().manifest, None);
        for line in ["bindPort: 8443", "podSubnet: \"10.32.0.0/16\"", "serviceSubnet: \"10.96.0.0/16,fd00:96::/112\""] {
            assert!(text.contains(line), "{text}");
        }
    }
}
