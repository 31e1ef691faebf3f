//! Reads the line of a `.pub` file.

use base64ct::{Base64, Encoding as _};
use sha2::{Digest as _, Sha256};
use ssh_key::{Error, Fingerprint, HashAlg, PublicKey};

/// The objection to a line that [`strict`] does not read, and its remedy.
pub(crate) const MISTYPED: (&str, &str) =
    ("its base64 text is damaged", "copy the key again from its .pub file, or from 'ssh-keygen -y -f KEY'");

const ED25519_BYTES: u32 = 32;

/// Reads a key as OpenSSH writes it.
///
/// # Errors
/// It is no public key. ssh-key would take a certificate under the type of its key; sshd and age do not. It would also
/// take a number with a needless leading zero, which 0.6.0 cannot read after a rollback.
pub(crate) fn strict(line: &str) -> Result<PublicKey, Error> {
    let key = PublicKey::from_openssh(line)?;
    if key.key_data().certificate().is_some() {
        return Err(Error::AlgorithmUnknown);
    }
    match with_numbers(line) {
        Some(bytes) if bytes != key.to_bytes()? => Err(Error::FormatEncoding),
        _ => Ok(key),
    }
}

/// Returns the fingerprint of a key that a release may have stored. Up to 0.6.0, its numbers could be negative.
pub(crate) fn fingerprint(line: &str) -> Option<Fingerprint> {
    let of_bytes = || with_numbers(line).map(|bytes| Fingerprint::Sha256(Sha256::digest(bytes).into()));
    lenient(line).ok().map(|key| key.fingerprint(HashAlg::Sha256)).or_else(of_bytes)
}

/// Returns the bytes of an RSA or DSA key.
fn with_numbers(line: &str) -> Option<Vec<u8>> {
    let mut words = line.split_whitespace();
    let key_type = words.next().filter(|name| ["ssh-rsa", "ssh-dss"].contains(name))?;
    let bytes = Base64::decode_vec(words.next()?).ok()?;
    bytes.get(4..)?.starts_with(key_type.as_bytes()).then_some(bytes)
}

/// Also reads an Ed25519 key whose length field is too large, because releases up to 0.6.0 stored such keys.
///
/// # Errors
/// As [`strict`].
pub(crate) fn lenient(line: &str) -> Result<PublicKey, Error> {
    strict(line).or_else(|error| with_true_length(line).and_then(|line| strict(&line).ok()).ok_or(error))
}

fn with_true_length(line: &str) -> Option<String> {
    let mut words = line.split_whitespace();
    let key_type = words.next().filter(|name| name.contains("ssh-ed25519"))?;
    let mut bytes = Base64::decode_vec(words.next()?).ok()?;
    // The field follows the type, which has a length field too.
    let length = bytes.get_mut(4 + key_type.len()..)?.first_chunk_mut()?;
    *length = u32::from_be_bytes(*length).min(ED25519_BYTES).to_be_bytes();
    Some(format!("{key_type} {}", Base64::encode_string(&bytes)))
}
