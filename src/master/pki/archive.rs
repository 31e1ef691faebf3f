//! Keeps keys that this machine cannot open when new ones replace them. Back in its old board, the disk uses them again.

use quorate_base::durable;
use quorate_base::durable::DurableError;
use quorate_base::ident::Digest;
use quorate_base::paths::Paths;
use quorate_model::pki::KEY;
use std::fs;
use std::path::PathBuf;

/// Copies the installed files, still sealed, into the archive.
pub(super) fn keep(paths: &Paths) -> Result<(), DurableError> {
    let from = paths.node_pki();
    let read = |file: PathBuf| fs::read(&file).map_err(durable::failed("read", &file));
    let place = paths.archived_pki().join(Digest::of(&read(from.join(KEY))?).short());
    durable::directory(&paths.archived_pki(), 0o700)?;
    let staged = durable::stage(&place)?;
    for entry in fs::read_dir(&from).map_err(durable::failed("list", &from))? {
        let entry = entry.map_err(durable::failed("list", &from))?;
        durable::replace(&staged.join(entry.file_name()), &read(entry.path())?, 0o600, None)?;
    }
    durable::exchange(&staged, &place)
}

/// Returns the archived directories. If they cannot be listed, the master asks for a new key.
pub(super) fn sets(paths: &Paths) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(paths.archived_pki()).into_iter().flatten().flatten();
    entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.')).map(|entry| entry.path())
}
