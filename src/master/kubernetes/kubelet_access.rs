//! Lets the API servers reach the kubelets, for `kubectl logs` and `exec`.
//!
//! From 1.33.12, 1.34.8, 1.35.5 and 1.36.1 on, kubeadm issues the API server's client certificate without a group, and
//! relies on a binding that only `init` and `upgrade apply` create. A cluster of an earlier patch release lacks it.

use super::programs;
use quorate_base::paths::Paths;
use quorate_model::kubernetes::Result;

const BINDING: &str = "kubeadm:apiserver-kubelet-client";

/// Creates kubeadm's binding, unless it exists.
pub(super) fn grant(paths: &Paths) -> Result {
    if programs::get(paths, &["clusterrolebinding", BINDING, "--ignore-not-found"])?.is_null() {
        let (role, user) = ("--clusterrole=system:kubelet-api-admin", "--user=kube-apiserver-kubelet-client");
        programs::kubectl(paths, &["create", "clusterrolebinding", BINDING, role, user])?;
    }
    Ok(())
}
