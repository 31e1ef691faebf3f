//! The cluster that a CA directory belongs to.

use super::directory::{CaDirectory, CaDirectoryError};
use crate::files::gitignore;
use quorate_base::{durable, limited, sanitize};
use quorate_model::manifest::parse::{MOST_BYTES, parse_in_force};
use quorate_model::manifest::{EtcdPhase, Manifest, signature_file};
use std::path::PathBuf;

const FILE: &str = "cluster";
/// The private keys, and the files that differ between colleagues' copies.
const PRIVATE: [&str; 5] = ["*.key*", "*-key.pem*", "/replaced-*/", "/nodes*/", "/issued/"];

impl CaDirectory {
    /// Returns the id and name of each cluster that uses it. Without a record, the manifests beside it and one level
    /// below tell.
    pub fn owners(&self) -> Result<Vec<(String, String)>, CaDirectoryError> {
        if let Some(text) = self.read(&self.place.join(FILE))? {
            let owners = text.lines().filter_map(|line| line.split_once(' '));
            return Ok(owners.map(|(id, name)| (id.into(), sanitize::line(name))).collect());
        }
        let user = |file: PathBuf| {
            file.extension().filter(|end| file.is_file() && ["yaml", "yml", "json"].iter().any(|it| end == it))?;
            let manifest = parse_in_force("", &limited::read(&file, MOST_BYTES as u64).ok()?).ok()?.manifest;
            let is_used = manifest.etcd != EtcdPhase::Genesis || signature_file(&file).exists();
            (is_used && self.fingerprint(manifest.ca).ok()?? == manifest.ca?).then(|| owner(&manifest))
        };
        let list = |place: PathBuf| std::fs::read_dir(place).into_iter().flatten().flatten().map(|entry| entry.path());
        Ok(list(self.place.join("..")).flat_map(|entry| list(entry.clone()).chain([entry])).filter_map(user).collect())
    }

    /// Fails if it belongs to another cluster than that of `manifest`.
    pub fn check_owner(&self, manifest: &Manifest) -> Result<(), CaDirectoryError> {
        // Releases up to 0.5.0 let clusters share a CA. One that has formed with it cannot do without it.
        if manifest.etcd != EtcdPhase::Genesis && manifest.ca.is_some() && self.fingerprint(manifest.ca)? == manifest.ca
        {
            return Ok(());
        }
        let owners = self.owners()?;
        match owners.first().filter(|_| owners.iter().all(|(id, _)| *id != manifest.cluster_id.to_string())) {
            Some((id, name)) => Err(CaDirectoryError::OtherCluster(self.place.clone(), format!("'{name}' ({id})"))),
            None => Ok(()),
        }
    }

    /// Records that it belongs to the cluster of `manifest`, and to those that already share it.
    pub fn keep_owner(&self, manifest: &Manifest) -> Result<(), CaDirectoryError> {
        if !self.place.join(FILE).exists() {
            let owners: std::collections::BTreeMap<_, _> =
                self.owners()?.into_iter().chain([owner(manifest)]).collect();
            let text: String = owners.iter().map(|(id, name)| format!("{id} {name}\n")).collect();
            durable::replace(&self.place.join(FILE), text.as_bytes(), 0o644, None)?;
        }
        self.hide_from_git()
    }

    /// Returns whether its CA has issued certificates to masters.
    pub fn is_used(&self) -> Result<bool, CaDirectoryError> {
        Ok(!self.ledger()?.is_empty())
    }

    /// Keeps its private keys out of git, if it exists.
    pub fn hide_from_git(&self) -> Result<(), CaDirectoryError> {
        if self.place.is_dir() { Ok(gitignore::add(&self.place, &PRIVATE)?) } else { Ok(()) }
    }
}

fn owner(manifest: &Manifest) -> (String, String) {
    (manifest.cluster_id.to_string(), manifest.name.to_string())
}
