//! The manifest as written: apiVersion `quorate/v1`, key by key.
//!
//! This is the public format. Reading, suggestions for misspelt keys, `quorate schema` and the table of fields in
//! `docs/reference/manifest.md` all come from the declarations below. They say what may be written; what must hold *between*
//! fields is `super::check`, and the values that the rest of quorate works with are `super::Manifest`.
//! v1 only ever gains optional keys: a manifest that was valid stays valid and keeps its meaning.

mod backup;
pub mod host;
pub mod migration;

pub use backup::{Backup, BackupTarget, Bucket, KeepBackups, KeepBounds};

use super::authority::{CaBundle, CaCertificate};
use super::role::MasterRole;
use super::scalar::{
    Cidr, Fingerprint, HexId, HostName, HttpUrl, HttpsUrl, ImagePlace, Keeping, Milliseconds, Percent, ServiceUrl,
    Size, Socket, SystemUuid, TimeOfDay, UserName,
};
use super::serial::CertificateSerial;
use super::{ApiService, Environment, Transport, VrrpChecksum, VrrpVersion};
use crate::ident::{ClusterId, ClusterName, Digest, LinkLabel, Mac, MachineId, NodeName, Password};
use crate::trust::rollback::GenerationBounds;
use crate::version::ImageVersion;
use crate::yaml::object::object;
use crate::yaml::read::{Bounded, Bounds, Written};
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
        /// Name of the cluster, for people.
        "name" name: ClusterName = required("people tell clusters apart by it"),
        /// UUID of the cluster. Never reused: hosts pin it and refuse a manifest of any other cluster.
        "clusterId" cluster_id: ClusterId = required("without it a manifest of another cluster could be replayed here"),
        /// Orders the manifests of a cluster; each change of content needs a higher one.
        "generation" generation: Bounded<GenerationBounds> =
            required("hosts refuse to go back to an older generation"),
        /// The time when it was written, RFC 3339 with time zone. Hosts without a clock take it as the least the time
        /// can be.
        "issuedAt" issued_at: jiff::Timestamp = required("hosts with a wrong clock use it as the earliest possible time"),
        /// From then on it is not accepted as new input. A manifest in force stays in force.
        "expiresAt" expires_at: jiff::Timestamp = default("it never expires") like "2036-11-22T20:00:00Z",
        /// The least version of the image that may take it up, compared with IMAGE_VERSION of os-release(5).
        "minImageVersion" min_image_version: ImageVersion = default("any image"),
        /// SHA-256 of the manifest of the generation before; a host that has that generation checks it.
        "supersedes" supersedes: Digest = default("not checked"),
    }
}

