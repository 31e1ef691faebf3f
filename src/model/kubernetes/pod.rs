//! Reads and compares static pods.

use super::items;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// The API server's static pod.
pub const API_SERVER: &str = "kube-apiserver";
/// Each static pod, with its section in kubeadm's `ClusterConfiguration`.
pub const SECTIONS: [(&str, &str); 3] =
    [(API_SERVER, "apiServer"), ("kube-controller-manager", "controllerManager"), ("kube-scheduler", "scheduler")];
/// kubelet replaces a static pod whose file changes. Unlike moving the file away and back, that is one atomic step.
pub const RESTARTED: &str = "quorate/restarted-at";

/// A document's values by their paths. A flag's path is `--NAME`, and a repeated flag's values are joined.
pub type Fields = BTreeMap<String, String>;

/// Returns the names and values of the pod's flags.
pub fn flags(pod: &Value) -> impl Iterator<Item = (&str, &str)> {
    let container = &pod["spec"]["containers"][0];
    let words = items(&container["command"]).chain(items(&container["args"]));
    words
        .filter_map(|word| word.as_str()?.strip_prefix("--"))
        .map(|flag| flag.split_once('=').unwrap_or((flag, "true")))
}

/// Returns the last value of a flag.
pub fn flag<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    flags(pod).filter(|(found, _)| *found == name).last().map(|(_, value)| value)
}

/// Returns the address that an API server advertises.
pub fn address(pod: &Value) -> Option<IpAddr> {
    flag(pod, "advertise-address")?.parse().ok()
}

/// Replaces the address `old` where kubeadm writes it: in flags, probes and an annotation.
pub fn readdress(value: &mut Value, old: IpAddr, new: IpAddr) {
    match value {
        Value::Object(fields) => fields.values_mut().for_each(|value| readdress(value, old, new)),
        Value::Array(items) => items.iter_mut().for_each(|value| readdress(value, old, new)),
        Value::String(text) => {
            let (head, tail) = text.split_at(text.find('=').map_or(0, |at| at + 1));
            match tail.parse::<SocketAddr>() {
                Ok(socket) if socket.ip() == old => *text = format!("{head}{}", SocketAddr::new(new, socket.port())),
                _ if tail.parse() == Ok(old) => *text = format!("{head}{new}"),
                _ => {}
            }
        }
        _ => {}
    }
}

/// Returns the fields of a pod or of kubeadm's configuration, without quorate's restart stamp.
pub fn fields(document: &Value) -> Fields {
    let mut all = Fields::new();
    flatten("", document, &mut all);
    all
}

fn flatten(path: &str, value: &Value, all: &mut Fields) {
    let below = |key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
    let mut add = |key: String, text: &str| {
        all.entry(key).and_modify(|earlier| *earlier += &format!(", {text}")).or_insert_with(|| text.to_owned());
    };
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            fields.iter().filter(|(key, _)| *key != RESTARTED).for_each(|(key, it)| flatten(&below(key), it, all));
        }
        Value::Array(list) => {
            for item in list {
                match item["name"].as_str() {
                    Some(name) => flatten(&format!("{path}[{name}]"), item, all),
                    None => flatten(path, item, all),
                }
            }
        }
        // The path has it already.
        Value::String(_) if path.ends_with("].name") => {}
        Value::String(text) if text.starts_with("--") => {
            let (name, value) = text.split_once('=').unwrap_or((text, "true"));
            add(name.into(), value);
        }
        Value::String(text) => add(path.into(), text),
        other => add(path.into(), &other.to_string()),
    }
}

/// Returns the paths whose values differ.
pub fn differing<'a>(old: &'a Fields, new: &'a Fields) -> impl Iterator<Item = &'a str> {
    let paths: BTreeSet<_> = old.keys().chain(new.keys()).collect();
    paths.into_iter().filter(|path| old.get(*path) != new.get(*path)).map(String::as_str)
}

/// Describes the change of one field.
pub fn describe(path: &str, old: &Fields, new: &Fields) -> String {
    match (old.get(path), new.get(path)) {
        (Some(old), Some(new)) if new.starts_with(&format!("{old}, ")) => {
            format!("add {} to {path}", &new[old.len() + 2..])
        }
        (Some(old), Some(new)) => format!("change {path} from {old} to {new}"),
        (Some(old), None) => format!("remove {path}={old}"),
        (None, new) => format!("add {path}={}", new.map_or("", String::as_str)),
    }
}
