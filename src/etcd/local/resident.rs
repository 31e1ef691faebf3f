//! Keeps etcd's database in memory from outside etcd.
//!
//! etcd's own lock is renewed over the whole file at each 16 MiB of growth, inside a commit, which stalls writes in
//! proportion to the file's size. The page cache is shared, so another process can lock just the new part.

use memmap2::{MmapOptions, MmapRaw};
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The locked parts of one file, from its start.
#[derive(Debug, Default)]
pub struct Resident {
    inode: u64,
    parts: Vec<MmapRaw>,
}

impl Resident {
    /// Locks what `database` has grown by. Defragmentation and snapshots replace the file; the old one is released.
    ///
    /// # Errors
    /// The file cannot be opened or locked.
    pub fn follow(&mut self, database: &Path) -> io::Result<()> {
        let file = File::open(database)?;
        let found = file.metadata()?;
        if found.ino() != self.inode || found.len() < self.bytes() {
            *self = Self { inode: found.ino(), parts: Vec::new() };
        }
        if found.len() > self.bytes() {
            let part = MmapOptions::new().offset(self.bytes()).map_raw_read_only(&file)?;
            part.lock()?;
            self.parts.push(part);
        }
        Ok(())
    }

    fn bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.len() as u64).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_growth_is_locked_anew_and_a_replaced_file_is_released() {
        let folder = tempfile::tempdir().unwrap();
        let (database, new) = (folder.path().join("db"), folder.path().join("db.tmp"));
        let mut resident = Resident::default();
        let mut parts = || {
            resident.follow(&database).unwrap();
            resident.parts.iter().map(|part| part.len() >> 10).collect::<Vec<_>>()
        };
        let file = File::create(&database).unwrap();
        for (size, expected) in [(0, &[][..]), (16, &[16]), (16, &[16]), (24, &[16, 8])] {
            file.set_len(size << 10).unwrap();
            assert_eq!(parts(), expected);
        }
        File::create(&new).unwrap().set_len(32 << 10).unwrap();
        std::fs::rename(new, &database).unwrap();
        assert_eq!(parts(), [32]);
    }
}
