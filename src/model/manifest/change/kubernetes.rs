//! The changes for a running Kubernetes: its certificates, addresses and endpoint.

use super::{Effects, both};
use crate::manifest::{Manifest, api};
use quorate_base::plan::Part;

const CONFIGURE: &str = "'quorate apply --key' or, after delivery, 'quorate kubernetes configure'";
const AT_CREATION: &str = "it applies when 'quorate kubernetes up' creates a cluster; a running one stays as it is";

pub(super) fn effects(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let [old, new] = [before, after].map(|manifest| manifest.api.clone().unwrap_or_default());
    let adds_names = match (&after.api, &new.serving) {
        (_, Some(_)) => "'quorate apply --key' or 'quorate pki issue' issues new certificates".to_owned(),
        (Some(_), None) => format!("{CONFIGURE} adds new names to kubeadm's certificates"),
        (None, None) => "renew them with it first (kubeadm: 'certSANs', which 'quorate kubeadm' prints)".to_owned(),
    };
    let moves = match after.api {
        Some(_) => format!(
            "{adds_names}, updates the masters' kubeconfigs, kube-proxy and cluster-info, and says what workers need"
        ),
        None => format!("{adds_names}, then update each kubeconfig, kube-proxy, cluster-info and kubeadm-config"),
    };
    if old.endpoint != new.endpoint {
        let [was, is] = [&old, &new].map(|api| api.endpoint.as_deref().unwrap_or("the VIP"));
        let risk = "workers and existing kubeconfigs keep the old endpoint, so it has to stay until they have moved";
        effects.add(Part::Pki, format!("the API's endpoint is {is} instead of {was}"), &moves, Some(risk));
    }
    if old.names != new.names {
        let (was, is) = (old.names.join(", "), new.names.join(", "));
        effects.add(
            Part::Pki,
            format!("the API's certificate also covers [{is}] instead of [{was}]"),
            &adds_names,
            None,
        );
    }
    let (was, is) = (&before.vip.addresses, &after.vip.addresses);
    if new.serving.is_none() && is.iter().any(|vip| !was.contains(vip)) {
        let swap = "this swaps the virtual IP directly: nodes and kubectl lose the API until each has moved, and pods are \
                    evicted from workers after five minutes. To avoid that, list the new address first and keep the old one";
        let then = if new.endpoint.is_none() && was.first() != is.first() { &moves } else { &adds_names };
        let what = "the API servers' own certificates may lack the new virtual IP";
        effects.add(Part::Pki, what.into(), then, (!super::keeps_vips(before, after)).then_some(swap));
    }
    if before.api.is_none() || after.api.is_none() {
        return;
    }
    for (_, master) in both(before, after).into_iter().filter(|(was, is)| was.address != is.address) {
        let what = format!("kubelet and the API server on '{}' keep the old address at first", master.name);
        let risk = "its pods, such as CoreDNS, are unreachable for minutes; run 'kubectl drain' for that node first";
        effects.add(Part::Etcd, what, &format!("{CONFIGURE} moves them"), Some(risk));
    }
    if api::port(before) != api::port(after) {
        let what = format!("the API's port is {} instead of {}", new.port, old.port);
        effects.add(
            Part::Vrrp,
            what,
            AT_CREATION,
            Some("a probe of the new port fails until the API servers listen there"),
        );
    }
    if (&before.pod_ranges, &before.service_ranges) != (&after.pod_ranges, &after.service_ranges) {
        effects.add(Part::Manifest, "Kubernetes gets other pod or service ranges".into(), AT_CREATION, None);
    }
    match (old.kubelet_certificates, new.kubelet_certificates) {
        (false, true) => {
            let then = "a running cluster's kubelets request them only with 'serverTLSBootstrap'";
            effects.add(Part::Pki, "masters approve the serving certificates of listed kubelets".into(), then, None);
        }
        (true, false) => effects.add(
            Part::Pki,
            "masters no longer approve kubelets' serving certificates".into(),
            "approve each request with 'kubectl certificate approve'",
            Some("'kubectl logs' and 'exec' fail for a new node, and for any whose certificate expires"),
        ),
        _ => {}
    }
    if old.withdraw_pods != new.withdraw_pods {
        let (what, then) = match new.withdraw_pods {
            true => ("within seconds", "'quorate kubernetes configure' then shortens the leader leases"),
            false => ("only after about a minute", "the leader leases stay as they are"),
        };
        effects.add(Part::Manifest, format!("a dead master's pods leave their Services {what}"), then, None);
    }
    if old.hardened != new.hardened {
        effects.add(Part::Manifest, format!("'spec.api.hardened' is {}", new.hardened), AT_CREATION, None);
    }
}