object! {
    /// The desired state of the masters.
    Spec, "'spec'" {
        /// The strictness with which the number of masters is judged.
        "environment" environment: Environment = default("production"),
        /// The virtual IP that the active master holds.
        "vip" vip: Vip = required("clients reach the API server by it"),
        /// The masters, in order of preference for the VIP.
        "masters" masters: Vec<Written<Master>> = required("they are the cluster"),
        /// The masters' host name, network, DNS and NTP servers, and SSH keys.
        "host" host: host::Host = default("quorate leaves these settings alone"),
        /// True when masters fetch newer signed manifests and trust files from each other.
        "peerSync" peer_sync: bool = default("false"),
        /// The virtual router.
        "vrrp" vrrp: Vrrp = default("the defaults of its fields"),
        /// Probes of this master's own services; a failing one lowers its claim to the VIP.
        "health" health: Vec<Written<Probe>> = default("with 'api', the API server's /livez; otherwise none"),
        /// Further virtual routers, such as one for ingress. Each moves by its own probes.
        "routers" routers: Vec<Written<Router>> = default("none"),
        /// The software that runs the cluster of 'etcd.formed' so far. 'quorate migrate' takes over from it.
        "migration" migration: migration::Migration = default("quorate touches no other software"),
        /// The API server beside each master, where quorate gives it what it needs.
        "api" api: Api = default("nothing is done for an API server"),
        /// The phase of the etcd cluster, and the settings of its members.
        "etcd" etcd: Etcd = required(
            "a cluster that exists must never be formed a second time",
            "add 'etcd: { phase: genesis }' for a new cluster, 'etcd: { formed: { clusterId: … } }' for one that exists"
        ),
        /// The image that the masters run. They restart for it one after the other.
        "image" image: Image = default("each master keeps the image that it runs"),
        /// Backups of etcd outside the masters, each proven by restoring it.
        "backup" backup: Backup = default("no backups: the only snapshots are on the masters' own disks"),
        /// The certificates of the masters.
        "pki" pki: Pki = default("each host keeps to the CA of its first bundle"),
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
        /// The link that carries it on every master: kernel name, alternative name, MAC address, or 'auto' for the
        /// link with the master's own address.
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
        /// The address at which the other masters reach it; the host of its etcd URLs.
        "address" address: IpAddr = required("the other masters reach it there"),
        /// The properties by which a host recognises itself as this master; every property that is named has to match.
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
        /// SMBIOS system UUID; vendors are known to repeat some.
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
        /// Identifies the virtual router on its link, 1 to 255.
        "routerId" router_id: Bounded<RouterIdBounds> = default("derived from 'clusterId'; a further router must set it"),
        /// Time between two advertisements, 10ms to 40950ms in steps of 10ms.
        "advertiseInterval" advertise_interval: Milliseconds = default("1s"),
        /// The transport of advertisements: multicast, or unicast where the network carries no multicast.
        "transport" transport: Transport = default("multicast"),
        /// True when a preferred master that comes back takes the VIP from a working one.
        "preempt" preempt: bool = default("false"),
        /// With 'preempt': how long it has to have been back before it does, at most 10min.
        "preemptDelay" preempt_delay: Milliseconds = default("at once") like "30s",
        /// The version of VRRP: v3, or v2 while masters are migrated from something that speaks nothing else.
        "version" version: VrrpVersion = default("v3"),
        /// The coverage of the checksum in v3 over IPv4: pseudo-header while masters are migrated from keepalived or
        /// FRR.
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
        /// Status codes that count as an answer, in the place of 2xx: [200, 401] for an API server with
        /// `--anonymous-auth=false`.
        "expect" expect: Vec<Written<Bounded<StatusBounds>>> = default("2xx"),
        /// Time between two probes, 100ms to 60s.
        "interval" interval: Milliseconds = default("1s"),
        /// Failures in a row that make it unhealthy, 1 to 20.
        "fall" fall: Bounded<StreakBounds> = default("3"),
        /// Successes in a row that make it healthy again, 1 to 20.
        "rise" rise: Bounded<StreakBounds> = default("2"),
    }
}

object! {
    /// The API server beside each master.
    Api, "'api'" {
        /// The port at which it listens: what 'quorate kubeadm' writes, and the probe `https://127.0.0.1:PORT/livez`
        /// where 'health' is not written.
        "port" port: Bounded<PortBounds> = default("6443"),
        /// A DNS name that resolves to the VIP. kubeadm writes it into kubeconfigs, and certificates cover it.
        "endpoint" endpoint: HostName = default("the first VIP") like "k8s.example.net",
        /// Further DNS names and addresses for the API server's certificate.
        "names" names: Vec<Written<super::host::scalar::Server>> = default("none"),
        /// The API server's user. It owns the client certificate for etcd in /run/quorate/apiserver.
        "user" user: UserName = default("root"),
        /// True to have quorate issue the API server's serving certificate, from a separate CA. It names the VIP, the
        /// master, `kubernetes.default.svc` and the first address of each range in 'networks.services'.
        "serving" serving: bool = default("false: kubeadm's CA, or the site's, signs that"),
        /// True to have each master renew kubeadm's certificates 60 days before they expire, under the reboot lock.
        "renew" renew: bool = default("false: run 'quorate kubernetes renew' each year"),
        /// True to have 'quorate kubernetes up' create the cluster with encrypted Secrets, an audit log and profiling off.
        /// It changes no existing cluster.
        "hardened" hardened: bool = default("false: kubeadm's defaults"),
        /// The endpoints of the 'kubernetes' Service. With `vip`, pods fail over with the VIP, and its holder serves them
        /// all. A change restarts kubeadm's API servers, one at a time.
        "service" service: ApiService = default("masters: each API server lists its own address"),
    }
}

