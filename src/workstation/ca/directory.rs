//! The directory on the administrator's workstation where the CA and the bundles live.
//!
//! ```text
//! pki/                  0700
//! ├── cluster           0644  the id and name of the cluster that it belongs to
//! ├── ca.crt            0644  pin its fingerprint in spec.pki.ca
//! ├── ca.key            0600  never leaves this directory
//! ├── apiserver-ca.crt  0644  what clients of API servers trust, where quorate makes their certificates
//! ├── apiserver-ca.key  0600  never leaves this directory
//! ├── node.pem          0644  certificates of all masters that made their own keys: goes to each of them, no secret
//! ├── issued/m1/        0700  every certificate that opens etcd, kept for its revocation
//! └── nodes/m1/
//!     ├── identity                        0644  the machine that the keys are for
//!     ├── orders.json                     0644  the requests to replace the installed keys
//!     ├── node.pem                        0600  goes to master m1, nowhere else (without a key where m1 made its own)
//!     ├── apiserver-etcd-client.crt       0644  goes to the API server of m1
//!     └── apiserver-etcd-client.key       0600  the same
//! ```

use quorate_base::durable;
use quorate_base::durable::DurableError;
use quorate_base::ident::{Digest, NodeName};
use quorate_model::pki::bundle::{Bundle, Fault, MOST_BYTES};
use quorate_model::pki::certificates::Certificates;
use quorate_model::pki::issue::{Authority, IssueError};
use quorate_model::pki::keys::{Keys, PublicKey};
use quorate_model::pki::locked;
use quorate_model::pki::locked::LockError;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::{fmt, fs};
use zeroize::Zeroizing;

pub(super) type Result<T = (), E = CaDirectoryError> = std::result::Result<T, E>;

/// The reason why the directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CaDirectoryError {
    /// A CA is there already.
    #[error("'{}' exists already; a cluster keeps its CA, and another cluster gets another directory", .0.display())]
    Exists(PathBuf),
    /// It has the CA of another cluster.
    #[error(
        "'{}' belongs to the cluster {}, and this manifest is of another one; run this command in a folder that has only \
         that manifest, and if its cluster is new, remove 'spec.pki.ca'. If both clusters already use this CA, add a line \
         with this one's id and name to the file 'cluster' there",
        .0.display(),
        .1
    )]
    OtherCluster(PathBuf, String),
    /// There is no CA.
    #[error("there is no cluster CA in '{}'; make one with 'quorate pki init'", .0.display())]
    NoAuthority(PathBuf),
    /// One of the two files of the CA is gone.
    #[error(
        "'{}' is missing, and '{}' is there; put it back from your copy ('quorate help trust' tells how a cluster gets \
         another CA when there is none)",
        .0.display(),
        .1.display()
    )]
    HalfAuthority(PathBuf, PathBuf),
    /// The CA of API servers is gone, and masters have certificates of it.
    #[error(
        "'{}' and '{}' are not both there, and masters have certificates of that CA; put them back, or move \
         every 'nodes/*/node.pem' away and run 'quorate pki issue --renew', whereupon clients of the API servers have to trust another CA",
        .0.display(),
        .1.display()
    )]
    NoServingAuthority(PathBuf, PathBuf),
    /// A file cannot be read.
    #[error("cannot read '{}'", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The CA's files cannot be used.
    #[error("the CA '{}' cannot be used", place.display())]
    Authority {
        /// Its certificate.
        place: PathBuf,
        /// The cause.
        #[source]
        source: IssueError,
    },
    /// The CA's key is below another passphrase, or below one that was not given.
    #[error("the private key '{}' cannot be used", .0.display())]
    Locked(PathBuf, #[source] LockError),
    /// The random source does not answer.
    #[error("the system's random source does not answer: {0}")]
    Random(getrandom::Error),
    /// A file cannot be written.
    #[error(transparent)]
    Durable(#[from] DurableError),
}

/// One of the directory's two CAs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaKind {
    /// Masters, and clients of etcd.
    Cluster,
    /// Certificates that API servers show to their clients, and nothing of etcd.
    ApiServers,
}

impl CaKind {
    fn stem(self) -> &'static str {
        match self {
            CaKind::Cluster => "ca",
            CaKind::ApiServers => "apiserver-ca",
        }
    }
}

