//! Reads of a tree what the units need besides the table. Nothing of the tree is run.

use super::held::{self, Held};
use super::{InstallError, Tree};
use crate::install::elf::Machine;
use crate::install::needs::{ImageInventory, Needs, Program};
use crate::install::{Payload, TreeKind, elf, layout, needs, server};
use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::sys::stat::{SFlag, fstat};
use quorate_base::sanitize;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Several times what the largest etcd has.
const MOST_PROGRAM_BYTES: u64 = 256 << 20;
/// Enough for the header of a program, and for the first line of a script.
const HEADER_BYTES: u64 = 64;
/// A dpkg that knows some ten thousand packages.
const MOST_TEXT_BYTES: u64 = 32 << 20;
const RELEASES: &str = "usr/lib/extension-release.d";

impl Tree {
    /// Returns whether the tree has what the units need.
    ///
    /// # Errors
    /// When the programs are built for another machine than the tree, or something that is there cannot be read.
    pub fn needs(&self, payload: &Payload) -> Result<Needs, InstallError> {
        let stock = self.stock(elf::loader(&payload.quorate).map(Path::new))?;
        let Some(own) = Machine::of(&payload.quorate) else { return Ok(Needs::default()) };
        match needs::machine(&stock) {
            Some((told_by, theirs)) if theirs != own.to_string() => Err(InstallError::Architecture {
                own: own.to_string(),
                theirs: sanitize::line(&theirs),
                told_by: format!("/{}", sanitize::path(&told_by)),
            }),
            _ => Ok(needs::judge(&stock, own)),
        }
    }

    /// Returns a note for each thing that a server's image should have and this tree lacks.
    pub fn server_notes(&self) -> Vec<String> {
        if self.kind == TreeKind::Extension {
            return Vec::new();
        }
        let modules = Path::new("usr/lib/modules");
        let kernels = self.names(modules).unwrap_or_default();
        let lists = kernels
            .iter()
            .flat_map(|kernel| ["modules.order", "modules.builtin"].map(|list| modules.join(kernel).join(list)));
        let drivers: Vec<u8> = lists.filter_map(|list| self.bytes(&list, MOST_TEXT_BYTES).ok()?).flatten().collect();
        server::notes(|path| self.resolve(Path::new(path), OFlag::O_PATH).is_ok(), &String::from_utf8_lossy(&drivers))
    }

    fn stock(&self, loader: Option<&Path>) -> Result<ImageInventory, InstallError> {
        let mut programs = Vec::new();
        for (program, units) in layout::programs() {
            let path = PathBuf::from(program.trim_start_matches('/'));
            let state = self.program(&path)?;
            programs.push((path, units.join(", "), state));
        }
        let text = |path: &str| -> Result<Option<String>, InstallError> {
            let bytes = self.bytes(Path::new(path), MOST_TEXT_BYTES)?;
            Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
        };
        let etcd = self.bytes(Path::new(needs::ETCD), MOST_PROGRAM_BYTES)?.filter(|bytes| !bytes.is_empty());
        let version = match etcd {
            Some(etcd) => needs::etcd_version(&etcd, text("var/lib/dpkg/status")?.as_deref()),
            None => None,
        };
        let architecture = match self.extension_release()?.filter(|_| self.kind == TreeKind::Extension) {
            Some(path) => {
                let release = self.bytes(&path, HEADER_BYTES * 64)?.unwrap_or_default();
                let release = String::from_utf8_lossy(&release).into_owned();
                let named = release.lines().find_map(|line| line.strip_prefix("ARCHITECTURE="));
                named.map(|name| (path, name.trim_matches(['"', '\'']).to_owned()))
            }
            None => None,
        };
        Ok(ImageInventory {
            kind: self.kind,
            architecture,
            manager: self.program(Path::new(needs::MANAGER))?,
            programs,
            no_loader: loader
                .map(|path| path.strip_prefix("/").unwrap_or(path).to_owned())
                .filter(|path| matches!(self.resolve(path, OFlag::O_PATH), Err(Errno::ENOENT | Errno::ENOTDIR))),
            systemd: self.systemd_version()?,
            etcd: version,
        })
    }

