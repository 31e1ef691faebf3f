//! Upgrades the control planes, one at a time.

use super::masters::Masters;
use crate::remote::ssh::in_parallel;
use crate::runner::Steps;
use anyhow::{Result, ensure};
use quorate_base::ident::NodeName;
use quorate_base::warnln;
use quorate_model::kubernetes::plan::{self, UpgradeStep};
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::{Node, Step, Upgrade, Work};
use quorate_model::manifest::host::joined;

/// Gives a master the new release's kubeadm.
pub type Supply<'a> = &'a (dyn Fn(&NodeName) -> Result<()> + Sync);

/// Observes the masters, and returns the steps to `to`. Without a `kubeadm`, each uses its own.
pub fn steps<'a>(masters: &'a Masters, to: Version, kubeadm: Option<Supply<'a>>) -> Result<Steps<'a>> {
    let surveys = masters.survey()?;
    let members = plan::order(&surveys, Work::Upgrade)?;
    let nodes: Vec<Node> = masters.ask(&members[members.len() - 1].name, Step::Nodes)?;
    let left = plan::upgrade(&surveys, &nodes, to)?;
    to.untested().iter().for_each(|warning| warnln!("{warning}"));
    let (upgrade, mut steps) = (Upgrade { to, is_first: false, is_uploaded: kubeadm.is_some() }, Steps::default());
    for step in plan::upgrade_steps(&left, surveys.len(), to) {
        match step {
            UpgradeStep::Prepare(names) => {
                let prepare = move |name: &NodeName| {
                    kubeadm.map_or(Ok(()), |supply| supply(name))?;
                    masters.ask::<()>(name, Step::Prepare(upgrade))
                };
                let what = format!("check the upgrade and pull the images of {to}");
                steps.add(joined(&names, ", "), what, move || in_parallel(&names, prepare).into_iter().collect());
            }
            UpgradeStep::Backup(name) => steps.add(name.clone(), "take a backup", move || back_up(masters, &name)),
            UpgradeStep::Replace(name, is_first) => {
                let what = format!("upgrade the control plane to {to}, which restarts it");
                masters.add(&mut steps, &name, what, Step::Upgrade(Upgrade { is_first, ..upgrade }));
            }
        }
    }
    Ok(steps)
}

fn back_up(masters: &Masters, name: &NodeName) -> Result<()> {
    if masters.to(name)?.status().is_ok_and(|it| !it.summary.takes_backups()) {
        return masters.save_snapshot(name);
    }
    ensure!(masters.to(name)?.take_backup()?, "{name} took no backup; 'quorate backup take' there says why");
    Ok(())
}
