//! Plans a run of reconcile on this host, and changes nothing.

use super::host::Host;
use crate::downtime::roll;
use crate::intake;
use crate::intake::source::Where;
use crate::intake::{Change, Mode, Refused, intake_from};
use crate::migration::plan::{Direction, outline};
use crate::reconcile::exit::exit_of_refused;
use crate::reconcile::machine::LinuxHost;
use crate::reconcile::story::{PlanReport, Refusal, Source, Standing};
use crate::reconcile::{observe, plan, run, story, trial};
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::plan::{Hold, Plan};

/// Returns the plan as JSON.
pub async fn as_json(paths: &Paths) -> Result<serde_json::Value> {
    let story = story(paths, Where::Host).await?;
    Ok(story::in_json(&story, &exit_of(&story).to_string()))
}

pub async fn story(paths: &Paths, place: Where<'_>) -> Result<PlanReport> {
    let intake = intake_from(place, paths, intake::trust_files::clock(paths), Mode::DryRun)?;
    let nothing_in_force = intake.in_force.is_none().then(|| run::no_manifest(paths, &intake.refused));
    let refused = intake.refused.into_iter().map(|Refused { origin, class, why }| Refusal {
        origin: origin.to_string(),
        class,
        why,
    });
    let refused: Vec<Refusal> = refused.collect();
    let Some(in_force) = intake.in_force else {
        let plan = Plan { steps: Vec::new(), blocked: nothing_in_force.into_iter().collect() };
        return Ok(PlanReport {
            host: None,
            manifest: None,
            standing: Standing::InForce,
            turn: None,
            image: None,
            migration: Vec::new(),
            refused,
            plan,
        });
    };
    let manifest = in_force.manifest;
    let source = Source::new(manifest.get(), &in_force.origin);
    let is_worker = super::worker::me(manifest.get(), paths).await.is_some();
    let desired = match observe::desired(manifest, paths).await {
        Ok(desired) => desired.context("the manifest no longer lists this master")?,
        Err(error) => {
            let plan =
                Plan { steps: Vec::new(), blocked: Vec::from_iter((!is_worker).then(|| run::not_a_master(&error))) };
            let standing = match intake.change {
                Change::Accepted { from, .. } => Standing::Acceptable { from },
                Change::Nothing => Standing::InForce,
            };
            return Ok(PlanReport {
                host: None,
                manifest: Some(source),
                standing,
                turn: None,
                image: None,
                migration: Vec::new(),
                refused,
                plan,
            });
        }
    };
    let observed = LinuxHost::new(paths.clone()).await.observe(&desired).await;
    let turn = observed.etcd.view.as_ref().and_then(|view| view.turn.turn().cloned());
    let image = roll::kept(paths, desired.manifest());
    let migration = desired.manifest().migration.as_ref().zip(observed.migration.as_ref().ok());
    let migration = migration.map_or_else(Vec::new, |(from, progress)| outline(from, *progress, Direction::Forward));
    let mut plan = plan::plan(&desired, &observed);
    let standing = match (intake.change, place) {
        (Change::Accepted { from: Some(from), .. }, Where::Named(_)) => {
            let (tried, left_out) = trial::share(plan);
            plan = tried;
            Standing::Trial { from, left_out }
        }
        (Change::Accepted { from, .. }, _) => Standing::Acceptable { from },
        (Change::Nothing, _) => Standing::InForce,
    };
    Ok(PlanReport {
        host: Some(desired.me().name.clone()),
        manifest: Some(source),
        standing,
        turn,
        image,
        migration,
        refused,
        plan,
    })
}

/// Returns the exit code of the plan: a refusal counts more than steps that can be taken, and those count more than a
/// wait.
pub fn exit_of(story: &PlanReport) -> Exit {
    let held = |hold| story.plan.blocked.iter().any(|blocked| blocked.hold == hold);
    if let Some(exit) = exit_of_refused(story.refused.iter().map(|refused| refused.class)) {
        exit
    } else if held(Hold::Refused) {
        Exit::Refused
    } else if story.is_pending() {
        Exit::Pending
    } else if held(Hold::Waiting) {
        Exit::Waiting
    } else {
        Exit::Fine
    }
}
