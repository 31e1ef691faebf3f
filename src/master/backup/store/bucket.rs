//! A bucket of an S3 server as a store of backups: one request at a time, over TLS, with at most one part in memory.

use super::credentials;
use super::fault::{BucketError, Fault};
use super::transport::{ANSWERS_WITHIN, Transport};
use crate::backup::paced::Paced;
use crate::intake::source;
use crate::intake::source::Origin;
use object_store::aws::{AmazonS3, AmazonS3Builder, AwsCredential};
use object_store::multipart::MultipartStore as _;
use object_store::path::Path as Object;
use object_store::{BackoffConfig, ObjectStore as _, ObjectStoreExt as _, RetryConfig};
use quorate_base::durable;
use quorate_base::paths::Paths;
use quorate_model::manifest::Bucket as Place;
use quorate_system::https::{Client, Redirects, trust};
use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

pub use super::transport::PART_BYTES;

const RETRY: RetryConfig = RetryConfig {
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(500),
        max_backoff: Duration::from_secs(15),
        base: 3.0,
    },
    max_retries: 4,
    retry_timeout: ANSWERS_WITHIN.saturating_mul(2),
};

/// The keys and certificates that a bucket is opened with.
#[derive(Debug)]
pub struct Access {
    /// The access key.
    pub key: AwsCredential,
    /// PEM of the CAs that may vouch for the server.
    pub authorities: Vec<u8>,
    /// The file that names the multipart upload under way. Listing uploads would need a right on the whole bucket.
    pub upload_note: PathBuf,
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
        let text = quorate_base::limited::read(file, credentials::MOST_BYTES)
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
        let key = credentials::read(&quorate_base::text::lossy(text), profile);
        let key = key.map_err(|why| failed(Fault::Key(format!("'{origin}' is none: {why}"))))?;
        let authorities = match &place.ca {
            Some(ca) => ca.clone().into_bytes(),
            None => fs::read(paths.public_authorities()).map_err(|error| {
                let why = format!("'{}' cannot be read: {error}", paths.public_authorities().display());
                failed(Fault::Authority(why))
            })?,
        };
        let site = trust::read(&paths.site_ca()).map_err(|error| failed(Fault::Authority(error.to_string())))?;
        // A bucket's own 'ca' is the only one that counts for it.
        let authorities = [site.filter(|_| place.ca.is_none()).unwrap_or_default(), authorities].concat();
        Ok(Self { key, authorities, upload_note: paths.backup_upload() })
    }
}

/// The backups of one cluster in a bucket.
#[derive(Debug)]
pub struct Bucket {
    place: Place,
    /// The beginning of the names of all its objects.
    folder: Object,
    upload_note: PathBuf,
    s3: AmazonS3,
}

impl Bucket {
    /// Opens the bucket, without a request.
    ///
    /// # Errors
    /// No CA vouches for the server, or its address is no URL.
    pub fn open(place: &Place, folder: &str, access: Access) -> Result<Self, BucketError> {
        let failed = |fault| BucketError { store: place.to_string(), fault };
        let trust = trust::certificates(&access.authorities, quorate_base::clock::now());
        let tls =
            trust.ok_or_else(|| failed(Fault::Authority("no certificate is there".into())))?.with_no_client_auth();
        let client = Client::new(tls, Redirects::Refuse).map_err(|error| failed(error.into()))?;
        let endpoint = match place.virtual_host {
            true => place.endpoint.replacen("://", &format!("://{}.", place.bucket), 1),
            false => place.endpoint.clone(),
        };
        // object_store would panic on it.
        reqwest::Url::parse(&endpoint).map_err(|why| failed(Fault::other(format!("'{endpoint}' is no URL: {why}"))))?;
        // new() reads no environment, and with a static key the builder sets up no provider that asks a metadata service.
        let s3 = AmazonS3Builder::new()
            .with_access_key_id(&access.key.key_id)
            .with_secret_access_key(&access.key.secret_key)
            .with_skip_signature(true)
            .with_http_connector(Transport { client, key: Arc::new(access.key), region: place.region.clone() })
            .with_endpoint(endpoint)
            .with_bucket_name(&place.bucket)
            .with_virtual_hosted_style_request(place.virtual_host)
            // Not every server has it.
            .with_disable_bulk_delete(true)
            .with_retry(RETRY)
            .build()
            .map_err(|error| failed(Fault::other(error)))?;
        let folder = Object::from(format!("{}{folder}", place.prefix));
        Ok(Self { place: place.clone(), folder, upload_note: access.upload_note, s3 })
    }

    /// Returns the names of its files.
    ///
    /// # Errors
    /// They cannot be listed.
    pub async fn names(&self) -> Result<Vec<String>, BucketError> {
        // The limit also ends a list whose pages never end.
        let listed = timeout(ANSWERS_WITHIN, self.s3.list_with_delimiter(Some(&self.folder))).await;
        let listed = self.explained(listed.map_err(|_| self.failed(Fault::Slow(ANSWERS_WITHIN)))?)?;
        let folder = format!("{}/", self.folder);
        let names = listed.objects.iter().filter_map(|object| object.location.as_ref().strip_prefix(&folder));
        Ok(names.map(str::to_owned).collect())
    }

    /// Returns a small file; none if it does not exist, and an inner error if it is too large.
    ///
    /// # Errors
    /// It cannot be read.
    pub async fn read(&self, name: &str, most_bytes: usize) -> Result<Result<Option<Vec<u8>>, String>, BucketError> {
        match self.explained(async { self.s3.get(&self.object(name)).await?.bytes().await }.await) {
            Ok(body) if body.len() <= most_bytes => Ok(Ok(Some(body.into()))),
            Ok(_) | Err(BucketError { fault: Fault::TooLarge(_), .. }) => {
                Ok(Err(format!("it exceeds {most_bytes} bytes")))
            }
            Err(BucketError { fault: Fault::Missing(_), .. }) => Ok(Ok(None)),
            Err(error) => Err(error),
        }
    }

