//! Signature files: one or more SSHSIG blocks (OpenSSH `PROTOCOL.sshsig`), armoured, one after the other.
//!
//! `ssh-keygen -Y sign` writes one block; several signers append theirs. Between blocks there is white space and
//! nothing else. A file that is damaged anywhere is refused as a whole: it is not the file that was signed.
//! The lines inside a block may have any width, as for ssh-keygen. Line endings, indentation and a byte order mark
//! do not matter either: mail, git and editors change them, and the signature does not cover them.
//! For FIDO2 keys the flags and counter at the end of the signature are read here, because the signature also
//! verifies when the key was not touched.

use super::armour;
use crate::yaml::Rules;
use quorate_base::sanitize;
use ring::signature::{RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA512, RsaPublicKeyComponents};
use ssh_key::public::RsaPublicKey;
use ssh_key::{Algorithm, EcdsaCurve, HashAlg, LineEnding, SshSig};

/// A block has some 400 bytes; sixteen signers is more than any policy asks for.
pub const MOST_BYTES: usize = 64 * 1024;
const MOST_BLOCKS: usize = 16;

/// The one version there is (PROTOCOL.sshsig).
const VERSION: u32 = 1;

const LABEL: &str = "SSH SIGNATURE";
const BEGIN: &str = "-----BEGIN SSH SIGNATURE-----";
const END: &str = "-----END SSH SIGNATURE-----";

/// FIDO2 flags: the key was touched (CTAP2 §6.1).
const USER_PRESENT: u8 = 0x01;
/// FIDO2 flags: the key knew who, by PIN or finger.
const USER_VERIFIED: u8 = 0x04;
/// One byte of flags and four of counter follow the signature proper.
const FIDO_TRAILER_BYTES: usize = 5;

/// One signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Envelope {
    signature: SshSig,
}

/// The statement of a FIDO2 key about the person in front of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// An ordinary key: it does not say.
    NotAsked,
    /// It was not touched.
    Absent,
    /// It was touched.
    Touched,
    /// It was touched, and a PIN or finger was checked.
    UserVerified,
}

/// The reason why a signature file cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EnvelopeError {
    /// It has no block.
    #[error("it is empty; sign with 'quorate sign' or 'ssh-keygen -Y sign -n quorate-manifest'")]
    Empty,
    /// It is too large.
    #[error("it has {0} bytes, signature files have at most {MOST_BYTES}; deliver only the signatures")]
    TooLarge(usize),
    /// It has too many blocks.
    #[error("it has more than {MOST_BLOCKS} signatures; deliver only those that are needed")]
    TooMany,
    /// Something stands between or around the blocks.
    #[error("line {line} is not part of a signature; a signature file has only blocks from '{BEGIN}' to '{END}'")]
    Stray {
        /// Counted from 1.
        line: usize,
    },
    /// A block has no end.
    #[error("signature {block} has no end: the file was cut off; deliver it again, or sign again")]
    Truncated {
        /// Counted from 1.
        block: usize,
    },
    /// A block does not hold a signature.
    #[error("signature {block} is damaged ({why}); deliver it again, or sign again")]
    Damaged {
        /// Counted from 1.
        block: usize,
        /// The complaint of the decoder, without characters that steer a terminal: it repeats text of the unsigned
        /// file.
        why: String,
    },
}

impl Envelope {
    /// Returns all signatures of a file.
    ///
    /// # Errors
    /// The first thing that makes the file unfit.
    pub fn read_all(text: &str) -> Result<Vec<Envelope>, EnvelopeError> {
        Self::read_by(Rules::New, text)
    }

    pub(super) fn read_by(rules: Rules, text: &str) -> Result<Vec<Envelope>, EnvelopeError> {
        if text.len() > MOST_BYTES {
            return Err(EnvelopeError::TooLarge(text.len()));
        }
        let text = text.replace('\u{feff}', "").replace("\r\n", "\n");
        if text.trim().is_empty() {
            return Err(EnvelopeError::Empty);
        }
        let mut envelopes = Vec::new();
        let mut open: Option<String> = None;
        for (at, line) in text.split(['\n', '\r']).map(str::trim).enumerate() {
            let block = envelopes.len() + 1;
            open = match open {
                None if line.is_empty() => None,
                None if line == BEGIN => Some(String::new()),
                None => return Err(EnvelopeError::Stray { line: at + 1 }),
                Some(body) if line == END => {
                    envelopes.push(Envelope::decoded(&body, block, rules)?);
                    if envelopes.len() > MOST_BLOCKS {
                        return Err(EnvelopeError::TooMany);
                    }
                    None
                }
                Some(_) if line == BEGIN => return Err(EnvelopeError::Truncated { block }),
                Some(body) => Some(body + line + "\n"),
            };
        }
        match open {
            Some(_) => Err(EnvelopeError::Truncated { block: envelopes.len() + 1 }),
            None => Ok(envelopes),
        }
    }

