//! Converts kubeadm's v1beta3 documents to v1beta4. `kubeadm config migrate` would drop the kubelet and proxy documents,
//! and add the values of the host that runs it.

use super::settings::{API_VERSION, CLUSTER, INIT, Settings, merge};
use serde_json::{Value, json};

const OLDER: &str = "kubeadm.k8s.io/v1beta3";
/// The versions that quorate reads.
pub(super) const VERSIONS: [&str; 2] = [API_VERSION, OLDER];
/// The fields that are mappings in v1beta3, and lists in v1beta4.
pub(super) const FLAG_LISTS: [&str; 4] =
    ["apiServer/extraArgs", "controllerManager/extraArgs", "scheduler/extraArgs", "nodeRegistration/kubeletExtraArgs"];

/// Converts each older document.
pub fn convert(settings: &mut Settings) {
    let mut timeout = None;
    for (kind, document) in settings.0.iter_mut().filter(|(_, document)| document["apiVersion"] == OLDER) {
        document["apiVersion"] = API_VERSION.into();
        for path in FLAG_LISTS {
            if let Some(flags) = document.pointer_mut(&format!("/{path}"))
                && let Value::Object(mapping) = flags
            {
                let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                *flags = mapping.iter().map(|(name, value)| json!({ "name": name, "value": text(value) })).collect();
            }
        }
        if let Some(Value::Object(server)) = document.get_mut("apiServer").filter(|_| kind == CLUSTER) {
            timeout = server.remove("timeoutForControlPlane");
        }
    }
    if let Some(timeout) = timeout {
        let mut init = json!({ "timeouts": { "controlPlaneComponentHealthCheck": timeout } });
        merge(&mut init, &settings.of(INIT));
        settings.0.insert(INIT.into(), init);
    }
}
