//! Making signatures, on the administrator's workstation: with a key file, or through ssh-keygen.
//!
//! What is signed is what `ssh-keygen -Y sign -n quorate-manifest` signs, so that either program can verify the other.
//! No private key is ever written, shown or kept.

use quorate_base::sanitize;
use quorate_model::trust::armour;
use quorate_model::trust::envelope::Envelope;
use ssh_key::{Algorithm, EcdsaCurve, HashAlg, PrivateKey, PublicKey, SshSig};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use zeroize::Zeroizing;

/// Of OpenSSH's own format of private keys.
const LABEL: &str = "OPENSSH PRIVATE KEY";

/// A key that can sign.
#[derive(Debug)]
pub enum Key {
    /// From a file, not encrypted.
    File(Box<PrivateKey>),
    /// Only in ssh-agent, where ssh-keygen finds it by this copy of the public key.
    Agent(tempfile::NamedTempFile),
    /// In a file that ssh-keygen signs with: it uses ssh-agent or asks for a passphrase, talks to tokens, and reads RSA and PEM keys.
    Keygen(PathBuf),
}

/// The reason why no signature was made.
#[derive(Debug, thiserror::Error)]
pub enum SigningError {
    /// The text is no key.
    #[error("it is not an OpenSSH key; give the private key, or its '.pub' if ssh-agent holds the private one")]
    NotAKey,
    /// The file holds several keys.
    #[error("it holds several keys; give a file with only the key that shall sign")]
    Several,
    /// ssh-keygen cannot be run.
    #[error("this key needs ssh-keygen; install the OpenSSH client")]
    NoKeygen(#[source] io::Error),
    /// ssh-keygen would have to read a pipe a second time.
    #[error("this key cannot come from a pipe; load it with 'ssh-add -' and give its public key")]
    Piped,
    /// ssh-keygen made no signature.
    #[error("ssh-keygen did not sign ({0}); without a terminal for a passphrase, load the key with 'ssh-add' first")]
    Keygen(String),
    /// ssh-agent does not hold the private key, or has refused.
    #[error("ssh-agent has to sign with it; load it with 'ssh-add', then sign again")]
    Agent(#[source] Box<SigningError>),
    /// The public key cannot be given to ssh-keygen.
    #[error("cannot write a temporary file")]
    Temporary(#[source] io::Error),
    /// The key is of a kind that no host accepts.
    #[error(
        "keys of type {0} are not supported; use Ed25519, ECDSA P-256, or RSA with 2048 to 8192 bits: 'ssh-keygen -t ed25519'"
    )]
    Algorithm(String),
    /// The signature could not be computed.
    #[error("the signature could not be made")]
    Sign(#[source] ssh_key::Error),
    /// The signature that came back does not verify.
    #[error("the signature that was made does not verify; the key or the agent is faulty")]
    Faulty,
}

impl Key {
    /// Chooses how to sign with the key in the file `path`, whose content is `text`.
    ///
    /// # Errors
    /// When the text is not one key.
    pub fn open(path: &Path, text: &str) -> Result<Self, SigningError> {
        let text = text.trim();
        if let Ok(public) = PublicKey::from_openssh(text) {
            if quorate_model::trust::keyring::has_second_key(text) {
                return Err(SigningError::Several);
            }
            return in_agent(&public);
        }
        match text.matches("PRIVATE KEY-----").count() {
            0 | 1 => return Err(SigningError::NotAKey),
            2 => {}
            _ => return Err(SigningError::Several),
        }
        let is_piped = path == Path::new("-") || path.metadata().is_ok_and(|found| !found.is_file());
        let keygen = if is_piped { Err(SigningError::Piped) } else { Ok(Key::Keygen(path.to_owned())) };
        let Some(private) = private_key(text) else { return keygen };
        let built_in =
            matches!(private.algorithm(), Algorithm::Ed25519 | Algorithm::Ecdsa { curve: EcdsaCurve::NistP256 });
        if built_in && !private.is_encrypted() {
            return Ok(Key::File(Box::new(private)));
        }
        keygen.or_else(|_| in_agent(private.public_key()))
    }

    /// Signs `bytes` for `namespace`.
    ///
    /// # Errors
    /// When the key is of a kind that does not count, or the signature cannot be made.
    pub fn sign(&self, namespace: &str, bytes: &[u8]) -> Result<Envelope, SigningError> {
        let envelope = match self {
            Key::File(private) => Envelope::new(
                SshSig::sign(private.as_ref(), namespace, HashAlg::Sha512, bytes).map_err(SigningError::Sign)?,
            ),
            Key::Agent(file) => {
                by_keygen(file.path(), namespace, bytes).map_err(|it| SigningError::Agent(it.into()))?
            }
            Key::Keygen(path) => by_keygen(path, namespace, bytes)?,
        };
        envelope.algorithm().map_err(SigningError::Algorithm)?;
        if envelope.covers(bytes) { Ok(envelope) } else { Err(SigningError::Faulty) }
    }
}

/// Returns the fingerprint of the public or private key in `text`, without asking for a passphrase.
pub fn fingerprint(text: &str) -> Option<String> {
    let text = text.trim();
    let public = PublicKey::from_openssh(text).ok().or_else(|| Some(private_key(text)?.public_key().clone()))?;
    Some(public.fingerprint(HashAlg::Sha256).to_string())
}

fn private_key(text: &str) -> Option<PrivateKey> {
    PrivateKey::from_openssh(Zeroizing::new(armour::rewrapped(LABEL, armour::body(LABEL, text)?)).as_str()).ok()
}

fn by_keygen(key: &Path, namespace: &str, bytes: &[u8]) -> Result<Envelope, SigningError> {
    #[expect(clippy::disallowed_methods, reason = "ssh-keygen signs with RSA keys and asks for passphrases")]
    let mut command = Command::new("ssh-keygen");
    command.args(["-q", "-Y", "sign", "-n", namespace, "-f"]).arg(key);
    // With a pipe as input and DISPLAY set, it would start a graphical prompt that may not be installed.
    if std::env::var_os("SSH_ASKPASS").is_none() {
        command.env("SSH_ASKPASS_REQUIRE", "never");
    }
    #[cfg(unix)]
    crate::remote::ssh::questions::route_questions(&mut command);
    // Its standard error is ours: it asks there for a touch of the token, and names the cause of a failure.
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(SigningError::NoKeygen)?;
    let written = child.stdin.take().map(|mut input| input.write_all(bytes));
    let output = child.wait_with_output().map_err(SigningError::NoKeygen)?;
    if !output.status.success() {
        return Err(SigningError::Keygen(output.status.to_string()));
    }
    written.transpose().map_err(|error| SigningError::Keygen(sanitize::line(&error.to_string())))?;
    let envelopes = Envelope::read_all(&String::from_utf8_lossy(&output.stdout));
    envelopes.ok().and_then(|mut envelopes| envelopes.pop()).ok_or(SigningError::Faulty)
}

fn in_agent(key: &PublicKey) -> Result<Key, SigningError> {
    let text = key.to_openssh().map_err(SigningError::Sign)?;
    let mut file = tempfile::NamedTempFile::with_suffix(".pub").map_err(SigningError::Temporary)?;
    file.write_all(text.as_bytes()).map(|()| Key::Agent(file)).map_err(SigningError::Temporary)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::trust::testing::key;
    use ssh_key::LineEnding;

    #[test]
    fn a_private_key_is_read_at_any_line_width() {
        let private = key(1).to_openssh(LineEnding::LF).unwrap();
        let base64: String = private.lines().filter(|line| !line.starts_with('-')).collect();
        for (width, end) in [(64, "\n"), (76, "\r\n"), (100_000, "\n")] {
            let lines: Vec<&str> =
                base64.as_bytes().chunks(width).map(|line| std::str::from_utf8(line).unwrap()).collect();
            let label = "OPENSSH PRIVATE KEY";
            let text = format!("-----BEGIN {label}-----{end}{}{end}-----END {label}-----{end}", lines.join(end));
            assert!(matches!(Key::open("key".as_ref(), &text), Ok(Key::File(_))), "{width}");
        }
    }
}
