//! A manifest and its signatures from an HTTPS server.
//!
//! No public CA is trusted and no redirect is followed. The signature protects the manifest; TLS keeps a host in
//! between from reading it or from withholding a newer generation unnoticed.

use super::cmdline::Authority;
use jiff::Timestamp;
use quorate_base::paths::Paths;
use quorate_model::manifest::parse;
use quorate_model::trust::envelope;
use quorate_system::https::trust::AuthorityError;
use quorate_system::https::{Client, FetchError, Redirects, trust};
use rustls::ClientConfig;
use std::io::ErrorKind;
use std::time::Duration;

/// Returns the TLS settings for a server that `authority` vouches for, as of `now`.
///
/// # Errors
/// There is no such authority, or it is unusable.
pub fn tls(authority: &Authority, paths: &Paths, now: Timestamp) -> Result<ClientConfig, AuthorityError> {
    let trust = match authority {
        Authority::Key(digest) => trust::key(*digest, now)?,
        Authority::File(path) => trust::file(path, now)?
            .ok_or_else(|| AuthorityError::Unreadable { path: path.clone(), source: ErrorKind::NotFound.into() })?,
        Authority::Image => trust::downloads(paths, now)?.ok_or_else(|| AuthorityError::None(paths.https_ca()))?,
    };
    Ok(trust.with_no_client_auth())
}

/// Fetches the manifest at `url` and its signatures at `url` with `.sig`, both within `deadline`.
///
/// # Errors
/// The cause; [`FetchError::passes`] tells whether another attempt may work.
pub async fn fetch(url: &str, tls: ClientConfig, deadline: Duration) -> Result<(Vec<u8>, Vec<u8>), FetchError> {
    let client = Client::new(tls, Redirects::Refuse)?;
    let both = async {
        let manifest = client.small(url, parse::MOST_BYTES).await?;
        Ok((manifest, client.small(&format!("{url}.sig"), envelope::MOST_BYTES).await?))
    };
    tokio::time::timeout(deadline, both).await.unwrap_or_else(|_| Err(FetchError::Slow(url.to_owned(), deadline)))
}