    fn decoded(body: &str, block: usize, rules: Rules) -> Result<Envelope, EnvelopeError> {
        let armoured = armour::rewrapped(LABEL, body);
        let damaged = |why| EnvelopeError::Damaged { block, why };
        let signature = SshSig::from_pem(&armoured).map_err(|error| damaged(sanitize::line(&error.to_string())))?;
        let envelope = Envelope { signature };
        if rules == Rules::Stored {
            return Ok(envelope);
        }
        // The decoder takes zeros for what is missing at the end and does not look at every inner length; ssh-keygen
        // does. There is one way to write a signature, and what is written in another is not taken for it.
        let again = envelope.to_text().map_err(|error| damaged(sanitize::line(&error.to_string())))?;
        let bytes = |text: &str| pem::parse(text).ok().map(pem::Pem::into_contents);
        match (bytes(&armoured), bytes(&again)) {
            (Some(read), Some(written)) if read == written && envelope.signature.version() == VERSION => Ok(envelope),
            _ => Err(damaged("its version or the lengths of its parts are wrong".to_owned())),
        }
    }

    /// Wraps a signature, for writing.
    pub fn new(signature: SshSig) -> Self {
        Self { signature }
    }

    /// Returns the armoured block, as `ssh-keygen` writes it.
    ///
    /// # Errors
    /// When the signature cannot be encoded.
    pub fn to_text(&self) -> Result<String, ssh_key::Error> {
        let mut text = self.signature.to_pem(LineEnding::LF)?;
        if !text.ends_with('\n') {
            text.push('\n');
        }
        Ok(text)
    }

    /// Returns the key that claims to have made it.
    pub fn key(&self) -> &ssh_key::public::KeyData {
        self.signature.public_key()
    }

    /// Returns its fingerprint, as `ssh-keygen -l` prints it.
    pub fn fingerprint(&self) -> String {
        self.key().fingerprint(HashAlg::Sha256).to_string()
    }

    /// Returns what it was made for.
    pub fn namespace(&self) -> &str {
        self.signature.namespace()
    }

    /// Returns the algorithm if it is supported, or else its name.
    pub fn algorithm(&self) -> Result<Algorithm, String> {
        match self.key().algorithm() {
            certified if self.key().certificate().is_some() => Err(certified.to_certificate_type()),
            good @ (Algorithm::Ed25519
            | Algorithm::Ecdsa { curve: EcdsaCurve::NistP256 }
            | Algorithm::SkEd25519
            | Algorithm::SkEcdsaSha2NistP256) => Ok(good),
            other => match self.key().rsa().map(bits) {
                Some(2048..=8192) => Ok(other),
                Some(bits) => Err(format!("{other} with {bits} bits")),
                None => Err(other.to_string()),
            },
        }
    }

    /// Returns whether it is a signature of exactly these bytes.
    pub fn covers(&self, bytes: &[u8]) -> bool {
        if let Some(key) = self.key().rsa() {
            return self.verify_rsa(key, bytes).is_some();
        }
        let key = ssh_key::PublicKey::from(self.key().clone());
        key.verify(self.namespace(), bytes, &self.signature).is_ok()
    }

    /// Verifies with ring: ssh-key's own RSA would be a second implementation to trust.
    fn verify_rsa(&self, key: &RsaPublicKey, bytes: &[u8]) -> Option<()> {
        let scheme = match self.signature.algorithm() {
            Algorithm::Rsa { hash: Some(HashAlg::Sha256) } => &RSA_PKCS1_2048_8192_SHA256,
            Algorithm::Rsa { hash: Some(HashAlg::Sha512) } => &RSA_PKCS1_2048_8192_SHA512,
            _ => return None,
        };
        let data = SshSig::signed_data(self.namespace(), self.signature.hash_alg(), bytes).ok()?;
        let key = RsaPublicKeyComponents { n: key.n().as_bytes(), e: key.e().as_bytes() };
        // Some agents leave out leading zeros (RFC 8332 §3).
        let mut signature = vec![0; key.n.len().checked_sub(self.signature.signature_bytes().len())?];
        signature.extend(self.signature.signature_bytes());
        key.verify(scheme, &data, &signature).ok()
    }

    /// Returns what the key says of the person in front of it; meaningful once [`Self::covers`] holds.
    pub fn presence(&self) -> Presence {
        if !matches!(self.key().algorithm(), Algorithm::SkEd25519 | Algorithm::SkEcdsaSha2NistP256) {
            return Presence::NotAsked;
        }
        let bytes = self.signature.signature_bytes();
        let flags = bytes.len().checked_sub(FIDO_TRAILER_BYTES).and_then(|at| bytes.get(at)).copied().unwrap_or(0);
        match (flags & USER_PRESENT != 0, flags & USER_VERIFIED != 0) {
            (false, _) => Presence::Absent,
            (true, false) => Presence::Touched,
            (true, true) => Presence::UserVerified,
        }
    }
}

/// Returns the length of the modulus. ssh-key's `key_size` rounds it up to whole bytes.
fn bits(key: &RsaPublicKey) -> usize {
    let modulus = key.n().as_bytes();
    modulus.first().map_or(0, |first| modulus.len() * 8 - first.leading_zeros() as usize)
}
