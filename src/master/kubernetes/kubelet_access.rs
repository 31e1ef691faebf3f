//! Lets the API servers reach the kubelets, for `kubectl logs` and `exec`.
//!
//! From 1.33.12, 1.34.8, 1.35.5 and 1.36.1 on, kubeadm issues the API server's client certificate without a group, and
//! relies on a binding that only `init` and `upgrade apply` create. A cluster of an earlier patch release lacks it.

use crate::api_client::{Api, is_conflict};
use quorate_base::paths::Paths;
use quorate_model::kubernetes::Result;
use serde_json::json;

const BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
const BINDING: &str = "kubeadm:apiserver-kubelet-client";

/// Creates kubeadm's binding, unless it exists.
pub(super) fn grant(paths: &Paths) -> Result {
    let api = Api::new(paths)?;
    if api.find(&format!("{BINDINGS}/{BINDING}"))?.is_null() {
        let named = |kind, name| json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": name });
        let (role, user) =
            (named("ClusterRole", "system:kubelet-api-admin"), named("User", "kube-apiserver-kubelet-client"));
        let binding = json!({ "metadata": { "name": BINDING }, "roleRef": role, "subjects": [user] });
        // Masters join at the same time, so another may have created it meanwhile.
        return api.create(BINDINGS, &binding).err().filter(|error| !is_conflict(error)).map_or(Ok(()), Err);
    }
    Ok(())
}
