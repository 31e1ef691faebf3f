//! The orders in `spec.etcd` that this master has refuted: it read the given-up cluster with quorum while they were in
//! force. Each is an empty file, so that no later partition or boot carries the order out.

use quorate_base::durable;
use quorate_base::durable::DurableError;
use quorate_base::paths::Paths;
use quorate_model::manifest::EtcdPhase;
use quorate_model::manifest::succession::MARKER;
use std::path::PathBuf;

/// Returns the name of an order. It is the same in each generation that repeats the order.
pub fn name(order: &EtcdPhase) -> String {
    match order {
        EtcdPhase::Genesis => "genesis".into(),
        EtcdPhase::Formed { cluster_id } => format!("formed-{cluster_id:016x}"),
        EtcdPhase::Recovery(it) => format!("recovery-{:016x}-{}-{}", it.lost, it.from, it.expires_at.as_second()),
    }
}

fn path(paths: &Paths, order: &EtcdPhase) -> PathBuf {
    paths.markers().join(format!("refuted-{}", name(order)))
}

/// Returns whether `order` is refuted, or may be.
pub fn has(paths: &Paths, order: &EtcdPhase) -> bool {
    path(paths, order).try_exists().unwrap_or(true)
}

/// Records that `order` is refuted.
///
/// # Errors
/// Names the file.
pub fn add(paths: &Paths, order: &EtcdPhase) -> Result<(), DurableError> {
    durable::directory(&paths.markers(), 0o700)?;
    durable::replace(&path(paths, order), b"", 0o600, None)
}

/// Returns the etcd cluster that this master keeps running, because it has refuted the cluster id of `in_force`.
pub fn kept_cluster(paths: &Paths, in_force: &EtcdPhase) -> Option<u64> {
    (matches!(in_force, EtcdPhase::Formed { .. }) && has(paths, in_force)).then_some(())?;
    let marker: serde_json::Value =
        quorate_base::record::read(&std::fs::read(paths.markers().join(MARKER)).ok()?).ok()?;
    marker["etcd"].as_u64()
}
