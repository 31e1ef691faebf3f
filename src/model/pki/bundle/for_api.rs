//! The part of a bundle that is for the API server beside its master, and the decision whether it is of use there.

use super::{Bundle, Fault, Profile, Validity, der, lacks, parsed, validity};
use rcgen::{KeyPair, PublicKeyData};
use x509_parser::extensions::ExtendedKeyUsage;
use zeroize::Zeroizing;

/// The key and certificate that the API server beside this master shows to etcd.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Client {
    pub key: Zeroizing<String>,
    pub certificate: String,
}

/// The key and certificate that it shows to its clients, and the CA by which they verify that. That CA signs nothing
/// of etcd: the key of a server of etcd would be of no less use to its user than a vote.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Server {
    pub key: Zeroizing<String>,
    pub certificate: String,
    pub ca: String,
}

/// Key, certificate and CA of an API server, PEM.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Served<'a> {
    /// Its key.
    pub key: &'a str,
    /// Its certificate.
    pub certificate: &'a str,
    /// The CA that its clients trust.
    pub ca: &'a str,
}

impl Bundle {
    /// Returns the whole file.
    pub fn to_pem(&self) -> Zeroizing<String> {
        let (key, certificate) = self.client().unwrap_or_default();
        let served = self.server().map(|served| [served.key, served.certificate, served.ca]).unwrap_or_default();
        let authorities: String = self.authorities().collect();
        let parts = [self.key(), self.certificate(), &authorities, key, certificate];
        Zeroizing::new([parts.concat(), served.concat()].concat())
    }

    /// Returns the same with what an API server shows to etcd: key and certificate of `client`.
    pub fn with_client(self, client: &Bundle) -> Self {
        let client = Client { key: client.key.clone(), certificate: client.certificate.clone() };
        Self { client: Some(client), ..self }
    }

    /// Returns the same with what an API server shows to its clients: key, certificate and CA of `server`.
    pub fn with_server(self, server: &Bundle) -> Self {
        let server = Server { key: server.key.clone(), certificate: server.certificate.clone(), ca: server.ca.clone() };
        Self { server: Some(server), ..self }
    }

    /// Returns key and certificate that an API server shows to etcd, PEM.
    pub fn client(&self) -> Option<(&str, &str)> {
        self.client.as_ref().map(|client| (client.key.as_str(), client.certificate.as_str()))
    }

    /// Returns what an API server shows to its clients.
    pub fn server(&self) -> Option<Served<'_>> {
        let Server { key, certificate, ca } = self.server.as_ref()?;
        Some(Served { key, certificate, ca })
    }

    /// Returns why what it holds for an API server to show to etcd is not handed over; nothing when it can be, or when
    /// it holds none. A date is no reason: etcd judges that.
    pub fn client_fault(&self) -> Option<Fault> {
        let (key, certificate) = self.client()?;
        // A peer's key is for root alone.
        let is_client = |found: &ExtendedKeyUsage<'_>| found.client_auth && !found.server_auth;
        let foreign = "its certificate was not issued by the cluster CA";
        let misused = "its certificate must allow client authentication only";
        examined([key, certificate, &self.ca], foreign, misused, is_client).err().map(Fault::Client)
    }

    /// Returns the same of what an API server shows to its clients.
    pub fn server_fault(&self) -> Option<Fault> {
        let Served { key, certificate, ca } = self.server()?;
        let is_server = |found: &ExtendedKeyUsage<'_>| found.server_auth && !found.client_auth;
        let foreign = "its certificate was not issued by the CA beside it";
        let misused = "its certificate must allow server authentication only";
        examined([key, certificate, ca], foreign, misused, is_server).err().map(Fault::Client)
    }

    /// Returns the names and addresses of `profile` that what an API server shows to its clients does not cover.
    ///
    /// # Errors
    /// When the certificate cannot be read.
    pub fn server_lacks(&self, profile: &Profile) -> Result<Vec<String>, Fault> {
        self.server().map_or_else(|| Ok(Vec::new()), |served| lacks(served.certificate, profile))
    }

    /// Returns when what an API server shows to its clients is valid.
    pub fn server_validity(&self) -> Option<Validity> {
        validity(self.server()?.certificate).ok()
    }
}

/// An error where key, certificate and CA do not belong together, or the certificate has another use than it should.
fn examined(
    [key, certificate, ca]: [&str; 3],
    foreign: &str,
    misused: &str,
    is_fit: impl Fn(&ExtendedKeyUsage<'_>) -> bool,
) -> Result<(), String> {
    let words = |fault: Fault| fault.to_string();
    let (shown, ca) = (der(certificate).map_err(words)?, der(ca).map_err(words)?);
    let (certificate, authority) = (parsed(&shown).map_err(words)?, parsed(&ca).map_err(words)?);
    let key = KeyPair::from_pem(key).map_err(|error| words(Fault::Form(error.to_string())))?;
    if key.der_bytes() != certificate.public_key().subject_public_key.data.as_ref() {
        return Err("its private key does not belong to its certificate".into());
    }
    if certificate.verify_signature(Some(authority.public_key())).is_err() {
        return Err(foreign.into());
    }
    if certificate.extended_key_usage().ok().flatten().is_some_and(|found| is_fit(found.value)) {
        Ok(())
    } else {
        Err(misused.into())
    }
}
