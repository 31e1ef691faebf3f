//! The copies of masters' private keys outside the masters: in seeds, and in the CA directory.

use super::directory::{CaDirectory, Result};
use crate::remote::cluster::Cluster;
use base64ct::{Base64, Encoding as _};
use quorate_base::durable;
use quorate_base::ident::NodeName;
use quorate_model::manifest::Manifest;
use quorate_model::pki::history::History;
use quorate_model::pki::ledger::Issued;
use std::path::{Path, PathBuf};

const PRIVATE: &str = "PRIVATE KEY";
/// A seed holds a manifest and some small files.
const MOST_SEED_BYTES: u64 = 8 << 20;

fn certificates(text: &str, master: &NodeName) -> Vec<Issued> {
    text.split_inclusive("-----END CERTIFICATE-----").flat_map(|block| Issued::all_in(block, master)).collect()
}

/// Returns the text of a master's volume, and that of each file in its user-data.
fn seed_texts(seeds: &Path, master: &NodeName) -> Vec<String> {
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    let read = |kind| quorate_base::limited::read(&seeds.join(format!("{master}.{kind}")), MOST_SEED_BYTES).map(text);
    let user_data = read("user-data").unwrap_or_default();
    let files = user_data.lines().filter_map(|line| Base64::decode_vec(line.trim().strip_prefix("content: ")?).ok());
    files.map(text).chain(read("iso")).collect()
}

impl CaDirectory {
    /// Records that the keys in `bundle` go into a seed.
    pub fn keep_as_seeded(&self, master: &NodeName, bundle: &str) -> Result {
        if !bundle.contains(PRIVATE) {
            return Ok(());
        }
        self.record(master, bundle)?;
        self.mark_all(&certificates(bundle, master), "seeded")
    }

    /// Returns those of the `issued` certificates whose keys are in a seed: by that record, or by a file in `seeds`.
    pub fn seeded(&self, issued: &[Issued], manifest: &Manifest, seeds: &Path) -> Vec<Issued> {
        let files = manifest.voters.iter().map(|it| (&it.name, seed_texts(seeds, &it.name)));
        let with_keys = files
            .flat_map(|(name, texts)| texts.into_iter().filter(|it| it.contains(PRIVATE)).map(move |it| (name, it)));
        let found: Vec<_> = with_keys.flat_map(|(name, text)| certificates(&text, name)).collect();
        let is_seeded = |it: &&Issued| self.mark(it, "seeded").exists() || found.iter().any(|one| one.key == it.key);
        issued.iter().filter(is_seeded).cloned().collect()
    }

    /// Deletes the private keys of the masters that have theirs, and returns those masters. The certificates stay on
    /// record. Without `spec.api`, the key for the operator's own API server stays too: nothing else delivers it.
    pub fn delete_keys(&self, manifest: &Manifest, cluster: &Cluster, history: &History) -> Result<Vec<NodeName>> {
        let mut deleted = Vec::new();
        for name in manifest.voters.iter().map(|master| &master.name) {
            let was_delivered = self.current(name)?.iter().any(|it| it.is_node && history.was_installed(it));
            let mut files = vec![self.bundle(name)];
            files.extend(self.etcd_client(name).into_iter().filter(|_| manifest.api.is_some()));
            let has_key =
                |file: &PathBuf| self.read(file).is_ok_and(|text| text.is_some_and(|it| it.contains(PRIVATE)));
            if !(was_delivered || cluster.installed(name).is_some()) || !has_key(&files[0]) {
                continue;
            }
            self.record(name, "")?;
            // The bundle goes last, so that an interrupted run is finished by the next.
            for file in files.iter().rev().filter(|file| file.exists()) {
                std::fs::remove_file(file).map_err(durable::failed("remove", file))?;
            }
            deleted.push(name.clone());
        }
        Ok(deleted)
    }
}
