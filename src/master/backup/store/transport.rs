//! Sends the requests of object_store through [`quorate_system::https`], and tells it which failures to retry.
//!
//! Requests are signed here, after `Content-MD5` is added. Object Lock needs a checksum, and several S3 servers refuse
//! the `x-amz-checksum` headers that object_store would send.

use super::answer::{self, Refusal};
use super::fault::Fault;
use base64ct::{Base64, Encoding as _};
use http_body_util::BodyExt as _;
use object_store::ClientOptions;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use quorate_system::https;
use quorate_system::https::{Client, FetchError};
use reqwest::header::{self, HeaderMap};
use reqwest::{Method, RequestBuilder};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// Held in memory at once. S3 takes 5 MiB and more, and 10,000 parts: many times the largest database.
pub const PART_BYTES: usize = 16 << 20;
/// For one part each way, at 60 KB/s.
pub(super) const ANSWERS_WITHIN: Duration = Duration::from_secs(300);

/// The only way from object_store to the network.
#[derive(Debug, Clone)]
pub(super) struct Transport {
    pub client: Client,
    pub key: Arc<AwsCredential>,
    pub region: String,
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let answer = timeout(ANSWERS_WITHIN, self.exchange(request)).await;
        answer.unwrap_or(Err(Fault::Slow(ANSWERS_WITHIN))).map_err(|fault| {
            // object_store retries the first kind, and never the second.
            HttpError::new(if fault.passes() { HttpErrorKind::Request } else { HttpErrorKind::Unknown }, fault)
        })
    }
}

impl Transport {
    async fn exchange(&self, mut request: HttpRequest) -> Result<HttpResponse, Fault> {
        let body = request.body_mut().collect().await.map_err(Fault::other)?.to_bytes();
        let method = request.method().clone();
        if method == Method::PUT {
            let md5 = Base64::encode_string(&<md5::Md5 as md5::Digest>::digest(&body));
            request.headers_mut().insert("content-md5", md5.parse().map_err(Fault::other)?);
        }
        let sha256 = ring::digest::digest(&ring::digest::SHA256, &body);
        let signer = AwsAuthorizer::new(&self.key, "s3", &self.region);
        signer.try_authorize(&mut request, Some(sha256.as_ref())).map_err(Fault::other)?;

        let within = if body.is_empty() { https::SILENCE } else { ANSWERS_WITHIN };
        let complete = |builder: RequestBuilder| builder.headers(request.headers().clone()).body(body);
        let answer = self.client.send(method.clone(), &request.uri().to_string(), within, complete).await?;
        let (status, mut headers) = (answer.status(), answer.headers().clone());
        let body = answer.whole(PART_BYTES).await?;
        if !status.is_success() || method == Method::POST && answer::is_late_refusal(&body) {
            return Err(self.fault(answer::refusal(status.as_u16(), &body), request.uri().path(), &headers));
        }
        let body = completed(&request, &mut headers, body);
        let mut response = HttpResponse::new(body.into());
        (*response.status_mut(), *response.headers_mut()) = (status, headers);
        Ok(response)
    }

    fn fault(&self, refusal: Refusal, path: &str, headers: &HeaderMap) -> Fault {
        let theirs = headers.get(header::DATE).and_then(|date| date.to_str().ok()).unwrap_or("unknown");
        match refusal {
            Refusal::Missing => Fault::Missing(path.to_owned()),
            Refusal::Clocks => Fault::Clocks { ours: quorate_base::clock::now(), theirs: theirs.to_owned() },
            Refusal::Full => Fault::Full,
            Refusal::Denied(said) => Fault::Denied { id: self.key.key_id.clone(), said },
            Refusal::Unable(said) => Fault::Unable(said),
            Refusal::Other(said) => Fault::Refused(said),
        }
    }
}

/// Supplies the fields that object_store demands and quorate does not use, if the server or a proxy left them out.
/// The digest of a backup is checked after each download.
fn completed(request: &HttpRequest, headers: &mut HeaderMap, mut body: Vec<u8>) -> Vec<u8> {
    if request.uri().query().is_some() {
        let mut xml = String::from_utf8_lossy(&body).into_owned();
        for (parent, field, value) in [
            ("Contents", "Size", "0"),
            ("Contents", "LastModified", "1970-01-01T00:00:00Z"),
            ("CompleteMultipartUploadResult", "ETag", "none"),
        ] {
            if !xml.contains(&format!("<{field}")) {
                let end = format!("</{parent}>");
                xml = xml.replace(&format!("<{parent}/>"), &format!("<{parent}>{end}"));
                xml = xml.replace(&end, &format!("<{field}>{value}</{field}>{end}"));
            }
        }
        body = xml.into();
    }
    let range = request.headers().get(header::RANGE).and_then(|range| range.to_str().ok()?.strip_prefix("bytes="));
    if let Some(range) = range.and_then(|range| format!("bytes {range}/{}", u64::MAX).parse().ok()) {
        headers.entry(header::CONTENT_RANGE).or_insert(range);
    }
    headers.entry(header::ETAG).or_insert(header::HeaderValue::from_static("none"));
    headers.insert(header::CONTENT_LENGTH, body.len().into());
    body
}

impl From<FetchError> for Fault {
    fn from(error: FetchError) -> Self {
        match error {
            FetchError::Unreachable { source, .. } => Fault::Unreachable(source.into()),
            FetchError::Identity { source, .. } => Fault::Identity(source.into()),
            FetchError::HungUp { source, .. } | FetchError::BrokeOff { source, .. } => Fault::BrokeOff(source.into()),
            FetchError::Slow(_, limit) => Fault::Slow(limit),
            FetchError::TooLarge { most, .. } => Fault::TooLarge(most),
            other => Fault::other(other),
        }
    }
}
