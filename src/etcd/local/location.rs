//! Chooses between the two data directories, and moves the data from one to the other.
//!
//! `kubeadm reset` empties /var/lib/etcd even when etcd is external. New masters therefore use /var/lib/quorate-etcd.

use super::storage;
use quorate_base::durable;
use quorate_base::durable::{DurableError, failed};
use quorate_base::paths::Paths;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The entries of a data directory. Moving `member` switches the directory, so it comes last.
const ENTRIES: [&str; 2] = ["archive", "member"];

/// Chooses quorate's own directory on a host that has never been a member, unless a disk is mounted at /var/lib/etcd.
/// Also records the choice where the data is there already.
///
/// # Errors
/// The choice cannot be written.
pub fn choose(paths: &Paths, has_marker: bool) -> Result<(), DurableError> {
    let (shared, own) = (paths.etcd_data(), paths.own_etcd_data());
    let has_disk = device(&shared).is_some() && device(&shared) != shared.parent().and_then(device);
    let was_used = has_marker || shared.join("member").exists() || storage::place_of_note(paths).exists();
    let is_new = own.exists() && !has_disk && !was_used;
    if paths.own_etcd_data_chosen().exists() || !(is_new || storage::directory(paths) == own) {
        return Ok(());
    }
    durable::directory(&paths.markers(), 0o700)?;
    durable::replace(&paths.own_etcd_data_chosen(), b"", 0o600, None)
}

/// Records the data's location again after an operator has moved the data and removed the old record.
///
/// # Errors
/// The record cannot be written.
pub fn renew_note(paths: &Paths) -> Result<(), DurableError> {
    let is_missing = matches!(storage::place_of_note(paths).try_exists(), Ok(false));
    let has_data = storage::directory(paths).join("member/wal").exists();
    if is_missing && has_data && storage::proven(paths).is_ok() { storage::note(paths) } else { Ok(()) }
}

fn device(path: &Path) -> Option<u64> {
    Some(fs::metadata(path).ok()?.dev())
}

/// A move of the data that has been checked.
#[derive(Debug)]
pub struct Move {
    from: PathBuf,
    to: PathBuf,
}

impl Move {
    /// Checks that the data can be renamed into `to`.
    ///
    /// # Errors
    /// The obstacle and its remedy.
    pub fn check(paths: &Paths, to: &Path) -> Result<Self, String> {
        let from = storage::directory(paths);
        let (source, target) = (from.display(), to.display());
        storage::proven(paths)?;
        if !from.join("member").exists() {
            return Err(format!("'{source}' holds no member; wait until this master has joined ('quorate status')"));
        }
        if !to.is_dir() {
            return Err(format!("'{target}' is missing; 'systemd-tmpfiles --create quorate.conf' creates it"));
        }
        if device(&from) != device(to) {
            return Err(format!(
                "'{source}' and '{target}' are on different file systems; if the data has a disk of its own, change its \
                 mount point to '{target}' and run 'quorate reboot'"
            ));
        }
        if let Some(name) = ENTRIES.iter().find(|name| from.join(name).exists() && to.join(name).exists()) {
            return Err(format!("'{target}/{name}' is in the way; run 'mv {target}/{name} {target}/{name}.old' first"));
        }
        Ok(Self { from, to: to.to_owned() })
    }

    /// Moves the data of a stopped member. After a crash at any point it is whole, in the directory that is in use.
    ///
    /// # Errors
    /// Names the file that could not be changed.
    pub fn execute(&self, paths: &Paths) -> Result<(), DurableError> {
        let unless_absent =
            |error: std::io::Error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) };
        for note in [storage::place_of_note(paths), paths.own_etcd_data_chosen()] {
            fs::remove_file(&note).or_else(unless_absent).map_err(failed("remove", &note))?;
        }
        durable::sync_directory(&paths.markers())?;
        // A migration leaves a link there, which keeps the old etcd from starting.
        let guard = self.to.join("member");
        if guard.is_symlink() {
            fs::remove_file(&guard).map_err(failed("remove", &guard))?;
        }
        for name in ENTRIES {
            let entry = self.from.join(name);
            fs::rename(&entry, self.to.join(name)).or_else(unless_absent).map_err(failed("move", &entry))?;
            durable::sync_directory(&self.to)?;
            durable::sync_directory(&self.from)?;
        }
        choose(paths, true)?;
        storage::note(paths)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_base::durable::killed;

    fn host() -> (tempfile::TempDir, Paths) {
        // Not in /tmp, which may be in memory.
        let root = tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../../target")).unwrap();
        let paths = Paths::below(root.path());
        for directory in [paths.etcd_data(), paths.own_etcd_data(), paths.state()] {
            fs::create_dir_all(directory).unwrap();
        }
        (root, paths)
    }

    #[test]
    fn only_a_host_that_never_was_a_member_gets_the_new_directory() {
        for (has_marker, entry, own) in [(false, "default", true), (true, "archive", false), (false, "member", false)] {
            let (_root, paths) = host();
            fs::create_dir(paths.etcd_data().join(entry)).unwrap();
            choose(&paths, has_marker).unwrap();
            assert_eq!(storage::directory(&paths) == paths.own_etcd_data(), own, "{entry}");
        }
    }

    #[test]
    fn a_removed_note_is_written_again_once_the_data_is_there() {
        let (_root, paths) = host();
        let note = storage::place_of_note(&paths);
        renew_note(&paths).unwrap();
        assert!(!note.exists(), "the new disk may not be mounted yet");
        fs::create_dir_all(paths.etcd_data().join("member/wal")).unwrap();
        renew_note(&paths).unwrap();
        assert!(note.exists() && storage::proven(&paths).is_ok());
        fs::write(&note, r#"{"pathInFileSystem":"/"}"#).unwrap();
        renew_note(&paths).unwrap();
        assert!(storage::proven(&paths).is_err(), "a stale copy below a missing mount was accepted");
    }

    #[test]
    fn a_move_there_and_back_that_is_killed_anywhere_leaves_the_data_in_use() {
        for calls in 0.. {
            let (_root, paths) = host();
            fs::create_dir_all(paths.etcd_data().join("member/wal")).unwrap();
            storage::note(&paths).unwrap();
            let died = killed::after(calls, || {
                let _killed = [paths.own_etcd_data(), paths.etcd_data()]
                    .iter()
                    .try_for_each(|to| Move::check(&paths, to).unwrap().execute(&paths));
            });
            assert!(storage::directory(&paths).join("member/wal").exists(), "killed at call {calls}");
            assert_eq!(storage::proven(&paths), Ok(()), "killed at call {calls}");
            if !died {
                assert!(calls > 5 && storage::directory(&paths) == paths.etcd_data());
                break;
            }
        }
    }
}
