//! The cluster's certificates: one CA, and one certificate per master for all of its roles.
//!
//! [`profile`] lists what a certificate says, and [`issue`] makes one. It reaches a master as a [`bundle`], and [`plan`]
//! decides whether to install that. [`hand_over`] gives an API server its part, and [`serving`] checks what that shows.
//!
//! A master without a key makes its own [`keys`] and a [`request`], as [`enrol`] decides, and gets [`certificates`] back.
//! A service of the site can do the [`renewal`]. The CA's private key stays in the workstation's `ca`.
//!
//! It may use the folders `manifest` and `trust`.

pub mod bundle;
pub mod certificates;
pub mod enrol;
pub mod fit;
pub mod grant;
pub mod hand_over;
pub mod history;
pub mod issue;
pub mod keys;
pub mod ledger;
pub mod locked;
pub mod plan;
pub mod profile;
pub mod renewal;
pub mod request;
pub mod retired;
pub mod serving;
pub mod set;
mod site_ca;
pub mod succession;
pub mod undone;

use crate::manifest::authority::CaCertificate;
use crate::manifest::serial::CertificateSerial;
use crate::manifest::{Manifest, Master};
use bundle::{Bundle, Expected, Fault};
use quorate_base::file::RenderedFile;
use quorate_base::ident::{ClusterId, Digest, NodeName};
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

/// The installed private key, below `Paths::node_pki`.
pub const KEY: &str = "node.key";
/// The installed certificate.
pub const CERTIFICATE: &str = "node.crt";
/// The installed cluster CA.
pub const CA: &str = "ca.crt";

/// The installed certificate that the API server shows to etcd, and in the place where that finds it.
pub const CLIENT_CERTIFICATE: &str = "apiserver-etcd-client.crt";
/// Its key.
pub const CLIENT_KEY: &str = "apiserver-etcd-client.key";

/// The installed key of what the API server shows to its clients, and in the place where it finds it.
pub const SERVER_KEY: &str = "apiserver.key";
/// Its certificate.
pub const SERVER_CERTIFICATE: &str = "apiserver.crt";
/// The CA that its clients trust.
pub const SERVER_CA: &str = "apiserver-ca.crt";

/// The certificate that the manifest asks of this master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Desired {
    /// The master that it has to belong to.
    pub me: NodeName,
    /// The address that peers connect to and from.
    pub address: IpAddr,
    /// The cluster CA, when the manifest pins it.
    pub ca: Option<Digest>,
    /// CAs whose certificates count as well, while one takes the place of another.
    pub trust: Vec<CaCertificate>,
    /// Certificates whose key was stolen.
    pub revoked: Vec<CertificateSerial>,
    /// The other masters.
    pub others: Vec<NodeName>,
    /// The cluster, as its requests name it.
    pub cluster: ClusterId,
    /// The keys that it needs a certificate for: its own, and those of its API server.
    pub keys: usize,
    /// The service that renews them.
    pub renewal: Option<crate::manifest::Renewal>,
}

impl Desired {
    /// Returns what `manifest` asks of `me`.
    pub fn new(manifest: &Manifest, me: &Master) -> Self {
        let others = manifest.voters.iter().map(|master| master.name.clone()).filter(|name| *name != me.name);
        Self {
            me: me.name.clone(),
            address: me.address,
            ca: manifest.ca,
            trust: manifest.trust.clone(),
            revoked: manifest.settings.revoked.clone(),
            others: others.collect(),
            cluster: manifest.cluster_id.clone(),
            keys: keys::Role::of(manifest, me).len(),
            renewal: manifest.renewal.clone(),
        }
    }

    /// Returns what a bundle has to be for this master.
    fn expected(&self) -> Expected<'_> {
        Expected { name: self.me.as_str(), address: self.address, ca: self.ca, revoked: &self.revoked }
    }
}

/// The cluster CA that this host belongs to: the one that came with its first accepted bundle. It outlives a lost key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pinned {
    /// No bundle was ever accepted here.
    Nothing,
    /// This one.
    To(Digest),
    /// A CA certificate is there and cannot be read. That is never taken for none.
    Unknown {
        /// The reason.
        why: String,
    },
}

/// The facts that were found on the host.
#[derive(Debug, Clone)]
pub struct Observed {
    /// The time when it was observed; validity is judged at this time.
    pub at: jiff::Timestamp,
    /// Bundles in the drop directories, highest precedence first.
    pub dropped: Vec<Dropped>,
    /// The installed certificate.
    pub installed: Installed,
    /// The CA that this host belongs to.
    pub pinned: Pinned,
    /// The place where it is installed.
    pub place: PathBuf,
    /// The requests of this host, and the keys that wait for certificates.
    pub enrolment: enrol::Seen,
    /// Private keys of this host that lie in clear on its disk although its systemd would seal them.
    pub in_clear: Vec<PathBuf>,
    /// The answers of the other masters to [`succession::question`]; empty when there was none.
    pub others: BTreeMap<NodeName, Met>,
}

