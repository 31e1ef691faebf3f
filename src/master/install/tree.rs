//! Puts the table into a tree, or compares the tree with it.
//!
//! Every path is resolved inside the tree (openat2(2) with `RESOLVE_IN_ROOT`): a link such as `/lib -> /usr/lib`
//! leads where it would lead on the running system, and no link leads out of the tree. What is done then goes by the
//! descriptor of the directory and a bare name (`held`), so that nothing that changes in the tree meanwhile leads out
//! either. A file is replaced as a whole, and only when it differs, so that installing twice changes nothing and keeps
//! every timestamp.

mod held;
mod stock;

use self::held::Held;
use super::elf::Machine;
use super::{Content, Entry, EntryState, Payload, TreeKind, layout};
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use nix::sys::stat::{SFlag, fstat};
use quorate_model::trust::keyring::Keyring;
use quorate_model::trust::policy::Policy;
use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

/// The reason why a tree was not installed into, or not compared.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    /// The directory itself cannot be opened.
    #[error("cannot open the tree '{}'", root.display())]
    Root {
        /// As named on the command line.
        root: PathBuf,
        source: io::Error,
    },
    /// `/` was named without consent.
    #[error("'{}' is the running system: name the directory of the image, or add --yes inside a container build", root.display())]
    RunningSystem {
        /// As named on the command line.
        root: PathBuf,
    },
    /// Nothing in it says that it is an operating system.
    #[error(
        "'{}' is neither an operating system tree (no usr/lib/os-release or etc/os-release) nor a system extension \
         (no usr/lib/extension-release.d/extension-release.NAME): name the root of the image",
        root.display()
    )]
    NotATree {
        /// As named on the command line.
        root: PathBuf,
    },
    /// A file that comes with the command cannot be read.
    #[error("cannot read {what} '{}'", path.display())]
    Payload {
        /// The kind of file that it was to become.
        what: &'static str,
        /// The place where it was looked for.
        path: PathBuf,
        source: io::Error,
    },
    /// A file that is to be placed as a program is none, or another one.
    #[error("'{}' is not the {what} to place: {why}", path.display())]
    Program {
        /// The kind of file that it was to become.
        what: &'static str,
        /// The place where it was looked for.
        path: PathBuf,
        /// The fault, in words.
        why: String,
    },
    /// The programs to place do not run in the tree.
    #[error(
        "quorate is built for {own}, and the tree for {theirs} ('{told_by}'): build both programs for {theirs} and name \
         them, --quorate PATH --vrrpd PATH"
    )]
    Architecture {
        /// The machine that the programs are built for.
        own: String,
        /// The machine that the tree is built for.
        theirs: String,
        /// The file of the tree that says so.
        told_by: String,
    },
    /// The trust file would leave the image with fewer signers than it seems to name.
    #[error("'{}' is not a usable list of signers: {why}", path.display())]
    Trust {
        /// As named on the command line.
        path: PathBuf,
        /// The fault, in words.
        why: String,
    },
    /// An operation inside the tree failed.
    #[error("cannot {attempt} '/{}' of the tree", path.display())]
    Tree {
        /// The call that failed.
        attempt: &'static str,
        /// Relative to the root of the tree.
        path: PathBuf,
        source: io::Error,
    },
    /// Something of another kind lies where an entry belongs.
    #[error("'/{}' of the tree is {kind}, where {wanted} belongs: take it out of the tree", path.display())]
    InTheWay {
        /// Relative to the root of the tree.
        path: PathBuf,
        /// A noun with its article.
        kind: &'static str,
        /// The same.
        wanted: &'static str,
    },
}

/// The answer to whether the tree may be the system that is running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunningSystem {
    /// Refuse it.
    Refused,
    /// The caller means it, as in a container build.
    Allowed,
}

/// A program with debug information fits (512 MiB).
const MOST_PROGRAM_BYTES: u64 = 512 << 20;

impl Payload {
    /// Reads what comes with the command; without a trust file it is for a package.
    ///
    /// # Errors
    /// Names the file that cannot be read.
    pub fn read(quorate: &Path, vrrpd: &Path, trust: Option<&Path>) -> Result<Self, InstallError> {
        let read = |what, path: &Path, most| {
            quorate_base::limited::read(path, most).map_err(|source| InstallError::Payload {
                what,
                path: path.to_owned(),
                source,
            })
        };
        let payload = Self {
            quorate: read("the program", quorate, MOST_PROGRAM_BYTES)?,
            vrrpd: read("the VRRP daemon", vrrpd, MOST_PROGRAM_BYTES)?,
            trust: trust
                .map(|trust| read("the trust file", trust, quorate_model::trust::keyring::MOST_BYTES))
                .transpose()?
                .unwrap_or_default(),
        };
        let is = |what, path: &Path, bytes: &[u8]| {
            let none = || "it is no ELF program".to_owned();
            let program = |why| InstallError::Program { what, path: path.to_owned(), why };
            Machine::of(bytes).ok_or_else(none).map_err(program)
        };
        let own = is("program", quorate, &payload.quorate)?;
        let daemon = is("VRRP daemon", vrrpd, &payload.vrrpd)?;
        if own != daemon {
            let why = format!("it is built for {daemon}, and quorate for {own}");
            return Err(InstallError::Program { what: "VRRP daemon", path: vrrpd.to_owned(), why });
        }
        match trust.and_then(|trust| Some((trust, unusable(&payload.trust)?))) {
            Some((trust, why)) => Err(InstallError::Trust { path: trust.to_owned(), why }),
            None => Ok(payload),
        }
    }

