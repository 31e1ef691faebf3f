//! Reads the line of a `.pub` file.

use base64ct::{Base64, Encoding as _};
use ssh_key::{Error, PublicKey};

/// The objection to a line that only [`lenient`] reads, and its remedy.
pub(crate) const MISTYPED: (&str, &str) =
    ("its base64 text has a wrong character, so OpenSSH and age refuse it", "copy the key again from its .pub file");

const ED25519_BYTES: u32 = 32;

/// Reads a key as OpenSSH does.
///
/// # Errors
/// It is no public key. ssh-key would take a certificate under the type of its key; sshd and age do not.
pub(crate) fn strict(line: &str) -> Result<PublicKey, Error> {
    let key = PublicKey::from_openssh(line)?;
    if key.key_data().certificate().is_some() { Err(Error::AlgorithmUnknown) } else { Ok(key) }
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
