//! `spec.migration` as written.

use crate::manifest::authority::CaCertificate;
use crate::manifest::migration::Service;
use crate::yaml::object::object;

object! {
    /// The software that runs the cluster so far. Each is a systemd service or the path of a static pod.
    Migration, "'migration'" {
        /// The service or static pod of etcd.
        "etcd" etcd: Service = required("it has to stop before quorate's etcd starts") like "etcd.service",
        /// The service or static pod that holds the VIP, such as keepalived or kube-vip.
        "vip" vip: Service = default("nothing holds the VIP yet"),
        /// True if the old VIP service can share quorate's virtual routers, as keepalived without AH can.
        "sharedVip" shared_vip: bool = default("false: the VIP changes hands in one switch"),
        /// The static pod of the API server.
        "apiServer" api_server: Service = default("no API server runs on the masters")
            like "/etc/kubernetes/manifests/kube-apiserver.yaml",
        /// Switches kubeadm's stored configuration to external etcd.
        "kubeadm" kubeadm: bool = default("false"),
        /// The old etcd's CAs, trusted until 'migration' is removed.
        "trust" trust: Vec<crate::yaml::read::Written<CaCertificate>> = required("old and new members must trust each other"),
    }
}
