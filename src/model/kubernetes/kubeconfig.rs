//! Adds a cluster to the user's kubeconfig, and reads a kubeconfig's client certificate.

use super::settings::merge;
use super::{Error, Result, document, items, yaml};
use base64ct::{Base64, Encoding};
use serde_json::{Value, json};

/// The extension of a cluster's entry that records the server which quorate wrote. Any other server is the user's.
const WRITTEN: &str = "quorate";

/// The reason why an entry keeps its server.
#[derive(Debug, PartialEq, Eq)]
pub enum Kept {
    /// The user may have chosen this one.
    Own(String),
    /// This one stays because the new one fails.
    Working(String),
}

fn named<'a>(config: &'a Value, list: &str, name: &str) -> Option<&'a Value> {
    items(&config[list]).find(|entry| entry["name"] == name)
}

/// Returns whether `existing` has the cluster of `issued` under this name. A cluster is known by its CA.
///
/// # Errors
/// It is no kubeconfig, or another cluster has one of the names. Names count across all files of `KUBECONFIG`, so an
/// entry that another file `has_cluster` for is ours.
pub fn has(existing: &str, issued: &str, name: &str, has_cluster: bool) -> Result<bool> {
    let (config, issued, user) = (document(existing)?, document(issued)?, format!("{name}-admin"));
    let is_list = |key: &&str| config[*key].is_array() || config[*key].is_null();
    let is_config = config["kind"] == "Config" || config["clusters"].is_array() || config.is_null();
    if !is_config || !["clusters", "users", "contexts"].iter().all(is_list) {
        return Err(Error::Refused("it is not a kubeconfig; name another file with '--output FILE'".into()));
    }
    let ca = |cluster: &Value| cluster["cluster"]["certificate-authority-data"].clone();
    let cluster = named(&config, "clusters", name);
    let is_taken = match cluster {
        Some(cluster) => ca(cluster) != ca(&issued["clusters"][0]),
        None => named(&config, "users", &user).is_some() && !has_cluster,
    };
    let mut uses = items(&config["contexts"]).filter(|it| it["name"] == name || it["context"]["user"] == user);
    if is_taken || uses.any(|it| it["context"]["cluster"] != name) {
        return Err(Error::Refused(format!("another cluster has the name '{name}'; choose one with '--name NAME'")));
    }
    Ok(cluster.is_some())
}

/// Returns `existing` with the cluster and user of `issued` as the current context `name`. An entry's server changes
/// only if quorate wrote it and the new one `works`.
///
/// # Errors
/// A text is no YAML.
pub fn merged(
    existing: &str,
    issued: &str,
    name: &str,
    works: impl FnOnce() -> bool,
) -> Result<(String, Option<Kept>)> {
    let (mut config, issued, user) = (document(existing)?, document(issued)?, format!("{name}-admin"));
    let mut cluster = issued["clusters"][0]["cluster"].clone();
    let old = named(&config, "clusters", name).map(|entry| entry["cluster"].clone()).unwrap_or_default();
    let written = named(&old, "extensions", WRITTEN).map(|it| &it["extension"]["written"]);
    let kept = old["server"].as_str().filter(|server| cluster["server"] != *server).and_then(|server| {
        match written.is_some_and(|it| it == server) {
            true => (!works()).then(|| Kept::Working(server.into())),
            false => Some(Kept::Own(server.into())),
        }
    });
    let mut extensions: Vec<_> = items(&old["extensions"]).cloned().collect();
    if kept.is_some() {
        cluster["server"] = old["server"].clone();
    } else {
        extensions.retain(|it| it["name"] != WRITTEN);
        extensions.push(json!({ "name": WRITTEN, "extension": { "written": cluster["server"] } }));
    }
    merge(&mut config, &json!({ "apiVersion": "v1", "kind": "Config", "current-context": name }));
    entry(&mut config, "clusters", json!({ "name": name, "cluster": cluster }))["cluster"]["extensions"] =
        json!(extensions);
    let credentials = entry(&mut config, "users", json!({ "name": user, "user": issued["users"][0]["user"] }));
    // kubectl refuses a file beside the data.
    if let Some(fields) = credentials["user"].as_object_mut() {
        fields.retain(|key, _| key != "client-certificate" && key != "client-key");
    }
    entry(&mut config, "contexts", json!({ "name": name, "context": { "cluster": name, "user": user } }));
    Ok((yaml(&config)?, kept))
}

