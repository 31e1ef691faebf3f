//! Carries out a plan. The folder changes only once the masters would accept the manifest.

mod seeds;

use super::conclude::Conclusion;
use super::delivery::{self, Bundles, Claim, Later};
use super::fence::Fence;
use super::hosts::Hosts;
use super::prepare::Prepared;
use super::recovery;
use super::trust::Signers;
use crate::apply::{Change, Mode, revoke};
use crate::bail_as;
use crate::ca::issuer;
use crate::files::draft::{Draft, refuse_outdated};
use crate::files::{gitignore, input};
use crate::kubernetes::masters::Masters;
use crate::kubernetes::{follow, retire, up};
use crate::remote::cluster::Cluster;
use crate::remote::plan::keys::CertificateSource;
use crate::remote::plan::recovery::discard::Intent;
use crate::remote::plan::{Obstacle, Step};
use crate::remote::ssh::{Connection, Login, in_parallel};
use crate::sign::Signer;
use crate::signed::{Signed, covers, signature_of};
use crate::{ca, exit, recovery_keys, runner};
use anyhow::{Context, Result, anyhow};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::out::NOT_DONE;
use quorate_base::{durable, not_done, sanitize, sayln, warnln};
use quorate_model::manifest::worker::Worker;
use quorate_model::manifest::{EtcdPhase, Master, signature_file};
use quorate_model::pki::history::Record;
use quorate_model::pki::set::CertificateSet;
use quorate_model::pki::undone::PendingWork;
use std::path::Path;
use std::time::Duration;

/// The time for the source of a return to finish a step, and to notice that its command has ended.
const PAUSES_WITHIN: Duration = Duration::from_secs(120);

impl Change {
    /// Makes the whole change with `key`. Without one, it delivers the signed file.
    pub fn make(&self, key: Option<&Path>) -> Result<()> {
        let mode = if key.is_some() { Mode::Sign } else { Mode::Deliver };
        self.run(mode, &mut Signer::new(key))
    }

    pub(super) fn run(&self, mode: Mode, signer: &mut Signer<'_>) -> Result<()> {
        // The source of an interrupted return goes on for some seconds.
        let patience =
            if self.accepts.intent == Intent::Cancel { self.wait.min(PAUSES_WITHIN) } else { Duration::ZERO };
        let prepared = exit::retry(patience, || self.prepare(mode, false));
        let mut state = prepared.inspect_err(|_| warnln!("quorate: nothing was delivered"))?;
        state.show();
        self.ask_consent(&state)?;
        if state.needs_ca() {
            state.directory = issuer::unlock(state.directory.clone(), state.manifest())?;
        }
        let sign =
            || runner::take(state.plan.place_of(&Step::Sign), &Step::Sign.to_string(), || signer.sign(&state.draft));
        let signed = state.signed.take().map_or_else(sign, Ok)?;
        let hosts = state.cluster.hosts.iter();
        let moves = hosts.filter_map(|host| Some((host.master.address, host.moved.as_ref()?.known_as?)));
        let login = Login { moves: moves.collect(), ..self.login.clone() };
        let former = state.cluster.former.iter().map(|was| was.master.clone()).collect();
        let restarts = |step: &Step| if let Step::Restart(names) = step { names.clone() } else { Vec::new() };
        let stale = state.plan.steps.iter().flat_map(restarts).collect();
        let listed_before = state.cluster.oldest().map(|before| before.workers.clone()).unwrap_or_default();
        let (mut after, conclusion) = (Self { login, ..self.clone() }, Conclusion::of(&state));
        after.workers.approved = (!self.accepts.risks).then(|| state.rebooted().cloned().collect());
        let mut run = Run {
            change: self,
            after: &after,
            mode,
            listed_before,
            signer,
            state,
            signed,
            former,
            leaving: Vec::new(),
            stale,
            awaits_restart: false,
            later: Later::default(),
        };
        let steps: Vec<_> = run.state.plan.steps.iter().filter(|step| !step.is_preparation()).cloned().collect();
        let (masters, rest) =
            steps.split_at(steps.len() - steps.iter().rev().take_while(|it| it.needs_convergence()).count());
        run.converge(masters)?;
        let (last, rest) = (run.signed.manifest.clone(), rest.iter().try_for_each(|step| run.take(step)));
        let unchanged = (!run.state.has_drift && run.is_delivered()).then_some(run.state.cluster);
        // A worker that is off must not keep keys in the folder, or a backup out of it.
        rest.and(after.conclude(&conclusion, &last, unchanged, mode, signer))
    }
}

