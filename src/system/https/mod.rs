//! The HTTPS client for servers outside the cluster: manifests, images, EST and S3.
//!
//! The caller names the CAs to [`trust`]. The manifest's proxy applies, or else `HTTPS_PROXY` and `NO_PROXY`.
//! Every wait has a limit.
//!
//! It may use no other folder.

mod fault;
pub mod trust;

pub use fault::FetchError;

use hyper::body::Bytes;
use jiff::fmt::rfc2822::DateTimeParser;
use quorate_base::paths::Paths;
use reqwest::header::{self, HeaderMap};
use reqwest::redirect::Policy;
use reqwest::{Method, NoProxy, Proxy, RequestBuilder, Response, StatusCode, Url};
use rustls::ClientConfig;
use std::time::Duration;
use tokio::time::timeout;

/// The limit for a whole exchange of small documents.
pub const DEADLINE: Duration = Duration::from_secs(20);
/// The limit for the response headers, and for each further piece of the body.
pub const SILENCE: Duration = Duration::from_secs(30);
/// The limit for name lookup, TCP and TLS together.
const CONNECT: Duration = Duration::from_secs(10);
const MOST_REDIRECTS: usize = 10;

/// The handling of redirects.
#[derive(Debug, Clone, Copy)]
pub enum Redirects {
    /// The caller gets the redirect as the answer.
    Refuse,
    /// The client follows them to HTTPS servers that the same CAs vouch for.
    Follow,
}

/// A client with its trusted CAs.
#[derive(Debug, Clone)]
pub struct Client(reqwest::Client);

impl Client {
    /// Builds a client, without a request.
    ///
    /// # Errors
    /// reqwest refuses the settings.
    pub fn new(tls: ClientConfig, redirects: Redirects) -> Result<Self, FetchError> {
        let builder = reqwest::Client::builder()
            .tls_backend_preconfigured(tls)
            .https_only(true)
            .user_agent(concat!("quorate/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT)
            // Callers block the runtime between requests, so it would not notice that an idle connection closed.
            .pool_max_idle_per_host(0)
            .referer(false)
            .redirect(match redirects {
                Redirects::Refuse => Policy::none(),
                Redirects::Follow => Policy::limited(MOST_REDIRECTS),
            });
        let builder = site_proxy(&Paths::default())?.into_iter().fold(builder, reqwest::ClientBuilder::proxy);
        builder.build().map(Self).map_err(FetchError::Client)
    }

    /// Sends the request that `complete` finishes, and waits up to `within` for the response headers.
    ///
    /// # Errors
    /// No response came. Its status is for the caller to judge.
    pub async fn send(
        &self,
        method: Method,
        url: &str,
        within: Duration,
        complete: impl FnOnce(RequestBuilder) -> RequestBuilder,
    ) -> Result<HttpResponse, FetchError> {
        let url = Url::parse(url).map_err(|_| FetchError::Url(url.to_owned()))?;
        let sent = timeout(within, complete(self.0.request(method, url.clone())).send()).await;
        let sent = sent.map_err(|_| FetchError::Slow(url.to_string(), within))?;
        Ok(HttpResponse { response: sent.map_err(|error| FetchError::of(&url, &error))?, url })
    }

    /// Requests a file from byte `from` on. A server without ranges answers 200 with the whole file.
    ///
    /// # Errors
    /// No response came, or it is not the file as it is.
    pub async fn get(&self, url: &str, from: u64) -> Result<HttpResponse, FetchError> {
        let complete = |request: RequestBuilder| {
            let request = request.header(header::ACCEPT_ENCODING, "identity");
            if from > 0 { request.header(header::RANGE, format!("bytes={from}-")) } else { request }
        };
        let answer = self.send(Method::GET, url, SILENCE, complete).await?;
        let (url, status, headers) = (url.to_owned(), answer.response.status(), answer.response.headers());
        let encoding = headers.get(header::CONTENT_ENCODING).filter(|value| *value != "identity");
        Err(match (status.as_u16(), encoding) {
            (200 | 206, None) => return Ok(answer),
            (200 | 206, Some(encoding)) => {
                FetchError::Encoded { url, encoding: encoding.to_str().unwrap_or("something unreadable").into() }
            }
            (300..400, _) => FetchError::Redirect { url, status },
            (408 | 429 | 500.., _) => FetchError::Failing { url, status, retry_after: retry_after(headers) },
            _ => FetchError::Status { url, status },
        })
    }

    /// Returns a file of at most `most` bytes, within [`DEADLINE`].
    ///
    /// # Errors
    /// As [`Client::get`]; or it is too large or too slow.
    pub async fn small(&self, url: &str, most: usize) -> Result<Vec<u8>, FetchError> {
        let fetched = timeout(DEADLINE, async { self.get(url, 0).await?.whole(most).await }).await;
        fetched.map_err(|_| FetchError::Slow(url.to_owned(), DEADLINE))?
    }
}

/// Returns the proxy of `spec.host.proxy`, on a master that has one.
fn site_proxy(paths: &Paths) -> Result<Option<Proxy>, FetchError> {
    let path = paths.site_environment();
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|source| FetchError::ProxySettings { path, source })?,
    };
    let value = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
    let proxy = value("HTTPS_PROXY=").map(Proxy::https).transpose().map_err(FetchError::Client)?;
    Ok(proxy.map(|proxy| proxy.no_proxy(value("NO_PROXY=").and_then(NoProxy::from_string))))
}

