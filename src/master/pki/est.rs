//! Asking an EST service (RFC 7030) to renew this master's certificates.

use base64ct::{Base64, Encoding as _};
use jiff::Timestamp;
use quorate_base::durable::DurableError;
use quorate_base::ident::Digest;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{durable, sanitize, warning};
use quorate_model::pki::Desired;
use quorate_model::pki::bundle::{Fault, der, parsed};
use quorate_model::pki::renewal::{Question, Renewal, Tried, answer};
use quorate_system::https;
use quorate_system::https::{Client, FetchError, Redirects, trust};
use reqwest::{Method, RequestBuilder, StatusCode, header};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use std::time::Duration;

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
    /// It wants to think about it.
    #[error("the request is still pending")]
    Undecided(Option<Duration>),
    /// It refuses.
    #[error("it answers '{status}'{said}")]
    Refused {
        /// The status.
        status: StatusCode,
        /// Its words, if it has any.
        said: String,
        /// The pause that it asks for.
        retry_after: Option<Duration>,
    },
    /// A certificate or key: of this master, or in the answer.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// Keys and CAs that the library does not take.
    #[error("this master's key and CAs cannot be used with it")]
    Unfit(#[from] rustls::Error),
}

/// The note that a failed attempt leaves.
#[derive(Serialize, Deserialize)]
struct Note {
    #[serde(flatten)]
    tried: Tried,
    #[serde(default)]
    requests: Vec<Asked>,
}

/// A request of an unfinished renewal. A deferred one is repeated unchanged (RFC 7030 §4.2.3). A granted one is not
/// repeated, since each could need a new approval.
#[derive(Serialize, Deserialize)]
struct Asked {
    /// The digest of its URL and of the certificate that it shows.
    question: Digest,
    request: Vec<u8>,
    certificate: Option<Vec<u8>>,
}

/// Asks the service, and lays its answer where a dropped file is looked for. One that does not renew is noted for the
/// next runs; the certificates in force go on.
///
/// # Errors
/// The answer, or the note, cannot be kept.
pub async fn renew(paths: &Paths, renewal: &Renewal, desired: &Desired, now: Timestamp) -> Result<(), DurableError> {
    durable::directory(&paths.enrolment(), 0o755)?;
    let note = std::fs::read(paths.not_renewed()).ok().and_then(|text| serde_json::from_slice::<Note>(&text).ok());
    let mut requests = note.map_or_else(Vec::new, |note| note.requests);
    match ask(renewal, &mut requests, desired, now).await {
        Ok(renewed) => durable::replace(&paths.renewed(), renewed.as_bytes(), 0o644, None),
        Err(error) => {
            let why = format!("'{}' did not renew it: {}", renewal.service.url, chain(&error));
            warning!(RenewalFailed, "this master's certificate: {why}");
            let pause = match error {
                EstError::Undecided(pause) | EstError::Refused { retry_after: pause, .. } => pause,
                _ => None,
            };
            let tried = Tried { at: now, why, retry_after_s: pause.and_then(|pause| pause.as_secs().try_into().ok()) };
            let note = serde_json::to_vec(&Note { tried, requests }).unwrap_or_default();
            durable::replace(&paths.not_renewed(), &note, 0o644, None)
        }
    }
}

async fn ask(
    renewal: &Renewal,
    requests: &mut Vec<Asked>,
    desired: &Desired,
    now: Timestamp,
) -> Result<String, EstError> {
    for (at, mut question) in renewal.questions()?.into_iter().enumerate() {
        let digest = Digest::of(format!("{} {}", question.url, question.shown[0]).as_bytes());
        if requests.get(at).is_none_or(|asked| asked.question != digest) {
            requests.truncate(at);
            requests.push(Asked { question: digest, request: question.request.clone(), certificate: None });
        }
        let Some(asked) = requests.get_mut(at).filter(|asked| asked.certificate.is_none()) else { continue };
        question.request.clone_from(&asked.request);
        let answer = tokio::time::timeout(https::DEADLINE, post(renewal, &question, now)).await;
        asked.certificate = Some(answer.map_err(|_| FetchError::Slow(question.url, https::DEADLINE))??);
    }
    let answers: Vec<_> = requests.drain(..).filter_map(|asked| asked.certificate).collect();
    Ok(renewal.renewed(&answers, desired, now)?)
}

