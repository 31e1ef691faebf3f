//! Work on this master's control plane, for a request of the workstation or for the timer.
//!
//! It may use the folders `downtime`, `intake`, `kubernetes`, `reconcile` and `status`.

mod plan;

use crate::downtime::control_plane::is_renewal_due;
use crate::downtime::host::Host as _;
use crate::kubernetes::{Local, nodes, roll, track_nodes, work};
use crate::reconcile::observe;
use crate::status::document;
use crate::{intake, runtime};
use anyhow::{Context, Result, bail};
use plan::{ServiceStep, may_run_beside, service_step};
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{out, sayln, warnln};
use quorate_etcd::survey::inspect::Inspector;
use quorate_model::kubernetes::change::{Change, Reach};
use quorate_model::kubernetes::service::Plan;
use quorate_model::kubernetes::settings::{Settings, Site};
use quorate_model::kubernetes::{Error, Request, Step, Work, generated};
use quorate_model::manifest::api::service_vip;
use quorate_model::manifest::{Manifest, identity};
use quorate_system::run_lock;
use quorate_system::run_lock::{Lock, LockError};
use serde_json::{Value, json};
use std::time::Duration;

/// The workstation shows the obstacle after this time, and asks again.
const STEP_PATIENCE: Duration = Duration::from_secs(15);

/// Carries out the request on standard input, and prints the answer.
pub fn step(paths: &Paths) -> Result<()> {
    let request = serde_json::from_reader(std::io::stdin().lock()).ok();
    let Request { cluster, master, settings, step } =
        request.context("cannot read the request").context(Exit::Usage)?;
    let in_force = intake::in_force(paths)?.context("no manifest is in force; run 'quorate apply'")?;
    runtime::start()?.block_on(async {
        let local = local(paths, in_force.manifest.get(), settings).await?;
        let Site { manifest, me, .. } = local.site;
        if manifest.cluster_id != cluster || me.name != master {
            let (me, id) = (&me.name, &manifest.cluster_id);
            bail!(Error::Refused(format!("this host is {me} of cluster {id}; use the manifest that is in force")));
        }
        out::json(&answer(&local, step).await?);
        Ok(())
    })
}

/// Does the work of quorate-kubernetes.service.
pub fn tend(paths: &Paths) -> Result<()> {
    let Some(in_force) = intake::in_force(paths)? else { return Ok(()) };
    if let Err(error) = track_nodes(paths) {
        warnln!("cannot see which nodes are Ready: {error}");
    }
    let Some(manifest) = Some(in_force.manifest.get()).filter(|it| it.api.is_some()) else { return Ok(()) };
    runtime::start()?.block_on(async {
        let Some(api) = manifest.api_of(identity::which(manifest, &observe::facts(paths).await)?) else {
            return Ok(());
        };
        let local = local(paths, manifest, Settings::default()).await?;
        if local.has_pods()
            && let Err(error) = local.approve_kubelets()
        {
            warnln!("cannot approve the kubelets' serving certificates: {error}");
        }
        let _alone = alone(paths).await?;
        if !local.has_pods() {
            return Ok(());
        }
        // Before other work, whose files the undoing would replace.
        if work::has_begun(paths, Work::Configure)? {
            observe::absence(paths).await?.undo_unattended(&local).await?;
            sayln!("undid the interrupted 'quorate kubernetes configure'");
        }
        // Before a renewal, which may wait for minutes or fail.
        match local.mark_node() {
            Ok(true) => sayln!("gave this master's node the control plane's labels and taints again"),
            Ok(false) => {}
            Err(error) => warnln!("cannot check the labels of this master's node: {error}"),
        }
        let switches = local.keep_endpoints();
        if is_renewal_due(paths, &local, api.renew)? {
            observe::absence(paths).await?.renew_unattended(&local).await?;
            sayln!("renewed kubeadm's certificates");
        } else if local.needs_refresh()
            && local.is_member()?
            && let Err(error) = local.refresh()
        {
            warnln!("cannot copy kubeadm's configuration for backups: {error}");
        }
        tend_service(&local, switches).await
    })
}

/// Switches this master's API server if that is due, and keeps status informed.
async fn tend_service(local: &Local<'_>, switches: Result<Plan, Error>) -> Result<()> {
    let is_member = switches.as_ref().is_ok_and(|plan| plan.restarts) && local.is_member()?;
    let outcome = match service_step(switches, is_member, service_vip(local.site.manifest).is_some()) {
        ServiceStep::Restart => {
            local.note_pending_service(Some("its API server restarts as soon as it has the reboot lock"))?;
            let switched = observe::absence(local.paths).await?.switch_service(local).await;
            switched.inspect(|()| sayln!("restarted the API server for 'spec.api.service'"))
        }
        ServiceStep::Wait(why) => Err(Error::Waiting(why)),
        ServiceStep::Done => Ok(()),
        ServiceStep::Unknown(why) => {
            warnln!("cannot check the 'kubernetes' Service: {why}");
            return Ok(());
        }
    };
    local.note_pending_service(outcome.as_ref().err().map(ToString::to_string).as_deref())?;
    Ok(outcome?)
}

