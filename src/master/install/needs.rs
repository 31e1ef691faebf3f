//! The needs of the units that the table does not place, and whether the tree meets them: programs of the right
//! machine, an etcd whose members can be changed, a systemd that knows the units' words.
//!
//! It rests on what is readable alone: nothing of the tree is run. What cannot be read is unknown; it fails no build.

use super::elf::Machine;
use super::{EntryState, TreeKind};
use quorate_etcd::service::version;
use quorate_etcd::service::version::Soundness;
use std::path::{Path, PathBuf};

/// The oldest systemd that masters support.
const OLDEST_SYSTEMD: u32 = 249;
/// The oldest one that leaves out nothing of them: `PrivateUsers=identity` (systemd.exec(5)).
const WHOLE_SYSTEMD: u32 = 257;

/// The state of a program in the tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    /// Nothing is there, in the tree.
    Absent,
    /// Something else than a file.
    Odd,
    /// A file without a byte.
    Empty,
    /// Its permission bits let no user run it.
    NotExecutable,
    /// It names another program that runs it.
    Script,
    /// Neither a script nor an ELF program.
    NoProgram,
    /// Built for this machine.
    Built(Machine),
}

/// The programs, units and settings that were found in an operating system tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageInventory {
    /// The kind of the tree.
    pub kind: TreeKind,
    /// The architecture that an extension is for, as it says itself.
    pub architecture: Option<(PathBuf, String)>,
    /// systemd itself, where the tree has it.
    pub manager: Program,
    /// Each program that a unit starts: its path, the units that start it, its state.
    pub programs: Vec<(PathBuf, String, Program)>,
    /// The loader of the programs that are placed, if the tree lacks it.
    pub no_loader: Option<PathBuf>,
    /// The version of systemd, where it can be read.
    pub systemd: Option<u32>,
    /// The version of etcd, where it can be read.
    pub etcd: Option<String>,
}

/// Something without which a unit does not work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lack {
    /// Relative to the root of the tree.
    pub path: PathBuf,
    /// Missing or unusable.
    pub state: EntryState,
    /// The fault, and the units that it concerns.
    pub why: String,
}

/// The findings about a tree.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// The things that have to change before the image works.
    pub lacks: Vec<Lack>,
    /// Things worth knowing.
    pub notes: Vec<String>,
}

/// Returns what the tree is built for, and the file that says so; nothing when nothing does.
pub fn machine(stock: &ImageInventory) -> Option<(PathBuf, String)> {
    let built = |path: &Path, program: &Program| match program {
        Program::Built(machine) => Some((path.to_owned(), machine.to_string())),
        _ => None,
    };
    // An extension may leave it open: '_any'.
    let own = stock.architecture.clone().filter(|(_, name)| name != "_any");
    let mut programs = stock.programs.iter().filter_map(|(path, _, program)| built(path, program));
    own.or_else(|| built(Path::new(MANAGER), &stock.manager)).or_else(|| programs.next())
}

/// The program of systemd itself.
pub const MANAGER: &str = "usr/lib/systemd/systemd";
/// The program of etcd.
pub const ETCD: &str = "usr/bin/etcd";

