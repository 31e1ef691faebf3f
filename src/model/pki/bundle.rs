//! The node bundle: one PEM file with a master's private key, its certificate, and the cluster CA, in that order; then,
//! where the manifest names an API server, the key and the certificate that this one shows to etcd; then, where quorate
//! makes them, the key and the certificate that it shows to its clients, and the CA that these trust.
//!
//! A bundle is not signed like a manifest: what it may do is bounded by the CA that the other masters trust. Before it
//! is put in force it is checked for all that etcd would trip over later, at 3 a.m. and in fewer words.

mod for_api;

use super::profile::{Profile, RENEW_WITHIN};
use crate::manifest::serial::CertificateSerial;
use crate::trust::moment;
use jiff::Timestamp;
use pem::Pem;
use quorate_base::ident::Digest;
use rcgen::{KeyPair, PublicKeyData};
use std::fmt;
use std::net::IpAddr;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, SubjectAlternativeName};
use x509_parser::prelude::FromDer;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};
use zeroize::Zeroizing;

pub use for_api::Served;
use for_api::{Client, Server};

/// No honest bundle is larger: eight PEM blocks of a few hundred bytes each.
pub const MOST_BYTES: usize = crate::manifest::MOST_BUNDLE_BYTES;

/// A private key with its certificate and the CA, in PEM, and what the certificates say.
#[derive(Clone, PartialEq, Eq)]
pub struct Bundle {
    key: Zeroizing<String>,
    certificate: String,
    /// The CA that issued the certificate.
    ca: String,
    /// CAs whose certificates count as well, as a manifest named them (`spec.pki.trust`); never of a dropped bundle.
    also: Vec<String>,
    client: Option<Client>,
    server: Option<Server>,
}

impl fmt::Debug for Bundle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bundle").field("certificate", &Digest::of(self.certificate.as_bytes())).finish_non_exhaustive()
    }
}

/// The reason why a bundle cannot be used by this master.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The file cannot be read.
    #[error("it cannot be read: {0}")]
    Unreadable(String),
    /// Its private key is sealed, and not for this machine.
    #[error("its private key cannot be opened here: {0}")]
    Sealed(String),
    /// It is not the three blocks that make a bundle.
    #[error("it is not a node bundle (private key, certificate, cluster CA): {0}")]
    Form(String),
    /// Key and certificate do not belong together.
    #[error("its private key does not belong to its certificate")]
    Key,
    /// The certificate was signed by another key.
    #[error("its certificate was not issued by its CA")]
    Issuer,
    /// The CA is not the one that the manifest pins.
    #[error("its CA has fingerprint sha256:{found}, the manifest pins sha256:{pinned} (spec.pki.ca)")]
    Authority {
        /// Of the bundle.
        found: Digest,
        /// Of the manifest.
        pinned: Digest,
    },
    /// The CA is not the one that this host belongs to.
    #[error(
        "its CA has fingerprint sha256:{found}, this host belongs to the CA sha256:{pinned} since its first bundle; \
         drop the bundle that 'quorate pki issue' makes with that CA ('quorate help trust' tells how a cluster changes \
         its CA)"
    )]
    Foreign {
        /// Of the bundle.
        found: Digest,
        /// Of this host.
        pinned: Digest,
    },
    /// The CA that this host belongs to cannot be read.
    #[error(
        "the CA that this host belongs to cannot be read ({0}); write the fingerprint of the cluster CA to spec.pki.ca"
    )]
    PinUnknown(String),
    /// Bundles of several CAs lie here, and nothing says which is the cluster's.
    #[error(
        "bundles of {0} different CAs lie on this host, and neither the manifest nor an earlier bundle says which is the \
         cluster's; remove the others, or write its fingerprint to spec.pki.ca"
    )]
    Ambiguous(usize),
    /// Its CA is another one than that of the bundle from the host's own provisioning.
    #[error("its CA is not that of '{}', which belongs to this host's provisioning", .0.display())]
    Outranked(std::path::PathBuf),
    /// It is another master's.
    #[error("it was issued to '{found}', this master is '{wanted}'")]
    Name {
        /// Its subject.
        found: String,
        /// This master.
        wanted: String,
    },
    /// Its key was stolen.
    #[error("its certificate {0} is revoked (spec.pki.revoked), and its key with it")]
    Revoked(CertificateSerial),
    /// It does not cover the master's address.
    #[error("its certificate does not cover this master's address {0}; issue it again with this manifest")]
    Address(IpAddr),
    /// It lacks names or addresses that the manifest asks for.
    #[error("its certificate does not cover {0}")]
    Covers(String),
    /// The part for the API server is of no use there.
    #[error("its certificate for the API server cannot be installed: {0}")]
    Client(String),
    /// It is no request for certificates, or a damaged one.
    #[error("it is not a complete certificate request: {0}; 'quorate enrol' on the master prints it again")]
    Request(String),
    /// The answer of a service that should have renewed it.
    #[error("its answer cannot be used: {0}")]
    Answer(String),
    /// A service renewed it for too short a time.
    #[error("the new certificate expires at {0}, so it is already due for renewal")]
    Short(Timestamp),
    /// Certificates without a key, none of them for a key of this host; each with its name and its first moment.
    #[error("it holds certificates of {}, and none that this host asked for", names_of(.0))]
    OfOthers(Vec<(String, Timestamp)>),
    /// The same, and one is for this master by name.
    #[error(
        "its certificate for '{0}' belongs to a key that this host does not have: another host asked for it, or this \
         one before it was reinstalled"
    )]
    OtherKey(String),
    /// It may not act as server and client.
    #[error("its certificate does not allow both server and client authentication")]
    Usage,
    /// Too early.
    #[error("its certificate is valid only from {0}; check this host's clock")]
    NotYet(Timestamp),
    /// Too late.
    #[error("its certificate expired at {0}; issue a new one with 'quorate apply --key KEY'")]
    Expired(Timestamp),
}

