//! The voters of etcd as this master last read them with quorum. `quorate recover` counts them if no member runs.

use quorate_base::durable::{self, DurableError};
use quorate_base::paths::Paths;
use std::net::IpAddr;

/// Notes the addresses of the voters of the etcd `cluster`, if they have changed.
///
/// # Errors
/// Names the file.
pub fn note(paths: &Paths, cluster: u64, voters: &[IpAddr]) -> Result<(), DurableError> {
    let path = paths.markers().join("voters.json");
    let text = serde_json::json!({ "cluster": cluster, "voters": voters }).to_string();
    if std::fs::read(&path).is_ok_and(|noted| noted == text.as_bytes()) {
        return Ok(());
    }
    durable::replace(&path, text.as_bytes(), 0o600, None)
}
