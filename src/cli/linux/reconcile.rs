//! `quorate reconcile`: bring this host to what the manifest in force says.

use super::confirm::{self, Confirmation};
use super::narrate::Narrator;
use anyhow::{Context, Result, bail};
use quorate_base::code::Code;
use quorate_base::exit::Exit;
use quorate_base::message::Message;
use quorate_base::out;
use quorate_master::intake::{Class, Intake};
use quorate_master::reconcile::attempt::{Ended, News, Try};
use quorate_master::reconcile::exit::{classes, exit_of_phase, exit_of_refused};
use quorate_master::reconcile::run::{Finished, Options, RunError, RunEvent};
use quorate_master::reconcile::trial::Asked;
use quorate_master::reconcile::{boot_check, run};
use quorate_master::runtime;
use quorate_master::status::human::Tone;
use quorate_master::status::{Phase, Status};
use quorate_system::run_lock::LockError;
use serde::Serialize;
use serde_json::{Value as Json, json};
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `quorate reconcile`.
#[derive(Debug, clap::Args)]
pub struct ReconcileArgs {
    /// Longest time to wait for blocked steps, such as those that need other masters: 90s, 10m
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = crate::cli::duration)]
    wait: Duration,
    /// Apply MANIFEST's VRRP settings for this long, then revert (exit code 7) unless the checks pass and, on a
    /// terminal, you confirm; 60s lets the other masters report
    #[arg(long = "try", value_name = "TIME", requires = "manifest", value_parser = limit)]
    limit: Option<Duration>,
    /// The manifest to try, with its signature beside it as MANIFEST.sig; not in a drop directory
    #[arg(requires = "limit")]
    manifest: Option<PathBuf>,
    /// Use the exit codes of the boot check: fail only for faults of this image or host
    #[arg(long, hide = true, conflicts_with = "limit")]
    at_boot: bool,
    /// Print the status document at the end
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    root: super::Root,
}

/// The shortest try in which anything can be seen, and the longest that the run waiting behind it puts up with.
const LIMITS: std::ops::RangeInclusive<Duration> = Duration::from_secs(5)..=Duration::from_secs(300);
/// A try does not wait for what else is on its way; the run behind it does.
const WAIT_AFTER_TRY: Duration = Duration::from_secs(30);

fn limit(text: &str) -> Result<Duration, String> {
    let limit = crate::cli::duration(text)?;
    if LIMITS.contains(&limit) { Ok(limit) } else { Err("a trial must last from 5s to 5m".to_owned()) }
}

