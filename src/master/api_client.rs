//! The client of the Kubernetes API, with the credentials of kubeadm's admin.conf. It uses no proxy.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{handshake, sanitize};
use quorate_model::kubernetes::{Error, Result, kubeconfig};
use quorate_system::https::trust;
use reqwest::{Method, StatusCode, header};
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use serde_json::Value;
use std::fmt::Display;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use zeroize::Zeroizing;

const LIMIT: Duration = Duration::from_secs(15);
/// The pause before a request is repeated that a starting or busy server has put off.
const PUT_OFF_FOR: Duration = Duration::from_secs(1);
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.');

const JSON: &str = "application/json";
pub(crate) const MERGE: &str = "application/merge-patch+json";
pub(crate) const STRATEGIC: &str = "application/strategic-merge-patch+json";
pub(crate) const JSON_PATCH: &str = "application/json-patch+json";

/// Returns `text` as one segment of a path, or as one value of a query.
pub(crate) fn escaped(text: &str) -> impl Display {
    utf8_percent_encode(text, ESCAPED)
}

/// Returns the path of a Node.
pub(crate) fn node(name: &str) -> String {
    format!("/api/v1/nodes/{}", escaped(name))
}

/// Returns whether a write has failed because another one came first.
pub(crate) fn is_conflict(error: &Error) -> bool {
    error.to_string().contains(&StatusCode::CONFLICT.to_string())
}

/// The client of one server. Its asynchronous requests share a connection.
pub(crate) struct Api {
    client: reqwest::Client,
    url: String,
    token: Option<Zeroizing<String>>,
}

/// One request.
pub(crate) struct Request<'a> {
    pub(crate) method: Method,
    pub(crate) path: &'a str,
    /// The media type of the body, or without one, that of the answer.
    pub(crate) media_type: &'a str,
    pub(crate) body: Option<&'a Value>,
    pub(crate) limit: Duration,
}

/// A whole answer.
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    body: Zeroizing<Vec<u8>>,
    path: String,
}

impl Answer {
    /// Returns the body of a success, or else the server's reason.
    pub(crate) fn bytes(&self) -> Result<&[u8]> {
        if self.status.is_success() {
            return Ok(&self.body);
        }
        let status: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let text = String::from_utf8_lossy(&self.body);
        // A health check lists each of its parts.
        let unhealthy = || text.lines().filter(|line| !line.starts_with("[+]")).take(5).collect::<Vec<_>>().join(" ");
        let why = sanitize::line(&status["message"].as_str().map_or_else(unhealthy, str::to_owned));
        Err(Error::Failed(format!("the API server answers {} for {}: {why}", self.status, self.path)))
    }

    /// Returns the object of a success.
    pub(crate) fn json<T: serde::de::DeserializeOwned>(&self) -> Result<T> {
        let unreadable = |_| Error::Failed(format!("the API server's answer for {} cannot be read", self.path));
        serde_json::from_slice(self.bytes()?).map_err(unreadable)
    }
}

/// kubeadm's admin.conf.
struct AdminConf<'a> {
    paths: &'a Paths,
    text: Zeroizing<String>,
}

impl<'a> AdminConf<'a> {
    fn read(paths: &'a Paths) -> Result<Self> {
        let file = paths.kubernetes().join("admin.conf");
        let unreadable = |error| Error::Failed(format!("cannot read '{}': {error}", file.display()));
        Ok(Self { paths, text: std::fs::read_to_string(&file).map_err(unreadable)?.into() })
    }

    fn pem(&self, kind: &str, field: &str) -> Option<Zeroizing<String>> {
        let read = |file: &str| std::fs::read_to_string(self.paths.at(&Path::new("/etc/kubernetes").join(file))).ok();
        kubeconfig::pem(&self.text, kind, field, read).map(Zeroizing::new)
    }

    fn trust(&self) -> Result<trust::Trust> {
        let ca = self.pem("cluster", "certificate-authority");
        ca.and_then(|ca| trust::certificates(ca.as_bytes(), quorate_base::clock::now())).ok_or_else(|| unusable("CA"))
    }

