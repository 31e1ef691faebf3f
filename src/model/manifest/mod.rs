//! The cluster manifest. [`document`] is the YAML as written, with the position of each value. [`parse`] turns it into a
//! [`Manifest`], and reports all errors at once. [`identity`] tells which of its masters a host is.
//!
//! Every value here is valid by construction. The master's `intake` finds and stores manifests.
//!
//! It may use the folders `quorum`, `trust` and `yaml`.

pub mod api;
pub mod authority;
pub mod change;
mod check;
pub mod dates;
pub mod document;
pub mod earlier;
pub mod edition;
pub mod former;
pub mod host;
pub mod identity;
pub mod image;
pub mod migration;
pub mod next;
pub mod parse;
pub mod ranges;
pub mod refusal;
pub mod role;
pub mod scalar;
pub mod schema;
pub mod serial;
pub mod settings;
pub mod succession;
pub mod worker;

pub use crate::quorum::Environment;

use crate::quorum::membership::Seat;
use crate::quorum::policy::Acknowledgements;
use crate::trust::rollback::HighWater;
use authority::CaCertificate;
use quorate_base::ident::{
    ClusterId, ClusterName, Digest, Generation, LinkLabel, Mac, MachineId, NodeName, Password, Vrid,
};
use quorate_base::paths::Paths;
use quorate_base::version::ImageVersion;
use scalar::Cidr;
use serde::{Deserialize, Serialize};
use settings::EtcdSettings;
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The file in a drop directory that holds a master's key and certificates.
pub const DROPPED_BUNDLE: &str = "node.pem";

/// No honest bundle is larger: a few PEM blocks of a few hundred bytes each.
pub const MOST_BUNDLE_BYTES: usize = 64 * 1024;

/// Returns the signature file that belongs to the manifest at `path`.
pub fn signature_file(path: &Path) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(".sig");
    path.into()
}

/// One generation of a cluster's manifest, checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Manifest {
    /// `metadata.name`.
    pub name: ClusterName,
    /// `metadata.clusterId`.
    pub cluster_id: ClusterId,
    /// `metadata.generation`.
    pub generation: Generation,
    /// SHA-256 of the bytes as written; what masters compare when they attest.
    pub digest: Digest,
    /// `metadata.issuedAt`.
    pub issued_at: jiff::Timestamp,
    /// `metadata.expiresAt`: not accepted as new input afterwards; what is in force stays in force.
    pub expires_at: Option<jiff::Timestamp>,
    /// `metadata.supersedes`: digest of the generation before.
    pub supersedes: Option<Digest>,
    /// The later generation that this host accepted and this version cannot read. Set by the intake.
    pub stands_in_for: Option<Generation>,
    /// `metadata.minImageVersion`: an older image does not accept it as new input.
    pub min_image_version: Option<ImageVersion>,
    /// `spec.environment`.
    pub environment: Environment,
    /// `spec.vip`.
    pub vip: Vip,
    /// All of `spec.masters`, in their order. For Kubernetes and the VIP, see [`Manifest::servers`].
    pub voters: Vec<Master>,
    /// `spec.workers`, with `spec.workerDefaults`.
    pub workers: Vec<worker::Worker>,
    /// `spec.host`.
    pub host: Option<host::Host>,
    /// `spec.peerSync`: masters fetch newer generations from each other.
    pub peer_sync: bool,
    /// `spec.vrrp`.
    pub vrrp: Vrrp,
    /// `spec.health`; where it is not written and `spec.api` is, the probe of that API server.
    pub health: Vec<Probe>,
    /// `spec.routers`.
    pub routers: Vec<Router>,
    /// `spec.migration`; its CAs are part of `trust`.
    pub migration: Option<migration::Migration>,
    /// `spec.api`.
    pub api: Option<Api>,
    /// `spec.networks.pods`.
    pub pod_ranges: Vec<scalar::Cidr>,
    /// `spec.networks.services`.
    pub service_ranges: Vec<scalar::Cidr>,
    /// `spec.etcd`.
    pub etcd: EtcdPhase,
    /// `spec.etcd.formed.follows`: the cluster that was given up for this one.
    pub follows: Option<u64>,
    /// `spec.etcd`, beside the phase: what every member is started with.
    pub settings: EtcdSettings,
    /// `spec.etcd.firewall`: only masters, and whom it names, reach etcd's ports.
    pub firewall: Option<Firewall>,
    /// `spec.image`: the image that masters run; without it, each keeps its own.
    pub image: Option<image::Image>,
    /// `spec.backup`.
    pub backup: Backup,
    /// `spec.acknowledge`: risks the signer took knowingly.
    pub acknowledged: Acknowledgements,
    /// `spec.pki.ca`: SHA-256 of the cluster CA certificate (DER) that node bundles must chain to.
    pub ca: Option<Digest>,
    /// `spec.pki.trust`: CAs whose certificates count as well, while one takes the place of another.
    pub trust: Vec<CaCertificate>,
    /// `spec.pki.renewal`: the service that renews the masters' certificates.
    pub renewal: Option<Renewal>,
}

