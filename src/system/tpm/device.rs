//! The kernel's TPM device. Each command is written in one piece, and its answer is read back.

use super::Command;
use quorate_base::paths::Paths;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};

/// No answer to one of our commands is longer.
const MOST_BYTES: usize = 4096;

/// Opens the device through which the kernel shares the TPM between programs. Returns nothing if there is no TPM.
pub(super) fn open(paths: &Paths) -> io::Result<Option<File>> {
    match OpenOptions::new().read(true).write(true).open(paths.tpm()) {
        Ok(device) => Ok(Some(device)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Sends a command and returns the whole answer.
pub(super) fn exchange(device: &mut File, command: Command) -> io::Result<Vec<u8>> {
    device.write_all(&command.bytes())?;
    let mut answer = vec![0; MOST_BYTES];
    let mut filled = 0;
    while super::length(answer.get(..filled).unwrap_or_default()).is_none_or(|length| filled < length.min(MOST_BYTES)) {
        match device.read(answer.get_mut(filled..).unwrap_or_default())? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            more => filled += more,
        }
    }
    answer.truncate(filled);
    Ok(answer)
}
