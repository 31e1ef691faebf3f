//! Reads the files of `quorate init --ssh-key`.

use anyhow::{Context, Result, anyhow};
use base64ct::{Base64, Encoding};
use quorate_base::exit::Exit;
use quorate_base::sanitize;
use quorate_model::manifest::host::ssh_key::SshKey;
use quorate_model::yaml::read::Scalar;
use quorate_workstation::files::input;
use std::path::Path;

/// Returns the keys in `file` as lines of an authorized_keys file.
pub(in crate::cli) fn read(file: &Path) -> Result<Vec<String>> {
    let (bytes, shown) = (input::read(file)?, sanitize::path(file));
    let text = &quorate_base::text::lossy(&bytes).replace("\r\n", "\n").replace('\r', "\n");
    if let Some(key) = rfc4716(text) {
        return Ok(vec![key]);
    }
    let mut keys = Vec::new();
    let lines = (1..).zip(text.lines().map(str::trim));
    for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
        // The line is not shown: it may be part of a private key.
        let wrong = |why| anyhow!("line {number} of '{shown}' is not a public key: {why}; give a .pub file");
        let usable = |key: SshKey| key.objection().map_or(Ok(()), |(why, _)| Err(why.into()));
        SshKey::from_text(line).and_then(usable).map_err(wrong).context(Exit::Usage)?;
        keys.push(line.replace('\t', " "));
    }
    if keys.is_empty() {
        return Err(anyhow!("'{shown}' holds no public key; give a .pub file")).context(Exit::Usage);
    }
    Ok(keys)
}

/// Converts one public key as PuTTY saves it (RFC 4716).
fn rfc4716(text: &str) -> Option<String> {
    let body =
        text.trim().strip_prefix("---- BEGIN SSH2 PUBLIC KEY ----")?.strip_suffix("---- END SSH2 PUBLIC KEY ----")?;
    let encoded: String = body.replace("\\\n", "").lines().filter(|line| !line.contains(':')).map(str::trim).collect();
    ssh_key::PublicKey::from_bytes(&Base64::decode_vec(&encoded).ok()?).ok()?.to_openssh().ok()
}