/// The directory.
#[derive(Clone)]
pub struct CaDirectory {
    pub(super) place: PathBuf,
    /// The passphrase of its keys, where they have one.
    passphrase: Option<Zeroizing<String>>,
    /// The certificates of the cluster's CAs, in PEM.
    pub(super) known: String,
}

impl fmt::Debug for CaDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CaDirectory").field("place", &self.place).finish_non_exhaustive()
    }
}

impl CaDirectory {
    /// Returns the CA directory in `place`, which need not exist yet.
    pub fn at(place: &Path) -> Self {
        Self { place: place.to_owned(), passphrase: None, known: String::new() }
    }

    /// Returns the same with the cluster's CAs, which stand in for a certificate that is missing beside its key.
    #[must_use]
    pub fn knowing(self, known: String) -> Self {
        Self { known, ..self }
    }

    /// Returns its path.
    pub fn path(&self) -> &Path {
        &self.place
    }

    pub(super) fn authority_text(&self, signs: CaKind) -> Result<Option<String>> {
        let known = || (self.key(signs).exists() && !self.known.is_empty()).then(|| self.known.clone());
        Ok(self.read(&self.certificate(signs))?.map(|text| text.to_string()).or_else(known))
    }

    /// Writes the missing certificates of the CAs whose keys it can open.
    pub fn restore_certificates(&self) -> Result {
        for signs in [CaKind::Cluster, CaKind::ApiServers].into_iter().filter(|it| !self.certificate(*it).exists()) {
            if let Ok(authority) = self.authority(signs) {
                durable::replace(&self.certificate(signs), authority.certificate().as_bytes(), 0o644, None)?;
            }
        }
        Ok(())
    }

    /// Returns the same, with the passphrase of its keys: those that are there, and those that it will keep.
    #[must_use]
    pub fn with_passphrase(self, passphrase: Zeroizing<String>) -> Self {
        Self { passphrase: Some(passphrase), ..self }
    }

    /// Returns whether the key of the cluster CA is below a passphrase.
    ///
    /// # Errors
    /// When it is there and cannot be read.
    pub fn is_locked(&self) -> Result<bool> {
        Ok(self.read(&self.key(CaKind::Cluster))?.is_some_and(|key| locked::is_locked(&key)))
    }

    /// Returns where the certificate of the cluster CA lies.
    pub fn ca(&self) -> PathBuf {
        self.certificate(CaKind::Cluster)
    }

    /// Returns the fingerprint of the cluster CA without opening its key; none if either file is missing. Of a chain,
    /// that is the certificate that is `pinned`, or else the first.
    ///
    /// # Errors
    /// When a file is there and cannot be read.
    pub fn fingerprint(&self, pinned: Option<Digest>) -> Result<Option<Digest>> {
        self.fingerprint_of(CaKind::Cluster, pinned)
    }

    /// Does the same for either CA.
    pub fn fingerprint_of(&self, signs: CaKind, pinned: Option<Digest>) -> Result<Option<Digest>> {
        let text = self.authority_text(signs)?.filter(|_| self.key(signs).exists()).unwrap_or_default();
        let blocks = pem::parse_many(text.as_bytes()).unwrap_or_default();
        let chain: Vec<_> = blocks.iter().map(|block| Digest::of(block.contents())).collect();
        Ok(pinned.filter(|pinned| chain.contains(pinned)).or(chain.first().copied()))
    }

    /// Moves the cluster CA's files into a folder named after it, and returns that.
    ///
    /// # Errors
    /// When the directory cannot be written.
    pub fn archive_authority(&self, ca: Digest) -> Result<PathBuf> {
        let folder = self.place.join(format!("replaced-{}", ca.short()));
        durable::directory(&folder, 0o700)?;
        for file in [self.key(CaKind::Cluster), self.ca()].into_iter().filter(|file| file.exists()) {
            let to = folder.join(file.file_name().unwrap_or_default());
            fs::rename(&file, to).map_err(durable::failed("archive", &file))?;
        }
        durable::sync_directory(&folder)?;
        Ok(folder)
    }

    /// Returns where the certificate of a CA lies.
    pub fn certificate(&self, signs: CaKind) -> PathBuf {
        self.file(signs, ".crt", ".pem")
    }

    /// Returns where its private key lies.
    pub fn key(&self, signs: CaKind) -> PathBuf {
        self.file(signs, ".key", "-key.pem")
    }

