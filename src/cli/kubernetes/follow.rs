//! The work on a running Kubernetes that follows from a change of the manifest.

use super::config::FileArgs;
use super::masters::Masters;
use super::{classed, configure, up};
use crate::ident::NodeName;
use crate::kubernetes::change::Reach;
use crate::kubernetes::{Node, Step, Survey, Work, plan};
use crate::manifest::Manifest;
use crate::remote::ssh::Login;
use anyhow::Result;
use quorate_base::sayln;
use std::time::Duration;

/// As long as `quorate kubernetes renew` waits.
const RESTART_WAIT: Duration = Duration::from_secs(30 * 60);

/// Joins the masters that lack a control plane. It never creates a cluster.
pub(in crate::cli) fn join(manifest: &Manifest, login: &Login, wait: Duration) -> Result<()> {
    let masters = Masters::of(manifest, login, wait);
    let surveys = masters.survey()?;
    let plan = plan::up(&surveys, false).map_err(|error| classed(error.into()))?;
    if plan.start.is_some() {
        sayln!("Kubernetes is not set up on any master; run 'quorate kubernetes up'");
        return Ok(());
    }
    up::join_all(&masters, &plan)
}

/// Gives the running control planes the manifest's names and addresses.
pub(in crate::cli) fn readdress(manifest: &Manifest, login: &Login, wait: Duration) -> Result<()> {
    configure::configure(&mut Masters::of(manifest, login, wait), Reach::Addresses, &FileArgs::default(), false)
        .map_err(classed)
}

/// Removes the Nodes of these former masters, and returns those that it leaves because they may run pods.
pub(in crate::cli) fn remove_nodes(
    manifest: &Manifest,
    login: &Login,
    wait: Duration,
    former: &[NodeName],
) -> Result<Vec<NodeName>> {
    let masters = Masters::of(manifest, login, wait);
    let surveys = masters.survey()?;
    let Some(Survey { name: asked, .. }) = surveys.iter().find(|master| master.is_member()) else {
        return Ok(former.to_vec());
    };
    let nodes: Vec<Node> = masters.ask(asked, Step::Nodes)?;
    let addresses: Vec<_> = manifest.masters.iter().map(|master| master.address).collect();
    let mut left = Vec::new();
    for name in former {
        match plan::left_behind(name.as_str(), &nodes, &addresses) {
            Some(node) if node.is_ready => {
                sayln!("{name}  is still a Ready node: drain it, switch it off, and run 'kubectl delete node {name}'");
                left.push(name.clone());
            }
            Some(_) => {
                masters.change(name, "remove its node", || masters.ask(asked, Step::RemoveNode(name.clone())))?
            }
            None => {}
        }
    }
    Ok(left)
}

/// Restarts the control planes one at a time, by renewing their certificates.
pub(in crate::cli) fn restart(manifest: &Manifest, login: &Login) -> Result<()> {
    let masters = Masters::of(manifest, login, RESTART_WAIT);
    let surveys = masters.survey()?;
    for Survey { name, .. } in plan::order(&surveys, Work::Renew).map_err(|error| classed(error.into()))? {
        masters.change(name, "restart the control plane", || masters.ask(name, Step::Renew))?;
    }
    Ok(())
}
