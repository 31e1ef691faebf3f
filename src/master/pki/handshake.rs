//! Connecting to the API server of this host, as far as its certificate.

use quorate_base::handshake::{builder, shake};
use quorate_base::tls::{self, Presented, Rule};
use quorate_model::pki::serving::{Seen, judge};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::io::{Error, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Returns what the listener at `port` of this host shows, to be verified by clients of `vips`; `handed_over` is the
/// CA that quorate gave it a certificate of.
pub fn look(port: u16, vips: &[IpAddr], handed_over: Option<&str>) -> Seen {
    match shown((Ipv4Addr::LOCALHOST, port).into()) {
        Ok(shown) => judge(&shown, vips, handed_over),
        Err(error) if error.kind() == ErrorKind::InvalidData => Seen::NoTls { why: error.to_string() },
        Err(error) => Seen::Unknown { why: error.to_string() },
    }
}

/// Returns true if `server` completes a handshake, false if its port is closed, and otherwise none.
pub fn answers(server: SocketAddr) -> Option<bool> {
    shown(server).map_or_else(|error| (error.kind() == ErrorKind::ConnectionRefused).then_some(false), |_| Some(true))
}

/// Returns the settings of a client that accepts any certificate.
pub(crate) fn unverified() -> Result<ClientConfig, Error> {
    Ok(tls::judged_by(builder()?, Whatever).with_no_client_auth())
}

/// Returns the certificate in DER form; `InvalidData` where the answer is none of TLS.
fn shown(server: SocketAddr) -> Result<Vec<u8>, Error> {
    shake(server, unverified()?, ServerName::from(IpAddr::V4(Ipv4Addr::LOCALHOST)))
}

/// Takes any certificate: it is looked at and nothing is believed of what answers.
#[derive(Debug)]
struct Whatever;

impl Rule for Whatever {
    fn judge(&self, _: &Presented<'_>) -> Result<(), rustls::Error> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::pki::issue::Authority;
    use quorate_model::pki::profile;
    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer};
    use rustls::{ServerConfig, ServerConnection};
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::sync::Arc;

    /// Starts a listener on loopback that does this with one connection.
    fn with_one(connection: impl FnOnce(TcpStream) + Send + 'static) -> u16 {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        std::thread::spawn(move || connection(listener.accept().unwrap().0));
        port
    }

    #[test]
    fn a_port_that_something_else_has_taken_is_told_from_a_server_and_from_silence() {
        let now: jiff::Timestamp = "2026-11-22T20:00:00Z".parse().unwrap();
        let text = include_bytes!("../../../spec/examples/three-masters.yaml");
        let manifest = quorate_model::manifest::parse::parse("manifest.yaml", text).unwrap().manifest;
        let authority = Authority::create(&profile::serving_authority(now)).unwrap();
        let profile = profile::api_server(&manifest, manifest.servers().next().unwrap(), &[], now);
        let bundle = authority.issue(&profile).unwrap();
        let certificate = CertificateDer::from_pem_slice(bundle.certificate().as_bytes()).unwrap();
        let key = PrivateKeyDer::from_pem_slice(bundle.key().as_bytes()).unwrap();
        let server = ServerConfig::builder_with_provider(quorate_base::tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)
            .unwrap();
        let port = with_one(move |mut stream| {
            let mut connection = ServerConnection::new(Arc::new(server)).unwrap();
            while connection.is_handshaking() && connection.complete_io(&mut stream).is_ok() {}
            let _ = stream.read(&mut [0]);
        });
        let seen = look(port, &manifest.vip.addresses, Some(authority.certificate()));
        let renewed_from = profile.not_after.checked_sub(profile::RENEW_WITHIN).ok();
        let good = Seen::Certificate { not_after: profile.not_after, renewed_from, lacks: Vec::new(), foreign: false };
        assert_eq!(seen, good);
        for words in ["SSH-2.0-OpenSSH_10.0\r\n", "HTTP/1.0 400 Bad Request\r\n\r\n"] {
            let port = with_one(move |mut stream| {
                let _ = stream.write_all(words.as_bytes());
                while stream.read(&mut [0; 512]).is_ok_and(|read| read > 0) {}
            });
            assert!(matches!(look(port, &[], None), Seen::NoTls { .. }), "{words}");
        }
        let hangs_up = with_one(drop);
        let closed = {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            listener.local_addr().unwrap().port()
        };
        for port in [hangs_up, closed] {
            assert!(matches!(look(port, &[], None), Seen::Unknown { .. }));
        }
        let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert!(matches!(look(silent.local_addr().unwrap().port(), &[], None), Seen::Unknown { .. }));
    }
}
