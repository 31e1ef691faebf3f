//! `quorate image`: the two acts that bring the version of `spec.image` into the other slot of this master. What
//! `quorate-image-fetch.service` and `quorate-image.service` execute.

use super::narrate::Narrator;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::message::Message;
use quorate_base::sayln;
use quorate_master::intake::in_force;
use quorate_master::status::human::Tone;
use quorate_master::update::{fetch, install};
use quorate_master::{rollback, runtime};
use quorate_model::reboot_lock::rollout::delivery::{Delivery, Stage};
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `quorate image`.
#[derive(Debug, clap::Args)]
#[command(arg_required_else_help = true, disable_help_subcommand = true, after_help = EXIT_CODES)]
pub struct ImageArgs {
    #[command(subcommand)]
    act: Act,
    #[command(flatten)]
    root: super::Root,
}

const EXIT_CODES: &str = "Exit codes: 0 done, nothing to do, or not possible now, which 'quorate status' shows; 1 its state file cannot be \
     written.";

/// The acts of this verb.
#[derive(Debug, clap::Subcommand)]
enum Act {
    /// Download the image that the manifest names, and verify its checksums
    Fetch {
        /// Longest time to retry while the server does not answer: 90s, 10m
        #[arg(long, value_name = "TIME", default_value = "0s", value_parser = crate::cli::duration)]
        wait: Duration,
    },
    /// Install the downloaded image into the spare slot with systemd-sysupdate
    Install,
    /// Check that an earlier version can read what this master has stored; changes nothing
    #[command(
        after_help = "Exit codes: 0 the rollback can go ahead, 3 it would stop this master, 2 PROGRAM cannot be run."
    )]
    CheckRollback {
        /// The 'quorate' program of the earlier version; it is run with your privileges
        program: PathBuf,
    },
}

/// Runs the verb.
///
/// # Errors
/// The manifests cannot be judged, or the account of this act cannot be written.
pub fn run(args: &ImageArgs) -> Result<Exit> {
    let fetch_within = match &args.act {
        Act::CheckRollback { program } => return rollback::check(&args.root.directory, program),
        Act::Fetch { wait } => Some(*wait),
        Act::Install => None,
    };
    let paths = args.root.paths();
    let in_force = in_force(&paths).context(Exit::Failed)?;
    let Some(image) = in_force.as_ref().and_then(|in_force| in_force.manifest.get().image.as_ref()) else {
        sayln!("no manifest with 'image' is in force");
        return Ok(Exit::Fine);
    };
    let mut narrator = Narrator::new(Duration::ZERO);
    let mut hear = |text: &str| narrator.note(Message::Note, Tone::Faint, text);
    let delivery = match fetch_within {
        Some(wait) => {
            let runtime = runtime::start()?;
            let delivery = runtime.block_on(fetch::fetch(&paths, image, wait, &mut hear));
            // The thread that resolves a name cannot be interrupted.
            runtime.shutdown_background();
            delivery
        }
        None => install::install(&paths, image, &mut hear),
    };
    match delivery.context(Exit::Failed)? {
        Some(delivery) => tell(&mut narrator, &delivery),
        None => narrator.note(Message::Note, Tone::Faint, "no image needs to be installed now"),
    }
    Ok(Exit::Fine)
}

fn tell(narrator: &mut Narrator, Delivery { errand, stage, trouble, .. }: &Delivery) {
    let version = &errand.version;
    match (stage, trouble) {
        (Stage::Failed, Some(trouble)) => {
            let text = format!("cannot fetch or install image {version}: {}; {}", trouble.what, trouble.remedy);
            narrator.note(Message::Failed, Tone::Bad, &text);
        }
        _ => narrator.note(Message::Done, Tone::Good, &format!("image {version}: {stage}")),
    }
}
