//! Checks the API server's certificate from the workstation.

use quorate_base::handshake::{builder, shake};
use rustls::pki_types::ServerName;
use std::io::Error;
use std::net::ToSocketAddrs;

/// Checks that a server at `host` has a certificate for that name from the CA in the PEM text `ca`.
///
/// # Errors
/// None has, or none answers.
pub fn verify(host: &str, port: u16, ca: &str) -> Result<(), Error> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(
        pem::parse_many(ca).map_err(Error::other)?.into_iter().map(|it| it.into_contents().into()),
    );
    let config = builder()?.with_root_certificates(roots).with_no_client_auth();
    let name = ServerName::try_from(host.to_owned()).map_err(Error::other)?;
    let works = (host, port).to_socket_addrs()?.any(|server| shake(server, config.clone(), name.clone()).is_ok());
    works.then_some(()).ok_or_else(|| Error::other("no server has a valid certificate"))
}
