//! Reading a file that a user named, up to a limit. It may be a pipe, as in `--identity <(pass show backup)`.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;

/// Returns the whole content.
///
/// # Errors
/// It cannot be read, or has more than `most` bytes.
pub fn read(path: &Path, most: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(most.saturating_add(1)).read_to_end(&mut bytes)? as u64 > most {
        let why = format!("it is larger than the limit of {most} bytes; check that it is the right file");
        return Err(io::Error::new(ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}
