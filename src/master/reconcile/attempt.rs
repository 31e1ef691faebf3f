//! Carries a trial out: takes the candidate in without accepting it, makes sure that a run takes it back should
//! this process die, applies its share, and looks until [`super::trial`] has decided.

use super::account::StatusWriter;
use super::apply::{self, Event};
use super::host::Host;
use super::machine::LinuxHost;
use super::observe::{asked_of, facts};
use super::run::{RunError, RunEvent};
use super::trial::{self, Asked, Decision, Look, Trial, TrialDecision};
use super::{Desired, Observed, plan};
use crate::intake;
use crate::intake::source::Where;
use crate::intake::{Change, Mode, Refused, in_force, intake_from};
use crate::status::Activity;
use quorate_base::clock::now;
use quorate_base::durable::DurableError;
use quorate_base::ident::{Generation, NodeName};
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::plan::{Blocked, Hold};
use quorate_model::manifest::identity;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;

/// Between two looks.
const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// The task of this try.
pub struct Try {
    /// The manifest, with its signature beside it. Not in a drop directory: what lies there is accepted at once.
    pub manifest: PathBuf,
    /// The time in which it has to be kept or taken back.
    pub limit: Duration,
    /// The way in which a person at a terminal can answer, if there is one.
    pub asked: Asked,
    /// The source of answers, each since the last call.
    pub answer: Box<dyn FnMut() -> Option<TrialDecision>>,
}

impl fmt::Debug for Try {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Try").field("manifest", &self.manifest).field("limit", &self.limit).finish_non_exhaustive()
    }
}

/// The way in which a trial ended.
#[derive(Debug)]
pub enum Ended {
    /// The manifest is accepted; the run that follows does the rest of it.
    Kept,
    /// The run that follows goes back to the manifest in force.
    TakenBack {
        /// The reason.
        why: String,
    },
    /// It did not begin, and nothing was changed.
    NotBegun {
        /// The reason why not, and what to do.
        why: String,
    },
    /// The manifest is refused, as a drop would be; nothing was changed.
    NotAccepted(Vec<Refused>),
}

/// News of a trial, for whoever follows it.
#[derive(Debug)]
pub enum News<'a> {
    /// It begins.
    Begun {
        /// The candidate's generation.
        generation: Generation,
        /// The one in force, which a failure goes back to.
        in_force: Generation,
        /// The task of this try.
        limit: Duration,
        /// The way in which a person at a terminal can answer, if there is one.
        asked: Asked,
        /// The steps that are no part of it.
        left_out: &'a [Blocked],
    },
    /// A wait, and the time left for it.
    Awaits(&'a str, Duration),
}

