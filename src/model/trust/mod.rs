//! Verifies signatures. Only [`verify`] makes a [`Verified`] value, from raw bytes that nothing has parsed yet.
//!
//! [`envelope`] reads signatures, [`keyring`] has the trusted keys and their threshold, and [`rotation`] changes them.
//! [`rollback`] decides which generation may follow which, and [`clock`] gives a lower bound of the time. The master's
//! `intake` stores all of these.
//!
//! It may use the folder `yaml`.

mod allowed_signers;
pub mod armour;
pub mod chain;
pub mod clock;
pub mod envelope;
pub mod keyring;
pub mod moment;
pub mod policy;
pub(crate) mod public_key;
pub mod rollback;
pub mod rotation;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

use crate::yaml::Rules;
use clock::Clock;
use envelope::{Envelope, EnvelopeError};
use keyring::{Keyring, Rejection};

/// The namespace of manifest signatures: a signature made for another purpose is worth nothing here.
pub const MANIFEST_NAMESPACE: &str = "quorate-manifest";

/// The namespace of trust file signatures.
pub const TRUST_NAMESPACE: &str = "quorate-trust";

/// A value whose bytes were signed by enough trusted keys, or that was computed from such a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verified<T>(T);

impl<T> Verified<T> {
    /// Returns the value.
    pub fn get(&self) -> &T {
        &self.0
    }

    /// Returns a seal without a signature, for tests of what comes after verification.
    #[cfg(any(test, feature = "testing"))]
    pub fn assumed(value: T) -> Self {
        Self(value)
    }

    /// Carries the seal over to what is computed from the value alone.
    ///
    /// # Errors
    /// Those of `compute`.
    pub fn try_map<U, E>(self, compute: impl FnOnce(T) -> Result<U, E>) -> Result<Verified<U>, E> {
        compute(self.0).map(Verified)
    }
}

/// Bytes under their seal, and whose signatures made it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signed {
    /// The bytes.
    pub bytes: Verified<Vec<u8>>,
    /// The signers, as the keyring names them, each key once.
    pub signers: Vec<String>,
}

/// The purpose that the signature is checked for: a date that has passed stops new input, never what is already in
/// force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose<'a> {
    /// Something new is to be accepted; keys have to be valid now.
    NewInput(&'a Clock),
    /// Something accepted earlier is read again; the dates of keys are not looked at.
    InForce,
}

impl Purpose<'_> {
    fn rules(self) -> Rules {
        match self {
            Purpose::NewInput(_) => Rules::New,
            Purpose::InForce => Rules::Stored,
        }
    }
}

/// The reason why bytes did not get their seal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    /// The signature file is not one.
    #[error("the signature cannot be read")]
    Envelope(#[source] EnvelopeError),
    /// The keyring accepts no key.
    #[error("no key is trusted: the list of allowed signers has no usable line{}", spoiled(.0))]
    NobodyTrusted(Vec<String>),
    /// The one signature there is, and the one that is needed, does not count.
    #[error("no trusted signature: {0}")]
    Rejected(Rejection),
    /// Fewer keys signed than the policy demands.
    #[error(
        "{needed} trusted keys have to sign, {} did{}{}; add a signature with 'quorate sign --append --key KEY'",
        .valid.len(), named(.valid), reasons(.rejected)
    )]
    BelowThreshold {
        /// The number of keys that have to sign.
        needed: usize,
        /// The signers whose signatures count.
        valid: Vec<String>,
        /// The reason why the others do not.
        rejected: Vec<Rejection>,
    },
}

/// Puts the seal on `bytes` if enough trusted keys signed exactly these bytes for [`MANIFEST_NAMESPACE`].
///
/// # Errors
/// Says which signature does not count and why.
pub fn verify(
    bytes: Vec<u8>,
    signature_text: &str,
    keyring: &Keyring,
    purpose: Purpose<'_>,
) -> Result<Signed, TrustError> {
    let envelopes = Envelope::read_by(purpose.rules(), signature_text).map_err(TrustError::Envelope)?;
    seal(bytes, &envelopes, keyring, MANIFEST_NAMESPACE, purpose)
}

/// Puts the seal on `bytes` if enough trusted keys signed exactly these bytes for `namespace`.
fn seal(
    bytes: Vec<u8>,
    envelopes: &[Envelope],
    keyring: &Keyring,
    namespace: &'static str,
    purpose: Purpose<'_>,
) -> Result<Signed, TrustError> {
    if keyring.counting(purpose).next().is_none() {
        return Err(TrustError::NobodyTrusted(keyring.spoiled().to_vec()));
    }
    let tally = keyring.tally(&bytes, envelopes, namespace, purpose);
    let needed = keyring.threshold();
    if tally.valid.len() >= needed {
        return Ok(Signed { bytes: Verified(bytes), signers: tally.valid });
    }
    match (needed, tally.rejected.as_slice()) {
        (1, [only]) => Err(TrustError::Rejected(only.clone())),
        _ => Err(TrustError::BelowThreshold { needed, valid: tally.valid, rejected: tally.rejected }),
    }
}

/// Returns the first faults of a list. A file that is no such list has one in every line.
fn spoiled(lines: &[String]) -> String {
    const MOST: usize = 3;
    let more = lines.len().saturating_sub(MOST);
    let first = lines.iter().take(MOST).cloned().collect::<Vec<_>>().join("; ");
    match (first.is_empty(), more) {
        (true, _) => "; write lines like 'ops@site ssh-ed25519 AAAA…', a name and a public key".into(),
        (false, 0) => format!(" ({first})"),
        (false, more) => format!(" ({first}; and {more} more: is this the right file?)"),
    }
}

fn named(signers: &[String]) -> String {
    if signers.is_empty() { String::new() } else { format!(" ({})", signers.join(", ")) }
}

fn reasons(rejected: &[Rejection]) -> String {
    rejected.iter().map(|rejection| format!("; {rejection}")).collect()
}

#[cfg(test)]
mod tests;