impl Fault {
    /// Returns whether key and certificate are useless with this fault. The others are a matter of dates or of what a
    /// manifest says: material that was in use goes on being used with them, and the peers judge it.
    pub fn disables(&self) -> bool {
        match self {
            Fault::Unreadable(_) | Fault::Sealed(_) | Fault::Form(_) | Fault::Key | Fault::Issuer => true,
            Fault::Name { .. } | Fault::Address(_) | Fault::Usage => true,
            // The other masters refuse it; its own data is still this master's.
            Fault::Revoked(_) => false,
            Fault::Authority { .. } | Fault::Foreign { .. } | Fault::PinUnknown(_) | Fault::Covers(_) => false,
            Fault::Ambiguous(_) | Fault::Outranked(_) | Fault::Client(_) => false,
            // Of something dropped, never of what is installed.
            Fault::Request(_) | Fault::OfOthers(_) | Fault::OtherKey(_) => false,
            Fault::Answer(_) | Fault::Short(_) => false,
            Fault::NotYet(_) | Fault::Expired(_) => false,
        }
    }
}

/// Returns the names of certificates, each once.
fn names_of(issued: &[(String, Timestamp)]) -> String {
    let names: std::collections::BTreeSet<&str> = issued.iter().map(|(name, _)| name.as_str()).collect();
    if names.is_empty() { "no master".into() } else { names.into_iter().collect::<Vec<_>>().join(", ") }
}

/// The requirements on a bundle.
#[derive(Debug, Clone, Copy)]
pub struct Expected<'a> {
    /// The master.
    pub name: &'a str,
    /// Its address.
    pub address: IpAddr,
    /// The CA, when it is pinned.
    pub ca: Option<Digest>,
    /// Certificates that the manifest revokes.
    pub revoked: &'a [CertificateSerial],
}

/// From when until when a certificate is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// First moment.
    pub not_before: Timestamp,
    /// Last moment.
    pub not_after: Timestamp,
}

impl Validity {
    /// Returns that of a certificate.
    pub fn of(certificate: &X509Certificate<'_>) -> Self {
        let validity = certificate.validity();
        let [not_before, not_after] = [validity.not_before, validity.not_after].map(|at| moment::unix(at.timestamp()));
        Self { not_before, not_after }
    }

    /// Returns from when on it is renewed: 30 days before its end, or a third of a shorter validity.
    pub fn renewed_from(&self) -> Timestamp {
        let third = self.not_after.duration_since(self.not_before) / 3;
        self.not_after.checked_sub(third.min(RENEW_WITHIN)).unwrap_or(self.not_after)
    }

    /// Returns whether it is renewed at `now`: status begins to remind, a master to ask, and the workstation to issue
    /// it anew.
    pub fn is_due(&self, now: Timestamp) -> bool {
        now >= self.renewed_from()
    }
}

impl Bundle {
    /// Returns a bundle of these PEM blocks, just issued.
    pub(super) fn new(key: String, certificate: String, ca: String) -> Self {
        Self { key: Zeroizing::new(key), certificate, ca, also: Vec::new(), client: None, server: None }
    }

    /// Reads the three blocks, and those for an API server where they follow. It brings one CA of the cluster: nothing
    /// that is not signed adds another.
    ///
    /// # Errors
    /// When they are not there, in this order.
    pub fn read(text: &[u8]) -> Result<Self, Fault> {
        let bundle = Self::read_installed(text)?;
        match bundle.also.len() {
            0 => Ok(bundle),
            more => Err(Fault::Form(format!(
                "it holds {} CA certificates; list additional CAs in the manifest (spec.pki.trust)",
                more + 1
            ))),
        }
    }