/// The state between the steps.
struct Run<'a, 'key> {
    change: &'a Change,
    /// The same for the steps after delivery, when a renumbered master has its new address.
    after: &'a Change,
    mode: Mode,
    /// The workers of the manifest before.
    listed_before: Vec<Worker>,
    signer: &'a mut Signer<'key>,
    state: Prepared<'a>,
    /// The manifest of the current or last delivery.
    signed: Signed,
    /// The hosts that the change removes.
    former: Vec<Master>,
    /// Those of them that accepted the change.
    leaving: Vec<Connection>,
    /// The masters that have yet to learn that their control plane needs a restart.
    stale: Vec<NodeName>,
    /// True when the members wait for a skipped master before they restart.
    awaits_restart: bool,
    later: Later,
}

impl Run<'_, '_> {
    /// Takes the steps up to the masters' convergence.
    fn converge(&mut self, steps: &[Step]) -> Result<()> {
        let (mut result, mut may_revoke) = (Ok(()), false);
        let mut keys = Ok(());
        for (at, step) in steps.iter().enumerate() {
            let rest = &steps[at + 1..];
            self.later = Later {
                server_follows: rest.iter().any(Step::starts_server),
                seal_follows: rest.contains(&Step::Seal),
            };
            if result.is_ok() && matches!(step, Step::RecoveryKeys(_)) {
                // Its failure must not hold up a delivery, which may be a repair.
                keys = self.take(step);
            } else if result.is_ok() {
                result = self.take(step);
                may_revoke = step.is_kubernetes();
            } else if may_revoke && matches!(step, Step::Revoke(_)) {
                self.take(step).unwrap_or_else(|error| not_done!("{step}: {error:#}"));
            } else {
                not_done!("{step}");
            }
        }
        self.state.plan.undone.extend(self.awaits_restart.then_some(PendingWork::Restart));
        for undone in &self.state.plan.undone {
            match undone.follows_from(&self.change.skip) {
                true => warnln!("{NOT_DONE}{undone}"),
                false => not_done!("{undone}"),
            }
        }
        if let Some(work) = self.state.packages.as_ref().and_then(|it| it.plan.postponed()) {
            warnln!("{NOT_DONE}{work}; repeat this command without --skip once all masters answer");
        }
        result.and(keys)?;
        let Draft { path, text, .. } = Draft::read(&self.change.file)?;
        if !covers(&signature_of(&path)?, &text) {
            let file = sanitize::path(&path);
            warnln!("note: no signature covers '{file}' as it is written; 'quorate fetch {file}' gets the signed text");
        }
        if self.awaits_restart { Err(anyhow!("not every master has converged")).context(Exit::Waiting) } else { Ok(()) }
    }

    fn take(&mut self, step: &Step) -> Result<()> {
        runner::take(self.state.plan.place_of(step), &step.to_string(), || self.act(step))
    }

