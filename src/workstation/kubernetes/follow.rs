//! The work on a running Kubernetes that follows from a change of the manifest.

use super::masters::Masters;
use super::{configure, retire, up};
use crate::kubernetes::with_exit_code;
use crate::remote::ssh::Login;
use crate::runner::Steps;
use anyhow::Result;
use quorate_base::ident::NodeName;
use quorate_base::sayln;
use quorate_model::kubernetes::change::Reach;
use quorate_model::kubernetes::{Step, Survey, Work, plan};
use quorate_model::manifest::Manifest;
use std::time::Duration;

/// As long as `quorate kubernetes renew` waits.
const RESTART_WAIT: Duration = Duration::from_secs(30 * 60);

/// Joins the masters that lack a control plane. It never creates a cluster.
pub fn join(masters: &Masters) -> Result<()> {
    let surveys = masters.survey()?;
    let plan = plan::up(&surveys, false).map_err(|error| with_exit_code(error.into()))?;
    if plan.start.is_some() {
        sayln!("Kubernetes is not set up on any master; run 'quorate kubernetes up'");
        return Ok(());
    }
    surveys.iter().filter(|it| !it.is_member()).try_for_each(|it| retire::free_name(masters, &it.name))?;
    let mut steps = Steps::default();
    up::add_joins(&mut steps, masters, &plan);
    steps.run(false)
}

/// Gives the running control planes the manifest's names and addresses.
pub fn readdress(mut masters: Masters) -> Result<()> {
    configure::configure(&mut masters, Reach::Addresses, &[], false).map_err(with_exit_code)
}

/// Restarts these control planes, whose caches describe a lost etcd cluster.
pub fn restart_recovered(masters: &Masters, names: &[NodeName]) -> Result<()> {
    let mut steps = Steps::default();
    for name in names {
        steps.add(name, "restart the control plane", move || {
            if !masters.ask::<bool>(name, Step::Restart)? {
                sayln!("{name}  not restarted: it is stopped, or restarts when it gets its new address");
            }
            // Until its next run, status would ask for another restart.
            let _or_by_its_timer = masters.to(name)?.reconcile();
            Ok(())
        });
    }
    steps.run(false)
}

/// Restarts the control planes one at a time, by renewing their certificates.
pub fn restart(manifest: &Manifest, login: &Login) -> Result<()> {
    let masters = Masters::of(manifest, login, RESTART_WAIT, &[]);
    let (surveys, mut steps) = (masters.survey()?, Steps::default());
    for Survey { name, .. } in plan::order(&surveys, Work::Renew).map_err(|error| with_exit_code(error.into()))? {
        masters.add(&mut steps, name, "restart the control plane", Step::Renew);
    }
    steps.run(false)
}
