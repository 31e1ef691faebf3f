//! A directory of the tree, held open: every act goes by its descriptor and a bare name.
//!
//! Whoever fills a tree (a package, a layer, a build step that still runs) can put a link where something else is
//! expected, and can do so between a look and an act. A path would then lead out of the tree, to the build host. A name
//! below a descriptor names the entry itself and leads nowhere.

use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat, readlinkat, renameat};
use nix::sys::stat::{FileStat, Mode, SFlag, fstat, fstatat, mkdirat};
use nix::unistd::{UnlinkatFlags, symlinkat, unlinkat};
use std::ffi::{OsStr, OsString};
use std::fs::{File, Permissions};
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// See the module.
#[derive(Debug)]
pub struct Held(pub OwnedFd);

/// Returns what kind of thing an entry is.
pub fn kind(status: &FileStat) -> SFlag {
    SFlag::from_bits_truncate(status.st_mode & SFlag::S_IFMT.bits())
}

/// Returns the permission bits of an entry.
pub fn mode(status: &FileStat) -> u32 {
    status.st_mode & 0o7777
}

impl Held {
    /// Returns what lies there under `name`, itself; nothing when nothing does.
    pub fn look(&self, name: &OsStr) -> io::Result<Option<FileStat>> {
        match fstatat(&self.0, name, AtFlags::AT_SYMLINK_NOFOLLOW) {
            Ok(status) => Ok(Some(status)),
            Err(Errno::ENOENT) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the regular file `name`, of which no more than `most` bytes and one are read; nothing when it is
    /// something else.
    pub fn read(&self, name: &OsStr, most: usize) -> io::Result<Option<Vec<u8>>> {
        // Not to wait for the writer of a FIFO.
        let file = match self.open(name, OFlag::O_RDONLY | OFlag::O_NONBLOCK | OFlag::O_NOCTTY) {
            Ok(file) => file,
            Err(Errno::ELOOP | Errno::ENXIO | Errno::ENOENT) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        if kind(&fstat(&file)?) != SFlag::S_IFREG {
            return Ok(None);
        }
        let mut bytes = Vec::new();
        let most = u64::try_from(most).unwrap_or(u64::MAX).saturating_add(1);
        File::from(file).take(most).read_to_end(&mut bytes)?;
        Ok(Some(bytes))
    }

    /// Returns where the link `name` points; nothing when it is none.
    pub fn target(&self, name: &OsStr) -> Option<PathBuf> {
        readlinkat(&self.0, name).ok().map(PathBuf::from)
    }

    /// Returns the names in it, in no order.
    pub fn names(&self) -> io::Result<Vec<OsString>> {
        let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let mut directory = Dir::openat(&self.0, ".", flags, Mode::empty())?;
        let names = directory.iter().map(|entry| Ok(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned()));
        names.collect()
    }

    /// Makes the directory `name`, whatever the umask of the build host.
    pub fn make(&self, name: &OsStr, mode: u32) -> io::Result<Self> {
        mkdirat(&self.0, name, Mode::S_IRWXU)?;
        self.set_mode(name, mode)
    }

    /// Gives the directory `name` its mode.
    pub fn set_mode(&self, name: &OsStr, mode: u32) -> io::Result<Self> {
        let directory = File::from(self.open(name, OFlag::O_RDONLY | OFlag::O_DIRECTORY)?);
        directory.set_permissions(Permissions::from_mode(mode))?;
        Ok(Self(directory.into()))
    }

    /// Puts a file in the place of `name` as a whole: a reader finds the old one or the new one.
    pub fn replace(&self, name: &OsStr, bytes: &[u8], mode: u32) -> io::Result<()> {
        let new = self.begin(name)?;
        let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL;
        let mut file = File::from(self.open_with(&new, flags, Mode::S_IRUSR | Mode::S_IWUSR)?);
        file.write_all(bytes)?;
        file.set_permissions(Permissions::from_mode(mode))?;
        file.sync_all()?;
        Ok(renameat(&self.0, new.as_os_str(), &self.0, name)?)
    }

    /// Puts a link in the place of `name`: symlink(2) replaces nothing, rename(2) does.
    pub fn link(&self, name: &OsStr, target: &Path) -> io::Result<()> {
        let new = self.begin(name)?;
        symlinkat(target, &self.0, new.as_os_str())?;
        Ok(renameat(&self.0, new.as_os_str(), &self.0, name)?)
    }

    /// Removes the file or link `name`.
    pub fn remove(&self, name: &OsStr) -> io::Result<()> {
        match unlinkat(&self.0, name, UnlinkatFlags::NoRemoveDir) {
            Ok(()) | Err(Errno::ENOENT) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the name under which `name` comes into being, free of what a killed run left.
    fn begin(&self, name: &OsStr) -> io::Result<OsString> {
        let mut new = OsString::from(".");
        new.push(name);
        new.push(".new");
        self.remove(&new)?;
        Ok(new)
    }

    fn open(&self, name: &OsStr, flags: OFlag) -> nix::Result<OwnedFd> {
        self.open_with(name, flags, Mode::empty())
    }

    fn open_with(&self, name: &OsStr, flags: OFlag, mode: Mode) -> nix::Result<OwnedFd> {
        openat(&self.0, name, flags | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC, mode)
    }
}
