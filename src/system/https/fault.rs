//! The failures of an HTTPS request, and which of them are worth another attempt.

use reqwest::{StatusCode, Url};
use std::error::Error;
use std::io::{self, ErrorKind};
use std::time::Duration;

/// The reason why nothing was fetched.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The file with the manifest's proxy cannot be read.
    #[error("cannot read the proxy settings '{}'", path.display())]
    ProxySettings {
        /// The file.
        path: std::path::PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// It is no URL.
    #[error("'{0}' is not the URL of a file on a server")]
    Url(String),
    /// No connection.
    #[error("'{server}' cannot be reached")]
    Unreachable {
        /// Host and port.
        server: String,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The connection ended before the server was known.
    #[error("'{server}' closed the connection during the TLS handshake")]
    HungUp {
        /// Host and port.
        server: String,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// It does not prove to be the server.
    #[error("the certificate of '{server}' cannot be verified")]
    Identity {
        /// Host and port.
        server: String,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// Too slow.
    #[error("'{0}' did not arrive within {1:?}")]
    Slow(String, Duration),
    /// It fails.
    #[error("'{url}' is answered with '{status}'")]
    Failing {
        /// The one that is meant.
        url: String,
        /// The status.
        status: StatusCode,
        /// The pause that the server asks for.
        retry_after: Option<Duration>,
    },
    /// It is not there.
    #[error("'{url}' is answered with '{status}'; serve the file itself there")]
    Status {
        /// The one that is meant.
        url: String,
        /// The status.
        status: StatusCode,
    },
    /// It leads elsewhere.
    #[error("'{url}' is answered with '{status}'; redirects are not followed, name the place where the file is")]
    Redirect {
        /// The one that is meant.
        url: String,
        /// The status.
        status: StatusCode,
    },
    /// Its redirects lead to no file.
    #[error("'{0}' redirects too often, or to a URL that is not https://")]
    BadRedirect(String),
    /// The client cannot be built.
    #[error("the HTTPS client cannot be set up")]
    Client(#[source] reqwest::Error),
    /// Compressed or otherwise changed on the way.
    #[error("'{url}' is encoded as '{encoding}'; serve the file as it is")]
    Encoded {
        /// The one that is meant.
        url: String,
        /// The encoding of the answer.
        encoding: String,
    },
    /// Larger than anything sensible.
    #[error("'{url}' has more than {most} bytes; check that it is the right file")]
    TooLarge {
        /// The one that is meant.
        url: String,
        /// The size limit, in bytes.
        most: usize,
    },
    /// The exchange broke off.
    #[error("'{url}' broke off")]
    BrokeOff {
        /// The one that is meant.
        url: String,
        /// The reason.
        #[source]
        source: io::Error,
    },
}

impl FetchError {
    /// Returns whether trying again may be enough: a server that is away says nothing about the manifest.
    pub fn passes(&self) -> bool {
        let away = matches!(self, Self::Unreachable { .. } | Self::HungUp { .. } | Self::Slow(..));
        away || matches!(self, Self::Failing { .. } | Self::BrokeOff { .. })
    }

    /// Returns whether no host answered at all, not even to refuse: as it is before the network is there.
    pub fn is_silence(&self) -> bool {
        matches!(self, Self::Unreachable { source, .. } if source.kind() != ErrorKind::ConnectionRefused)
    }

    /// Classifies an error of reqwest by its innermost cause. The outer ones may quote a signed URL.
    pub(super) fn of(url: &Url, error: &reqwest::Error) -> Self {
        let (mut cause, mut kind, mut proxy): (&(dyn Error + 'static), _, _) = (error, ErrorKind::Other, "");
        loop {
            // The type of this error is private to hyper-util.
            if cause.to_string().starts_with("tunnel error") {
                proxy = " (through the proxy in HTTPS_PROXY or spec.host.proxy)";
            }
            let io = cause.downcast_ref::<io::Error>();
            kind = io.map_or(kind, io::Error::kind);
            // The source() of an io::Error skips the error that it wraps.
            cause = match (io.and_then(io::Error::get_ref), cause.source()) {
                (Some(wrapped), _) => wrapped,
                (None, Some(source)) => source,
                (None, None) => break,
            };
        }
        let source = io::Error::new(kind, format!("{cause}{proxy}"));
        let server = format!("{}:{}", url.host_str().unwrap_or_default(), url.port().unwrap_or(443));
        match kind {
            _ if error.is_redirect() || error.is_builder() => Self::BadRedirect(url.to_string()),
            _ if !error.is_connect() => Self::BrokeOff { url: url.to_string(), source },
            _ if cause.is::<rustls::Error>() => Self::Identity { server, source },
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
                Self::HungUp { server, source }
            }
            _ => Self::Unreachable { server, source },
        }
    }
}
