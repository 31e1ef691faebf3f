//! The manifest as written: apiVersion `quorate/v1`, key by key.
//!
//! This is the public format. Reading, suggestions for misspelt keys, `quorate schema` and the table of fields in
//! `docs/reference/manifest.md` all come from the declarations below. They say what may be written; what must hold *between*
//! fields is `super::check`, and the values that the rest of quorate works with are `super::Manifest`.
//! v1 only ever gains optional keys: a manifest that was valid stays valid and keeps its meaning.

mod backup;
pub mod host;
pub mod migration;
pub mod worker;

pub use backup::{Backup, BackupTarget, Bucket, KeepBackups, KeepBounds};

use super::authority::{CaBundle, CaCertificate};
use super::role::MasterRole;
use super::scalar::{
    Cidr, Fingerprint, HexId, HostName, HttpUrl, HttpsUrl, ImagePlace, Keeping, Milliseconds, Percent, ServiceUrl,
    Size, Socket, SystemUuid, TimeOfDay, UserName,
};
use super::serial::CertificateSerial;
use super::{ApiService, Environment, Transport, VrrpChecksum, VrrpVersion};
use crate::trust::rollback::GenerationBounds;
use crate::yaml::object::object;
use crate::yaml::read::{Bounded, Bounds, Written};
use quorate_base::ident::{ClusterId, ClusterName, Digest, LinkLabel, Mac, MachineId, NodeName, Password};
use quorate_base::version::ImageVersion;
use std::net::IpAddr;

object! {
    /// The manifest of one cluster.
    Document, "a manifest" {
        /// The version of this format.
        "apiVersion" api_version: ApiVersion = required("it tells programs how to read the rest"),
        /// The kind of the document.
        "kind" kind: Kind = required("it tells a manifest from other documents"),
        /// The cluster, and the generation of its manifest.
        "metadata" metadata: Metadata = required("without it a manifest of another cluster could be replayed here"),
        /// The desired state of the masters.
        "spec" spec: Spec = required("it is what the masters converge to"),
    }
}

object! {
    /// The cluster, and the generation of its manifest.
    Metadata, "'metadata'" {
        /// The cluster's display name.
        "name" name: ClusterName = required("people tell clusters apart by it"),
        /// The cluster's UUID. Never reuse it: hosts pin it, and refuse manifests of other clusters.
        "clusterId" cluster_id: ClusterId = required("without it a manifest of another cluster could be replayed here"),
        /// The manifest's version number. Each change needs a higher one.
        "generation" generation: Bounded<GenerationBounds> =
            required("hosts refuse to go back to an older generation"),
        /// The time of writing, in RFC 3339. Hosts with an unsynchronised clock assume that it has passed.
        "issuedAt" issued_at: jiff::Timestamp = required("hosts with a wrong clock use it as the earliest possible time"),
        /// After this time, hosts refuse the manifest unless they have already accepted it.
        "expiresAt" expires_at: jiff::Timestamp = default("it never expires") like "2036-11-22T20:00:00Z",
        /// The oldest image that may accept the manifest, by IMAGE_VERSION in os-release(5).
        "minImageVersion" min_image_version: ImageVersion = default("any image"),
        /// SHA-256 of the previous manifest. Hosts that have that generation check it.
        "supersedes" supersedes: Digest = default("not checked"),
    }
}

