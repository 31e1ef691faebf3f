//! A master's request for certificates: one PKCS #10 request (RFC 2986) for each of its keys, in one PEM file. It holds
//! no secret. Each is signed with its own key, so whoever sends it has that key; that it is *this* master who does, an
//! operator says, by the fingerprint that the master shows.

use super::bundle::{Fault, addresses, subject};
use super::issue::IssueError;
use super::keys::{Fingerprint, Keys, PublicKey, Role};
use quorate_base::ident::{ClusterId, NodeName};
use rcgen::{CertificateParams, DnType, SanType};
use std::net::IpAddr;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::FromDer;

/// The name of each of its PEM blocks.
const LABEL: &str = "CERTIFICATE REQUEST";

/// No honest request is larger: three blocks of some 500 bytes.
pub const MOST_BYTES: usize = 16 * 1024;

/// The master that asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Asker {
    /// Its cluster.
    pub cluster: ClusterId,
    /// Its name.
    pub name: NodeName,
    /// Its address.
    pub address: IpAddr,
}

/// A request as it was read; its signatures are good.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The cluster that it names.
    pub cluster: String,
    /// The master that it names.
    pub name: String,
    /// The addresses that it names.
    pub addresses: Vec<IpAddr>,
    /// The public keys, in the order of [`Role`].
    pub keys: Vec<PublicKey>,
}

impl Request {
    /// Returns the text by which `asker` asks for a certificate for each of `keys`.
    ///
    /// # Errors
    /// When a key cannot sign.
    pub fn write(asker: &Asker, keys: &Keys) -> Result<String, IssueError> {
        let make = |error| IssueError::Make(asker.name.to_string(), error);
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, asker.name.to_string());
        params.distinguished_name.push(DnType::OrganizationName, asker.cluster.to_string());
        params.subject_alt_names = vec![SanType::IpAddress(asker.address)];
        let pairs = keys.pairs().map_err(|fault| IssueError::Unusable(fault.to_string()))?;
        let texts = pairs.iter().map(|(pair, _)| params.serialize_request(pair).and_then(|made| made.pem()));
        texts.collect::<Result<String, _>>().map_err(make)
    }

    /// Reads one, and checks that whoever wrote it has its keys.
    ///
    /// # Errors
    /// When it is damaged, or something else.
    pub fn read(text: &[u8]) -> Result<Self, Fault> {
        let form = |why: &str| Fault::Request(why.to_owned());
        let blocks = pem::parse_many(text).map_err(|error| Fault::Request(error.to_string()))?;
        if let Some(other) = blocks.iter().find(|block| block.tag() != LABEL) {
            return Err(Fault::Request(format!("it holds a PEM block of '{}'", other.tag().escape_default())));
        }
        let mut read: Option<Self> = None;
        for block in &blocks {
            let (_, request) = X509CertificationRequest::from_der(block.contents())
                .map_err(|error| Fault::Request(error.to_string()))?;
            request.verify_signature().map_err(|_| form("its signature is not that of its key"))?;
            let info = &request.certification_request_info;
            let (name, cluster) = subject(&info.subject);
            let extensions = request.requested_extensions().into_iter().flatten();
            let addresses = extensions.flat_map(|extension| match extension {
                ParsedExtension::SubjectAlternativeName(names) => addresses(names),
                _ => Vec::new(),
            });
            let one = Self { cluster, name, addresses: addresses.collect(), keys: Vec::new() };
            let all = read.get_or_insert_with(|| one.clone());
            if (&all.cluster, &all.name, &all.addresses) != (&one.cluster, &one.name, &one.addresses) {
                return Err(form("its parts name different masters"));
            }
            all.keys.push(PublicKey::new(info.subject_pki.raw));
        }
        match read {
            Some(request) if request.keys.len() <= Role::MOST => Ok(request),
            Some(_) => Err(form("it has more parts than a master has keys")),
            None => Err(form("it holds no request")),
        }
    }

    /// Returns what the operator compares with what the master shows.
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.keys)
    }

    /// Returns whether `asker` made it with `keys`.
    pub fn is(&self, asker: &Asker, keys: &[PublicKey]) -> bool {
        let Asker { cluster, name, address } = asker;
        self.cluster == cluster.to_string()
            && self.name == name.as_str()
            && self.addresses == [*address]
            && self.keys == keys
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asker() -> Asker {
        Asker {
            cluster: "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(),
            name: "m1".parse().unwrap(),
            address: "10.20.0.11".parse().unwrap(),
        }
    }

    #[test]
    fn a_request_reads_as_it_was_written() {
        let keys = Keys::default().completed(3).unwrap();
        let text = Request::write(&asker(), &keys).unwrap();
        let read = Request::read(text.as_bytes()).unwrap();
        assert!(read.is(&asker(), &keys.public().unwrap()), "{read:?}");
        assert!(!read.is(&asker(), &keys.public().unwrap()[..2]));
        assert!(!read.is(&Asker { name: "m2".parse().unwrap(), ..asker() }, &keys.public().unwrap()));
        assert!(text.len() < MOST_BYTES && !text.contains("PRIVATE"));
    }

    #[test]
    fn what_is_damaged_or_something_else_is_no_request() {
        let keys = Keys::default().completed(1).unwrap();
        let text = Request::write(&asker(), &keys).unwrap();
        let other = Request::write(&Asker { name: "m2".parse().unwrap(), ..asker() }, &keys).unwrap();
        let why = |text: &[u8]| Request::read(text).unwrap_err().to_string();
        assert!(why(b"").contains("it holds no request"));
        assert!(why(keys.to_pem().as_bytes()).contains("it holds a PEM block of 'PRIVATE KEY'"));
        assert!(why([text.as_str(), &other].concat().as_bytes()).contains("different masters"));
        assert!(why(text.repeat(4).as_bytes()).contains("more parts"));
        // Another name below the same signature.
        let mut forged = pem::parse(&text).unwrap().into_contents();
        let at = forged.windows(2).position(|pair| pair == b"m1").unwrap();
        forged[at + 1] = b'2';
        let forged = pem::encode(&pem::Pem::new(LABEL, forged));
        assert!(why(forged.as_bytes()).contains("its signature is not that of its key"));
        for cut in [10, text.len() / 2, text.len() - 10] {
            assert!(Request::read(&text.as_bytes()[..cut]).is_err(), "{cut}");
        }
    }
}
