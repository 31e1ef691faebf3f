//! Reads the status document that reconcile writes.

use crate::status::Status;
use anyhow::{Context, Result, bail};
use quorate_base::sanitize;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// Far more than any status document has.
const MOST_BYTES: u64 = 4 << 20;

/// Returns the document at `path`.
///
/// # Errors
/// Names the file and what to do about it.
pub fn read(path: &Path) -> Result<Status> {
    if path.metadata().is_ok_and(|file| file.len() > MOST_BYTES) {
        bail!("'{}' has more than {MOST_BYTES} bytes; 'quorate reconcile' writes a new one", path.display());
    }
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => bail!(
            "there is no '{}'. On the workstation, run 'quorate status --all'. On a master, reconcile has not run since \
             boot; see 'systemctl status quorate-firstboot quorate-reconcile.timer', or run 'quorate reconcile'",
            path.display()
        ),
        Err(error) => return Err(error).with_context(|| format!("cannot read '{}'", path.display())),
    };
    sanitize::json(&bytes)
        .with_context(|| format!("'{}' is not a status document; 'quorate reconcile' writes a new one", path.display()))
}
