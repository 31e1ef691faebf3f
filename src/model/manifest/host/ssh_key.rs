//! An entry of `spec.host.sshKeys`: one line of an authorized_keys file (sshd(8)).

use crate::trust::public_key;
use crate::yaml::read::Scalar;
use serde_json::{Value as Json, json};

/// sshd ignores a whole line with an option that it does not know, which would lock its owner out.
const FLAGS: [&str; 2] = ["cert-authority", "restrict"];
/// The options that may have `no-` before them.
const SWITCHES: [&str; 7] =
    ["agent-forwarding", "port-forwarding", "pty", "touch-required", "user-rc", "verify-required", "x11-forwarding"];
const WITH_VALUE: [&str; 8] =
    ["command", "environment", "expiry-time", "from", "permitlisten", "permitopen", "principals", "tunnel"];

/// An OpenSSH public key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SshKey {
    /// Its line in an authorized_keys file, without the comment.
    pub line: String,
    /// The options at the start of that line; empty if there are none.
    pub options: String,
    /// As `ssh-keygen -l` prints it.
    pub fingerprint: String,
}

impl Scalar for SshKey {
    const WHAT: &'static str = "an SSH public key";
    const EXAMPLE: &'static str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8g";
    const NOTE: &'static str = ", as ~/.ssh/id_ed25519.pub has it";

    fn from_text(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if text.starts_with("---- BEGIN SSH2") {
            return Err("it is in the format of RFC 4716; convert it with 'ssh-keygen -i -f FILE'".into());
        }
        if text.contains("-cert-v01@openssh.com ") {
            return Err("it is a certificate; write 'cert-authority' and the public key of its CA instead".into());
        }
        let after = |options: &str| {
            let key = text[options.len()..].split_whitespace().take(2).collect::<Vec<_>>().join(" ");
            let fingerprint = public_key::fingerprint(&key)?.to_string();
            Some(Self { line: format!("{options} {key}").trim().into(), options: options.into(), fingerprint })
        };
        let key = after("").or_else(|| after(split_unquoted(text, char::is_whitespace).next()?));
        let key = key.ok_or("it is the key's type and its base64 text, after any options of authorized_keys")?;
        if crate::trust::keyring::has_second_key(text) {
            return Err("it holds a second key, which needs an entry of its own".into());
        }
        if !key.options.is_empty() {
            split_unquoted(&key.options, |letter| letter == ',').try_for_each(check_option)?;
        }
        Ok(key)
    }

    fn objection(&self) -> Option<(&'static str, &'static str)> {
        public_key::strict(self.line[self.options.len()..].trim()).is_err().then_some(public_key::MISTYPED)
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": r"\S\s+AAAA" })
    }
}

/// Splits `text` at the separators outside double quotes.
fn split_unquoted(text: &str, is_separator: fn(char) -> bool) -> impl Iterator<Item = &str> {
    let (mut quoted, mut previous) = (false, ' ');
    text.split(move |letter: char| {
        quoted ^= letter == '"' && previous != '\\';
        previous = letter;
        !quoted && is_separator(letter)
    })
}

fn check_option(option: &str) -> Result<(), String> {
    let lower = option.to_ascii_lowercase();
    let is_valid = match lower.split_once('=') {
        None => FLAGS.contains(&lower.as_str()) || SWITCHES.contains(&lower.strip_prefix("no-").unwrap_or(&lower)),
        Some((name, value)) => {
            let value = value.replace("\\\"", "");
            let inner = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
            if name == "from" {
                inner.unwrap_or_default().split(',').try_for_each(check_source)?;
            }
            WITH_VALUE.contains(&name) && inner.is_some_and(|inner| !inner.contains('"'))
        }
    };
    if is_valid && !option.contains(char::is_control) {
        return Ok(());
    }
    let option = quorate_base::sanitize::line(option);
    Err(format!("sshd does not accept the option '{option}'; write options as in cert-authority,from=\"10.0.0.0/8\""))
}

/// sshd refuses every login with a key whose `from=` has a malformed range.
fn check_source(source: &str) -> Result<(), String> {
    let is_range = source.trim_start_matches('!').parse::<ipnet::IpNet>().is_ok_and(|net| net == net.trunc());
    if source.is_empty() || source.contains(' ') || (source.contains('/') && !is_range) {
        let source = quorate_base::sanitize::line(source);
        return Err(format!(
            "sshd does not accept '{source}' in 'from'; write networks as in from=\"10.1.0.0/16,10.2.3.0/24\""
        ));
    }
    Ok(())
}
