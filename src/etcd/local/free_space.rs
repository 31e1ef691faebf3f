//! Checks that a copy of etcd's database fits on a disk before it is written.

use super::storage::existing;
use crate::capacity::largest_copy;
use nix::sys::statvfs::statvfs;
use std::path::{Path, PathBuf};

/// A copy of the database would fill the disk.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a copy of etcd's database does not fit into '{}'; free {missing_mib} MiB there", place.display())]
pub struct NoRoom {
    /// The directory for the copy.
    pub place: PathBuf,
    /// The space to free.
    pub missing_mib: u64,
}

/// Returns the size of the largest copy that fits into `place`, which need not exist yet.
pub fn room_for_copy(place: &Path) -> Option<u64> {
    let volume = statvfs(existing(&std::path::absolute(place).ok()?)).ok()?;
    Some(largest_copy(volume.blocks() * volume.fragment_size(), volume.blocks_available() * volume.fragment_size()))
}

/// Checks that a copy of `bytes` fits into `place`.
///
/// # Errors
/// It does not.
pub fn check(place: &Path, bytes: u64) -> Result<(), NoRoom> {
    match room_for_copy(place).filter(|room| *room < bytes) {
        Some(room) => Err(NoRoom { place: place.to_owned(), missing_mib: (bytes - room).div_ceil(1 << 20) }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_leaves_room_for_the_log() {
        assert_eq!(largest_copy(1400 << 20, 160 << 20), 32 << 20);
        assert_eq!(largest_copy(100 << 20, 50 << 20), 40 << 20, "a small file system holds no member");
        assert_eq!(largest_copy(1400 << 20, 1 << 20), 0);
    }

    #[test]
    fn a_directory_that_does_not_exist_yet_is_judged_by_its_parent() {
        for place in ["/var/none/below", "none", "."] {
            assert_eq!(check(Path::new(place), 1), Ok(()));
            assert!(check(Path::new(place), u64::MAX).unwrap_err().to_string().contains("MiB there"));
        }
    }
}
