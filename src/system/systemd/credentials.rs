//! Has systemd seal secrets for this machine, and open them again: `io.systemd.Credentials`, systemd 256 and newer.
//!
//! It takes the TPM where there is one, and a secret of this installation. The protocol is Varlink: one JSON object
//! and a zero byte each way (spec/decisions/013).

use base64ct::{Base64, Encoding as _};
use nix::errno::Errno;
use serde::{Deserialize, Serialize};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;
use zeroize::Zeroizing;

/// A TPM takes a second for a key, and several when all units of a boot want one at once.
const PATIENCE: Duration = Duration::from_secs(30);
/// More than any answer about a key has.
const MOST_BYTES: u64 = 1 << 20;

/// The reason why a secret is not sealed or not opened.
#[derive(Debug, thiserror::Error)]
pub enum CredentialError {
    /// There is no such service, or it does not answer.
    #[error("systemd does not answer at '{place}'")]
    Silent {
        /// Its socket.
        place: String,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// It was sealed by another machine or another installation, or it is damaged.
    #[error("it was sealed on another machine or installation, or by a TPM that was replaced or cleared since ({0})")]
    Elsewhere(String),
    /// It is bound to PCR values that the machine no longer has.
    #[error("it was sealed to a Secure Boot state that a firmware or db/dbx update has changed since")]
    FirmwareChanged,
    /// The TPM is in a lockout that quorate could not end.
    #[error("the TPM is in dictionary attack lockout; leave the machine switched on until the lockout expires")]
    Locked,
    /// systemd could not do it now.
    #[error("systemd answers {0}")]
    Refused(String),
}

/// The things that a sealed secret needs in order to open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Binding {
    /// Only the installation's secret, which is on the same disk.
    Disk,
    /// The TPM, in any state.
    Tpm,
    /// The TPM with certain PCR values.
    Firmware,
}

/// Reads the binding from the header of a sealed secret (systemd's `creds-util.c`); none for an unknown format.
pub fn binding(blob: &[u8]) -> Option<Binding> {
    const HOST: u128 = 0x5a1c6a86_df9d_4096_b1d5_a65e0862f19a;
    /// With and without the installation's secret, and with and without a signed policy.
    const TPM: [u128; 4] = [
        0x93a89409_4874_4490_90ca_f2fc93cab553,
        0x0c7cc07b_1176_4591_9c4b_0bea08bc20fe,
        0xaf4950a8_4913_4eb1_a738_46304ff30c05,
        0xfaf7eb93_41e3_412c_a1a4_36f95a29362f,
    ];
    const PCR_MASK: std::ops::Range<usize> = 48..56;
    let bytes = Base64::decode_vec(&str::from_utf8(blob).ok()?.replace('\n', "")).ok()?;
    match u128::from_be_bytes(*bytes.first_chunk()?) {
        HOST => Some(Binding::Disk),
        kind if !TPM.contains(&kind) => None,
        _ if bytes.get(PCR_MASK)? == [0; 8] => Some(Binding::Tpm),
        _ => Some(Binding::Firmware),
    }
}

#[derive(Serialize)]
struct Call<'a> {
    method: &'static str,
    parameters: Question<'a>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Question<'a> {
    Encrypt { name: &'a str, text: &'a str },
    Decrypt { name: &'a str, blob: &'a str },
}

#[derive(Deserialize)]
struct VarlinkReply {
    error: Option<String>,
    #[serde(default)]
    parameters: Content,
}

#[derive(Deserialize, Default)]
struct Content {
    blob: Option<String>,
    data: Option<String>,
    /// The error of the system, with `io.systemd.System`.
    errno: Option<i32>,
}

/// Returns `text` sealed under `name`, as Base64. Only the same name opens it.
///
/// # Errors
/// systemd does not answer, or seals nothing here.
pub fn seal(socket: &Path, name: &str, text: &str) -> Result<String, CredentialError> {
    let call = Call { method: "io.systemd.Credentials.Encrypt", parameters: Question::Encrypt { name, text } };
    ask(socket, &call)?.blob.ok_or_else(|| CredentialError::Refused("without the sealed data".into()))
}

/// Returns what was sealed under `name`.
///
/// # Errors
/// systemd does not answer, or this is not where it was sealed.
pub fn open(socket: &Path, name: &str, blob: &str) -> Result<Zeroizing<Vec<u8>>, CredentialError> {
    let call = Call { method: "io.systemd.Credentials.Decrypt", parameters: Question::Decrypt { name, blob } };
    let data = ask(socket, &call)?.data.map(Zeroizing::new);
    let opened = data.and_then(|data| Base64::decode_vec(&data).ok());
    opened.map(Zeroizing::new).ok_or_else(|| CredentialError::Refused("without the unsealed data".into()))
}

fn ask(socket: &Path, call: &Call<'_>) -> Result<Content, CredentialError> {
    let silent = |source| CredentialError::Silent { place: socket.display().to_string(), source };
    let answer = exchange(socket, call).map_err(silent)?;
    let answer: VarlinkReply = serde_json::from_slice(&answer).map_err(|error| silent(error.into()))?;
    match answer.error {
        None => Ok(answer.parameters),
        Some(error) => Err(judge(&error, answer.parameters.errno.map(Errno::from_raw))),
    }
}

