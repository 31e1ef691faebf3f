//! Gives the masters the trust files that they lack, and which they verify themselves: the cluster's own, those of a
//! restored backup, and the operator's new one.

use super::Change;
use crate::exit;
use crate::files::decrypted::Decrypted;
use crate::files::input;
use crate::remote::cluster::Cluster;
use crate::remote::plan::trust as plan;
use crate::remote::ssh::Connection;
use crate::signed::{covers, signature_of};
use anyhow::{Context, Result, anyhow};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::plan::Part;
use quorate_base::{durable, sanitize, sayln};
use quorate_model::manifest::change::Effect;
use quorate_model::manifest::host::joined;
use quorate_model::manifest::next::keys::fields_with;
use quorate_model::manifest::{EtcdPhase, Manifest};
use quorate_model::trust::chain::{self, TrustChain};
use quorate_model::trust::clock::Clock;
use quorate_model::trust::keyring::Signer;
use quorate_model::trust::rotation::{self, Root};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

const DROPPED: &str = "trust.yaml";

/// A valid trust file with its signatures.
#[derive(Debug, Clone)]
pub struct TrustFile {
    root: Root,
    text: String,
    signature: String,
}

impl TrustFile {
    pub fn read(path: &Path) -> Result<Self> {
        let (bytes, file) = (input::read(path)?, sanitize::path(path));
        let root = rotation::parse(&file, &bytes).with_context(|| format!("'{file}'")).context(Exit::Invalid)?;
        let (text, signature) = (String::from_utf8(bytes)?, signature_of(path)?);
        if !covers(&signature, &text) {
            let unsigned =
                anyhow!("'{file}' is not signed as it is now; run 'quorate sign {file} --trust-file --key KEY'");
            return Err(unsigned).context(Exit::NotTrusted);
        }
        Ok(Self { root, text, signature })
    }

    pub(super) fn of(root: Root, text: &str, signature: &str) -> Self {
        Self { root, text: text.into(), signature: signature.into() }
    }

    fn is_in(&self, chain: &TrustChain) -> bool {
        chain.file(self.root.version).is_some_and(|(text, _)| text == self.text)
    }
}

/// The part of a run that concerns the signers.
#[derive(Debug, Default)]
pub(super) struct Signers {
    /// The files that every master should have before the operator's new one.
    pub chain: TrustChain,
    /// True if a master lacks one of those.
    pub lags: bool,
    /// True if a master lacks the operator's new one.
    pub is_new: bool,
    /// True if blank hosts get the chain of a lost cluster.
    pub is_restored: bool,
    pub effects: Vec<Effect>,
    pub needs_consent: bool,
    /// The keys that the operator's trust file removes.
    pub removed: Vec<Signer>,
}

pub(super) fn clock() -> Clock {
    Clock { now: now(), trusted: true }
}

fn chains(cluster: &Cluster) -> impl DoubleEndedIterator<Item = &TrustChain> {
    cluster.hosts.iter().filter_map(|host| Some(&host.answer.as_ref().ok()?.keys.trust))
}

/// Returns the newest trust files of the masters that have a manifest of this cluster.
pub fn of_cluster(cluster: &Cluster) -> Option<&TrustChain> {
    let running = cluster.hosts.iter().filter_map(|host| host.answer.as_ref().ok()).filter(|it| it.in_force.is_some());
    plan::newest(running.map(|it| &it.keys.trust))
}

/// Returns the cluster's last known signers from the CA directory. They are newer than a backup from before a removal.
pub fn known_signers(pki: &Path) -> Result<Option<TrustChain>> {
    let path = pki.join(chain::FILE);
    let read = || serde_json::from_slice(&input::read(&path)?).map_err(anyhow::Error::from);
    let damaged = || format!("cannot read '{}'; restore it from git, or move it away", sanitize::path(&path));
    path.exists().then(read).transpose().with_context(damaged).context(Exit::Usage)
}

impl Change {
    /// Plans the signers, and refuses a removal that `manifest` undoes.
    pub(super) fn signers(
        &self,
        manifest: &Manifest,
        cluster: &Cluster,
        backup: Option<&Decrypted>,
    ) -> Result<Signers> {
        let is_restored = matches!(&manifest.etcd, EtcdPhase::Recovery(it) if it.backup.is_some() && it.discards.is_none())
            && !self.accepts.forgetting_signers;
        let known = if is_restored { known_signers(&self.pki)? } else { None };
        let kept = backup.and_then(|it| it.label.trust.as_ref()).filter(|_| is_restored);
        let all: Vec<_> = [known.as_ref(), kept, of_cluster(cluster)].into_iter().flatten().collect();
        let chain = plan::newest(all.into_iter()).cloned().unwrap_or_default();
        // A host without files gets the first list with its packages.
        let first = chain.first();
        let lags = chains(cluster)
            .any(|own| !plan::missing(if own.0.is_empty() { &first } else { own }, &chain, &clock()).is_empty());
        let mut signers = Signers { lags, is_restored, ..Signers::default() };
        if is_restored {
            signers.effects.extend(restored(&chain, cluster, backup.is_some() && kept.or(known.as_ref()).is_none()));
            signers.needs_consent = signers.effects.iter().any(|it| it.risk.is_some());
        }
        if let Some(file) = &self.trust {
            signers.is_new = chains(cluster).any(|own| !file.is_in(own));
            let blank = plan::newest(chains(cluster)).filter(|_| chain.0.is_empty());
            let before = blank.unwrap_or(&chain).roots().into_iter().find(|it| it.version + 1 == file.root.version);
            if let Some((before, after)) = before.as_ref().map(|it| (&it.keyring, &file.root.keyring)) {
                signers.removed = before.beyond(after).cloned().collect();
                if signers.is_new {
                    refuse_listed(manifest, &signers.removed)?;
                    signers.effects.extend(plan::effects(before, after));
                    signers.needs_consent |= plan::widens(before, after) && !file.is_in(&chain);
                }
            }
        }
        Ok(Signers { chain, ..signers })
    }

