//! Changing what lies in a place whose owner may exchange it at any moment: by the directory that is held open and one
//! name in it, never by a path.

use super::{Place, ReadError};
use crate::sanitize;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat, renameat};
use nix::sys::stat::{Mode, fstat, mkdirat};
use nix::unistd::{Gid, Uid, UnlinkatFlags, fchown, fchownat, fsync, unlinkat};
use std::io;
use std::os::fd::AsRawFd;
use std::path::PathBuf;

/// More entries than that are in no directory that is given away.
const MOST_ENTRIES: usize = 10_000;

/// The reason why something in a place is not changed.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    /// It cannot be looked at.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The system refuses.
    #[error("cannot {attempt} '{}'", sanitize::path(.path))]
    Io {
        /// The act.
        attempt: &'static str,
        /// On what.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
    /// A file that has another name somewhere: whoever owns one owns the other.
    #[error("'{}' has a second hard link, so its owner is not changed", sanitize::path(.0))]
    Linked(PathBuf),
}

impl Place {
    /// Makes the directory `name` with `mode`, as far as it is not there, and opens it.
    ///
    /// # Errors
    /// Something else has that name, or the system refuses.
    pub fn make(&self, name: &str, mode: u32) -> Result<Self, ChangeError> {
        match mkdirat(&self.directory, name, Mode::from_bits_truncate(mode)) {
            Ok(()) | Err(Errno::EEXIST) => Ok(self.below(name)?),
            Err(errno) => Err(self.failed("create", name, errno)),
        }
    }

    /// Moves the directory `name` from here to `there`, under the same name. Says whether there was one.
    ///
    /// # Errors
    /// There is one with something in it, or the system refuses.
    pub fn hand_over(&self, name: &str, there: &Self) -> Result<bool, ChangeError> {
        match renameat(&self.directory, name, &there.directory, name) {
            Ok(()) => Ok(true),
            Err(Errno::ENOENT) => Ok(false),
            Err(errno) => Err(there.failed("move the data to", name, errno)),
        }
    }

    /// Removes the empty directory `name`.
    ///
    /// # Errors
    /// It is not empty, no directory, or the system refuses.
    pub fn remove_empty(&self, name: &str) -> Result<(), ChangeError> {
        unlinkat(&self.directory, name, UnlinkatFlags::RemoveDir).map_err(|errno| self.failed("remove", name, errno))
    }

    /// Makes what was moved in or out durable.
    ///
    /// # Errors
    /// The system refuses.
    pub fn sync(&self) -> Result<(), ChangeError> {
        let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let synced = openat(&self.directory, ".", flags, Mode::empty()).and_then(|directory| fsync(&directory));
        synced.map_err(|errno| self.failed("sync", "", errno))
    }

