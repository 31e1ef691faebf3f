//! Stores the recovery keys of encrypted disks beside the manifest.
//!
//! It may use the folders `files` and `remote`.

use crate::files::gitignore;
use crate::remote::cluster::{Cluster, Host};
use crate::remote::ssh::Connection;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{clock, durable, sanitize, sayln, warnln};
use quorate_model::manifest::host::joined;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

const FOLDER: &str = "recovery-keys";

/// Names the keys that only another folder has. That may have been a pipeline's, which is gone.
pub fn remind(manifest: &Path, cluster: &Cluster) {
    let files = fs::read_dir(manifest.with_file_name(FOLDER)).into_iter().flatten().flatten();
    let keys = files.filter_map(|file| fs::read(file.path()).ok());
    let stored: Vec<_> = keys.map(|key| quorate_base::ident::Digest::of(key.trim_ascii())).collect();
    let is_missing = |host: &&Host| host.recovery_key().flatten().is_some_and(|it| !stored.contains(&it));
    for name in cluster.hosts.iter().filter(is_missing).map(|host| &host.master.name) {
        warnln!("warning: '{FOLDER}' lacks the key of {name}'s disk; 'quorate apply --key KEY' copies it");
    }
}

/// Tries each of these masters, whatever becomes of the others.
pub(crate) fn save_all(manifest: &Path, cluster: &Cluster, names: &[NodeName]) -> Result<()> {
    let mut failed = Vec::new();
    for host in cluster.hosts.iter().filter(|host| names.contains(&host.master.name)) {
        if let Err(error) = save(manifest, &host.connection) {
            quorate_base::not_done!("save the disk recovery key of {}: {error:#}", host.master.name);
            failed.push(&host.master.name);
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
    let names = joined(failed, ", ");
    Err(anyhow!("the disk recovery key of {names} is not saved; fix the cause above, and repeat this command"))
        .context(Exit::Failed)
}

pub(crate) fn save(manifest: &Path, host: &Connection) -> Result<()> {
    let (name, (disk, key), folder) = (&host.name, host.recovery_key()?, &manifest.with_file_name(FOLDER));
    let file = folder.join(format!("{name}-{disk}.txt"));
    let stored = match fs::read(&file) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        read => Some(read.map_err(durable::failed("read", &file))?),
    };
    if stored.as_ref().is_none_or(|stored| stored.trim_ascii() != key.as_bytes()) {
        durable::directory(folder, 0o700)?;
        gitignore::add(folder, &["*"])?;
        if let Some(old) = stored {
            let archive = file.with_extension(clock::now().strftime("before-%Y%m%dT%H%M%SZ").to_string());
            durable::replace(&archive, &old, 0o600, None)?;
        }
        durable::replace(&file, format!("{key}\n").as_bytes(), 0o600, None)?;
        sayln!("{name}  its disk's recovery key is in '{}'; back it up outside the cluster", sanitize::path(&file));
    }
    Ok(host.confirm_recovery_key(&key)?)
}