object! {
    /// The desired state of the masters.
    Spec, "'spec'" {
        /// `test` relaxes the rules for the number of masters.
        "environment" environment: Environment = default("production"),
        /// The virtual IP that the active master holds.
        "vip" vip: Vip = required("clients reach the API server by it"),
        /// The masters, in order of preference for the VIP.
        "masters" masters: Vec<Written<Master>> = required("they are the cluster"),
        /// The workers, at most 1,000.
        "workers" workers: Vec<Written<worker::Worker>> = default("quorate manages no workers"),
        /// The settings that all workers share.
        "workerDefaults" worker_defaults: worker::WorkerDefaults = default("the defaults of its fields"),
        /// The hosts' names, network, DNS and NTP servers, and SSH keys.
        "host" host: host::Host = default("quorate leaves these settings alone"),
        /// Lets masters fetch newer signed manifests and trust files from each other.
        "peerSync" peer_sync: bool = default("false"),
        /// The virtual router.
        "vrrp" vrrp: Vrrp = default("the defaults of its fields"),
        /// Probes of each master's own services. A failing one lowers its priority for the VIP.
        "health" health: Vec<Written<Probe>> = default("with 'api', the API server's /livez; otherwise none"),
        /// Further virtual routers, such as one for ingress. Each moves by its own probes.
        "routers" routers: Vec<Written<Router>> = default("none"),
        /// The software from which 'quorate migrate' takes over the cluster in 'etcd.formed'.
        "migration" migration: migration::Migration = default("quorate touches no other software"),
        /// The Kubernetes API server on each master.
        "api" api: Api = default("no API server is managed"),
        /// The phase of the etcd cluster, and the settings of its members.
        "etcd" etcd: Etcd = required(
            "a cluster that exists must never be formed a second time",
            "add 'etcd: { phase: genesis }' for a new cluster, 'etcd: { formed: { clusterId: … } }' for one that exists"
        ),
        /// The image to run. Masters reboot into it one at a time.
        "image" image: Image = default("each master keeps the image that it runs"),
        /// Backups of etcd outside the masters, each proven by restoring it.
        "backup" backup: Backup = default("no backups: the only snapshots are on the masters' own disks"),
        /// The certificates of the masters.
        "pki" pki: Pki = default("each host trusts the CA of its first bundle"),
        /// The cluster's address ranges. kubeadm gets them, and the VIP and the masters must stay outside them.
        "networks" networks: Networks = default("not checked"),
        /// Risks that the signer takes knowingly.
        "acknowledge" acknowledge: Acknowledge = default("none"),
    }
}

object! {
    /// The virtual IP of the cluster.
    Vip, "'vip'" {
        /// IPv4 and IPv6 addresses that move together, at most 16.
        "addresses" addresses: Vec<Written<IpAddr>> = required("clients reach the API server by it"),
        /// The VIP's link: a kernel name, alternative name or MAC address, or 'auto' for the link with the master's
        /// address.
        "interface" interface: LinkLabel = required("quorate never guesses a network interface"),
        /// False where a router or switch answers ARP for unused addresses, so that the VIP always seems taken.
        "detectConflicts" detect_conflicts: bool = default("true"),
    }
}

object! {
    /// A further virtual router.
    Router, "a router" {
        /// Its addresses and its link, which is the same on every master.
        "vip" vip: Vip = required("a virtual router holds addresses"),
        /// Its settings; 'routerId' is required.
        "vrrp" vrrp: Vrrp = required("each virtual router needs its own 'routerId'"),
        /// Probes that decide for this router only.
        "health" health: Vec<Written<Probe>> = default("no probes: a master that runs is healthy"),
    }
}

impl Spec {
    /// Returns every virtual router with the path of its fields, the cluster's own first.
    pub fn all_routers(&self) -> Vec<(String, Router)> {
        let first = Router { vip: self.vip.clone(), vrrp: self.vrrp.clone(), health: self.health.clone() };
        let further = self.routers.iter().flat_map(|routers| routers.value.iter().enumerate());
        let further = further.map(|(at, router)| (format!("spec.routers[{at}]"), router.value.clone()));
        [("spec".to_owned(), first)].into_iter().chain(further).collect()
    }
}

object! {
    /// One master host.
    Master, "a master" {
        /// Name of the node and of its etcd member: a host name of up to 63 characters, which may have dots.
        "name" name: NodeName = required("etcd and people know it by this name"),
        /// The address that the other masters and etcd use.
        "address" address: IpAddr = required("the other masters reach it there"),
        /// The properties that identify this master's host. All must match.
        "identity" identity: Identity = required("a host has to know which master it is"),
        /// An arbiter only votes: it has no VIP, Kubernetes or backups. One of three or five masters may be one.
        "role" role: MasterRole = default("server"),
        /// The link that carries the VIP on this master.
        "interface" interface: LinkLabel = default("'vip.interface'"),
        /// The settings of 'spec.host' that differ on this master.
        "host" host: host::MasterHost = default("the defaults of its fields"),
    }
}