impl Manifest {
    /// Returns the master of that name.
    pub fn master(&self, name: &NodeName) -> Option<&Master> {
        self.voters.iter().find(|master| master.name == *name)
    }

    /// Returns what the ratchet keeps of it.
    pub fn mark(&self) -> HighWater {
        HighWater { cluster_id: self.cluster_id.clone(), generation: self.generation, digest: self.digest }
    }

    /// Returns the masters as the quorum rules see them.
    pub fn seats(&self) -> Vec<Seat> {
        self.voters.iter().map(|master| Seat { name: master.name.clone(), address: master.address }).collect()
    }

    /// Returns the interface label for one master: its own, or the cluster's.
    pub fn interface_of<'a>(&'a self, master: &'a Master) -> &'a LinkLabel {
        master.interface.as_ref().unwrap_or(&self.vip.interface)
    }
}

/// `spec.pki.renewal`: an EST service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Renewal {
    /// `url`: for the cluster CA.
    pub url: String,
    /// `servingUrl`: for the CA of what API servers show to their clients.
    pub serving_url: Option<String>,
    /// `ca`, PEM; none for the CAs of the masters' own certificates.
    pub ca: Option<String>,
}

/// The virtual IP of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vip {
    /// The addresses, which move together.
    pub addresses: Vec<IpAddr>,
    /// The link that carries it, unless a master overrides it.
    pub interface: LinkLabel,
    /// `detectConflicts`.
    pub detect_conflicts: bool,
}

/// A further virtual router.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Router {
    /// `vip`.
    pub vip: Vip,
    /// `vrrp`.
    pub vrrp: Vrrp,
    /// `health`.
    pub health: Vec<Probe>,
}

/// The networks that reach etcd's ports, beside the masters at their addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Firewall {
    /// Networks from which masters speak.
    pub masters: Vec<Cidr>,
    /// Networks of clients.
    pub clients: Vec<Cidr>,
}

/// One master host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Master {
    /// Node name and etcd member name.
    pub name: NodeName,
    /// The address at which its peers reach it; also the base of its etcd URLs.
    pub address: IpAddr,
    /// The properties by which a host recognises itself as this master.
    pub identity: Identity,
    /// Overrides `spec.vip.interface` on this master.
    pub interface: Option<LinkLabel>,
    /// Its role.
    pub role: role::MasterRole,
}

/// The properties that a host compares with itself; every named property has to match.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Identity {
    /// machine-id(5).
    pub machine_id: Option<MachineId>,
    /// MAC address of any of its links.
    pub mac: Option<Mac>,
    /// Static host name.
    pub hostname: Option<String>,
    /// SMBIOS system serial number.
    pub serial: Option<String>,
    /// SMBIOS system UUID, lower case.
    pub uuid: Option<String>,
}

/// The virtual router, without what is derived from the order of masters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vrrp {
    /// `routerId`.
    pub router_id: Vrid,
    /// `advertiseInterval`: 10 ms to 40.95 s in steps of 10 ms (RFC 9568 §5.2.7, 12 bits of centiseconds).
    pub advertise_interval_cs: u16,
    /// `transport`.
    pub transport: Transport,
    /// `preempt`: whether a preferred master that comes back takes the VIP from a working one.
    pub preempt: bool,
    /// `preemptDelay`: how long it has to have been back before it does.
    pub preempt_delay: Duration,
    /// `version`.
    pub version: VrrpVersion,
    /// `checksum`.
    pub checksum: VrrpChecksum,
    /// `password`.
    pub password: Option<Password>,
}

/// The version of VRRP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VrrpVersion {
    /// VRRPv3, RFC 9568.
    V3,
    /// VRRPv2, RFC 3768: IPv4 and whole seconds, for taking over from what speaks nothing else.
    V2,
}

/// The coverage of the checksum of a VRRPv3 advertisement over IPv4; both forms are accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VrrpChecksum {
    /// The message alone (RFC 9568 §5.2.8).
    MessageOnly,
    /// The pseudo-header as well (RFC 5798 §5.2.8): what keepalived and FRR insist on.
    PseudoHeader,
}

/// The transport of advertisements.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    /// To 224.0.0.18 and ff02::12 (RFC 9568 §5.1).
    Multicast,
    /// To each of the other masters; their addresses are the only accepted sources.
    Unicast,
}

/// `spec.backup`: backups of etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    /// `every`: how old the newest proven one may become.
    pub every: Duration,
    /// `keep`.
    pub keep: Keep,
    /// `to`.
    pub to: Store,
    /// `recipients`: public keys as text. Without any, the signers' keys are used.
    pub recipients: Vec<String>,
}

impl Default for Backup {
    fn default() -> Self {
        let keep = Keep { hourly: 24, daily: 14, monthly: 6 };
        Self { every: Duration::from_hours(1), keep, to: Store::Local, recipients: Vec::new() }
    }
}

/// `spec.backup.to`: the store of the backups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Store {
    /// Each server's own disk, without `to`.
    Local,
    /// `directory`.
    Directory(PathBuf),
    /// `s3`.
    Bucket(Bucket),
}

