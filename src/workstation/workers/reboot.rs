//! The workers' part of `quorate reboot`.

use super::roll::Rolled;
use super::{Seen, Workers, locked};
use crate::remote::plan::workers::Site;
use crate::remote::plan::workers::roll::Goal;
use anyhow::{Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use quorate_model::kubernetes::workers::claims::Edit;
use std::collections::BTreeMap;
use std::time::Duration;

impl Workers<'_> {
    /// Waits this long for a worker's return, whatever `--wait` says.
    pub fn patient(self, back_within: Duration) -> Self {
        Self { back_within, ..self }
    }

    /// Runs `reboot_masters` and then rolls the workers. It resumes an unfinished roll instead, if there is one.
    ///
    /// # Errors
    /// A master has failed, or a worker is not done.
    pub fn reboot_all(&self, reboot_masters: impl FnOnce() -> Result<()>) -> Result<()> {
        // The masters do not wait for the API.
        let unfinished = self.site().ok().and_then(|site| site.unfinished_reboots().cloned());
        match unfinished {
            None => reboot_masters()?,
            Some(_) => sayln!("resuming an unfinished 'quorate reboot --all', which has rebooted the masters"),
        }
        let (site, seen) = (self.site()?, self.observe(&self.listed()));
        // The first run has no boot for a worker that was silent or skipped.
        let mut reboots = self.boots(&site, &seen);
        reboots.extend(unfinished.unwrap_or_default());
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
            return Err(anyhow!("not every worker was rebooted").context(Exit::Waiting));
        }
        self.finish("have rebooted")
    }

    /// Drains and reboots one worker.
    ///
    /// # Errors
    /// It is not back.
    pub fn reboot_one(&self, name: &NodeName) -> Result<()> {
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
