//! The API server's static pod, as planned work stops and starts it.

use super::kubelet::Kubelet;
use super::{files, pods, programs};
use crate::kubernetes::presence::{self, Presence};
use crate::kubernetes::{Result, service};
use crate::paths::Paths;
use crate::pki::handshake;
use reqwest::StatusCode;
use reqwest::redirect::Policy;
use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

const READYZ_LIMIT: Duration = Duration::from_secs(3);

/// Returns its part for pods. Status reports a file that cannot be read.
pub fn presence(paths: &Paths) -> Presence {
    pods::read(paths, pods::API_SERVER).ok().flatten().as_ref().map(Presence::of).unwrap_or_default()
}

/// Returns whether `spec.api.service` has taken it out of the Service. A site may have set the same flag itself, which
/// only the API can tell.
pub fn is_switched(paths: &Paths) -> bool {
    let words = ["get", "endpointslice", service::OWN_SLICE, "--namespace=default", "--ignore-not-found"];
    pods::read(paths, pods::API_SERVER).ok().flatten().is_some_and(|pod| !service::is_listed(&pod))
        && !programs::kubectl_unscoped(paths, &words).is_ok_and(|found| found.trim().is_empty())
}

/// Has kubelet stop it. Returns false if kubelet is down.
///
/// # Errors
/// Its file cannot be changed.
pub fn stop(paths: &Paths) -> Result<bool> {
    edit(paths, presence::stop)?;
    Ok(Kubelet::read(paths)?.answers() != Some(false))
}

/// Has kubelet start it.
///
/// # Errors
/// Its file cannot be changed.
pub fn start(paths: &Paths) -> Result {
    edit(paths, presence::start)
}

fn edit(paths: &Paths, change: fn(&str) -> Result<String>) -> Result {
    let file = pods::file(paths, pods::API_SERVER);
    files::write(&file, &change(&files::required(&file)?)?)
}

/// Returns whether the server of the master at `address` is ready; none if it is slow or cannot be reached.
///
/// A starting server accepts TLS early, and answers 403 until it has loaded its roles (kubernetes/kubernetes#101422).
/// One that refuses anonymous requests always answers 401, which has to do.
pub async fn is_ready(paths: &Paths, address: IpAddr) -> Option<bool> {
    let own = pods::read(paths, pods::API_SERVER).ok().flatten().as_ref().and_then(pods::probed);
    let server = SocketAddr::new(address, own.map_or(crate::manifest::parse::API_PORT, |own| own.port()));
    // The request holds no secret, and the certificate may have expired or name a former address.
    let client = reqwest::Client::builder().tls_backend_preconfigured(handshake::unverified().ok()?);
    let client = client.no_proxy().redirect(Policy::none()).timeout(READYZ_LIMIT).build().ok()?;
    match client.get(format!("https://{server}/readyz")).send().await {
        Ok(answer) => Some(matches!(answer.status(), StatusCode::OK | StatusCode::UNAUTHORIZED)),
        Err(error) => is_refused(&error).then_some(false),
    }
}

fn is_refused(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
        || error.source().is_some_and(is_refused)
}

/// Returns whether one of the `others` may serve this master's clients. A slow server counts: that is better for them
/// than one without its etcd.
pub async fn has_relief(paths: &Paths, others: impl Iterator<Item = IpAddr>) -> bool {
    for address in others {
        if is_ready(paths, address).await != Some(false) {
            return true;
        }
    }
    false
}
