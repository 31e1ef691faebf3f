//! Files in a place that a less privileged or a remote user may change at any moment.
//!
//! The owner of such a place can put a link to /etc/shadow, a pipe or a file without an end where a file is expected,
//! and can do so between any two looks. So a file is opened once, by a path that is resolved below a directory that is
//! held open, name after name and through no link, without waiting for a writer; what was opened has to be a regular
//! file, and only so much of it is read.
//!
//! openat2(2) with `RESOLVE_BENEATH` and `RESOLVE_NO_SYMLINKS` would do the same in one call. A unit with
//! `RestrictSUIDSGID=` does not have that call: seccomp cannot look into its argument, so systemd answers ENOSYS.
//!
//! [`change`] is the same for what is made, moved and given away there.

pub mod change;

use crate::sanitize;
use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, open, openat};
use nix::sys::stat::{FileStat, Mode, SFlag, fstat, fstatat};
use std::ffi::CString;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

/// The reason why a file is not read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// There is none.
    #[error("'{}' does not exist", sanitize::path(.0))]
    Absent(PathBuf),
    /// It, or a directory on the way to it, is a symbolic link.
    #[error("'{}' is, or lies behind, a symbolic link, which is not followed", sanitize::path(.0))]
    Link(PathBuf),
    /// It is no regular file (or no directory, where one belongs).
    #[error("'{}' is {kind}, which is the wrong file type there", sanitize::path(.path))]
    Odd {
        /// The place where it lies.
        path: PathBuf,
        /// A noun with its article.
        kind: &'static str,
    },
    /// It is longer than such a file ever is in health.
    #[error("'{}' has more than {most} bytes", sanitize::path(.path))]
    TooLong {
        /// The place where it lies.
        path: PathBuf,
        /// The limit, in bytes.
        most: u64,
    },
    /// The system refuses.
    #[error("cannot read '{}'", sanitize::path(.path))]
    Io {
        /// The place where it lies.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
}

/// A directory whose own place only a trusted user may change; what lies in it may be any user's.
#[derive(Debug)]
pub struct Place {
    directory: OwnedFd,
    path: PathBuf,
}

/// The entry under a name: itself, not the target of a link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// Its name in its directory.
    pub name: PathBuf,
    /// Its status, as lstat(2) gives it.
    pub status: FileStat,
}

impl Found {
    /// Returns whether it is a directory.
    pub fn is_directory(&self) -> bool {
        kind(&self.status) == SFlag::S_IFDIR
    }

    /// Returns whether it is a regular file.
    pub fn is_file(&self) -> bool {
        kind(&self.status) == SFlag::S_IFREG
    }
}

impl Place {
    /// Opens `path`, which only a trusted user may change: links in it are followed.
    ///
    /// # Errors
    /// It is absent, no directory, or cannot be opened.
    pub fn open(path: &Path) -> Result<Self, ReadError> {
        let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let directory = open(path, flags, Mode::empty()).map_err(|errno| failed(path.to_owned(), errno))?;
        Ok(Self { directory, path: path.to_owned() })
    }

    /// Reads the regular file at `relative`, of at most `most` bytes.
    ///
    /// # Errors
    /// It is absent, behind a link, no regular file, too long, or cannot be read.
    pub fn read(&self, relative: impl AsRef<Path>, most: u64) -> Result<Vec<u8>, ReadError> {
        let path = self.path.join(relative.as_ref());
        let file = self.file(relative.as_ref())?;
        read(file, path, most)
    }

    /// Opens the regular file at `relative` for reading.
    ///
    /// # Errors
    /// As [`Place::read`].
    pub fn file(&self, relative: &Path) -> Result<File, ReadError> {
        let path = self.path.join(relative);
        // Not to wait for the writer of a pipe, and not to take a terminal over.
        let file = self.descriptor(relative, OFlag::O_NONBLOCK | OFlag::O_NOCTTY)?;
        let status = fstat(&file).map_err(|errno| failed(path.clone(), errno))?;
        match kind(&status) {
            SFlag::S_IFREG => Ok(File::from(file)),
            other => Err(ReadError::Odd { path, kind: noun(other) }),
        }
    }

    /// Opens a directory in this place as a place of its own.
    ///
    /// # Errors
    /// It is absent, behind a link, no directory, or cannot be opened.
    pub fn below(&self, relative: impl AsRef<Path>) -> Result<Self, ReadError> {
        let relative = relative.as_ref();
        let path = self.path.join(relative);
        // Without O_DIRECTORY, which answers "not a directory" for a link as well.
        let directory = self.descriptor(relative, OFlag::O_PATH)?;
        let status = fstat(&directory).map_err(|errno| failed(path.clone(), errno))?;
        match kind(&status) {
            SFlag::S_IFDIR => Ok(Self { directory, path }),
            SFlag::S_IFLNK => Err(ReadError::Link(path)),
            other => Err(ReadError::Odd { path, kind: noun(other) }),
        }
    }