/// Runs the verb.
///
/// # Errors
/// When another run keeps the lock, or status cannot be written.
pub fn run(args: &ReconcileArgs) -> Result<Exit> {
    let runtime = runtime::start()?;
    let mut wanted_image = None;
    let finished = runtime.block_on(async {
        let (paths, patience) = (args.root.paths(), args.wait);
        let mut options = Options { paths, patience, trial: None, at_boot: args.at_boot };
        let mut impatient = None;
        if let Some((limit, manifest)) = args.limit.zip(args.manifest.clone()) {
            // A path that leads nowhere is a mistake on the command line, and no manifest that could be refused.
            std::fs::metadata(&manifest)
                .with_context(|| format!("cannot open '{}'", manifest.display()))
                .context(Exit::Usage)?;
            let Confirmation { asked, answers, impatient: second_signal } = confirm::listen()?;
            options.patience = options.patience.min(WAIT_AFTER_TRY);
            options.trial = Some(Try { manifest, limit, asked, answer: Box::new(move || answers.try_iter().last()) });
            impatient = Some(second_signal);
        }
        let before = quorate_master::status::document::read(&options.paths.status()).ok();
let mut narrator = Narrator::new(options.patience);
        let mut hear = |told: RunEvent<'_>| {
            if let RunEvent::Intake(Intake { in_force: Some(in_force), .. }) = &told {
                wanted_image = in_force.manifest.get().image.as_ref().map(|image| image.version.clone());
            }
            tell(&mut narrator, &told);
        };
        let finished = tokio::select! {
            finished = run::run(&mut options, &mut hear) => finished,
            Ok(()) = async { match impatient { Some(signal) => signal.await, None => std::future::pending().await } } => {
                bail!("interrupted while reverting; quorate-reconcile.service finishes the revert");
            }
        };
        if let Ok(finished) = &finished {
            narrator.findings(before.as_ref(), &finished.status);
conclude(&mut narrator, finished);
        }
        Ok(finished)
    })?;
    let finished = match finished {
        Ok(finished) => finished,
        Err(error @ RunError::Lock(LockError::Held { .. })) => return Err(error).context(Exit::Waiting),
        Err(error) if args.at_boot => {
            let exit = boot_check::exit_without_a_run(&error);
            return Err(error).context(exit);
        }
        Err(error) => return Err(error).context(Exit::Failed),
    };
    if args.json {
        let tried = finished.tried.as_ref().map(trial_in_json);
        out::json(&json!(Document { status: &finished.status, tried }));
    }
    if !args.at_boot {
        return Ok(exit_of(&finished));
    }
    let (paths, exit) = (args.root.paths(), boot_check::exit(&boot_check::Facts::of(&finished)));
    if matches!(exit, Exit::Fine | Exit::Waiting) && quorate_master::update::here::may_be_left(&paths) {
        let runs = quorate_master::intake::trust_files::image_version(&paths).ok().flatten();
        let check = || -> Result<()> {
            let is_rollout = wanted_image.is_some() && wanted_image == runs;
            runtime.block_on(boot_check::member::check(&paths, &finished.status, is_rollout))?;
            Ok(quorate_master::kubernetes::roll::check_kubelet(&paths)?)
        };
        check().context("this image is not blessed").context(Exit::Failed)?;
    }
    Ok(exit)
}

fn tell(narrator: &mut Narrator, told: &RunEvent<'_>) {
    match told {
        RunEvent::LockedBy(holder) => {
            let limit = narrator.limit();
            narrator.awaits(&format!("waiting for another reconcile (process {holder}); {limit}"));
        }
        RunEvent::Intake(intake) => tell_intake(narrator, intake),
        RunEvent::NotTakenIn(failed) => {
            let text = format!("{}: {}", failed.step, failed.error);
            narrator.coded(Some(Code::StepFailed), Message::Failed, Tone::Bad, &text);
        }
        RunEvent::Blocked(blocked) => narrator.blocked(blocked),
        RunEvent::Ignored(what) => narrator.coded(Some(Code::SideTaskFailed), Message::Note, Tone::Watch, what),
        RunEvent::Turn(what) => narrator.note(Message::Turn, Tone::Strong, what),
        RunEvent::Event(event) => narrator.tell(event),
        RunEvent::Trial(news) => tell_trial(narrator, news),
        RunEvent::Tried(ended) => tell_tried(narrator, ended),
    }
}

fn tell_trial(narrator: &mut Narrator, news: &News<'_>) {
    match news {
        News::Begun { generation, in_force, limit, asked, left_out } => {
            let limit = limit.as_secs();
            narrator.note(
                Message::Note,
                Tone::Strong,
                &format!("generation {generation} is on trial for {limit} s; {in_force} stays in force"),
            );
            left_out.iter().for_each(|blocked| {
                narrator.note(Message::Note, Tone::Faint, &format!("not tried: {} ({})", blocked.what, blocked.why));
            });
            if *asked == Asked::Person {
                let question = format!("Enter keeps it; Ctrl-C, or no answer within {limit} s, reverts it");
                narrator.note(Message::Note, Tone::Strong, &question);
            }
        }
        News::Awaits(what, left) => narrator.awaits(&format!("{what}; reverting in {} s", left.as_secs())),
    }
}

