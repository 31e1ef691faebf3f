//! The time of the last defragmentation of this host's member, on the clock of this boot. Under /run: a reboot forgets
//! it, and one time too many does no harm.

use crate::local::boot::boot_s;
use quorate_base::durable;
use quorate_base::paths::Paths;
use std::path::PathBuf;
use std::time::Duration;

fn place(paths: &Paths) -> PathBuf {
    paths.run().join("etcd-defragmented")
}

/// Notes that it is about to be. A note that cannot be written is not worth failing for.
pub(super) fn note(paths: &Paths) {
    let _ignored = durable::replace(&place(paths), boot_s().to_string().as_bytes(), 0o644, None);
}

/// Returns how long ago that was; none when it was not at all.
pub(crate) fn ago(paths: &Paths) -> Option<Duration> {
    let noted_s: u64 = std::fs::read_to_string(place(paths)).ok()?.parse().ok()?;
    Some(Duration::from_secs(boot_s().saturating_sub(noted_s)))
}