    /// Judges whether the program that was named is of the version of this one, whose units are placed.
    ///
    /// # Errors
    /// It is not.
    pub fn of_this_version(&self, quorate: &Path) -> Result<(), InstallError> {
        if layout::carried_by(&self.quorate) {
            return Ok(());
        }
        let why = "its units differ from this program's; use the same version for both".to_owned();
        Err(InstallError::Program { what: "program", path: quorate.to_owned(), why })
    }
}

/// Returns what is wrong with a trust file. An image without a trusted key never accepts a manifest, and a signer whose
/// line is spoiled would be missed only when their signature is needed: both are mistakes of the build.
fn unusable(trust: &[u8]) -> Option<String> {
    let Ok(text) = std::str::from_utf8(trust) else { return Some("it is not UTF-8; save it as UTF-8".into()) };
    let keyring = Keyring::parse(text, Policy::default());
    match keyring.spoiled().first() {
        Some(spoiled) => Some(spoiled.clone()),
        None => keyring.is_empty().then(|| "it names no key that may sign manifests".into()),
    }
}

/// An operating system tree.
#[derive(Debug)]
pub struct Tree {
    root: Held,
    kind: TreeKind,
}

impl Tree {
    /// Opens the tree below `root`.
    ///
    /// # Errors
    /// When it cannot be opened, is no operating system, or is the running one without consent.
    pub fn open(root: &Path, running: RunningSystem) -> Result<Self, InstallError> {
        let named = || root.to_owned();
        let unreadable = |error: Errno| InstallError::Root { root: named(), source: error.into() };
        let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let open = |path: &Path| nix::fcntl::open(path, flags, nix::sys::stat::Mode::empty()).map_err(unreadable);
        let identity = |fd: &OwnedFd| fstat(fd).map(|stat| (stat.st_dev, stat.st_ino)).map_err(unreadable);
        let mut tree = Self { root: Held(open(root)?), kind: TreeKind::System };
        if running == RunningSystem::Refused && identity(&tree.root.0)? == identity(&open(Path::new("/"))?)? {
            return Err(InstallError::RunningSystem { root: named() });
        }
        let marks = ["usr/lib/os-release", "etc/os-release"];
        if marks.into_iter().any(|mark| tree.resolve(Path::new(mark), OFlag::O_PATH).is_ok()) {
            return Ok(tree);
        }
        if tree.extension_release()?.is_none() {
            return Err(InstallError::NotATree { root: named() });
        }
        tree.kind = TreeKind::Extension;
        Ok(tree)
    }

    /// Returns the kind of the tree.
    pub fn kind(&self) -> TreeKind {
        self.kind
    }