object! {
    /// The properties by which a host recognises itself; every property that is named has to match.
    Identity, "'identity'" {
        /// machine-id(5), 32 hexadecimal digits.
        "machineId" machine_id: MachineId = default("not compared"),
        /// MAC address of any of its network interfaces.
        "mac" mac: Mac = default("not compared"),
        /// Static host name.
        "hostname" hostname: HostName = default("not compared"),
        /// SMBIOS system serial number.
        "serial" serial: Serial = default("not compared"),
        /// SMBIOS system UUID, which some vendors reuse.
        "uuid" uuid: SystemUuid = default("not compared"),
    }
}

impl Identity {
    /// Returns whether it names no property at all.
    pub fn is_empty(&self) -> bool {
        let Identity { machine_id, mac, hostname, serial, uuid } = self;
        machine_id.is_none() && mac.is_none() && hostname.is_none() && serial.is_none() && uuid.is_none()
    }
}

object! {
    /// The virtual router (RFC 9568).
    Vrrp, "'vrrp'" {
        /// The virtual router's id, unique on its link.
        "routerId" router_id: Bounded<RouterIdBounds> = default("derived from 'clusterId'; a further router must set it"),
        /// Time between two advertisements, 10ms to 40950ms in steps of 10ms.
        "advertiseInterval" advertise_interval: Milliseconds = default("1s"),
        /// Use unicast if the network drops multicast.
        "transport" transport: Transport = default("multicast"),
        /// Lets a preferred master take the VIP back from a healthy holder.
        "preempt" preempt: bool = default("false"),
        /// The time that a returning master waits before it preempts, at most 10min.
        "preemptDelay" preempt_delay: Milliseconds = default("at once") like "30s",
        /// Use v2 only to migrate from software without v3.
        "version" version: VrrpVersion = default("v3"),
        /// The VRRPv3 checksum over IPv4. Use pseudo-header beside keepalived or FRR.
        "checksum" checksum: VrrpChecksum = default("message-only"),
        /// With v2: keepalived's 'auth_pass' for 'auth_type PASS'. The first 8 bytes count, and travel in clear text.
        "password" password: Password = default("no authentication"),
    }
}

object! {
    /// A probe of a service on this master; exactly one of 'https', 'http' and 'tcp'.
    Probe, "a probe" {
        /// A URL on loopback that has to answer 2xx; its certificate is not verified.
        "https" https: HttpsUrl = default("another kind of probe"),
        /// A URL that has to answer 2xx.
        "http" http: HttpUrl = default("another kind of probe"),
        /// host:port that has to accept a connection.
        "tcp" tcp: Socket = default("another kind of probe"),
        /// The status codes that pass, such as [200, 401] with `--anonymous-auth=false`.
        "expect" expect: Vec<Written<Bounded<StatusBounds>>> = default("2xx"),
        /// Time between two probes, 100ms to 60s.
        "interval" interval: Milliseconds = default("1s"),
        /// Consecutive failures until the master is unhealthy.
        "fall" fall: Bounded<StreakBounds> = default("3"),
        /// Consecutive successes until the master is healthy again.
        "rise" rise: Bounded<StreakBounds> = default("2"),
    }
}

