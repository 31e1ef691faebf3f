//! `quorate install`: adds quorate to an operating system tree, for an image or a package.
//!
//! [`layout`] lists every file, [`tree`] writes or compares them, and [`needs`] checks what the units require. They run
//! no program of the tree, so it may be of another architecture. They touch `/` only if the user names it as the tree.
//!
//! It may use no other folder.

pub mod elf;
pub mod layout;
pub mod needs;
pub mod server;
pub mod tree;

use std::fmt;
use std::path::PathBuf;

/// The bytes that the table itself does not carry: they come with the command.
#[derive(Clone)]
pub struct Payload {
    /// The program `quorate`.
    pub quorate: Vec<u8>,
    /// The program `quorate-vrrpd`.
    pub vrrpd: Vec<u8>,
    /// The `allowed_signers` file.
    pub trust: Vec<u8>,
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Payload")
            .field("quorate", &self.quorate.len())
            .field("vrrpd", &self.vrrpd.len())
            .field("trust", &self.trust.len())
            .finish()
    }
}

/// One entry of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The path, relative to the root of the tree.
    pub path: PathBuf,
    /// The content that lands there.
    pub content: Content<'a>,
}

/// The content of an entry.
#[derive(Clone, PartialEq, Eq)]
pub enum Content<'a> {
    /// A regular file.
    File {
        /// All of its bytes.
        bytes: &'a [u8],
        /// Permission bits.
        mode: u32,
    },
    /// A directory, with whatever is in it.
    Directory {
        /// Permission bits.
        mode: u32,
    },
    /// A symbolic link.
    Link {
        /// The target, as seen from the running system.
        target: PathBuf,
    },
}

impl fmt::Debug for Content<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Content::File { bytes, mode } => write!(f, "File({} bytes, {mode:#o})", bytes.len()),
            Content::Directory { mode } => write!(f, "Directory({mode:#o})"),
            Content::Link { target } => write!(f, "Link({})", target.display()),
        }
    }
}

/// The kind of a tree, by what it is the root of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TreeKind {
    /// An operating system.
    System,
    /// A system extension (systemd-sysext(8)), which is laid over the /usr of an operating system and has nothing else.
    Extension,
}

/// The state of the tree against one entry before anything was done about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum EntryState {
    /// It is as the table has it.
    Same,
    /// Nothing is there.
    Missing,
    /// Something else is there: other bytes, another kind of file, a link to elsewhere.
    Changed,
    /// The bytes are right, the permission bits are not.
    WrongMode,
    /// A file that the image's builder put there cannot do what our units need of it.
    Unusable,
}

impl fmt::Display for EntryState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            EntryState::Same => "unchanged",
            EntryState::Missing => "missing",
            EntryState::Changed => "changed",
            EntryState::WrongMode => "wrong mode",
            EntryState::Unusable => "unusable",
        })
    }
}
