//! Reads and writes kubeadm's files and quorate's records about them. Only root may read what is written.

use quorate_base::durable;
use quorate_base::durable::failed;
use quorate_model::kubernetes::{Error, Result, document};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

fn present<T>(attempt: &'static str, path: &Path, result: io::Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => Ok(Some(result.map_err(failed(attempt, path))?)),
    }
}

pub(super) fn unreadable(path: &Path, why: impl std::fmt::Display) -> Error {
    Error::Failed(format!("cannot read '{}': {why}", path.display()))
}

/// Returns a file's text. An empty file counts as missing, because a power cut leaves those.
pub(super) fn read(path: &Path) -> Result<Option<String>> {
    Ok(present("read", path, fs::read_to_string(path))?.filter(|text| !text.is_empty()))
}

pub(super) fn required(path: &Path) -> Result<String> {
    read(path)?.ok_or_else(|| unreadable(path, "it is missing or empty"))
}

pub(super) fn possibly_empty(path: &Path) -> Result<String> {
    Ok(fs::read_to_string(path).map_err(failed("read", path))?)
}

pub(super) fn read_yaml(path: &Path) -> Result<Option<Value>> {
    read(path)?.map(|text| document(&text).map_err(|error| unreadable(path, error))).transpose()
}

pub(super) fn load<T: DeserializeOwned + Default>(path: &Path) -> Result<T> {
    let parse = |text: String| serde_json::from_str(&text).map_err(|_| unreadable(path, "it is damaged; move it away"));
    read(path)?.map_or_else(|| Ok(T::default()), parse)
}

pub(super) fn modified(path: &Path) -> Option<jiff::Timestamp> {
    fs::metadata(path).ok()?.modified().ok()?.try_into().ok()
}

/// Returns the files directly in a directory.
pub(super) fn list(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = present("list", directory, entries)?.unwrap_or_default();
    Ok(entries.iter().map(fs::DirEntry::path).filter(|path| path.is_file()).collect())
}

pub(super) fn write(path: &Path, text: &str) -> Result {
    fs::create_dir_all(path.with_file_name("")).map_err(failed("create the directory of", path))?;
    Ok(durable::replace(path, text.as_bytes(), 0o600, None)?)
}

pub(super) fn save(path: &Path, record: &impl Serialize) -> Result {
    write(path, &serde_json::to_string(record).map_err(|error| Error::Failed(error.to_string()))?)
}

pub(super) fn remove(path: &Path) -> Result {
    present("remove", path, fs::remove_file(path)).map(drop)
}

/// Makes a file and its name durable, if it exists.
pub(super) fn sync(path: &Path) -> Result {
    let flush = |path: &Path| present("sync", path, fs::File::open(path).and_then(|file| file.sync_all())).map(drop);
    flush(path).and_then(|()| flush(&path.with_file_name("")))
}