    /// Returns the file that makes a tree a system extension.
    pub(super) fn extension_release(&self) -> Result<Option<PathBuf>, InstallError> {
        let mut names = self.names(Path::new(RELEASES))?;
        names.sort();
        let release = names.into_iter().find(|name| name.starts_with("extension-release."));
        Ok(release.map(|name| Path::new(RELEASES).join(name)))
    }

    fn systemd_version(&self) -> Result<Option<u32>, InstallError> {
        let mut libraries = vec![PathBuf::from("usr/lib"), PathBuf::from("usr/lib64")];
        // Where the distribution keeps several architectures beside one another.
        let triples = self.names(Path::new("usr/lib"))?.into_iter().filter(|name| name.contains("-linux-"));
        libraries.extend(triples.map(|name| Path::new("usr/lib").join(name)));
        let mut names = Vec::new();
        for library in libraries {
            names.extend(self.names(&library.join("systemd"))?);
        }
        Ok(needs::systemd_version(names.iter().map(String::as_str)))
    }

    fn program(&self, path: &Path) -> Result<Program, InstallError> {
        let Some(file) = self.regular(path)? else {
            let found = self.resolve(path, OFlag::O_PATH).is_ok();
            return Ok(if found { Program::Odd } else { Program::Absent });
        };
        let status = fstat(&file).map_err(|error| failed(path, error.into()))?;
        let header = read(file, path, HEADER_BYTES)?;
        Ok(match Machine::of(&header) {
            _ if header.is_empty() => Program::Empty,
            _ if held::mode(&status) & 0o111 == 0 => Program::NotExecutable,
            Some(machine) => Program::Built(machine),
            None if header.starts_with(b"#!") => Program::Script,
            None => Program::NoProgram,
        })
    }

    /// Returns the first bytes of a file, links followed inside the tree; nothing when none is there.
    fn bytes(&self, path: &Path, most: u64) -> Result<Option<Vec<u8>>, InstallError> {
        self.regular(path)?.map(|file| read(file, path, most)).transpose()
    }

    /// Opens a regular file; nothing else is opened, since a device would notice.
    fn regular(&self, path: &Path) -> Result<Option<File>, InstallError> {
        let failed = |error: Errno| failed(path, error.into());
        let is_regular = |found: &_| fstat(found).map(|status| held::kind(&status) == SFlag::S_IFREG);
        match self.resolve(path, OFlag::O_PATH) {
            Ok(found) if is_regular(&found).map_err(failed)? => {}
            Ok(_) | Err(Errno::ENOENT | Errno::ENOTDIR | Errno::ELOOP) => return Ok(None),
            Err(error) => return Err(failed(error)),
        }
        let file = self.resolve(path, OFlag::O_RDONLY | OFlag::O_NONBLOCK | OFlag::O_NOCTTY).map_err(failed)?;
        Ok(is_regular(&file).map_err(failed)?.then(|| File::from(file)))
    }

    /// Returns the names in a directory that are text; none when it is not there.
    fn names(&self, path: &Path) -> Result<Vec<String>, InstallError> {
        let names = match self.resolve(path, OFlag::O_PATH | OFlag::O_DIRECTORY) {
            Ok(directory) => Held(directory).names().map_err(|error| failed(path, error))?,
            Err(Errno::ENOENT | Errno::ENOTDIR) => Vec::new(),
            Err(error) => return Err(failed(path, error.into())),
        };
        Ok(names.into_iter().filter_map(|name| name.into_string().ok()).collect())
    }
}

fn read(file: File, path: &Path, most: u64) -> Result<Vec<u8>, InstallError> {
    let mut bytes = Vec::new();
    file.take(most).read_to_end(&mut bytes).map_err(|error| failed(path, error))?;
    Ok(bytes)
}

fn failed(path: &Path, source: io::Error) -> InstallError {
    InstallError::Tree { attempt: "read", path: path.to_owned(), source }
}