object! {
    /// The phase of the etcd cluster: exactly one of 'phase', 'formed' and 'recovery'; and how its members are set.
    Etcd, "'etcd'" {
        /// `genesis`: it does not exist yet, all masters together form it once.
        "phase" phase: Phase = default("'formed' is given"),
        /// It exists; it is never formed again.
        "formed" formed: Formed = default("'phase' is given"),
        /// It existed and lost its quorum for good: one master carries its data over into a new cluster, once.
        "recovery" recovery: Recovery = default("the cluster has its quorum"),
        /// The size to which the database may grow, 128MiB to 16GiB. No member gets more than half of the file system
        /// that its data is on: defragmentation and a new member need room for a second copy.
        "quota" quota: Size = default("8GiB, or a quarter of that file system if that is less"),
        /// Time between two heartbeats of the leader, 10ms to 10s: about the longest round trip between two masters.
        "heartbeat" heartbeat: Milliseconds = default("100ms"),
        /// The time that a member hears no heartbeat before it stands for election: at least 5 heartbeats, at most 50s.
        "election" election: Milliseconds = default("10 heartbeats, at most 50s") like "1s",
        /// Log entries between two snapshots on disk, 1000 to 1000000: fewer need less memory and start faster, more
        /// let a member that was away longer catch up without receiving the whole database.
        "snapshotCount" snapshot_count: Bounded<SnapshotCountBounds> = default("10000"),
        /// The history that etcd keeps when it compacts by itself, 5min to 168h; `off` where an API server does.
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
        /// Further networks from which masters speak to each other, where that is not their 'address'.
        "masters" masters: Vec<Written<Cidr>> = default("none: each master speaks from its 'address'"),
        /// Networks of etcd's clients; they reach 2379, and with 'metrics' 2381.
        "clients" clients: Vec<Written<Cidr>> = default("none"),
    }
}

object! {
    /// From how much free space in its database on a member is defragmented: both have to be reached.
    Defragment, "'defragment'" {
        /// The free share of the database file, 10% to 90%.
        "freeShare" free_share: Percent = default("45%"),
        /// The free part of it, 16MiB to 16GiB.
        "freeSize" free_size: Size = default("100MiB") like "100MiB",
    }
}

object! {
    /// The etcd cluster that exists.
    Formed, "'formed'" {
        /// The etcd cluster id, 16 hexadecimal digits, as 'quorate status' shows it.
        "clusterId" cluster_id: HexId = required("it is what tells this cluster from one formed by mistake"),
        /// The etcd cluster that it followed in a recovery: a host that was away meanwhile accepts the new id by this
        /// alone.
        "follows" follows: HexId = default("its id never changed") like "5e1f0c7a9b3d2468",
    }
}

object! {
    /// The one order to give up an etcd cluster and to carry its data over into a new one.
    Recovery, "'recovery'" {
        /// The etcd cluster id that is given up, as 'quorate status' showed it. A cluster is given up only once.
        "lostClusterId" lost_cluster_id: HexId = required("it limits the recovery to the lost cluster"),
        /// The master whose data is carried over; the others put theirs aside and join it.
        "from" from: NodeName = required("only one master's data can be kept, and only you can choose it"),
        /// SHA-256 of a snapshot in that master's /var/lib/quorate/etcd/snapshots, to be restored in place of its own
        /// data.
        "snapshot" snapshot: Digest = default("the data that 'from' has"),
        /// The backup that is restored, dropped on 'from' beside the manifest as 'backup.db', where no master has data
        /// left.
        "backup" backup: DroppedBackup = default("the data that 'from' has, or 'snapshot'"),
        /// The 'from' of an earlier recovery of the same cluster, which this one cancels. Any data that it restored is
        /// archived.
        "insteadOf" instead_of: NodeName = default("there was no earlier recovery") like "m2",
        /// From then on it is not begun any more; at most a day after 'issuedAt'.
        "expiresAt" expires_at: jiff::Timestamp = required("an old manifest must not be able to start a recovery")
            like "2026-11-23T06:00:00Z",
    }
}