/// Returns the certificate that the service makes of a request.
async fn post(renewal: &Renewal, question: &Question, now: Timestamp) -> Result<Vec<u8>, EstError> {
    // Lines of 64 characters: OpenSSL's decoder reads one long line as empty.
    let lines: String = question.request.chunks(48).map(|line| Base64::encode_string(line) + "\n").collect();
    let complete = |request: RequestBuilder| {
        request
            .header(header::CONTENT_TYPE, "application/pkcs10")
            .header("Content-Transfer-Encoding", "base64")
            .body(lines)
    };
    let client = client(renewal, question, now)?;
    let body = read(client.send(Method::POST, &question.url, https::DEADLINE, complete).await?).await?;
    // The first is the one that was asked for (RFC 5272 §4.1 has them in any order; a CA is none for this key).
    let issued = answer::certificates(&body)?;
    let own = quorate_model::pki::renewal::request::key_of(&question.request)?;
    let own = issued.into_iter().find(|certificate| quorate_model::pki::renewal::request::has_key(certificate, &own));
    own.ok_or_else(|| Fault::Answer("it holds no certificate for the requesting key".into()).into())
}

/// Returns the body of an answer that holds certificates.
async fn read(answer: https::HttpResponse) -> Result<Vec<u8>, EstError> {
    let (status, retry_after) = (answer.status(), https::retry_after(answer.headers()));
    if status == StatusCode::ACCEPTED {
        return Err(EstError::Undecided(retry_after));
    }
    let body = answer.whole(MOST_BYTES).await?;
    if status == StatusCode::OK {
        return Ok(body);
    }
    let said = String::from_utf8_lossy(body.get(..MOST_SAID).unwrap_or(&body)).trim().to_owned();
    let said = if said.is_empty() { said } else { format!(": {}", sanitize::sentence(&said)) };
    Err(EstError::Refused { status, said, retry_after })
}

fn client(renewal: &Renewal, question: &Question, now: Timestamp) -> Result<Client, EstError> {
    let cluster: String = renewal.bundle.authorities().collect();
    let service = renewal.service.ca.as_ref().unwrap_or(&cluster);
    let trust = trust::certificates(service.as_bytes(), now);
    let trust = trust.ok_or_else(|| rustls::Error::General("none of the CAs can be read".into()))?;
    let [certificate, key] = &question.shown;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|error| Fault::Form(error.to_string()))?;
    let tls = trust.with_client_auth_cert(with_issuers(certificate, &format!("{cluster}{service}"))?, key)?;
    Ok(Client::new(tls, Redirects::Refuse)?)
}

/// Returns a certificate with its chain, as far as the PEM text `known` has it. A service may trust only the root.
pub(super) fn with_issuers(certificate: &str, known: &str) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let signed = |ca: &[u8], certificate: &[u8]| match (parsed(ca), parsed(certificate)) {
        (Ok(ca), Ok(certificate)) => certificate.verify_signature(Some(ca.public_key())).is_ok(),
        _ => false,
    };
    let known: Vec<_> = CertificateDer::pem_slice_iter(known.as_bytes()).map_while(Result::ok).collect();
    let mut chain = vec![CertificateDer::from(der(certificate)?)];
    while let Some(issuer) =
        chain.last().and_then(|last| known.iter().find(|ca| !chain.contains(ca) && signed(ca, last)))
    {
        chain.push(issuer.clone());
    }
    Ok(chain)
}

#[cfg(test)]
mod tests;
