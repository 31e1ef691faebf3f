//! The settings and files that `spec.api.hardened` gives a new cluster.

use super::encryption;
use base64ct::{Base64, Encoding};
use serde_json::{Value, json};

/// The encryption configuration. kubeadm mounts this folder into the API server.
pub const ENCRYPTION: &str = "/etc/kubernetes/pki/encryption.yaml";
/// The audit policy.
pub const POLICY: &str = "/etc/kubernetes/pki/audit-policy.yaml";
/// The flag that names the audit policy.
pub const POLICY_FLAG: &str = "audit-policy-file";
const LOGS: &str = "/var/log/kubernetes/audit";

/// The content of [`POLICY`]. It logs no bodies, so no Secret reaches the log.
pub const POLICY_TEXT: &str = r#"apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
  - level: None
    nonResourceURLs: ["/healthz*", "/livez*", "/readyz*", /version]
  - level: None
    resources:
      - { group: coordination.k8s.io, resources: [leases] }
      - { group: "", resources: [events] }
      - { group: events.k8s.io, resources: [events] }
  - level: Metadata
"#;

/// Returns the defaults for kubeadm's `ClusterConfiguration`.
pub fn defaults() -> Value {
    let flag = |name: &str, value: &str| json!({ "name": name, "value": value });
    let unprofiled = json!({ "extraArgs": [flag("profiling", "false")] });
    json!({
        "apiServer": {
            "extraArgs": [
                flag("profiling", "false"),
                flag(encryption::FLAG, ENCRYPTION),
                flag(POLICY_FLAG, POLICY),
                flag("audit-log-path", &format!("{LOGS}/audit.log")),
                flag("audit-log-maxage", "30"),
                flag("audit-log-maxbackup", "10"),
                flag("audit-log-maxsize", "100"),
            ],
            "extraVolumes": [{ "name": "audit-log", "hostPath": LOGS, "mountPath": LOGS, "pathType": "DirectoryOrCreate" }],
        },
        "controllerManager": unprofiled,
        "scheduler": unprofiled,
    })
}

/// Returns the content of [`ENCRYPTION`] with this key. The key's name has random `label`, by which a backup's test tells
/// it from any other key.
pub fn encryption(key: &[u8; 32], label: u32) -> String {
    let secret = Base64::encode_string(key);
    format!(
        "apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers:
      - secretbox: {{ keys: [{{ name: key-{label:08x}, secret: \"{secret}\" }}] }}
"
    )
}
