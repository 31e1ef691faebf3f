//! The facts that were found on this host and among its peers: everything that a plan for the member is made from.

use super::change::watch;
use super::cluster::advice::Advice;
use super::cluster::compare::Comparison;
use super::cluster::{Condition, Edition, MemberList, PeerSeen};
use super::local::highwater::seal::Secret;
use super::local::{Vanished, highwater, wal};
use super::marker::formers::InitialMembers;
use super::marker::{Marker, MarkerState, Stamp};
use super::measure::Measured;
use super::service::material::{STAND_IN, TlsCredentials};
use super::service::step::Programs;
use super::{DataDirectory, Local, Places};
use quorate_base::code::Code;
use quorate_base::file::ObservedFile;
use quorate_base::ident::{Digest, NodeName};
use quorate_system::systemd::UnitState;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

/// The facts that were found on this host and among its peers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Observed {
    /// The etcd data directory.
    pub data: DataDirectory,
    /// Set if the running member's files are gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vanished: Option<Vanished>,
    /// The room for a new member; why not, otherwise.
    pub room: Result<(), String>,
    /// The figures of the disk and the paths, and whether they still speak for this host.
    pub measured: Option<(Measured, Recent)>,
    /// The etcd of this image and the one before, while no etcd runs here.
    pub programs: Programs,
    /// The size of the file system of the data, in bytes; none when it is unknown.
    pub disk_bytes: Option<u64>,
    /// The size of the database file, in bytes, if there is one.
    pub database_bytes: Option<u64>,
    /// The quota that the member was started with, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_quota: Option<u64>,
    /// The listed members with so much free space that they should be defragmented; asked only with the conditions.
    pub fragmented: BTreeSet<u64>,
    /// The listed members that answer and follow the leader; asked only with the conditions.
    pub serving: BTreeSet<u64>,
    /// Those of them that have room below a larger quota; read only while this member's quota is old.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub roomy: BTreeSet<u64>,
    /// Those of them that may lack a connection to another one; read only while the arbiter leads.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub parted: BTreeSet<u64>,
    /// The size of the largest of their databases; asked only with the conditions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub largest_database: Option<u64>,
    /// The free space under the data directory, while that holds no member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_mib: Option<u64>,
    /// True if the API would stop with this member; asked only beside an arbiter, while care is due.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_last_server: bool,
    /// The size of the largest copy that fits beside the database, while that is less than the database's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room_for_copy: Option<u64>,
    /// For how long this host's member has not been defragmented, in this boot; none when it was not at all.
    pub defragmented_ago: Option<Duration>,
    /// The damage at which the log becomes unreadable; looked for only when etcd does not start from it.
    pub damage: Option<wal::damage::Damage>,
    /// The data directory's stamp, if it exists.
    pub stamp: Option<Stamp>,
    /// The marker.
    pub held: MarkerState,
    /// The masters that may form the cluster, as far as this master knows.
    pub formers: InitialMembers,
    /// `quorate-etcd.service`.
    pub unit: UnitState,
    /// The node's key, certificate and cluster CA.
    pub material: Result<TlsCredentials, String>,
    /// The files rendered for the unit, by path.
    pub files: BTreeMap<PathBuf, ObservedFile>,
    /// The member on this host.
    pub local: Local,
    /// The other masters' peer ports; empty while this host's member reads with quorum.
    pub peers: BTreeMap<NodeName, PeerSeen>,
    /// The current cluster's member list, if a member gave it behind a quorum read.
    pub view: Option<MemberList>,
    /// etcd's refusal, if its authentication kept this master from reading the member list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denied: Option<String>,
    /// The condition of each listed member, by member id; asked only where a change of the list is at stake.
    pub conditions: BTreeMap<u64, Condition>,
    /// The known past of the data, while etcd is stopped.
    pub past: highwater::Seen,
    /// The versions of the members that answered, by member id.
    pub versions: BTreeMap<u64, String>,
    /// The result of comparing the members' hashes; asked only when the daily comparison found this master's data to
    /// differ.
    pub hashes: Option<Comparison>,
    /// For how long learners and members of no manifest have stood still.
    pub watched: watch::Watched,
    /// Looked at only where the manifest asks for a recovery or a given-up cluster's data may be here.
    pub recovery: Option<RecoverySeen>,
    /// The manifest of the cluster that this master has seen to replace that of its data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced: Option<Edition>,
    /// The directories for rendered files and data on this host.
    pub places: Places,
}