    /// Returns what lies in this place, in the order of names; at most `most` entries are looked at.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn list(&self, most: usize) -> Result<Vec<Found>, ReadError> {
        let error = |errno| failed(self.path.clone(), errno);
        let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let mut directory = Dir::openat(&self.directory, ".", flags, Mode::empty()).map_err(error)?;
        let entries = directory.iter().map(|entry| entry.map(|entry| CString::from(entry.file_name())));
        let names: Vec<CString> = entries.take(most.saturating_add(2)).collect::<Result<_, _>>().map_err(error)?;
        let mut found: Vec<Found> = names
            .iter()
            .filter(|name| !matches!(name.as_bytes(), b"." | b".."))
            .filter_map(|name| {
                // What is gone meanwhile is not there.
                let status = fstatat(&self.directory, name.as_c_str(), AtFlags::AT_SYMLINK_NOFOLLOW).ok()?;
                Some(Found { name: PathBuf::from(std::ffi::OsStr::from_bytes(name.as_bytes())), status })
            })
            .collect();
        found.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(found)
    }

    /// Returns where the link `name` in this place points, as text; none when it is no link.
    pub fn target(&self, name: &Path) -> Option<PathBuf> {
        nix::fcntl::readlinkat(&self.directory, name).ok().map(PathBuf::from)
    }

    fn descriptor(&self, relative: &Path, flags: OFlag) -> Result<OwnedFd, ReadError> {
        let mut path = self.path.clone();
        let mut directory: Option<OwnedFd> = None;
        let mut names = relative.components().peekable();
        while let Some(component) = names.next() {
            // What leads out of the place is no better than a link that does.
            let Component::Normal(name) = component else { return Err(ReadError::Link(self.path.join(relative))) };
            path.push(name);
            let flags = if names.peek().is_some() { OFlag::O_PATH } else { flags };
            let from = directory.as_ref().unwrap_or(&self.directory);
            let opened =
                openat(from, name, flags | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC, Mode::empty()).map_err(|errno| {
                    match fstatat(from, name, AtFlags::AT_SYMLINK_NOFOLLOW).map(|status| kind(&status)) {
                        // A socket cannot be opened, nor a device without a driver.
                        Ok(kind @ (SFlag::S_IFSOCK | SFlag::S_IFCHR | SFlag::S_IFBLK)) if errno == Errno::ENXIO => {
                            ReadError::Odd { path: path.clone(), kind: noun(kind) }
                        }
                        _ => failed(path.clone(), errno),
                    }
                })?;
            if names.peek().is_none() {
                return Ok(opened);
            }
            let status = fstat(&opened).map_err(|errno| failed(path.clone(), errno))?;
            if kind(&status) == SFlag::S_IFLNK {
                return Err(ReadError::Link(path));
            }
            directory = Some(opened);
        }
        Err(failed(path, Errno::EINVAL))
    }
}

/// Reads the regular file at `path`, whose directory only a trusted user may change: the file itself is no link, and
/// has at most `most` bytes.
///
/// # Errors
/// As [`Place::read`].
pub fn read_file(path: &Path, most: u64) -> Result<Vec<u8>, ReadError> {
    read(open_file(path)?, path.to_owned(), most)
}

/// Reads the regular file at `path`, which only a trusted user may change as a whole: links are followed. So it is for
/// what an image brings, as /etc/os-release, and nothing is waited for all the same.
///
/// # Errors
/// As [`Place::read`], without links.
pub fn read_trusted(path: &Path, most: u64) -> Result<Vec<u8>, ReadError> {
    let flags = OFlag::O_NONBLOCK | OFlag::O_NOCTTY | OFlag::O_CLOEXEC;
    let file = open(path, flags, Mode::empty()).map_err(|errno| failed(path.to_owned(), errno))?;
    let status = fstat(&file).map_err(|errno| failed(path.to_owned(), errno))?;
    match kind(&status) {
        SFlag::S_IFREG => read(File::from(file), path.to_owned(), most),
        other => Err(ReadError::Odd { path: path.to_owned(), kind: noun(other) }),
    }
}

/// Does what [`read_file`] does, and returns the permission bits too.
///
/// # Errors
/// As [`Place::read`].
pub fn read_with_mode(path: &Path, most: u64) -> Result<(Vec<u8>, u32), ReadError> {
    let file = open_file(path)?;
    let status = fstat(&file).map_err(|errno| failed(path.to_owned(), errno))?;
    Ok((read(file, path.to_owned(), most)?, status.st_mode & 0o7777))
}

