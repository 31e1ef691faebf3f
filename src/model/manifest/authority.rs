//! A CA certificate as `spec.pki.trust` carries it: public, so it may stand in a manifest, and signed with it.

use crate::yaml::read::Scalar;
use quorate_base::ident::Digest;
use serde_json::{Value as Json, json};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer;

/// The certificate of a CA, PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaCertificate {
    pem: String,
    fingerprint: Digest,
}

impl CaCertificate {
    /// Returns `block` without checking that it may sign.
    pub(crate) fn of(block: &pem::Pem) -> Self {
        Self { pem: pem::encode(block), fingerprint: Digest::of(block.contents()) }
    }

    /// Returns it as it lies in a file: one block, written anew.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Returns the SHA-256 of its DER form, as `spec.pki.ca` pins it.
    pub fn fingerprint(&self) -> Digest {
        self.fingerprint
    }
}

impl Scalar for CaCertificate {
    const WHAT: &'static str = "the certificate of a CA";
    const EXAMPLE: &'static str = "-----BEGIN CERTIFICATE-----…";
    const NOTE: &'static str = ", the text of one 'ca.crt' below a '|'";

    fn from_text(text: &str) -> Result<Self, String> {
        let blocks = pem::parse_many(text).map_err(|error| error.to_string())?;
        let [block] = blocks.as_slice() else {
            return Err(format!("it holds {} PEM blocks; each certificate is an entry of its own", blocks.len()));
        };
        if block.tag() != "CERTIFICATE" {
            // A private key in a manifest would be known to whoever reads it.
            return Err(format!("it is a PEM block of '{}', not a CERTIFICATE", block.tag().escape_default()));
        }
        let (_, certificate) =
            X509Certificate::from_der(block.contents()).map_err(|error| format!("it cannot be read: {error}"))?;
        let signs = certificate.basic_constraints().ok().flatten().is_some_and(|found| found.value.ca);
        if !signs {
            return Err("it is not the certificate of a CA: it may sign no others".to_owned());
        }
        Ok(Self::of(block))
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^\\s*-----BEGIN CERTIFICATE-----" })
    }
}

/// The CAs that vouch for a server: one certificate, or a chain or bundle of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaBundle(String);

impl CaBundle {
    /// Returns all certificates, PEM.
    pub fn pem(&self) -> &str {
        &self.0
    }
}

impl Scalar for CaBundle {
    const WHAT: &'static str = CaCertificate::WHAT;
    const EXAMPLE: &'static str = CaCertificate::EXAMPLE;
    const NOTE: &'static str = CaCertificate::NOTE;

    fn from_text(text: &str) -> Result<Self, String> {
        let blocks = pem::parse_many(text).map_err(|error| error.to_string())?;
        if blocks.is_empty() {
            return Err("it holds no PEM block".to_owned());
        }
        let each = blocks.iter().map(|block| CaCertificate::from_text(&pem::encode(block)).map(|ca| ca.pem));
        each.collect::<Result<_, _>>().map(Self)
    }

    fn schema() -> Json {
        CaCertificate::schema()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::issue::Authority;
    use crate::pki::profile;

    #[test]
    fn one_certificate_of_a_ca_is_read_and_nothing_else() {
        let at = "2026-11-22T20:00:00Z".parse().unwrap();
        let authority = Authority::create(&profile::authority(at)).unwrap();
        let ca = authority.certificate();
        let read = CaCertificate::from_text(ca).unwrap();
        assert_eq!(read.fingerprint(), crate::pki::bundle::fingerprint(ca).unwrap());
        assert_eq!(CaCertificate::from_text(&format!("\n{}\n\n", ca.replace('\n', "\r\n"))), Ok(read));
        assert_eq!(CaBundle::from_text(&ca.repeat(2)).unwrap().pem().matches("BEGIN").count(), 2);
        let client = authority.issue(&profile::etcd_client(at)).unwrap();
        let table = [
            (String::new(), "it holds 0 PEM blocks"),
            (format!("{ca}{ca}"), "it holds 2 PEM blocks"),
            (authority.key().to_string(), "it is a PEM block of 'PRIVATE KEY'"),
            (client.certificate().to_owned(), "it is not the certificate of a CA"),
            (ca.replacen("MII", "AAA", 1), "it cannot be read"),
        ];
        for (text, why) in table {
            let said = CaCertificate::from_text(&text).unwrap_err();
            assert!(said.starts_with(why), "{why}: {said}");
        }
    }
}