    fn as_admin(&self) -> Result<ClientConfig> {
        let trust = self.trust()?;
        let with_credentials = || {
            let (certificate, key) = (self.pem("user", "client-certificate")?, self.pem("user", "client-key")?);
            let chain = CertificateDer::pem_slice_iter(certificate.as_bytes()).flatten().collect();
            trust.with_client_auth_cert(chain, PrivateKeyDer::from_pem_slice(key.as_bytes()).ok()?).ok()
        };
        with_credentials().ok_or_else(|| unusable("client certificate"))
    }
}

fn unusable(part: &str) -> Error {
    Error::Failed(format!(
        "the current context of /etc/kubernetes/admin.conf has no usable {part}; copy that file from another master"
    ))
}

/// Checks that `server` shows a certificate of the cluster's CA for `name`, which may be an address.
pub(crate) fn check_name(paths: &Paths, server: SocketAddr, name: &str) -> Result {
    let lacks = |why: &dyn Display| Error::Failed(format!("the API server does not serve the name {name}: {why}"));
    let wanted = ServerName::try_from(name.to_owned()).map_err(|why| lacks(&why))?;
    let tls = AdminConf::read(paths)?.trust()?.with_no_client_auth();
    handshake::shake(server, tls, wanted).map(drop).map_err(|why| lacks(&why))
}

impl Api {
    /// Returns the client of the endpoint in admin.conf.
    pub(crate) fn new(paths: &Paths) -> Result<Self> {
        Self::at(paths, &kubeconfig::server(&AdminConf::read(paths)?.text).ok_or_else(|| unusable("server"))?)
    }

    /// Returns the client of the server at `url`.
    pub(crate) fn at(paths: &Paths, url: &str) -> Result<Self> {
        Self::build(reqwest::Client::builder(), AdminConf::read(paths)?.as_admin()?, url)
    }

    /// Returns the client of a `server` whose certificate has this DNS `name`, and may lack the address.
    pub(crate) fn named(paths: &Paths, server: SocketAddr, name: &str) -> Result<Self> {
        let url = format!("https://{name}:{}", server.port());
        Self::build(reqwest::Client::builder().resolve(name, server), AdminConf::read(paths)?.as_admin()?, &url)
    }

    /// Returns a client that shows `token` in place of the administrator's certificate.
    pub(crate) fn with_token(paths: &Paths, url: &str, token: &str) -> Result<Self> {
        let tls = AdminConf::read(paths)?.trust()?.with_no_client_auth();
        Ok(Self { token: Some(token.to_owned().into()), ..Self::build(reqwest::Client::builder(), tls, url)? })
    }

    /// Returns a client without credentials.
    pub(crate) fn anonymous(tls: ClientConfig, url: &str) -> Result<Self> {
        Self::build(reqwest::Client::builder(), tls, url)
    }

    fn build(builder: reqwest::ClientBuilder, tls: ClientConfig, url: &str) -> Result<Self> {
        let builder = builder.tls_backend_preconfigured(tls).no_proxy().redirect(reqwest::redirect::Policy::none());
        let client = builder.user_agent("quorate").build().map_err(|error| Error::Failed(chain(&error)))?;
        Ok(Self { client, url: url.trim_end_matches('/').to_owned(), token: None })
    }

