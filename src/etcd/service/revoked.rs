//! The list of revoked certificates for `--client-crl-file`. Pure.
//!
//! etcd reads the file at each new connection, compares serial numbers, and looks neither at who issued the list nor at
//! its signature. What vouches for the numbers is the signed manifest, and the file never leaves this host; so it says
//! who made it, and its signature is empty.

use super::material::TlsCredentials;
use crate::Places;
use quorate_base::file::{Owner, RenderedFile};
use quorate_model::manifest::serial::CertificateSerial;

const INTEGER: u8 = 0x02;
const BITS: u8 = 0x03;
const OBJECT: u8 = 0x06;
const TEXT: u8 = 0x0c;
const TIME: u8 = 0x17;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;

/// The second version of the form (RFC 5280 §5.1.2.1).
const VERSION: [u8; 1] = [1];
/// ecdsa-with-SHA256, 1.2.840.10045.4.3.2.
const ALGORITHM: [u8; 8] = [0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x03, 0x02];
/// Common name, 2.5.4.3.
const COMMON_NAME: [u8; 3] = [0x55, 0x04, 0x03];
/// The same at all times, so that the same numbers are the same file.
const SINCE: &[u8] = b"000101000000Z";

/// The name of the file.
pub const FILE: &str = "revoked.crl";
/// The reason for it.
pub const WHY: &str = "etcd refuses the certificates of spec.pki.revoked";

/// Returns the file for the unit, even an empty one: etcd learns of it only when it starts.
/// This master's own one is not in it: quorate
/// itself asks its member with that, until it has another.
pub fn file(revoked: &[CertificateSerial], places: &Places, material: &TlsCredentials) -> RenderedFile {
    let own = material.serial();
    let others: Vec<CertificateSerial> =
        revoked.iter().filter(|serial| Some(*serial) != own.as_ref()).cloned().collect();
    RenderedFile { path: places.run.join(FILE), mode: 0o644, owner: Owner::Etcd, content: list(&others) }
}

/// Returns the list in DER.
fn list(revoked: &[CertificateSerial]) -> Vec<u8> {
    let algorithm = of(SEQUENCE, &[of(OBJECT, &[&ALGORITHM])]);
    let name = of(SEQUENCE, &[of(OBJECT, &[&COMMON_NAME]), of(TEXT, &[b"quorate"])]);
    let issuer = of(SEQUENCE, &[of(SET, &[name])]);
    let entries: Vec<Vec<u8>> =
        revoked.iter().map(|serial| of(SEQUENCE, &[number(serial.octets()), of(TIME, &[SINCE])])).collect();
    let mut parts = vec![number(&VERSION), algorithm.clone(), issuer, of(TIME, &[SINCE])];
    // An empty list of entries is left out (§5.1.2.6).
    parts.extend((!entries.is_empty()).then(|| of(SEQUENCE, &entries)));
    of(SEQUENCE, &[of(SEQUENCE, &parts), algorithm, of(BITS, &[[0_u8]])])
}

/// Returns a number that is not negative: its first bit is its sign.
fn number(octets: &[u8]) -> Vec<u8> {
    let sign: &[u8] = if octets.first().is_some_and(|first| *first >= 0x80) { &[0] } else { &[] };
    of(INTEGER, &[sign, octets])
}

/// Returns a value of DER with its tag and length.
fn of(tag: u8, parts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let content: Vec<u8> = parts.iter().flat_map(|part| part.as_ref()).copied().collect();
    let length = content.len().to_be_bytes();
    let digits = &length[length.iter().take_while(|octet| **octet == 0).count()..];
    let mut out = vec![tag];
    match digits {
        [] => out.push(0),
        [short @ ..=0x7f] => out.push(*short),
        long => {
            // Eight octets at most.
            out.push(0x80 | u8::try_from(long.len()).unwrap_or_default());
            out.extend_from_slice(long);
        }
    }
    out.extend(content);
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::yaml::read::Scalar;
    use x509_parser::prelude::FromDer;
    use x509_parser::revocation_list::CertificateRevocationList;

    #[test]
    fn a_list_has_each_number_whatever_its_first_bit_and_however_many() {
        let serial = |number: u32| CertificateSerial::from_text(&format!("{number:08X}")).unwrap();
        for count in [0, 1, 2, 5, 1000] {
            let revoked: Vec<CertificateSerial> = (0..count).map(|at| serial(0x7fff_fffe + at)).collect();
            let list = list(&revoked);
            let (rest, read) = CertificateRevocationList::from_der(&list).unwrap();
            assert!(rest.is_empty());
            let found: Vec<String> =
                read.iter_revoked_certificates().map(|one| format!("{:08X}", one.user_certificate)).collect();
            assert_eq!(found, revoked.iter().map(ToString::to_string).collect::<Vec<_>>());
        }
    }
}
