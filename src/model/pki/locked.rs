//! The private key of a CA below a passphrase: PKCS #8 with PBES2 (RFC 8018), which `openssl pkey` opens as well.
//! Touches no file; the random bytes are an argument.

use pkcs8::der::pem::PemLabel;
use pkcs8::pkcs5::pbes2::Parameters;
use pkcs8::{EncryptedPrivateKeyInfoRef, LineEnding, PrivateKeyInfoRef, SecretDocument};
use zeroize::Zeroizing;

/// The number that OWASP asks of PBKDF2 with SHA-256: half a second for whoever types, per guess for whoever guesses.
/// Not scrypt: OpenSSL refuses the memory that a good setting of it takes.
const ITERATIONS: u32 = 600_000;

/// The reason why a key stays locked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    /// It is no private key in PKCS #8.
    #[error("it is not a PKCS #8 private key")]
    Form,
    /// The passphrase is another one, or the file is damaged: the two look the same.
    #[error("the passphrase does not open it")]
    Passphrase,
}

/// Returns whether a key in PEM is below a passphrase.
pub fn is_locked(key: &str) -> bool {
    pem::parse(key).is_ok_and(|block| block.tag() == EncryptedPrivateKeyInfoRef::PEM_LABEL)
}

/// Returns `key`, PEM, below `passphrase`.
///
/// # Errors
/// When it is no private key.
pub fn lock(key: &str, passphrase: &str, salt: [u8; 16], iv: [u8; 16]) -> Result<String, LockError> {
    let (_, document) = SecretDocument::from_pem(key).map_err(|_| LockError::Form)?;
    let key = PrivateKeyInfoRef::try_from(document.as_bytes()).map_err(|_| LockError::Form)?;
    let how = Parameters::generate_pbkdf2_sha256_aes256cbc(ITERATIONS, &salt, iv).map_err(|_| LockError::Form)?;
    let locked = key.encrypt_with_params(how, passphrase).map_err(|_| LockError::Form)?;
    let text = locked.to_pem(EncryptedPrivateKeyInfoRef::PEM_LABEL, LineEnding::LF).map_err(|_| LockError::Form)?;
    Ok(text.as_str().to_owned())
}

/// Returns the key below `passphrase`, PEM.
///
/// # Errors
/// When it is none, or the passphrase is not its own.
pub fn unlock(locked: &str, passphrase: &str) -> Result<Zeroizing<String>, LockError> {
    let block = pem::parse(locked).map_err(|_| LockError::Form)?;
    let locked = EncryptedPrivateKeyInfoRef::try_from(block.contents()).map_err(|_| LockError::Form)?;
    let key = locked.decrypt(passphrase).map_err(|_| LockError::Passphrase)?;
    key.to_pem(PrivateKeyInfoRef::PEM_LABEL, LineEnding::LF).map_err(|_| LockError::Form)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::keys::Keys;

    #[test]
    fn a_key_comes_back_by_its_own_passphrase_alone() {
        let key = Keys::default().completed(1).unwrap();
        let locked = lock(&key.to_pem(), "correct horse", [1; 16], [2; 16]).unwrap();
        assert!(is_locked(&locked) && !is_locked(&key.to_pem()));
        let open = unlock(&locked, "correct horse").unwrap();
        assert_eq!(Keys::read(open.as_bytes()).unwrap().public().unwrap(), key.public().unwrap());
        assert_eq!(unlock(&locked, "battery staple"), Err(LockError::Passphrase));
        assert_eq!(unlock(&key.to_pem(), ""), Err(LockError::Form));
        assert_eq!(lock(&locked, "", [1; 16], [2; 16]), Err(LockError::Form));
    }
}
