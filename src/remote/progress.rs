//! Judges from a master's status document how far it has come with a manifest.

use crate::manifest::Manifest;
use jiff::Timestamp;
use serde_json::Value;

/// The progress of one master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The manifest is in force, and nothing is left to do.
    Converged,
    /// The master works or waits.
    Pending,
    /// The master reverted the network change.
    Reverted,
    /// A step failed or was refused; a later run may succeed.
    Stuck,
}

/// Returns the progress and a line about it. A document from before `delivered` has not seen the node bundle.
pub fn progress(status: &Value, manifest: &Manifest, delivered: Timestamp) -> (Progress, String) {
    let text = |pointer: &str| status.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let digest = manifest.digest.to_string();
    let finding = || match status.pointer("/findings/0").filter(|finding| finding["verdict"] != "fine") {
        Some(_) => format!("{} ({})", text("/findings/0/what"), text("/findings/0/why")),
        None => text("/phase").to_owned(),
    };
    if text("/manifest/digest") != digest || !text("/at").parse().is_ok_and(|at: Timestamp| at >= delivered) {
        return (Progress::Pending, "delivered".into());
    }
    let has_settings = manifest.host.is_some() || status.get("hostSettings").is_some();
    if has_settings && text("/hostSettings/digest") != digest {
        return (Progress::Pending, "applying spec.host".into());
    }
    let mut blocked = status["blocked"].as_array().into_iter().flatten();
    let awaits_migrate = manifest.migration.is_some()
        && blocked.all(|it| it["hold"] == "waiting" && (it["part"] == "vrrp" || it["part"] == "etcd"));
    let why = text("/hostSettings/why");
    match (text("/hostSettings/state"), text("/phase")) {
        ("pending", _) => (Progress::Pending, format!("network change: {why}")),
        ("reverted", _) => (Progress::Reverted, format!("network change reverted: {why}")),
        ("failed", _) => (Progress::Stuck, format!("spec.host is not applied: {why}")),
        (_, "converged") => (Progress::Converged, "converged".into()),
        (_, "waiting") if awaits_migrate => (Progress::Converged, "ready for 'quorate migrate'".into()),
        (_, "refused" | "failed") => (Progress::Stuck, format!("{}; {}", finding(), text("/findings/0/remedy"))),
        _ => (Progress::Pending, finding()),
    }
}

/// Returns whether a master runs `manifest`, and sees exactly its masters as voters. A leaving master votes for a while.
pub fn has_only_listed_members(status: &Value, manifest: &Manifest) -> bool {
    let masters = status["masters"].as_array().into_iter().flatten();
    let voters = masters.filter(|master| master["member"] == "voter" || master["member"] == "leader").count();
    status["manifest"]["digest"] == manifest.digest.to_string()
        && voters == manifest.masters.len()
        && status["etcd"]["voters"] == voters
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::parse::parse;
    use serde_json::json;

    #[test]
    fn only_a_fresh_document_with_this_digest_and_applied_settings_is_converged() {
        let manifest = parse("", include_bytes!("../../spec/examples/servers.yaml")).unwrap().manifest;
        let (digest, at) = (manifest.digest, "2026-12-01T00:00:00Z");
        for (pointer, value, expected) in [
            ("/phase", "converged", Progress::Converged),
            ("/phase", "waiting", Progress::Pending),
            ("/phase", "refused", Progress::Stuck),
            ("/at", "2026-11-30T00:00:00Z", Progress::Pending),
            ("/manifest/digest", "other", Progress::Pending),
            ("/hostSettings/digest", "other", Progress::Pending),
            ("/hostSettings/state", "pending", Progress::Pending),
            ("/hostSettings/state", "reverted", Progress::Reverted),
            ("/hostSettings/state", "failed", Progress::Stuck),
        ] {
            let settings = json!({ "digest": digest, "state": "applied" });
            let mut status =
                json!({ "at": at, "phase": "converged", "manifest": { "digest": digest }, "hostSettings": settings });
            *status.pointer_mut(pointer).unwrap() = value.into();
            assert_eq!(progress(&status, &manifest, at.parse().unwrap()).0, expected, "{pointer}: {value}");
        }
    }
}
