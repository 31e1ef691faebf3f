//! The etcd of this image, and the one that the data here was last seen with.

use quorate_base::durable;
use quorate_base::durable::DurableError;
use quorate_base::paths::Paths;
use std::path::{Path, PathBuf};
use std::process::Command;

fn path(paths: &Paths) -> PathBuf {
    paths.markers().join("version")
}

/// Notes the version that the member says to run, where it is another one than is noted.
///
/// # Errors
/// Names the file; the old note is still in place.
pub fn note(paths: &Paths, version: &str) -> Result<(), DurableError> {
    if ran(paths).is_ok_and(|ran| ran.as_deref() == Some(version)) {
        return Ok(());
    }
    durable::directory(&paths.markers(), 0o700)?;
    durable::replace(&path(paths), format!("{version}\n").as_bytes(), 0o600, None)
}

/// Returns the version that was noted.
///
/// # Errors
/// The note exists and cannot be read.
pub fn ran(paths: &Paths) -> Result<Option<String>, DurableError> {
    match std::fs::read_to_string(path(paths)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        read => Ok(Some(read.map_err(durable::failed("read", &path(paths)))?.trim_end().to_owned())),
    }
}

/// Returns the etcd that the unit starts: that of a quorate-etcd package, or else the system's.
pub fn etcd(paths: &Paths) -> PathBuf {
    packaged(paths, "etcd").unwrap_or_else(|| paths.etcd())
}

/// Returns the etcdutl that goes with it.
pub fn etcdutl(paths: &Paths) -> PathBuf {
    packaged(paths, "etcdutl").unwrap_or_else(|| paths.etcdutl())
}

fn packaged(paths: &Paths, name: &str) -> Option<PathBuf> {
    Some(paths.packaged_etcd().join(name)).filter(|program| program.exists())
}

/// Returns the version of the etcd that the unit starts, as that program says; none when it says nothing.
#[expect(clippy::disallowed_methods, reason = "a driver: it asks etcd itself")]
pub fn own(paths: &Paths) -> Option<String> {
    let said = Command::new(etcd(paths)).arg("--version").env_clear().output().ok()?;
    let said = String::from_utf8(said.stdout).ok()?;
    said.lines().next()?.strip_prefix("etcd Version: ").map(|version| version.trim().to_owned())
}

/// Returns the host's memory, if a unit can get the right to lock it. A lock fails in a
/// container that lacks `CAP_IPC_LOCK` or has a user namespace.
pub fn lockable_bytes(paths: &Paths) -> Option<u64> {
    const CAP_IPC_LOCK: u64 = 1 << 14;
    let of_init = |name: &str| std::fs::read_to_string(paths.at(&Path::new("/proc/1").join(name))).ok();
    let (status, users) = (of_init("status")?, of_init("uid_map")?);
    let allowed = u64::from_str_radix(status.lines().find_map(|line| line.strip_prefix("CapBnd:"))?.trim(), 16).ok()?;
    let has_all_users = users.split_whitespace().nth(2)?.parse() == Ok(u32::MAX);
    (allowed & CAP_IPC_LOCK != 0 && has_all_users).then_some(nix::sys::sysinfo::sysinfo().ok()?.ram_total())
}
