//! The workers' part of `quorate reboot`.

use super::roll::Rolled;
use super::{Seen, Workers, locked};
use crate::bail_as;
use crate::remote::plan::workers::Site;
use crate::remote::plan::workers::roll::Goal;
use crate::runner::Steps;
use anyhow::{Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::warnln;
use quorate_model::kubernetes::workers::claims::Edit;
use quorate_model::kubernetes::workers::node::WorkerNode;
use quorate_model::manifest::host::joined;
use std::collections::BTreeMap;
use std::time::Duration;

impl Workers<'_> {
    /// Waits this long for a worker's return, whatever `--wait` says.
    pub fn patient(self, back_within: Duration) -> Self {
        Self { back_within, ..self }
    }

    /// Returns whether a `reboot --all` has rebooted the masters, and not all workers.
    pub fn has_unfinished_reboots(&self) -> bool {
        self.site().is_ok_and(|site| site.unfinished_reboots().is_some())
    }

    /// Adds the step that drains and reboots all workers, or `one`. It refuses if a drain could not succeed.
    pub fn add_reboots<'a>(&'a self, steps: &mut Steps<'a>, one: Option<&'a NodeName>) -> Result<()> {
        let site = self.site().unwrap_or_else(|_| Site::new(self.manifest(), None));
        let unfinished = site.unfinished_reboots().filter(|_| one.is_none()).cloned().unwrap_or_default();
        let node = |worker| site.node_of(worker, None).filter(|node| !site.is_claimed(node));
        let is_back = |node: &WorkerNode| unfinished.get(&node.name).is_some_and(|boot| *boot != node.boot);
        let mut due = self.listed();
        due.retain(|it| one.is_none_or(|name| *name == it.name) && !node(it).is_some_and(is_back));
        self.masters.check_drains(due.iter().filter_map(|it| Some(node(it)?.name.clone())).collect(), &[])?;
        let is_due = !due.is_empty() || !unfinished.is_empty();
        let act = move || one.map_or_else(|| self.reboot_all(unfinished), |name| self.reboot_one(name));
        if is_due {
            let (names, what) = match joined(due.iter().map(|it| &it.name), ", ") {
                names if names.is_empty() => ("workers".into(), "end the unfinished reboot"),
                names => (names, "drain and reboot"),
            };
            steps.add(names, what, act);
        }
        Ok(())
    }

    fn reboot_all(&self, unfinished: BTreeMap<String, String>) -> Result<()> {
        let (site, seen) = (self.site()?, self.observe(&self.listed()));
        // The first run has no boot for a worker that was silent or skipped.
        let mut reboots = self.boots(&site, &seen);
        reboots.extend(unfinished);
        if !reboots.is_empty() {
            self.edit(&Edit::Reboots(reboots.clone()))?;
        }
        let has_ended =
            self.roll(&site, &seen, &Goal { reboots: reboots.clone(), ..Goal::default() }, None)? != Rolled::Stopped;
        if has_ended && !reboots.is_empty() {
            self.edit(&Edit::Reboots(BTreeMap::new()))?;
        }
        if has_ended && !locked(&self.failures).is_empty() {
            warnln!(
                "quorate: all other hosts have rebooted; for each worker above, run 'quorate reboot --on NAME' later"
            );
            bail_as!(Waiting, "not every worker was rebooted");
        }
        self.finish("have rebooted")
    }

    fn reboot_one(&self, name: &NodeName) -> Result<()> {
        let (site, seen) = (self.site()?, self.observe(&Vec::from_iter(self.manifest().worker(name))));
        self.roll(&site, &seen, &Goal { reboots: self.boots(&site, &seen), ..Goal::default() }, None)?;
        let failure = locked(&self.failures).pop_first();
        failure.map_or(Ok(()), |(_, exit)| Err(anyhow!("the reboot of {name} has not finished").context(exit)))
    }

    /// Returns the present boot of each worker's Node, and names the workers without one.
    fn boots(&self, site: &Site<'_>, seen: &[Seen<'_>]) -> BTreeMap<String, String> {
        let boot = |it: &Seen<'_>| -> Result<_> {
            let state = it.answer.clone()?.filter(|state| state.name.as_ref() == Some(&it.worker.name));
            let found = state.and_then(|state| Some((site.node_of(it.worker, Some(&state))?.name.clone(), state.boot)));
            found.ok_or_else(|| anyhow!("has not joined; run 'quorate apply --key KEY'").context(Exit::Waiting))
        };
        seen.iter().filter_map(|it| boot(it).map_err(|error| self.fail(it.worker.name.as_str(), error)).ok()).collect()
    }
}