/// A response whose body is still to be read.
#[derive(Debug)]
pub struct HttpResponse {
    /// The URL before any redirect.
    url: Url,
    response: Response,
}

impl HttpResponse {
    /// Returns its status.
    pub fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// Returns its headers.
    pub fn headers(&self) -> &HeaderMap {
        self.response.headers()
    }

    /// Returns the size of its body, if the server announced it.
    pub fn bytes(&self) -> Option<u64> {
        self.response.content_length()
    }

    /// Returns the next piece of the body; none at its end.
    ///
    /// # Errors
    /// The server stalls or breaks off.
    pub async fn piece(&mut self) -> Result<Option<Bytes>, FetchError> {
        let piece = timeout(SILENCE, self.response.chunk()).await;
        let piece = piece.map_err(|_| FetchError::Slow(self.url.to_string(), SILENCE))?;
        piece.map_err(|error| FetchError::of(&self.url, &error))
    }

    /// Returns the whole body.
    ///
    /// # Errors
    /// It has more than `most` bytes, stalls or breaks off.
    pub async fn whole(mut self, most: usize) -> Result<Vec<u8>, FetchError> {
        let announced = usize::try_from(self.bytes().unwrap_or(0)).unwrap_or(usize::MAX);
        let mut body = Vec::with_capacity(announced.min(most));
        while announced.max(body.len()) <= most {
            let Some(piece) = self.piece().await? else { return Ok(body) };
            body.extend_from_slice(&piece);
        }
        Err(FetchError::TooLarge { url: self.url.to_string(), most })
    }
}

/// Returns the pause that `Retry-After` asks for, at most a day. A date counts from the server's own clock.
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get::<header::HeaderName>(name)?.to_str().ok();
    let date = |name| DateTimeParser::new().parse_timestamp(text(name)?).ok();
    let pause = match text(header::RETRY_AFTER)?.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => {
            let now = date(header::DATE).unwrap_or_else(quorate_base::clock::now);
            date(header::RETRY_AFTER)?.duration_since(now).try_into().unwrap_or_default()
        }
    };
    Some(pause.min(Duration::from_secs(24 * 3600)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date_and_at_most_a_day() {
        for (value, seconds) in [
            ("120", Some(120)),
            ("Sun, 22 Nov 2026 20:05:00 GMT", Some(300)),
            ("Sun, 22 Nov 2026 19:00:00 GMT", Some(0)),
            ("18446744073709551615", Some(86400)),
            ("-1", None),
        ] {
            let headers = [(header::DATE, "Sun, 22 Nov 2026 20:00:00 GMT"), (header::RETRY_AFTER, value)];
            let headers = headers.into_iter().map(|(name, value)| (name, value.parse().unwrap())).collect();
            assert_eq!(retry_after(&headers), seconds.map(Duration::from_secs), "{value}");
        }
    }
}
