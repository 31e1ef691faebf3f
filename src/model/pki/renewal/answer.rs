//! The answer of an EST service: a CMS message that holds certificates and nothing else (RFC 7030 §4.2.3, RFC 5272
//! §4.1). Pure.
//!
//! Some services write it in BER with lengths that are left open, so it is read as that.

use crate::pki::bundle::Fault;
use base64ct::{Base64, Encoding as _};
use x509_parser::asn1_rs::{Any, Class, FromBer, Tag};

/// Returns the certificates, DER, in a body that is Base64 with or without line breaks.
///
/// # Errors
/// It is no such message.
pub fn certificates(body: &[u8]) -> Result<Vec<Vec<u8>>, Fault> {
    let text: String = body.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).map(char::from).collect();
    let message = Base64::decode_vec(&text).map_err(|_| none("it is no Base64"))?;
    let found =
        signed_data(&message).and_then(certificates_of).ok_or_else(|| none("it is not a PKCS #7 certificate list"))?;
    if found.is_empty() { Err(none("it holds no certificate")) } else { Ok(found) }
}

fn none(why: &str) -> Fault {
    Fault::Answer(why.to_owned())
}

/// Returns the content of the `SignedData` in a `ContentInfo` (RFC 5652 §3).
fn signed_data(message: &[u8]) -> Option<&[u8]> {
    let info = object(message)?.1;
    let wrapped = elements(info.data)?.into_iter().map(|(_, element)| element).find(is_first_tagged)?;
    object(wrapped.data).map(|(_, signed)| signed.data)
}

/// Returns the certificates of a `SignedData` (RFC 5652 §5.1): its first tagged element.
fn certificates_of(signed: &[u8]) -> Option<Vec<Vec<u8>>> {
    let set = elements(signed)?.into_iter().map(|(_, element)| element).find(is_first_tagged)?;
    let certificates = elements(set.data)?.into_iter().filter(|(_, element)| element.tag() == Tag::Sequence);
    Some(certificates.map(|(bytes, _)| bytes.to_vec()).collect())
}

fn is_first_tagged(element: &Any<'_>) -> bool {
    element.class() == Class::ContextSpecific && element.tag() == Tag(0)
}

/// Returns the first object with its bytes.
fn object(bytes: &[u8]) -> Option<(&[u8], Any<'_>)> {
    let (rest, object) = Any::from_ber(bytes).ok()?;
    Some((bytes.get(..bytes.len() - rest.len())?, object))
}

fn elements(mut bytes: &[u8]) -> Option<Vec<(&[u8], Any<'_>)>> {
    let mut found = Vec::new();
    while !bytes.is_empty() {
        let (own, element) = object(bytes)?;
        bytes = bytes.get(own.len()..)?;
        found.push((own, element));
    }
    Some(found)
}
