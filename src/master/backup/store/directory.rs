//! A directory as a store of backups: another file system than those of this host, mounted by whoever runs it.

use quorate_base::ident::NodeName;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{durable, untrusted};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The end of the name of a file that is being written.
const PART: &str = ".part";

/// The reasons why a directory does not take or give a backup.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// It is not there.
    #[error("the store '{}' is absent: {why}", path.display())]
    Absent {
        /// The directory of the manifest.
        path: PathBuf,
        /// The cause.
        why: String,
    },
    /// It has no room.
    #[error("the store '{}' is full", path.display())]
    Full {
        /// The file that was written.
        path: PathBuf,
    },
    /// Anything else.
    #[error("cannot {attempt} '{}'", path.display())]
    File {
        /// The attempt.
        attempt: &'static str,
        /// With which file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

impl DirectoryError {
    /// Turns an error of the file system into this file's words.
    pub fn of(attempt: &'static str, path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        match source.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => DirectoryError::Full { path },
            _ => DirectoryError::File { attempt, path, source },
        }
    }

    /// Returns what an administrator does about it.
    pub fn remedy(&self) -> String {
        match self {
            DirectoryError::Absent { path, .. } => {
                format!("mount the store at '{}' ('findmnt {}' says what is there)", path.display(), path.display())
            }
            DirectoryError::Full { path } => {
                let place = path.parent().unwrap_or(path).display();
                format!("give '{place}' more room, or lower 'backup.keep'; the last proven backup is not removed")
            }
            DirectoryError::File { path, .. } => {
                format!("check 'stat {}' and the file server's log; root needs write access", path.display())
            }
        }
    }
}

/// The backups of one cluster in a directory.
#[derive(Debug, Clone)]
pub struct Directory {
    place: PathBuf,
}

