//! The status document: the state of this host, and of the cluster as this host sees it.
//!
//! Reconcile replaces it in each round. It holds facts with their times, and marks what is unknown. [`findings`] derives the
//! severity, cause and remedy from it, for the text, the page, the exit code and `--json` alike.
//!
//! It may use the folders `backup`, `host` and `vip`.

mod api_server;
pub mod changes;
pub mod compose;
pub mod document;
pub mod elapsed;
pub mod encryption;
pub mod findings;
pub mod hindrance;
pub mod human;
pub mod image;
pub mod live;
pub mod members;
pub mod metrics;
pub mod notice;
pub mod page;
mod picture;
pub mod protection;
pub mod room;
pub mod servers;
pub mod storm;
pub mod trigger;
mod vip;
mod volume;
mod vote;
mod warnings;
pub mod worker;

pub use api_server::ApiServerStatus;
pub use vip::{Transition, VipStatus, VrrpCounters, VrrpRole};
pub use volume::{FaultKind, StorageFault, Taken, Usage, Volume};
pub use vote::{BrokenPath, VoteStatus};

use quorate_base::code::Code;
use quorate_base::ident::{ClusterId, ClusterName, Digest, Generation, NodeName};
use quorate_base::plan::{Blocked, Part};
use quorate_etcd::measure::Measured;
use quorate_model::manifest::role::MasterRole;
use quorate_model::reboot_lock::{RebootLock, Released};
use quorate_system::systemd::UnitSeen;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The version of the document's form.
pub const SCHEMA: &str = "quorate/status/v1";

/// Everything `quorate status` shows. Unknown fields are let pass, so that what `quorate status --json` prints (the
/// document with its verdict and findings beside it) reads back as the document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// [`SCHEMA`].
    pub schema: String,
    /// The time when the observation below was made.
    pub at: jiff::Timestamp,
    /// The phase of this host.
    pub phase: Phase,
    /// The master that this host is; none without a manifest that names it.
    pub host: Option<NodeName>,
    /// The worker that this host is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker: Option<worker::WorkerStatus>,
    /// The manifest in force.
    pub manifest: Option<ManifestStatus>,
    /// Drops that were refused, and why; the manifest in force is not touched by them.
    pub refused_drops: Vec<RefusedDrop>,
    /// The VIP; none without a manifest.
    pub vip: Option<VipStatus>,
    /// The pre-vote of each virtual router that has one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub votes: Vec<VoteStatus>,
    /// Every master of the manifest.
    pub masters: Vec<MasterStatus>,
    /// The fault that each master last reported of its host, such as a failing probe.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<NodeName, String>,
    /// The etcd cluster.
    pub etcd: EtcdStatus,
    /// The kinds of etcd's alarms; none if no member answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alarms: Option<BTreeSet<String>>,
    /// The generation whose return to a backup has fenced etcd, if that was read with quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<Generation>,
    /// The figures of this host's disk and of its paths to the other masters, measured before its member began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measured: Option<Measured>,
    /// The master that is away on purpose, if that was read with quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turn: Option<RebootLock>,
    /// The last turn that an administrator took away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released: Option<Released>,
    /// The state of an image's roll at the end of the last run, where the manifest asks for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<image::ImageStatus>,
    /// The day on which this host's image was built; none if the image does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_built_at: Option<jiff::Timestamp>,
    /// The hindrance that keeps this host from asking the others; then nothing is known of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hindrance: Option<hindrance::LocalFault>,
    /// The event on this host after the document was written; only who reads it live knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<live::Event>,
    /// The source of `etcd` and `masters` in this output; none in the file, and where no cluster is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<Asked>,
    /// The units of this host; only who reads it live knows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub units: Vec<UnitSeen>,
    /// The protection of this host against strangers; only who reads it live knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<protection::Protection>,
    /// The encryption of the disk; none in the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<encryption::Encryption>,
    /// The step that is being carried out right now; none between runs.
    #[serde(default)]
    pub activity: Option<Activity>,
    /// The certificates that this host works with.
    #[serde(default)]
    pub certificates: Vec<CertificateStatus>,
    /// The certificate that the API server of this host shows to its clients; none where the manifest names no API
    /// server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api: Option<ApiServerStatus>,
    /// kubeadm's control plane on this host; none without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<quorate_model::kubernetes::state::ControlPlane>,
    /// The health probes of this host, as its VRRP daemon last saw them.
    #[serde(default)]
    pub probes: Vec<ProbeStatus>,
    /// The file systems that quorate and etcd write to, each once.
    #[serde(default)]
    pub storage: Vec<Volume>,
    /// Their faults other than a lack of room.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub storage_faults: Vec<StorageFault>,
    /// The progress of `spec.host`; none where quorate leaves the host's settings alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_settings: Option<crate::host::Report>,
    /// The backups as this master sees them; none where the manifest asks for none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<crate::backup::State>,
    /// Things that work and should be looked at all the same; from the planners, for example an etcd version with a
    /// known fault.
    #[serde(flatten, with = "warnings")]
    pub warnings: Vec<Warning>,
    /// The steps that the last plan still wants, in words.
    pub pending: Vec<String>,
    /// The items that stay undone, each with the reason.
    pub blocked: Vec<Blocked>,
    /// Steps that failed in the last run.
    pub failed: Vec<FailedStep>,
}

