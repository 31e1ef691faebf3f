//! The properties that a host is known by.

use crate::manifest::document::Serial;
use crate::manifest::identity::is_placeholder;
use crate::yaml::read::Scalar;
use quorate_base::ident::{ClusterId, NodeName};
use serde_json::{Value as Json, json};

/// A host name as `hostname` prints it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostName(pub String);

impl Scalar for HostName {
    const WHAT: &'static str = "a host name";
    const EXAMPLE: &'static str = "m1";
    const NOTE: &'static str = " or m1.example.net";

    fn from_text(text: &str) -> Result<Self, String> {
        let text = text.strip_suffix('.').unwrap_or(text);
        if text == "localhost" || text.starts_with("localhost.") {
            return Err("that is the default name of an unnamed host".to_owned());
        }
        let label = |label: &str| label.to_ascii_lowercase().parse::<NodeName>().is_ok();
        if text.len() <= 253 && text.split('.').all(label) {
            Ok(HostName(text.to_owned()))
        } else {
            Err("it is made of letters, digits and '-', in parts with dots between".to_owned())
        }
    }

    fn schema() -> Json {
        const LABEL: &str = "[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?";
        json!({
            "type": "string",
            "pattern": format!("^(?!localhost(\\.|$)){LABEL}(\\.{LABEL})*[.]?$"),
            "maxLength": 253,
        })
    }
}

/// Name of a user of the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserName(pub String);

impl Scalar for UserName {
    const WHAT: &'static str = "a user name";
    const EXAMPLE: &'static str = "kube-apiserver";

    fn from_text(text: &str) -> Result<Self, String> {
        let first = |octet: u8| octet.is_ascii_lowercase() || octet == b'_';
        let other = |octet: u8| first(octet) || octet.is_ascii_digit() || octet == b'-';
        match text.as_bytes() {
            [head, tail @ ..] if first(*head) && tail.len() <= 30 && tail.iter().copied().all(other) => {
                Ok(UserName(text.to_owned()))
            }
            _ => Err("it has up to 31 of a-z, 0-9, '_' and '-', and begins with a letter or '_'".to_owned()),
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^[a-z_][a-z0-9_-]{0,30}$" })
    }
}

impl Scalar for Serial {
    const WHAT: &'static str = "a serial number";
    const EXAMPLE: &'static str = "CZ3021XYZ";
    const NOTE: &'static str = ", as /sys/class/dmi/id/product_serial has it";

    fn from_text(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if is_placeholder(text) {
            return Err("vendors ship many machines with this text instead of a number".to_owned());
        }
        Ok(Serial(text.to_owned()))
    }

    // Which texts vendors repeat is not for a schema to say.
    fn schema() -> Json {
        json!({ "type": "string", "pattern": "[A-Za-z0-9]" })
    }
}

/// An SMBIOS system UUID, in lower case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SystemUuid(pub String);

impl Scalar for SystemUuid {
    const WHAT: &'static str = "a system UUID";
    const EXAMPLE: &'static str = "4c4c4544-0051-3510-8057-b4c04f4d3232";
    const NOTE: &'static str = ", as /sys/class/dmi/id/product_uuid has it";

    fn from_text(text: &str) -> Result<Self, String> {
        let text = text.to_ascii_lowercase();
        if text.parse::<ClusterId>().is_err() {
            return Err("it has 32 hexadecimal digits in groups of 8, 4, 4, 4 and 12".to_owned());
        }
        if is_placeholder(&text) {
            return Err("vendors ship many machines with this UUID".to_owned());
        }
        Ok(SystemUuid(text))
    }

    fn schema() -> Json {
        const DIGIT: &str = "[0-9A-Fa-f]";
        json!({ "type": "string", "pattern": format!("^{DIGIT}{{8}}(-{DIGIT}{{4}}){{3}}-{DIGIT}{{12}}$") })
    }
}
