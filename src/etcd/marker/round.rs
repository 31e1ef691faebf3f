//! One attempt to form a cluster, and the nonce that makes it differ from every other.

use quorate_base::ident::{ClusterId, Digest, IdentError, NodeName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// The random number by which one genesis differs from every other: 128 random bits, in lower-case hexadecimal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Nonce([u8; 16]);

impl Nonce {
    /// Returns the nonce of these random bytes.
    pub fn of(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }
}

impl fmt::Display for Nonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl FromStr for Nonce {
    type Err = IdentError;

    fn from_str(text: &str) -> Result<Self, IdentError> {
        let error = || IdentError { kind: "nonce", text: text.to_owned(), rule: "32 lower-case hexadecimal digits" };
        if text.len() != 32 || !text.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b)) {
            return Err(error());
        }
        let mut bytes = [0; 16];
        for (at, byte) in bytes.iter_mut().enumerate() {
            *byte = u8::from_str_radix(&text[2 * at..2 * at + 2], 16).map_err(|_| error())?;
        }
        Ok(Self(bytes))
    }
}

impl TryFrom<String> for Nonce {
    type Error = IdentError;

    fn try_from(text: String) -> Result<Self, IdentError> {
        text.parse()
    }
}

impl From<Nonce> for String {
    fn from(nonce: Nonce) -> String {
        nonce.to_string()
    }
}

/// One attempt to form a cluster of exactly these masters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Round {
    /// The manifest's cluster id.
    pub cluster: ClusterId,
    /// Every master and its address.
    pub members: BTreeMap<NodeName, IpAddr>,
    /// Drawn by the master that leads the round.
    pub nonce: Nonce,
}

impl Round {
    /// Returns etcd's initial cluster token. It binds the cluster's etcd id to this round, so that a second genesis of
    /// the same masters has another id: a split is then loud (E10), not silent (E3).
    pub fn token(&self) -> String {
        Digest::of(format!("quorate genesis {} {}", self.cluster, self.nonce).as_bytes()).to_string()
    }

    /// Returns whether it is a round of this cluster with these masters.
    pub fn fits(&self, cluster: &ClusterId, members: &BTreeMap<NodeName, IpAddr>) -> bool {
        self.cluster == *cluster && self.members == *members
    }
}
