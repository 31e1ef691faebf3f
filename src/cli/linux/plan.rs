//! `quorate plan`: what reconcile would do on this host, what is blocked, and why. Changes nothing.

use super::status::paint;
use crate::cli::wrap::fitted;
use anyhow::{Context, Result, bail};
use quorate_base::exit::Exit;
use quorate_base::{sanitize, say, sayln};
use quorate_master::intake::source::Where;
use quorate_master::reconcile::dry_run::{exit_of, story};
use quorate_master::reconcile::recording::Replayed;
use quorate_master::reconcile::{recording, story};
use quorate_master::runtime;
use quorate_workstation::files::input;
use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

/// Arguments of `quorate plan`.
#[derive(Debug, clap::Args)]
pub struct PlanArgs {
    /// Print JSON; see 'quorate schema plan'
    #[arg(long)]
    json: bool,
    /// Show what 'quorate reconcile --try' would do with this manifest, and what it would leave out
    #[arg(long = "try", value_name = "MANIFEST")]
    candidate: Option<PathBuf>,
    /// Replay the decisions in FILE ('/run/quorate/decisions.jsonl', also in 'quorate report') and show where this
    /// version differs
    #[arg(long, value_name = "FILE", conflicts_with_all = ["json", "candidate"])]
    replay: Option<PathBuf>,
    #[command(flatten)]
    root: super::Root,
    #[command(flatten)]
    on: super::on::On,
}

/// Runs the verb.
///
/// # Errors
/// When the image does not say whom to trust, this host's store cannot be read, or a recording comes out otherwise.
pub fn run(args: &PlanArgs) -> Result<Exit> {
    if let Some(exit) = args.on.forward(super::on::no_input)? {
        return Ok(exit);
    }
    if let Some(recording) = &args.replay {
        return replay(recording);
    }
    let runtime = runtime::start()?;
    let place = match &args.candidate {
        Some(file) => {
            std::fs::metadata(file)
                .with_context(|| format!("cannot open '{}'", file.display()))
                .context(Exit::Usage)?;
            Where::Named(file)
        }
        None => Where::Host,
    };
    let story = runtime.block_on(story(&args.root.paths(), place))?;
    let exit = exit_of(&story);
    if args.json {
        input::print_json(&story::in_json(&story, &exit.to_string()));
    } else {
        say!("{}", fitted(story::render(&story, paint())));
    }
    Ok(exit)
}

fn replay(path: &Path) -> Result<Exit> {
    let file = File::open(path).with_context(|| format!("cannot open '{}'", path.display())).context(Exit::Usage)?;
    let Replayed { decisions, otherwise } = recording::replay(BufReader::new(file))
        .with_context(|| format!("cannot decide '{}' again", path.display()))
        .context(Exit::Usage)?;
    if otherwise.is_empty() {
        sayln!("this version repeats all {decisions} recorded decisions");
        return Ok(Exit::Fine);
    }
    otherwise.iter().for_each(|otherwise| sayln!("{}", sanitize::sentence(&otherwise.to_string())));
    bail!("this version differs in {} of {decisions} recorded decisions", otherwise.len());
}
