//! The dictionary attack lockout that power cuts cause, on swtpm.

use crate::tpm::Tpm;
use quorate_base::paths::Paths;
use quorate_system::tpm::lockout;
use std::fs;
use std::io::{Read as _, Write as _};
use std::path::Path;

const OWNER: u32 = 0x4000_0001;
const LOCKOUT: u32 = 0x4000_000a;
/// An NV index that the lockout protects, as it does a sealed key.
const INDEX: u32 = 0x0180_0001;
const TPM_RC_LOCKOUT: u32 = 0x921;
const TPM_RC_RETRY: u32 = 0x922;

/// Sends a command with a password, and returns the response code.
fn send(paths: &Paths, code: u32, handles: &[u32], password: &[u8], parameters: &[u8]) -> u32 {
    let size = u8::try_from(password.len()).unwrap();
    let handles: Vec<u8> = handles.iter().flat_map(|handle| handle.to_be_bytes()).collect();
    let session = [0, 0, 0, 9 + size, 0x40, 0, 0, 9, 0, 0, 0, 0, size];
    let rest = [&code.to_be_bytes()[..], &handles, &session, password, parameters].concat();
    let mut device = fs::File::options().read(true).write(true).open(paths.tpm()).unwrap();
    device.write_all(&[&[0x80, 2, 0, 0, 0, u8::try_from(6 + rest.len()).unwrap()], &rest[..]].concat()).unwrap();
    let mut head = [0; 10];
    device.read_exact(&mut head).unwrap();
    device.read_exact(&mut vec![0; usize::from(head[5]) - head.len()]).unwrap();
    u32::from_be_bytes(*head.last_chunk().unwrap())
}

/// Writes to the index. A TPM asks for the first such command after power-on twice; the kernel repeats it likewise.
fn write(paths: &Paths) -> u32 {
    let once = || send(paths, 0x137, &[INDEX, INDEX], b"", &[0, 1, 7, 0, 0]);
    Some(once()).filter(|code| *code != TPM_RC_RETRY).unwrap_or_else(once)
}

/// Returns a TPM with this lockout password, which lost its power until it locked.
fn locked(root: &Path, password: &[u8]) -> (Tpm, Paths) {
    let paths = Paths::below(root);
    let start = || Tpm::start(&root.join("state"), &paths.tpm());
    let mut tpm = start();
    let definition = [&[0, 0, 0, 14], &INDEX.to_be_bytes()[..], &[0, 0x0b, 0, 4, 0, 4, 0, 0, 0, 1]].concat();
    assert_eq!(send(&paths, 0x12a, &[OWNER], b"", &definition), 0);
    let new = [&[0, u8::try_from(password.len()).unwrap()], password].concat();
    assert_eq!(send(&paths, 0x129, &[LOCKOUT], b"", &new), 0);
    // The limit of swtpm is three.
    for _ in 0..3 {
        assert_eq!(write(&paths), 0);
        assert!(!lockout::end(&paths).unwrap(), "it is not locked yet");
        drop(tpm);
        fs::remove_file(paths.tpm()).unwrap();
        tpm = start();
    }
    assert_eq!(write(&paths), TPM_RC_LOCKOUT);
    (tpm, paths)
}

#[test]
fn a_tpm_lockout_after_power_cuts_is_ended() {
    let root = tempfile::tempdir().unwrap();
    let (_tpm, paths) = locked(root.path(), b"");
    assert!(lockout::end(&paths).unwrap());
    assert_eq!(write(&paths), 0);
}

#[test]
fn a_tpm_lockout_with_a_password_is_left_to_the_owner() {
    let root = tempfile::tempdir().unwrap();
    let (_tpm, paths) = locked(root.path(), b"secret");
    assert!(!lockout::end(&paths).unwrap());
    assert_eq!(send(&paths, 0x139, &[LOCKOUT], b"secret", &[]), 0, "a wrong password was tried");
    assert_eq!(write(&paths), 0);
}
