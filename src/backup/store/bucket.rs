//! A bucket of an S3 server as a store of backups: one request at a time, over TLS, with at most one part in memory.

use super::answer::{self, Names, Refusal, Upload, Uploads};
use super::credentials;
use super::fault::{BucketError, Fault};
use super::signature::{AccessKey, Request};
use crate::http::{self, HttpError};
use crate::ident::{Digest, NodeName};
use crate::manifest::Bucket as Place;
use crate::manifest::source::{self, Origin};
use crate::paths::Paths;
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::{HeaderMap, header};
use jiff::Timestamp;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

/// Held in memory at once. S3 takes 5 MiB and more, and 10,000 parts: many times the largest database.
pub const PART_BYTES: usize = 16 << 20;
/// For one part each way, at 60 KB/s.
const ANSWERS_WITHIN: Duration = Duration::from_secs(300);
const CONNECTS_WITHIN: Duration = Duration::from_secs(10);
/// For faults that pass: of hundreds of parts one may be cut off.
const ATTEMPTS: u32 = 3;
const PAUSE: Duration = Duration::from_secs(1);
/// A list has at most 1000 names of at most 1024 characters, and as much again around them.
const MOST_LIST_BYTES: usize = 4 << 20;
const PORT: u16 = 443;

/// The keys and certificates that a bucket is opened with.
#[derive(Debug)]
pub struct Access {
    /// The access key.
    pub key: AccessKey,
    /// PEM of the CAs that may vouch for the server.
    pub authorities: Vec<u8>,
    /// The clock that requests are dated by.
    pub clock: fn() -> Timestamp,
}

impl Access {
    /// Returns what this host has for `place`.
    ///
    /// # Errors
    /// It has no key, or no CA.
    pub fn of_host(paths: &Paths, place: &Place) -> Result<Self, BucketError> {
        let failed = |fault| BucketError { store: place.to_string(), fault };
        let found = source::store_key(paths).map_err(|error| failed(Fault::Key(error.to_string())))?;
        let (origin, text) = found.ok_or_else(|| failed(Fault::Key("there is none on this host".into())))?;
        Self::with_key(paths, place, &origin, &text, None)
    }

    /// Returns the same with the key of one file: that of the workstation.
    ///
    /// # Errors
    /// It cannot be read, or there is no CA.
    pub fn of_file(paths: &Paths, place: &Place, file: &Path) -> Result<Self, BucketError> {
        let failed = |why: String| BucketError { store: place.to_string(), fault: Fault::Key(why) };
        let text = crate::limited::read(file, credentials::MOST_BYTES)
            .map_err(|error| failed(format!("'{}' cannot be read: {error}", file.display())))?;
        let named = |variable| std::env::var(variable).ok().filter(|name| !name.is_empty());
        let profile = named("AWS_PROFILE").or_else(|| named("AWS_DEFAULT_PROFILE"));
        Self::with_key(paths, place, &Origin::Named(file.to_owned()), &text, profile.as_deref())
    }

    fn with_key(
        paths: &Paths,
        place: &Place,
        origin: &Origin,
        text: &[u8],
        profile: Option<&str>,
    ) -> Result<Self, BucketError> {
        let failed = |fault| BucketError { store: place.to_string(), fault };
        let key = credentials::read(&String::from_utf8_lossy(text), profile);
        let key = key.map_err(|why| failed(Fault::Key(format!("'{origin}' is none: {why}"))))?;
        let authorities = match &place.ca {
            Some(ca) => ca.clone().into_bytes(),
            None => fs::read(paths.public_authorities()).map_err(|error| {
                let why = format!("'{}' cannot be read: {error}", paths.public_authorities().display());
                failed(Fault::Authority(why))
            })?,
        };
        Ok(Self { key, authorities, clock: now })
    }
}

#[expect(clippy::disallowed_methods, reason = "a driver: a request is dated when it is made")]
fn now() -> Timestamp {
    Timestamp::now()
}

/// The backups of one cluster in a bucket.
pub struct Bucket {
    place: Place,
    /// The beginning of the names of all its objects.
    folder: String,
    key: AccessKey,
    clock: fn() -> Timestamp,
    tls: TlsConnector,
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bucket").field("place", &self.place).field("key", &self.key).finish_non_exhaustive()
    }
}