fn tell_tried(narrator: &mut Narrator, ended: &Ended) {
    match ended {
        // The line about the accepted manifest was printed already.
        Ended::Kept => {}
        Ended::TakenBack { why } => narrator.note(Message::TakenBack, Tone::Bad, why),
        Ended::NotBegun { why } => narrator.note(Message::Refused, Tone::Bad, &format!("nothing was tried: {why}")),
        Ended::NotAccepted(refused) => refused.iter().for_each(|refused| {
            narrator.note(Message::DropRefused, Tone::Bad, &format!("{}: {}", refused.origin, refused.why));
        }),
    }
}

/// The status document, with the end of the trial beside it.
#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    status: &'a Status,
    #[serde(rename = "try", skip_serializing_if = "Option::is_none")]
    tried: Option<Json>,
}

fn trial_in_json(ended: &Ended) -> Json {
    match ended {
        Ended::Kept => json!({ "ended": "kept" }),
        Ended::TakenBack { why } => json!({ "ended": "reverted", "why": why }),
        Ended::NotBegun { why } => json!({ "ended": "not-begun", "why": why }),
        Ended::NotAccepted(refused) => json!({ "ended": "not-accepted", "refused": refused }),
    }
}

fn tell_intake(narrator: &mut Narrator, intake: &Intake) {
    let code = Some(Code::ManifestWarning);
    if let (Some(accepted), Some(in_force)) = (run::accepted(&intake.change), &intake.in_force) {
        let signers = in_force.signers.join(", ");
        narrator.note(Message::Accepted, Tone::Good, &format!("{accepted}: {}, signed by {signers}", in_force.origin));
        in_force.warnings.iter().for_each(|warning| narrator.coded(code, Message::Note, Tone::Watch, warning));
    }
    intake.notes.iter().for_each(|note| narrator.coded(code, Message::Note, Tone::Watch, note));
    for refused in &intake.refused {
        let (code, message, tone) = match refused.class {
            // What was overtaken lies in a drop directory for ever; that is no fault.
            Class::Stale => (None, Message::Note, Tone::Faint),
            Class::Awaited => (Some(Code::SourceUnavailable), Message::Waiting, Tone::Watch),
            Class::NotTrusted | Class::Invalid | Class::Unsafe => {
                (Some(Code::ManifestRefused), Message::DropRefused, Tone::Bad)
            }
        };
        narrator.coded(code, message, tone, &format!("{}: {}", refused.origin, refused.why));
    }
}

fn conclude(narrator: &mut Narrator, finished: &Finished) {
    let (message, tone) = match finished.status.phase {
        Phase::Converged => (Message::Converged, Tone::Good),
        Phase::Converging | Phase::Waiting | Phase::NoManifest => (Message::Waiting, Tone::Watch),
        Phase::Refused => (Message::Refused, Tone::Bad),
        Phase::Failed => (Message::Failed, Tone::Bad),
    };
    let manifest = finished.status.manifest.as_ref();
    let text = manifest.map_or_else(
        || "no manifest in force".to_owned(),
        |manifest| format!("{} generation {}", manifest.cluster, manifest.generation),
    );
    narrator.note(message, tone, &text);
}

/// Returns the worst of what happened: a failure outweighs a refused drop, and that one a host that is fine with the
/// manifest before it.
fn exit_of(finished: &Finished) -> Exit {
    if finished.status.phase == Phase::Failed {
        return Exit::Failed;
    }
    match &finished.tried {
        Some(Ended::TakenBack { .. }) => return Exit::Reverted,
        Some(Ended::NotBegun { .. }) => return Exit::Refused,
        // An older or expired manifest is a refusal if the user named it.
        Some(Ended::NotAccepted(refused)) => return exit_of_refused(classes(refused)).unwrap_or(Exit::Refused),
        Some(Ended::Kept) | None => {}
    }
    exit_of_refused(classes(&finished.refused)).unwrap_or_else(|| exit_of_phase(finished.status.phase))
}