    /// Makes everything here durable and, where there is an `owner`, gives it to that user and group. Files come first
    /// and each directory after what lies in it: until then the new owner cannot exchange what was looked at.
    ///
    /// # Errors
    /// Something is neither a directory nor a file with one name, or the system refuses. What was given by then stays
    /// so.
    pub fn settle(&self, owner: Option<(u32, u32)>) -> Result<(), ChangeError> {
        let ids = owner.map(|(uid, gid)| (Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid))));
        let found = self.list(MOST_ENTRIES)?;
        let directories = found.iter().filter(|found| found.is_directory());
        for file in found.iter().filter(|found| !found.is_directory()) {
            let name = file.name.to_string_lossy();
            let opened = self.file(&file.name)?;
            let status = fstat(&opened).map_err(|errno| self.failed("look at", &name, errno))?;
            if status.st_nlink != 1 {
                return Err(ChangeError::Linked(self.path.join(&file.name)));
            }
            if let Some((uid, gid)) = ids {
                fchown(&opened, uid, gid).map_err(|errno| self.failed("change the owner of", &name, errno))?;
            }
            fsync(&opened).map_err(|errno| self.failed("sync", &name, errno))?;
        }
        for directory in directories {
            self.below(&directory.name)?.settle(owner)?;
        }
        self.sync()?;
        if let Some((uid, gid)) = ids {
            // The directory itself: it is held open without a right to read it.
            fchownat(&self.directory, "", uid, gid, AtFlags::AT_EMPTY_PATH)
                .map_err(|errno| self.failed("change the owner of", "", errno))?;
        }
        Ok(())
    }

    /// Returns a path to this very directory for a program that is started here, whatever has its name by then. It
    /// holds in this process and until a child of it runs another program.
    pub fn as_working_directory(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}", self.directory.as_raw_fd()))
    }

    fn failed(&self, attempt: &'static str, name: &str, errno: Errno) -> ChangeError {
        ChangeError::Io { attempt, path: self.path.join(name), source: errno.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{MetadataExt, symlink};

    #[test]
    fn what_is_given_away_is_what_was_made_and_nothing_that_a_link_names() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        fs::create_dir_all(at("data/restored/member/wal")).unwrap();
        fs::write(at("data/restored/member/wal/0.wal"), "log").unwrap();
        fs::write(at("precious"), "root's").unwrap();
        let (owner, changed) = match nix::unistd::geteuid().is_root() {
            true => (Some((4711, 4712)), (4711, 4712)),
            false => (None, (nix::unistd::geteuid().as_raw(), nix::unistd::getegid().as_raw())),
        };
        let owned = |name: &str| fs::symlink_metadata(at(name)).map(|found| (found.uid(), found.gid())).unwrap();
        let before = owned("precious");

        let restored = Place::open(&at("data")).unwrap().below("restored").unwrap();
        restored.settle(owner).unwrap();
        for name in ["data/restored", "data/restored/member/wal", "data/restored/member/wal/0.wal"] {
            assert_eq!(owned(name), changed, "{name}");
        }
        let plant = |what: &dyn Fn()| {
            what();
            let refused = restored.settle(owner).unwrap_err().to_string();
            fs::remove_file(at("data/restored/member/snap")).unwrap();
            assert_eq!(owned("precious"), before, "{refused}");
            refused
        };
        let linked = plant(&|| symlink(at("precious"), at("data/restored/member/snap")).unwrap());
        assert!(linked.contains("is, or lies behind, a symbolic link"), "{linked}");
        let hard = plant(&|| fs::hard_link(at("precious"), at("data/restored/member/snap")).unwrap());
        assert!(hard.contains("has a second hard link"), "{hard}");
        let fifo = plant(&|| nix::unistd::mkfifo(&at("data/restored/member/snap"), Mode::S_IRWXU).unwrap());
        assert!(fifo.contains("which is the wrong file type there"), "{fifo}");
    }

    #[test]
    fn what_is_moved_lands_in_no_directory_that_a_link_names() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        fs::create_dir_all(at("data/member/wal")).unwrap();
        fs::create_dir(at("elsewhere")).unwrap();
        symlink(at("elsewhere"), at("data/archive")).unwrap();
        let data = Place::open(&at("data")).unwrap();
        assert!(matches!(data.make("archive", 0o755), Err(ChangeError::Read(ReadError::Link(_)))));
        fs::remove_file(at("data/archive")).unwrap();
        let archive = data.make("archive", 0o755).unwrap().make("1", 0o755).unwrap();
        assert!(data.hand_over("member", &archive).unwrap());
        assert!(!data.hand_over("member", &archive).unwrap(), "a run that was killed right behind it");
        archive.sync().unwrap();
        assert!(at("data/archive/1/member/wal").is_dir());
        assert_eq!(fs::read_dir(at("elsewhere")).unwrap().count(), 0);
        fs::create_dir(at("data/member")).unwrap();
        fs::write(at("data/member/new"), "").unwrap();
        assert!(data.hand_over("member", &archive).is_err(), "nothing that was archived is replaced");
        archive.make("empty", 0o700).unwrap();
        archive.remove_empty("empty").unwrap();
        assert!(archive.remove_empty("member").is_err());
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test is about a program")]
    fn a_program_works_in_the_directory_that_was_opened_whatever_has_its_name_by_then() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        let place = Place::open(root.path()).unwrap().make("mine", 0o700).unwrap();
        fs::rename(at("mine"), at("moved")).unwrap();
        symlink("/", at("mine")).unwrap();
        let mut program = std::process::Command::new("touch");
        assert!(program.arg("here").current_dir(place.as_working_directory()).status().unwrap().success());
        assert!(at("moved/here").exists());
    }
}
