//! The CA directory's record of every certificate that opens etcd. Nothing is ever removed from it.

use super::bundle::{Validity, issuer_of, parsed, serves_both_ways, signs_others};
use super::ca_directory::{CaDirectory, WorkshopError};
use super::keys::PublicKey;
use crate::durable;
use crate::ident::NodeName;
use crate::manifest::authority::CaCertificate;
use crate::manifest::serial::CertificateSerial;
use crate::manifest::{Identity, Master};
use crate::yaml::read::Scalar;
use jiff::Timestamp;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

type Result<T = ()> = std::result::Result<T, WorkshopError>;

/// A certificate that opens etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issued {
    /// The master that got it.
    pub master: NodeName,
    /// Its serial number.
    pub serial: CertificateSerial,
    /// Its key.
    pub key: PublicKey,
    /// The end of its validity.
    pub not_after: Timestamp,
    /// True for the master's own, false for its API server's.
    pub is_node: bool,
    der: Vec<u8>,
}

impl Issued {
    /// Returns those among the PEM blocks of `text`.
    pub fn all_in(text: &str, master: &NodeName) -> Vec<Self> {
        let read = |block: &pem::Pem| {
            let certificate = parsed(block.contents()).ok().filter(|it| !signs_others(it))?;
            let usage = certificate.extended_key_usage().ok()??.value;
            usage.client_auth.then(|| Self {
                master: master.clone(),
                serial: CertificateSerial::of(&certificate),
                key: PublicKey::new(certificate.public_key().raw),
                not_after: Validity::of(&certificate).not_after,
                is_node: usage.server_auth,
                der: block.contents().to_vec(),
            })
        };
        pem::parse_many(text).unwrap_or_default().iter().filter_map(read).collect()
    }
}

/// Returns the CA that signed the first master's certificate among the PEM blocks of `text`, which include that CA.
pub fn issuer(text: &str) -> Option<CaCertificate> {
    let blocks = pem::parse_many(text).ok()?;
    let is_node =
        |block: &&pem::Pem| parsed(block.contents()).is_ok_and(|it| !signs_others(&it) && serves_both_ways(&it));
    let node = blocks.iter().find(is_node)?;
    let mut authorities = blocks.iter().filter_map(|block| CaCertificate::from_text(&pem::encode(block)).ok());
    authorities.find(|ca| issuer_of(node.contents(), std::iter::once(ca.pem())).is_some())
}

impl CaDirectory {
    /// Returns the certificates that `apply` and `seed` would give `master` now.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn current(&self, master: &NodeName) -> Result<Vec<Issued>> {
        let [client, _] = self.etcd_client(master);
        self.certificates_in(&[self.bundle(master), client], master)
    }

    /// Returns all known certificates of this CA. Earlier releases left only the current ones.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn ledger(&self) -> Result<Vec<Issued>> {
        let mut all = Vec::new();
        for folder in [list(&self.place.join("issued"))?, list(&self.place.join("nodes"))?].concat() {
            let name = folder.file_name().and_then(|name| name.to_str()?.parse::<NodeName>().ok());
            let Some(master) = name.filter(|_| folder.is_dir()) else { continue };
            let mut files = list(&folder)?;
            files.retain(|file| file.extension().is_some_and(|kind| kind == "crt" || kind == "pem"));
            all.extend(self.certificates_in(&files, &master)?);
        }
        let ca = self.read(&self.ca())?.unwrap_or_default();
        let chain: Vec<String> = pem::parse_many(ca.as_bytes()).unwrap_or_default().iter().map(pem::encode).collect();
        all.retain(|issued| issuer_of(&issued.der, chain.iter().map(String::as_str)).is_some());
        Ok(all)
    }

    /// Records the certificates in `text`, and those that they are about to replace.
    pub(super) fn record(&self, master: &NodeName, text: &str) -> Result {
        let folder = self.place.join("issued").join(master.as_str());
        durable::directory(&self.place.join("issued"), 0o700)?;
        durable::directory(&folder, 0o700)?;
        for issued in [self.current(master)?, Issued::all_in(text, master)].concat() {
            let file = folder.join(format!("{}-{}.crt", issued.serial, issued.not_after.as_second()));
            if !file.exists() {
                durable::replace(
                    &file,
                    pem::encode(&pem::Pem::new("CERTIFICATE", issued.der)).as_bytes(),
                    0o644,
                    None,
                )?;
            }
        }
        Ok(())
    }

    /// Returns whether the keys under this master's name were made for a machine with another identity.
    ///
    /// # Errors
    /// The record cannot be read.
    pub fn is_of_other_machine(&self, master: &Master) -> Result<bool> {
        let recorded = self.read(&self.identity_file(master))?;
        Ok(recorded.is_some_and(|recorded| !recorded.lines().eq(identity(master).lines())))
    }

    /// Records the machine that has this master's keys.
    ///
    /// # Errors
    /// The record cannot be written.
    pub fn keep_identity(&self, master: &Master) -> Result {
        Ok(durable::replace(&self.identity_file(master), identity(master).as_bytes(), 0o644, None)?)
    }

    fn identity_file(&self, master: &Master) -> PathBuf {
        self.bundle(&master.name).with_file_name("identity")
    }

    fn certificates_in(&self, files: &[PathBuf], master: &NodeName) -> Result<Vec<Issued>> {
        let texts = files.iter().map(|file| self.read(file)).collect::<Result<Vec<_>>>()?;
        Ok(texts.iter().flatten().flat_map(|text| Issued::all_in(text, master)).collect())
    }
}

fn identity(master: &Master) -> String {
    let Identity { machine_id, mac, hostname, serial, uuid } = master.identity.clone();
    let values = [machine_id.map(|id| id.to_string()), mac.map(|mac| mac.to_string()), hostname, serial, uuid];
    values.into_iter().flatten().map(|value| value + "\n").collect()
}

fn list(folder: &Path) -> Result<Vec<PathBuf>> {
    let paths = |entries: std::fs::ReadDir| entries.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>();
    match std::fs::read_dir(folder).and_then(paths) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.map_err(|source| WorkshopError::Read { path: folder.to_owned(), source }),
    }
}