#[cfg(any(test, feature = "testing"))]
impl Observed {
    /// Returns what is found on a host that was given nothing.
    pub fn without_keys(at: jiff::Timestamp) -> Self {
        Self {
            at,
            dropped: Vec::new(),
            installed: Installed::Absent,
            pinned: Pinned::Nothing,
            place: "/var/lib/quorate/pki".into(),
            enrolment: enrol::Seen::nothing(),
            in_clear: Vec::new(),
            others: BTreeMap::new(),
        }
    }
}

/// The end of a meeting with another master's etcd, at its peer port: it accepted the certificate that it was shown,
/// and showed one of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Met {
    /// It accepted, and its certificate is of the CA with this fingerprint.
    Accepts {
        /// Fingerprint of the CA.
        shows: Digest,
    },
    /// It does not answer, refuses, or shows what no known CA issued.
    Not {
        /// The reason.
        why: String,
    },
}

/// A bundle in a drop directory.
#[derive(Debug, Clone)]
pub struct Dropped {
    /// Its path.
    pub origin: PathBuf,
    /// True when it came from something that whoever stands at the machine can attach, and not from its provisioning.
    pub attached: bool,
    /// The private key in it.
    pub key: DroppedKey,
    /// The bundle, or why it is none. Certificates without a key are one with the key that this host has for them.
    pub bundle: Result<Bundle, Fault>,
}

/// The private key in something that was dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DroppedKey {
    /// There is none.
    None,
    /// This host may remove the file.
    Removable,
    /// This host may not; the words name where it lies.
    Kept(String),
}

/// The key and certificates in force.
#[derive(Debug, Clone)]
pub enum Installed {
    /// None yet.
    Absent,
    /// These.
    Present(Bundle),
    /// Files are there that cannot be used.
    Broken(Fault),
}

/// One step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Put a bundle in force, all files at once.
    Install {
        /// The place where it was dropped.
        origin: PathBuf,
        /// The files, in the order of writing.
        files: Vec<RenderedFile>,
    },
    /// Show a request for the certificates of this master's keys, and make those that are missing.
    Ask(enrol::Ask),
    /// Have the site's service renew the certificates in force.
    Renew(renewal::Renewal),
    /// Remove files that have served.
    Remove {
        /// The files.
        files: Vec<PathBuf>,
    },
    /// Have systemd seal private keys that lie in clear.
    Seal {
        /// Their files.
        files: Vec<PathBuf>,
    },
    /// Change which CAs' certificates count here.
    Trust {
        /// The file with all of them, that of the installed certificate first.
        file: RenderedFile,
        /// Their fingerprints.
        authorities: Vec<Digest>,
    },
    /// Give the API server's user a part of what it shows.
    HandOver {
        /// The part that it is.
        share: hand_over::Share,
        /// The user.
        user: String,
        /// Its numbers: user and group.
        owner: (u32, u32),
        /// The files, each replaced by itself: a directory that were exchanged would be another one than a container
        /// has mounted.
        files: Vec<RenderedFile>,
    },
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Install { origin, .. } => write!(f, "install the key and certificates of '{}'", origin.display()),
            Action::Ask(ask) => ask.fmt(f),
            Action::Renew(renewal) => write!(f, "have '{}' renew this master's certificates", renewal.service.url),
            Action::Seal { .. } => write!(f, "seal this master's private keys for this machine"),
            Action::Remove { files } => {
                let files: Vec<String> = files.iter().map(|file| format!("'{}'", file.display())).collect();
                write!(f, "remove {}", files.join(" and "))
            }
            Action::Trust { authorities, .. } => {
                let authorities: Vec<String> = authorities.iter().map(Digest::short).collect();
                write!(f, "accept certificates of the CA {}", authorities.join(" and of the CA "))
            }
            Action::HandOver { share, user, .. } => {
                write!(f, "give user '{user}' the API server's certificate for {share}")
            }
        }
    }
}

impl Serialize for Action {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let paths = |files: &[RenderedFile]| files.iter().map(|file| file.path.clone()).collect::<Vec<_>>();
        let value = match self {
            Action::Install { origin, files } => {
                serde_json::json!({ "do": "install", "origin": origin, "files": paths(files) })
            }
            Action::Ask(ask) => serde_json::json!({ "do": "ask", "files": [ask.request] }),
            Action::Renew(renewal) => serde_json::json!({ "do": "renew", "service": renewal.service.url }),
            Action::Remove { files } => serde_json::json!({ "do": "remove", "files": files }),
            Action::Seal { files } => serde_json::json!({ "do": "seal", "files": files }),
            Action::Trust { file, authorities } => {
                serde_json::json!({ "do": "trust", "authorities": authorities, "files": [file.path] })
            }
            Action::HandOver { user, files, .. } => {
                serde_json::json!({ "do": "handOver", "user": user, "files": paths(files) })
            }
        };
        value.serialize(serializer)
    }
}
