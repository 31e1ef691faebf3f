//! Fetches the manifests that the other masters have accepted: on a host that has none, and with `spec.peerSync` in every run.
//!
//! A reinstalled host has forgotten the generation and the revoked keys, so the others' manifests are judged together with the
//! dropped one. If no master answers, the host goes on with what it has, as at the first formation.

use super::observe;
use crate::intake::source::collected::{Collection, Slot};
use crate::intake::source::{DROPPED_MANIFEST, DROPPED_TRUST, collected};
use crate::intake::trust_files::SignedManifest;
use crate::intake::{Mode, intake, store, trust_files};
use quorate_base::ident::{Digest, NodeName};
use quorate_base::paths::Paths;
use quorate_etcd::service::material::TlsCredentials;
use quorate_etcd::survey;
use quorate_model::pki;
use quorate_model::trust::clock::Clock;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The time that the others have for an answer, with all their connections.
const PATIENCE: Duration = Duration::from_secs(4);
/// The same for a regular run, which a dead master must not hold up for long.
const SYNC_PATIENCE: Duration = Duration::from_secs(2);
/// More new trust files than this are not taken from one master in one run.
const MOST_TRUST_FILES: usize = 64;

/// The manifest that a master accepted, with its signatures.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Papers {
    /// The manifest in force.
    manifest: SignedManifest,
    /// The trust files after the image's list, oldest first.
    trust: Vec<SignedManifest>,
}

/// Returns what this host accepted, for the others; nothing when that cannot be read.
pub(super) fn papers(paths: &Paths) -> Option<Vec<u8>> {
    let stored = store::current(paths).ok()??;
    let manifest = SignedManifest { content: String::from_utf8(stored.bytes).ok()?, signature: stored.signature };
    serde_json::to_vec(&Papers { manifest, trust: trust_files::accepted_trust(paths).ok()? }).ok()
}

/// Asks, on a host that has accepted nothing yet, and keeps the answers where the intake looks. Nothing depends on it.
///
/// A host that made its own key had to accept a manifest in order to know who it is, and could ask no master before its
/// certificate came: it asks then, before that is put in force.
pub(super) async fn consult(paths: &Paths, clock: Clock) {
    let accepted_nothing = matches!((store::high_water(paths), store::current(paths)), (Ok(None), Ok(None)));
    if !accepted_nothing && paths.node_pki().join(pki::CERTIFICATE).symlink_metadata().is_ok() {
        return;
    }
    let Some((desired, material)) = first(paths, clock).await else { return };
    let _kept = keep(paths, survey::signed(&desired.etcd(), &material, PATIENCE).await);
}

/// Fetches what the other masters have accepted and this one has not, if the manifest says so. The copies are new
/// input to the run, which verifies them like any drop.
pub(super) async fn sync(desired: &super::Desired) {
    if !desired.manifest().peer_sync {
        return;
    }
    let paths = desired.paths();
    let Ok(material) = quorate_etcd::observe::read_material(paths) else { return };
    let mut answers = survey::signed(&desired.etcd(), &material, SYNC_PATIENCE).await;
    if answers.is_empty() {
        return;
    }
    let own = papers(paths);
    answers.retain(|name, text| {
        desired.manifest().master(name).is_some() && Some(&*text) != own.as_ref() && has_news(paths, text)
    });
    // A copy that was refused would otherwise be reported until the next boot.
    let outdated = |slot: &Slot| matches!(slot, Slot::Master(name, _) if !answers.contains_key(name));
    for copy in collected::look(paths).0.iter().filter(|copy| outdated(&copy.slot)) {
        let _removed = std::fs::remove_dir_all(&copy.directory);
    }
    if !answers.is_empty() {
        let _kept = keep(paths, answers);
    }
}

/// Returns whether a master's papers hold a manifest or a trust file that this host has never accepted.
fn has_news(paths: &Paths, text: &[u8]) -> bool {
    let Ok(papers) = serde_json::from_slice::<Papers>(text) else { return false };
    let (manifests, trust) =
        (store::accepted(paths).unwrap_or_default(), trust_files::accepted_trust(paths).unwrap_or_default());
    let digest = Digest::of(papers.manifest.content.as_bytes());
    manifests.iter().all(|known| known.digest != digest) || papers.trust.iter().any(|paper| !trust.contains(paper))
}

/// Returns whom to ask and with which key: what the first manifest and the first bundle would make of this host.
async fn first(paths: &Paths, clock: Clock) -> Option<(super::Desired, TlsCredentials)> {
    let manifest = intake(paths, clock, Mode::DryRun).ok()?.in_force?.manifest;
    let desired = observe::desired(manifest, paths).await.ok()??;
    let seen = crate::pki::observe(paths, clock.now);
    let plan = pki::plan::plan(&desired.pki(), &seen);
    let install = plan.steps.into_iter().find_map(|step| match step.action {
        pki::Action::Install { files, .. } => Some(files),
        _ => None,
    });
    let material = match (install, &seen.installed) {
        (Some(files), _) => {
            let file =
                |name: &str| files.iter().find(|file| file.path.ends_with(name)).map(|file| file.content.clone());
            TlsCredentials::new(file(pki::KEY)?, file(pki::CERTIFICATE)?, file(pki::CA)?)
        }
        (None, pki::Installed::Present(bundle)) => {
            let authorities: String = bundle.authorities().collect();
            let [key, certificate, ca] =
                [bundle.key(), bundle.certificate(), &authorities].map(|text| text.as_bytes().to_vec());
            TlsCredentials::new(key, certificate, ca)
        }
        (None, pki::Installed::Absent | pki::Installed::Broken(_)) => return None,
    };
    Some((desired, material))
}

fn keep(paths: &Paths, answers: BTreeMap<NodeName, Vec<u8>>) -> Result<(), quorate_base::durable::DurableError> {
    let collection = Collection::begin(paths)?;
    let known = trust_files::accepted_trust(paths).unwrap_or_default();
    for (name, text) in answers {
        // Another version may write other words; then this master is as good as silent.
        let Ok(papers) = serde_json::from_slice::<Papers>(&text) else { continue };
        let manifest = (DROPPED_MANIFEST, papers.manifest);
        let trust = papers.trust.into_iter().filter(|paper| !known.contains(paper));
        let trust = trust.take(MOST_TRUST_FILES).map(|paper| (DROPPED_TRUST, paper));
        for (number, (file, paper)) in [manifest].into_iter().chain(trust).enumerate() {
            let signature = format!("{file}.sig");
            let files = [(file, paper.content.into_bytes()), (&signature, paper.signature.into_bytes())];
            let origin = format!("what master {name} accepted");
            collection.keep(&Slot::Master(name.clone(), number), &origin, &files)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
