//! SHA-256 of data that is too large to hold in memory: snapshots, backups and images.
//!
//! It uses ring's assembly. On a processor without SHA extensions, the sha2 crate is several times slower.

use crate::ident::Digest;
use ring::digest::{Context, SHA256};
use std::fmt;
use std::io::{self, BufReader, Read, Write};

const READ_BYTES: usize = 256 << 10;

/// The hash and the length of the bytes so far.
#[derive(Clone)]
pub struct Hasher {
    context: Context,
    bytes: u64,
}

impl Default for Hasher {
    fn default() -> Self {
        Self { context: Context::new(&SHA256), bytes: 0 }
    }
}

impl fmt::Debug for Hasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Hasher({} bytes)", self.bytes)
    }
}

impl Hasher {
    /// Hashes the rest of `source`.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn of(source: impl Read) -> io::Result<Self> {
        let mut hasher = Self::default();
        io::copy(&mut BufReader::with_capacity(READ_BYTES, source), &mut hasher)?;
        Ok(hasher)
    }

    /// Adds `part`.
    pub fn update(&mut self, part: &[u8]) {
        self.context.update(part);
        self.bytes += part.len() as u64;
    }

    /// Returns the number of bytes so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the digest of the bytes so far.
    pub fn digest(&self) -> Digest {
        let mut sha256 = [0; 32];
        sha256.copy_from_slice(self.context.clone().finish().as_ref());
        Digest::computed(sha256)
    }
}

impl Write for Hasher {
    fn write(&mut self, part: &[u8]) -> io::Result<usize> {
        self.update(part);
        Ok(part.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_has_the_digest_of_its_bytes_and_can_be_continued() {
        let bytes: Vec<u8> = (0..=250).cycle().take(READ_BYTES + 7).collect();
        let mut hasher = Hasher::of(&bytes[..READ_BYTES + 1]).unwrap();
        assert_eq!(hasher.digest(), Digest::of(&bytes[..READ_BYTES + 1]));
        hasher.update(&bytes[READ_BYTES + 1..]);
        assert_eq!((hasher.digest(), hasher.bytes()), (Digest::of(&bytes), bytes.len() as u64));
    }
}
