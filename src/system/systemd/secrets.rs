//! Private keys at rest: on the disk a key lies as systemd sealed it for this machine, and in clear only under /run,
//! which is memory.
//!
//! Opening asks the TPM, so it is done once in a boot. A systemd before 256 seals nothing; there keys lie in clear, as
//! they came. What lies there tells which of the two it is, and `systemd-creds decrypt` opens it by hand.

use super::credentials::{self, Binding, CredentialError};
use crate::tpm::lockout::{self, LockoutError};
use quorate_base::ident::Digest;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{durable, warning};
use std::fs;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// The length that a sealed key always exceeds, in bytes: its header alone does.
const LEAST_SEALED: usize = 100;

/// Returns whether a file of a private key is sealed: nothing but Base64. Keys begin with dashes.
pub fn is_sealed(content: &[u8]) -> bool {
    let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=' | b'\n');
    content.len() > LEAST_SEALED && content.iter().all(is_base64)
}

/// Returns `key` as it may lie on the disk in the file `name`: sealed, or as it is where this systemd seals nothing.
pub fn sealed(paths: &Paths, name: &str, key: &str) -> Zeroizing<Vec<u8>> {
    let clear = || Zeroizing::new(key.as_bytes().to_vec());
    match seal(paths, name, key) {
        Ok(sealed) => Zeroizing::new(format!("{sealed}\n").into_bytes()),
        Err(_) if !paths.credentials().exists() => clear(),
        // Noted for this boot: else every run would try again, and none would have converged.
        Err(error) => {
            warning!(KeyNotSealed, "'{name}' is stored unencrypted: {}", chain(&error));
            let _ignored = durable::replace(&paths.unsealable(), chain(&error).as_bytes(), 0o644, None);
            clear()
        }
    }
}

/// Seals through quorate's own socket. systemd's is the fallback: before version 258 it binds to PCR 7.
fn seal(paths: &Paths, name: &str, key: &str) -> Result<String, CredentialError> {
    unlock_tpm(paths);
    let sealed =
        credentials::seal(&paths.seal(), name, key).or_else(|_| credentials::seal(&paths.credentials(), name, key))?;
    if unwanted_binding(paths, sealed.as_bytes()).is_some() {
        // Sealing again in this boot would give the same.
        let _ignored = durable::replace(&paths.sealed_otherwise(), b"", 0o644, None);
    }
    Ok(sealed)
}

/// Returns the binding of a sealed key if a firmware update would break it, or if it leaves a present TPM unused.
pub fn unwanted_binding(paths: &Paths, content: &[u8]) -> Option<Binding> {
    is_sealed(content).then(|| credentials::binding(content))?.filter(|binding| match binding {
        Binding::Disk => paths.tpm().exists(),
        Binding::Tpm => false,
        Binding::Firmware => true,
    })
}

/// Returns the key in `content`, which was read from the file `name`.
///
/// # Errors
/// It is sealed, and not for this machine or not to be opened now.
pub fn opened(paths: &Paths, name: &str, content: Zeroizing<Vec<u8>>) -> Result<Zeroizing<Vec<u8>>, CredentialError> {
    if !is_sealed(&content) {
        return Ok(content);
    }
    let kept = kept(paths, name, &content);
    if let Ok(key) = fs::read(&kept) {
        return Ok(Zeroizing::new(key));
    }
    let text = String::from_utf8_lossy(&content);
    unlock_tpm(paths);
    let key = credentials::open(&paths.credentials(), name, text.trim_end())?;
    keep(paths, name, &kept, &key);
    Ok(key)
}

/// Ends a lockout before systemd uses the TPM. Afterwards would be too late: when it seals, systemd reports a lockout
/// like any other failure of the TPM.
fn unlock_tpm(paths: &Paths) {
    match lockout::end(paths) {
        Ok(true) => {
            warning!(TpmLockout, "ended the TPM's dictionary attack lockout; repeated power cuts are the usual cause")
        }
        Ok(false) => {}
        // Only root may open the device. If it matters, systemd's call fails next and its error is shown.
        Err(error @ LockoutError::Device(_)) => tracing::debug!("{}", chain(&error)),
        Err(error @ LockoutError::Refused(_)) => warning!(TpmLockout, "{}", chain(&error)),
    }
}

/// Returns the place in memory of the key that `sealed` holds.
fn kept(paths: &Paths, name: &str, sealed: &[u8]) -> PathBuf {
    paths.opened_keys().join(format!("{name}-{}", Digest::of(sealed).short()))
}

/// Keeps an opened key for the next reader, in place of the one before. A reader without the right to write goes on
/// without.
fn keep(paths: &Paths, name: &str, place: &Path, key: &[u8]) {
    let directory = paths.opened_keys();
    if durable::directory(&directory, 0o700).is_err() {
        return;
    }
    let former = fs::read_dir(&directory).into_iter().flatten().filter_map(Result::ok).map(|entry| entry.path());
    let begins = format!("{name}-");
    for old in former.filter(|old| old.file_name().is_some_and(|old| old.to_string_lossy().starts_with(&begins))) {
        let _ignored = fs::remove_file(old);
    }
    let _ignored = durable::replace(place, key, 0o600, None);
}

/// Returns whether this systemd seals, as far as this boot has shown.
pub fn are_sealed_here(paths: &Paths) -> bool {
    paths.credentials().exists() && !paths.unsealable().exists()
}