    fn act(&mut self, step: &Step) -> Result<()> {
        let (change, packages) = (self.change, self.state.packages.as_ref());
        match step {
            Step::InstallPackages(_) => {
                let Signers { chain, is_restored, .. } = &self.state.signers;
                // A slow worker must not hold up a repair.
                let is_new = self.signed.manifest.etcd == EtcdPhase::Genesis;
                let restored = Some(chain).filter(|it| *is_restored && it.current().is_some());
                let workers: Vec<_> =
                    self.state.workers.iter().filter_map(|it| it.first_install.as_ref().filter(|_| is_new)).collect();
                packages.map_or(Ok(()), |it| it.install(&self.signed, restored, &workers))?;
            }
            Step::UpgradeKubernetes(_) => {
                packages.map_or(Ok(()), |it| it.upgrade_kubernetes(&self.masters(), false))?
            }
            Step::UpgradePackages(_) if packages.is_some_and(|it| it.plan.upgrades_first) => {
                packages.map_or(Ok(()), |it| it.upgrade(&self.masters(), it.plan.control_plane.is_some()))?;
            }
            Step::UpgradePackages(_) => {
                self.observe()?;
                Hosts::plan(self.after, &self.signed.manifest, &self.state.cluster)?
                    .map_or(Ok(()), |it| it.upgrade(&self.masters(), false))?;
            }
            Step::Workers if self.state.are_workers_settled && !self.state.has_drift => {
                let count = self.signed.manifest.workers.len();
                sayln!("{count} of {count} workers are up to date");
            }
            Step::Workers => self.after.converge_workers(&self.signed.manifest, self.mode, &self.listed_before)?,
            Step::Trust => {
                let Prepared { cluster, draft, signers, .. } = &mut self.state;
                change.deliver_trust(&signers.chain, cluster, || save(draft, &self.signed))?;
            }
            Step::RecoveryKeys(names) => recovery_keys::save_all(&change.file, &self.state.cluster, names)?,
            Step::Seed(names) => self.seed(names)?,
            Step::CopyBackup(_) => {
                delivery::check(&self.state.cluster, &self.signed)?;
                recovery::copy_backup(&self.signed.manifest, &self.state.cluster, self.state.backup.as_ref())?;
            }
            Step::RestoreKubernetes => {
                let keys = self.state.backup.as_ref().and_then(|backup| backup.kubernetes_keys());
                keys.iter().try_for_each(|keys| up::restore(self.masters(), keys))?;
            }
            Step::Deliver => self.deliver()?,
            Step::Seal => self.seal()?,
            Step::Drain(names) => {
                delivery::check(&self.state.cluster, &self.signed)?;
                self.on_former(names, retire::drain)?;
            }
            Step::StopNodes(names) => self.on_former(names, retire::stop)?,
            Step::Restart(names) => follow::restart_recovered(&self.masters(), names)?,
            Step::Configure => follow::readdress(self.masters())?,
            Step::Join(_) => follow::join(&self.masters())?,
            Step::RemoveNodes(names) => self.remove_nodes(names)?,
            Step::Revoke(_) => self.revoke()?,
            preparation => anyhow::bail!("'{preparation}' is a part of the delivery"),
        }
        if self.awaits_restart && step.starts_server() && !self.later.server_follows && change.skip.is_empty() {
            self.observe()?;
            self.deliver()?;
        }
        Ok(())
    }

