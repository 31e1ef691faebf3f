//! The form in which private keys lie on this host's disk: sealed, where systemd can do that.

use quorate_base::durable::DurableError;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::untrusted::ReadError;
use quorate_base::{durable, untrusted};
use quorate_model::pki::bundle::{Fault, MOST_BYTES};
use quorate_model::pki::{CLIENT_KEY, KEY, SERVER_KEY};
use quorate_system::systemd::credentials::{Binding, CredentialError};
use quorate_system::systemd::{credentials, secrets};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Returns the content of `file`, a private key in PEM, as it may lie on the disk.
pub(super) fn form(paths: &Paths, file: &Path, key: &str) -> Zeroizing<Vec<u8>> {
    secrets::sealed(paths, &name(file), key)
}

/// Returns the files of private keys that lie in clear and should not, or are sealed with an unwanted binding.
pub(super) fn in_clear(paths: &Paths) -> Vec<PathBuf> {
    if !secrets::are_sealed_here(paths) {
        return Vec::new();
    }
    let installed = [KEY, CLIENT_KEY, SERVER_KEY].map(|name| paths.node_pki().join(name));
    let files = installed.into_iter().chain([paths.waiting_keys(), paths.backup_key()]);
    files.filter(|file| lies_in_clear(file) || needs_resealing(paths, file)).collect()
}

fn needs_resealing(paths: &Paths, file: &Path) -> bool {
    matches!(read(file), Some(Ok(content)) if secrets::unwanted_binding(paths, &content).is_some())
        && !paths.sealed_otherwise().exists()
        && matches!(read_key(paths, file), Some(Ok(_)))
}

/// Seals a key anew. Killed anywhere, the file holds the one form or the other.
pub(super) fn seal(paths: &Paths, file: &Path) -> Result<(), DurableError> {
    match read_key(paths, file) {
        Some(Ok(content)) => {
            let key = Zeroizing::new(String::from_utf8_lossy(&content).into_owned());
            let sealed = form(paths, file, &key);
            // If systemd fails, a sealed key must not be replaced by a clear one.
            if secrets::is_sealed(&sealed) { durable::replace(file, &sealed, 0o600, None) } else { Ok(()) }
        }
        // It went in between, or is none that was ever in use.
        Some(Err(_)) | None => Ok(()),
    }
}

