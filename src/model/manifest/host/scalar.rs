//! The text values of `spec.host`. Each ends up in a configuration file, so none admits a line break or a pattern.

use super::{BondMode, Port};
use crate::manifest::scalar::HostName;
use crate::yaml::read::Scalar;
use quorate_base::ident::Mac;
use serde_json::{Value as Json, json};
use std::net::IpAddr;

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
        match text.to_ascii_lowercase().as_str() {
            "active-backup" => Ok(BondMode::ActiveBackup),
            "802.3ad" | "lacp" => Ok(BondMode::Lacp),
            _ => Err(String::new()),
        }
    }

    fn words() -> &'static [&'static str] {
        &["active-backup", "802.3ad", "lacp"]
    }
}