    /// Makes all of the plan's changes to the folder, and returns the bundles.
    fn commit(&mut self) -> Result<Bundles> {
        let Prepared { draft, cluster, directory, new_ca, plan, .. } = &mut self.state;
        let manifest = &self.signed.manifest;
        draft.is_unedited()?;
        new_ca.take().iter().try_for_each(|ca| ca::keep_instead(directory, ca))?;
        if plan.supplies.values().any(|supply| supply.issues()) {
            // A repeated command takes certificates without an owner for another cluster's.
            directory.keep_owner(manifest)?;
        }
        let mut bundles = ca::supply::supply(directory, manifest, cluster, plan, self.change.days)?;
        for (name, _) in plan
            .supplies
            .iter()
            .filter(|(_, supply)| matches!(supply, CertificateSource::Bundle | CertificateSource::Spare))
        {
            bundles.insert(name.clone(), input::text(&directory.bundle(name))?);
        }
        for (name, bundle) in &bundles {
            plan.history.add(CertificateSet::read(bundle, name).map(|set| set.issued()).unwrap_or_default());
            // Without 'spec.api', the client certificate lies beside the bundle.
            if plan.supplies[name] != CertificateSource::Certify {
                plan.history.add(directory.current(name)?);
            }
        }
        let ca = cluster.ca(manifest);
        let is_own = !bundles.is_empty() || (ca.is_some() && directory.fingerprint(ca)? == ca);
        let _may_be_read_only = if is_own { directory.keep_owner(manifest) } else { directory.hide_from_git() };
        let _may_be_read_only = gitignore::add(&draft.path.with_file_name(""), &gitignore::SITE);
        plan.history.0.extend(draft.source.clone().map(|it| Record::Source(manifest.generation, manifest.digest, it)));
        save(draft, &self.signed).map(|()| bundles)
    }

    fn is_delivered(&self) -> bool {
        self.change.accepts.intent != Intent::Cancel
            && self.state.plan.is_delivered(&self.signed.manifest, &self.state.cluster)
    }

    fn deliver(&mut self) -> Result<()> {
        // Only the status of a run that has just ended counts.
        let is_fresh = self.is_delivered()
            && in_parallel(&self.state.cluster.hosts, |host| host.connection.reconcile()).iter().all(Result::is_ok);
        if is_fresh && self.observe().map(|()| self.is_delivered())? {
            self.awaits_restart = false;
            self.commit()?;
            delivery::report(&self.signed.manifest, self.state.cluster.hosts.len());
            return self.record();
        }
        let claim = Claim::take(&self.state.cluster, &self.signed)?;
        self.leaving.extend(claim.former());
        let bundles = self.commit()?;
        let Prepared { plan, cluster, .. } = &self.state;
        let fences = plan.steps.iter().any(|step| matches!(step, Step::Fence(_)));
        let source = recovery::restorer(&self.signed.manifest, cluster).filter(|_| fences);
        let fence = source.map(|source| Fence::raise(source, cluster, &self.signed)).transpose()?;
        if self.change.accepts.intent == Intent::Cancel {
            let _or_it_stays = in_parallel(&cluster.hosts, |host| host.connection.remove_backup());
        }
        self.record()?;
        // After this delivery, nothing else would tell a repeated command of these restarts.
        for host in &self.state.cluster.hosts {
            if self.stale.contains(&host.master.name) {
                host.connection.owe_restart()?;
            }
        }
        self.stale.clear();
        self.awaits_restart = claim.deliver(self.change, &bundles, self.later, fence.as_ref())?;
        let mut supplied = std::mem::take(&mut self.state.plan.supplies);
        supplied.retain(|_, supply| supply.changes());
        if supplied.is_empty() {
            return Ok(());
        }
        self.observe()?;
        for name in supplied.keys() {
            let sent = CertificateSet::read(&bundles[name], name).map(|set| set.node);
            if self.state.cluster.installed(name).map(|set| &set.node) != sent.as_ref() {
                bail_as!(Failed, "{name} has not installed its new certificates; see 'quorate status --on {name}'");
            }
        }
        self.record()
    }

    fn record(&self) -> Result<()> {
        delivery::record(&self.state.cluster, &self.state.plan.history)
    }