object! {
    /// The image that the masters run (A/B slots of systemd-sysupdate; others leave it out).
    Image, "'image'" {
        /// Its IMAGE_VERSION, in quotes. A master that runs another one restarts for it, in its turn, once this version
        /// is in its other slot.
        "version" version: ImageVersion = required("it names the image to update to"),
        /// An HTTPS URL, or a directory on each master, with the image's files and their list
        /// 'IMAGE_VERSION.SHA256SUMS'. Each master installs them into its other slot.
        "source" source: ImagePlace = default("'systemd-sysupdate update' on each master brings it there"),
        /// SHA-256 of that list, as 'sha256sum' prints it. The signature vouches for the list, and the list for each
        /// file.
        "sha256" sha256: Digest = default("none, and then no 'source' either"),
        /// The master that goes first; the others wait until it runs this version and is in order.
        "canary" canary: NodeName = default("a Backup goes first"),
        /// The hours in which masters restart for it.
        "window" window: Window = default("at any time"),
    }
}

object! {
    /// A backup that 'quorate backup decrypt' wrote.
    DroppedBackup, "'backup'" {
        /// SHA-256 of the decrypted backup, as 'quorate backup verify' prints it.
        "sha256" sha256: Digest = required("it ensures that the right backup is restored"),
        /// The time at which it was taken, as 'quorate backup verify' prints it: tells an older one from another.
        "takenAt" taken_at: jiff::Timestamp = default("not compared"),
    }
}

object! {
    /// The hours in which masters restart for a new image, in UTC.
    Window, "'window'" {
        /// Days on which it begins: mon, tue, wed, thu, fri, sat, sun.
        "days" days: Vec<Written<Day>> = default("every day"),
        /// The time at which it begins, in UTC.
        "from" from: TimeOfDay = required("it says when the window begins"),
        /// The time for which a master may still go, 10min to 1440min.
        "for" length: Milliseconds = required("it says when the window ends") like "180min",
    }
}

object! {
    /// The certificates of the masters.
    Pki, "'pki'" {
        /// SHA-256 fingerprint of the cluster CA certificate, as 'quorate pki init' prints it.
        "ca" ca: Fingerprint = default("each host keeps to the CA of its first bundle"),
        /// Certificates of CAs that the masters accept as well while one CA takes the place of another: the old one
        /// and the new one, each the text of its 'ca.crt'.
        "trust" trust: Vec<Written<CaCertificate>> = default("none beside the CA of the bundles"),
        /// Serial numbers of certificates whose key was stolen. No member of etcd and no master takes them any longer.
        "revoked" revoked: Vec<Written<CertificateSerial>> = default("none"),
        /// A service of the site that renews the masters' certificates. Those that the workstation makes are then valid
        /// for 30 days in place of a year.
        "renewal" renewal: Renewal = default("an administrator renews them with 'quorate pki issue'"),
    }
}

object! {
    /// An EST service (RFC 7030) that renews the masters' certificates.
    Renewal, "'renewal'" {
        /// The address at which it signs for the CA that 'pki.ca' names.
        "url" url: ServiceUrl = required("it says which service renews them"),
        /// The URL at which it renews the API servers' serving certificates. It needs 'api.serving'.
        "servingUrl" serving_url: ServiceUrl = default("'quorate pki issue' renews that"),
        /// The certificate of the CA that vouches for the service, PEM.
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
        /// Seven masters: every write waits for four of them.
        "sevenMasters" seven_masters: bool = default("false"),
        /// An even number of masters, up to and including this generation.
        "evenMastersUntil" even_masters_until: Bounded<GenerationBounds> = default("never"),
        /// Shrinking to a single master, which can never grow again.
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
