//! Ends the TPM's dictionary attack lockout.
//!
//! A TPM counts each power cut as a failed authorisation (TPM 2.0 Library, Part 1, "Non-orderly Shutdown"). At its limit
//! it opens no sealed key for minutes or hours. The masters of a site lose power together, so they would lock together.

use super::counter::{self, CounterError};
use super::{Command, Refusal};
use crate::paths::Paths;

/// `lockoutAuthSet` of `TPMA_PERMANENT`.
const HAS_PASSWORD: u32 = 1 << 2;
/// `inLockout` of `TPMA_PERMANENT`.
const LOCKED: u32 = 1 << 9;

/// Ends a lockout, and returns whether it did. A TPM with a lockout password is left alone: one wrong password would
/// keep its owner from ending the lockout too.
///
/// # Errors
/// The TPM does not answer, or refuses.
pub fn end(paths: &Paths) -> Result<bool, CounterError> {
    let Some(mut device) = counter::open(paths)? else { return Ok(false) };
    let is_due = flags(&counter::ask(&mut device, Command::ReadFlags)?)? & (LOCKED | HAS_PASSWORD) == LOCKED;
    if is_due {
        counter::ask(&mut device, Command::EndLockout)?;
    }
    Ok(is_due)
}

/// Returns the flags in an answer to [`Command::ReadFlags`]. They follow `moreData`, capability, count and property.
fn flags(body: &[u8]) -> Result<u32, Refusal> {
    body.get(13..17).and_then(|part| part.try_into().ok()).map(u32::from_be_bytes).ok_or(Refusal::Form)
}
