//! The exceptions from a proxy that kubeadm copies into the static pods. A change of them restarts those pods.

use super::items;
use ipnet::IpNet;
use serde_json::Value;
use std::net::IpAddr;

/// The ranges in which the API server reaches any kubelet directly, so that a new worker needs no new exception. Go
/// applies a range only to a destination that is given as an address.
pub const PRIVATE_RANGES: &str = "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7";
const EXCEPTIONS: [&str; 2] = ["NO_PROXY", "no_proxy"];

/// Returns whether the exceptions in `list` include `entry`.
pub fn covers(list: &str, entry: &str) -> bool {
    let contains = |own: &str| {
        own.parse::<IpNet>().ok().zip(entry.parse::<IpAddr>().ok()).is_some_and(|(net, it)| net.contains(&it))
    };
    list.split(',').map(str::trim).any(|own| own == entry.trim() || own == "*" || contains(own))
}

fn variable<'a>(pod: &'a Value, names: &[&str]) -> Option<&'a str> {
    let value =
        |name: &&str| items(&pod["spec"]["containers"][0]["env"]).find(|it| it["name"] == *name)?["value"].as_str();
    names.iter().filter_map(value).find(|value| !value.is_empty())
}

/// Returns whether the API `server` would send its connections to `address` through a proxy.
pub fn is_proxied(server: &Value, address: IpAddr) -> bool {
    variable(server, &["HTTPS_PROXY", "https_proxy"]).is_some()
        && !covers(variable(server, &EXCEPTIONS).unwrap_or_default(), &address.to_string())
}

/// Makes the exceptions of the `new` pod those of the `running` one, followed by those that they lack.
pub fn keep_exceptions(running: &Value, new: &mut Value) {
    let variables = new.pointer_mut("/spec/containers/0/env").and_then(Value::as_array_mut);
    for entry in variables.into_iter().flatten() {
        let name = entry["name"].as_str().filter(|name| EXCEPTIONS.contains(name));
        if let Some(old) = name.and_then(|name| variable(running, &[name])) {
            let wanted = entry["value"].as_str().unwrap_or_default().split(',').filter(|it| !covers(old, it));
            entry["value"] = [old].into_iter().chain(wanted).collect::<Vec<_>>().join(",").into();
        }
    }
}

/// Returns whether the field at `path` is a list of exceptions, and its `new` value loses none of the `old` ones.
pub fn only_adds(path: &str, old: &str, new: Option<&String>) -> bool {
    EXCEPTIONS.iter().any(|name| path.ends_with(&format!("env[{name}].value")))
        && new.is_some_and(|new| old.split(',').all(|entry| covers(new, entry)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::change::{Difference, compare};
    use crate::kubernetes::pod::fields;
    use serde_json::json;

    fn pod(exceptions: &str) -> Value {
        let variables =
            json!([{ "name": "HTTPS_PROXY", "value": "http://proxy" }, { "name": "NO_PROXY", "value": exceptions }]);
        json!({ "spec": { "containers": [{ "name": "kube-apiserver", "env": variables }] } })
    }

    #[test]
    fn a_new_address_changes_a_pod_only_outside_its_ranges_and_is_never_an_edit_by_hand() {
        let running = pod(&format!("lan,m3,{PRIVATE_RANGES}"));
        for (added, restarts) in [("10.20.0.200", false), ("fd00::5", false), ("203.0.113.9", true)] {
            assert_eq!(is_proxied(&running, added.parse().unwrap()), restarts);
            let (mut new, mut found) = (pod(&format!("lan,{added},{PRIVATE_RANGES}")), Difference::default());
            keep_exceptions(&running, &mut new);
            compare("kube-apiserver", &fields(&running), &fields(&new), &[], &mut found).unwrap();
            assert_eq!((found.lines.len(), found.lost.len()), (usize::from(restarts), 0), "{added}");
        }
    }
}
