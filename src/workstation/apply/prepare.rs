//! Observes the folder and the masters, and plans a run. It writes nothing, so the dry run and the real one share it.

use super::delivery::guard_ca;
use super::hosts::Hosts;
use super::trust::Signers;
use crate::apply::{Change, Mode};
use crate::ca::directory::CaDirectory;
use crate::ca::observe;
use crate::files::decrypted::Decrypted;
use crate::files::draft::{Draft, refuse_outdated};
use crate::files::effects;
use crate::kubernetes::masters::Masters;
use crate::remote::cluster::Cluster;
use crate::remote::plan::ca::needs_unused_directory;
use crate::remote::plan::keys::{CertificateSource, is_unchanged};
use crate::remote::plan::workers::check_roles;
use crate::remote::plan::workers::entries::{self, Entry};
use crate::remote::plan::{Backup, Folder, Obstacle, Plan, Signature, Step, plan};
use crate::signed::{Signed, Stale, covers, review, signature_of};
use crate::workers::Planned;
use crate::{bail_as, ca, masters, runner};
use anyhow::{Context, Result, anyhow};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sanitize, sayln, warnln};
use quorate_model::manifest::change::Effect;
use quorate_model::manifest::{EtcdPhase, Manifest, Master, change};
use quorate_model::pki::history::{History, Retirement};
use quorate_model::pki::issue::Authority;
use std::collections::BTreeMap;

/// A run that has not begun.
pub(super) struct Prepared<'a> {
    pub draft: Draft,
    /// The manifest to deliver, if it is signed already.
    pub signed: Option<Signed>,
    pub cluster: Cluster,
    pub directory: CaDirectory,
    /// The CA of a new cluster, which is not stored yet.
    pub new_ca: Option<Authority>,
    /// The backup that the manifest restores, if it is at hand.
    pub backup: Option<Decrypted>,
    pub signers: Signers,
    /// The masters' present host names, if this run brings the first `spec.host`.
    hostnames: BTreeMap<NodeName, String>,
    pub plan: Plan,
    /// The plan for the masters' packages; none without `--packages`.
    pub packages: Option<Hosts<'a>>,
    pub workers: Vec<Entry>,
    /// True if all workers were found fit, with nothing to do.
    pub are_workers_settled: bool,
    /// True if the masters differ from the file, or a worker is unfit.
    pub has_drift: bool,
    has_key: bool,
    /// The work in the folder that follows the steps.
    last: Vec<&'static str>,
}

