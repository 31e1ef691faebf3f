//! Chooses the data from which a lost etcd cluster is recovered.

use crate::code::Code;
use crate::ident::{Digest, NodeName};
use crate::manifest::host::joined;
use crate::manifest::{EtcdPhase, Manifest};
use crate::quorum::quorum;
use crate::remote::cluster::Cluster;
use crate::remote::requests::Reached;
use crate::remote::status::Summary;
use jiff::Timestamp;

const RESTORE: &str = "restore a backup with 'quorate recover --backup backup.db'; see 'quorate help recovery'";

/// The state of etcd's files on a master that answers.
#[derive(Debug, Clone)]
pub struct Disk {
    /// The master.
    pub name: NodeName,
    /// True if its member's files exist, and it does not refuse them.
    pub has_data: bool,
    /// The member's last position, which is also recorded without the data.
    pub reached: Option<Reached>,
    /// Its newest snapshot, if it has no data.
    pub snapshot: Option<(Digest, Timestamp)>,
}

/// The data that becomes the new cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// A member's own.
    Member,
    /// The snapshot with this digest.
    Snapshot(Digest),
    /// A backup.
    Backup {
        /// Its digest.
        digest: Digest,
        /// Its date.
        taken_at: Timestamp,
        /// The etcd cluster that it is of.
        cluster: u64,
    },
}

/// A recovery to draft.
#[derive(Debug, PartialEq, Eq)]
pub struct Choice {
    /// The id of the lost cluster.
    pub lost: u64,
    /// The master that restores it.
    pub from: NodeName,
    /// The master whose recovery this one cancels.
    pub instead_of: Option<NodeName>,
    /// The data.
    pub source: Source,
}

impl Choice {
    /// Returns the entry for `spec.etcd`.
    pub fn entry(&self, expires_at: Timestamp) -> String {
        let Self { lost, from, .. } = self;
        let instead = self.instead_of.as_ref().map(|name| format!(", insteadOf: \"{name}\"")).unwrap_or_default();
        let source = match self.source {
            Source::Member => String::new(),
            Source::Snapshot(digest) => format!(", snapshot: \"{digest}\""),
            Source::Backup { digest, taken_at, .. } => {
                format!(", backup: {{ sha256: \"{digest}\", takenAt: \"{taken_at}\" }}")
            }
        };
        format!(
            "recovery: {{ lostClusterId: \"{lost:016x}\", from: \"{from}\"{instead}{source}, expiresAt: {expires_at:.0} }}"
        )
    }
}

/// Returns whether a master refuses to start etcd on its files.
pub fn refuses_data(status: &Summary) -> bool {
    [Code::DataDamaged, Code::DataRolledBack, Code::DataNotOwn].into_iter().any(|code| status.is_blocked_by(code))
}