    /// Returns a file of a CA under our name, or under cfssl's where only that exists.
    fn file(&self, signs: CaKind, ours: &str, cfssl: &str) -> PathBuf {
        let [ours, cfssl] = [ours, cfssl].map(|end| self.place.join(format!("{}{end}", signs.stem())));
        if !ours.exists() && cfssl.exists() { cfssl } else { ours }
    }

    /// Returns where a master's bundle lies.
    pub fn bundle(&self, master: &NodeName) -> PathBuf {
        self.place.join("nodes").join(master.as_str()).join(quorate_model::manifest::DROPPED_BUNDLE)
    }

    /// Keeps a new CA.
    ///
    /// # Errors
    /// When there is one already, or the directory cannot be written.
    pub fn keep_authority(&self, signs: CaKind, authority: &Authority) -> Result {
        let (key, certificate) = (self.key(signs), self.certificate(signs));
        if let Some(path) = [&key, &certificate].into_iter().find(|path| fs::symlink_metadata(path).is_ok()) {
            return Err(CaDirectoryError::Exists(path.clone()));
        }
        durable::directory(&self.place, 0o700)?;
        self.hide_from_git()?;
        let text = match &self.passphrase {
            None => authority.key(),
            Some(passphrase) => {
                let (mut salt, mut iv) = ([0; 16], [0; 16]);
                getrandom::fill(&mut salt).and_then(|()| getrandom::fill(&mut iv)).map_err(CaDirectoryError::Random)?;
                let text = locked::lock(&authority.key(), passphrase, salt, iv);
                Zeroizing::new(text.map_err(|error| CaDirectoryError::Locked(key.clone(), error))?)
            }
        };
        durable::replace(&certificate, authority.certificate().as_bytes(), 0o644, None)?;
        Ok(durable::replace(&key, text.as_bytes(), 0o600, None)?)
    }

    /// Returns the CA that is kept here.
    ///
    /// # Errors
    /// When there is none or it cannot be used.
    pub fn authority(&self, signs: CaKind) -> Result<Authority> {
        let (place, key_file) = (self.certificate(signs), self.key(signs));
        let (certificate, key) = match (self.authority_text(signs)?, self.read(&key_file)?) {
            (Some(certificate), Some(key)) => (certificate, key),
            _ if signs == CaKind::ApiServers => return Err(CaDirectoryError::NoServingAuthority(place, key_file)),
            (Some(_), None) => return Err(CaDirectoryError::HalfAuthority(key_file, place)),
            (None, Some(_)) => return Err(CaDirectoryError::HalfAuthority(place, key_file)),
            (None, None) => return Err(CaDirectoryError::NoAuthority(self.place.clone())),
        };
        let key = if locked::is_locked(&key) {
            let passphrase = self.passphrase.as_ref().map_or("", |passphrase| passphrase.as_str());
            locked::unlock(&key, passphrase).map_err(|error| CaDirectoryError::Locked(key_file, error))?
        } else {
            key
        };
        Authority::load(&certificate, &key).map_err(|source| CaDirectoryError::Authority { place, source })
    }

    /// Returns the bundle that was issued to `master`, when there is one; what cannot be read as one counts as a fault.
    ///
    /// # Errors
    /// When the file is there and cannot be read.
    pub fn issued(&self, master: &NodeName) -> Result<Option<Result<Bundle, Fault>>> {
        Ok(self.read(&self.bundle(master))?.map(|text| Bundle::read(text.as_bytes())))
    }

    /// Keeps a bundle, in place of an older one.
    ///
    /// # Errors
    /// When the directory cannot be written.
    pub fn keep_bundle(&self, master: &NodeName, bundle: &Bundle) -> Result<PathBuf> {
        self.keep_node_file(master, &bundle.to_pem(), 0o600)
    }

    fn keep_node_file(&self, master: &NodeName, text: &str, mode: u32) -> Result<PathBuf> {
        let path = self.bundle(master);
        durable::directory(&self.place.join("nodes"), 0o700)?;
        durable::directory(path.parent().unwrap_or(&self.place), 0o700)?;
        self.record(master, text)?;
        durable::replace(&path, text.as_bytes(), mode, None)?;
        Ok(path)
    }