object! {
    /// The API server beside each master.
    Api, "'api'" {
        /// The API server's port, for kubeadm and the default probe.
        "port" port: Bounded<PortBounds> = default("6443"),
        /// A DNS name that resolves to the VIP. kubeadm writes it into kubeconfigs, and certificates cover it.
        "endpoint" endpoint: HostName = default("the first VIP") like "k8s.example.net",
        /// Further DNS names and addresses for the API server's certificate.
        "names" names: Vec<Written<super::host::scalar::Server>> = default("none"),
        /// The API server's user. It owns the client certificate for etcd in /run/quorate/apiserver.
        "user" user: UserName = default("root"),
        /// Issues the API server's serving certificate from a separate CA, for the VIP, the master,
        /// `kubernetes.default.svc` and the first address of each service range.
        "serving" serving: bool = default("false: kubeadm or the site issues it"),
        /// Renews kubeadm's certificates 60 days before they expire, under the reboot lock.
        "renew" renew: bool = default("false: run 'quorate kubernetes renew' each year"),
        /// Gives a new cluster encrypted Secrets, an audit log and no profiling. Existing clusters do not change.
        "hardened" hardened: bool = default("false: kubeadm's defaults"),
        /// Approves a kubelet's serving certificate if it has only that host's names and addresses in this manifest. In a
        /// new cluster, kubelets request one, and the API servers verify it.
        "kubeletCertificates" kubelet_certificates: bool = default("false: kubelets sign their own"),
        /// Takes a dead master's pods out of their Services within seconds, and shortens the leader leases of the scheduler
        /// and the controller manager.
        "withdrawPods" withdraw_pods: bool = default("false: Kubernetes takes about a minute"),
        /// The endpoints of the 'kubernetes' Service. With `vip`, pods fail over with the VIP, and its holder serves them
        /// all. A change restarts kubeadm's API servers, one at a time.
        "service" service: ApiService = default("masters: each API server lists its own address"),
    }
}

object! {
    /// The phase of the etcd cluster: exactly one of 'phase', 'formed' and 'recovery'; and how its members are set.
    Etcd, "'etcd'" {
        /// Bootstraps a new cluster, which needs all masters.
        "phase" phase: Phase = default("'formed' is given"),
        /// Names the existing etcd cluster, so that no master bootstraps another.
        "formed" formed: Formed = default("'phase' is given"),
        /// Rebuilds a cluster that has lost its quorum for good, from one master's data.
        "recovery" recovery: Recovery = default("the cluster has its quorum"),
        /// The database's size limit, 128MiB to 16GiB. It is capped at half of etcd's file system, because
        /// defragmentation and joining need a second copy.
        "quota" quota: Size = default("8GiB, at most a quarter of etcd's file system"),
        /// The heartbeat interval, 10ms to 10s: about the longest round trip between masters.
        "heartbeat" heartbeat: Milliseconds = default("100ms"),
        /// The election timeout, from 5 heartbeats to 50s.
        "election" election: Milliseconds = default("10 heartbeats, at most 50s") like "1s",
        /// Log entries between snapshots. Fewer save memory and start-up time; more let an absent member catch up
        /// without a full copy.
        "snapshotCount" snapshot_count: Bounded<SnapshotCountBounds> = default("10000"),
        /// The history that etcd keeps, 5min to 168h. Use `off` if an API server compacts.
        "autoCompaction" auto_compaction: Keeping = default("off"),
        /// The largest request, 1536KiB to 10MiB.
        "maxRequestBytes" max_request_bytes: Size = default("1536KiB") like "2MiB",
        /// A member is defragmented when the free space in its database reaches both of these limits.
        "defragment" defragment: Defragment = default("the defaults of its fields"),
        /// Serves etcd's metrics and health at each master's address too, on port 2381, over HTTP without authentication.
        "metrics" metrics: bool = default("false: on loopback only"),
        /// Keeps the database in memory on each master that has at least 4GiB more than the quota.
        "lockMemory" lock_memory: bool = default("true"),
        /// Restricts etcd's ports (2379, 2380, 2382) to the masters and the listed networks.
        "firewall" firewall: Firewall = default("the ports are open, and clients need a certificate"),
    }
}

object! {
    /// The networks that reach etcd's ports on each master, beside the masters themselves.
    Firewall, "'firewall'" {
        /// Further source networks of traffic between masters.
        "masters" masters: Vec<Written<Cidr>> = default("only each master's 'address'"),
        /// Networks of etcd's clients; they reach 2379, and with 'metrics' 2381.
        "clients" clients: Vec<Written<Cidr>> = default("none"),
    }
}

