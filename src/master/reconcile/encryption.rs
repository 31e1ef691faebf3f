//! Finds out from sysfs whether the master's keys and etcd's data lie on dm-crypt.

use crate::status::encryption::Encryption;
use nix::sys::stat::{major, minor};
use quorate_base::paths::Paths;
use quorate_base::sanitize;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Returns none if the file system has no single block device, as with btrfs or an overlay.
pub(crate) fn observe(paths: &Paths) -> Option<Encryption> {
    let is_safe = |directory: &Path| is_encrypted(&device_of(paths, directory)?);
    let encrypted = is_safe(&paths.state()).ok()?;
    let data = [paths.own_etcd_data(), paths.etcd_data()];
    let is_exposed = |directory: &PathBuf| directory.exists() && !is_safe(directory).unwrap_or(false);
    let outside = data.iter().filter(|it| encrypted && [*it, &it.join("member/wal")].into_iter().any(is_exposed));
    let is_managed = paths.encrypted_var().exists();
    Some(Encryption {
        encrypted,
        recovery_key: is_managed.then(|| paths.recovery_key_saved().exists()),
        tpm: is_managed.then(|| !paths.volume_without_tpm().exists()),
        outside: outside.map(|it| sanitize::path(it)).collect(),
    })
}

fn device_of(paths: &Paths, directory: &Path) -> io::Result<PathBuf> {
    let number = fs::metadata(directory)?.dev();
    Ok(paths.at(Path::new(&format!("/sys/dev/block/{}:{}", major(number), minor(number)))))
}

/// Returns whether a device is dm-crypt, or is made of such devices, as with LVM or RAID on LUKS.
fn is_encrypted(device: &Path) -> io::Result<bool> {
    let uuid = fs::read_to_string(device.join("dm/uuid")).unwrap_or_default();
    if uuid.starts_with("CRYPT-LUKS") || uuid.starts_with("CRYPT-PLAIN") {
        return Ok(true);
    }
    let parts = match fs::read_dir(device.join("slaves")) {
        Err(error) if error.kind() == ErrorKind::NotFound && device.exists() => return Ok(false),
        parts => parts?.map(|part| is_encrypted(&part?.path())).collect::<io::Result<Vec<_>>>()?,
    };
    Ok(!parts.is_empty() && !parts.contains(&false))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(file: &Path, text: &str) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    #[test]
    fn a_volume_counts_as_encrypted_only_if_all_of_its_parts_are() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        fs::create_dir_all(paths.state()).unwrap();
        std::os::unix::fs::symlink("/proc", paths.own_etcd_data()).unwrap();
        assert_eq!(observe(&paths), None);
        let device = device_of(&paths, &paths.state()).unwrap();
        write(&device.join("dm/uuid"), "LVM-1");
        assert_eq!(observe(&paths), Some(Encryption::default()));

        write(&device.join("slaves/dm-0/dm/uuid"), "CRYPT-LUKS2-1-var");
        let outside = vec![sanitize::path(&paths.own_etcd_data())];
        assert_eq!(observe(&paths), Some(Encryption { encrypted: true, outside, ..Encryption::default() }));
        write(&paths.encrypted_var(), "");
        assert_eq!(observe(&paths).unwrap().recovery_key, Some(false));

        write(&device.join("slaves/dm-1/dm/uuid"), "CRYPT-INTEGRITY-1");
        assert!(!observe(&paths).unwrap().encrypted);
    }
}
