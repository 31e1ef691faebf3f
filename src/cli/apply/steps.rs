//! `quorate apply --key`: shows the plan, has its risks confirmed, and carries out its steps.

use super::delivery::{Targets, guard_ca};
use super::{Change, folder, show_effects};
use crate::cli::draft::{Draft, refuse_outdated};
use crate::cli::signed::{Signed, Stale, review};
use crate::cli::{Exit, cluster, kubernetes, pki, retired, seed, sign};
use crate::ident::NodeName;
use crate::manifest::host::joined;
use crate::manifest::{EtcdPhase, signature_file};
use crate::remote::cluster::Cluster;
use crate::remote::plan::{Obstacle, Step, may_skip_first_generation, plan};
use crate::remote::ssh::Login;
use crate::{durable, foreign};
use anyhow::{Context, Result, anyhow};
use quorate_base::{out, sayln, warnln};
use std::io::{self, IsTerminal};
use std::path::Path;

impl Change {
    /// Makes the whole change. The manifest file is written only once the masters would accept it.
    pub(in crate::cli) fn make(&self, key: &Path) -> Result<()> {
        let mut draft = Draft::read(&self.file)?;
        let cluster = self.observe(&draft.manifest)?;
        if !self.accepts.ca_outage {
            // Before any certificate of the other CA is issued.
            guard_ca(self, &draft.manifest, None, &cluster)?;
        }
        let folder = folder::observe(self, &draft, &cluster)?;
        let steps = plan(&folder, &cluster).map_err(|obstacle| match obstacle {
            Obstacle::Down(..) => anyhow!(obstacle),
            Obstacle::NoCa(_) => anyhow!(obstacle).context(Exit::Refused),
        })?;
        // A new cluster's manifest is reviewed once it has its CA.
        if !steps.contains(&Step::CreateCa) {
            review(&draft.path, &draft.text)?;
            if folder.ca.is_none() {
                let pki = foreign::path(&self.pki);
                warnln!(
                    "warning: '{pki}' has no CA, so nothing is issued or revoked; if it is lost, see 'quorate help trust'"
                );
            }
        }
        if steps.contains(&Step::Raise) {
            draft.raise(&cluster)?;
        }
        let kept = steps.contains(&Step::Keep).then(|| Signed::in_force(&cluster)).transpose()?;
        let has_risk = show_effects(kept.as_ref().map_or(&draft.manifest, |kept| &kept.manifest), &cluster);
        sayln!("steps:");
        steps.iter().for_each(|step| sayln!("  - {step}"));
        sayln!("");
        if self.is_dry_run {
            sayln!("nothing was changed");
            return Ok(());
        }
        if has_risk && kept.is_none() && !self.accepts.risks {
            confirm()?;
        }
        let moves = cluster.hosts.iter().filter_map(|host| Some((host.master.address, host.moved.as_ref()?.known_as?)));
        let login = Login { moves: moves.collect(), ..self.login.clone() };
        let mut run = Run { change: self, login, key, cluster, draft, signed: kept };
        for (at, step) in steps.iter().enumerate() {
            let Err(error) = run.take(step) else { continue };
            if step.is_kubernetes()
                && steps[at..].contains(&Step::Revoke)
                && let Err(also) = run.revoke()
            {
                warnln!("quorate: {also:#}");
            }
            return Err(error);
        }
        Ok(())
    }
}

fn confirm() -> Result<()> {
    if !(io::stdin().is_terminal() && io::stderr().is_terminal()) {
        return Err(anyhow!("the change has the risks shown above; add --yes to accept them")).context(Exit::Refused);
    }
    out::warn(format_args!("Accept the risks above? [y/N] "));
    let answer = io::stdin().lines().next().transpose()?.unwrap_or_default();
    let is_yes = matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes");
    is_yes.then_some(()).context("nothing was changed").context(Exit::Refused)
}

/// The state between the steps.
struct Run<'a> {
    change: &'a Change,
    /// The login for the steps after delivery, when a renumbered master has its new address.
    login: Login,
    key: &'a Path,
    cluster: Cluster,
    draft: Draft,
    signed: Option<Signed>,
}