/// Returns `existing` with the entries of the cluster `name` under a `new` one. None unless it has that cluster with
/// this `ca`, which is in PEM.
pub fn renamed(existing: &str, name: &str, ca: &str, new: &str) -> Option<String> {
    let mut config = document(existing).ok()?;
    let own = named(&config, "clusters", name)?["cluster"]["certificate-authority-data"].as_str()?;
    (Base64::decode_vec(own).ok()?.trim_ascii() == ca.trim().as_bytes()).then_some(())?;
    let rename = |value: Option<&mut Value>, suffix: &str| {
        if let Some(value) = value.filter(|it| **it == format!("{name}{suffix}")) {
            *value = format!("{new}{suffix}").into();
        }
    };
    rename(config.get_mut("current-context"), "");
    for (list, field, suffix) in [
        ("clusters", "/name", ""),
        ("users", "/name", "-admin"),
        ("contexts", "/name", ""),
        ("contexts", "/context/cluster", ""),
        ("contexts", "/context/user", "-admin"),
    ] {
        let entries = config.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        entries.for_each(|entry| rename(entry.pointer_mut(field), suffix));
    }
    yaml(&config).ok()
}

/// Lays `new` on the entry of its name, or adds it. Returns that entry.
fn entry<'a>(config: &'a mut Value, list: &str, new: Value) -> &'a mut Value {
    let found = items(&config[list]).position(|old| old["name"] == new["name"]);
    let at = found.unwrap_or(items(&config[list]).count());
    if found.is_none() {
        merge(&mut config[list], &json!([new]));
    }
    merge(&mut config[list][at], &new);
    &mut config[list][at]
}

/// Returns a kubeconfig's current context, if it sets one.
pub fn current_context(text: &str) -> Option<String> {
    document(text).ok()?["current-context"].as_str().filter(|name| !name.is_empty()).map(str::to_owned)
}

/// Returns the `cluster` or `user` of a kubeconfig's current context, or without one, the first.
fn current(text: &str, kind: &str) -> Option<Value> {
    let (config, list) = (document(text).ok()?, format!("{kind}s"));
    let context = config["current-context"].as_str().and_then(|name| named(&config, "contexts", name));
    let chosen = context.and_then(|it| named(&config, &list, it["context"][kind].as_str()?));
    Some(chosen.unwrap_or(&config[&list][0])[kind].clone())
}

/// Returns the server of a kubeconfig.
pub fn server(text: &str) -> Option<String> {
    current(text, "cluster")?["server"].as_str().map(quorate_base::sanitize::line)
}

/// Returns the PEM client certificate that a kubeconfig contains.
pub fn certificate(text: &str) -> Option<String> {
    pem(text, "user", "client-certificate", |_| None)
}

/// Returns its CA's certificate.
pub fn authority(text: &str) -> Option<String> {
    pem(text, "cluster", "certificate-authority", |_| None)
}

/// Returns a PEM `field` of the current `cluster` or `user`: its data, or what `read` gives for its file.
pub fn pem(text: &str, kind: &str, field: &str, read: impl FnOnce(&str) -> Option<String>) -> Option<String> {
    let entry = current(text, kind)?;
    match entry[format!("{field}-data")].as_str() {
        Some(data) => String::from_utf8(Base64::decode_vec(data).ok()?).ok(),
        None => read(entry[field].as_str()?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_those_of_the_current_context_and_may_be_files() {
        let entry = |kind: &str, name: &str, fields| json!({ "name": name, kind: fields });
        let config = json!({
            "current-context": "own",
            "contexts": [entry("context", "own", json!({ "cluster": "prod", "user": "admin" }))],
            "clusters": [entry("cluster", "other", json!({ "server": "a" })), entry("cluster", "prod", json!({ "server": "b" }))],
            "users": [entry("user", "alice", json!({})), entry("user", "admin", json!({ "client-key": "admin.key" }))],
        })
        .to_string();
        assert_eq!(server(&config).unwrap(), "b");
        assert_eq!(pem(&config, "user", "client-key", |file| Some(format!("in {file}"))).unwrap(), "in admin.key");
    }

    #[test]
    fn a_renamed_cluster_leaves_its_name_to_the_next() {
        let issued = |ca: &str| {
            let cluster = json!({ "server": "https://10.20.0.100:6443", "certificate-authority-data": Base64::encode_string(ca.as_bytes()) });
            json!({ "clusters": [{ "cluster": cluster }], "users": [{ "user": {} }] }).to_string()
        };
        let (existing, _) = merged("", &issued("first\n"), "trial", || true).unwrap();
        assert!(has(&existing, &issued("second"), "trial", false).is_err());
        assert_eq!(renamed(&existing, "trial", "another", "old"), None);
        let existing = renamed(&existing, "trial", "first", "old").unwrap();
        assert_eq!(has(&existing, &issued("second"), "trial", false), Ok(false));
        assert_eq!(has(&existing, &issued("first\n"), "old", false), Ok(true));
    }
}