    /// Reads what is installed: its CA may be followed by others that a manifest named.
    ///
    /// # Errors
    /// As [`Bundle::read`].
    pub fn read_installed(text: &[u8]) -> Result<Self, Fault> {
        let blocks = pem::parse_many(text).map_err(|error| Fault::Form(error.to_string()))?;
        let labels: Vec<&str> = blocks.iter().map(Pem::tag).collect();
        // Each part begins with its key.
        let mut parts = labels.chunk_by(|_, next| *next != "PRIVATE KEY");
        let own = parts.next().unwrap_or_default();
        let (client, server, more) = (parts.next(), parts.next(), parts.next());
        let authorities = match own {
            ["PRIVATE KEY", "CERTIFICATE", authorities @ ..] if !authorities.is_empty() => authorities,
            _ => &[],
        };
        let known = authorities.iter().all(|label| *label == "CERTIFICATE")
            && client.is_none_or(|client| client == ["PRIVATE KEY", "CERTIFICATE"])
            && server.is_none_or(|server| server == ["PRIVATE KEY", "CERTIFICATE", "CERTIFICATE"])
            && more.is_none();
        if authorities.is_empty() || !known {
            let found = if labels.is_empty() { "nothing".to_owned() } else { labels.join(", ") };
            return Err(Fault::Form(format!("it holds {found}")));
        }
        // Written anew, block by block: comments and white space between them have no meaning.
        let mut written = blocks.iter().map(pem::encode);
        let mut next = || written.next().unwrap_or_default();
        let (key, certificate, ca) = (Zeroizing::new(next()), next(), next());
        let also = authorities.iter().skip(1).map(|_| next()).collect();
        let client = client.map(|_| Client { key: Zeroizing::new(next()), certificate: next() });
        let server = server.map(|_| Server { key: Zeroizing::new(next()), certificate: next(), ca: next() });
        let bundle = Self { key, certificate, ca, also, client, server };
        bundle.validity()?;
        Ok(bundle)
    }

    /// Returns the private key, PEM.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the certificate, PEM.
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Returns the CA that issued its certificate, PEM.
    pub fn ca(&self) -> &str {
        &self.ca
    }

    /// Returns every CA whose certificates count here, PEM: its own first.
    pub fn authorities(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.ca.as_str()).chain(self.also.iter().map(String::as_str))
    }

    /// Returns the same with these CAs beside its own.
    #[must_use]
    pub fn trusting(self, also: Vec<String>) -> Self {
        Self { also, ..self }
    }

    /// Returns when its certificate is valid.
    ///
    /// # Errors
    /// When its certificate cannot be read.
    pub fn validity(&self) -> Result<Validity, Fault> {
        validity(&self.certificate)
    }

    /// Returns when its CA is valid.
    ///
    /// # Errors
    /// When the CA's certificate cannot be read.
    pub fn authority_validity(&self) -> Result<Validity, Fault> {
        validity(&self.ca)
    }

    /// Returns everything that keeps it from serving as `expected` at `now`; nothing when it is good.
    pub fn faults(&self, expected: &Expected<'_>, now: Timestamp) -> Vec<Fault> {
        match self.examine(expected, now) {
            Ok(faults) => faults,
            Err(fault) => vec![fault],
        }
    }

    /// Returns the names and addresses of `profile` that its certificate does not cover, each as a word.
    ///
    /// # Errors
    /// When its certificate cannot be read.
    pub fn lacks(&self, profile: &Profile) -> Result<Vec<String>, Fault> {
        lacks(&self.certificate, profile)
    }

    fn examine(&self, expected: &Expected<'_>, now: Timestamp) -> Result<Vec<Fault>, Fault> {
        let (node, ca) = (der(&self.certificate)?, der(&self.ca)?);
        let (certificate, authority) = (parsed(&node)?, parsed(&ca)?);
        let key = KeyPair::from_pem(&self.key).map_err(|error| Fault::Form(error.to_string()))?;
        let validity = self.validity()?;
        let found = Digest::of(&ca);
        let name = common_name(&certificate);
        let mut faults = Vec::new();
        let mut require = |good: bool, fault: Fault| {
            if !good {
                faults.push(fault);
            }
        };
        require(key.der_bytes() == certificate.public_key().subject_public_key.data.as_ref(), Fault::Key);
        require(certificate.verify_signature(Some(authority.public_key())).is_ok(), Fault::Issuer);
        if let Some(pinned) = expected.ca {
            require(found == pinned, Fault::Authority { found, pinned });
        }
        require(name == expected.name, Fault::Name { found: name.clone(), wanted: expected.name.to_owned() });
        let serial = CertificateSerial::of(&certificate);
        require(!expected.revoked.contains(&serial), Fault::Revoked(serial.clone()));
        require(covers(&certificate, expected.address), Fault::Address(expected.address));
        require(serves_both_ways(&certificate), Fault::Usage);
        require(now >= validity.not_before, Fault::NotYet(validity.not_before));
        require(now <= validity.not_after, Fault::Expired(validity.not_after));
        Ok(faults)
    }
}

