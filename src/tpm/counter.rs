//! The counter at the kernel's device of the TPM. Each command is written there as a whole, and its answer read.

use super::{Command, Count, Refusal};
use crate::durable::DurableError;
use crate::ident::Digest;
use crate::paths::Paths;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};

/// No answer about a counter is longer.
const MOST_BYTES: usize = 4096;

/// The reason why the counter is not known, or does not go on.
#[derive(Debug, thiserror::Error)]
pub enum CounterError {
    /// The device.
    #[error("the TPM cannot be asked")]
    Device(#[from] io::Error),
    /// The TPM.
    #[error("the TPM does not count: {0}")]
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

/// Opens the device through which the kernel lets several programs have the TPM.
pub(super) fn open(paths: &Paths) -> io::Result<Option<File>> {
    match OpenOptions::new().read(true).write(true).open(paths.tpm()) {
        Ok(device) => Ok(Some(device)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the body of the answer.
pub(super) fn ask(device: &mut File, command: Command) -> Result<Vec<u8>, CounterError> {
    device.write_all(&command.bytes())?;
    let mut answer = vec![0; MOST_BYTES];
    let mut filled = 0;
    while super::length(answer.get(..filled).unwrap_or_default()).is_none_or(|length| filled < length.min(MOST_BYTES)) {
        match device.read(answer.get_mut(filled..).unwrap_or_default())? {
            0 => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
            more => filled += more,
        }
    }
    Ok(super::body(answer.get(..filled).unwrap_or_default())?.to_vec())
}
