//! `quorate status`: how this host and the cluster stand, from the document that reconcile writes.
//!
//! What lies on this host it reads live (the VRRP daemon's document, the kernel's links, systemd's units, the room on
//! the file systems). It asks etcd's members with a short deadline, so it works while etcd hangs and while the network
//! is away. How it ends is the verdict, so that monitoring needs no parser (docs/status.md).

use super::watch;
use crate::cli::wrap::fitted;
use anyhow::{Context, Result};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{colour, out, say};
use quorate_master::reconcile::live_status::{Reader, seen};
use quorate_master::runtime;
use quorate_master::status::findings::{Account, Verdict, verdict};
use quorate_master::status::human::Paint;
use quorate_master::status::{human, page};
use serde_json::json;
use std::path::PathBuf;
use std::{fs, io};

/// Arguments of `quorate status`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXIT_CODES)]
pub struct StatusArgs {
    /// Print JSON; see 'quorate schema status'
    #[arg(long, conflicts_with_all = ["watch", "html"])]
    json: bool,
    /// Redraw every second and list the changes; from the workstation, redraw every few seconds
    #[arg(long, conflicts_with = "html")]
    watch: bool,
    /// With --watch, also show what identifies this host: MAC addresses, UUID, key fingerprints
    #[arg(long, requires = "watch", conflicts_with = "remote")]
    console: bool,
    /// Write a self-contained HTML page for an incident report
    #[arg(long, value_name = "FILE", conflicts_with = "remote")]
    html: Option<PathBuf>,
    /// Read the status of the system below this directory
    #[arg(long, value_name = "DIRECTORY", default_value = "/")]
    root: PathBuf,
    #[command(flatten)]
    targets: super::forward::Targets,
}

const EXIT_CODES: &str = "Exit codes: 0 fine, 4 converging, 75 waiting, 9 degraded, 3 refused, 8 a step failed, 10 down (no quorum or no \
     active master), 1 unknown (the status file is missing or stale).";

/// Shows the status in the asked-for form.
///
/// # Errors
/// No document, one that cannot be read, or a page that cannot be written.
pub fn run(args: &StatusArgs) -> Result<Exit> {
    let remote = match args.watch {
        true => args.targets.masters()?.map(|masters| super::forward::watch(&masters)),
        false => super::forward::status(&args.targets, args.json)?,
    };
    if let Some(exit) = remote {
        return Ok(exit);
    }
    let paths = Paths::below(&args.root);
    let runtime = runtime::start()?;
    if args.watch {
        return runtime.block_on(watch::run(&paths, args.console));
    }
    let status = runtime.block_on(seen(&paths, &mut Reader::this_user()))?;
    let now = now();
    if args.json {
        out::json(&json!(Account::new(&status, now)));
    } else if let Some(file) = &args.html {
        fs::write(file, page::render(&status, now)).with_context(|| format!("cannot write '{}'", file.display()))?;
    } else {
        say!("{}", fitted(human::render(&status, now, paint())));
    }
    Ok(exit(verdict(&status, now)))
}

/// Returns how the process ends for a verdict.
fn exit(verdict: Verdict) -> Exit {
    match verdict {
        Verdict::Fine => Exit::Fine,
        Verdict::Converging => Exit::Pending,
        Verdict::Waiting => Exit::Waiting,
        Verdict::Degraded => Exit::Degraded,
        Verdict::Refused => Exit::Refused,
        Verdict::Failed => Exit::Failed,
        Verdict::Down => Exit::Down,
        Verdict::Unknown => Exit::Unexpected,
    }
}

/// Returns how standard output is painted.
pub fn paint() -> Paint {
    if colour::wanted(&io::stdout()) { Paint::Colour } else { Paint::Plain }
}
