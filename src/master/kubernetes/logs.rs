//! Reads the logs that kubelet keeps of the static pods.

use super::kubelet::Kubelet;
use super::{files, health, pods, programs};
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{sanitize, untrusted};
use quorate_model::kubernetes::Error;
use std::fs;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

/// A healthy control plane starts within this time.
const EXPLAINED_EVERY: Duration = Duration::from_secs(45);
const LINES: usize = 3;
const TAIL_BYTES: u64 = 8 << 10;
/// A component that has been restarted this often is not going to start.
const RESTARTS: u32 = 2;

/// Returns the log folders of each version of a static pod.
pub(super) fn folders(paths: &Paths, name: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(paths.at(Path::new("/var/log/pods"))).into_iter().flatten().flatten();
    let own = all.filter(|entry| entry.file_name().to_string_lossy().starts_with(&format!("kube-system_{name}-")));
    own.map(|entry| entry.path().join(name)).collect()
}

/// Returns whether kubelet has started a version of the static pod since its file was written. It does so only after the
/// earlier version has ended.
pub(super) fn has_started(paths: &Paths, name: &str) -> bool {
    let written = files::modified(&pods::file(paths, name));
    let created = |folder: &PathBuf| jiff::Timestamp::try_from(fs::metadata(folder).ok()?.created().ok()?).ok();
    let mut all = folders(paths, name).into_iter().filter_map(|folder| created(&folder));
    written.is_some_and(|written| all.any(|at| written < at && at <= quorate_base::clock::now()))
}

/// Returns each log with the restart count that is its name.
fn logs(folders: impl Iterator<Item = PathBuf>) -> impl Iterator<Item = (u32, PathBuf)> {
    let all = folders.flat_map(|folder| files::list(&folder).unwrap_or_default());
    all.filter_map(|path| Some((path.file_name()?.to_str()?.strip_suffix(".log")?.parse().ok()?, path)))
}

/// Returns the failure of a pod that keeps exiting. Its `earlier` versions do not count.
pub(super) fn crashes(paths: &Paths, name: &str, earlier: &[PathBuf]) -> Option<Error> {
    let new = folders(paths, name).into_iter().filter(|folder| !earlier.contains(folder));
    let is_down = pods::read(paths, name).ok().flatten().is_some_and(|pod| health::answers(&pod) == Some(false));
    (is_down && logs(new).any(|(count, _)| count >= RESTARTS)).then(|| Error::Failed(format!("{name} keeps exiting")))
}

/// Adds the last lines of the first component that is down. kubelet comes first, because it starts the others.
pub(super) fn explain(paths: &Paths, error: Error) -> Error {
    if let Some(line) = kubelet_failure(paths) {
        return Error::Failed(format!("kubelet does not stay up, and its journal ends with: {line} ({error})"));
    }
    let is_down =
        |name: &&str| pods::read(paths, name).ok().flatten().is_some_and(|it| health::answers(&it) == Some(false));
    match pods::ALL.into_iter().filter(is_down).find_map(|name| Some((name, last_lines(paths, name)?))) {
        Some((name, lines)) => {
            Error::Failed(format!("{name} does not start, and its log ends with: {lines} ({error})"))
        }
        None => error,
    }
}

/// Runs `work`, and meanwhile tells the workstation why a component does not start.
pub(super) fn explaining<T>(paths: &Paths, work: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_working, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(EXPLAINED_EVERY) == Err(mpsc::RecvTimeoutError::Timeout) {
                let plain = || Error::Waiting("kubeadm waits for it".into());
                Some(explain(paths, plain())).filter(|it| *it != plain()).iter().for_each(programs::report);
            }
        });
        work()
    })
}

/// Returns kubelet's last line, if its port is closed.
fn kubelet_failure(paths: &Paths) -> Option<String> {
    Kubelet::read(paths).ok().filter(|kubelet| kubelet.answers() == Some(false))?;
    // This field leaves systemd's own lines about the unit out.
    let words = ["_SYSTEMD_UNIT=kubelet.service", "--boot", "--lines=1", "--output=cat", "--quiet"];
    programs::run("journalctl", &words).ok().map(|line| sanitize::line(line.trim())).filter(|line| !line.is_empty())
}

/// Returns the logs of each static pod's last two runs, with names for the support bundle.
pub fn recent(paths: &Paths) -> impl Iterator<Item = (String, PathBuf)> {
    pods::ALL
        .into_iter()
        .flat_map(|name| [format!("{name}.txt"), format!("{name}-before.txt")].into_iter().zip(newest(paths, name)))
}

fn newest(paths: &Paths, name: &str) -> Vec<PathBuf> {
    let mut all: Vec<_> = logs(folders(paths, name).into_iter()).map(|(_, log)| log).collect();
    all.retain(|log| fs::metadata(log).is_ok_and(|it| it.len() > 0));
    all.sort_by_cached_key(|log| std::cmp::Reverse(files::modified(log)));
    all
}

/// Returns the component's whole lines among the last `bytes` of a log, so that redaction sees each secret with its name.
///
/// # Errors
/// It is a link, or cannot be read.
pub fn tail(log: &Path, bytes: u64) -> Result<String, String> {
    let mut file = untrusted::open_file(log).map_err(|error| chain(&error))?;
    let start = file.metadata().map_err(|error| error.to_string())?.len().saturating_sub(bytes);
    let mut tail = Vec::new();
    file.seek(SeekFrom::Start(start))
        .and_then(|_| file.take(bytes).read_to_end(&mut tail))
        .map_err(|it| it.to_string())?;
    let mut text = String::new();
    // Each record begins with the runtime's time, stream and tag. The tag P marks a part of a long line.
    for record in String::from_utf8_lossy(&tail).lines().skip(usize::from(start > 0)) {
        if let [_, _, tag, part] = record.splitn(4, ' ').collect::<Vec<_>>()[..] {
            text.extend([part, if tag == "P" { "" } else { "\n" }]);
        }
    }
    Ok(text)
}

fn last_lines(paths: &Paths, name: &str) -> Option<String> {
    let tail = tail(newest(paths, name).first()?, TAIL_BYTES).ok()?;
    let lines: Vec<_> = tail.lines().filter(|line| !line.trim().is_empty()).collect();
    let last: Vec<_> =
        lines[lines.len().saturating_sub(LINES)..].iter().map(|line| sanitize::line(line.trim())).collect();
    Some(last.join(" | "))
}