    /// Returns the trust files for seeds: only those that a master has accepted. That includes the operator's, if a
    /// master answers.
    pub(super) fn seeded_trust(&self, chain: &TrustChain, cluster: &Cluster) -> Result<TrustChain> {
        if chain.0.is_empty() && !self.accepts.forgetting_signers {
            return Ok(known_signers(&self.pki)?.unwrap_or_default());
        }
        let mut chain = chain.clone();
        let delivered = self.trust.iter().filter(|_| cluster.newest().is_some());
        delivered.for_each(|file| chain.add(file.root.version, &file.text, &file.signature));
        Ok(chain)
    }

    /// Stores the cluster's signers in the CA directory, once they differ from the first list. It fails if the
    /// masters have gone back to a list that allows more.
    pub(super) fn keep_signers(&self, cluster: &Cluster) -> Result<()> {
        let path = self.pki.join(chain::FILE);
        let chain = of_cluster(cluster).filter(|it| self.pki.is_dir() && (it.roots().len() > 1 || path.exists()));
        let known = if self.accepts.forgetting_signers { None } else { known_signers(&self.pki)? };
        if let Some((found, known)) = chain.and_then(TrustChain::current).zip(known.and_then(|it| it.current())) {
            let excess = plan::excess(&found.keyring, &known.keyring);
            anyhow::ensure!(
                found.version >= known.version || excess.is_empty(),
                "the masters have older signers than '{}': {}. End that with 'quorate signers remove' or a trust file, \
                 or accept it by deleting that file",
                sanitize::path(&path),
                joined(&excess, ", and ")
            );
        }
        let Some(text) = chain.map(serde_json::to_vec_pretty).transpose()? else { return Ok(()) };
        if std::fs::read(&path).ok().as_ref() != Some(&text) {
            durable::replace(&path, &text, 0o644, None)?;
        }
        Ok(())
    }

    /// Delivers to one master after the other, so that a bad file stops at the first.
    pub(super) fn deliver_trust(
        &self,
        chain: &TrustChain,
        cluster: &Cluster,
        mut accepted: impl FnMut() -> Result<()>,
    ) -> Result<()> {
        for master in cluster.hosts.iter().filter(|host| host.answer.is_ok()).map(|host| &host.connection) {
            // A new host has got its first list since it was observed.
            let own = master.keys()?.trust;
            let missing = plan::missing(&own, chain, &clock());
            let mut files: Vec<_> =
                missing.iter().filter_map(|it| Some((it.version, chain.file(it.version)?))).collect();
            let new = self.trust.iter().filter(|it| !it.is_in(&own));
            files.extend(new.map(|it| (it.root.version, (it.text.as_str(), it.signature.as_str()))));
            files.dedup_by_key(|(version, (text, _))| (*version, *text));
            for (version, file) in files {
                deliver(master, version, file, self.wait)?;
                accepted()?;
            }
        }
        Ok(())
    }
}

/// Returns what a restore does to the signers. `is_unknown` says that neither the backup nor the folder has them.
fn restored(chain: &TrustChain, cluster: &Cluster, is_unknown: bool) -> Option<Effect> {
    let effect = |what: String, risk| Effect { part: Part::Manifest, what, then: "before the data".into(), risk };
    let remedy = "afterwards, check 'quorate signers', and remove any that has left";
    if is_unknown {
        let risk = format!("this backup does not list the signers, so a removed one may sign again; {remedy}");
        return cluster.newest().is_none().then(|| effect("the hosts keep their own signers".into(), Some(risk)));
    }
    let keyring = chain.current()?.keyring;
    let reached = chains(cluster).filter_map(|own| plan::reached(own, chain, &clock()));
    let excess: BTreeSet<_> = reached.flat_map(|found| plan::excess(&found, &keyring)).collect();
    let risk = (!excess.is_empty()).then(|| format!("on the new hosts, {}; {remedy}", joined(&excess, ", and ")));
    let (names, threshold) = (joined(keyring.signers().iter().map(plan::named), ", "), keyring.threshold());
    Some(effect(format!("the signers are restored: {threshold} of {names}"), risk))
}

fn refuse_listed(manifest: &Manifest, removed: &[Signer]) -> Result<()> {
    for signer in removed {
        let fields = fields_with(manifest, &signer.public_key());
        if !fields.is_empty() {
            let (name, fields) = (plan::named(signer), fields.join("' and '"));
            let why = anyhow!(
                "the trust file removes {name}, but the manifest lets that key in; delete it from '{fields}', and repeat \
                 this command. To keep it there, add it again afterwards"
            );
            return Err(why).context(Exit::Refused);
        }
    }
    Ok(())
}

fn deliver(master: &Connection, version: u64, (text, signature): (&str, &str), wait: Duration) -> Result<()> {
    let (name, delivered) = (&master.name, master.drop_signed(DROPPED, text, signature)?);
    exit::retry(wait, || {
        // A run that began before the delivery may have seen half of it.
        let _or_by_its_timer = master.reconcile();
        let status = master.status()?.summary;
        if master.trust_file(version)?.is_some_and(|stored| stored == text) {
            return Ok(());
        }
        let Some(why) = status.refusal(DROPPED, delivered) else {
            return Err(anyhow!("{name} has not read the trust file yet")).context(Exit::Waiting);
        };
        master.withdraw(DROPPED)?;
        Err(anyhow!("{name} refuses the trust file: {why}")).context(Exit::NotTrusted)
    })?;
    sayln!("{name}  accepted version {version} of the trust file");
    Ok(())
}
