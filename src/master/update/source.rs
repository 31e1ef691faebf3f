//! The source of an image: a directory of this host, or a place on an HTTPS server.
//!
//! Neither is trusted with more than to hold the files: the digests count. A file may change or go at any moment.

use super::staging::{Part, StagingError};
use super::{DeliveryError, sums};
use jiff::Timestamp;
use quorate_base::paths::Paths;
use quorate_base::untrusted::{Place, ReadError};
use quorate_model::manifest::scalar::ImagePlace;
use quorate_system::https::trust::AuthorityError;
use quorate_system::https::{Client, FetchError, Redirects, trust};
use reqwest::StatusCode;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

const BUFFER_BYTES: usize = 256 << 10;

/// The reason why a source does not give what it should.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// A file of a directory.
    #[error(transparent)]
    File(#[from] ReadError),
    /// It broke off in the middle.
    #[error("cannot read '{}' to its end", path.display())]
    BrokeOff {
        /// The file.
        path: PathBuf,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// A file of a server.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// No server can be trusted.
    #[error("this image has no usable CA for the image server ('{}')", path.display())]
    Authority {
        /// The place of the CA.
        path: PathBuf,
        /// The reason.
        #[source]
        source: Option<Box<AuthorityError>>,
    },
}

impl SourceError {
    /// Returns whether trying again may be enough.
    pub fn passes(&self) -> bool {
        matches!(self, SourceError::Fetch(error) if error.passes())
    }

    /// Returns what an administrator does about it.
    pub(super) fn remedy(&self) -> String {
        match self {
            SourceError::File(ReadError::Absent(_)) => "mount it on this master, or put the files there".into(),
            SourceError::File(_) | SourceError::BrokeOff { .. } => "look at the directory on this master".into(),
            SourceError::Fetch(error) if error.passes() => "check the server and the network path to it".into(),
            SourceError::Fetch(FetchError::Identity { .. }) => {
                "the image's 'https-ca.pem' needs the CA of that server and of each server that it redirects to; or \
                 name a directory"
                    .into()
            }
            SourceError::Fetch(_) => "serve the files of the version there".into(),
            SourceError::Authority { path, .. } => {
                format!("bake the CA of the server into the image as '{}', or name a directory", path.display())
            }
        }
    }
}

/// A source that can be read.
pub enum Source {
    /// A directory, below the root of this host.
    Directory(PathBuf),
    /// A place on a server, with an end in '/'.
    Server {
        /// Its URL.
        url: String,
        /// The client.
        client: Client,
    },
}

impl std::fmt::Debug for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.place(""))
    }
}

impl Source {
    /// Opens the place that the manifest names, as of `now`.
    ///
    /// # Errors
    /// The image has no CA that could vouch for a server.
    pub fn open(place: &ImagePlace, paths: &Paths, now: Timestamp) -> Result<Self, SourceError> {
        match place {
            ImagePlace::Directory(directory) => Ok(Source::Directory(paths.at(Path::new(directory)))),
            ImagePlace::Server(url) => {
                let untrusted = |source| SourceError::Authority { path: paths.https_ca(), source };
                let trust = trust::downloads(paths, now).map_err(|error| untrusted(Some(Box::new(error))))?;
                let tls = trust.ok_or_else(|| untrusted(None))?.with_no_client_auth();
                // The manifest signs the digests, so it does not matter which server sends the files.
                Ok(Source::Server { url: url.clone(), client: Client::new(tls, Redirects::Follow)? })
            }
        }
    }

    /// Returns where a file lies, for people and for requests.
    pub fn place(&self, name: &str) -> String {
        match self {
            Source::Directory(directory) => directory.join(name).display().to_string(),
            Source::Server { url, .. } => format!("{}/{name}", url.trim_end_matches('/')),
        }
    }

    /// Reads a list of files.
    ///
    /// # Errors
    /// It is not there, or too long.
    pub async fn list(&self, name: &str) -> Result<Vec<u8>, SourceError> {
        match self {
            Source::Directory(directory) => Ok(Place::open(directory)?.read(name, sums::MOST_BYTES as u64)?),
            Source::Server { client, .. } => Ok(client.small(&self.place(name), sums::MOST_BYTES).await?),
        }
    }

    /// Adds to `part` what is missing of a file; `tell` hears how much is here, and of how much.
    ///
    /// # Errors
    /// It is not there, breaks off, or cannot be kept.
    pub async fn complete(
        &self,
        name: &str,
        part: &mut Part,
        tell: &mut dyn FnMut(u64, Option<u64>),
    ) -> Result<(), DeliveryError> {
        match self {
            Source::Directory(directory) => copy(directory, name, part, tell),
            Source::Server { client, .. } => download(client, &self.place(name), part, tell).await,
        }
    }
}

async fn download(
    client: &Client,
    url: &str,
    part: &mut Part,
    tell: &mut dyn FnMut(u64, Option<u64>),
) -> Result<(), DeliveryError> {
    let mut answer = match client.get(url, part.bytes()).await {
        // What is here is all of it, or more: the digest says which.
        Err(FetchError::Status { status: StatusCode::RANGE_NOT_SATISFIABLE, .. }) => return Ok(()),
        answer => answer.map_err(SourceError::from)?,
    };
    if answer.status() != StatusCode::PARTIAL_CONTENT {
        part.restart().map_err(StagingError::from)?;
    }
    let all = answer.bytes().map(|bytes| bytes.saturating_add(part.bytes()));
    part.expect(answer.bytes().unwrap_or(0))?;
    while let Some(piece) = answer.piece().await.map_err(SourceError::from)? {
        part.add(&piece)?;
        tell(part.bytes(), all);
    }
    Ok(())
}

/// From a directory a file is always copied as a whole: that is quick, and it may be another one by now.
fn copy(
    directory: &Path,
    name: &str,
    part: &mut Part,
    tell: &mut dyn FnMut(u64, Option<u64>),
) -> Result<(), DeliveryError> {
    let mut file = Place::open(directory).and_then(|place| place.file(Path::new(name))).map_err(SourceError::from)?;
    let broke_off = |source| SourceError::BrokeOff { path: directory.join(name), source };
    let all = file.metadata().map_err(broke_off)?.len();
    part.restart().map_err(StagingError::from)?;
    part.expect(all)?;
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let read = file.read(&mut buffer).map_err(broke_off)?;
        if read == 0 {
            return Ok(());
        }
        part.add(buffer.get(..read).unwrap_or_default())?;
        tell(part.bytes(), Some(all));
    }
}
