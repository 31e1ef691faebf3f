//! The work on a running Kubernetes that follows from a change of the manifest.

use super::masters::Masters;
use super::{configure, retire, up};
use crate::kubernetes::with_exit_code;
use crate::remote::ssh::Login;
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
    up::join_all(masters, &plan)
}

/// Gives the running control planes the manifest's names and addresses.
pub fn readdress(mut masters: Masters) -> Result<()> {
    configure::configure(&mut masters, Reach::Addresses, &[], false).map_err(with_exit_code)
}

/// Restarts these control planes, whose caches describe a lost etcd cluster.
pub fn restart_recovered(masters: &Masters, names: &[NodeName]) -> Result<()> {
    let restart = |name| {
        if !masters.ask::<bool>(name, Step::Restart)? {
            sayln!("{name}  not restarted: it is stopped, or restarts when it gets its new address");
        }
        Ok(())
    };
    for name in names {
        masters.change(name, "restart the control plane", || restart(name))?;
        // Until its next run, status would ask for another restart.
        let _or_by_its_timer = masters.to(name)?.reconcile();
    }
    Ok(())
}

/// Restarts the control planes one at a time, by renewing their certificates.
pub fn restart(manifest: &Manifest, login: &Login) -> Result<()> {
    let masters = Masters::of(manifest, login, RESTART_WAIT, &[]);
    let surveys = masters.survey()?;
    for Survey { name, .. } in plan::order(&surveys, Work::Renew).map_err(|error| with_exit_code(error.into()))? {
        masters.change(name, "restart the control plane", || masters.ask(name, Step::Renew))?;
    }
    Ok(())
}
