//! The counter at the kernel's device of the TPM.

use super::device::{exchange, open};
use super::{Command, Count, Refusal};
use quorate_base::durable::DurableError;
use quorate_base::ident::Digest;
use quorate_base::paths::Paths;
use std::fs::File;
use std::io;

/// The reason why the counter is not known, or does not go on.
#[derive(Debug, thiserror::Error)]
pub enum CounterError {
    /// The device.
    #[error("cannot reach the TPM")]
    Device(#[from] io::Error),
    /// The TPM.
    #[error("cannot use the TPM's counter: {0}")]
    Refused(#[from] Refusal),
    /// A file that has to be on disk before it counts.
    #[error(transparent)]
    Durable(#[from] DurableError),
    /// The system's random source.
    #[error("no random bytes: {0}")]
    Random(String),
}

/// Returns how far the counter has come; nothing where there is no TPM, or no counter in it yet.
///
/// # Errors
/// The TPM does not say.
pub fn look(paths: &Paths) -> Result<Option<Count>, CounterError> {
    let Some(mut device) = open(paths)? else { return Ok(None) };
    let counter = match identify(&mut device) {
        Ok(counter) => counter,
        Err(CounterError::Refused(Refusal::Absent)) => return Ok(None),
        Err(error) => return Err(error),
    };
    Ok(Some(Count { counter, count: read(&mut device)? }))
}

/// Takes the counter a step further, once `keep` has the count after that step on disk. A power cut in between leaves a
/// disk that is ahead of the TPM, never one behind it. Does nothing where there is no TPM.
///
/// # Errors
/// The TPM does not count, or `keep` failed; the counter then stands where it stood.
pub fn advance(paths: &Paths, keep: impl FnOnce(Count) -> Result<(), DurableError>) -> Result<(), CounterError> {
    let Some(mut device) = open(paths)? else { return Ok(()) };
    let counter = match identify(&mut device) {
        Ok(counter) => counter,
        Err(CounterError::Refused(Refusal::Absent)) => {
            let mut drawn = [0; 32];
            getrandom::fill(&mut drawn).map_err(|error| CounterError::Random(error.to_string()))?;
            let counter = Digest::computed(drawn);
            ask(&mut device, Command::Define(counter))?;
            counter
        }
        Err(error) => return Err(error),
    };
    match read(&mut device) {
        Ok(count) => {
            keep(Count { counter, count: count.saturating_add(1) })?;
            ask(&mut device, Command::Increment)?;
        }
        // Its first step leads to a number of the TPM's choice: above every counter that it ever had.
        Err(CounterError::Refused(Refusal::Unbegun)) => {
            ask(&mut device, Command::Increment)?;
            keep(Count { counter, count: read(&mut device)? })?;
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

fn identify(device: &mut File) -> Result<Digest, CounterError> {
    Ok(super::identity(&ask(device, Command::Identify)?)?)
}

fn read(device: &mut File) -> Result<u64, CounterError> {
    Ok(super::count(&ask(device, Command::Read)?)?)
}

/// Returns the body of the answer.
fn ask(device: &mut File, command: Command) -> Result<Vec<u8>, CounterError> {
    Ok(super::body(&exchange(device, command)?)?.to_vec())
}