/// Chooses the recovery for the operator's `file`, from the master that they have `named` or else the newest survivor.
///
/// # Errors
/// None is needed or possible; the text says what to do.
pub fn choose(
    file: &Manifest,
    cluster: &Cluster,
    disks: &[Disk],
    named: Option<&NodeName>,
    source: Source,
) -> Result<Choice, String> {
    if let Some(id) = cluster.etcd_ids().first() {
        return Err(format!(
            "etcd cluster {id:016x} has a quorum; replace a lost master's entry and run 'quorate apply --key KEY'"
        ));
    }
    let in_force = cluster.newest().map(|(_, found)| &found.manifest);
    let (lost, earlier) = match (&in_force.unwrap_or(file).etcd, source) {
        (EtcdPhase::Recovery(order), Source::Member) if in_force.is_some() && named.is_none() => {
            return Err(format!(
                "a recovery from {0} is in force; see 'quorate plan --on {0}'. To renew or change it, add '--from NAME'",
                order.from
            ));
        }
        (EtcdPhase::Recovery(order), _) => (Some(order.lost), Some(order)),
        (EtcdPhase::Formed { cluster_id }, _) => (Some(*cluster_id), None),
        (EtcdPhase::Genesis, Source::Backup { cluster, .. }) => (Some(cluster), None),
        (EtcdPhase::Genesis, _) => (disks.iter().find_map(|disk| Some(disk.reached?.cluster)), None),
    };
    let survives = |disk: &&Disk| disk.has_data && disk.reached.is_none_or(|it| Some(it.cluster) == lost);
    let survivors: Vec<_> = disks.iter().filter(survives).collect();
    if let Some(before) = in_force.filter(|_| earlier.is_none()) {
        check_minority(before, file, &survivors)?;
    }
    let is_server = |name: &&NodeName| file.servers().any(|server| server.name == **name);
    let newest = survivors
        .iter()
        .max_by_key(|disk| (disk.reached.map(|it| it.applied), is_server(&&disk.name)))
        .map(|disk| &disk.name);
    let from = match (named, source, newest) {
        (Some(name), Source::Member, _) if disks.iter().any(|disk| disk.name == *name && !survives(&disk)) => {
            return Err(format!("{name} has no usable data of that cluster; name another master, or {RESTORE}"));
        }
        (Some(name), ..) | (None, Source::Member, Some(name)) => name,
        (None, _, Some(name)) => {
            return Err(format!(
                "{name} has newer data; run 'quorate recover' alone, or to discard it, add '--from {name}'"
            ));
        }
        (None, Source::Member, None) => return Err(without_survivor(disks)),
        (None, _, None) => disks
            .iter()
            .map(|it| &it.name)
            .chain(file.voters.iter().map(|it| &it.name))
            .find(is_server)
            .ok_or(RESTORE)?,
    };
    let lost =
        lost.ok_or("the manifest has no 'spec.etcd.formed', so the lost cluster is unknown; use its newest version")?;
    // A mere draft must not turn off a blank master's check for a second cluster.
    let earlier = earlier.filter(|it| in_force.is_some() || it.from == *from || matches!(source, Source::Member));
    let instead_of =
        earlier.and_then(|it| if it.from == *from { it.instead_of.clone() } else { Some(it.from.clone()) });
    Ok(Choice { lost, from: from.clone(), instead_of, source })
}

/// Returns whether the data comes from the arbiter, and no server that answers has Kubernetes' keys.
pub fn lacks_keys(file: &Manifest, cluster: &Cluster, from: &NodeName) -> bool {
    file.api.is_some() && file.arbiter().is_some_and(|arbiter| arbiter.name == *from) && !cluster.runs_kubeadm()
}

/// Refuses if the survivors can form a quorum again. At new addresses they cannot.
fn check_minority(before: &Manifest, file: &Manifest, survivors: &[&Disk]) -> Result<(), String> {
    let address = |manifest: &Manifest, name| manifest.master(name).map(|master| master.address);
    let staying: Vec<_> =
        survivors.iter().map(|it| &it.name).filter(|it| address(before, it) == address(file, it)).collect();
    if staying.len() < quorum(before.voters.len()) {
        return Ok(());
    }
    let names = joined(staying, ", ");
    Err(format!(
        "{names} are a majority and have their data, so nothing need be lost; repair what 'quorate status --all' names"
    ))
}

fn without_survivor(disks: &[Disk]) -> String {
    let snapshots = disks.iter().filter_map(|disk| Some((&disk.name, disk.snapshot?)));
    match snapshots.max_by_key(|(_, (_, date))| *date) {
        Some((name, (digest, date))) => format!(
            "no master that answers has etcd's data; for the snapshot of {date}, run 'quorate recover --from {name} \
             --snapshot {digest}', or {RESTORE}"
        ),
        None if disks.is_empty() => {
            format!(
                "no master answers; if they are off for new addresses, add '--from NAME'. If all are lost, {RESTORE}"
            )
        }
        None => format!("no master that answers has etcd's data; {RESTORE}"),
    }
}
