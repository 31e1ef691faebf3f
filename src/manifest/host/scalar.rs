//! The text values of `spec.host`. Each ends up in a configuration file, so none admits a line break or a pattern.

use super::{BondMode, Port};
use crate::ident::Mac;
use crate::manifest::scalar::HostName;
use crate::yaml::read::Scalar;
use serde_json::{Value as Json, json};
use ssh_key::{HashAlg, PublicKey};
use std::net::IpAddr;

/// An OpenSSH public key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SshKey {
    /// Its line in an authorized_keys file, without options or comment.
    pub line: String,
    /// As `ssh-keygen -l` prints it.
    pub fingerprint: String,
}

impl Scalar for SshKey {
    const WHAT: &'static str = "an SSH public key";
    const EXAMPLE: &'static str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8g";
    const NOTE: &'static str = ", as ~/.ssh/id_ed25519.pub has it";

    fn from_text(text: &str) -> Result<Self, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let key = |pair: &[&str]| PublicKey::from_openssh(&pair.join(" ")).ok();
        let Some(first) = words.get(..2).and_then(key) else {
            return Err("it is the key's type and its base64 text, with no options before them".into());
        };
        if crate::trust::keyring::has_second_key(text) {
            return Err("it holds a second key, which needs an entry of its own".into());
        }
        Ok(Self { line: words[..2].join(" "), fingerprint: first.fingerprint(HashAlg::Sha256).to_string() })
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": r"^\s*\S+\s+AAAA" })
    }
}

/// The name or address of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server(pub String);

impl Scalar for Server {
    const WHAT: &'static str = "a server's name or address";
    const EXAMPLE: &'static str = "ntp.example.net";

    fn from_text(text: &str) -> Result<Self, String> {
        match text.parse::<IpAddr>() {
            Ok(address) => Ok(Self(address.to_string())),
            Err(_) => HostName::from_text(text).map(|name| Self(name.0)),
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "anyOf": [HostName::schema(), { "format": "ipv6" }] })
    }
}

impl Scalar for Port {
    const WHAT: &'static str = "a network port";
    const EXAMPLE: &'static str = "eno1";
    const NOTE: &'static str = ", or a MAC address in quotes";

    fn from_text(text: &str) -> Result<Self, String> {
        let plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        match Mac::from_text(text) {
            Ok(mac) => Ok(Port::Mac(mac)),
            Err(why) if text.contains(':') => Err(why),
            Err(_) if (1..128).contains(&text.len()) && text.chars().all(plain) => Ok(Port::Name(text.to_owned())),
            Err(_) => Err("a port's name has letters, digits, '.', '_' and '-'".into()),
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "anyOf": [Mac::schema(), { "pattern": "^[A-Za-z0-9._-]{1,127}$" }] })
    }
}

impl Scalar for BondMode {
    const WHAT: &'static str = "a bond mode";
    const EXAMPLE: &'static str = "active-backup";

    fn from_text(text: &str) -> Result<Self, String> {
        let modes = [BondMode::ActiveBackup, BondMode::Lacp];
        modes.into_iter().find(|mode| text.eq_ignore_ascii_case(&mode.to_string())).ok_or_else(String::new)
    }

    fn words() -> &'static [&'static str] {
        &["active-backup", "802.3ad"]
    }
}