/// `spec.backup.to.s3`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bucket {
    /// `endpoint`, without an end in '/'.
    pub endpoint: String,
    /// `bucket`.
    pub bucket: String,
    /// `prefix`; empty, or with an end in '/'.
    pub prefix: String,
    /// `region`.
    pub region: String,
    /// `virtualHost`.
    pub virtual_host: bool,
    /// `ca`, PEM; none for the public CAs of the image.
    pub ca: Option<String>,
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Store::Local => Paths::default().local_backups().display().fmt(f),
            Store::Directory(path) => path.display().fmt(f),
            Store::Bucket(bucket) => bucket.fmt(f),
        }
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Bucket { endpoint, bucket, prefix, .. } = self;
        write!(f, "{endpoint}/{bucket}/{prefix}")
    }
}

/// The number of backups that are kept: the newest of each of so many hours, days and months that have one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Keep {
    /// Hours.
    pub hourly: usize,
    /// Days.
    pub daily: usize,
    /// Months.
    pub monthly: usize,
}

/// The API server beside each master.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Api {
    /// The port at which it listens.
    pub port: u16,
    /// The user that it runs as.
    pub user: String,
    /// Present where quorate also makes its serving certificate: the first address of each range of services.
    pub serving: Option<Vec<IpAddr>>,
    /// True when masters renew kubeadm's certificates by themselves.
    pub renew: bool,
    /// True when a new cluster encrypts Secrets, keeps an audit log and has profiling off.
    pub hardened: bool,
    /// True when masters approve the serving certificates of the listed hosts' kubelets.
    pub kubelet_certificates: bool,
    /// True when the VIP's holder takes a dead master's pods out of their Services.
    pub withdraw_pods: bool,
    /// The endpoints of the `kubernetes` Service.
    pub service: ApiService,
    /// The DNS name of the VIP.
    pub endpoint: Option<String>,
    /// Further names and addresses for its certificate.
    pub names: Vec<String>,
}

/// The endpoints of the `kubernetes` Service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ApiService {
    /// Each API server lists its own address.
    #[default]
    Masters,
    /// The VIP alone.
    Vip,
}

/// A health probe whose failure lowers this master's priority.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    /// The target.
    pub target: ProbeTarget,
    /// HTTP status codes that count as an answer; 2xx when there are none.
    pub expect: Vec<u16>,
    /// Time between two probes.
    pub interval: Duration,
    /// Failures in a row that make it unhealthy.
    pub fall: u8,
    /// Successes in a row that make it healthy again.
    pub rise: u8,
}

/// The target of a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeTarget {
    /// A TCP connection, `host:port`.
    Tcp(String),
    /// A 2xx answer over HTTP.
    Http(String),
    /// A 2xx answer over HTTPS from loopback; its certificate is not verified.
    Https(String),
}

/// As a URL, which is how the VRRP daemon names it too.
impl fmt::Display for ProbeTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProbeTarget::Tcp(address) => write!(f, "tcp://{address}"),
            ProbeTarget::Http(url) | ProbeTarget::Https(url) => f.write_str(url),
        }
    }
}

/// `spec.etcd`: whether the cluster may still be formed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EtcdPhase {
    /// It does not exist yet; all masters together may form it once.
    Genesis,
    /// It exists under this etcd cluster id (16 hexadecimal digits); it is never formed again.
    Formed {
        /// The id that every member must report.
        cluster_id: u64,
    },
    /// It lost its quorum for good; one master carries its data over into a new cluster, once.
    Recovery(Recovery),
}

/// `spec.etcd.recovery`: the one order to give up an etcd cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// `lostClusterId`: the etcd cluster that is given up.
    pub lost: u64,
    /// `from`: whose data goes on.
    pub from: NodeName,
    /// `snapshot`: digest of the snapshot that is restored in place of that master's own data.
    pub snapshot: Option<Digest>,
    /// `backup`: the backup that is restored where no master has data; its digest is `snapshot` as well.
    pub backup: Option<DroppedBackup>,
    /// `insteadOf`: whose recovery of the same cluster, signed earlier, ends by this one.
    pub instead_of: Option<NodeName>,
    /// `expiresAt`: not begun any more from then on.
    pub expires_at: jiff::Timestamp,
    /// `discards`: the data that the signer gives up on purpose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discards: Option<Discards>,
}

impl Recovery {
    /// Returns whether it stops a cluster that has a quorum.
    pub fn discards_live_cluster(&self) -> bool {
        self.discards == Some(Discards::LiveCluster)
    }
}

/// `spec.etcd.recovery.discards`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Discards {
    /// A survivor's data, which is newer than the source.
    NewerData,
    /// A cluster that works.
    LiveCluster,
}

/// `spec.etcd.recovery.backup`: the backup that was dropped beside the manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DroppedBackup {
    /// `sha256` of the decrypted file.
    pub digest: Digest,
    /// `takenAt`.
    pub taken_at: Option<jiff::Timestamp>,
}
