//! The API server's static pod, as planned work stops and starts it.

use super::kubelet::Kubelet;
use super::{files, pods};
use crate::api_client::Api;
use crate::intake;
use crate::pki::handshake;
use quorate_base::paths::Paths;
use quorate_model::kubernetes::presence::Presence;
use quorate_model::kubernetes::relief::Server;
use quorate_model::kubernetes::{Result, presence, service};
use quorate_model::manifest::api;
use quorate_model::manifest::parse::API_PORT;
use quorate_model::pki::bundle;
use reqwest::redirect::Policy;
use reqwest::tls::TlsInfo;
use reqwest::{Response, StatusCode};
use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

const READYZ_LIMIT: Duration = Duration::from_secs(3);
pub(super) const CONNECT_LIMIT: Duration = Duration::from_secs(1);

/// Returns its part for pods. Status reports a file that cannot be read.
pub fn presence(paths: &Paths) -> Presence {
    pods::read(paths, pods::API_SERVER).ok().flatten().as_ref().map(Presence::of).unwrap_or_default()
}

/// Returns whether `spec.api.service` has taken it out of the Service. A site may have set the same flag itself, which
/// only the API can tell.
pub fn is_switched(paths: &Paths) -> bool {
    let own = || Api::new(paths)?.find(&format!("{}/{}", super::service::SLICES, service::OWN_SLICE));
    pods::read(paths, pods::API_SERVER).ok().flatten().is_some_and(|pod| !service::is_listed(&pod))
        && !own().is_ok_and(|found| found.is_null())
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

/// Observes the server of the master at `address`.
///
/// A starting server accepts TLS early, and answers 403 until it has loaded its roles (kubernetes/kubernetes#101422).
/// One that refuses anonymous requests always answers 401, so the administrator asks again where there is an admin.conf.
pub async fn observe(paths: &Paths, address: IpAddr) -> Server {
    let own = pods::read(paths, pods::API_SERVER).ok().flatten().as_ref().and_then(pods::probed);
    let declared = || Some(api::port(intake::in_force(paths).ok()??.manifest.get()));
    let server = SocketAddr::new(address, own.map(|own| own.port()).or_else(declared).unwrap_or(API_PORT));
    let is_ready_for_admin = || {
        !paths.kubernetes().join("admin.conf").exists()
            || Api::at(paths, &format!("https://{server}")).and_then(|api| api.check("/readyz")).is_ok()
    };
    match readyz(server).await {
        Ok(answer) if has_expired(&answer) => Server::Unready,
        Ok(answer) if answer.status() == StatusCode::OK => Server::Ready,
        Ok(answer) if answer.status() == StatusCode::UNAUTHORIZED && is_ready_for_admin() => Server::Ready,
        Ok(_) => Server::Unready,
        Err(error) => match TcpStream::connect_timeout(&server, CONNECT_LIMIT) {
            Ok(_) if error.downcast_ref().is_some_and(reqwest::Error::is_timeout) => Server::Slow,
            Err(error) if error.kind() != io::ErrorKind::ConnectionRefused => Server::Unreachable,
            _ => Server::Unready,
        },
    }
}

/// Sends the request without verifying the server: it holds no secret, and the certificate may name a former address.
async fn readyz(server: SocketAddr) -> std::result::Result<Response, Box<dyn Error>> {
    let client = reqwest::Client::builder().tls_backend_preconfigured(handshake::unverified()?).tls_info(true);
    let client = client.no_proxy().redirect(Policy::none()).timeout(READYZ_LIMIT).build()?;
    Ok(client.get(format!("https://{server}/readyz")).send().await?)
}

fn has_expired(answer: &Response) -> bool {
    let certificate = answer.extensions().get::<TlsInfo>().and_then(|tls| bundle::parsed(tls.peer_certificate()?).ok());
    certificate.is_some_and(|certificate| bundle::Validity::of(&certificate).not_after < quorate_base::clock::now())
}
