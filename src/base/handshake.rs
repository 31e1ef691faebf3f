//! A blocking TLS handshake, as far as the certificate of the server.

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};
use std::io::{Error, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

/// The limit of connecting, of sending and of hearing, each. On loopback only a server that hangs needs it.
const LIMIT: Duration = Duration::from_secs(1);

pub fn builder() -> Result<rustls::ConfigBuilder<ClientConfig, rustls::WantsVerifier>, Error> {
    let builder = ClientConfig::builder_with_provider(crate::tls::provider());
    builder.with_safe_default_protocol_versions().map_err(Error::other)
}

pub fn shake(server: SocketAddr, config: ClientConfig, name: ServerName<'static>) -> Result<Vec<u8>, Error> {
    let mut stream = TcpStream::connect_timeout(&server, LIMIT)?;
    stream.set_read_timeout(Some(LIMIT))?;
    stream.set_write_timeout(Some(LIMIT))?;
    let mut connection = ClientConnection::new(Arc::new(config), name).map_err(Error::other)?;
    while connection.is_handshaking() {
        connection.complete_io(&mut stream).map_err(|error| {
            match error.get_ref().and_then(|cause| cause.downcast_ref()) {
                Some(rustls::Error::InvalidMessage(_)) => error,
                _ if error.kind() == ErrorKind::InvalidData => Error::other(error.to_string()),
                _ => error,
            }
        })?;
    }
    let certificates = connection.peer_certificates().unwrap_or_default();
    let first = certificates.first().ok_or_else(|| Error::other("it shows no certificate"))?;
    Ok(first.to_vec())
}
