//! `quorate install`: the image build step.

use super::man;
use crate::cli::completions;
use anyhow::Context as _;
use clap_complete::Shell;
use quorate_base::exit::Exit;
use quorate_base::{sanitize, sayln};
use quorate_master::install::needs::Lack;
use quorate_master::install::tree::{InstallError, RunningSystem, Tree};
use quorate_master::install::{Content, Entry, EntryState, Payload, TreeKind, layout};
use std::path::{Path, PathBuf};

/// Puts quorate into an operating system tree: programs, units, presets, trust, manuals.
#[derive(Debug, clap::Args)]
#[command(group(clap::ArgGroup::new("trusted").required(true)))]
pub struct InstallArgs {
    /// Root directory of the tree
    #[arg(long, value_name = "ROOT")]
    root: PathBuf,
    /// The allowed_signers file whose keys may sign manifests for this image
    #[arg(long, value_name = "FILE", group = "trusted")]
    trust: Option<PathBuf>,
    /// Lay the files out for a package or system extension. The host keeps its signers in /etc/quorate/trust, and
    /// 'systemctl enable --now quorate.target' turns quorate on
    #[arg(long, group = "trusted")]
    packaged: bool,
    /// The quorate program to install, of the same version, for another architecture [default: this program]
    #[arg(long, value_name = "PATH", requires = "vrrpd")]
    quorate: Option<PathBuf>,
    /// The VRRP daemon to install [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    vrrpd: Option<PathBuf>,
    /// Change nothing; exit 0 if the tree is complete and current, otherwise 4
    #[arg(long)]
    check: bool,
    /// Allow ROOT to be the running system, as in a container build
    #[arg(long)]
    yes: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// The state of one path, before and after.
#[derive(Debug, serde::Serialize)]
struct Report {
    path: PathBuf,
    found: EntryState,
    placed: bool,
    /// The fault that the image's builder has to mend.
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<String>,
}

/// Runs the verb.
///
/// # Errors
/// When the tree is refused or cannot be written; what was placed before stays and the next run goes on from there.
pub fn run(args: &InstallArgs) -> anyhow::Result<Exit> {
    let this = std::env::current_exe().context("cannot find the running program")?;
    let program = args.quorate.clone().unwrap_or(this);
    let vrrpd = args.vrrpd.clone().unwrap_or_else(|| daemon_of(&program));
    let running = if args.yes { RunningSystem::Allowed } else { RunningSystem::Refused };
    let tree = Tree::open(&args.root, running).map_err(with_exit_code)?;
    let payload = Payload::read(&program, &vrrpd, args.trust.as_deref()).map_err(with_exit_code)?;
    if args.quorate.is_some() {
        payload.of_this_version(&program).map_err(with_exit_code)?;
    }
    let needs = tree.needs(&payload).map_err(with_exit_code)?;
    let mut reports = Vec::new();
    let manuals = manuals()?;
    let manuals = manuals
        .iter()
        .map(|(path, bytes)| Entry { path: path.clone(), content: Content::File { bytes, mode: MANUAL_MODE } });
    let table = layout::table(&payload, &tree.network_files()?).into_iter().chain(manuals);
    let table: Vec<_> = match tree.kind() {
        _ if args.packaged => layout::in_package(table).collect(),
        TreeKind::Extension => table.filter_map(layout::in_extension).collect(),
        TreeKind::System => table.collect(),
    };
    for entry in table {
        let found = if args.check { tree.state(&entry)? } else { tree.place(&entry)? };
        let placed = !args.check && found != EntryState::Same;
        if !args.json {
            let path = sanitize::path(&entry.path);
            sayln!("{:<10} /{path}{}", word(found, placed), detail(&entry.content));
        }
        reports.push(Report { path: entry.path, found, placed, why: None });
    }
    for Lack { path, state, why } in needs.lacks {
        if !args.json {
            sayln!("{state:<10} /{}: {}", path.display(), sanitize::sentence(&why));
        }
        reports.push(Report { path, found: state, placed: false, why: Some(why) });
    }
    if args.json {
        sayln!("{}", serde_json::to_string_pretty(&reports)?);
    } else {
        sayln!("{}", summary(&reports));
        let server = if args.check { tree.server_notes() } else { Vec::new() };
        needs.notes.iter().chain(&server).for_each(|note| sayln!("note: {}", sanitize::sentence(note)));
    }
    let different = reports.iter().any(|report| report.found != EntryState::Same);
    Ok(if args.check && different { Exit::Pending } else { Exit::Fine })
}

/// Returns the VRRP daemon that belongs to `program`: beside it, or where a package puts it.
fn daemon_of(program: &Path) -> PathBuf {
    let beside = program.with_file_name("quorate-vrrpd");
    let packaged = program.with_file_name("../lib/quorate/quorate-vrrpd");
    if !beside.exists() && packaged.exists() { packaged } else { beside }
}

const MANUAL_MODE: u32 = 0o644;

/// Returns manual pages and completions, made from the definitions of this very program.
fn manuals() -> anyhow::Result<Vec<(PathBuf, Vec<u8>)>> {
    let mut manuals = Vec::new();
    for page in man::pages()? {
        let section = page.name.rsplit('.').next().unwrap_or_default();
        manuals.push((Path::new("usr/share/man").join(format!("man{section}")).join(&page.name), page.content));
    }
    for (shell, place) in [
        (Shell::Bash, "usr/share/bash-completion/completions/quorate"),
        (Shell::Zsh, "usr/share/zsh/site-functions/_quorate"),
        (Shell::Fish, "usr/share/fish/vendor_completions.d/quorate.fish"),
    ] {
        manuals.push((place.into(), completions::script(shell)));
    }
    Ok(manuals)
}

/// Attaches its exit code to an error of the installation.
fn with_exit_code(error: InstallError) -> anyhow::Error {
    let exit = match error {
        InstallError::RunningSystem { .. }
        | InstallError::Trust { .. }
        | InstallError::Program { .. }
        | InstallError::Architecture { .. } => Exit::Refused,
        InstallError::Root { .. } | InstallError::NotATree { .. } | InstallError::Payload { .. } => Exit::Usage,
        InstallError::Tree { .. } | InstallError::InTheWay { .. } => Exit::Failed,
    };
    anyhow::Error::new(error).context(exit)
}

fn word(found: EntryState, placed: bool) -> String {
    match (found, placed) {
        (EntryState::Missing, true) => "placed".into(),
        (_, true) => "replaced".into(),
        (found, false) => found.to_string(),
    }
}

fn detail(content: &Content<'_>) -> String {
    match content {
        Content::File { bytes, mode } => format!("  ({mode:04o}, {} bytes)", bytes.len()),
        Content::Directory { mode } => format!("/  ({mode:04o})"),
        Content::Link { target } => format!("  -> {}", target.display()),
    }
}

fn summary(reports: &[Report]) -> String {
    let placed = reports.iter().filter(|report| report.placed).count();
    let same = reports.iter().filter(|report| report.found == EntryState::Same).count();
    format!("{placed} placed, {same} unchanged, {} missing or different", reports.len() - placed - same)
}
