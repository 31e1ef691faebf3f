//! Making keys and certificates after a profile. Draws keys from the system's random source; touches no file.

use super::bundle::{self, Bundle, der, parsed};
use super::keys::PublicKey;
use super::profile::{Profile, Purpose};
use super::site_ca;
use quorate_base::ident::Digest;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SanType, SubjectPublicKeyInfo,
};
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;
use x509_parser::extensions::ParsedExtension;
use zeroize::Zeroizing;

/// The reason why a certificate could not be made.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The CA's own files.
    #[error("{0}")]
    Authority(String),
    /// A peer would refuse the certificate.
    #[error(
        "the certificate for '{0}' does not verify ({1}); use a CA whose name constraints and extended key usage allow it"
    )]
    Unverified(String, String),
    /// A name that cannot stand in a certificate.
    #[error("'{0}' is not allowed in a certificate")]
    Name(String, #[source] rcgen::Error),
    /// Key generation.
    #[error("cannot make a key")]
    Key(#[source] rcgen::Error),
    /// A key that is there.
    #[error("the key that is there cannot be used: {0}")]
    Unusable(String),
    /// Key generation or signing.
    #[error("cannot make a certificate for '{0}'")]
    Make(String, #[source] rcgen::Error),
}

/// A cluster CA with its private key.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: String,
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").finish_non_exhaustive()
    }
}

impl Authority {
    /// Returns a new CA. ECDSA P-256: Go's TLS, rustls and hardware tokens all have it.
    ///
    /// Its name ends with the beginning of its key's digest: of two CAs that count at the same time, each certificate
    /// says which issued it, to programs that go by names and to people.
    ///
    /// # Errors
    /// When the random source or the signature fails.
    pub fn create(profile: &Profile) -> Result<Self, IssueError> {
        let make = |error| IssueError::Make(profile.common_name.clone(), error);
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(make)?;
        let digest = Digest::of(&key.subject_public_key_info()).to_string();
        let name = format!("{} {}", profile.common_name, digest.get(..8).unwrap_or_default());
        let params = params(&Profile { common_name: name, ..profile.clone() })?;
        let certificate = params.self_signed(&key).map_err(make)?.pem();
        Ok(Self { issuer: Issuer::new(params, key), certificate })
    }

    /// Returns a CA that was made before, from its PEM files.
    ///
    /// # Errors
    /// When they are no certificate and key.
    pub fn load(certificate: &str, key: &str) -> Result<Self, IssueError> {
        let (der, key) = site_ca::pair(certificate, key).map_err(IssueError::Authority)?;
        let mut params = CertificateParams::default();
        for extension in parsed(&der).map_err(|fault| IssueError::Authority(fault.to_string()))?.extensions() {
            if let ParsedExtension::SubjectKeyIdentifier(id) = extension.parsed_extension() {
                params.key_identifier_method = KeyIdMethod::PreSpecified(id.0.to_vec());
            }
        }
        Ok(Self { issuer: Issuer::new(params, key), certificate: to_pem(der) })
    }

    /// Returns when its certificate is valid.
    ///
    /// # Errors
    /// When that cannot be read.
    pub fn validity(&self) -> Result<bundle::Validity, bundle::Fault> {
        bundle::validity(&self.certificate)
    }

    /// Returns its certificate, PEM.
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Returns its private key, PEM.
    pub fn key(&self) -> Zeroizing<String> {
        Zeroizing::new(self.issuer.key().serialize_pem())
    }

    /// Returns a new key and certificate after `profile`.
    ///
    /// # Errors
    /// When a name of the profile is not usable, or the random source or the signature fails.
    pub fn issue(&self, profile: &Profile) -> Result<Bundle, IssueError> {
        let make = |error| IssueError::Make(profile.common_name.clone(), error);
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(make)?;
        let certificate = self.sign(profile, &key)?;
        Ok(Bundle::new(key.serialize_pem(), certificate, self.certificate.clone()))
    }

    /// Does the same with the key of `before`, if given. The serial number follows from the key, and so stays.
    ///
    /// # Errors
    /// As [`Authority::issue`].
    pub fn reissue(&self, profile: &Profile, before: Option<&Bundle>) -> Result<Bundle, IssueError> {
        let Some(before) = before else { return self.issue(profile) };
        let key = KeyPair::from_pem(before.key()).map_err(|error| IssueError::Unusable(error.to_string()))?;
        Ok(Bundle::new(before.key().into(), self.sign(profile, &key)?, self.certificate.clone()))
    }