async fn answer(local: &Local<'_>, step: Step) -> Result<Value> {
    let paths = local.paths;
    let _alone = if may_run_beside(&step) { None } else { Some(alone(paths).await?) };
    match step {
        Step::Survey => {
            let holder = document::read(&paths.status()).ok().and_then(|status| status.vip?.active);
            let holds_vip = holder.as_ref() == Some(&local.site.me.name);
            return Ok(json!(local.survey(holds_vip, has_cluster(local).await?, is_upgrading(paths).await?)?));
        }
        Step::Nodes => return Ok(json!(nodes(paths)?)),
        Step::Workers(call) => return Ok(local.serve(call)?),
        Step::Kubeconfig => return Ok(json!(local.kubeconfig()?)),
        Step::Keys => return Ok(json!(local.keys_for_join()?)),
        Step::Verify => local.verify()?,
        Step::Validate => local.validate()?,
        Step::Place(files) => local.place(&files)?,
        Step::Settings => return Ok(json!(local.current_settings()?)),
        Step::Compare(change) => return Ok(json!(local.plan_change(&change)?.difference)),
        Step::Configure(change) => configure(local, &change).await?,
        Step::Undo => observe::absence(paths).await?.undo_interrupted(local, STEP_PATIENCE).await?,
        Step::Publish { reach, is_dry_run } => {
            let lines = local.publish(reach, is_dry_run)?;
            if !is_dry_run {
                // Status shows the result at once.
                paths.queue_run().await;
            }
            return Ok(json!(lines));
        }
        Step::Schedule(is_schedulable) => local.schedule(is_schedulable)?,
        Step::Apply(objects) => local.apply(&objects)?,
        Step::Restart => return Ok(restart(local).await?.into()),
        Step::Drain(name) => local.drain(&name)?,
        Step::DrainFor(kubelet) => roll::leave(paths, &roll::plan(paths, Some(kubelet))?)?,
        Step::RemoveNode(name) => local.remove_node(&name, true).await?,
        Step::RemoveNodeIfOff(name) => local.remove_node(&name, false).await?,
        Step::Ready => local.check_ready()?,
        Step::SpreadDns => local.spread_dns()?,
        // A step outlives its SSH connection, and may have ended since the survey.
        Step::Init | Step::Restore(_) | Step::Join(_) if local.is_member()? => local.verify()?,
        Step::Upgrade(upgrade) if local.is_upgraded(upgrade)? => local.verify()?,
        Step::Init => local.init(has_cluster(local).await?)?,
        Step::Restore(keys) => local.restore(&keys)?,
        Step::Join(keys) => local.join(&keys)?,
        Step::Renew => {
            let absence = observe::absence(paths).await?;
            absence.undo_interrupted(local, STEP_PATIENCE).await?;
            absence.renew(local, STEP_PATIENCE).await?;
        }
        Step::Prepare(upgrade) => local.prepare(upgrade, is_upgrading(paths).await?)?,
        Step::Upgrade(upgrade) => observe::absence(paths).await?.upgrade(local, upgrade, STEP_PATIENCE).await?,
    }
    Ok(Value::Null)
}

async fn configure(local: &Local<'_>, change: &Change) -> Result<()> {
    let absence = observe::absence(local.paths).await?;
    absence.undo_interrupted(local, STEP_PATIENCE).await?;
    let edit = local.plan_change(change)?;
    local.check_edit(change, &edit)?;
    if !edit.is_empty() {
        absence.configure(local, &edit, STEP_PATIENCE).await?;
        if change.reach == Reach::Settings {
            local.note_ahead()?;
        }
        if edit.is_repair {
            local.verify_serving()?;
        }
    }
    Ok(())
}

/// Returns whether it has restarted the control plane.
async fn restart(local: &Local<'_>) -> Result<bool> {
    let absence = observe::absence(local.paths).await?;
    absence.undo_interrupted(local, STEP_PATIENCE).await?;
    let edit = local.plan_restart()?;
    if !edit.is_empty() {
        absence.configure(local, &edit, STEP_PATIENCE).await?;
        local.verify_serving()?;
    }
    match std::fs::remove_file(local.paths.kubernetes_stale()) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(!edit.is_empty()),
    }
}

async fn is_upgrading(paths: &Paths) -> Result<bool> {
    Ok(observe::absence(paths).await?.is_upgrading().await?)
}

/// Reads whether etcd holds Kubernetes' keys. The quorum read brings the local member up to date first.
async fn has_cluster(local: &Local<'_>) -> Result<bool, Error> {
    let count = async {
        let member = Inspector::open(local.paths).await?.own;
        member.view().await?;
        let mut count = 0;
        for prefix in ["registry"].into_iter().chain(local.given.etcd_prefix()) {
            count += member.keys(format!("/{}/", prefix.trim_matches('/')).as_bytes(), 0).await?.count;
        }
        anyhow::Ok(count)
    };
    let remedy = "if 'quorate status' shows an expired certificate, run 'quorate apply --key KEY'";
    Ok(count.await.map_err(|error| Error::Waiting(format!("cannot read etcd: {error:#}; {remedy}")))? > 0)
}

async fn local<'a>(paths: &'a Paths, manifest: &'a Manifest, given: Settings) -> Result<Local<'a>> {
    let me = identity::which(manifest, &observe::facts(paths).await)?;
    let me =
        me.server().ok_or_else(|| Error::Refused(format!("{} is the arbiter, and runs no Kubernetes", me.name)))?;
    Ok(Local { paths, site: Site { manifest, me, generated: generated::settings(manifest)? }, given })
}

pub(crate) async fn alone(paths: &Paths) -> Result<Lock> {
    match run_lock::take(&paths.kubernetes_lock(), STEP_PATIENCE, |_| {}).await {
        Err(LockError::Held { .. }) => bail!(Error::Waiting("an earlier step or a renewal still runs".into())),
        taken => Ok(taken?),
    }
}
