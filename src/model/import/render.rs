//! Writes a draft as a manifest. All imported text is quoted.

use super::{Draft, Router};
use quorate_base::ident::ClusterName;
use serde_json::json;

/// Returns the manifest.
pub fn manifest(draft: &Draft, name: &ClusterName, cluster_id: &str, issued_at: &str) -> String {
    let mut spec = vec!["masters:   # in order of preference for the VIP".to_owned()];
    spec.extend(draft.masters.iter().map(|master| {
        let (name, address, (key, value)) = (json!(master.name), master.address, &master.identity);
        format!("  - {{ name: {name}, address: \"{address}\", identity: {{ {key}: {} }} }}", json!(value))
    }));
    for (at, one) in draft.routers.iter().enumerate() {
        spec.extend((at == 1).then(|| "routers:".into()));
        let indents = if at == 0 { ["", ""] } else { ["  - ", "    "] };
        let lines = router(one, draft.switched).into_iter().enumerate();
        spec.extend(lines.map(|(number, line)| format!("{}{line}", indents[number.min(1)])));
    }
    spec.extend(draft.spec.iter().cloned());
    let follows = draft.follows.as_ref();
    let (cluster_id, generation) = follows.map_or((cluster_id, 1), |it| (it.cluster_id.as_str(), it.generation.0 + 1));
    spec.extend(follows.and_then(|it| it.ca).map(|ca| format!("pki: {{ ca: \"sha256:{ca}\" }}")));
    spec.push("peerSync: true".into());
    spec.push("etcd:".into());
    spec.extend(draft.etcd.iter().map(|line| format!("  {line}")));
    if let Some((from, authorities)) = &draft.migration {
        spec.push("migration:   # 'quorate migrate --finish' removes this section".into());
        for (key, service) in
            [("etcd", Some(&from.etcd)), ("apiServer", from.api_server.as_ref()), ("vip", from.vip.as_ref())]
        {
            spec.extend(service.map(|service| format!("  {key}: {}", json!(service.to_string()))));
        }
        spec.extend([
            format!("  sharedVip: {}", from.shared_vip),
            format!("  kubeadm: {}", from.kubeadm),
            "  trust:".into(),
        ]);
        for ca in authorities {
            spec.push("    - |".into());
            spec.extend(ca.lines().map(|line| format!("      {line}")));
        }
    }
    format!(
        "# Written by 'quorate import'. 'quorate migrate --help' has the next steps.
apiVersion: quorate/v1
kind: ClusterManifest
metadata:
  name: {name}
  clusterId: {cluster_id}
  generation: {generation}
  issuedAt: {issued_at}
spec:
  {}
",
        spec.join("\n  ")
    )
}

fn router(router: &Router, switched: bool) -> Vec<String> {
    let vip = format!("vip: {{ addresses: {}, interface: {} }}", json!(router.addresses), json!(router.interface));
    let mut lines = vec![vip, "vrrp:".into()];
    lines.extend(router.id.map(|id| format!("  routerId: {id}")));
    lines.extend(router.unicast.then(|| "  transport: unicast".into()));
    lines.push(format!("  advertiseInterval: {}ms", if switched { 100 } else { router.interval_ms }));
    if !switched {
        lines.extend(router.v2.then(|| "  version: v2".into()));
        lines.extend(router.pseudo_header.then(|| "  checksum: pseudo-header".into()));
        lines.extend(router.password.as_ref().map(|password| format!("  password: {}", json!(password))));
    }
    lines
}
