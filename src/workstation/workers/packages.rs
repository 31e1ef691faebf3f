//! `apply --packages` on a worker. A Node gets a new kubelet only while it is drained; all other packages at once.

use super::Workers;
use crate::files::packages;
use crate::install::{self, Packages};
use crate::remote::plan::hosts::{self, Job, Standing, Target};
use crate::remote::plan::packages::Kind;
use crate::remote::plan::signers::LIST;
use crate::remote::plan::workers::Site;
use crate::remote::plan::workers::entries::Jobs;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_model::kubernetes::workers::State;
use quorate_model::manifest::worker::Worker;

impl Workers<'_> {
    /// Asks the host for its facts, and plans. It changes nothing.
    pub(super) fn plan_packages(
        &self,
        options: Option<&Packages>,
        site: &Site<'_>,
        worker: &Worker,
        state: Option<&State>,
    ) -> Result<Jobs> {
        let Some(options) = options else { return Ok(Jobs::default()) };
        let facts = self.to(worker).facts()?;
        if facts.is_unmanaged() {
            return Ok(Jobs::default());
        }
        let firewall = facts.firewall.clone().filter(|_| options.opens_firewall);
        let standing = if state.is_some_and(|it| it.manifest.is_some()) { Standing::Member } else { Standing::Outside };
        let target = Target { master: worker.entry.clone(), facts, standing, holds_vip: false };
        let (is_node, servers) =
            (site.has_node_at(worker), site.fleet.as_ref().map_or(&[][..], |fleet| &fleet.servers));
        let job = hosts::for_worker(site.manifest, &packages::list(&options.folder)?, &target, is_node, servers);
        let mut job = job.map_err(|why| anyhow!(why)).context(Exit::Refused)?;
        let has_pods = state.is_some_and(|it| it.membership.is_some()) && site.node_of(worker, state).is_some();
        let later: Vec<_> = job.packages.extract_if(.., |it| has_pods && it.kind == Kind::Kubernetes).collect();
        let when_drained = (!later.is_empty()).then(|| Job { packages: later, ..job.clone() });
        Ok(Jobs { at_once: (!job.packages.is_empty() || !target.is_running()).then_some(job), when_drained, firewall })
    }

    /// Uploads the job's packages, after checking them.
    pub(super) fn upload(&self, options: &Packages, worker: &Worker, job: &Job) -> Result<()> {
        job.packages.iter().try_for_each(|package| packages::verify(&options.folder, package))?;
        options.stage(job, &self.to(worker))
    }

    /// Installs them. A new host gets a master's signer list.
    pub(super) fn install(&self, options: &Packages, worker: &Worker, job: &Job) -> Result<()> {
        let signers = self
            .cached(&self.cache.signers, |master| Ok(Some(master.facts()?.trust).filter(|it| it.contains_key(LIST))))?;
        self.upload(options, worker, job)?;
        install::set_up(job, &self.to(worker), &*signers.context("no master has a signer list")?)
    }
}