/// The source of `etcd` and `masters` in what `quorate status` prints.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Asked {
    /// The members themselves.
    Yes {
        /// The time of their answers.
        at: jiff::Timestamp,
    },
    /// The last reconcile run.
    No {
        /// The reason why their answers are not shown.
        why: String,
    },
}

/// The phase of this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// No manifest was ever accepted here.
    NoManifest,
    /// A run is at work.
    Converging,
    /// The last plan was empty.
    Converged,
    /// Something named is on its way.
    Waiting,
    /// Something was refused.
    Refused,
    /// A step failed.
    Failed,
}

/// The manifest in force.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ManifestStatus {
    /// `metadata.name`.
    pub cluster: ClusterName,
    /// `metadata.clusterId`.
    pub cluster_id: ClusterId,
    /// `metadata.generation`.
    pub generation: Generation,
    /// SHA-256 of its bytes.
    pub digest: Digest,
    /// The place where it was found when it was accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
}

/// A drop that is not in force, as the status document publishes it: without its class, because only what needs a
/// repair is listed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RefusedDrop {
    /// The place where it lies.
    pub origin: String,
    /// The reason why it is refused.
    pub why: String,
}

/// One master as seen from this host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MasterStatus {
    /// Its name in the manifest.
    pub name: NodeName,
    /// Its address in the manifest.
    pub address: IpAddr,
    /// Its part in the virtual router.
    pub vrrp: VrrpRole,
    /// Its part in the etcd cluster.
    pub member: MemberRole,
    /// The health of its etcd member.
    pub health: Health,
    /// The thing that a member lacks although it answers, or the reason why nothing is known of it; none for one that
    /// does not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// The generation it ran when it last told; none without a notice.
    #[serde(default)]
    pub generation: Option<Generation>,
    /// Its role in the manifest.
    #[serde(default, skip_serializing_if = "MasterRole::is_server")]
    pub role: MasterRole,
}

/// The part of a master in the etcd cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    /// A voter that leads.
    Leader,
    /// A voter.
    Voter,
    /// A learner: receives the log, has no vote.
    Learner,
    /// The member list, read with quorum, does not have it.
    Absent,
    /// Not known from here.
    Unknown,
}

/// The health of an etcd member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// It answers at its own endpoint, in order.
    Healthy,
    /// It was asked, and does not answer, or not in order.
    Unhealthy,
    /// It was not asked, or this host could not have heard it.
    Unknown,
}

/// The etcd cluster as seen from this host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum EtcdStatus {
    /// Not formed, as far as is known here.
    Unformed,
    /// A read with quorum succeeded.
    Quorate {
        /// etcd's cluster id, 16 hexadecimal digits; what `spec.etcd.formed.clusterId` is sealed with.
        cluster_id: String,
        /// Voters.
        voters: usize,
        /// Voters that answer.
        healthy: usize,
        /// Voters that may be lost from here on before quorum is lost.
        may_lose: usize,
    },
    /// A cluster exists, but no read with quorum succeeded from here.
    NoQuorum {
        /// The attempt that failed.
        why: String,
    },
    /// Nothing is known.
    Unknown {
        /// The reason.
        why: String,
    },
}

/// A step that failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedStep {
    /// The step, in words.
    pub step: String,
    /// The error with its causes.
    pub error: String,
}

/// The step under way, with its limit: whatever may take long says what it waits for and until when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Activity {
    /// The step, in words.
    pub step: String,
    /// The event that it waits for, and the masters that it waits for.
    pub progress: String,
    /// The time when it began.
    pub since: jiff::Timestamp,
    /// The time when it gives up.
    pub deadline: Option<jiff::Timestamp>,
}

/// A certificate this host works with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CertificateStatus {
    /// The certificate that is meant.
    pub certificate: Certificate,
    /// The end of its validity.
    pub not_after: jiff::Timestamp,
    /// From then on it is renewed; 30 days before its end where it is not told.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed_from: Option<jiff::Timestamp>,
    /// The reason why the site's service did not renew it at the last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_renewed: Option<String>,
}

/// The certificates of the node bundle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Certificate {
    /// This master's own.
    Node,
    /// The one it is signed with.
    ClusterCa,
}

/// One health probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProbeStatus {
    /// The probe's target, as the manifest writes it.
    pub target: String,
    /// The verdict after rise and fall counts.
    pub health: Health,
    /// The last failure, while it is not healthy.
    pub why: Option<String>,
}

/// Something that works and should be looked at all the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Warning {
    /// The stable code of the cause; in JSON, an item of `warningCodes`.
    #[serde(skip)]
    pub code: Code,
    /// The part of the host it concerns.
    pub part: Part,
    /// The fact.
    pub what: String,
    /// The act of an administrator that helps.
    pub remedy: String,
}
