//! The step that writes seeds for masters which do not answer yet.

use super::Run;
use crate::apply::{Accepts, Change, Mode, delivery};
use crate::remote::plan::recovery::discard::Intent;
use crate::remote::plan::{can_recover_alone, may_skip_first_generation};
use crate::signed::{covers, signature_of};
use anyhow::{Context, Result, anyhow};
use quorate_base::{clock::now, exit::Exit, ident::NodeName, sanitize, sayln, warnln};
use quorate_model::manifest::{EtcdPhase, host::joined, signature_file};
use quorate_model::pki::history::Record;

impl Run<'_, '_> {
    pub(super) fn seed(&mut self, names: &[NodeName]) -> Result<()> {
        delivery::check(&self.state.cluster, &self.signed)?;
        let earlier = signature_of(&self.change.file)?;
        let is_corrected = !earlier.is_empty() && !covers(&earlier, &self.signed.text);
        self.commit()?;
        let (cluster, draft) = (&self.state.cluster, &self.state.draft);
        // The change may never be delivered, so the cluster learns only of its commit.
        let mut history = cluster.history(now());
        history.0.extend(self.state.plan.history.0.iter().filter(|it| matches!(it, Record::Source(..))).cloned());
        delivery::record(cluster, &history)?;
        cluster
            .hosts
            .iter()
            .filter_map(|host| host.answer.as_ref().err())
            .for_each(|why| warnln!("no answer yet from {why}"));
        let seeds: Vec<_> = names.iter().map(|name| (name, None)).collect();
        let trust = self.change.seeded_trust(&self.state.signers.chain, cluster)?;
        crate::seed::write(&self.signed, &trust, &seeds, "seeds".as_ref(), false)?;
        if !self.signed.manifest.workers.is_empty() && cluster.newest().is_none() {
            crate::seed::write_for_workers(&self.signed, &trust, "seeds".as_ref(), false)?;
        }
        if may_skip_first_generation(&self.signed.manifest, cluster) {
            warnln!(
                "warning: etcd forms by itself only if a master has had generation 1. If no server has booted with an \
                 earlier seed, set 'generation: 1' in '{}', remove '{}', and repeat this command before you boot one",
                sanitize::path(&draft.path),
                sanitize::path(&signature_file(&draft.path))
            );
        }
        let manifest = &self.signed.manifest;
        if is_corrected && manifest.generation.0 == 1 && cluster.newest().is_none() {
            warnln!(
                "note: a server that has booted with an earlier seed needs 'generation: 2' to accept a corrected one"
            );
        }
        if is_corrected && matches!(manifest.etcd, EtcdPhase::Recovery(_)) && cluster.newest().is_none() {
            let generation = manifest.generation;
            warnln!(
                "note: if a master has booted with other seeds of generation {generation}, raise 'generation' by one and repeat this"
            );
        }
        let mut advice = String::new();
        let Accepts { risks: is_unasked, intent, .. } = self.change.accepts;
        if can_recover_alone(manifest, cluster) && is_unasked && intent != Intent::Discard {
            // The silent masters may have writes, and the draft may be a forgotten one.
            advice = format!("; if they are off, recover at once by adding '--skip {}'", joined(names, " --skip "));
        } else if can_recover_alone(manifest, cluster) {
            sayln!("\nthe recovery goes on without {}", joined(names, ", "));
            let mut alone = Change { skip: [&self.change.skip, names].concat(), ..self.change.clone() };
            (alone.accepts.risks, alone.accepts.intent) = (true, Intent::Discard);
            alone.run(Mode::Sign, self.signer)?;
        } else if manifest.follows.is_some() {
            advice = "; to go on without one of them, add '--skip NAME'".into();
        }
        let names = joined(names, ", ");
        Err(anyhow!("boot {names} with the seeds above, then repeat this command{advice}")).context(Exit::Waiting)
    }
}
