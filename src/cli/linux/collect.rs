//! `quorate collect`: copy what volumes carry, and what the kernel command line names, to where reconcile looks. What
//! `quorate-volume.service` and `quorate-fetch.service` execute.

use super::narrate::Narrator;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::message::Message;
use quorate_master::intake::source::collect;
use quorate_master::intake::source::collect::{Collected, Outcome};
use quorate_master::status::human::Tone;
use quorate_master::{intake, runtime};
use quorate_system::https;
use std::time::Duration;

/// Arguments of `quorate collect`.
#[derive(Debug, clap::Args)]
pub struct CollectArgs {
    /// Sources to read [default: all]
    #[arg(value_enum)]
    carriers: Vec<Carrier>,
    /// Longest time to retry the first download while the server does not answer: 90s, 5m
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = crate::cli::duration)]
    wait: Duration,
    #[command(flatten)]
    root: super::Root,
}

/// From where to collect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Carrier {
    /// Volumes labelled QUORATE, cidata or config-2
    Volume,
    /// The file or https:// URL of 'quorate.manifest=' on the kernel command line
    CommandLine,
}

/// Runs the verb.
///
/// # Errors
/// When a copy cannot be written.
pub fn run(args: &CollectArgs) -> Result<Exit> {
    let paths = args.root.paths();
    let wanted = |carrier| args.carriers.is_empty() || args.carriers.contains(&carrier);
    let mut narrator = Narrator::new(args.wait.saturating_add(https::DEADLINE));
    let mut collected = Vec::new();
    if wanted(Carrier::Volume) {
        collected.extend(collect::volumes(&paths).context(Exit::Failed)?);
        collected.iter().for_each(|collected| tell(&mut narrator, collected));
    }
    if wanted(Carrier::CommandLine) {
        let runtime = runtime::start()?;
        let clock = || intake::trust_files::clock(&paths);
        let mut hear = |collected: &Collected| tell(&mut narrator, collected);
        let named = runtime.block_on(collect::command_line(&paths, clock, args.wait, &mut hear));
        // The thread that resolves a name cannot be interrupted.
        runtime.shutdown_background();
        collected.extend(named.context(Exit::Failed)?);
    }
    let any = |kind: fn(&Outcome) -> bool| collected.iter().any(|collected| kind(&collected.outcome));
    Ok(if any(|outcome| matches!(outcome, Outcome::Refused(_))) {
        Exit::NotTrusted
    } else if any(|outcome| matches!(outcome, Outcome::Awaited(_))) {
        Exit::Waiting
    } else {
        Exit::Fine
    })
}

fn tell(narrator: &mut Narrator, Collected { origin, outcome }: &Collected) {
    match outcome {
        Outcome::Copied(files) => {
            narrator.note(Message::Done, Tone::Good, &format!("copy {} from {origin}", files.join(", ")));
        }
        Outcome::Unchanged => {
            narrator.note(Message::Note, Tone::Faint, &format!("{origin}: already copied"));
        }
        Outcome::Nothing => narrator.note(Message::Note, Tone::Faint, &format!("{origin}: it holds no manifest")),
        Outcome::Awaited(why) => narrator.note(Message::Waiting, Tone::Watch, &format!("{origin}: {why}")),
        Outcome::Refused(why) => narrator.note(Message::DropRefused, Tone::Bad, &format!("{origin}: {why}")),
    }
}
