//! The serial number of a certificate, as `spec.pki.revoked` names it.

use crate::yaml::read::Scalar;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use std::fmt;
use x509_parser::certificate::X509Certificate;

/// A serial number has twenty octets at most (RFC 5280 §4.1.2.2).
const OCTETS: usize = 20;

/// The serial number of a certificate. Those that quorate makes have it of their key, so it is that of every
/// certificate of one key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CertificateSerial(Vec<u8>);

impl CertificateSerial {
    /// Returns that of a certificate.
    pub fn of(certificate: &X509Certificate<'_>) -> Self {
        Self::new(certificate.raw_serial())
    }

    fn new(octets: &[u8]) -> Self {
        let zeros = octets.iter().take_while(|octet| **octet == 0).count();
        Self(octets[zeros..].to_vec())
    }

    /// Returns it as a number, the highest octet first, without leading zeros.
    pub fn octets(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for CertificateSerial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|octet| write!(f, "{octet:02X}"))
    }
}

impl Scalar for CertificateSerial {
    const WHAT: &'static str = "the serial number of a certificate";
    const EXAMPLE: &'static str = "5F3A9C0411D2";
    const NOTE: &'static str = ", as 'openssl x509 -noout -serial' prints it";

    fn from_text(text: &str) -> Result<Self, String> {
        let digits: String = text.chars().filter(|digit| *digit != ':').collect();
        let octet = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
        let octets: Option<Vec<u8>> = digits.as_bytes().chunks(2).map(octet).collect();
        let serial =
            octets.filter(|_| digits.len().is_multiple_of(2) && !digits.contains('+')).map(|octets| Self::new(&octets));
        serial
            .filter(|serial| (1..=OCTETS).contains(&serial.0.len()))
            .ok_or_else(|| format!("it is not a number of 2 to {} hexadecimal digits", 2 * OCTETS))
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^([0-9A-Fa-f]{2}:?)+$" })
    }
}

/// Stores a serial number as `spec.pki.revoked` writes it.
pub(crate) mod hexadecimal {
    use super::{CertificateSerial, Scalar};
    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(serial: &CertificateSerial, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(serial)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<CertificateSerial, D::Error> {
        CertificateSerial::from_text(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_serial_number_is_read_as_openssl_prints_it() {
        let read = |text: &str| CertificateSerial::from_text(text).map(|serial| serial.to_string());
        for text in ["5F3A9C", "5f:3a:9c", "005F3A9C"] {
            assert_eq!(read(text).as_deref(), Ok("5F3A9C"), "{text}");
        }
        for text in ["", "0", "00", "5F3", "serial=5F", "+F", "é9", &"AB".repeat(21)] {
            assert!(read(text).is_err(), "{text}");
        }
    }
}