/// Returns the fingerprint of a CA certificate as `spec.pki.ca` pins it: SHA-256 of its DER form.
///
/// # Errors
/// When the text is no certificate.
pub fn fingerprint(ca: &str) -> Result<Digest, Fault> {
    der(ca).map(|der| Digest::of(&der))
}

/// Returns the fingerprint of that one of `authorities` (PEM) which issued `certificate` (DER).
pub fn issuer_of<'a>(certificate: &[u8], authorities: impl Iterator<Item = &'a str>) -> Option<Digest> {
    let certificate = parsed(certificate).ok()?;
    let mut known = authorities.filter_map(|pem| der(pem).ok());
    let issued = |ca: &Vec<u8>| parsed(ca).is_ok_and(|ca| certificate.verify_signature(Some(ca.public_key())).is_ok());
    known.find(issued).map(|ca| Digest::of(&ca))
}

pub fn validity(certificate: &str) -> Result<Validity, Fault> {
    let der = der(certificate)?;
    Ok(Validity::of(&parsed(&der)?))
}

pub(super) fn lacks(certificate: &str, profile: &Profile) -> Result<Vec<String>, Fault> {
    let der = der(certificate)?;
    let certificate = parsed(&der)?;
    let addresses = profile.addresses.iter().filter(|address| !covers(&certificate, **address));
    let names = profile.names.iter().filter(|name| !names(&certificate, name));
    Ok(addresses.map(ToString::to_string).chain(names.cloned()).collect())
}

/// Returns the DER form of a PEM block.
pub fn der(block: &str) -> Result<Vec<u8>, Fault> {
    pem::parse(block).map(Pem::into_contents).map_err(|error| Fault::Form(error.to_string()))
}

/// Reads a certificate in DER form.
pub fn parsed(der: &[u8]) -> Result<X509Certificate<'_>, Fault> {
    X509Certificate::from_der(der).map(|(_, certificate)| certificate).map_err(|error| Fault::Form(error.to_string()))
}

pub fn common_name(certificate: &X509Certificate<'_>) -> String {
    subject(certificate.subject()).0
}

/// Returns the common name and the organisation of a subject; empty where it has none.
pub(super) fn subject(subject: &X509Name<'_>) -> (String, String) {
    let text = |found: Option<&AttributeTypeAndValue<'_>>| {
        found.and_then(|name| name.as_str().ok()).unwrap_or_default().to_owned()
    };
    (text(subject.iter_common_name().next()), text(subject.iter_organization().next()))
}

/// Returns whether a certificate is that of a CA.
pub(super) fn signs_others(certificate: &X509Certificate<'_>) -> bool {
    certificate.basic_constraints().ok().flatten().is_some_and(|found| found.value.ca)
}

/// Returns the addresses among the names of a certificate or a request.
pub(crate) fn addresses(names: &SubjectAlternativeName<'_>) -> Vec<IpAddr> {
    let address = |name: &GeneralName<'_>| match name {
        GeneralName::IPAddress(octets) => <[u8; 4]>::try_from(*octets)
            .map(IpAddr::from)
            .or_else(|_| <[u8; 16]>::try_from(*octets).map(IpAddr::from))
            .ok(),
        _ => None,
    };
    names.general_names.iter().filter_map(address).collect()
}

/// Returns the DNS names and addresses of a certificate, in lower case.
pub fn alternative_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let Some(extension) = certificate.subject_alternative_name().ok().flatten() else { return Vec::new() };
    let names = extension.value.general_names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        _ => None,
    });
    names.chain(addresses(extension.value).iter().map(IpAddr::to_string)).collect()
}

/// Says whether `address` is among the names of a certificate.
pub(super) fn covers(certificate: &X509Certificate<'_>, address: IpAddr) -> bool {
    let names = certificate.subject_alternative_name().ok().flatten();
    names.is_some_and(|extension| addresses(extension.value).contains(&address))
}

fn names(certificate: &X509Certificate<'_>, name: &str) -> bool {
    certificate.subject_alternative_name().ok().flatten().is_some_and(|extension| {
        let names = &extension.value.general_names;
        names.iter().any(|found| matches!(found, GeneralName::DNSName(found) if *found == name))
    })
}

pub(super) fn serves_both_ways(certificate: &X509Certificate<'_>) -> bool {
    certificate
        .extended_key_usage()
        .ok()
        .flatten()
        .is_some_and(|extension| extension.value.server_auth && extension.value.client_auth)
}

#[cfg(test)]
mod tests;