impl Directory {
    /// Opens `folder` in the store of this host's manifest, and makes it. A directory on a file system that the host
    /// needs is no store: most likely what belongs there is not mounted, and a backup would fill the disk that it has
    /// to outlive.
    ///
    /// # Errors
    /// It is absent, or cannot be written to.
    pub fn on_host(paths: &Paths, directory: &Path, folder: &str) -> Result<Self, DirectoryError> {
        let root = paths.at(directory);
        let absent = |why: String| DirectoryError::Absent { path: directory.to_owned(), why };
        let device = |path: &Path| fs::metadata(path).map(|data| data.dev());
        let here = device(&root).map_err(|error| absent(error.to_string()))?;
        for own in [paths.etcd_data(), paths.own_etcd_data(), paths.state(), paths.at(Path::new("/"))] {
            if device(&own).is_ok_and(|own| own == here) {
                return Err(absent(format!(
                    "no other file system is mounted there, it is that of '{}'",
                    own.display()
                )));
            }
        }
        let place = root.join(folder);
        match fs::create_dir(&place) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(DirectoryError::of("create", &place, error)),
            _ => Ok(Self { place }),
        }
    }

    /// Returns any directory, to be read.
    pub fn at(place: PathBuf) -> Self {
        Self { place }
    }

    /// Returns where the file of that name lies.
    pub fn path(&self, name: &str) -> PathBuf {
        self.place.join(name)
    }

    /// Returns the names of its files.
    ///
    /// # Errors
    /// They cannot be listed.
    pub fn names(&self) -> Result<Vec<String>, DirectoryError> {
        let failed = |error| DirectoryError::of("list", &self.place, error);
        let entries = fs::read_dir(&self.place).map_err(failed)?;
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        names.collect::<io::Result<_>>().map_err(failed)
    }

    /// Returns a small file; none if it does not exist.
    ///
    /// # Errors
    /// It cannot be read, or is too large.
    pub fn read(&self, name: &str, most_bytes: usize) -> Result<Option<Vec<u8>>, String> {
        let place = untrusted::Place::open(&self.place).map_err(|error| chain(&error))?;
        match place.read(name, most_bytes as u64) {
            Err(untrusted::ReadError::Absent(_)) => Ok(None),
            read => read.map(Some).map_err(|error| chain(&error)),
        }
    }

    /// Writes a small file, in place of an earlier one.
    ///
    /// # Errors
    /// It cannot be kept.
    pub fn write(&self, name: &str, content: &[u8]) -> Result<(), DirectoryError> {
        let path = self.path(name);
        durable::replace(&path, content, 0o600, None)
            .map_err(|error| DirectoryError::of("write", &path, io::Error::from(error)))
    }

    /// Returns a new file that is to become `name`; none when that is there, or being written.
    ///
    /// # Errors
    /// It cannot be created.
    pub fn begin(&self, name: &str) -> Result<Option<(PathBuf, File)>, DirectoryError> {
        let path = self.path(&format!(".{name}{PART}"));
        let file = match File::options().write(true).create_new(true).mode(0o600).open(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(None),
            opened => opened.map_err(|error| DirectoryError::of("create", &path, error))?,
        };
        // Whoever has the unfinished file has the name: the one before gave it up when the whole file got it.
        if self.path(name).exists() {
            fs::remove_file(&path).map_err(|error| DirectoryError::of("remove", &path, error))?;
            return Ok(None);
        }
        Ok(Some((path, file)))
    }

    /// Gives the whole file `part` its name.
    ///
    /// # Errors
    /// It cannot be kept.
    pub fn finish(&self, part: &Path, file: &File, name: &str) -> Result<(), DirectoryError> {
        file.sync_all().map_err(|error| DirectoryError::of("sync", part, error))?;
        let path = self.path(name);
        fs::rename(part, &path).map_err(|error| DirectoryError::of("rename into place", &path, error))
    }

    /// Copies a file to the new file `to`.
    ///
    /// # Errors
    /// It cannot be read, or not be written there.
    pub fn get(&self, name: &str, to: &Path) -> Result<(), DirectoryError> {
        let from = self.path(name);
        let mut source = File::open(&from).map_err(|error| DirectoryError::of("open", &from, error))?;
        let new = File::options().write(true).create_new(true).mode(0o600).open(to);
        let mut target = new.map_err(|error| DirectoryError::of("create", to, error))?;
        io::copy(&mut source, &mut target)
            .and_then(|_| target.sync_all())
            .map_err(|error| DirectoryError::of("copy to", to, error))
    }

    /// Removes a file; it may be gone already.
    ///
    /// # Errors
    /// It cannot be removed.
    pub fn remove(&self, name: &str) -> Result<(), DirectoryError> {
        let path = self.path(name);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(DirectoryError::of("remove", &path, error)),
            _ => Ok(()),
        }
    }

    /// Removes what killed runs of the master `me` left unfinished.
    ///
    /// # Errors
    /// It cannot be removed.
    pub fn sweep(&self, me: &NodeName) -> Result<(), DirectoryError> {
        let end = format!("-{me}.age{PART}");
        self.names()?.iter().filter(|name| name.starts_with('.') && name.ends_with(&end)).try_for_each(|name| {
            let path = self.path(name);
            fs::remove_file(&path).map_err(|error| DirectoryError::of("remove", &path, error))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_on_the_hosts_own_file_system_is_no_store() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        fs::create_dir_all(paths.etcd_data()).unwrap();
        let directory = Path::new("/mnt/backup");
        let error = Directory::on_host(&paths, directory, "quorate-1").unwrap_err();
        assert!(error.to_string().contains("No such file"), "{error}");
        fs::create_dir_all(root.path().join("mnt/backup")).unwrap();
        let error = Directory::on_host(&paths, directory, "quorate-1").unwrap_err();
        assert!(error.to_string().contains("no other file system is mounted there"), "{error}");
        assert!(error.remedy().contains("findmnt /mnt/backup"), "{}", error.remedy());
        assert_eq!(fs::read_dir(root.path().join("mnt/backup")).unwrap().count(), 0, "nothing was written");
    }
}
