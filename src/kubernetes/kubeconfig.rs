//! Adds a cluster to the user's kubeconfig, and reads a kubeconfig's client certificate.

use super::settings::merge;
use super::{Error, Result, document, items, yaml};
use base64ct::{Base64, Encoding};
use serde_json::{Value, json};

/// Returns `existing` with the cluster and user of `issued` as the current context `name`.
///
/// # Errors
/// `existing` is no kubeconfig, or another cluster has one of the names. A cluster is known by its CA.
pub fn merged(existing: &str, issued: &str, name: &str) -> Result<String> {
    let (mut config, issued, user) = (document(existing)?, document(issued)?, format!("{name}-admin"));
    let is_list = |key: &&str| config[*key].is_array() || config[*key].is_null();
    let is_config = config["kind"] == "Config" || config["clusters"].is_array() || config.is_null();
    if !is_config || !["clusters", "users", "contexts"].iter().all(is_list) {
        return Err(Error::Refused("it is not a kubeconfig; name another file with '--output FILE'".into()));
    }
    let ca = |cluster: &Value| cluster["cluster"]["certificate-authority-data"].clone();
    let named = |list: &str, name: &str| items(&config[list]).find(|entry| entry["name"] == name);
    let is_taken = match named("clusters", name) {
        Some(cluster) => ca(cluster) != ca(&issued["clusters"][0]),
        None => named("users", &user).is_some(),
    };
    let mut uses = items(&config["contexts"]).filter(|it| it["name"] == name || it["context"]["user"] == user);
    if is_taken || uses.any(|it| it["context"]["cluster"] != name) {
        return Err(Error::Refused(format!("another cluster has the name '{name}'; choose one with '--name NAME'")));
    }
    drop(uses);
    merge(&mut config, &json!({ "apiVersion": "v1", "kind": "Config", "current-context": name }));
    for (list, entry) in [
        ("clusters", json!({ "name": name, "cluster": issued["clusters"][0]["cluster"] })),
        ("users", json!({ "name": user, "user": issued["users"][0]["user"] })),
        ("contexts", json!({ "name": name, "context": { "cluster": name, "user": user } })),
    ] {
        match config[list].as_array_mut().and_then(|all| all.iter_mut().find(|old| old["name"] == entry["name"])) {
            Some(old) => merge(old, &entry),
            None => merge(&mut config[list], &json!([entry])),
        }
    }
    yaml(&config)
}

/// Returns the PEM certificate that a kubeconfig of kubeadm's contains.
pub fn certificate(text: &str) -> Option<String> {
    let config = document(text).ok()?;
    String::from_utf8(Base64::decode_vec(config["users"][0]["user"]["client-certificate-data"].as_str()?).ok()?).ok()
}