    /// Writes a small file, in place of an earlier one.
    ///
    /// # Errors
    /// It cannot be kept.
    pub async fn write(&self, name: &str, content: Vec<u8>) -> Result<(), BucketError> {
        self.explained(self.s3.put(&self.object(name), content.into()).await).map(drop)
    }

    /// Uploads a whole file under a new name: in parts, when it has more than one.
    ///
    /// # Errors
    /// It cannot be read or kept.
    pub async fn put(&self, name: &str, path: &Path) -> Result<(), BucketError> {
        let file = File::open(path).map_err(self.local(path))?;
        let bytes = file.metadata().map_err(self.local(path))?.len();
        if bytes <= PART_BYTES as u64 {
            return self.write(name, part(&file, 0, bytes).map_err(self.local(path))?).await;
        }
        let object = self.object(name);
        let id = self.explained(self.s3.create_multipart(&object).await)?;
        let note = serde_json::json!([self.place.to_string(), name, id]).to_string();
        let noted = durable::replace(&self.upload_note, note.as_bytes(), 0o600, None);
        noted.map_err(io::Error::from).map_err(self.local(&self.upload_note))?;
        let upload = async {
            let mut parts = Vec::new();
            for at in (0..bytes).step_by(PART_BYTES) {
                let body = part(&file, at, bytes).map_err(self.local(path))?;
                parts.push(self.explained(self.s3.put_part(&object, &id, parts.len(), body.into()).await)?);
            }
            self.explained(self.s3.complete_multipart(&object, &id, parts).await)
        };
        if let Err(error) = upload.await {
            // If the answer to the completion was lost, the retry finds no upload, but the object is there.
            let completed = matches!(error.fault, Fault::Missing(_)) && self.names().await?.iter().any(|it| it == name);
            if !completed {
                // If this fails too, the note stays for the next run.
                let _aborted = self.sweep().await;
                return Err(error);
            }
        }
        fs::remove_file(&self.upload_note).map_err(self.local(&self.upload_note))
    }

    /// Downloads the whole file `name` of `bytes` into the new file `path`.
    ///
    /// # Errors
    /// It cannot be read, or not be written here.
    pub async fn get(&self, name: &str, bytes: u64, path: &Path) -> Result<(), BucketError> {
        let options = File::options().write(true).create_new(true).mode(0o600).open(path);
        let mut file = Paced::new(options.map_err(self.local(path))?);
        for at in (0..bytes).step_by(PART_BYTES) {
            let end = bytes.min(at + PART_BYTES as u64);
            let object = self.object(name);
            // A server may answer a range over the whole file with status 200, which object_store refuses.
            let body = self.explained(match end - at == bytes {
                true => async { self.s3.get(&object).await?.bytes().await }.await,
                false => self.s3.get_range(&object, at..end).await,
            })?;
            if body.len() as u64 != end - at {
                return Err(self.failed(Fault::Refused(format!("'{name}' is not as long as its record says"))));
            }
            file.write_all(&body).map_err(self.local(path))?;
        }
        file.into_inner().sync_all().map_err(self.local(path))
    }

    /// Removes a file; it may be gone already.
    ///
    /// # Errors
    /// It cannot be removed.
    pub async fn remove(&self, name: &str) -> Result<(), BucketError> {
        self.gone(self.s3.delete(&self.object(name)).await)
    }

    /// Aborts the upload that this host left unfinished, whose parts the server would keep and charge for.
    ///
    /// # Errors
    /// It cannot be aborted.
    pub async fn sweep(&self) -> Result<(), BucketError> {
        let Ok(note) = fs::read(&self.upload_note) else { return Ok(()) };
        if let Ok([store, name, id]) = serde_json::from_slice::<[String; 3]>(&note)
            && store == self.place.to_string()
        {
            self.gone(self.s3.abort_multipart(&self.object(&name), &id).await)?;
        }
        fs::remove_file(&self.upload_note).map_err(self.local(&self.upload_note))
    }

    fn object(&self, name: &str) -> Object {
        Object::from(format!("{}/{name}", self.folder))
    }

    fn failed(&self, fault: Fault) -> BucketError {
        BucketError { store: self.place.to_string(), fault }
    }

    fn local(&self, path: &Path) -> impl Fn(io::Error) -> BucketError {
        move |source| self.failed(Fault::File { path: path.to_owned(), source: source.into() })
    }

    fn gone(&self, result: object_store::Result<()>) -> Result<(), BucketError> {
        match self.explained(result) {
            Err(BucketError { fault: Fault::Missing(_), .. }) => Ok(()),
            done => done,
        }
    }

    /// Finds the transport's fault among the causes of an error.
    fn explained<T>(&self, result: object_store::Result<T>) -> Result<T, BucketError> {
        result.map_err(|error| {
            let mut causes = std::iter::successors(error.source(), |cause| (*cause).source());
            let fault = causes.find_map(|cause| cause.downcast_ref::<Fault>()).cloned();
            self.failed(fault.unwrap_or_else(|| Fault::other(error)))
        })
    }
}

/// Returns the part of a file of `bytes` that begins at `at`.
fn part(file: &File, at: u64, bytes: u64) -> io::Result<Vec<u8>> {
    let length = usize::try_from(bytes - at).map_or(PART_BYTES, |left| left.min(PART_BYTES));
    let mut part = vec![0; length];
    file.read_exact_at(&mut part, at)?;
    Ok(part)
}
