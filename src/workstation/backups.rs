//! Copies backups from the masters into the site's folder, so that they outlive the masters.
//!
//! It may use the folders `files` and `remote`.

use crate::exit;
use crate::files::gitignore;
use crate::remote::backups::{self, Listed, PART_BYTES, Record};
use crate::remote::cluster::{Cluster, Host};
use crate::remote::ssh::{Connection, in_parallel};
use anyhow::{Context, Result, anyhow, ensure};
use quorate_base::clock::now;
use quorate_base::hashing::Hasher;
use quorate_base::ident::Digest;
use quorate_base::{durable, not_done, sanitize, sayln, warnln};
use quorate_model::manifest::Manifest;
use quorate_model::protocol::{ADD_RECIPIENT, BackupCopy};
use quorate_model::trust::clock::Clock;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

/// The number of copies that the folder keeps.
const KEPT: usize = 3;

/// Returns the store beside the manifest `file`.
pub fn site_store(file: &Path) -> PathBuf {
    file.with_file_name("backups")
}

/// Returns the text of each record in the site's folder with its content, the oldest first.
pub fn site_records(file: &Path, manifest: &Manifest) -> Vec<(Vec<u8>, Record)> {
    let entries = fs::read_dir(site_store(file).join(backups::folder(&manifest.cluster_id)));
    let paths = entries.into_iter().flatten().flatten().map(|entry| entry.path());
    let records =
        paths.filter(|path| path.extension().is_some_and(|it| it == "json") && path.with_extension("age").exists());
    let read = |text: Vec<u8>| serde_json::from_slice(&text).ok().map(|record: Record| (text, record));
    let mut found: Vec<_> = records.filter_map(|path| read(fs::read(path).ok()?)).collect();
    found.sort_by_key(|(_, record)| record.taken_at);
    found
}

/// Copies one file of a backup to `to`, which gets its name only if it has this `digest`.
pub fn download(backup: &Listed, extension: &str, digest: Digest, to: &Path) -> Result<()> {
    let unwritten = || format!("cannot write '{}'", sanitize::path(to));
    let folder = to.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = tempfile::Builder::new().suffix(".part").tempfile_in(folder).with_context(unwritten)?;
    let mut hash = Hasher::default();
    for number in 0..=backup.record.bytes / PART_BYTES {
        let part = backup.part(extension, number)?;
        hash.update(&part);
        file.write_all(&part).with_context(unwritten)?;
        if (part.len() as u64) < PART_BYTES {
            break;
        }
    }
    let (name, stem) = (&backup.master.name, backup.record.stem());
    ensure!(hash.digest() == digest, "{stem}.{extension} on {name} does not match its record; use another backup");
    file.as_file().sync_all().and_then(|()| Ok(file.persist(to)?)).map(drop).with_context(unwritten)
}

/// Makes sure that the site's folder has a backup of the cluster as it is set up now. It follows other work, which a
/// failure here does not undo.
pub fn secure(file: &Path, cluster: &Cluster) {
    let Some(manifest) = cluster.newest().map(|(_, found)| &found.manifest) else { return };
    let servers = servers(cluster);
    if servers.is_empty() {
        return warnln!("note: no backup is copied here; masters with 0.7.0 take none without 'spec.backup'");
    }
    if backups::directory(manifest).is_none() {
        return;
    }
    let is_current = |it: &Listed| {
        let is_recent = now().duration_since(it.record.taken_at).unsigned_abs() < 2 * manifest.backup.every;
        let has_keys = it.record.kubernetes_keys.is_some() || !cluster.runs_kubeadm();
        it.record.generation == manifest.generation && is_recent && has_keys
    };
    let listed = in_parallel(&servers, |host| host.connection.backups(manifest)).into_iter().flatten().flatten();
    let copied = match newest(listed).filter(is_current) {
        Some(backup) => keep(file, manifest, cluster, &backup),
        None => take_and_copy(file, cluster),
    };
    copied.unwrap_or_else(|error| not_done!("keep a backup in this folder: {}", exit::without_class(&error)));
}

/// Returns the masters that take backups, the VIP's holder last.
fn servers(cluster: &Cluster) -> Vec<&Host> {
    let mut servers: Vec<_> = cluster.servers().filter(|it| it.status().is_some_and(|it| it.takes_backups())).collect();
    servers.sort_by_key(|host| host.status().is_some_and(|it| it.sees_serving(host.master.name.as_str())));
    servers
}

/// Has the first server that can take a backup, and copies it.
pub fn take_and_copy(file: &Path, cluster: &Cluster) -> Result<()> {
    let mut failures: Vec<_> = cluster.servers().filter_map(|host| host.answer.as_ref().err().cloned()).collect();
    for Host { connection, .. } in servers(cluster) {
        match connection.take_backup() {
            Ok(true) => {
                sayln!("{}  a backup is taken and proven", connection.name);
                return copy_newest(file, cluster, connection);
            }
            Ok(false) => failures.push(format!("{} has no healthy etcd member", connection.name)),
            Err(error) => failures.push(error.to_string()),
        }
    }
    ensure!(!failures.is_empty(), "no master takes backups; upgrade them, or set 'spec.backup'");
    Err(anyhow!("no backup was taken: {}", failures.join("; ")))
}

