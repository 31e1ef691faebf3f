//! The CA directory's record of every certificate that opens etcd. Nothing is ever removed from it.

use super::bundle::{Validity, issuer_of, parsed, serves_both_ways, signs_others};
use super::history::Reason;
use crate::manifest::authority::CaCertificate;
use crate::manifest::serial::CertificateSerial;
use jiff::Timestamp;
use quorate_base::ident::{Digest, NodeName};
use serde::{Deserialize, Serialize};

/// A certificate that opens etcd.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Issued {
    /// The master that got it.
    pub master: NodeName,
    /// Its serial number.
    #[serde(with = "crate::manifest::serial::hexadecimal")]
    pub serial: CertificateSerial,
    /// The digest of its public key.
    pub key: Digest,
    /// Its CA, if that is known.
    pub ca: Option<Digest>,
    /// The start of its validity.
    pub not_before: Timestamp,
    /// The end of its validity.
    pub not_after: Timestamp,
    /// True for the master's own, false for its API server's.
    pub is_node: bool,
}

/// The operator's request to replace a master's keys. Without one, the master keeps good keys.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Order {
    /// The certificate of the new key.
    pub issued: Issued,
    /// The cause.
    pub reason: Reason,
}

impl Issued {
    /// Returns those among the PEM blocks of `text`, which may include their CAs.
    pub fn all_in(text: &str, master: &NodeName) -> Vec<Self> {
        let blocks = pem::parse_many(text).unwrap_or_default();
        let others = blocks.iter().filter(|block| Self::read(block.contents(), master, &[]).is_none());
        let authorities: Vec<_> = others.filter(|block| block.tag() == "CERTIFICATE").map(pem::encode).collect();
        blocks.iter().filter_map(|block| Self::read(block.contents(), master, &authorities)).collect()
    }

    pub fn read(der: &[u8], master: &NodeName, authorities: &[String]) -> Option<Self> {
        let certificate = parsed(der).ok().filter(|it| !signs_others(it))?;
        let usage = certificate.extended_key_usage().ok()??.value;
        let Validity { not_before, not_after } = Validity::of(&certificate);
        usage.client_auth.then(|| Self {
            master: master.clone(),
            serial: CertificateSerial::of(&certificate),
            key: Digest::of(certificate.public_key().raw),
            ca: issuer_of(der, authorities.iter().map(String::as_str)),
            not_before,
            not_after,
            is_node: usage.server_auth,
        })
    }

    /// Returns its validity.
    pub fn validity(&self) -> Validity {
        Validity { not_before: self.not_before, not_after: self.not_after }
    }
}

/// Returns the CA that signed the first master's certificate among the PEM blocks of `text`, which include that CA.
pub fn issuer(text: &str) -> Option<CaCertificate> {
    let blocks = pem::parse_many(text).ok()?;
    let is_node =
        |block: &&pem::Pem| parsed(block.contents()).is_ok_and(|it| !signs_others(&it) && serves_both_ways(&it));
    let node = blocks.iter().find(is_node)?;
    let mut authorities = blocks.iter().filter(|block| block.tag() == "CERTIFICATE").map(CaCertificate::of);
    authorities.find(|ca| issuer_of(node.contents(), std::iter::once(ca.pem())).is_some())
}
