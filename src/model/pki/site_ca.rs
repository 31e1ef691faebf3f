//! A CA as openssl, cfssl or kubeadm wrote it: its key in any usual encoding, its certificate alone or in a chain.

use super::bundle::{parsed, signs_others};
use pem::Pem;
use pkcs8::der::asn1::{Any, BitString, OctetStringRef};
use pkcs8::der::{Decode as _, Encode as _};
use pkcs8::{PrivateKeyInfoRef, SubjectPublicKeyInfoRef};
use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use x509_parser::certificate::X509Certificate;
use zeroize::Zeroizing;

/// The position of the issuer in a TBSCertificate of version 3 (RFC 5280 §4.1).
pub(super) const ISSUER: usize = 3;
/// The position of the subject in a CertificationRequestInfo (RFC 2986 §4.1).
pub(super) const REQUEST_SUBJECT: usize = 1;

/// Returns the certificate (DER) that belongs to the key, and the key. The rest of a chain is left out: masters that
/// trusted the site's root would let every certificate of the site into etcd.
pub(super) fn pair(certificates: &str, key: &str) -> Result<(Vec<u8>, KeyPair), String> {
    let keys = blocks(key, "PRIVATE KEY")?;
    let [key] = keys.as_slice() else {
        return Err(format!("its key file holds {} private keys; leave only that of the CA", keys.len()));
    };
    if key.headers().get("Proc-Type").is_some() {
        return Err(
            "its key has OpenSSL's legacy encryption; convert it with 'openssl pkcs8 -topk8 -in KEY -out NEW'".into()
        );
    }
    for block in blocks(certificates, "CERTIFICATE")? {
        let certificate =
            parsed(block.contents()).map_err(|_| "a certificate in it is damaged; copy the file again")?;
        if let Some(key) = key_of(&certificate, key) {
            may_sign(&certificate)?;
            return Ok((block.into_contents(), key));
        }
    }
    Err("its key belongs to no certificate in that file, or is not RSA with 2048 to 4096 bits, ECDSA P-256 or P-384, \
         or Ed25519; compare 'openssl pkey -pubout -in KEY' with 'openssl x509 -noout -pubkey -in CERTIFICATE'"
        .into())
}

/// Returns the PEM blocks whose label ends in `label`, at least one.
fn blocks(text: &str, label: &str) -> Result<Vec<Pem>, String> {
    let mut blocks =
        pem::parse_many(text).map_err(|error| format!("its {label} is damaged ({error}); copy the file again"))?;
    blocks.retain(|block| block.tag().ends_with(label));
    if blocks.is_empty() {
        return Err(format!("it has no {label} in PEM; save the file as PEM text in UTF-8, not as DER or UTF-16"));
    }
    Ok(blocks)
}

fn key_of(certificate: &X509Certificate<'_>, key: &Pem) -> Option<KeyPair> {
    let public = SubjectPublicKeyInfoRef::from_der(certificate.public_key().raw).ok()?;
    let pkcs8 = Zeroizing::new(match key.tag() {
        // PKCS #8 is one of these with the algorithm before it.
        "RSA PRIVATE KEY" | "EC PRIVATE KEY" => {
            PrivateKeyInfoRef::new(public.algorithm, OctetStringRef::new(key.contents()).ok()?).to_der().ok()?
        }
        _ => key.contents().to_vec(),
    });
    KeyPair::try_from(pkcs8.as_slice()).ok().filter(|key| key.der_bytes() == public.subject_public_key.raw_bytes())
}

/// Checks what etcd demands of a CA and rustls does not.
fn may_sign(certificate: &X509Certificate<'_>) -> Result<(), String> {
    let usage = certificate.key_usage().ok().flatten();
    let is_version_1 = certificate.version().0 == 0;
    if !(is_version_1 || signs_others(certificate)) || usage.is_some_and(|usage| !usage.value.key_cert_sign()) {
        return Err("it may not sign certificates; use a certificate with 'CA:TRUE' and 'keyCertSign'".into());
    }
    Ok(())
}

/// Returns a certificate or request (DER) with `name` as field `at`, signed again. Verifiers compare the bytes, and
/// rcgen cannot write every name: it keeps one value per attribute, so `DC=net, DC=example` loses a part.
pub(super) fn with_name(signed: &[u8], at: usize, name: &[u8], key: &KeyPair) -> Option<Vec<u8>> {
    let [content, algorithm, _]: [Any; 3] = Vec::<Any>::from_der(signed).ok()?.try_into().ok()?;
    let mut fields = Vec::<Any>::from_der(&content.to_der().ok()?).ok()?;
    *fields.get_mut(at)? = Any::from_der(name).ok()?;
    let content = fields.to_der().ok()?;
    let signature = BitString::from_bytes(&key.sign(&content).ok()?).ok()?;
    vec![Any::from_der(&content).ok()?, algorithm, Any::encode_from(&signature).ok()?].to_der().ok()
}