    /// Returns the certificates of a master that made its own keys; what cannot be read as such counts as a fault.
    ///
    /// # Errors
    /// When the file is there and cannot be read.
    pub fn enrolled(&self, master: &NodeName) -> Result<Option<Result<Certificates, Fault>>> {
        let text = self.read(&self.bundle(master))?.filter(|text| Certificates::are_in(text.as_bytes()));
        Ok(text.map(|text| Certificates::read(text.as_bytes())))
    }

    /// Returns the public keys that `master` was given certificates for, whoever made them.
    ///
    /// # Errors
    /// When the file is there and cannot be read.
    pub fn keys_of(&self, master: &NodeName) -> Result<Vec<PublicKey>> {
        if let Some(certificates) = self.enrolled(master)? {
            return Ok(certificates.map(|certificates| certificates.keys()).unwrap_or_default());
        }
        let bundle = self.issued(master)?.and_then(Result::ok);
        Ok(bundle.and_then(|bundle| Keys::of(&bundle).public().ok()).unwrap_or_default())
    }

    /// Keeps the certificates of a master that made its own keys, in place of what it had.
    ///
    /// # Errors
    /// When the directory cannot be written.
    pub fn keep_certificates(&self, master: &NodeName, certificates: &Certificates) -> Result<PathBuf> {
        self.keep_node_file(master, &certificates.to_pem(), 0o644)
    }

    /// Keeps those of all masters in one file, which each of them may be given.
    ///
    /// # Errors
    /// When the directory cannot be written.
    pub fn keep_shared(&self, certificates: &Certificates) -> Result<PathBuf> {
        let path = self.place.join(quorate_model::manifest::DROPPED_BUNDLE);
        durable::replace(&path, certificates.to_pem().as_bytes(), 0o644, None)?;
        Ok(path)
    }

    /// Returns where what the API server of a master shows to etcd lies: certificate and key, under the names that
    /// kubeadm gives them.
    pub fn etcd_client(&self, master: &NodeName) -> [PathBuf; 2] {
        ["crt", "key"].map(|kind| self.bundle(master).with_file_name(format!("apiserver-etcd-client.{kind}")))
    }

    /// Returns the same as a bundle, when it is there; what cannot be read as one counts as a fault.
    ///
    /// # Errors
    /// When a file is there and cannot be read.
    pub fn issued_etcd_client(&self, master: &NodeName) -> Result<Option<Result<Bundle, Fault>>> {
        let [certificate, key] = self.etcd_client(master);
        let (Some(certificate), Some(key)) = (self.read(&certificate)?, self.read(&key)?) else { return Ok(None) };
        let ca = self.read(&self.ca())?.unwrap_or_default();
        let text = Zeroizing::new([key.as_str(), certificate.as_str(), ca.as_str()].concat());
        // The CA's file may hold a chain.
        Ok(Some(Bundle::read_installed(text.as_bytes())))
    }

    /// Keeps it, in place of an older one.
    ///
    /// # Errors
    /// When the directory cannot be written.
    pub fn keep_etcd_client(&self, master: &NodeName, bundle: &Bundle) -> Result {
        let [certificate, key] = self.etcd_client(master);
        durable::directory(&self.place.join("nodes"), 0o700)?;
        durable::directory(certificate.parent().unwrap_or(&self.place), 0o700)?;
        self.record(master, bundle.certificate())?;
        durable::replace(&key, bundle.key().as_bytes(), 0o600, None)?;
        Ok(durable::replace(&certificate, bundle.certificate().as_bytes(), 0o644, None)?)
    }

    pub(super) fn read(&self, path: &Path) -> Result<Option<Zeroizing<String>>> {
        match quorate_base::limited::read(path, MOST_BYTES as u64).map(Zeroizing::new) {
            Ok(bytes) => Ok(Some(Zeroizing::new(quorate_base::text::lossy(&bytes)))),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(source) => Err(CaDirectoryError::Read { path: path.to_owned(), source }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_ca_is_put_back_and_not_made_anew() {
        let place = tempfile::tempdir().unwrap();
        let directory = CaDirectory::at(place.path());
        let said = || directory.authority(CaKind::Cluster).map(drop).unwrap_err().to_string();
        assert!(said().contains("'quorate pki init'"), "{}", said());
        fs::write(directory.ca(), "certificate").unwrap();
        assert!(said().contains("ca.key' is missing") && said().contains("put it back"), "{}", said());
        assert!(!said().contains("pki init"), "that would refuse as well");
    }
}
