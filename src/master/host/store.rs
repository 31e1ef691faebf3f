//! Reads and writes the files of the host's settings.

use super::{Record, Report};
use quorate_base::paths::Paths;
use quorate_base::{durable, sanitize};
use serde::Serialize;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Returns the last report; none on a host whose settings quorate has not touched in this boot.
pub fn report(paths: &Paths) -> Option<Report> {
    sanitize::json(&fs::read(paths.host_report()).ok()?).ok()
}

/// Returns the record of the network; an empty one before the first.
///
/// # Errors
/// It exists and cannot be read.
pub fn record(paths: &Paths) -> io::Result<Record> {
    let path = paths.host_record();
    match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Record::default()),
        read => read.map_err(|error| io::Error::other(format!("cannot read '{}': {error}", path.display()))),
    }
}

/// Writes `value` as JSON.
///
/// # Errors
/// Names the file.
pub fn save(path: &Path, value: &impl Serialize) -> io::Result<()> {
    put(path, Some(&serde_json::to_string(value)?)).map(drop)
}

/// Writes a file, or removes it for `None`. Returns whether that changed anything.
///
/// # Errors
/// Names the file.
pub fn put(path: &Path, text: Option<&str>) -> io::Result<bool> {
    let done = match text {
        None if !path.try_exists()? => return Ok(false),
        Some(text) if fs::read(path).is_ok_and(|found| found == text.as_bytes()) => return Ok(false),
        None => fs::remove_file(path).map_err(durable::failed("remove", path)),
        Some(text) => {
            let missing = path.parent().filter(|parent| !parent.exists());
            let made = missing.map_or(Ok(()), |parent| durable::directory(parent, 0o755));
            made.and_then(|()| durable::replace(path, text.as_bytes(), 0o644, None))
        }
    };
    done.map(|()| true).map_err(io::Error::other)
}