    fn seal(&mut self) -> Result<()> {
        let phase = self.state.draft.manifest.etcd.clone();
        if matches!(phase, EtcdPhase::Formed { .. }) {
            return Ok(());
        }
        self.observe()?;
        self.state.draft.raise(&self.state.cluster)?;
        if self.state.draft.manifest.etcd == phase {
            bail_as!(Waiting, "no master reports the new etcd cluster; repeat this command");
        }
        let restorer = recovery::restorer(&self.signed.manifest, &self.state.cluster);
        if let Some(host) = restorer.filter(|_| self.state.backup.is_some()) {
            host.connection.remove_backup().unwrap_or_else(|error| warnln!("warning: backup.db stays on {error}"));
        }
        self.sign_and_deliver("seal the etcd cluster")?;
        let is_managed = self.state.cluster.runs_kubeadm() && self.signed.manifest.api.is_some();
        let is_new = self.state.plan.steps.contains(&Step::RestoreKubernetes);
        if matches!(phase, EtcdPhase::Recovery(_)) && !is_managed && !is_new {
            sayln!(
                "Restart any API server, controller manager or scheduler that ran: its cache describes the lost cluster."
            );
        }
        Ok(())
    }

    fn masters(&self) -> Masters {
        Masters::of(&self.signed.manifest, &self.after.login, self.change.wait, &self.change.skip)
    }

    fn on_former(&self, names: &[NodeName], act: fn(&Masters, &Master) -> Result<()>) -> Result<()> {
        self.former.iter().filter(|was| names.contains(&was.name)).try_for_each(|was| act(&self.masters(), was))
    }

    fn remove_nodes(&mut self, names: &[NodeName]) -> Result<()> {
        let left = retire::remove_nodes(&self.masters(), names)?;
        let plan = &mut self.state.plan;
        let gone = plan.history.left_nodes(&self.signed.manifest).filter(|(name, _)| !left.contains(name));
        let gone: Vec<_> = gone.map(|(name, generation)| Record::NodeRemoved(name.clone(), generation)).collect();
        plan.history.0.extend(gone);
        plan.undone.extend(left.into_iter().map(PendingWork::Node));
        self.observe()?;
        self.record()
    }

    fn revoke(&mut self) -> Result<()> {
        let retired = exit::retry(self.change.wait, || {
            self.observe()?;
            let Prepared { cluster, plan, .. } = &self.state;
            let facts = revoke::facts(&plan.history, &self.signed.manifest, cluster);
            Ok((revoke::revocable(&facts, cluster)?, PendingWork::all(&facts)))
        });
        let (retired, mut left) = retired?;
        left.retain(|it| !matches!(it, PendingWork::Revocation(_)) && !self.state.plan.undone.contains(it));
        self.state.plan.undone.extend(left);
        if retired.is_empty() {
            return Ok(());
        }
        if !self.leaving.is_empty() {
            self.leaving.drain(..).for_each(|master| revoke::await_departure(&master, self.change.wait));
            // The members may have changed during the wait.
            return self.revoke();
        }
        revoke::revoke(&mut self.state.draft, &retired)?;
        self.state.draft.raise(&self.state.cluster)?;
        self.sign_and_deliver("revoke them")
    }

    /// Observes the masters again, and stops if another administrator has applied a generation meanwhile.
    fn observe(&mut self) -> Result<()> {
        let cluster = Cluster::observe(&self.after.login, &self.signed.manifest, &self.change.skip)?;
        refuse_outdated(&self.change.file, &self.signed.manifest, &cluster)?;
        Obstacle::first_down(&cluster)?;
        self.state.plan.history.0.extend(cluster.history(now()).0);
        self.state.cluster = cluster;
        Ok(())
    }

    fn sign_and_deliver(&mut self, purpose: &str) -> Result<()> {
        sayln!("\ngeneration {} will {purpose}", self.state.draft.manifest.generation);
        self.signed = self.signer.sign(&self.state.draft)?;
        self.deliver()
    }
}

/// Writes the draft and its signatures, unless the plan keeps another text in force.
fn save(draft: &mut Draft, signed: &Signed) -> Result<()> {
    if draft.text == signed.text {
        draft.save()?;
        if signature_of(&draft.path)? != signed.signature {
            durable::replace(&signature_file(&draft.path), signed.signature.as_bytes(), 0o644, None)?;
        }
    }
    Ok(())
}