    /// Returns the names of the `.network` files that the image's builder put into the tree, in order, each once.
    /// systemd numbers its own 80 to 89; they are for containers and virtual machines of the host, not for its links.
    ///
    /// # Errors
    /// When a directory that exists cannot be read.
    pub fn network_files(&self) -> Result<Vec<String>, InstallError> {
        let mut names = Vec::new();
        for place in ["etc/systemd/network", "usr/lib/systemd/network"] {
            let place = Path::new(place);
            let failed = |source| InstallError::Tree { attempt: "list", path: place.to_owned(), source };
            let Some(directory) = self.directory(place)? else { continue };
            for name in directory.names().map_err(failed)? {
                let builders = |name: &&str| name.ends_with(".network") && !name.starts_with('8');
                names.extend(name.to_str().filter(builders).map(str::to_owned));
            }
        }
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// Returns how the tree stands against `entry`.
    ///
    /// # Errors
    /// When what is there cannot be read.
    pub fn state(&self, entry: &Entry<'_>) -> Result<EntryState, InstallError> {
        let failed = |source| InstallError::Tree { attempt: "read", path: entry.path.clone(), source };
        let Some(directory) = self.directory(parent(&entry.path))? else { return Ok(EntryState::Missing) };
        let name = name(&entry.path);
        let Some(found) = directory.look(name).map_err(failed)? else { return Ok(EntryState::Missing) };
        let (same, mode) = match &entry.content {
            Content::Directory { mode } => (held::kind(&found) == SFlag::S_IFDIR, Some(*mode)),
            Content::Link { target } => (directory.target(name).as_ref() == Some(target), None),
            // Nothing else is opened: a device would notice.
            Content::File { mode, .. } if held::kind(&found) != SFlag::S_IFREG => (false, Some(*mode)),
            Content::File { bytes, mode } => {
                let read = directory.read(name, bytes.len()).map_err(failed)?;
                (read.as_deref() == Some(*bytes), Some(*mode))
            }
        };
        Ok(match mode {
            _ if !same => EntryState::Changed,
            Some(mode) if held::mode(&found) != mode => EntryState::WrongMode,
            _ => EntryState::Same,
        })
    }

    /// Makes the tree have `entry`; returns how it stood before.
    ///
    /// # Errors
    /// Names the path in the tree; what was there before is still there.
    pub fn place(&self, entry: &Entry<'_>) -> Result<EntryState, InstallError> {
        let state = self.state(entry)?;
        if state == EntryState::Same {
            return Ok(state);
        }
        let failed = |source| InstallError::Tree { attempt: "place", path: entry.path.clone(), source };
        let directory = self.make_directory(parent(&entry.path))?;
        let name = name(&entry.path);
        let found = directory.look(name).map_err(failed)?.map(|found| held::kind(&found));
        let (placed, wanted) = match &entry.content {
            Content::File { bytes, mode } => (directory.replace(name, bytes, *mode), "a file"),
            Content::Link { target } => (directory.link(name, target), "a link"),
            Content::Directory { mode } if found == Some(SFlag::S_IFDIR) => {
                (directory.set_mode(name, *mode).map(drop), "a directory")
            }
            Content::Directory { mode } => {
                // Where a link leads to is not ours: like a link where a file belongs it gives way, and its target
                // stays.
                let gone = if found == Some(SFlag::S_IFLNK) { directory.remove(name) } else { Ok(()) };
                (gone.and_then(|()| directory.make(name, *mode)).map(drop), "a directory")
            }
        };
        placed.map(|()| state).map_err(|error| in_the_way(&entry.path, found, wanted, error))
    }

    /// Returns a directory of the tree, links followed inside the tree; `None` when it is not there.
    fn directory(&self, path: &Path) -> Result<Option<Held>, InstallError> {
        match self.resolve(path, OFlag::O_PATH | OFlag::O_DIRECTORY) {
            Ok(found) => Ok(Some(Held(found))),
            Err(Errno::ENOENT) => Ok(None),
            Err(error) => {
                Err(InstallError::Tree { attempt: "open", path: path.to_owned(), source: io::Error::from(error) })
            }
        }
    }

    /// Returns the same, made with its parents when it is not there.
    fn make_directory(&self, path: &Path) -> Result<Held, InstallError> {
        if let Some(directory) = self.directory(path)? {
            return Ok(directory);
        }
        let above = self.make_directory(parent(path))?;
        above.make(name(path), 0o755).map_err(|error| {
            let found = above.look(name(path)).ok().flatten().map(|found| held::kind(&found));
            in_the_way(path, found, "a directory", error)
        })
    }

    #[expect(clippy::disallowed_methods, reason = "a build host runs this, outside every unit")]
    fn resolve(&self, path: &Path, flags: OFlag) -> Result<OwnedFd, Errno> {
        let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
        let how = OpenHow::new().flags(flags | OFlag::O_CLOEXEC).resolve(ResolveFlag::RESOLVE_IN_ROOT);
        // EAGAIN: something was renamed meanwhile, and the kernel cannot tell whether '..' stays inside.
        let mut tries = (0..8).map(|_| openat2(&self.root.0, path, how));
        tries.find(|tried| !matches!(tried, Err(Errno::EAGAIN))).unwrap_or(Err(Errno::EAGAIN))
    }
}

/// Returns what keeps an entry from being placed: something of another kind, or what the system says.
fn in_the_way(path: &Path, found: Option<SFlag>, wanted: &'static str, source: io::Error) -> InstallError {
    let path = path.to_owned();
    let kind = match (found, wanted) {
        (Some(SFlag::S_IFLNK), "a directory") => "a link that leads nowhere inside the tree",
        (Some(SFlag::S_IFDIR), "a file" | "a link") => "a directory",
        (Some(SFlag::S_IFREG), "a directory") => "a file",
        (Some(found), "a directory") if found != SFlag::S_IFDIR => "a device, socket or FIFO",
        _ => return InstallError::Tree { attempt: "place", path, source },
    };
    InstallError::InTheWay { path, kind, wanted }
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new(""))
}

fn name(path: &Path) -> &OsStr {
    path.file_name().unwrap_or_default()
}

#[cfg(test)]
mod hostile;
#[cfg(test)]
mod programs;
#[cfg(test)]
mod tests;
