//! The record of work under way. kubeadm neither syncs its files nor replaces them atomically, so the record holds
//! their earlier content.

use super::{certificates, files, pods};
use crate::durable::failed;
use crate::kubernetes::{Result, Work};
use crate::paths::Paths;
use std::collections::BTreeMap;
use std::path::PathBuf;

fn record(paths: &Paths, work: Work) -> PathBuf {
    paths.kubernetes_work().join(format!("{work:?}.json").to_lowercase())
}

fn touched(paths: &Paths) -> impl Iterator<Item = PathBuf> {
    let kubelet = ["config.yaml", "instance-config.yaml", "kubeadm-flags.env"].map(|name| paths.kubelet().join(name));
    certificates::renewable_files(paths).chain(pods::ALL.map(|name| pods::file(paths, name))).chain(kubelet)
}

/// Returns whether `work` has begun and not ended.
///
/// # Errors
/// That cannot be read.
pub fn has_begun(paths: &Paths, work: Work) -> Result<bool> {
    Ok(files::read(&record(paths, work))?.is_some())
}

pub(super) fn unfinished(paths: &Paths) -> Result<Vec<Work>> {
    let all = [Work::Init, Work::Restore, Work::Join, Work::Renew, Work::Upgrade].into_iter();
    all.filter_map(|work| has_begun(paths, work).map(|begun| begun.then_some(work)).transpose()).collect()
}

/// Records the start of `work`, or repairs the files that its interruption has left missing or empty.
///
/// # Errors
/// A file cannot be read or written.
pub fn begin(paths: &Paths, work: Work) -> Result {
    let mut before: BTreeMap<PathBuf, String> = files::load(&record(paths, work))?;
    let is_new = !has_begun(paths, work)?;
    for path in touched(paths) {
        match (files::read(&path)?, before.get(&path)) {
            (Some(text), _) => before.extend(is_new.then_some((path, text))),
            (None, Some(text)) => files::write(&path, text)?,
            (None, None) if path.exists() => files::remove(&path)?,
            (None, None) => {}
        }
    }
    files::save(&record(paths, work), &before)
}

/// Makes kubeadm's files durable.
pub(super) fn sync(paths: &Paths) -> Result {
    touched(paths).chain(files::list(&paths.kubernetes().join("pki"))?).try_for_each(|path| files::sync(&path))
}

/// Records the end of `work`, and archives the earlier files.
///
/// # Errors
/// A file cannot be written.
pub fn end(paths: &Paths, work: Work) -> Result {
    sync(paths)?;
    let record = record(paths, work);
    let archived = record.with_extension(format!("{}.json", crate::clock::now().strftime("%Y%m%dT%H%M%SZ")));
    std::fs::rename(&record, &archived).map_err(failed("archive", &record))?;
    files::sync(&archived)
}