/// A request to the server, but for what is the same in all.
#[derive(Default)]
struct Ask<'a> {
    method: &'static str,
    /// The name of the object below the bucket; none for the bucket itself.
    object: Option<&'a str>,
    query: &'a [(&'a str, &'a str)],
    range: Option<String>,
    body: Bytes,
    most_bytes: usize,
}

impl Bucket {
    /// Opens the bucket, without a request.
    ///
    /// # Errors
    /// No CA vouches for the server.
    pub fn open(place: &Place, folder: &str, access: Access) -> Result<Self, BucketError> {
        let failed = |fault| BucketError { store: place.to_string(), fault };
        let blocks = pem::parse_many(&access.authorities).unwrap_or_default();
        let mut roots = RootCertStore::empty();
        // Of the many public ones, some are of a kind that the library does not read.
        let certificates = blocks.into_iter().filter(|block| block.tag() == "CERTIFICATE");
        roots.add_parsable_certificates(certificates.map(|block| block.into_contents().into()));
        if roots.is_empty() {
            return Err(failed(Fault::Authority("no certificate is there".into())));
        }
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let tls = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| failed(Fault::Authority(error.to_string())))?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let (folder, tls) = (format!("{}{folder}/", place.prefix), TlsConnector::from(Arc::new(tls)));
        Ok(Self { place: place.clone(), folder, key: access.key, clock: access.clock, tls })
    }

    /// Returns the names of its files.
    ///
    /// # Errors
    /// They cannot be listed.
    pub async fn names(&self) -> Result<Vec<String>, BucketError> {
        let mut names = Vec::new();
        let mut next: Option<String> = None;
        loop {
            let mut query = vec![("list-type", "2"), ("prefix", self.folder.as_str())];
            query.extend(next.as_deref().map(|next| ("continuation-token", next)));
            let ask = Ask { method: "GET", query: &query, most_bytes: MOST_LIST_BYTES, ..Ask::default() };
            let page: Names = self.document(&self.ask(&ask).await?.1)?;
            let own = page.contents.iter().filter_map(|object| object.key.strip_prefix(&self.folder));
            names.extend(own.filter(|name| !name.contains('/')).map(str::to_owned));
            match page.next_continuation_token {
                Some(token) if !page.contents.is_empty() => next = Some(token),
                _ => return Ok(names),
            }
        }
    }

    /// Returns a small file; none when it is gone, or larger.
    ///
    /// # Errors
    /// It cannot be read.
    pub async fn read(&self, name: &str, most_bytes: usize) -> Result<Option<Vec<u8>>, BucketError> {
        let object = self.object(name);
        let ask = Ask { method: "GET", object: Some(&object), most_bytes, ..Ask::default() };
        match self.ask(&ask).await {
            Ok((_, body)) => Ok(Some(body.into())),
            Err(BucketError { fault: Fault::Missing(_) | Fault::BrokeOff(HttpError::TooLarge { .. }), .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Writes a small file, in place of an earlier one.
    ///
    /// # Errors
    /// It cannot be kept.
    pub async fn write(&self, name: &str, content: Vec<u8>) -> Result<(), BucketError> {
        let object = self.object(name);
        let ask = Ask { method: "PUT", object: Some(&object), body: content.into(), ..Ask::default() };
        self.ask(&ask).await.map(drop)
    }

    /// Uploads a whole file: in parts, when it has more than one.
    ///
    /// # Errors
    /// It cannot be read or kept; nothing is there under `name` then.
    pub async fn put(&self, name: &str, path: &Path) -> Result<(), BucketError> {
        let local = |source| self.failed(Fault::File { path: path.to_owned(), source });
        let file = File::open(path).map_err(local)?;
        let bytes = file.metadata().map_err(local)?.len();
        let object = self.object(name);
        if bytes <= PART_BYTES as u64 {
            let body = part(&file, 0, bytes).map_err(local)?;
            let ask = Ask { method: "PUT", object: Some(&object), body, ..Ask::default() };
            return self.ask(&ask).await.map(drop);
        }
        let query = &[("uploads", "")];
        let ask = Ask { method: "POST", object: Some(&object), query, most_bytes: MOST_LIST_BYTES, ..Ask::default() };
        let begun: Upload = self.document(&self.ask(&ask).await?.1)?;
        let whole = self.parts(&object, &begun.upload_id, &file, path, bytes).await;
        if whole.is_err() {
            // What is left of it when this fails as well is found by 'sweep'.
            let _gone = self.abort(&object, &begun.upload_id).await;
        }
        whole
    }

    async fn parts(&self, object: &str, id: &str, file: &File, path: &Path, bytes: u64) -> Result<(), BucketError> {
        let mut tags = Vec::new();
        for at in (0..bytes).step_by(PART_BYTES) {
            let body =
                part(file, at, bytes).map_err(|source| self.failed(Fault::File { path: path.to_owned(), source }))?;
            let number = (tags.len() + 1).to_string();
            let query = &[("partNumber", number.as_str()), ("uploadId", id)];
            let (head, _) =
                self.ask(&Ask { method: "PUT", object: Some(object), query, body, ..Ask::default() }).await?;
            let tag = head.get(header::ETAG).and_then(|tag| tag.to_str().ok());
            tags.push(tag.ok_or_else(|| self.failed(Fault::Refused("a part without a tag".into())))?.to_owned());
        }
        let (query, body) = (&[("uploadId", id)], answer::parts(&tags).into());
        let ask =
            Ask { method: "POST", object: Some(object), query, body, most_bytes: MOST_LIST_BYTES, ..Ask::default() };
        let (head, said) = self.ask(&ask).await?;
        answer::late_refusal(&said).map_or(Ok(()), |refusal| Err(self.refused(refusal, object, &head)))
    }

    async fn abort(&self, object: &str, id: &str) -> Result<(), BucketError> {
        let query = &[("uploadId", id)];
        self.ask(&Ask { method: "DELETE", object: Some(object), query, ..Ask::default() }).await.map(drop)
    }

    /// Downloads the whole file `name` of `bytes` into the new file `path`.
    ///
    /// # Errors
    /// It cannot be read, or not be written here.
    pub async fn get(&self, name: &str, bytes: u64, path: &Path) -> Result<(), BucketError> {
        let local = |source| self.failed(Fault::File { path: path.to_owned(), source });
        let options = File::options().write(true).create_new(true).mode(0o600).open(path);
        let mut file = options.map_err(local)?;
        let object = self.object(name);
        for at in (0..bytes).step_by(PART_BYTES) {
            let end = bytes.min(at + PART_BYTES as u64);
            let range = Some(format!("bytes={at}-{}", end - 1));
            let ask = Ask { method: "GET", object: Some(&object), range, most_bytes: PART_BYTES, ..Ask::default() };
            let (_, body) = self.ask(&ask).await?;
            if body.len() as u64 != end - at {
                return Err(self.failed(Fault::Refused(format!("'{name}' is not as long as its record says"))));
            }
            file.write_all(&body).map_err(local)?;
        }
        file.sync_all().map_err(local)
    }

    /// Removes a file; it may be gone already.
    ///
    /// # Errors
    /// It cannot be removed.
    pub async fn remove(&self, name: &str) -> Result<(), BucketError> {
        let object = self.object(name);
        match self.ask(&Ask { method: "DELETE", object: Some(&object), ..Ask::default() }).await {
            Err(BucketError { fault: Fault::Missing(_), .. }) => Ok(()),
            done => done.map(drop),
        }
    }

    /// Ends what killed runs of the master `me` left unfinished: a server keeps the parts for as long, and has them
    /// paid for.
    ///
    /// # Errors
    /// It cannot be ended.
    pub async fn sweep(&self, me: &NodeName) -> Result<(), BucketError> {
        let query = &[("uploads", ""), ("prefix", self.folder.as_str())];
        let ask = Ask { method: "GET", query, most_bytes: MOST_LIST_BYTES, ..Ask::default() };
        let uploads: Uploads = self.document(&self.ask(&ask).await?.1)?;
        let end = format!("-{me}.age");
        let own = |upload: &&Upload| upload.key.starts_with(&self.folder) && upload.key.ends_with(&end);
        for upload in uploads.upload.iter().filter(own) {
            self.abort(&upload.key, &upload.upload_id).await?;
        }
        Ok(())
    }

    fn object(&self, name: &str) -> String {
        format!("{}{name}", self.folder)
    }

    fn failed(&self, fault: Fault) -> BucketError {
        BucketError { store: self.place.to_string(), fault }
    }

    fn document<T: for<'a> serde::Deserialize<'a>>(&self, body: &[u8]) -> Result<T, BucketError> {
        answer::read(body).map_err(|why| self.failed(Fault::Refused(format!("its answer is not that of S3: {why}"))))
    }

    fn refused(&self, refusal: Refusal, object: &str, head: &HeaderMap) -> BucketError {
        let theirs = || head.get(header::DATE).and_then(|date| date.to_str().ok()).unwrap_or("unknown").to_owned();
        self.failed(match refusal {
            Refusal::Missing => Fault::Missing(object.to_owned()),
            Refusal::Clocks => Fault::Clocks { ours: (self.clock)(), theirs: theirs() },
            Refusal::Full => Fault::Full,
            Refusal::Denied(said) => Fault::Denied { id: self.key.id.clone(), said },
            Refusal::Unable(said) => Fault::Unable(said),
            Refusal::Other(said) => Fault::Refused(said),
        })
    }

    /// Asks, and asks again when that may help. Each request has the same effect when it is made twice, but for the one
    /// that begins an upload: 'sweep' ends what is left of that.
    async fn ask(&self, ask: &Ask<'_>) -> Result<(HeaderMap, Bytes), BucketError> {
        let mut attempt = 1;
        loop {
            let answer = timeout(ANSWERS_WITHIN, self.once(ask)).await;
            match answer.unwrap_or_else(|_| Err(self.failed(Fault::Slow(ANSWERS_WITHIN)))) {
                Err(error) if error.fault.passes() && attempt < ATTEMPTS => {
                    sleep(PAUSE * attempt).await;
                    attempt += 1;
                }
                answer => return answer,
            }
        }
    }

    async fn once(&self, ask: &Ask<'_>) -> Result<(HeaderMap, Bytes), BucketError> {
        let no_url = || self.failed(Fault::Refused("its address cannot be used".into()));
        let host = self.place.endpoint.strip_prefix("https://").ok_or_else(no_url)?;
        let path = format!("/{}{}", self.place.bucket, ask.object.map_or_else(String::new, |name| format!("/{name}")));
        let headers: Vec<(&str, &str)> = ask.range.iter().map(|range| ("range", range.as_str())).collect();
        let Ask { method, query, body, .. } = ask;
        let digest = Digest::of(body);
        let request = Request { method, host, path: &path, query, headers: &headers, body: digest };
        let mut built = hyper::Request::builder().method(*method).uri(request.target());
        for (name, value) in request.signed(&self.key, &self.place.region, (self.clock)()) {
            built = built.header(name, value);
        }
        let built = built.header(header::CONNECTION, "close").body(Full::new(body.clone())).map_err(|_| no_url())?;
        let uri: hyper::Uri = self.place.endpoint.parse().map_err(|_| no_url())?;
        let bare = uri.host().ok_or_else(no_url)?.trim_start_matches('[').trim_end_matches(']');
        let name = ServerName::try_from(bare.to_owned()).map_err(|_| no_url())?;

        let stream = http::connect(bare, uri.port_u16().unwrap_or(PORT), CONNECTS_WITHIN).await;
        let stream = stream.map_err(|source| self.failed(Fault::Unreachable(source)))?;
        let stream = self.tls.connect(name, stream).await.map_err(|source| {
            let judged = source.get_ref().is_some_and(|inner| inner.is::<rustls::Error>());
            self.failed(if judged { Fault::Identity(source) } else { Fault::Unreachable(source) })
        })?;
        // The document of a refusal is read as well, whatever little was expected.
        let most_bytes = ask.most_bytes.max(64 << 10);
        let exchanged = http::exchange(stream, built, async |answer| {
            let (head, body) = answer.into_parts();
            let most_bytes = if head.status.is_success() { most_bytes } else { MOST_LIST_BYTES };
            Ok::<_, HttpError>((head, http::whole(body, most_bytes).await?))
        });
        let (head, body) = exchanged.await.map_err(|error| self.failed(Fault::BrokeOff(error)))?;
        if head.status.is_success() {
            return Ok((head.headers, body));
        }
        let refusal = answer::refusal(head.status.as_u16(), &body);
        Err(self.refused(refusal, ask.object.unwrap_or_default(), &head.headers))
    }
}

/// Returns the part of a file of `bytes` that begins at `at`.
fn part(file: &File, at: u64, bytes: u64) -> io::Result<Bytes> {
    let length = usize::try_from(bytes - at).map_or(PART_BYTES, |left| left.min(PART_BYTES));
    let mut part = vec![0; length];
    file.read_exact_at(&mut part, at)?;
    Ok(part.into())
}