/// Opens the regular file at `path`, whose directory only a trusted user may change, for reading; it is no link.
///
/// # Errors
/// As [`Place::read`].
pub fn open_file(path: &Path) -> Result<File, ReadError> {
    let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(failed(path.to_owned(), Errno::EINVAL));
    };
    let directory = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
    match Place::open(directory) {
        Ok(place) => place.file(Path::new(name)),
        Err(ReadError::Absent(_)) => Err(ReadError::Absent(path.to_owned())),
        Err(error) => Err(error),
    }
}

fn read(file: File, path: PathBuf, most: u64) -> Result<Vec<u8>, ReadError> {
    let mut content = Vec::new();
    match file.take(most.saturating_add(1)).read_to_end(&mut content) {
        Ok(length) if u64::try_from(length).is_ok_and(|length| length <= most) => Ok(content),
        Ok(_) => Err(ReadError::TooLong { path, most }),
        Err(source) => Err(ReadError::Io { path, source }),
    }
}

fn failed(path: PathBuf, errno: Errno) -> ReadError {
    match errno {
        Errno::ENOENT => ReadError::Absent(path),
        Errno::ELOOP => ReadError::Link(path),
        errno => ReadError::Io { path, source: errno.into() },
    }
}

fn kind(status: &FileStat) -> SFlag {
    SFlag::from_bits_truncate(status.st_mode & SFlag::S_IFMT.bits())
}

fn noun(kind: SFlag) -> &'static str {
    match kind {
        SFlag::S_IFDIR => "a directory",
        SFlag::S_IFIFO => "a pipe",
        SFlag::S_IFCHR | SFlag::S_IFBLK => "a device",
        SFlag::S_IFSOCK => "a socket",
        SFlag::S_IFREG => "a file",
        _ => "something else",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;
    use std::os::unix::net::UnixListener;

    #[test]
    fn whatever_lies_there_only_a_bounded_regular_file_is_read() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        fs::write(at("file"), "1234").unwrap();
        fs::create_dir_all(at("real/wal")).unwrap();
        fs::write(at("real/wal/log"), "log").unwrap();
        symlink("/etc/passwd", at("link")).unwrap();
        symlink("/dev/zero", at("endless")).unwrap();
        symlink("real", at("around")).unwrap();
        nix::unistd::mkfifo(&at("fifo"), Mode::S_IRWXU).unwrap();
        let _socket = UnixListener::bind(at("socket")).unwrap();
        File::create(at("sparse")).unwrap().set_len(1 << 40).unwrap();

        let place = Place::open(root.path()).unwrap();
        assert_eq!(place.read("file", 4).unwrap(), b"1234");
        assert_eq!(place.read("real/wal/log", 100).unwrap(), b"log");
        assert!(matches!(place.read("file", 3), Err(ReadError::TooLong { most: 3, .. })));
        assert!(matches!(place.read("sparse", 100), Err(ReadError::TooLong { .. })));
        assert!(matches!(place.read("none", 9), Err(ReadError::Absent(_))));
        assert!(matches!(place.read("file/none", 9), Err(ReadError::Io { .. })), "only what is not there is absent");
        for link in ["link", "endless", "around/wal/log", "../x", "/etc/passwd"] {
            assert!(matches!(place.read(link, 100), Err(ReadError::Link(_))), "{link}: {:?}", place.read(link, 100));
        }
        for odd in ["fifo", "socket", "real"] {
            assert!(matches!(place.read(odd, 100), Err(ReadError::Odd { .. })), "{odd}: {:?}", place.read(odd, 100));
        }
        assert!(matches!(place.below("around"), Err(ReadError::Link(_))), "{:?}", place.below("around"));
        assert!(matches!(read_file(&at("link"), 100), Err(ReadError::Link(_))));
        assert!(matches!(read_file(&at("no/file"), 100), Err(ReadError::Absent(_))));
    }

    #[test]
    fn a_listing_shows_links_themselves_and_is_bounded() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("b")).unwrap();
        symlink("/etc", root.path().join("a")).unwrap();
        fs::write(root.path().join("c"), "x").unwrap();
        let place = Place::open(root.path()).unwrap();
        let found = place.list(100).unwrap();
        let names: Vec<_> = found.iter().map(|found| found.name.to_str().unwrap()).collect();
        assert_eq!(names, ["a", "b", "c"]);
        assert!(!found[0].is_directory() && found[1].is_directory() && found[2].is_file());
        assert_eq!(place.target(Path::new("a")), Some(PathBuf::from("/etc")));
        assert_eq!(place.target(Path::new("c")), None);
        for number in 0..50 {
            fs::write(root.path().join(number.to_string()), "").unwrap();
        }
        assert!(place.list(10).unwrap().len() <= 12);
    }
}
