//! Keeps `apply` from giving up an etcd cluster that works, or data that is newer than a recovery's source. The file may
//! be old, and the masters may have returned since it was drafted.

use super::age::Age;
use super::discard::fence;
use super::remains::{Disk, majority, newest, unreached_majority};
use crate::remote::cluster::{Cluster, Host};
use crate::remote::status::Summary;
use quorate_base::code::Code;
use quorate_base::ident::{Generation, NodeName};
use quorate_model::manifest::succession::SuccessionError;
use quorate_model::manifest::{EtcdPhase, Manifest, Recovery, succession};

/// The reason why the file is not delivered. `file` is its path as a word of a command.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The masters work without the drafted recovery.
    #[error("{why}, so the recovery in the file is not delivered; discard that draft with 'quorate fetch {file}'")]
    NotLost {
        /// The evidence.
        why: String,
        /// The file.
        file: String,
    },
    /// The recovery is in force and may have finished, while the old cluster runs too.
    #[error(
        "etcd cluster {0:016x} has a quorum, but {1} is not part of it and may have recovered it; connect {1} to the \
         other masters, and repeat this command"
    )]
    Split(u64, NodeName),
    /// These masters could have cancelled the return, or would stay fenced.
    #[error("{0} are a majority; a return to a backup has to reach one of them over SSH, without --skip")]
    Unreached(String),
    /// The master that restores the data of a return is skipped.
    #[error(
        "{0} restores the data, and is skipped; boot it, or keep the present data by repeating this command with \
         --cancel-recovery in place of --discard-newer-data"
    )]
    SourceSkipped(NodeName),
    /// A return has fenced the cluster, and the file knows nothing of it.
    #[error(
        "a return to a backup (generation {0}) has fenced etcd; finish it from the folder that has its draft, or keep the \
         present data by repeating this command with --cancel-recovery"
    )]
    Fenced(Generation),
    /// The recovery to cancel has made its cluster.
    #[error(
        "the recovery has finished, and its cluster takes writes; repeat this command without --cancel-recovery. The earlier data is in each master's archive; see 'quorate help recovery'"
    )]
    Finished,
    /// The source of the return to cancel has not said that it waits.
    #[error("{0} may still be restoring the data; if it does not pause, switch it off and add '--skip {0}'")]
    Restoring(NodeName),
    /// The cluster to keep could not get a quorum.
    #[error(
        "too few masters that answer have the data of etcd cluster {0:016x}; boot the others, or run 'quorate recover'"
    )]
    TooFewKeep(u64),
    /// A master with newer data has returned, or a newer backup was taken.
    #[error(
        "{0} has newer data ({1}) than the recovery in the file restores; draft it again with 'quorate recover {2}'"
    )]
    Newer(String, Age, String),
    /// The file names another cluster than the one that works, and the remedy for that.
    #[error(
        "the file gives up etcd cluster {0:016x}, which has a quorum; {1}. If a recovery has replaced that cluster, \
         switch the recovered masters on"
    )]
    Live(u64, String),
    /// A master accepts the working cluster only if the file gives its own up.
    #[error(
        "{0} has the manifest of etcd cluster {1:016x}, which has no quorum, while {2:016x} has one; for {0} to join \
         that, write 'formed: {{ clusterId: \"{2:016x}\", follows: \"{1:016x}\" }}' in 'spec.etcd'"
    )]
    Stranded(NodeName, u64, u64),
    /// Masters of two given-up clusters need a generation each.
    #[error(
        "the masters have manifests of several given-up etcd clusters; repeat this command with '--skip {0}', and then without"
    )]
    JoinsLater(NodeName),
}

