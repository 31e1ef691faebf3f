//! The step of `apply` that goes on to the workers.

use super::{Change, Mode};
use crate::exit;
use crate::files::draft::Draft;
use crate::kubernetes::masters::Masters;
use crate::workers::{Folder, NotListed, Planned, Scope, Workers};
use anyhow::Result;
use quorate_base::warnln;
use quorate_model::kubernetes::version::Version;
use quorate_model::manifest::Manifest;
use quorate_model::manifest::worker::Worker;

impl Change {
    /// Returns this change with the workers moved from `skip` to their own options.
    pub fn sort_skipped(mut self) -> Result<Self> {
        if !self.skip.is_empty() {
            let manifest = Draft::read(&self.file)?.manifest;
            self.workers.skip.extend(self.skip.extract_if(.., |name| manifest.worker(name).is_some()));
        }
        Ok(self)
    }

    /// Brings the workers to `manifest`, which the masters have. `before` are the workers of the one before.
    pub(super) fn converge_workers(&self, manifest: &Manifest, mode: Mode, before: &[Worker]) -> Result<()> {
        let masters = Masters::of(manifest, &self.login, self.wait, &self.skip);
        let scope = if mode == Mode::Sign { Scope::All } else { Scope::Deliver };
        match Workers::of(&masters, &self.workers)?
            .converge(scope, Folder { listed_before: before, ..self.workers_folder() })
        {
            // A cluster that no longer has workers does not depend on the API, or on masters that know workers.
            Err(error) if manifest.workers.is_empty() && before.is_empty() && error.is::<NotListed>() => {
                warnln!("warning: cannot look for the nodes of former workers: {}", error.root_cause());
                Ok(())
            }
            ended => ended,
        }
    }

    /// Plans the workers' part of a run.
    pub(super) fn plan_workers(
        &self,
        masters: &Masters,
        before: Option<&Manifest>,
        to: Option<Version>,
    ) -> Result<Planned> {
        let workers = Workers::of(masters, &self.workers)?;
        let folder = Folder { listed_before: before.map_or(&[], |it| &it.workers), ..self.workers_folder() };
        Ok(workers.plan(folder, before.is_none(), to).unwrap_or_else(|error| {
            warnln!("not checked: the workers: {}", exit::without_class(&error));
            Planned { has_failures: !masters.manifest.workers.is_empty(), ..Planned::default() }
        }))
    }

    fn workers_folder(&self) -> Folder<'_> {
        Folder {
            manifest: Some(&self.file),
            packages: self.packages.as_ref(),
            listed_before: &[],
            accepts_risks: self.accepts.risks,
        }
    }
}
