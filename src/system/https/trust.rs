//! The CAs that may vouch for an HTTPS server: those of a PEM file, or one known by the digest of its key.

use jiff::Timestamp;
use quorate_base::ident::Digest;
use quorate_base::paths::Paths;
use quorate_base::tls::{Presented, Rule};
use quorate_base::untrusted::ReadError;
use quorate_base::{tls, untrusted};
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{WantsClientCert, WebPkiServerVerifier};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use x509_parser::prelude::{FromDer, X509Certificate};

/// A list of certificates larger than this is a mistake.
const MOST_BYTES: u64 = 1 << 20;

/// The reason why no server can be trusted.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// No CA is named, and the image has none.
    #[error(
        "no CA is pinned for it: add 'quorate.ca=sha256:…' or 'quorate.ca=/path' to the kernel command line, or bake '{}'",
        .0.display()
    )]
    None(PathBuf),
    /// The file cannot be read.
    #[error("the CA '{}' cannot be read", path.display())]
    Unreadable {
        /// The one that is meant.
        path: PathBuf,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The file holds no certificate.
    #[error("'{}' holds no certificate; write the CA there, in PEM", .0.display())]
    Empty(PathBuf),
    /// The library refuses what it is given.
    #[error("the CA cannot be used")]
    Unusable(#[source] rustls::Error),
}

/// TLS settings that lack only the choice of a client certificate.
pub type Trust = ConfigBuilder<ClientConfig, WantsClientCert>;

/// Trusts the root whose key has this digest, as of `now`.
///
/// # Errors
/// rustls refuses the settings.
pub fn key(digest: Digest, now: Timestamp) -> Result<Trust, AuthorityError> {
    Ok(tls::judged_by(builder(now).map_err(AuthorityError::Unusable)?, PinnedKey(digest)))
}

/// Trusts the certificates in a file, as of `now`; none if there is no such file.
///
/// # Errors
/// It cannot be read, or holds no usable certificate.
pub fn file(path: &Path, now: Timestamp) -> Result<Option<Trust>, AuthorityError> {
    read(path)?.map(|text| certificates(&text, now).ok_or_else(|| AuthorityError::Empty(path.to_owned()))).transpose()
}

/// Trusts the CAs for manifests and images, as of `now`: the image's and those of `spec.host.ca`.
///
/// # Errors
/// As [`file()`].
pub fn downloads(paths: &Paths, now: Timestamp) -> Result<Option<Trust>, AuthorityError> {
    let Some(site) = read(&paths.site_ca())? else { return file(&paths.https_ca(), now) };
    let both = [site, read(&paths.https_ca())?.unwrap_or_default()].concat();
    certificates(&both, now).map(Some).ok_or_else(|| AuthorityError::Empty(paths.https_ca()))
}

/// Reads a file of certificates; none if there is no such file.
///
/// # Errors
/// It cannot be read.
pub fn read(path: &Path) -> Result<Option<Vec<u8>>, AuthorityError> {
    let unreadable = |source| AuthorityError::Unreadable { path: path.to_owned(), source };
    let file = match untrusted::open_file(path) {
        Err(ReadError::Absent(_)) => return Ok(None),
        opened => opened.map_err(|error| unreadable(io::Error::other(error)))?,
    };
    let mut text = Vec::new();
    if file.take(MOST_BYTES + 1).read_to_end(&mut text).map_err(unreadable)? as u64 > MOST_BYTES {
        return Err(unreadable(io::Error::other(format!("it has more than {MOST_BYTES} bytes"))));
    }
    Ok(Some(text))
}

/// Trusts the certificates in PEM `text`, as of `now`; none if it holds no usable one.
pub fn certificates(text: &[u8], now: Timestamp) -> Option<Trust> {
    let blocks = pem::parse_many(text).ok()?.into_iter().filter(|block| block.tag() == "CERTIFICATE");
    let mut roots = RootCertStore::empty();
    // Lists of public CAs hold a few that rustls cannot read.
    roots.add_parsable_certificates(blocks.map(|block| block.into_contents().into()));
    let builder = builder(now).ok()?;
    (!roots.is_empty()).then(|| builder.with_root_certificates(roots))
}

fn builder(now: Timestamp) -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, rustls::Error> {
    ClientConfig::builder_with_details(quorate_base::tls::provider(), Arc::new(At(now)))
        .with_safe_default_protocol_versions()
}

/// A clock that stands: a host whose own is at 1970 still knows that the image is younger.
#[derive(Debug)]
struct At(Timestamp);

impl TimeProvider for At {
    fn current_time(&self) -> Option<UnixTime> {
        u64::try_from(self.0.as_second()).ok().map(|second| UnixTime::since_unix_epoch(Duration::from_secs(second)))
    }
}

/// Takes the certificate with that key, out of those that the server sends, for the only root there is.
///
/// Any host can write a certificate around a public key and leave out the name constraints that its owner put into the
/// real one. So the certificate has to be signed by that very key: only its owner wrote it, with everything it forbids.
#[derive(Debug)]
struct PinnedKey(Digest);

/// Returns whether the certificate has the key of that digest and is signed by it.
fn is_own_root(certificate: &CertificateDer<'_>, pin: Digest) -> Option<bool> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let pinned = Digest::of(certificate.public_key().raw) == pin;
    pinned.then(|| certificate.verify_signature(None).is_ok())
}

impl Rule for PinnedKey {
    fn judge(&self, presented: &Presented<'_>) -> Result<(), rustls::Error> {
        let Presented { server, others, name, ocsp, now, provider } = *presented;
        let sent = others.iter().chain([server]);
        let Some(root) = sent.clone().find(|sent| is_own_root(sent, self.0) == Some(true)) else {
            let why = match sent.clone().any(|sent| is_own_root(sent, self.0).is_some()) {
                true => "the certificate with the pinned key is not signed by that key; pin the key of the root",
                false => "no certificate that it sends has the pinned key",
            };
            return Err(rustls::Error::General(format!("{why} (sha256:{})", self.0)));
        };
        let mut roots = RootCertStore::empty();
        roots.add(root.clone().into_owned())?;
        WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(provider))
            .build()
            .map_err(|error| rustls::Error::General(error.to_string()))?
            .verify_server_cert(server, others, name, ocsp, now)
            .map(drop)
    }
}

#[cfg(test)]
mod tests;