    /// Sends `request`, and again while the server puts it off, unless it is an eviction: a disruption budget can put
    /// that off for good, and the other pods must not wait. Fails only if no answer comes within its limit.
    pub(crate) async fn send(&self, request: &Request<'_>) -> Result<Answer> {
        let Request { method, path, media_type, body, limit } = request;
        let (end, shown) = (tokio::time::Instant::now() + *limit, path.split('?').next().unwrap_or_default());
        let silent = |error: reqwest::Error| {
            Error::Failed(format!("the API server at {} does not answer: {}", self.url, chain(&error.without_url())))
        };
        loop {
            let left = end.saturating_duration_since(tokio::time::Instant::now());
            let mut sent = self.client.request(method.clone(), format!("{}{path}", self.url)).timeout(left);
            sent = match body {
                Some(body) => sent.header(header::CONTENT_TYPE, *media_type).body(body.to_string()),
                None => sent.header(header::ACCEPT, *media_type),
            };
            if let Some(token) = &self.token {
                sent = sent.bearer_auth(token.as_str());
            }
            let answer = sent.send().await.map_err(silent)?;
            let (status, is_put_off) =
                (answer.status(), answer.headers().contains_key(header::RETRY_AFTER) && !shown.ends_with("/eviction"));
            let body = Zeroizing::new(answer.bytes().await.map_err(silent)?.into());
            if status.is_success() || !is_put_off || tokio::time::Instant::now() + 2 * PUT_OFF_FOR > end {
                return Ok(Answer { status, body, path: shown.to_owned() });
            }
            tokio::time::sleep(PUT_OFF_FOR).await;
        }
    }

    /// Does the same and blocks. The caller's thread may be inside another runtime.
    fn call(&self, method: Method, path: &str, media_type: &str, body: Option<&Value>) -> Result<Answer> {
        let request = Request { method, path, media_type, body, limit: LIMIT };
        let send = || {
            let runtime = crate::runtime::start().map_err(|error| Error::Failed(format!("{error:#}")))?;
            let answer = runtime.block_on(self.send(&request));
            // A name lookup may hang past the limit.
            runtime.shutdown_background();
            answer
        };
        std::thread::scope(|scope| scope.spawn(send).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    }

    /// Checks that `path` can be read.
    pub(crate) fn check(&self, path: &str) -> Result {
        self.call(Method::GET, path, "*/*", None)?.bytes().map(drop)
    }

    /// Returns an object or a list.
    pub(crate) fn get(&self, path: &str) -> Result<Value> {
        self.call(Method::GET, path, JSON, None)?.json()
    }

    /// Returns an object, or null if it does not exist.
    pub(crate) fn find(&self, path: &str) -> Result<Value> {
        let answer = self.call(Method::GET, path, JSON, None)?;
        if answer.status == StatusCode::NOT_FOUND { Ok(Value::Null) } else { answer.json() }
    }

    /// Returns a list as the table that kubectl prints, which is a fraction of its size.
    pub(crate) fn table(&self, path: &str) -> Result<Value> {
        let table = "application/json;as=Table;v=v1;g=meta.k8s.io";
        self.call(Method::GET, &format!("{path}?includeObject=None"), table, None)?.json()
    }

    /// Creates an object in the collection at `path`, and returns it.
    pub(crate) fn create(&self, path: &str, object: &Value) -> Result<Value> {
        self.call(Method::POST, path, JSON, Some(object))?.json()
    }

    /// Sends a patch of this `media_type`.
    pub(crate) fn patch(&self, path: &str, media_type: &str, patch: &Value) -> Result {
        self.call(Method::PATCH, path, media_type, Some(patch))?.bytes().map(drop)
    }

    /// Creates the object at `path`, or takes its fields over from their other managers.
    pub(crate) fn apply(&self, path: &str, object: &Value) -> Result {
        self.patch(&format!("{path}?fieldManager=quorate&force=true"), "application/apply-patch+yaml", object)
    }

    /// Begins the deletion of an object or a collection, unless it is gone.
    pub(crate) fn delete(&self, path: &str) -> Result {
        let answer = self.call(Method::DELETE, path, JSON, None)?;
        if answer.status == StatusCode::NOT_FOUND { Ok(()) } else { answer.bytes().map(drop) }
    }

    /// Deletes an object, and waits for `seconds` until it is gone. A finalizer can hold it.
    pub(crate) fn delete_and_wait(&self, path: &str, seconds: u32) -> Result {
        let uid = || self.find(path).map(|object| object["metadata"]["uid"].clone());
        let before = uid()?;
        self.delete(path)?;
        for _ in 0..seconds * 4 {
            if before.is_null() || uid()? != before {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(250));
        }
        Err(Error::Failed(format!("{path} still exists {seconds} s after its deletion; check its finalizers")))
    }
}
