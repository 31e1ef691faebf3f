//! Ends the TPM's dictionary attack lockout.
//!
//! A TPM counts each power cut as a failed authorisation (TPM 2.0 Library, Part 1, "Non-orderly Shutdown"). At its limit
//! it opens no sealed key for minutes or hours. The masters of a site lose power together, so they would lock together.

use super::device::{exchange, open};
use super::{Command, Refusal, body, can_end_lockout};
use quorate_base::paths::Paths;
use std::io;

/// The reason why a lockout was not checked or not ended.
#[derive(Debug, thiserror::Error)]
pub enum LockoutError {
    /// The device cannot be opened or does not answer.
    #[error("cannot check the TPM for a lockout")]
    Device(#[from] io::Error),
    /// The TPM answered with an error.
    #[error("cannot check or end a lockout of the TPM")]
    Refused(#[from] Refusal),
}

/// Ends a lockout if the TPM has no lockout password, and returns whether it did.
///
/// # Errors
/// The TPM does not answer, or refuses.
pub fn end(paths: &Paths) -> Result<bool, LockoutError> {
    let Some(mut device) = open(paths)? else { return Ok(false) };
    let is_due = can_end_lockout(body(&exchange(&mut device, Command::ReadFlags)?)?)?;
    if is_due {
        body(&exchange(&mut device, Command::EndLockout)?)?;
    }
    Ok(is_due)
}
