//! The daemon's program, for tests of the root package: cargo builds the programs of a package before its tests, and
//! `quorate-vrrpd` belongs to another one. A stale daemon beside a fresh `quorate` would be tested otherwise.

use std::path::{Path, PathBuf};

/// Builds `quorate-vrrpd` beside `quorate`, in the same profile, and returns its path.
///
/// # Panics
/// When cargo does not build it.
pub fn beside(quorate: &Path) -> PathBuf {
    let directory = quorate.parent().unwrap_or(Path::new("."));
    // `tests/run` has built everything already, and with other features of some libraries cargo would do it again.
    if std::env::var_os("QUORATE_BUILT").is_some() {
        return directory.join("quorate-vrrpd");
    }
    let mut build = crate::cargo::command();
    build.args(["build", "--quiet", "--package", "quorate-vrrp", "--bins", "--manifest-path"]);
    build.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.toml"));
    if directory.ends_with("release") {
        build.arg("--release");
    }
    let status = build.status();
    assert!(status.as_ref().is_ok_and(std::process::ExitStatus::success), "cargo did not build the daemon: {status:?}");
    directory.join("quorate-vrrpd")
}
