//! The place where the files of a version lie until they are installed: whole ones under their names, the one that
//! comes with `.part`. What is there outlasts a kill and a power cut, and the next attempt goes on from it.

use super::sums::Listed;
use nix::sys::statvfs::statvfs;
use quorate_base::durable;
use quorate_base::durable::{DurableError, failed};
use quorate_base::hashing::Hasher;
use quorate_base::ident::Digest;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Between two waits for the disk: it is also etcd's, and what has gathered in memory would hold up its next write.
const SYNC_BYTES: u64 = 8 << 20;
/// Left to etcd, whose place this usually is as well.
const SPARE_BYTES: u64 = 256 << 20;
const MODE: u32 = 0o600;

/// The reason why nothing can be kept.
#[derive(Debug, thiserror::Error)]
pub enum StagingError {
    /// A file operation.
    #[error(transparent)]
    File(#[from] DurableError),
    /// The disk is too full.
    #[error(
        "'{}' has {available_mib} MiB left; the image needs {needed_mib} MiB there for a while, beside what etcd needs",
        path.display()
    )]
    Room {
        /// The place.
        path: PathBuf,
        /// The room there is, in MiB.
        available_mib: u64,
        /// The room it takes, in MiB.
        needed_mib: u64,
    },
}

impl StagingError {
    /// Returns what an administrator does about it.
    pub(super) fn remedy(&self) -> String {
        match self {
            StagingError::File(_) => "'journalctl -u quorate-image-fetch' shows the full error".into(),
            StagingError::Room { path, .. } => {
                format!("free space at '{}', or install the image by hand (systemd-sysupdate)", path.display())
            }
        }
    }
}

/// The files of one list.
#[derive(Debug)]
pub struct Staging {
    /// The directory.
    pub directory: PathBuf,
}

impl Staging {
    /// Opens the place for the files of the list with that digest, below `root`. What lies there of other lists goes:
    /// it was a copy, and half a gigabyte.
    ///
    /// # Errors
    /// Names the operation and the file.
    pub fn open(root: &Path, list: &Digest) -> Result<Self, DurableError> {
        let directory = root.join(list.short());
        durable::directory(root, 0o700)?;
        for entry in fs::read_dir(root).map_err(failed("read", root))?.flatten() {
            if entry.path() != directory {
                remove(&entry.path())?;
            }
        }
        durable::directory(&directory, 0o700)?;
        Ok(Self { directory })
    }

    /// Returns the place of the files of that list, if there is one.
    pub fn find(root: &Path, list: &Digest) -> Option<Self> {
        let directory = root.join(list.short());
        directory.is_dir().then_some(Self { directory })
    }

    /// Returns the place of a file.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Opens what is here of a file that is not whole yet, or begins it.
    ///
    /// # Errors
    /// Names the operation and the file.
    pub fn part(&self, name: &str) -> Result<Part, DurableError> {
        let path = self.path(&format!("{name}.part"));
        let options = || OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(MODE).open(&path);
        let file = options().map_err(failed("open", &path))?;
        let hash = Hasher::of(&file).map_err(failed("read", &path))?;
        Ok(Part { file, path, hash, unsynced_bytes: 0 })
    }

    /// Puts a whole file under its name, if it is the one that is listed. One that is not goes; its digest is returned.
    ///
    /// # Errors
    /// Names the operation and the file.
    pub fn keep(&self, part: Part, listed: &Listed) -> Result<Result<(), Digest>, DurableError> {
        let Part { file, path, hash, .. } = part;
        let digest = hash.digest();
        if digest != listed.digest {
            remove(&path)?;
            return Ok(Err(digest));
        }
        file.sync_all().map_err(failed("sync", &path))?;
        let whole = self.path(&listed.name);
        fs::rename(&path, &whole).map_err(failed("rename into place", &whole))?;
        durable::sync_directory(&self.directory).map(Ok)
    }

    /// Returns the digest of a whole file; none when it is not there.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn digest(&self, name: &str) -> Result<Option<Digest>, DurableError> {
        let path = self.path(name);
        match File::open(&path) {
            Ok(file) => Ok(Some(Hasher::of(file).map_err(failed("read", &path))?.digest())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed("read", &path)(error)),
        }
    }

    /// Removes a file that is no longer the one that was kept.
    ///
    /// # Errors
    /// Names the file.
    pub fn drop_file(&self, name: &str) -> Result<(), DurableError> {
        remove(&self.path(name))
    }

    /// Removes everything: it is installed, or has no room.
    ///
    /// # Errors
    /// Names the directory.
    pub fn clear(&self) -> Result<(), DurableError> {
        remove(&self.directory)
    }
}

/// A file that comes.
#[derive(Debug)]
pub struct Part {
    file: File,
    path: PathBuf,
    hash: Hasher,
    unsynced_bytes: u64,
}

impl Part {
    /// Returns how much of it is here.
    pub fn bytes(&self) -> u64 {
        self.hash.bytes()
    }

    /// Begins it anew.
    ///
    /// # Errors
    /// Names the file.
    pub fn restart(&mut self) -> Result<(), DurableError> {
        let emptied = self.file.set_len(0).and_then(|()| self.file.rewind());
        emptied.map_err(failed("empty", &self.path))?;
        (self.hash, self.unsynced_bytes) = (Hasher::default(), 0);
        Ok(())
    }

    /// Makes sure that there is room for so many bytes more, beside what etcd needs.
    ///
    /// # Errors
    /// There is not.
    pub fn expect(&self, more_bytes: u64) -> Result<(), StagingError> {
        let Ok(stat) = statvfs(&self.path) else { return Ok(()) };
        let available = stat.blocks_available().saturating_mul(stat.fragment_size());
        if available >= more_bytes.saturating_add(SPARE_BYTES) {
            return Ok(());
        }
        let path = self.path.parent().unwrap_or(&self.path).to_owned();
        let needed_mib = more_bytes.saturating_add(SPARE_BYTES).div_ceil(1 << 20);
        Err(StagingError::Room { path, available_mib: available >> 20, needed_mib })
    }

    /// Adds what came.
    ///
    /// # Errors
    /// It cannot be written, or takes the room that etcd needs.
    pub fn add(&mut self, bytes: &[u8]) -> Result<(), StagingError> {
        self.file.write_all(bytes).map_err(failed("write", &self.path))?;
        self.hash.update(bytes);
        self.unsynced_bytes += bytes.len() as u64;
        if self.unsynced_bytes >= SYNC_BYTES {
            self.unsynced_bytes = 0;
            self.file.sync_data().map_err(failed("sync", &self.path))?;
            self.expect(0)?;
        }
        Ok(())
    }
}

fn remove(path: &Path) -> Result<(), DurableError> {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed("remove", path)(error)),
        _ => Ok(()),
    }
}
