//! The reasons why a bucket does not take or give a backup, and what an administrator does about each.

use jiff::Timestamp;
use quorate_base::sanitize;
use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

/// The reason why a bucket does not take or give a backup.
#[derive(Debug)]
pub struct BucketError {
    /// The store, as the manifest has it.
    pub(super) store: String,
    /// The obstacle.
    pub(super) fault: Fault,
}

impl fmt::Display for BucketError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the store '{}' {}", self.store, self.fault)
    }
}

impl Error for BucketError {
    /// Returns the cause of the fault: the fault itself is in the text above.
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.fault.source()
    }
}

/// The obstacle.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Fault {
    /// This host has no key to it.
    #[error("needs a key: {0}")]
    Key(String),
    /// No CA vouches for it.
    #[error("has no trusted CA: {0}")]
    Authority(String),
    /// No connection.
    #[error("cannot be reached")]
    Unreachable(#[source] Arc<io::Error>),
    /// It does not prove to be the server.
    #[error("has an untrusted TLS certificate")]
    Identity(#[source] Arc<io::Error>),
    /// The exchange broke off.
    #[error("broke off")]
    BrokeOff(#[source] Arc<io::Error>),
    /// An answer exceeds the size limit.
    #[error("sends an answer of more than {0} bytes")]
    TooLarge(usize),
    /// A request cannot be made, or its answer is not that of S3.
    #[error("cannot be used: {0}")]
    Other(String),
    /// Too slow.
    #[error("did not answer within {0:?}")]
    Slow(Duration),
    /// Its clock and this host's are too far apart.
    #[error("refuses this host's clock: it is {ours} here and '{theirs}' there")]
    Clocks {
        /// The time of this host.
        ours: Timestamp,
        /// The time of the server, as it says.
        theirs: String,
    },
    /// It has no room.
    #[error("is full")]
    Full,
    /// The key does not open it.
    #[error("rejects the key '{id}': {said}")]
    Denied {
        /// The name of the key.
        id: String,
        /// The words of the server.
        said: String,
    },
    /// It cannot now.
    #[error("is not able to: {0}")]
    Unable(String),
    /// Anything else that it says.
    #[error("refuses: {0}")]
    Refused(String),
    /// An object that was there.
    #[error("has no '{0}' any more")]
    Missing(String),
    /// The file on this host's side.
    #[error("cannot be used: '{}' on this host fails", path.display())]
    File {
        /// The one that is meant.
        path: PathBuf,
        /// The reason.
        #[source]
        source: Arc<io::Error>,
    },
}

impl Fault {
    /// Returns whether trying again at once may be enough.
    pub(super) fn passes(&self) -> bool {
        matches!(self, Fault::BrokeOff(_) | Fault::Unable(_) | Fault::Unreachable(_) | Fault::Slow(_))
    }

    pub(super) fn other(error: impl fmt::Display) -> Self {
        Fault::Other(sanitize::line(&error.to_string()))
    }
}

impl BucketError {
    /// Returns what an administrator does about it.
    pub fn remedy(&self) -> String {
        match &self.fault {
            Fault::Key(_) | Fault::Denied { .. } => {
                "drop an 's3.credentials' whose profile [default] has a key that may use s3:ListBucket, \
                 s3:GetObject, s3:PutObject, s3:DeleteObject and s3:AbortMultipartUpload, or pass it \
                 as the system credential 'quorate.s3'; without [default], the first profile counts"
                    .into()
            }
            Fault::Authority(_) | Fault::Identity(_) => {
                "write the certificate of the server's CA under 'backup.to.s3.ca'".into()
            }
            Fault::Clocks { .. } => "'timedatectl' says whether this host's clock is synchronized".into(),
            Fault::Full => {
                "give the bucket more room, or lower 'backup.keep'; the last proven backup is not removed".into()
            }
            Fault::File { path, .. } => format!("free room at '{}'", path.parent().unwrap_or(path).display()),
            Fault::Unreachable(_) | Fault::BrokeOff(_) | Fault::Slow(_) | Fault::Unable(_) | Fault::Missing(_) => {
                "the backup timer tries again; see the server's log".into()
            }
            Fault::Refused(_) | Fault::TooLarge(_) | Fault::Other(_) => {
                "compare 'backup.to.s3' with what the server has: bucket, region, endpoint, virtualHost".into()
            }
        }
    }
}