impl Run<'_> {
    fn take(&mut self, step: &Step) -> Result<()> {
        let (change, manifest) = (self.change, self.draft.manifest.clone());
        match step {
            // The plan is shown with their result.
            Step::Raise | Step::Keep => {}
            Step::CreateCa => {
                pki::init(&change.pki, &change.file, false)?;
                self.draft = Draft::read(&change.file)?;
                review(&self.draft.path, &self.draft.text)?;
            }
            Step::Issue(names) => pki::issue_to(&change.pki, &manifest, names, change.days)?,
            Step::Sign => self.signed = Some(sign::draft(&self.draft, self.key)?),
            Step::Trust => {
                save(&mut self.draft, signed(self.signed.as_ref())?)?;
                change.trust.iter().try_for_each(|trust| trust.deliver(&self.cluster, change.wait))?;
            }
            Step::Seed(names) => self.seed(names)?,
            Step::Deliver => self.deliver()?,
            Step::Seal => self.seal()?,
            Step::Configure => kubernetes::readdress(&manifest, &self.login, change.wait)?,
            Step::Join(_) => kubernetes::join(&manifest, &self.login, change.wait)?,
            Step::RemoveNodes(names) => kubernetes::remove_nodes(&manifest, &self.login, change.wait, names)?,
            Step::Revoke => self.revoke()?,
        }
        Ok(())
    }

    fn deliver(&mut self) -> Result<()> {
        let signed = signed(self.signed.as_ref())?;
        Targets::new(self.change, &self.cluster, signed)?.deliver(|| save(&mut self.draft, signed))
    }

    fn seed(&mut self, names: &[NodeName]) -> Result<()> {
        let signed = signed(self.signed.as_ref())?;
        Targets::new(self.change, &self.cluster, signed)?.check()?;
        save(&mut self.draft, signed)?;
        let mut seeds = Vec::new();
        for host in self.cluster.hosts.iter().filter(|host| names.contains(&host.master.name)) {
            host.answer.as_ref().err().iter().for_each(|why| warnln!("no answer yet from {why}"));
            seeds.push((&host.master.name, signed.bundle(&self.change.pki, &host.master, Stale::Refuse)?));
        }
        seed::write(signed, &seeds, "seeds".as_ref(), false)?;
        if may_skip_first_generation(&signed.manifest, &self.cluster) {
            warnln!(
                "warning: etcd forms by itself only if a master has had generation 1. If no server has booted with an \
                 earlier seed, set 'generation: 1' in '{}', remove '{}', and repeat this command before you boot one",
                foreign::path(&self.draft.path),
                foreign::path(&signature_file(&self.draft.path))
            );
        }
        let names = joined(names, ", ");
        Err(anyhow!("boot {names} with the seeds above, then repeat this command")).context(Exit::Waiting)
    }

    fn seal(&mut self) -> Result<()> {
        let phase = self.draft.manifest.etcd.clone();
        if matches!(phase, EtcdPhase::Formed { .. }) {
            return Ok(());
        }
        self.raise()?;
        if self.draft.manifest.etcd == phase {
            return Err(anyhow!("no master reports the new etcd cluster; repeat this command")).context(Exit::Waiting);
        }
        self.sign_and_deliver("seal the etcd cluster")?;
        if matches!(phase, EtcdPhase::Recovery(_)) {
            sayln!(
                "Restart the API servers, controller managers and schedulers: their caches describe the lost cluster."
            );
            sayln!("Then repeat this command, which joins new masters to Kubernetes and revokes retired certificates.");
        }
        Ok(())
    }

    fn revoke(&mut self) -> Result<()> {
        let (change, manifest) = (self.change, &signed(self.signed.as_ref())?.manifest);
        let retired = cluster::patiently(change.wait, || retired::look(&change.pki, manifest, manifest, &self.login))?;
        if retired.is_empty() {
            return Ok(());
        }
        self.raise()?;
        if retired::revoke(&mut self.draft, &retired)? {
            self.sign_and_deliver("revoke them")?;
        }
        Ok(())
    }

    /// Begins a further generation, unless another administrator has applied one meanwhile.
    fn raise(&mut self) -> Result<()> {
        let change = self.change;
        self.cluster = Cluster::observe(&self.login, &self.draft.manifest, &change.skip);
        refuse_outdated(&change.file, &self.draft.manifest, &self.cluster)?;
        Obstacle::first_down(&self.cluster)?;
        self.draft.raise(&self.cluster)
    }

    fn sign_and_deliver(&mut self, purpose: &str) -> Result<()> {
        sayln!("\ngeneration {} will {purpose}", self.draft.manifest.generation);
        self.take(&Step::Sign)?;
        self.deliver()
    }
}

fn signed(signed: Option<&Signed>) -> Result<&Signed> {
    signed.context("the plan has no signed manifest")
}

/// Writes the draft and its signatures, unless the plan keeps another text in force.
fn save(draft: &mut Draft, signed: &Signed) -> Result<()> {
    if draft.text == signed.text {
        draft.save()?;
        durable::replace(&signature_file(&draft.path), signed.signature.as_bytes(), 0o644, None)?;
    }
    Ok(())
}