/// Returns the whole trial, under the caller's lock.
///
/// # Errors
/// When this host's own store or status cannot be read or written.
pub(super) async fn attempt(
    asked_for: &mut Try,
    paths: &Paths,
    tell: &mut dyn FnMut(RunEvent<'_>),
) -> Result<Ended, RunError> {
    let clock = || intake::trust_files::clock(paths);
    let not_begun = |why: String| Ok(Ended::NotBegun { why });
    let file = asked_for.manifest.clone();
    let Some(in_force) = in_force(paths)? else {
        return not_begun("there is no manifest to revert to; deliver the first one without '--try'".into());
    };
    let offered = intake_from(Where::Named(&file), paths, clock(), Mode::DryRun)?;
    let (Some(candidate), Change::Accepted { to, .. }) = (offered.in_force, offered.change) else {
        if offered.refused.is_empty() {
            let generation = in_force.manifest.get().generation;
            return not_begun(format!("'{}' is in force already, as generation {generation}", file.display()));
        }
        return Ok(Ended::NotAccepted(offered.refused));
    };
    let digest = candidate.manifest.get().digest;
    let facts = facts(paths).await;
    let mine = |manifest: quorate_model::trust::Verified<quorate_model::manifest::Manifest>| {
        let me = identity::which(manifest.get(), &facts).map_err(|error| error.to_string())?.name.clone();
        asked_of(&me, manifest, paths).ok_or_else(|| "the manifest no longer lists this master".to_owned())
    };
    let (before, desired) = match (mine(in_force.manifest), mine(candidate.manifest)) {
        (Ok(before), Ok(desired)) => (before, desired),
        (Err(why), _) | (_, Err(why)) => return not_begun(why),
    };
    let mut machine = LinuxHost::new(paths.clone()).await;
    let seen = machine.observe(&desired).await;
    let (first, left_out) = trial::share(plan::plan(&desired, &seen));
    if let Some(refused) = first.blocked.iter().find(|blocked| blocked.hold == Hold::Refused) {
        return not_begun(format!("{}: {}; unblocked by: {}", refused.what, refused.why, refused.unblock));
    }
    if let Err(why) = machine.queue_a_run().await {
        return not_begun(format!("the trial could not be reverted if this process died: {why}"));
    }
    tell(RunEvent::Trial(News::Begun {
        generation: to,
        in_force: before.manifest().generation,
        limit: asked_for.limit,
        asked: asked_for.asked,
        left_out: &left_out,
    }));
    let origin = Some(in_force.origin);
    let account = StatusWriter { paths, refused_drops: Vec::new(), awaited: Vec::new(), origin, failed: Vec::new() };
    // The others do not go away while this master tries something.
    let shown = Activity { step: String::new(), progress: String::new(), since: now(), deadline: None };
    if let Ok(status) = account.trying(&before, &seen, shown) {
        machine.publish_trial(&before, &status, to).await;
    }
    let (since, step) = (now(), format!("try generation {to} of '{}'", file.display()));
    let deadline = since.checked_add(asked_for.limit).ok();
    let mut trouble: Option<DurableError> = None;
    let ended = hold(&mut machine, &desired, asked_for, &mut |event| match event {
        Held::Event(event) => tell(RunEvent::Event(event)),
        Held::Awaits(what, left, observed) => {
            tell(RunEvent::Trial(News::Awaits(what, left)));
            let activity = Activity { step: step.clone(), progress: what.to_owned(), since, deadline };
            // The trial goes on without its account: an unwritable /run is no reason to leave a VIP where it is.
            trouble = account.trying(&before, observed, activity).err();
        }
    })
    .await;
    if let Some(trouble) = trouble {
        tell(RunEvent::Ignored(&format!("{}, ignoring", chain(&trouble))));
    }
    if matches!(ended, Ended::Kept) {
        let accepted = intake_from(Where::Named(&file), paths, clock(), Mode::Store)?;
        tell(RunEvent::Intake(&accepted));
        if accepted.in_force.is_none_or(|in_force| in_force.manifest.get().digest != digest) {
            return Ok(Ended::TakenBack { why: format!("'{}' changed during the trial", file.display()) });
        }
    }
    Ok(ended)
}

/// News of [`hold`].
pub(super) enum Held<'a> {
    /// Something happened while applying.
    Event(Event<'a>),
    /// The present wait, and the time left for it; told when it changes.
    Awaits(&'a str, Duration, &'a Observed),
}

/// Applies the candidate's share and looks until it is decided.
pub(super) async fn hold<H: Host>(
    host: &mut H,
    desired: &Desired,
    asked_for: &mut Try,
    report: &mut dyn FnMut(Held<'_>),
) -> Ended {
    let others = desired.manifest().voters.iter().filter(|master| master.name != desired.me().name);
    let others: Vec<NodeName> = others.map(|master| master.name.clone()).collect();
    let start = Instant::now();
    let deadline = start + asked_for.limit;
    let (mut trial, mut answer, mut awaited) = (Trial::default(), None, String::new());
    loop {
        let observed = host.observe(desired).await;
        let (share, _) = trial::share(plan::plan(desired, &observed));
        let look = Look::new(&share, &observed, &others);
        answer = (asked_for.answer)().or(answer);
        let judgement = trial.see(&look, start.elapsed());
        let left = deadline.saturating_duration_since(Instant::now());
        match trial::decide(&judgement, asked_for.asked, answer.as_ref(), left) {
            Decision::Keep => return Ended::Kept,
            Decision::TakeBack(why) => return Ended::TakenBack { why },
            // A step that is carried out now has its own line.
            Decision::Wait(what) if what != awaited && share.steps.is_empty() => {
                report(Held::Awaits(&what, left, &observed));
                awaited = what;
            }
            Decision::Wait(_) => {}
        }
        let applied =
            apply::carry_out(host, desired, &share.steps, deadline, &mut |event| report(Held::Event(event))).await;
        if let Some(failure) = applied.failures.first() {
            return Ended::TakenBack { why: format!("{}: {}", failure.step.action, chain(&failure.error)) };
        }
        tokio::time::sleep_until((Instant::now() + LOOK_AGAIN).min(deadline)).await;
    }
}

#[cfg(test)]
mod tests;
