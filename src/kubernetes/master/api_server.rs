//! The API server's static pod, as planned work stops and starts it.

use super::kubelet::Kubelet;
use super::{files, pods, programs};
use crate::kubernetes::presence::{self, Presence};
use crate::kubernetes::{Result, service};
use crate::paths::Paths;
use crate::pki::handshake;
use quorate_vrrp::config::Target;
use quorate_vrrp::health::{Attempt, probe};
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

/// Returns the socket of the API server of the master at `address`.
pub fn socket(paths: &Paths, address: IpAddr) -> SocketAddr {
    let own = pods::read(paths, pods::API_SERVER).ok().flatten().as_ref().and_then(pods::probed);
    SocketAddr::new(address, own.map_or(crate::manifest::parse::API_PORT, |own| own.port()))
}

/// Returns whether this master's `own` server is ready. It accepts TLS some seconds earlier.
///
/// The handshake has to do for a server that refuses anonymous requests or does not listen on loopback. A 403 does not
/// count: every server answers that until it has loaded its roles.
pub fn is_ready(own: SocketAddr) -> bool {
    let readyz = Target::Https(format!("https://127.0.0.1:{}/readyz", own.port()));
    handshake::answers(own) == Some(true)
        && matches!(probe::attempt(&readyz, &[200, 401], READYZ_LIMIT), Attempt::Passed | Attempt::Refused(_))
}

/// Returns whether one of the `others` may serve this master's clients. A slow server counts: that is better for them
/// than one without its etcd.
pub fn has_relief(paths: &Paths, mut others: impl Iterator<Item = IpAddr>) -> bool {
    others.any(|address| handshake::answers(socket(paths, address)) != Some(false))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::pki_types::PrivateKeyDer;
    use rustls::{ServerConfig, ServerConnection, StreamOwned};
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::sync::Arc;

    /// Starts a TLS server for two connections that answers `/readyz` with `code`.
    fn server(host: &str, code: u16) -> SocketAddr {
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = rcgen::CertificateParams::default().self_signed(&key).unwrap();
        let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], PrivateKeyDer::Pkcs8(key.serialize_der().into()));
        let (config, listener) = (Arc::new(config.unwrap()), TcpListener::bind((host, 0)).unwrap());
        let socket = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for stream in listener.incoming().take(2) {
                let mut stream = StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream.unwrap());
                let mut request = [0; 512];
                if stream.read(&mut request).is_ok() && request.starts_with(b"GET /readyz ") {
                    stream.write_all(format!("HTTP/1.1 {code} Status\r\n\r\n").as_bytes()).unwrap();
                }
            }
        });
        socket
    }

    #[test]
    fn a_starting_server_is_not_ready_although_it_accepts_tls() {
        assert_eq!([403, 500, 200].map(|code| is_ready(server("127.0.0.1", code))), [false, false, true]);
        let closed = TcpListener::bind("127.0.0.3:0").unwrap().local_addr().unwrap();
        assert!(!is_ready(closed));
    }

    #[test]
    fn the_handshake_decides_if_readyz_cannot_be_read() {
        assert!(is_ready(server("127.0.0.1", 401)));
        assert!(is_ready(server("127.0.0.2", 500)));
    }
}