fn exchange(socket: &Path, call: &Call<'_>) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(PATIENCE))?;
    let mut question = Zeroizing::new(serde_json::to_vec(call)?);
    question.push(0);
    stream.write_all(&question)?;
    let mut answer = Zeroizing::new(Vec::new());
    BufReader::new(stream.take(MOST_BYTES)).read_until(0, &mut answer)?;
    if answer.pop() != Some(0) {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(answer)
}

/// Tells an answer that stays the same for ever from one that may be another one later: a TPM that is not there yet.
fn judge(error: &str, errno: Option<Errno>) -> CredentialError {
    let word = error.strip_prefix("io.systemd.Credentials.").unwrap_or(error);
    match (word, errno) {
        ("BadFormat" | "NameMismatch" | "KeyBelongsToOtherTPM", _) => CredentialError::Elsewhere(word.to_owned()),
        // systemd 257 has no name for a policy that does not match.
        ("UnexpectedPCRState", _) | (_, Some(Errno::EPERM | Errno::EREMCHG)) => CredentialError::FirmwareChanged,
        // The secret of an installation lies on the same disk as what it sealed.
        (_, Some(Errno::ENOENT)) => CredentialError::Elsewhere("this installation has no secret".into()),
        // The word of systemd 257 for a key of another TPM, and for one that fails. Who asks for another key because of
        // this goes back to its own once that can be opened.
        (_, Some(Errno::ENOTRECOVERABLE)) => CredentialError::Elsewhere("the TPM cannot unseal it".into()),
        ("TPMInDictionaryLockout", _) | (_, Some(Errno::ENOLCK)) => CredentialError::Locked,
        (_, Some(errno)) => CredentialError::Refused(format!("'{}'", errno.desc())),
        (_, None) => CredentialError::Refused(format!("'{word}'")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixListener;

    /// Answers one call with `answer`, and returns what was asked.
    fn served(answer: &'static [u8], ask: impl FnOnce(&Path)) -> serde_json::Value {
        let place = tempfile::tempdir().unwrap();
        let socket = place.path().join("socket");
        let listener = UnixListener::bind(&socket).unwrap();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut asked = Vec::new();
            BufReader::new(stream.try_clone().unwrap()).read_until(0, &mut asked).unwrap();
            stream.write_all(answer).unwrap();
            asked.pop();
            serde_json::from_slice(&asked).unwrap()
        });
        ask(&socket);
        server.join().unwrap()
    }

    #[test]
    fn a_question_is_one_object_and_so_is_its_answer() {
        let asked = served(b"{\"parameters\":{\"blob\":\"WHh4\"}}\0", |socket| {
            assert_eq!(seal(socket, "node.key", "secret").unwrap(), "WHh4");
        });
        let wanted = serde_json::json!({
            "method": "io.systemd.Credentials.Encrypt", "parameters": { "name": "node.key", "text": "secret" }
        });
        assert_eq!(asked, wanted);
        served(b"{\"parameters\":{\"data\":\"c2VjcmV0\"}}\0", |socket| {
            assert_eq!(open(socket, "node.key", "WHh4").unwrap().as_slice(), b"secret");
        });
    }

    #[test]
    fn what_cannot_be_opened_here_is_told_from_what_cannot_be_opened_now() {
        let table: [(&[u8], &str); 11] = [
            (b"{\"error\":\"io.systemd.System\",\"parameters\":{\"errno\":1}}\0", "Secure Boot"),
            (b"{\"error\":\"io.systemd.Credentials.UnexpectedPCRState\"}\0", "Secure Boot"),
            (b"{\"error\":\"io.systemd.Credentials.KeyBelongsToOtherTPM\",\"parameters\":{}}\0", "another machine"),
            (b"{\"error\":\"io.systemd.Credentials.BadFormat\"}\0", "another machine"),
            (b"{\"error\":\"io.systemd.Credentials.TPMInDictionaryLockout\"}\0", "dictionary attack lockout"),
            (b"{\"error\":\"io.systemd.System\",\"parameters\":{\"errno\":37}}\0", "dictionary attack lockout"),
            (b"{\"error\":\"io.systemd.Credentials.TimeMismatch\"}\0", "answers 'TimeMismatch'"),
            (b"{\"error\":\"io.systemd.System\",\"parameters\":{\"errno\":2}}\0", "another machine"),
            (b"{\"error\":\"io.systemd.System\",\"parameters\":{\"errno\":131}}\0", "the TPM cannot unseal it"),
            (b"{\"error\":\"io.systemd.System\",\"parameters\":{\"errno\":95}}\0", "not supported"),
            (b"{\"parameters\"", "does not answer"),
        ];
        for (answer, word) in table {
            served(answer, |socket| {
                let error = open(socket, "node.key", "WHh4").unwrap_err().to_string();
                assert!(error.contains(word), "{error}");
            });
        }
        let nowhere = open(Path::new("/nowhere"), "node.key", "WHh4");
        assert!(matches!(nowhere, Err(CredentialError::Silent { .. })));
    }
}