object! {
    /// From how much free space in its database on a member is defragmented: both have to be reached.
    Defragment, "'defragment'" {
        /// The free share of the database file, 10% to 90%.
        "freeShare" free_share: Percent = default("45%"),
        /// The free space, 16MiB to 16GiB.
        "freeSize" free_size: Size = default("100MiB") like "100MiB",
    }
}

object! {
    /// The etcd cluster that exists.
    Formed, "'formed'" {
        /// The etcd cluster id, 16 hexadecimal digits, as 'quorate status' shows it.
        "clusterId" cluster_id: HexId = required("it is what tells this cluster from one formed by mistake"),
        /// The cluster id before a recovery. A master that missed the recovery needs it to accept the new id.
        "follows" follows: HexId = default("its id never changed") like "5e1f0c7a9b3d2468",
    }
}

object! {
    /// The one order to give up an etcd cluster and to carry its data over into a new one.
    Recovery, "'recovery'" {
        /// The id of the lost etcd cluster. Each id can be recovered only once.
        "lostClusterId" lost_cluster_id: HexId = required("it limits the recovery to the lost cluster"),
        /// The master whose data is kept. The others archive theirs and join it.
        "from" from: NodeName = required("only one master's data can be kept, and only you can choose it"),
        /// SHA-256 of a snapshot to restore, in /var/lib/quorate/etcd/snapshots on 'from'.
        "snapshot" snapshot: Digest = default("the data that 'from' has"),
        /// The backup to restore. 'quorate apply' copies it to 'from' as 'backup.db'.
        "backup" backup: DroppedBackup = default("the data that 'from' has, or 'snapshot'"),
        /// The 'from' of an earlier recovery of the same cluster, which this one cancels. Any data that it restored is
        /// archived.
        "insteadOf" instead_of: NodeName = default("there was no earlier recovery") like "m2",
        /// The data that you give up on purpose: a survivor's `newer-data`, or a `live-cluster` that has a quorum.
        "discards" discards: super::Discards = default("the source has to be the newest data of a lost cluster"),
        /// The deadline for starting the recovery, at most a day after 'issuedAt'. A `live-cluster` is discarded only
        /// while 'quorate apply' runs.
        "expiresAt" expires_at: jiff::Timestamp = required("an old manifest must not be able to start a recovery")
            like "2026-11-23T06:00:00Z",
    }
}

object! {
    /// The image that the masters run (A/B slots of systemd-sysupdate; others leave it out).
    Image, "'image'" {
        /// The IMAGE_VERSION, in quotes. A master reboots once this version is in its spare slot.
        "version" version: ImageVersion = required("it names the image to update to"),
        /// An HTTPS URL, or a directory on each master, with the image's files and their list
        /// 'IMAGE_VERSION.SHA256SUMS'. Each master installs them into its other slot.
        "source" source: ImagePlace = default("run 'systemd-sysupdate update' on each master"),
        /// SHA-256 of the SHA256SUMS file in 'source', which extends the manifest's signature to the image.
        "sha256" sha256: Digest = default("none; required with 'source'"),
        /// The master to update first. The others wait until it is healthy on this version.
        "canary" canary: NodeName = default("a Backup goes first"),
        /// The hours in which masters may reboot for an update.
        "window" window: Window = default("at any time"),
    }
}

object! {
    /// A backup that 'quorate backup decrypt' wrote.
    DroppedBackup, "'backup'" {
        /// SHA-256 of the decrypted backup, as 'quorate backup verify' prints it.
        "sha256" sha256: Digest = required("it ensures that the right backup is restored"),
        /// The backup's time, as 'quorate backup verify' prints it.
        "takenAt" taken_at: jiff::Timestamp = default("not compared"),
    }
}

