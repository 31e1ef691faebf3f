//! A request for a certificate like one that is there: the same key, and subject and names letter for letter, since a
//! service compares both (RFC 7030 §4.2.2). Pure.

use crate::pki::bundle::{Fault, der, parsed};
use crate::pki::keys::PublicKey;
use crate::pki::site_ca;
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::oid_registry::OID_X509_EXT_SUBJECT_ALT_NAME;
use x509_parser::prelude::FromDer;

/// `id-ce-subjectAltName` (RFC 5280 §4.2.1.6).
const SUBJECT_ALT_NAME: [u64; 4] = [2, 5, 29, 17];

/// Returns the request, PKCS #10 in DER form, for the certificate and its key, both PEM.
///
/// # Errors
/// One of them cannot be read, or its subject cannot be written again.
pub fn like(certificate: &str, key: &str) -> Result<Vec<u8>, Fault> {
    let unfit = |error: rcgen::Error| Fault::Form(error.to_string());
    let key = KeyPair::from_pem(key).map_err(unfit)?;
    let certificate = der(certificate)?;
    let certificate = parsed(&certificate)?;
    let mut params = CertificateParams::default();
    let names = certificate.extensions().iter().find(|extension| extension.oid == OID_X509_EXT_SUBJECT_ALT_NAME);
    let extension = |names: &[u8]| CustomExtension::from_oid_content(&SUBJECT_ALT_NAME, names.to_vec());
    params.custom_extensions = names.map(|names| extension(names.value)).into_iter().collect();
    let (draft, subject) = (params.serialize_request(&key).map_err(unfit)?, certificate.subject());
    site_ca::with_name(draft.der(), site_ca::REQUEST_SUBJECT, subject.as_raw(), &key)
        .ok_or_else(|| Fault::Form(format!("its subject '{subject}' cannot be written into a request")))
}

/// Returns the public key (SubjectPublicKeyInfo, DER) that a request is for.
///
/// # Errors
/// It cannot be read.
pub fn key_of(request: &[u8]) -> Result<PublicKey, Fault> {
    let (_, request) =
        X509CertificationRequest::from_der(request).map_err(|error| Fault::Request(error.to_string()))?;
    Ok(PublicKey::new(request.certification_request_info.subject_pki.raw))
}

/// Returns whether a certificate, DER, is for `key`.
pub fn has_key(certificate: &[u8], key: &PublicKey) -> bool {
    parsed(certificate).is_ok_and(|certificate| PublicKey::new(certificate.public_key().raw) == *key)
}
