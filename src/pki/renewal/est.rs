//! Asking an EST service (RFC 7030) to renew this master's certificates.

use super::{Question, Renewal, Tried, answer};
use crate::durable::{self, DurableError};
use crate::foreign;
use crate::http::{self, HttpError};
use crate::journal::chain;
use crate::manifest::source::fetch::{self, FetchError};
use crate::paths::Paths;
use crate::pki::Desired;
use crate::pki::bundle::{Fault, der};
use base64ct::{Base64, Encoding as _};
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::{Request, Response, StatusCode, header};
use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use std::sync::Arc;
use tokio_rustls::TlsConnector;

/// No answer with a certificate is longer.
const MOST_BYTES: usize = 64 << 10;
/// The bytes that are logged of what a service says to a refusal.
const MOST_SAID: usize = 300;

/// The reason why a service did not renew.
#[derive(Debug, thiserror::Error)]
enum EstError {
    /// It cannot be spoken to.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The exchange broke off.
    #[error("the exchange with it broke off")]
    Http(#[from] HttpError),
    /// It wants to think about it.
    #[error("it has taken the request and not decided yet")]
    Undecided,
    /// It refuses.
    #[error("it answers '{status}'{said}")]
    Refused {
        /// The status.
        status: StatusCode,
        /// Its words, if it has any.
        said: String,
    },
    /// A certificate or key: of this master, or in the answer.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// Keys and CAs that the library does not take.
    #[error("this master's key and CAs cannot be used with it")]
    Unfit(#[from] rustls::Error),
}

/// Asks the service, and lays its answer where a dropped file is looked for. One that does not renew is noted for the
/// next runs; the certificates in force go on.
///
/// # Errors
/// The answer, or the note, cannot be kept.
pub async fn renew(paths: &Paths, renewal: &Renewal, desired: &Desired, now: Timestamp) -> Result<(), DurableError> {
    durable::directory(&paths.enrolment(), 0o755)?;
    match ask(renewal, desired, now).await {
        Ok(renewed) => durable::replace(&paths.renewed(), renewed.as_bytes(), 0o644, None),
        Err(error) => {
            let why = format!("'{}' did not renew it: {}", renewal.service.url, chain(&error));
            tracing::warn!("this master's certificate: {why}");
            let note = serde_json::to_vec(&Tried { at: now, why }).unwrap_or_default();
            durable::replace(&paths.not_renewed(), &note, 0o644, None)
        }
    }
}

async fn ask(renewal: &Renewal, desired: &Desired, now: Timestamp) -> Result<String, EstError> {
    let mut answers = Vec::new();
    for question in renewal.questions()? {
        let slow = |_| FetchError::Slow(question.url.clone(), fetch::DEADLINE);
        let asked = tokio::time::timeout(fetch::DEADLINE, post(renewal, &question)).await;
        answers.push(asked.map_err(slow)??);
    }
    Ok(renewal.renewed(&answers, desired, now)?)
}

/// Returns the certificate that the service makes of a request.
async fn post(renewal: &Renewal, question: &Question) -> Result<Vec<u8>, EstError> {
    let tls = TlsConnector::from(Arc::new(client(renewal, question)?));
    let (stream, uri) = fetch::reach(&question.url, &tls).await?;
    let request = Request::post(uri.path())
        .header(header::HOST, uri.authority().map_or("", |authority| authority.as_str()))
        .header(header::USER_AGENT, concat!("quorate/", env!("CARGO_PKG_VERSION")))
        .header(header::CONTENT_TYPE, "application/pkcs10")
        .header("Content-Transfer-Encoding", "base64")
        .header(header::CONNECTION, "close")
        .body(Full::new(Bytes::from(Base64::encode_string(&question.request))))
        .map_err(|_| FetchError::Url(question.url.clone()))?;
    let body = http::exchange(stream, request, read).await?;
    // The first is the one that was asked for (RFC 5272 §4.1 has them in any order; a CA is none for this key).
    let issued = answer::certificates(&body)?;
    let own = super::request::key_of(&question.request)?;
    let own = issued.into_iter().find(|certificate| super::request::has_key(certificate, &own));
    own.ok_or_else(|| Fault::Answer("it holds no certificate for the key that asked".into()).into())
}

/// Returns the body of an answer that holds certificates.
async fn read(answer: Response<Incoming>) -> Result<Bytes, EstError> {
    let status = answer.status();
    if status == StatusCode::ACCEPTED {
        return Err(EstError::Undecided);
    }
    let body = http::whole(answer.into_body(), MOST_BYTES).await?;
    if status == StatusCode::OK {
        return Ok(body);
    }
    let said = String::from_utf8_lossy(body.get(..MOST_SAID).unwrap_or(&body)).trim().to_owned();
    let said = if said.is_empty() { said } else { format!(": {}", foreign::sentence(&said)) };
    Err(EstError::Refused { status, said })
}

fn client(renewal: &Renewal, question: &Question) -> Result<ClientConfig, EstError> {
    let form = |error: rustls::pki_types::pem::Error| Fault::Form(error.to_string());
    let mut roots = RootCertStore::empty();
    match &renewal.service.ca {
        Some(bundle) => {
            for ca in CertificateDer::pem_slice_iter(bundle.as_bytes()) {
                roots.add(ca.map_err(form)?)?;
            }
        }
        None => renewal.bundle.authorities().try_for_each(|ca| Ok::<_, EstError>(roots.add(der(ca)?.into())?))?,
    }
    let [certificate, key] = &question.shown;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(form)?;
    let client = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![der(certificate)?.into()], key)?;
    Ok(client)
}
