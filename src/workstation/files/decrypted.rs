//! A decrypted backup on the workstation: backup.db, with backup.json and Kubernetes' keys beside it.

use super::input;
use crate::remote::recovery::Label;
use anyhow::{Context, Result, ensure};
use quorate_base::hashing::Hasher;
use quorate_base::sanitize;
use quorate_model::manifest::parse::parse_in_force;
use quorate_model::manifest::{EtcdPhase, Manifest};
use std::path::{Path, PathBuf};

const DATABASE: &str = "backup.db";
const AGAIN: &str = "give the backup.db that 'quorate backup decrypt' writes, beside its backup.json";
/// backup.json has the cluster's history.
const MOST_LABEL_BYTES: u64 = 64 << 20;

/// A backup.db and its description.
#[derive(Debug)]
pub struct Decrypted {
    pub path: PathBuf,
    pub label: Label,
}

impl Decrypted {
    fn describe(path: &Path) -> Result<Self> {
        let file = path.with_file_name("backup.json");
        let unreadable = || format!("cannot read '{}'; {AGAIN}", sanitize::path(&file));
        let label = quorate_base::limited::read(&file, MOST_LABEL_BYTES).with_context(unreadable)?;
        Ok(Self { path: path.to_owned(), label: serde_json::from_slice(&label).with_context(unreadable)? })
    }

    /// Opens a backup.db, and checks it against its description.
    pub fn open(path: &Path) -> Result<Self> {
        let (backup, shown) = (Self::describe(path)?, sanitize::path(path));
        let hash = std::fs::File::open(path).and_then(Hasher::of).with_context(|| format!("cannot read '{shown}'"))?;
        ensure!(
            hash.digest() == backup.label.snapshot && path.ends_with(DATABASE),
            "'{shown}' is not the file that backup.json describes; {AGAIN}"
        );
        Ok(backup)
    }

    /// Returns the backups of this cluster beside the manifest at `path`, and in the folders where `recover` puts them.
    pub fn near(path: &Path, manifest: &Manifest) -> Vec<Self> {
        let unpacked = std::fs::read_dir(path.with_file_name("restore")).into_iter().flatten().flatten();
        let files = unpacked.map(|entry| entry.path().join(DATABASE)).chain([path.with_file_name(DATABASE)]);
        let found = files.filter(|file| file.exists()).filter_map(|file| Self::describe(&file).ok());
        found.filter(|it| it.label.cluster == manifest.cluster_id).collect()
    }

    /// Returns the backup that `manifest` restores: the `named` one, or one [`Decrypted::near`] it.
    pub fn ordered(path: &Path, manifest: &Manifest, named: Option<&Path>) -> Result<Option<Self>> {
        let EtcdPhase::Recovery(order) = &manifest.etcd else { return Ok(None) };
        let Some(wanted) = order.backup.map(|backup| backup.digest) else { return Ok(None) };
        let Some(named) = named else {
            return Ok(Self::near(path, manifest).into_iter().find(|it| it.label.snapshot == wanted));
        };
        let (backup, shown) = (Self::open(named)?, sanitize::path(named));
        ensure!(backup.label.snapshot == wanted, "'{shown}' is not the backup that the manifest names, {wanted}");
        Ok(Some(backup))
    }

    /// Returns the manifest that was in force, and its text.
    pub fn manifest(&self) -> Result<Option<(Manifest, &str)>> {
        let Some(text) = &self.label.manifest else { return Ok(None) };
        let parsed = parse_in_force("the backup's manifest", text.as_bytes()).inspect_err(input::print);
        let parsed =
            parsed.ok().context("cannot read the manifest in the backup; use the version of quorate that took it")?;
        Ok(Some((parsed.manifest, text)))
    }

    /// Returns the file with Kubernetes' keys, if the backup has them.
    pub fn kubernetes_keys(&self) -> Option<PathBuf> {
        Some(self.path.with_file_name("kubernetes-keys.json")).filter(|keys| keys.exists())
    }
}
