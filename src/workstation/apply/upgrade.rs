//! Upgrades the packages of running masters, one at a time. Each is in maintenance meanwhile, so the rules of the reboot
//! lock decide when it may stop.

use super::hosts::Hosts;
use crate::bail_as;
use crate::exit::retry;
use crate::kubernetes::{self, masters::Masters};
use crate::progress::Wait;
use crate::remote::plan::hosts::{Job, Target, unproven_kubelet};
use crate::remote::plan::packages::Kind;
use crate::runner::Steps;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::warnln;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::{Node, Step};

impl Hosts<'_> {
    /// Upgrades the control planes with the kubeadm in each master's new package. A dry run only checks their versions.
    pub fn upgrade_kubernetes(&self, masters: &Masters, is_dry_run: bool) -> Result<()> {
        let Some(to) = self.plan.control_plane else { return Ok(()) };
        let unpack = |name: &NodeName| {
            let job = self.plan.upgrades.iter().find(|job| job.target.master.name == *name);
            let package = job.and_then(|job| Some((self.to(&job.target), job.gets(Kind::Kubernetes)?)));
            let lacks = || format!("{name} gets no new kubeadm; run 'quorate kubernetes upgrade {to} --kubeadm FILE'");
            let (host, package) = package.with_context(lacks).context(Exit::Refused)?;
            Ok(host.unpack_kubeadm(package)?)
        };
        let steps = kubernetes::upgrade::steps(masters, to, Some(&unpack)).map_err(kubernetes::with_exit_code)?;
        if is_dry_run { Ok(()) } else { self.stage(&self.plan.upgrades).and_then(|()| steps.run(false)) }
    }

    /// Carries out the plan's upgrades, and stops at the first failure. An upgrade of the control plane `has_staged` them.
    pub fn upgrade(&self, masters: &Masters, has_staged: bool) -> Result<()> {
        if self.plan.upgrades.is_empty() {
            return Ok(());
        }
        if !has_staged {
            self.stage(&self.plan.upgrades)?;
        }
        if let Some(first) = self.plan.saves_snapshot() {
            masters.save_snapshot(&first.master.name)?;
        }
        // An earlier run may have stopped at a kubelet that does not work.
        let is_done = |it: &&Target| self.plan.upgrades.iter().all(|job| job.target.master.name != it.master.name);
        self.targets.iter().filter(is_done).try_for_each(|done| self.await_kubelet(masters, done))?;
        let mut steps = Steps::default();
        for job in &self.plan.upgrades {
            steps.add(&job.target.master.name, "upgrade its packages", || self.upgrade_one(masters, job));
        }
        steps.run(false)
    }

    fn upgrade_one(&self, masters: &Masters, job: &Job) -> Result<()> {
        let (host, name, wait) = (self.to(&job.target), &job.target.master.name, self.change.wait);
        let work = || {
            let mut part = Wait::default();
            part.set(format!("{name}  hands over the VIP and its pods"));
            retry(wait, || Ok(host.begin_upgrade()?))?;
            let kubelet = job.gets(Kind::Kubernetes).and_then(|it| Version::within(it.upstream()));
            if let Some(next) = kubelet.filter(|_| job.changes_kubelet_series())
                && let Err(error) = masters.ask::<()>(name, Step::DrainFor(next))
            {
                // An earlier run may have installed some of the packages.
                return match job.target.is_midway() {
                    true => Err(error),
                    false => Ok(host.cancel_upgrade().map(|()| Some(error))?),
                };
            }
            part.set(format!("{name}  installs the packages"));
            host.install(&job.packages, job.replaces_etcd()).context(Exit::Failed)?;
            if job.has_kubernetes {
                host.check_runtime().context(Exit::Failed)?;
            }
            part.set(format!("{name}  restarts its services and etcd"));
            retry(wait, || Ok(host.finish_upgrade(&job.restarts())?)).map(|()| None)
        };
        let undrained = work().inspect_err(|_| {
            warnln!("quorate: {name} may be in maintenance; to give up, run 'quorate maintenance end --on {name}'")
        })?;
        undrained
            .map_or(Ok(()), |error| Err(error.context(format!("{name} was not drained, and takes pods again"))))?;
        let mut why = String::new();
        retry(wait, || {
            why = match host.reboot_lock() {
                Ok((lock, _)) if lock.turn().is_none_or(|it| it.holder != *name) => return Ok(()),
                Ok((_, awaits)) => format!("waits for {}", awaits.as_deref().unwrap_or("its next run")),
                Err(error) => format!("is not back yet ({error})"),
            };
            // The cause in brackets, such as a refused connection, is normal during a restart.
            Err(anyhow!("{name}  {}", why.split(" (").next().unwrap_or_default())).context(Exit::Waiting)
        })
        .inspect_err(|_| warnln!("quorate: {name} {why}"))?;
        let after = Target { facts: host.facts()?, ..job.target.clone() };
        if !job.is_done(&after.facts) {
            bail_as!(Failed, "{name} does not run its new packages; see 'quorate status --on {name}'");
        }
        self.await_kubelet(masters, &after)
    }

    /// Waits until Kubernetes has heard from the kubelet of the host's package.
    fn await_kubelet(&self, masters: &Masters, target: &Target) -> Result<()> {
        if target.facts.control_plane.is_empty() || !target.facts.packages.contains_key("quorate-kubernetes") {
            return Ok(());
        }
        retry(self.change.wait, || {
            let nodes: Vec<Node> = masters.ask(&target.master.name, Step::Nodes).context(Exit::Waiting)?;
            unproven_kubelet(target, &nodes).map_or(Ok(()), |why| Err(anyhow!(why)).context(Exit::Waiting))
        })
    }
}
