//! The record of work under way. kubeadm neither syncs its files nor replaces them atomically, so the record holds
//! their earlier content.

use super::{certificates, files, pods};
use quorate_base::durable::failed;
use quorate_base::paths::Paths;
use quorate_model::kubernetes::{Result, Work};
use quorate_model::reboot_lock::Operation;
use quorate_model::reboot_lock::backoff::Failure;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The longest that one step takes.
const STEP: jiff::SignedDuration = jiff::SignedDuration::from_mins(20);

pub(super) fn record(paths: &Paths, work: Work) -> PathBuf {
    paths.kubernetes_work().join(format!("{work}.json"))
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
    let all = [Work::Init, Work::Restore, Work::Join, Work::Renew, Work::Upgrade, Work::Configure].into_iter();
    all.filter_map(|work| has_begun(paths, work).map(|begun| begun.then_some(work)).transpose()).collect()
}

/// Returns the unfinished work that no process carries on. The timer also takes the lock, for a moment each minute.
pub(super) fn interrupted(paths: &Paths) -> Result<Vec<Work>> {
    let is_fresh = |work| {
        files::modified(&record(paths, work)).is_some_and(|at| quorate_base::clock::now().duration_since(at) < STEP)
    };
    let runs = |work| is_fresh(work) && quorate_system::run_lock::is_held(&paths.kubernetes_lock());
    Ok(unfinished(paths)?.into_iter().filter(|work| !runs(*work)).collect())
}

/// Returns the record of a failure. It is in /run, because a full disk is a likely cause.
fn failure_record(paths: &Paths, owner: Operation) -> PathBuf {
    paths.run().join(format!("failed-{owner:?}.json").to_lowercase())
}

/// Returns the last failure of `owner`'s work. A damaged record only ends the pause early.
pub(crate) fn failure(paths: &Paths, owner: Operation) -> Option<Failure> {
    files::load(&failure_record(paths, owner)).unwrap_or_default()
}

pub(crate) fn set_failure(paths: &Paths, owner: Operation, failure: Option<&Failure>) -> Result {
    let record = failure_record(paths, owner);
    failure.map_or_else(|| files::remove(&record), |failure| files::save(&record, failure))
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

/// Puts back the static pods from before `work`, as kubeadm does when one does not start.
pub(super) fn restore_pods(paths: &Paths, work: Work) -> Result {
    let mut before: BTreeMap<PathBuf, String> = files::load(&record(paths, work))?;
    before.retain(|path, _| pods::ALL.iter().any(|name| pods::file(paths, name) == *path));
    before.iter().try_for_each(|(path, text)| files::write(path, text))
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
    let archived = record.with_extension(format!("{}.json", quorate_base::clock::now().strftime("%Y%m%dT%H%M%SZ")));
    std::fs::rename(&record, &archived).map_err(failed("archive", &record))?;
    files::sync(&archived)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resumed_work_restores_the_files_that_a_power_cut_emptied_or_lost() {
        use std::fs;
        let root = tempfile::tempdir().unwrap();
        let paths = quorate_base::paths::Paths::below(root.path());
        fs::create_dir_all(paths.kubernetes().join("manifests")).unwrap();
        let files =
            ["admin.conf", "manifests/kube-scheduler.yaml", "scheduler.conf"].map(|it| paths.kubernetes().join(it));
        files.iter().for_each(|file| fs::write(file, "old").unwrap());
        begin(&paths, Work::Upgrade).unwrap();
        fs::write(&files[0], "").and(fs::remove_file(&files[1])).and(fs::write(&files[2], "new")).unwrap();
        begin(&paths, Work::Upgrade).unwrap();
        assert_eq!(files.map(|file| fs::read_to_string(file).unwrap()), ["old", "old", "new"]);
        end(&paths, Work::Upgrade).unwrap();
        assert_eq!(has_begun(&paths, Work::Upgrade), Ok(false));
    }
}
