//! Decides from an `EncryptionConfiguration` what an API server can read. One that lacks a key still passes its probes.

use super::{Error, Result, document, items};
use quorate_base::ident::Digest;
use serde_json::Value;
use std::collections::BTreeSet;

/// The API server's flag that names the file.
pub const FLAG: &str = "encryption-provider-config";
const MARK: &str = "k8s:enc:";

/// One key, or `identity` for plain text.
#[derive(Debug, PartialEq, Eq)]
struct Key {
    /// The provider and the key's name, as in `secretbox:one`.
    name: String,
    secret: Value,
}

/// Returns the keys for a resource. The first one writes.
fn keys(config: &Value, resource: &str) -> Vec<Key> {
    let group = format!("*.{}", resource.split_once('.').map_or("", |(_, group)| group));
    let applies = |entry: &&Value| items(&entry["resources"]).any(|it| it == resource || *it == group || it == "*.*");
    let Some(entry) = items(&config["resources"]).find(applies) else {
        return vec![Key { name: "identity".into(), secret: Value::Null }];
    };
    let mut all = Vec::new();
    for (provider, body) in items(&entry["providers"]).filter_map(Value::as_object).flatten() {
        let listed: Vec<_> = if body["keys"].is_array() { items(&body["keys"]).collect() } else { vec![body] };
        for key in listed {
            let name = key["name"].as_str().map_or_else(|| provider.clone(), |name| format!("{provider}:{name}"));
            all.push(Key { name, secret: key["secret"].clone() });
        }
    }
    all
}

/// Returns each resource of two files with its keys in both. An empty text means no encryption.
fn both(old: &str, new: &str) -> Result<Vec<(String, [Vec<Key>; 2])>> {
    let unreadable = |error| Error::Refused(format!("in the encryption configuration, {error}"));
    let (old, new) = (document(old).map_err(unreadable)?, document(new).map_err(unreadable)?);
    let entries = items(&old["resources"]).chain(items(&new["resources"]));
    let resources: BTreeSet<_> =
        entries.flat_map(|entry| items(&entry["resources"])).filter_map(Value::as_str).collect();
    Ok(resources.into_iter().map(|it| (it.to_owned(), [keys(&old, it), keys(&new, it)])).collect())
}

/// Checks that the file `new` reads all that `old` does.
///
/// # Errors
/// It does not, or a file is no YAML.
pub fn check_keys_stay(old: &str, new: &str) -> Result {
    for (resource, [before, after]) in both(old, new)? {
        if let Some(Key { name, .. }) = before.iter().find(|key| !after.contains(key)) {
            return Err(Error::Refused(format!(
                "stored {resource} may need the provider '{name}', which the new encryption configuration lacks or \
                 changes; keep it in the list, with the same secret as on the masters"
            )));
        }
    }
    Ok(())
}

/// Checks that API servers with the files `old` and `new` can read each other's data.
///
/// # Errors
/// They cannot, or a file is no YAML.
pub fn check_change(old: &str, new: &str) -> Result {
    check_keys_stay(old, new)?;
    for (resource, [before, after]) in both(old, new)? {
        if let Some(Key { name, .. }) = after.first().filter(|key| !before.contains(key)) {
            return Err(Error::Refused(format!(
                "the other API servers could not read {resource} written with '{name}'; list it last in one run, and \
                 first in the next"
            )));
        }
    }
    Ok(())
}

/// Returns a digest of the keys in this file, whatever its layout and their order.
///
/// # Errors
/// It is no YAML.
pub fn digest(config: &str) -> Result<Digest> {
    let mut all = BTreeSet::new();
    for (resource, [keys, _]) in both(config, "")? {
        all.extend(keys.iter().map(|key| format!("{resource} {} {}\n", key.name, key.secret)));
    }
    Ok(Digest::of(String::from_iter(all).as_bytes()))
}

/// Returns the name of the key that encrypts a value in etcd, from its start `k8s:enc:PROVIDER:VERSION:NAME:`.
pub fn key_of(value: &[u8]) -> Option<String> {
    let mut parts = value.strip_prefix(MARK.as_bytes())?.split(|byte| *byte == b':').map(String::from_utf8_lossy);
    let (provider, name) = (parts.next()?, parts.nth(1)?);
    Some(format!("{provider}:{name}"))
}

/// Returns whether this file has the key `name` for Secrets.
pub fn has_key(config: &str, name: &str) -> bool {
    // A value's mark ends at the first colon of a name.
    let matches = |key: &Key| key.name == name || key.name.starts_with(&format!("{name}:"));
    document(config).is_ok_and(|config| keys(&config, "secrets").iter().any(matches))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(resource: &str, providers: &str) -> String {
        let provider = |name| match name {
            'i' => "{ identity: {} }".to_owned(),
            'A' => "{ aescbc: { keys: [{ name: a, secret: other }] } }".to_owned(),
            name => format!("{{ aescbc: {{ keys: [{{ name: {name}, secret: {name} }}] }} }}"),
        };
        let providers: Vec<_> = providers.chars().map(provider).collect();
        match providers.is_empty() {
            true => String::new(),
            false => format!("resources: [{{ resources: ['{resource}'], providers: [{}] }}]", providers.join(", ")),
        }
    }

    #[test]
    fn a_key_is_read_everywhere_before_it_writes_and_none_is_dropped() {
        for (old, new, refusal) in [
            ("", "ia", None),
            ("ia", "ai", None),
            ("a", "ab", None),
            ("ab", "ba", None),
            ("", "ai", Some("list it last")),
            ("a", "ba", Some("'aescbc:b'")),
            ("", "a", Some("'identity'")),
            ("a", "", Some("'aescbc:a'")),
            ("a", "A", Some("lacks or changes")),
        ] {
            let error = check_change(&config("secrets", old), &config("secrets", new)).err().map(|it| it.to_string());
            assert_eq!(error.is_some(), refusal.is_some(), "{old} to {new}: {error:?}");
            assert!(error.unwrap_or_default().contains(refusal.unwrap_or_default()));
        }
        assert!(check_change(&config("secrets", "ai"), &config("*.*", "ai")).is_err());
        assert_eq!(check_change(&config("*.", "a"), &config("*.", "ab")), Ok(()));
    }

    #[test]
    fn masters_differ_in_their_keys_but_not_in_order_or_layout() {
        let keys = |text: String| [("keys".to_owned(), digest(&text).unwrap())].into();
        let peer = "m2".parse().unwrap();
        for (providers, differs) in [("ab", false), ("ba", false), ("a", true), ("Ab", true), ("", true)] {
            let theirs = [(&peer, keys(config("secrets", providers) + "\n# edited")), (&peer, [].into())];
            let found = crate::kubernetes::drift::differing_keys(&keys(config("secrets", "ab")), theirs.into_iter());
            assert_eq!(found, Vec::from_iter(differs.then_some("keys on m2")), "{providers}");
        }
    }

    #[test]
    fn a_stored_value_names_its_key() {
        let name = key_of(b"k8s:enc:secretbox:v1:key-0000002a:\xff:\x00").unwrap();
        assert!(has_key(&crate::kubernetes::hardening::encryption(&[7; 32], 42), &name));
        assert!(!has_key(&crate::kubernetes::hardening::encryption(&[7; 32], 43), &name));
        assert!(!has_key(&config("configmaps", "a"), "aescbc:a"));
        assert_eq!(key_of(b"k8s\0plain"), None);
    }
}