    /// Returns a certificate after `profile`, PEM, for a key that whoever asked for it keeps.
    ///
    /// # Errors
    /// As [`Authority::issue`], or when the key is of a kind that is not signed.
    pub fn certify(&self, profile: &Profile, key: &PublicKey) -> Result<String, IssueError> {
        let make = |error| IssueError::Make(profile.common_name.clone(), error);
        let key = SubjectPublicKeyInfo::from_der(key.der()).map_err(make)?;
        self.sign(profile, &key)
    }

    fn sign(&self, profile: &Profile, key: &impl PublicKeyData) -> Result<String, IssueError> {
        let name = || profile.common_name.clone();
        let draft = params(profile)?.signed_by(key, &self.issuer).map_err(|error| IssueError::Make(name(), error))?;
        let finish = || -> Result<String, Box<dyn Error>> {
            let ca = der(&self.certificate)?;
            let signed =
                site_ca::with_name(draft.der(), site_ca::ISSUER, parsed(&ca)?.subject().as_raw(), self.issuer.key());
            let certificate = to_pem(signed.ok_or("it cannot be encoded")?);
            self.verify(&certificate, profile.purpose)?;
            Ok(certificate)
        };
        finish().map_err(|why| IssueError::Unverified(name(), why.to_string()))
    }

    /// Verifies a certificate (PEM) as a TLS peer that trusts this CA does, at the start of its validity.
    ///
    /// # Errors
    /// The reason why the peer would refuse it.
    pub fn verify(&self, certificate: &str, purpose: Purpose) -> Result<(), Box<dyn Error>> {
        let serves = matches!(purpose, Purpose::Node | Purpose::Server);
        let connects = matches!(purpose, Purpose::Node | Purpose::Client);
        let ca = der(&self.certificate)?;
        // Go, and so etcd, applies the extended key usage of a CA to what it signs.
        if let Some(usage) = parsed(&ca)?.extended_key_usage()?.map(|found| found.value)
            && !usage.any
            && (serves && !usage.server_auth || connects && !usage.client_auth)
        {
            return Err("the CA lacks serverAuth or clientAuth".into());
        }
        let mut roots = RootCertStore::empty();
        roots.add(ca.into())?;
        let start = bundle::validity(certificate)?.not_before.as_second().try_into()?;
        let at = UnixTime::since_unix_epoch(Duration::from_secs(start));
        let certificate = CertificateDer::from(der(certificate)?);
        let provider = quorate_base::tls::provider();
        if serves {
            let (server, algorithms) =
                (ParsedCertificate::try_from(&certificate)?, provider.signature_verification_algorithms.all);
            verify_server_cert_signed_by_trust_anchor(&server, &roots, &[], at, algorithms)?;
        }
        if connects {
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build()?;
            verifier.verify_client_cert(&certificate, &[], at)?;
        }
        Ok(())
    }
}

fn to_pem(certificate: Vec<u8>) -> String {
    let unix = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new("CERTIFICATE", certificate), unix)
}

fn params(profile: &Profile) -> Result<CertificateParams, IssueError> {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, profile.common_name.clone());
    if let Some(organisation) = profile.organisation {
        params.distinguished_name.push(DnType::OrganizationName, organisation);
    }
    for name in &profile.names {
        let name = name.as_str().try_into().map_err(|error| IssueError::Name(name.clone(), error))?;
        params.subject_alt_names.push(SanType::DnsName(name));
    }
    params.subject_alt_names.extend(profile.addresses.iter().map(|address| SanType::IpAddress(*address)));
    params.not_before = date(profile.not_before);
    params.not_after = date(profile.not_after);
    match profile.purpose {
        Purpose::Authority => {
            // Zero: it signs node certificates and no further CA.
            params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
            params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        }
        Purpose::Node | Purpose::Client | Purpose::Server => {
            params.is_ca = IsCa::ExplicitNoCa;
            params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
            params.extended_key_usages = match profile.purpose {
                Purpose::Client => vec![ExtendedKeyUsagePurpose::ClientAuth],
                Purpose::Server => vec![ExtendedKeyUsagePurpose::ServerAuth],
                _ => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
            };
            params.use_authority_key_identifier_extension = true;
        }
    }
    Ok(params)
}

fn date(at: jiff::Timestamp) -> OffsetDateTime {
    OffsetDateTime::from_unix_timestamp(at.as_second()).unwrap_or(OffsetDateTime::UNIX_EPOCH)
}