impl Observed {
    /// Returns the etcd cluster of the data that this master serves as a member, if it has any and the id is known.
    pub fn data_cluster(&self) -> Option<u64> {
        let (DataDirectory::HasWal, MarkerState::Marker(marker)) = (&self.data, &self.held) else { return None };
        match (marker, &self.local) {
            (Marker::Formed { etcd, .. } | Marker::Joining { etcd, .. }, _) => Some(*etcd),
            (Marker::Executed { .. }, Local::Answers(status)) => Some(status.cluster),
            (Marker::Executed { .. }, Local::Silent { .. }) => self.past.log.as_ref().map(|log| log.cluster),
            _ => None,
        }
    }

    /// Adds whether the VRRP daemon hears a later incarnation of the cluster.
    pub fn note_successor(&mut self, is_heard: bool) {
        self.recovery.iter_mut().for_each(|recovery| recovery.hears_successor = is_heard);
    }

    /// Returns whether this master has refuted the order in force.
    pub fn is_refuted(&self) -> bool {
        self.recovery.as_ref().is_some_and(|recovery| recovery.is_refuted)
    }

    /// Returns whether `cluster` is the current one, and has a quorum.
    pub fn has_quorum(&self, cluster: u64) -> bool {
        self.view.as_ref().is_some_and(|view| view.cluster == cluster)
    }

    /// Returns what to report in place of a lost quorum, if this host has no quorum read and a peer refuses it. The
    /// cluster may be healthy, and have revoked this host's certificate or replaced its CA while it was off.
    pub fn shut_out(&self) -> Option<Advice> {
        let refusing = self.peers.iter().filter(|(_, port)| matches!(port, PeerSeen::HangsUp { .. }));
        let names: Vec<_> = refusing.map(|(name, _)| name.as_str()).collect();
        let first = names.first().filter(|_| self.view.is_none())?;
        // A replacement may have the same name and address.
        let member = match &self.held {
            MarkerState::Marker(Marker::Joining { member, .. } | Marker::Formed { member, .. }) => {
                format!("member {member:x}")
            }
            _ => "this host".into(),
        };
        Some(Advice {
            code: Code::EtcdUnknown,
            what: format!("etcd on {} refuses this host, whose certificate or CA may be retired", names.join(", ")),
            remedy: format!(
                "run 'quorate etcd members' on {first}. If it has a quorum and does not list {member}, switch this \
                 host off. Otherwise run 'quorate status --all' on the workstation"
            ),
        })
    }

    /// Returns the same with a stand-in for each secret. What was compared with a secret is made to compare alike with
    /// its stand-in, so that the same decision follows.
    pub fn without_secrets(&self) -> Self {
        let mut seen = self.clone();
        if let Ok(material) = &self.material {
            let (secret, stand_in) = (Digest::of(material.key()), Digest::of(STAND_IN));
            for file in seen.files.values_mut() {
                if let ObservedFile::Present { digest, .. } = file
                    && *digest == secret
                {
                    *digest = stand_in;
                }
            }
            seen.material = Ok(material.without_key());
        }
        if let Some(secret) = &self.past.secret {
            for sealed in seen.view.iter_mut().flat_map(|view| view.marks.values_mut()) {
                if let Some(mark) = secret.open(sealed).copied() {
                    *sealed = Secret::STAND_IN.seal(mark);
                }
            }
            seen.past.secret = Some(Secret::STAND_IN);
        }
        seen
    }
}

/// The age of a measurement: recent enough to decide by, or not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Recent {
    /// It was.
    Yes,
    /// It has to be measured anew before a decision.
    No,
}

/// The part of an observation that only a recovery asks for.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RecoverySeen {
    /// The time; a directive is not begun after its end.
    pub now: jiff::Timestamp,
    /// The answer of this master's own peer port: etcd serves clients only once it has seen a leader, this at once.
    pub own_port: PeerSeen,
    /// True if the order in force has fenced its cluster from this master, and the operator's command still runs.
    #[serde(default)]
    pub is_attended: bool,
    /// True if the VRRP daemon hears a later incarnation of the cluster. Such packets can be forged.
    #[serde(default)]
    pub hears_successor: bool,
    /// True if this master has read the given-up cluster with quorum under the order in force.
    #[serde(default)]
    pub is_refuted: bool,
}
