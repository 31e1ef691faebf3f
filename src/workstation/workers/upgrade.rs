//! The workers' part of a Kubernetes upgrade.

use super::{Workers, locked};
use crate::remote::plan::workers::roll::{Goal, upgrade_before};
use crate::remote::ssh::at_most;
use crate::remote::workers::LOGINS;
use crate::runner::Steps;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::sayln;
use quorate_model::kubernetes::Upgrade;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::workers::{Fleet, State, Task};
use quorate_model::manifest::host::{joined, some_of};
use quorate_model::manifest::worker::Worker;
use std::sync::Arc;

impl Workers<'_> {
    /// Adds the step that prepares each worker for the kubelet `to`, and rolls those that have it installed. `kubeadm` is
    /// that release's.
    pub fn add_upgrade<'a>(&'a self, steps: &mut Steps<'a>, to: Version, kubeadm: Option<Vec<u8>>) -> Result<()> {
        if self.listed().is_empty() {
            return Ok(());
        }
        *locked(&self.cache.kubeadm) = kubeadm.map(|program| Arc::new((to, program)));
        let goal = Goal { kubelets: true, ..Goal::default() };
        let mut entries = self.entries(&self.site()?, &self.observe(&self.listed()), None, &goal)?;
        locked(&self.failures).clear();
        entries.retain(|it| it.reboot.is_some());
        let rolled = Some(joined(entries.iter().map(|it| &it.name), ", ")).filter(|names| !names.is_empty());
        let rolled = rolled.map(|names| format!(", and drain and reboot {names}")).unwrap_or_default();
        self.masters.check_drains(entries.into_iter().filter_map(|it| it.drains).collect(), &[])?;
        let names = some_of(self.listed().iter().map(|it| &it.name));
        steps.add(names, format!("prepare for kubelet {to}{rolled}"), move || self.upgrade(to, &goal));
        Ok(())
    }

    fn upgrade(&self, to: Version, goal: &Goal) -> Result<()> {
        let (site, seen) = (self.site()?, self.observe(&self.listed()));
        let fleet = site.fleet.as_ref().context("no master has a control plane")?;
        at_most(LOGINS, &seen, |it| {
            let upgrade = || {
                let state = it.answer.clone()?.map_or_else(|| self.task(it.worker, Task::Survey), Ok)?;
                let node = site.node_of(it.worker, Some(&state)).filter(|_| state.membership.is_some());
                let node =
                    node.ok_or_else(|| anyhow!("has no node; run 'quorate apply --key KEY'").context(Exit::Waiting))?;
                let due = upgrade_before(to, node.kubelet, &state, &fleet.servers)?;
                due.map_or(Ok(()), |to| self.upgrade_node(it.worker, &state, to, fleet))
            };
            upgrade().unwrap_or_else(|error| self.fail(it.worker.name.as_str(), error));
        });
        self.roll(&site, &seen, goal, None)?;
        self.finish(&format!("are ready for kubelet {to}"))
    }

    /// Runs `kubeadm upgrade node`: with the worker's own kubeadm, the operator's or a master's.
    pub(super) fn upgrade_node(&self, worker: &Worker, state: &State, to: Version, fleet: &Fleet) -> Result<()> {
        let is_uploaded = state.kubeadm.is_none_or(|own| own.minor != to.minor);
        sayln!("{}  run kubeadm upgrade node for {to}", worker.name);
        if is_uploaded {
            let found =
                self.cached(&self.cache.kubeadm, |master| Ok(master.kubeadm_for(to)?.map(|program| (to, program))))?;
            let missing =
                || anyhow!("no master has kubeadm {to}; run 'quorate kubernetes upgrade {to} --kubeadm FILE'");
            let found = found.filter(|it| it.0.minor == to.minor).ok_or_else(missing).context(Exit::Refused)?;
            self.to(worker).upload_kubeadm(&found.1)?;
        }
        self.task(worker, Task::Upgrade(Upgrade { to, is_first: false, is_uploaded }, fleet.settings.clone())).map(drop)
    }
}