/// Copies the newest backup that `master` sees, unless the store is a bucket.
pub fn copy_newest(file: &Path, cluster: &Cluster, master: &Connection) -> Result<()> {
    let manifest = &cluster.newest().context("no master answers")?.1.manifest;
    if backups::directory(manifest).is_none() {
        return Ok(());
    }
    let backup = newest(master.backups(manifest)?.into_iter());
    keep(file, manifest, cluster, &backup.with_context(|| format!("{} has no proven backup", master.name))?)
}

fn newest(backups: impl Iterator<Item = Listed>) -> Option<Listed> {
    // One from a clock that was far ahead would stay the newest for good.
    let has_come = |it: &Listed| it.record.taken_at.duration_since(now()).as_hours() < 1;
    backups.filter(|it| it.record.proven.is_some() && has_come(it)).max_by_key(|it| it.record.taken_at)
}

fn keep(file: &Path, manifest: &Manifest, cluster: &Cluster, backup: &Listed) -> Result<()> {
    let (store, Listed { record, text, .. }) = (site_store(file), backup);
    let folder = store.join(backups::folder(&manifest.cluster_id));
    let path = |record: &Record, extension: &str| folder.join(format!("{}.{extension}", record.stem()));
    if !path(record, "json").exists() || !path(record, "age").exists() {
        durable::directory(&folder, 0o700)?;
        gitignore::add(&store, &["*"])?;
        let left = fs::read_dir(&folder)?.flatten().map(|entry| entry.path());
        left.filter(|it| it.extension().is_some_and(|it| it == "part")).try_for_each(fs::remove_file)?;
        record.context.map_or(Ok(()), |digest| download(backup, "context", digest, &path(record, "context")))?;
        download(backup, "age", record.object, &path(record, "age"))?;
        durable::replace(&path(record, "json"), text, 0o600, None)?;
        sayln!("copied the backup of {} to '{}'", record.taken_at, sanitize::path(&store));
        let all: Vec<_> = site_records(file, manifest).into_iter().map(|(_, record)| record).collect();
        for old in expired(&all).filter(|it| it.stem() != record.stem()) {
            let files = ["age", "context", "json"].map(|extension| path(old, extension));
            files.iter().filter(|it| it.exists()).try_for_each(fs::remove_file)?;
        }
        announce(&store, cluster, record)?;
    }
    let root = cluster.hosts.iter().find_map(|host| host.answer.as_ref().ok()?.keys.trust.current());
    let lacks_recipient = root.is_some_and(|it| it.keyring.recipients(&Clock { now: now(), trusted: true }).is_empty());
    ensure!(
        !lacks_recipient || !manifest.backup.recipients.is_empty(),
        "only Ed25519 keys can open a backup, and no signer has one; {ADD_RECIPIENT}"
    );
    Ok(())
}

/// Returns the copies to remove, of `all` with the oldest first. The newest with Kubernetes' keys may be their last copy.
fn expired(all: &[Record]) -> impl Iterator<Item = &Record> {
    let with_keys = all.iter().rfind(|it| it.kubernetes_keys.is_some()).map(Record::stem);
    all.iter().rev().skip(KEPT).filter(move |it| Some(it.stem()) != with_keys)
}

/// Tells the masters' status where the copy is.
fn announce(store: &Path, cluster: &Cluster, record: &Record) -> Result<()> {
    let folder = sanitize::path(&std::path::absolute(store)?);
    #[cfg(target_os = "linux")]
    let folder = format!("{}:{folder}", nix::unistd::gethostname()?.display());
    let copy = BackupCopy { taken_at: record.taken_at, place: folder };
    let servers: Vec<_> = cluster.servers().filter(|host| host.answer.is_ok()).collect();
    let _or_status_shows_an_older_one =
        in_parallel(&servers, |host| host.connection.note_copy(&copy).and_then(|()| host.connection.reconcile()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_last_three_copies_stay_and_so_does_the_newest_with_the_keys() {
        let record = |hour: u8| {
            let record = json!({
                "cluster": "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10", "generation": 1, "by": "m1", "bytes": hour,
                "takenAt": format!("2027-01-09T0{hour}:00:00Z"), "object": Digest::of(b""),
                "kubernetesKeys": (hour < 3).then_some("sealed"),
            });
            serde_json::from_value(record).unwrap()
        };
        let all: Vec<_> = (1..=6).map(record).collect();
        assert_eq!(expired(&all).map(|it| it.bytes).collect::<Vec<_>>(), [3, 1]);
    }
}