/// Returns the entry of `spec.etcd` that replaces the file's recovery before the delivery, and the reason.
pub fn settled(file: &Manifest, cluster: &Cluster) -> Option<(String, String)> {
    let EtcdPhase::Recovery(order @ Recovery { lost, .. }) = &file.etcd else { return None };
    cluster.in_force().find(|(_, found)| found.manifest.etcd == file.etcd)?;
    let source = cluster.hosts.iter().find(|host| host.master.name == order.from).and_then(Host::status);
    let has_ended = |it: &Summary| it.is_blocked_by(Code::RecoveryExpired) || it.is_blocked_by(Code::RecoveryNotNeeded);
    let is_void = match order.discards_live_cluster() {
        true => cluster.etcd_ids() == [*lost].into() && fence(cluster).is_none() && cluster.statuses().any(has_ended),
        // Only the master that would carry the order out knows that it has not.
        false => source.is_some_and(|it| it.etcd_id() == Some(*lost)),
    };
    if is_void {
        let why = format!("etcd cluster {lost:016x} has a quorum, so the recovery in force is void");
        return Some((format!("formed: {{ clusterId: \"{lost:016x}\" }}"), why));
    }
    let recovered = cluster.etcd_ids().into_iter().find(|id| id != lost)?;
    let is_refused = |found: &Manifest| found.generation < file.generation && succession::judge(found, file).is_err();
    let (late, _) = cluster.in_force().find(|(_, found)| is_refused(&found.manifest))?;
    let why = format!("the recovery is done, and {} accepts only the manifest that seals it", late.master.name);
    Some((format!("formed: {{ clusterId: \"{recovered:016x}\", follows: \"{lost:016x}\" }}"), why))
}

/// Returns whether the file has a recovery of a lost cluster that its master has not got yet. [`check`] then needs the
/// [`Copies`], and the answers of skipped masters too: they may have returned since the draft.
pub fn needs_evidence(file: &Manifest, cluster: &Cluster) -> bool {
    let EtcdPhase::Recovery(order) = &file.etcd else { return false };
    !order.discards_live_cluster()
        && !cluster.in_force().any(|(host, found)| host.master.name == order.from && found.manifest.etcd == file.etcd)
}

/// The copies of etcd's data that a recovery is compared with.
#[derive(Debug, Default)]
pub struct Copies {
    /// The masters' own.
    pub disks: Vec<Disk>,
    /// The newest backups in their stores.
    pub stored: Vec<Age>,
    /// The backup that the file names, if it is at hand.
    pub named: Option<Age>,
}

/// Checks the phase of `file`, which is at `path`.
///
/// # Errors
/// It would stop a working cluster or lose newer data.
pub fn check(path: &str, file: &Manifest, cluster: &Cluster, copies: &Copies) -> Result<(), Refusal> {
    let (live, disks) = (cluster.etcd_ids(), &copies.disks);
    let order = match &file.etcd {
        EtcdPhase::Genesis => return Ok(()),
        EtcdPhase::Formed { cluster_id } => return check_id(path, file, cluster, *cluster_id),
        EtcdPhase::Recovery(order) => order,
    };
    let is_in_force = cluster.in_force().any(|(_, found)| found.manifest.etcd == file.etcd);
    let not_lost = |why| Err(Refusal::NotLost { why, file: path.into() });
    let mut kept = live.iter().filter(|id| !(**id == order.lost && order.discards_live_cluster()));
    match kept.next() {
        Some(id) if !is_in_force => return not_lost(format!("etcd cluster {id:016x} has a quorum")),
        Some(id) if *id == order.lost && live.len() == 1 => return Err(Refusal::Split(*id, order.from.clone())),
        Some(_) => return Ok(()),
        None => {}
    }
    if let Some(names) = unreached_majority(file, cluster).filter(|_| order.discards_live_cluster()) {
        return Err(Refusal::Unreached(names));
    }
    let survivors: Vec<_> = disks.iter().filter(|disk| disk.survives(Some(order.lost))).collect();
    let before = cluster.oldest().filter(|it| !matches!(it.etcd, EtcdPhase::Recovery(_)));
    if let Some(names) = majority(before, file, &survivors).filter(|_| order.discards.is_none()) {
        return not_lost(format!("{names} are a majority and have their data"));
    }
    let source = source_age(order, disks, copies.named);
    let is_newer = |it: &&Disk| (order.snapshot.is_some() || it.name != order.from) && !source.covers(&it.age);
    let survivor = newest(file, survivors.into_iter().filter(is_newer)).map(|it| (it.name.to_string(), it.age));
    // A restored backup leaves the others in the store, and a master that is off has no age to compare.
    let is_comparable = order.backup.is_none() && disks.iter().any(|disk| disk.name == order.from);
    let stored = copies.stored.iter().find(|age| is_comparable && !source.covers(age));
    match survivor.or(stored.map(|age| ("a backup".into(), *age))).filter(|_| order.discards.is_none()) {
        Some((what, age)) => Err(Refusal::Newer(what, age, path.into())),
        None => Ok(()),
    }
}

