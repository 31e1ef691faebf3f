//! `quorate diff OLD NEW`: what the new manifest will do to the cluster, in which order, and what it risks.
//!
//! How long the last roll of an image took is known on the masters alone: it comes from the status document of one.

use anyhow::{Context as _, Result};
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{sanitize, sayln};
use quorate_model::manifest::{Manifest, change, succession};
use quorate_model::reboot_lock::rollout::rolled::Rolled;
use quorate_workstation::files::effects::print;
use quorate_workstation::files::input;
use serde::Deserialize;
use serde_json::json;
use std::path::{Path, PathBuf};

/// A status document has some kilobytes (4 MiB).
const MOST_STATUS_BYTES: u64 = 4 << 20;

/// Arguments of `quorate diff`.
#[derive(Debug, clap::Args)]
pub struct DiffArgs {
    /// The manifest in force
    #[arg(value_name = "OLD")]
    old: PathBuf,
    /// The new manifest
    #[arg(value_name = "NEW")]
    new: PathBuf,
    /// Output of 'quorate status --json', to estimate how long an image update takes [default: this host's status]
    #[arg(long, value_name = "FILE")]
    status: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Tells what changes, and whether a host would accept it.
///
/// # Errors
/// When a file cannot be read.
pub fn run(args: &DiffArgs) -> Result<Exit> {
    let before = input::in_force(&args.old)?;
    let (_, after) = input::manifest(&args.new)?;
    let (before, after) = match (before, after) {
        (Ok(before), Ok(after)) => (before.manifest, after.manifest),
        (Err(findings), _) | (_, Err(findings)) => return Ok(input::refuse(&findings, args.json)),
    };
    let effects = change::effects(&before, &after);
    let verdict = succession::follows(&before, &after);
    let exit = if verdict.is_ok() { Exit::Fine } else { Exit::Refused };
    let last = if is_roll(&before, &after) { last_roll(args)? } else { None };
    if args.json {
        input::print_json(&json!({
            "verdict": exit.to_string(),
            "why": verdict.as_ref().err(),
            "lastRoll": last,
            "from": before.generation,
            "to": after.generation,
            "effects": effects,
        }));
        return Ok(exit);
    }
    print(&before, &after, &effects);
    match &last {
        Some(last) => sayln!("\nfor comparison: {last}"),
        None if is_roll(&before, &after) => {
            sayln!("\nthe duration of the last image update is unknown; pass a master's status with '--status'");
        }
        None => {}
    }
    if let Err(why) = verdict {
        sayln!("\nrefused: {why}");
    }
    Ok(exit)
}

/// Returns whether masters restart for another version.
fn is_roll(before: &Manifest, after: &Manifest) -> bool {
    let version = |manifest: &Manifest| manifest.image.as_ref().map(|image| image.version.clone());
    after.image.is_some() && version(before) != version(after)
}

fn last_roll(args: &DiffArgs) -> Result<Option<Rolled>> {
    let status = match &args.status {
        Some(file) => read(file)?,
        // A workstation has none.
        None => read(&Paths::default().status()).unwrap_or_default(),
    };
    Ok(status.image.and_then(|image| image.last))
}

/// The part of a status document that tells of the last roll.
#[derive(Default, Deserialize)]
struct Status {
    image: Option<Image>,
}

#[derive(Deserialize)]
struct Image {
    last: Option<Rolled>,
}

fn read(file: &Path) -> Result<Status> {
    let text = quorate_base::limited::read(file, MOST_STATUS_BYTES)
        .with_context(|| format!("cannot read '{}'", file.display()))?;
    let is_none =
        || format!("'{}' is not a status document: 'quorate status --json' on a master prints one", file.display());
    sanitize::json(&text).with_context(is_none)
}