impl Change {
    pub(super) fn prepare(&self, mode: Mode, is_dry_run: bool) -> Result<Prepared<'_>> {
        let mut signed = (mode == Mode::Deliver).then(|| Signed::read(&self.file)).transpose()?;
        let mut draft = Draft::read(&self.file)?;
        let cluster = self.observe(&draft.manifest)?;
        let directory = observe::directory(&self.pki, &draft.manifest, &cluster)?;
        if mode != Mode::Deliver {
            draft.follow(&cluster, self.base.as_deref(), self.accepts.overwriting)?;
            self.keys.iter().try_for_each(|edit| edit.make(&mut draft))?;
        } else if !self.accepts.overwriting {
            refuse_outdated(&self.file, &draft.manifest, &cluster)?;
        }
        let backup = self.guard_data(mode, &mut draft, &cluster)?;
        guard_ca(self, &draft.manifest, &cluster)?;
        let signers = self.signers(&draft.manifest, &cluster, backup.as_ref())?;
        let mut folder = self.folder(mode, &draft, &directory, &cluster)?;
        folder.has_new_trust = signers.is_new;
        let has_bundles = !folder.pki.bundles.is_empty();
        folder.backup = backup.as_ref().map(|it| Backup {
            history: History::read(it.label.history.as_deref().unwrap_or_default()),
            has_keys: it.kubernetes_keys().is_some(),
        });
        if needs_unused_directory(&draft.manifest, folder.signature, &cluster)
            && directory.is_used()?
            && directory.owners()?.is_empty()
        {
            let place = sanitize::path(&self.pki);
            bail_as!(
                Refused,
                "'{place}' has issued certificates, perhaps to another cluster; give this manifest a folder of its own, \
                 or if they are for this cluster, run 'quorate pki issue' first"
            );
        }
        let mut plan = plan(&folder, &cluster, now()).map_err(|obstacle| match obstacle {
            Obstacle::Down(..) => anyhow!(obstacle),
            _ => anyhow!(obstacle).context(Exit::Refused),
        })?;
        if signers.lags {
            plan.catch_up_trust();
        }
        if let Some(newest) = cluster.in_force().map(|(_, it)| &it.manifest).max_by_key(|it| it.generation) {
            check_roles(newest, &draft.manifest).context(Exit::Refused)?;
            quorate_model::manifest::succession::keeps_roles(newest, &draft.manifest).context(Exit::Refused)?;
        }
        self.explain_folder(&folder, &cluster, &plan, signed.as_ref())?;
        if self.trust.is_some() && cluster.hosts.iter().all(|it| it.answer.is_err()) {
            warnln!(
                "warning: no master answers, so the trust file is not delivered. Sign with a key that new servers trust \
                 without it, and repeat this command once the masters run"
            );
        }
        explain_retirements(&plan.history, &cluster);
        let new_ca = plan.steps.contains(&Step::CreateCa).then(|| ca::create_for(&mut draft)).transpose()?;
        if mode != Mode::Deliver {
            review(&draft.path, &draft.text)?;
        }
        if plan.steps.contains(&Step::Raise) {
            draft.raise(&cluster)?;
        }
        if plan.steps.contains(&Step::Keep) {
            signed = Some(Signed::in_force(&cluster)?);
        } else if signed.is_none() {
            crate::sign::refuse_dates(&draft.path, &draft.manifest)?;
        }
        let is_first_host = draft.manifest.host.is_some() && cluster.oldest().is_some_and(|it| it.host.is_none());
        let hostnames = if is_first_host { cluster.hostnames() } else { BTreeMap::new() };
        let manifest = signed.as_ref().map_or(&draft.manifest, |signed| &signed.manifest);
        let packages = Hosts::plan(self, manifest, &cluster)?;
        packages.iter().for_each(|it| plan.add_packages(&it.plan, !it.firewalls_to_open().is_empty()));
        let masters = Masters { is_dry_run, ..Masters::of(manifest, &self.login, self.wait, &self.skip) };
        packages.iter().try_for_each(|it| it.upgrade_kubernetes(&masters, true))?;
        let plans_workers = plan.steps.contains(&Step::Workers) && (is_dry_run || mode != Mode::Deliver);
        let to = packages.as_ref().and_then(|it| it.plan.control_plane);
        let workers = plans_workers.then(|| self.plan_workers(&masters, cluster.oldest(), to)).transpose()?;
        let Planned { entries: workers, has_failures, is_settled } = workers.unwrap_or_default();
        let has_drift = has_failures || plan.has_drift(manifest, &cluster);
        if mode != Mode::Deliver && !matches!(manifest.etcd, EtcdPhase::Recovery(_)) {
            let leaves =
                |was: &&Master| plan.steps.iter().any(|it| matches!(it, Step::Drain(all) if all.contains(&was.name)));
            let drained = cluster.former.iter().map(|was| &was.master).filter(leaves);
            let drained: Vec<_> =
                drained.chain(packages.iter().flat_map(|it| it.plan.drained())).map(|it| it.address).collect();
            masters.check_drains(workers.iter().filter_map(|it| it.drains.clone()).collect(), &drained)?;
        }
        let last = self.plan_conclusion(mode, manifest, &plan, has_bundles);
        Ok(Prepared {
            last,
            draft,
            signed,
            cluster,
            directory,
            new_ca,
            backup,
            signers,
            hostnames,
            plan,
            packages,
            workers,
            are_workers_settled: is_settled,
            has_drift,
            has_key: mode != Mode::Deliver,
        })
    }

    fn observe(&self, manifest: &Manifest) -> Result<Cluster> {
        let mut cluster = Cluster::observe(&self.login, manifest, &self.skip)?;
        if cluster.hosts.is_empty() {
            bail_as!(Usage, "--skip leaves no master");
        }
        // The command that replaced a dead master can be repeated as it was.
        let history = cluster.history(now());
        let mut unknown = self.skip.clone();
        unknown.retain(|name| cluster.in_force().all(|(_, found)| found.manifest.master(name).is_none()));
        unknown.retain(|name| history.of(name).next().is_none() && history.retirements().all(|it| it.master != *name));
        masters::named(manifest, &unknown).context("--skip")?;
        cluster.add_former(&self.login, manifest, &self.skip);
        Ok(cluster)
    }

    fn folder<'a>(
        &self,
        mode: Mode,
        draft: &'a Draft,
        directory: &CaDirectory,
        cluster: &Cluster,
    ) -> Result<Folder<'a>> {
        let signature = match signature_of(&draft.path)? {
            text if text.is_empty() => Signature::Missing,
            text if covers(&text, &draft.text) => Signature::Current,
            _ => Signature::Outdated,
        };
        let mut pki = observe::observe(directory, &draft.manifest, cluster)?;
        if mode == Mode::Unsigned && pki.ca.is_none() {
            (pki.ca, pki.serving_ca) = (cluster.ca(&draft.manifest), cluster.serving_ca());
        }
        let (has_key, has_new_trust) = (mode != Mode::Deliver, false);
        Ok(Folder { manifest: &draft.manifest, signature, pki, has_key, days: self.days, has_new_trust, backup: None })
    }

    /// Names the files that the plan does not use, and refuses a needed bundle that does not fit.
    fn explain_folder(
        &self,
        folder: &Folder<'_>,
        cluster: &Cluster,
        plan: &Plan,
        signed: Option<&Signed>,
    ) -> Result<()> {
        let place = sanitize::path(&self.pki);
        let lacks_ca = folder.has_key && cluster.ca(folder.manifest).is_some_and(|ca| Some(ca) != folder.pki.ca);
        if lacks_ca && plan.steps.contains(&Step::CreateCa) {
            warnln!(
                "note: '{place}' lacks the cluster's CA, so the restored cluster gets a new one; to keep it, name it with --dir. \
                 If you discard this restore, put the old ca.crt back, and remove the new ca.key, nodes/ and the seeds"
            );
        } else if lacks_ca {
            warnln!(
                "warning: '{place}' lacks the cluster's CA, so nothing is issued; if it is lost, see 'quorate help trust'"
            );
        }
        for host in &cluster.hosts {
            let name = &host.master.name;
            // The ledger lacks a key that was only a by-product of a request for another master.
            let offered = folder.pki.bundles.get(name).map(|offer| &offer.set.node);
            let offered = offered.filter(|new| folder.pki.ledger.iter().any(|it| it.key == new.key));
            let both = offered.zip(host.installed().map(|set| &set.node));
            match (plan.supplies[name], signed) {
                _ if matches!(plan.steps.last(), Some(Step::Seed(_))) => {}
                (CertificateSource::Nothing, _)
                    if both.is_some_and(|(new, own)| new.key != own.key && new.not_before > own.not_before) =>
                {
                    warnln!(
                        "note: {name} keeps its key, although this folder has a newer one; to replace it, run 'quorate pki issue --anew {name}'"
                    );
                }
                (CertificateSource::NoCa, Some(signed))
                    if host.installed().is_none() || !is_unchanged(name, folder.manifest, cluster) =>
                {
                    signed.bundle(&self.pki, &host.master, Stale::Warn)?;
                }
                (CertificateSource::NoCa, None) if lacks_ca && host.installed().is_none() => {
                    warnln!(
                        "warning: {name} gets no certificate, so if it is blank, it cannot join; add '--skip {name}', and \
                         afterwards change the CA at once, as the end of 'quorate help trust' says"
                    );
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Warns of this run's retirements that may not end the keys which the operator means.
fn explain_retirements(history: &History, cluster: &Cluster) {
    let known = cluster.history(now());
    for Retirement { master, before, successor, .. } in history.retirements_beyond(&known) {
        let last = history.last_installed(master, true).filter(|it| Some(it.key) != *successor);
        if successor.is_some() && last.is_some_and(|it| history.condemns(it).is_none()) {
            warnln!("warning: {master} has got other keys since this folder's 'quorate pki issue', and keeps them");
        } else if !history.of(master).any(|it| it.not_before < *before && history.was_installed(it)) {
            warnln!(
                "warning: the cluster has not recorded which certificates {master} had installed; run 'quorate apply --key \
                 KEY' from each other copy of the CA directory too"
            );
        }
    }
}

impl Prepared<'_> {
    /// Returns the manifest that the masters get.
    pub fn manifest(&self) -> &Manifest {
        self.signed.as_ref().map_or(&self.draft.manifest, |signed| &signed.manifest)
    }

    fn before(&self) -> Option<&Manifest> {
        self.cluster.oldest().filter(|before| before.digest != self.manifest().digest)
    }

    /// Returns the effects of `after`, without the host names that the masters already have.
    fn changes(&self, before: &Manifest, after: &Manifest) -> Vec<Effect> {
        let mut before = before.clone();
        if !self.hostnames.is_empty() {
            before.host.get_or_insert_default().names.clone_from(&self.hostnames);
        }
        change::effects(&before, after)
    }

    pub fn effects(&self) -> Vec<Effect> {
        let own = self.before().map(|before| self.changes(before, self.manifest())).unwrap_or_default();
        [self.signers.effects.clone(), own].concat()
    }

    /// Returns whether the operator has to accept a risk. Whoever signed a manifest has done so, and whoever has
    /// `accepted_loss` has accepted the recovery.
    pub fn needs_consent(&self, accepted_loss: bool) -> bool {
        if self.rebooted().next().is_some() || self.packages.as_ref().is_some_and(|it| !it.plan.risks().is_empty()) {
            return true;
        }
        let Some(before) = self.before().filter(|_| self.signed.is_none()) else {
            return self.signed.is_none() && self.signers.needs_consent;
        };
        let etcd = if accepted_loss { &before.etcd } else { &self.manifest().etcd };
        let rest = Manifest { etcd: etcd.clone(), ..self.manifest().clone() };
        self.signers.needs_consent || self.changes(before, &rest).iter().any(|effect| effect.risk.is_some())
    }

    /// Returns the workers that are drained and rebooted. A run without a key does neither.
    pub fn rebooted(&self) -> impl Iterator<Item = &String> {
        self.workers.iter().filter(|it| it.reboot.is_some() && self.has_key).map(|it| &it.name)
    }

    /// Returns whether the run opens a CA key that is already stored.
    pub fn needs_ca(&self) -> bool {
        self.new_ca.is_none() && self.plan.supplies.values().any(|supply| supply.issues())
    }

    pub fn show(&self) {
        let manifest = self.manifest();
        match self.before() {
            Some(before) => effects::print(before, manifest, &self.effects()),
            None => {
                sayln!("cluster '{}', generation {}", manifest.name, manifest.generation);
                Some(self.effects()).filter(|it| !it.is_empty()).iter().for_each(|it| effects::print_effects(it));
            }
        }
        let (taken, mut left): (Vec<_>, _) = entries::lines(&self.workers).into_iter().partition(|_| self.has_key);
        runner::show(self.plan.steps.iter().map(Step::to_string).chain(taken));
        self.last.iter().for_each(|work| sayln!("then {work}"));
        left.extend(self.plan.undone.iter().map(|undone| undone.what()));
        if self.rebooted().next().is_some() {
            sayln!("risk: the workers' drains and reboots above delete their pods' 'emptyDir' data");
        }
        if !left.is_empty() {
            sayln!("this run leaves:");
            left.iter().for_each(|work| sayln!("  - {work}"));
        }
        sayln!("");
        self.packages.iter().for_each(|it| it.show(self.signers.is_restored));
    }
}