/// Returns the name under which a key is sealed: that of its file, as `systemd-creds` has it.
pub(super) fn name(file: &Path) -> String {
    file.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Returns the content of a file that may be a sealed key, opened; nothing when there is none.
pub(super) fn read_key(paths: &Paths, path: &Path) -> Option<Result<Zeroizing<Vec<u8>>, Fault>> {
    let opened = |content: Zeroizing<Vec<u8>>| {
        let lacks_tpm =
            credentials::binding(&content).is_some_and(|binding| binding != Binding::Disk) && !paths.tpm().exists();
        secrets::opened(paths, &name(path), content).map_err(|error| match error {
            CredentialError::Elsewhere(_) | CredentialError::FirmwareChanged => Fault::Sealed(error.to_string()),
            CredentialError::Locked => Fault::Unreadable(error.to_string()),
            CredentialError::Refused(_) if lacks_tpm => {
                Fault::Sealed("it was sealed with a TPM, and this machine has none".into())
            }
            CredentialError::Silent { .. } | CredentialError::Refused(_) => Fault::Unreadable(format!(
                "{0}; if the TPM is gone for good, run 'mv {1} {1}.lost' and this master asks for a new certificate",
                chain(&error),
                path.display()
            )),
        })
    };
    Some(read(path)?.and_then(opened))
}

/// Returns the bytes of a regular file of sensible size; nothing when there is none.
pub(super) fn read(path: &Path) -> Option<Result<Zeroizing<Vec<u8>>, Fault>> {
    let unreadable = |error: std::io::Error| Fault::Unreadable(error.to_string());
    let file = match untrusted::open_file(path) {
        Ok(file) => file,
        Err(ReadError::Absent(_)) => return None,
        Err(ReadError::Io { source, .. }) => return Some(Err(unreadable(source))),
        Err(ReadError::Link(_) | ReadError::Odd { .. } | ReadError::TooLong { .. }) => {
            return Some(Err(Fault::Unreadable("it is not a regular file".into())));
        }
    };
    // Room for all of it at once: a growing buffer would leave parts of the key in memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(MOST_BYTES + 1));
    Some(match file.take(MOST_BYTES as u64 + 1).read_to_end(&mut bytes) {
        Ok(_) if bytes.len() > MOST_BYTES => Err(Fault::Form(format!("it is larger than {MOST_BYTES} bytes"))),
        Ok(_) => Ok(bytes),
        Err(error) => Err(unreadable(error)),
    })
}

/// Read as [`seal`] reads it: what that cannot seal is not asked of it.
fn lies_in_clear(file: &Path) -> bool {
    matches!(read(file), Some(Ok(content)) if !secrets::is_sealed(&content))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_key_in_clear_is_to_be_sealed_where_systemd_can() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        let lay = |file: &Path, text: &str| {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        };
        let key = paths.node_pki().join(KEY);
        lay(&key, "-----BEGIN PRIVATE KEY-----\n");
        assert_eq!(in_clear(&paths), [] as [&Path; 0], "this systemd seals nothing");
        lay(&paths.credentials(), "");
        assert_eq!(in_clear(&paths), [key.as_path()]);
        fs::remove_file(&key).unwrap();
        lay(&paths.waiting_keys(), "-----BEGIN PRIVATE KEY-----\n");
        assert_eq!(in_clear(&paths), [paths.waiting_keys()]);
    }

    /// Returns a sealed secret as far as its header goes, bound to the TPM and to these PCRs.
    fn blob(pcr_mask: u8) -> String {
        use base64ct::Encoding as _;
        let mut bytes = [0; 120];
        bytes[..16].copy_from_slice(&0x93a89409_4874_4490_90ca_f2fc93cab553_u128.to_be_bytes());
        bytes[48] = pcr_mask;
        base64ct::Base64::encode_string(&bytes)
    }

    /// Gives every caller at `socket` these parameters.
    fn serve(socket: &Path, parameters: &serde_json::Value) {
        reply(socket, &serde_json::json!({ "parameters": parameters }));
    }

    fn reply(socket: &Path, answer: &serde_json::Value) {
        use std::io::{BufRead as _, BufReader, Write as _};
        fs::create_dir_all(socket.parent().unwrap()).unwrap();
        let listener = std::os::unix::net::UnixListener::bind(socket).unwrap();
        let answer = format!("{answer}\0");
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                BufReader::new(&stream).skip_until(0).unwrap();
                stream.write_all(answer.as_bytes()).unwrap();
            }
        });
    }

    #[test]
    fn a_tpm_lockout_neither_replaces_the_key_nor_advises_moving_it() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        let key = root.path().join(KEY);
        fs::write(&key, blob(0)).unwrap();
        reply(&paths.credentials(), &serde_json::json!({ "error": "io.systemd.Credentials.TPMInDictionaryLockout" }));
        let Some(Err(Fault::Unreadable(why))) = read_key(&paths, &key) else { panic!("not a temporary fault") };
        assert!(why.contains("until the lockout expires") && !why.contains("mv "), "{why}");
    }

    #[test]
    fn keys_that_are_bound_to_pcr_7_are_resealed_once_and_never_left_in_clear() {
        let (bound, free) = (blob(1 << 7), blob(0));
        for (answer, expected) in [(Some(&free), &free), (Some(&bound), &bound), (None, &bound)] {
            let root = tempfile::tempdir().unwrap();
            let paths = Paths::below(root.path());
            fs::create_dir_all(paths.node_pki()).unwrap();
            fs::create_dir_all(paths.run()).unwrap();
            serve(&paths.credentials(), &serde_json::json!({ "data": "a2V5" }));
            serve(&paths.seal(), &serde_json::json!({ "blob": answer }));
            let files = [paths.node_pki().join(KEY), paths.waiting_keys(), paths.backup_key()];
            files.iter().for_each(|file| fs::write(file, &bound).unwrap());
            assert_eq!(in_clear(&paths), files);
            for file in &files {
                seal(&paths, file).unwrap();
                assert_eq!(fs::read_to_string(file).unwrap().trim(), expected);
            }
            assert!(in_clear(&paths).is_empty());
        }
    }
}
