//! The mark and the log on disk. The mark lies beside the membership marker, on purpose not beside the data, with the
//! count of the machine's TPM at that time.

use super::seal::Secret;
use super::{Mark, Seen};
use crate::local::boot::boot_s;
use crate::local::storage;
use crate::local::wal::tail::{Log, read};
use crate::local::wal::{MOST_SEGMENT_BYTES, MOST_SEGMENTS, segment};
use crate::{EtcdError, LocalStatus};
use quorate_base::durable::DurableError;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::untrusted::Place;
use quorate_base::{durable, warning};
use quorate_system::tpm::counter::CounterError;
use quorate_system::tpm::{Count, counter};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// Seconds between two counts of the TPM: its memory wears out, some after 100,000 writes.
const COUNTS_EVERY_S: u64 = 3600;

/// The mark as it lies on the disk.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Noted {
    #[serde(flatten)]
    mark: Mark,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tpm: Option<Count>,
}

/// Returns where the mark lies.
pub fn path(paths: &Paths) -> PathBuf {
    paths.markers().join("reached.json")
}

/// Returns what the disk says of the past.
pub fn look(paths: &Paths) -> Seen {
    let (noted, unreadable) = noted(paths).map_or_else(|why| (None, Some(why)), |noted| (noted, None));
    let tpm = counter::look(paths).unwrap_or_else(|error| {
        warning!(TpmUnusable, "whether this disk is an earlier one is not known: {}", chain(&error));
        None
    });
    Seen {
        mark: noted.map(|noted| noted.mark),
        unreadable,
        counted: noted.and_then(|noted| noted.tpm),
        tpm,
        secret: std::fs::read(secret_path(paths)).ok().and_then(|bytes| Some(Secret::of(bytes.try_into().ok()?))),
        log: Place::open(&storage::directory(paths)).ok().and_then(|data| log(&data, "member")),
    }
}

fn noted(paths: &Paths) -> Result<Option<Noted>, String> {
    let path = path(paths);
    match std::fs::read(&path).and_then(|bytes| Ok(quorate_base::record::read(&bytes)?)) {
        Ok(noted) => Ok(Some(noted)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("'{}' cannot be read: {error}", path.display())),
    }
}

fn secret_path(paths: &Paths) -> PathBuf {
    paths.markers().join("reached.key")
}

/// Returns what this master seals its marks with; drawn at its first use. One that is damaged is drawn anew: the marks
/// from before then count no longer.
///
/// # Errors
/// It cannot be drawn or kept.
pub fn secret(paths: &Paths) -> Result<Secret, EtcdError> {
    let path = secret_path(paths);
    match std::fs::read(&path).map(TryInto::try_into) {
        Ok(Ok(bytes)) => return Ok(Secret::of(bytes)),
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(durable::failed("read", &path)(error))?,
        _ => {}
    }
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| EtcdError::Random(error.to_string()))?;
    durable::directory(&paths.markers(), 0o700)?;
    durable::replace(&path, &bytes, 0o600, None)?;
    Ok(Secret::of(bytes))
}

/// Returns the end of the log in `member`, a path in a data directory at rest.
pub fn log(data: &Place, member: impl AsRef<Path>) -> Option<Log> {
    // The user of etcd may put anything there.
    let directory = data.below(member.as_ref().join("wal")).ok()?;
    let names = directory
        .list(MOST_SEGMENTS)
        .ok()?
        .into_iter()
        .filter_map(|found| found.name.into_os_string().into_string().ok());
    let ((_, first), name) = names.filter_map(|name| Some((segment(&name)?, name))).max()?;
    read(&directory.read(&name, MOST_SEGMENT_BYTES).ok()?, first)
}

/// Notes how far the member is. `status` has to be from before something that was acknowledged since, so that what it
/// says is on disk by now. Once an hour, and once in each boot, the machine's TPM counts as well.
///
/// # Errors
/// Names the file; the old mark is still in place.
pub fn note(paths: &Paths, status: &LocalStatus) -> Result<(), DurableError> {
    durable::directory(&paths.markers(), 0o700)?;
    let mark = Mark::of(status);
    let is_same = |noted: &Noted| (noted.mark.cluster, noted.mark.member) == (mark.cluster, mark.member);
    // The member has just written with the quorum, so its state supersedes an unreadable mark.
    let before = noted(paths).unwrap_or_default().filter(is_same);
    write(paths, Noted { mark, tpm: before.and_then(|noted| noted.tpm) })?;
    // A new member's data begins with a count of its own.
    let is_due = before.is_none() || is_due(paths);
    if !is_due || !paths.tpm().exists() {
        return Ok(());
    }
    match counter::advance(paths, |count| write(paths, Noted { mark, tpm: Some(count) })) {
        Ok(()) => drop(std::fs::remove_file(paths.uncounted())),
        Err(CounterError::Durable(error)) => return Err(error),
        Err(error) => {
            warning!(TpmUnusable, "an earlier copy of this disk would not be noticed: {}", chain(&error));
            durable::replace(&paths.uncounted(), chain(&error).as_bytes(), 0o644, None)?;
        }
    }
    durable::replace(&paths.counted(), boot_s().to_string().as_bytes(), 0o644, None)
}

/// Returns whether the TPM has not counted for an hour, or not in this boot.
fn is_due(paths: &Paths) -> bool {
    let last: Option<u64> = std::fs::read_to_string(paths.counted()).ok().and_then(|text| text.parse().ok());
    last.is_none_or(|last| boot_s().saturating_sub(last) >= COUNTS_EVERY_S)
}

fn write(paths: &Paths, noted: Noted) -> Result<(), DurableError> {
    let mut text = serde_json::to_vec_pretty(&noted).unwrap_or_default();
    text.push(b'\n');
    durable::replace(&path(paths), &text, 0o600, None)
}
