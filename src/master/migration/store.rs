//! The files of a migration: its progress, and copies of everything that it changes.

use super::{Error, Result};
use quorate_base::durable;
use quorate_base::durable::{DurableError, failed};
use quorate_base::ident::Digest;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_model::protocol::Progress;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

pub(super) const PROGRESS: &str = "progress.json";

impl From<DurableError> for Error {
    fn from(error: DurableError) -> Self {
        Self::Failed(chain(&error))
    }
}

/// Returns the progress of this master.
///
/// # Errors
/// It is unknown.
pub fn progress(paths: &Paths) -> Result<Progress> {
    load(paths, PROGRESS).map(Option::unwrap_or_default)
}

pub(super) fn load<T: DeserializeOwned>(paths: &Paths, name: &str) -> Result<Option<T>> {
    let path = paths.migration().join(name);
    let decoded = read(&path)?.map(|text| serde_json::from_str(&text)).transpose();
    decoded.map_err(|error| Error::Failed(format!("cannot read '{}': {error}", path.display())))
}

pub(super) fn save(paths: &Paths, name: &str, value: &impl Serialize) -> Result {
    let text = serde_json::to_string_pretty(value).map_err(|error| Error::Failed(error.to_string()))?;
    write(&paths.migration().join(name), &text)
}

/// Returns the text of a file, or none if it does not exist.
pub(super) fn read(path: &Path) -> Result<Option<String>> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => Ok(Some(read.map_err(failed("read", path))?)),
    }
}

/// Writes a file atomically. An existing one keeps its mode and owner.
pub(super) fn write(path: &Path, text: &str) -> Result {
    if let Some(directory) = path.parent().filter(|directory| !directory.exists()) {
        durable::directory(directory, 0o700)?;
    }
    let (mode, owner) = fs::metadata(path).map_or((0o600, None), |it| (it.mode() & 0o777, Some((it.uid(), it.gid()))));
    Ok(durable::replace(path, text.as_bytes(), mode, owner)?)
}

/// Removes a file durably, if it exists.
pub(super) fn remove(path: &Path) -> Result {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        removed => removed.map_err(failed("remove", path))?,
    }
    Ok(path.parent().into_iter().try_for_each(durable::sync_directory)?)
}

/// Keeps a copy of another program's file. The digest in its name means that no copy replaces another.
pub(super) fn archive(paths: &Paths, path: &Path, text: &str) -> Result {
    let name = format!(
        "{}.{}",
        path.to_string_lossy().trim_start_matches('/').replace('/', "_"),
        Digest::of(text.as_bytes()).short()
    );
    write(&paths.migration().join("archive").join(name), text)
}
