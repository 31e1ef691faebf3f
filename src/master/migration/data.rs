//! Hands the data of a stopped member from the old etcd to quorate's, and back. It is renamed and never copied: a stale
//! copy that started again would have forgotten its votes.

use super::{Error, OldEtcd, Result, store};
use quorate_base::durable;
use quorate_base::durable::failed;
use quorate_base::paths::Paths;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, lchown, symlink};
use std::path::{Path, PathBuf};

/// Returns the directory in which quorate will run the member.
pub(super) fn target(paths: &Paths, old: &OldEtcd) -> Result<PathBuf> {
    let (own, shared) = (paths.own_etcd_data(), paths.etcd_data());
    let has_other_data = |place: &&PathBuf| !is_same(place, &old.data) && place.join("member").exists();
    if let Some(other) = [&own, &shared].into_iter().find(has_other_data).filter(|_| old.data.join("member").exists()) {
        let other = other.display();
        return Err(Error::Refused(format!(
            "'{other}' holds data of another etcd; run 'mv {other}/member {other}/member.old'"
        )));
    }
    match (mount(&old.data)? == mount(&own)? || is_same(&old.data, &own), is_same(&old.data, &shared)) {
        (true, _) => Ok(own),
        (false, true) => Ok(shared),
        (false, false) => Err(Error::Refused(format!(
            "etcd's data is on another file system than '{1}'; add '{0} {1} none bind' to /etc/fstab and run 'mount {1}'",
            old.data.display(),
            own.display()
        ))),
    }
}

/// Gives the data to quorate's etcd.
pub(super) fn take(paths: &Paths, old: &OldEtcd) -> Result {
    let to = target(paths, old)?;
    if !is_same(&old.data, &to) {
        rename(&old.data, &to)?;
        // If something starts the old etcd again, it fails at this dangling link and forms no empty cluster.
        let guard = old.data.join("member");
        if !guard.is_symlink() {
            symlink("moved-by-quorate-migrate", &guard).map_err(failed("create", &guard))?;
            durable::sync_directory(&old.data)?;
        }
    }
    let user = nix::unistd::User::from_name("etcd").ok().flatten();
    let user =
        user.ok_or_else(|| Error::Failed("there is no user 'etcd'; run 'systemd-sysusers quorate.conf'".into()))?;
    give(&to, (user.uid.as_raw(), user.gid.as_raw()))
}

/// Gives it back to the old one.
pub(super) fn give_back(paths: &Paths, old: &OldEtcd) -> Result {
    let member = old.data.join("member");
    if member.is_symlink() && !member.exists() {
        store::remove(&member)?;
    }
    rename(&target(paths, old)?, &old.data)?;
    give(&old.data, old.owner)
}

fn rename(from: &Path, to: &Path) -> Result {
    if !to.join("member").exists() {
        fs::rename(from.join("member"), to.join("member")).map_err(failed("move the member in", from))?;
    }
    Ok([to, from].into_iter().try_for_each(durable::sync_directory)?)
}

fn give(path: &Path, (uid, gid): (u32, u32)) -> Result {
    if path.is_dir() && !path.is_symlink() {
        for entry in fs::read_dir(path).map_err(failed("list", path))? {
            give(&entry.map_err(failed("list", path))?.path(), (uid, gid))?;
        }
    }
    Ok(lchown(path, Some(uid), Some(gid)).map_err(failed("change the owner of", path))?)
}

fn is_same(one: &Path, other: &Path) -> bool {
    let id = |path: &Path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    id(one).is_some() && id(one) == id(other)
}

/// rename(2) fails between two mounts even of one device.
fn mount(path: &Path) -> Result<Option<String>> {
    let info = File::open(path).and_then(|file| fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_raw_fd())));
    Ok(info.map_err(failed("examine", path))?.lines().find(|line| line.starts_with("mnt_id")).map(str::to_owned))
}