object! {
    /// The hours in which masters restart for a new image, in UTC.
    Window, "'window'" {
        /// The days on which the window opens: mon, tue, wed, thu, fri, sat, sun.
        "days" days: Vec<Written<Day>> = default("every day"),
        /// The window's start, in UTC.
        "from" from: TimeOfDay = required("it says when the window begins"),
        /// The window's length, 10min to 1440min.
        "for" length: Milliseconds = required("it says when the window ends") like "180min",
    }
}

object! {
    /// The certificates of the masters.
    Pki, "'pki'" {
        /// SHA-256 fingerprint of the cluster CA certificate, as 'quorate pki init' prints it.
        "ca" ca: Fingerprint = default("each host trusts the CA of its first bundle"),
        /// The old and the new CA certificate, in PEM, while the CA is being replaced.
        "trust" trust: Vec<Written<CaCertificate>> = default("only the bundles' CA"),
        /// Serial numbers of stolen or retired certificates, which etcd and the masters refuse. 'quorate apply' adds
        /// retired ones.
        "revoked" revoked: Vec<Written<CertificateSerial>> = default("none"),
        /// An EST service that renews the masters' certificates. The workstation then issues them for 30 days instead
        /// of until the CA expires.
        "renewal" renewal: Renewal = default("'quorate apply --key' renews them"),
    }
}

object! {
    /// An EST service (RFC 7030) that renews the masters' certificates.
    Renewal, "'renewal'" {
        /// The EST URL of the CA in 'pki.ca'.
        "url" url: ServiceUrl = required("it says which service renews them"),
        /// The EST URL for the certificates of 'api.serving'.
        "servingUrl" serving_url: ServiceUrl = default("the workstation renews them"),
        /// The service's CA certificate, in PEM.
        "ca" ca: CaBundle = default("the CA of the masters' own certificates"),
    }
}

object! {
    /// Address ranges of the cluster that the VIP and the masters must stay out of.
    Networks, "'networks'" {
        /// Ranges of the pods.
        "pods" pods: Vec<Written<Cidr>> = default("not checked"),
        /// Ranges of the services.
        "services" services: Vec<Written<Cidr>> = default("not checked"),
    }
}

object! {
    /// Risks that the signer takes knowingly.
    Acknowledge, "'acknowledge'" {
        /// Allows seven masters; every write then waits for four.
        "sevenMasters" seven_masters: bool = default("false"),
        /// Allows an even number of masters, up to and including this generation.
        "evenMastersUntil" even_masters_until: Bounded<GenerationBounds> = default("never"),
        /// Allows shrinking to one master. That cluster can never grow again.
        "singleMasterRemains" single_master_remains: bool = default("false"),
    }
}

/// `apiVersion`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApiVersion;

/// `kind`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Kind;

/// `spec.etcd.phase`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Phase;

/// A day of the week on which a window begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Day(pub jiff::civil::Weekday);

/// `identity.serial`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Serial(pub String);

/// Bounds of a virtual router id (RFC 9568 §5.2.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RouterIdBounds;

impl Bounds for RouterIdBounds {
    const BOUNDS: (u64, u64) = (1, 255);
    const WHAT: &'static str = "a virtual router id";
}

/// Bounds of a TCP port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PortBounds;

impl Bounds for PortBounds {
    const BOUNDS: (u64, u64) = (1, 65_535);
    const WHAT: &'static str = "a port";
}

/// Bounds of an HTTP status code (RFC 9110 §15).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatusBounds;

impl Bounds for StatusBounds {
    const BOUNDS: (u64, u64) = (100, 599);
    const WHAT: &'static str = "an HTTP status code";
}

/// Bounds of `snapshotCount`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotCountBounds;

impl Bounds for SnapshotCountBounds {
    const BOUNDS: (u64, u64) = (1_000, 1_000_000);
    const WHAT: &'static str = "a number of log entries between two snapshots";
}

/// Bounds of `fall` and `rise`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreakBounds;

impl Bounds for StreakBounds {
    const BOUNDS: (u64, u64) = (1, 20);
    const WHAT: &'static str = "a number of probes in a row";
}