fn source_age(order: &Recovery, disks: &[Disk], backup: Option<Age>) -> Age {
    let disk = disks.iter().find(|disk| disk.name == order.from);
    match (order.backup, order.snapshot) {
        (Some(named), _) => backup.unwrap_or(Age { time: named.taken_at, ..Age::default() }),
        (None, Some(digest)) => {
            disk.and_then(|it| it.snapshot).filter(|it| it.0 == digest).map(|it| it.1).unwrap_or_default()
        }
        (None, None) => disk.map(|it| it.age).unwrap_or_default(),
    }
}

fn check_id(path: &str, file: &Manifest, cluster: &Cluster, named: u64) -> Result<(), Refusal> {
    let live = cluster.etcd_ids();
    let is_in_force = |id: &u64| {
        cluster.newest().is_some_and(|(_, found)| found.manifest.etcd == EtcdPhase::Formed { cluster_id: *id })
    };
    let given_up = match live.contains(&named) {
        false => live.first().copied(),
        // If both run, the cluster's own manifest says which is the recovered one.
        true => file.follows.filter(|id| *id != named && live.contains(id) && is_in_force(id)),
    };
    // A master that has refuted the id in force accepts the right one as it is.
    let has_refuted = |host: &Host| host.status().is_some_and(|it| it.is_blocked_by(Code::ClusterIdMismatch));
    if let Some(id) = given_up {
        // One without data refutes nothing, and needs 'follows'. That is safe if no master has the named cluster.
        let runs_it = |host: &Host| host.status().is_some_and(|it| it.etcd_id() == Some(id));
        let others: Vec<_> = cluster.hosts.iter().filter(|host| !runs_it(host)).collect();
        let is_gone = cluster.hosts.len() == file.voters.len() && others.iter().all(|host| has_refuted(host));
        let remedy = match is_in_force(&id) {
            true => format!("run 'quorate fetch {path}' and make your edit again"),
            false if is_in_force(&named) && is_gone && !others.is_empty() => {
                format!("write 'formed: {{ clusterId: \"{id:016x}\", follows: \"{named:016x}\" }}' in 'spec.etcd'")
            }
            false => format!("write 'formed: {{ clusterId: \"{id:016x}\" }}' in 'spec.etcd'"),
        };
        return Err(Refusal::Live(id, remedy));
    }
    let next = cluster.newest().map(|(_, found)| Generation(found.manifest.generation.0.saturating_add(1)));
    let stranded = |file: &Manifest| {
        let raised = Manifest { generation: file.generation.max(next.unwrap_or_default()), ..file.clone() };
        cluster.in_force().filter(|(host, _)| !has_refuted(host)).find_map(|(host, found)| {
            let Err(SuccessionError::OtherEtcd { formed, .. }) = succession::judge(&found.manifest, &raised) else {
                return None;
            };
            (live.contains(&named) && !live.contains(&formed)).then(|| (host.master.name.clone(), formed))
        })
    };
    let Some((name, formed)) = stranded(file) else { return Ok(()) };
    // 'follows' names one cluster, and another master may need the one that it names now.
    let needs_present = file.follows.is_some_and(|cluster_id| {
        cluster.in_force().any(|(_, it)| it.manifest.etcd == EtcdPhase::Formed { cluster_id })
    });
    match stranded(&Manifest { follows: Some(formed), ..file.clone() }) {
        Some(_) if needs_present => Err(Refusal::JoinsLater(name)),
        _ => Err(Refusal::Stranded(name, formed, named)),
    }
}