/// Returns whether the tree has what the units need, of programs built for `own`.
pub fn judge(stock: &ImageInventory, own: Machine) -> Needs {
    let mut needs = Needs::default();
    // The image that is extended brings it.
    if let Some(path) = stock.no_loader.clone().filter(|_| stock.kind == TreeKind::System) {
        needs.lacks.push(Lack {
            path,
            state: EntryState::Missing,
            why: "quorate was built against a C library that is not in the image, and does not start without its loader; \
                  build both programs for this image, and name them: --quorate PATH --vrrpd PATH"
                .into(),
        });
    }
    for (path, units, program) in &stock.programs {
        let wrong = match program {
            Program::Absent if stock.kind == TreeKind::Extension => {
                needs
                    .notes
                    .push(format!("/{} has to be in the image that is extended: {units} starts it", path.display()));
                continue;
            }
            Program::Script => continue,
            Program::Built(machine) if *machine == own => continue,
            Program::Absent => "put it into the image: ",
            Program::Odd => "it is no file; ",
            Program::Empty => "it is empty; ",
            Program::NotExecutable => "its mode lets no user run it; ",
            Program::NoProgram => "it is no program; ",
            Program::Built(machine) => &format!("it is built for {machine}, not for {own}; "),
        };
        let state = if *program == Program::Absent { EntryState::Missing } else { EntryState::Unusable };
        needs.lacks.push(Lack { path: path.clone(), state, why: format!("{wrong}{units} starts it") });
    }
    match (&stock.etcd, stock.programs.iter().find(|(path, ..)| path == Path::new(ETCD))) {
        (Some(etcd), _) => match (version::judge(etcd), version::advice(etcd)) {
            (Soundness::Refused { why }, _) => needs.lacks.push(Lack {
                path: ETCD.into(),
                state: EntryState::Unusable,
                why: format!("a master of this image {why}"),
            }),
            (_, Some((what, remedy))) => needs.notes.push(format!("a master of this image {what}; {remedy}")),
            (_, None) => {}
        },
        (None, Some((_, _, Program::Built(_) | Program::Script))) => needs
            .notes
            .push(format!("the version of /{ETCD} is unknown without running it; see 'quorate status' on a host")),
        (None, _) => {}
    }
    match stock.systemd {
        Some(version) if version < OLDEST_SYSTEMD => needs.lacks.push(Lack {
            path: MANAGER.into(),
            state: EntryState::Unusable,
            why: format!("it is systemd {version}; the units need {OLDEST_SYSTEMD}"),
        }),
        Some(version) if version < WHOLE_SYSTEMD => needs.notes.push(format!(
            "systemd {version} leaves out part of the units: PrivateUsers=identity needs {WHOLE_SYSTEMD}, ImportCredential= \
             (a manifest in a system credential) needs 254"
        )),
        _ => {}
    }
    if stock.kind == TreeKind::Extension {
        needs.notes.push(
            "add 'KeepConfiguration=yes' to the .network file of the VIP's link in the base image; this tree does not \
             contain that file"
                .into(),
        );
    }
    needs
}

/// Returns the version of an etcd program: what the Go compiler wrote down of its modules, or else what dpkg knows of
/// the package.
pub fn etcd_version(program: &[u8], dpkg: Option<&str>) -> Option<String> {
    // "dep\tgo.etcd.io/etcd/api/v3\tv3.5.33\t": the modules of etcd have one version.
    let mut words = program.split(|byte| *byte == b'\t').peekable();
    while let Some(word) = words.next() {
        let is_module = [&b"go.etcd.io/etcd/server/v3"[..], b"go.etcd.io/etcd/api/v3"].contains(&word);
        let version = words.peek().filter(|_| is_module).and_then(|next| number(next.strip_prefix(b"v")?));
        if version.is_some() {
            return version;
        }
    }
    let paragraph = dpkg?.split("\n\n").find(|paragraph| {
        let field = |wanted: &str| paragraph.lines().any(|line| line == wanted);
        field("Status: install ok installed") && (field("Package: etcd-server") || field("Package: etcd"))
    })?;
    let version = paragraph.lines().find_map(|line| line.strip_prefix("Version: "))?;
    number(version.split_once(':').map_or(version, |(_, version)| version).as_bytes())
}

/// Returns the number that a text begins with: digits and points.
fn number(text: &[u8]) -> Option<String> {
    let number: String =
        text.iter().map(|byte| char::from(*byte)).take_while(|c| c.is_ascii_digit() || *c == '.').take(16).collect();
    (number.split('.').count() == 3 && number.split('.').all(|part| !part.is_empty())).then_some(number)
}

/// Returns the version of systemd by the names of the files that lie beside its shared library:
/// `libsystemd-shared-257.so`, `libsystemd-shared-257.9-1.fc42.so`.
pub fn systemd_version<'a>(names: impl Iterator<Item = &'a str>) -> Option<u32> {
    let versions = names.filter_map(|name| name.strip_prefix("libsystemd-shared-")).filter_map(|rest| {
        let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
        digits.parse().ok()
    });
    versions.max()
}

#[cfg(test)]
mod tests;
