//! Chooses the data from which a lost etcd cluster is recovered. [`draft`] writes that choice into the manifest, and
//! [`guard`] checks before the delivery that it still holds.

pub mod age;
pub mod discard;
pub mod draft;
pub mod guard;
pub mod remains;

use crate::remote::cluster::{Cluster, Host};
use age::Age;
use quorate_base::code::Code;
use quorate_base::ident::{Digest, Generation, NodeName};
use quorate_model::manifest::earlier::Earlier;
use quorate_model::manifest::{Discards, EtcdPhase, Manifest, Recovery, earlier};
use remains::{Data, Disk, majority, newest, unreached_majority};

const DISCARD: &str = "--discard-newer-data";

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
        /// Its age.
        age: Age,
        /// The generation that was in force when it was taken.
        generation: Generation,
    },
}

/// A backup that exists, and that the operator has not named.
#[derive(Debug, Clone)]
pub struct Stored {
    /// Its age.
    pub age: Age,
    /// The options of `recover` that restore it.
    pub options: String,
}

/// The operator's command.
#[derive(Debug)]
pub struct Request<'a> {
    /// Its first words, up to the manifest's path.
    pub command: &'a str,
    /// The master that it names.
    pub from: Option<&'a NodeName>,
    /// The data that it names.
    pub source: Source,
    /// True if it discards newer data on purpose.
    pub discards: bool,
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
    /// The data that the manifest has to give up by name.
    pub discards: Option<Discards>,
    /// A warning about newer data that is not restored.
    pub warning: Option<String>,
}

/// Everything that is known of a cluster's data.
#[derive(Debug)]
pub struct Evidence<'a> {
    /// The operator's manifest.
    pub file: &'a Manifest,
    /// The masters' manifests and statuses.
    pub cluster: &'a Cluster,
    /// The data of those that answer.
    pub disks: &'a [Disk],
    /// The newest backup that was found.
    pub backup: Option<&'a Stored>,
}

/// Chooses the recovery. It never takes older data than it can see, unless the `request` discards the newer.
///
/// # Errors
/// None is needed or possible; the text says what to do.
pub fn choose(evidence: &Evidence<'_>, request: &Request<'_>) -> Result<Choice, String> {
    let Evidence { file, cluster, disks, .. } = *evidence;
    let live = cluster.etcd_ids();
    let lost = live.first().copied().or(evidence.lost_cluster(request.source));
    let survivors: Vec<_> = disks.iter().filter(|disk| disk.survives(lost)).collect();
    let before = evidence.in_force().filter(|it| !matches!(it.etcd, EtcdPhase::Recovery(_)));
    let works = match (live.first(), majority(before, file, &survivors)) {
        _ if live.len() > 1 => return Err("the masters run different etcd clusters; see 'quorate status --all'".into()),
        (Some(id), _) => Some((
            format!("etcd cluster {id:016x} has a quorum"),
            "replace a lost master's entry and run 'quorate apply --key KEY'",
        )),
        (None, Some(names)) => Some((
            format!("{names} are a majority and have their data, so nothing need be lost"),
            "repair what 'quorate status --all' names",
        )),
        (None, None) => None,
    };
    match (&works, request.source) {
        (Some((why, remedy)), Source::Member) => return Err(format!("{why}; {remedy}")),
        (Some((why, _)), _) if !request.discards => {
            return Err(format!("{why}. To restore older data on purpose, and lose every later write, add {DISCARD}"));
        }
        _ => {}
    }
    let best = newest(file, survivors.iter().copied());
    let from = match (request.from, request.source) {
        (Some(name), Source::Member) if evidence.disk(name).is_some_and(|disk| disk.data != Data::Usable) => {
            return Err(format!("{name} has no usable data; run '{}' without --from", request.command));
        }
        (Some(name), _) => name,
        (None, Source::Member) => &best.ok_or_else(|| evidence.without_survivor(request.command))?.name,
        (None, _) => evidence.restorer(lost).ok_or("the manifest has no server")?,
    };
    // A master begins only the recovery of the cluster that it was a member of.
    let named = lost;
    let lost = evidence.disk(from).and_then(|disk| disk.age.cluster).filter(|_| works.is_none()).or(lost);
    let lost =
        lost.ok_or("the manifest has no 'spec.etcd.formed', so the lost cluster is unknown; use its newest version")?;
    evidence.check_order_in_force(request, lost, from)?;
    let (discards, warning) = match works {
        Some(_) if let Some(names) = unreached_majority(file, cluster) => {
            return Err(guard::Refusal::Unreached(names).to_string());
        }
        Some(_) if survivors.iter().all(|it| it.name != *from) || !(evidence.serves(from) || live.is_empty()) => {
            return Err(format!("{from} is no working member; name one with --from"));
        }
        // Only a cluster with a quorum can commit its fence.
        Some(_) => (
            Some(if live.is_empty() { Discards::NewerData } else { Discards::LiveCluster }),
            best.map(|it| format!("the live data is discarded ({})", it.age)),
        ),
        None if best.is_some() => evidence.weigh(request, from, best)?,
        None => {
            let other = newest(file, disks.iter().filter(|disk| disk.data == Data::Usable));
            other.zip(named).map_or(Ok(()), |(other, named)| evidence.check_earlier(other, named, lost))?;
            evidence.weigh(request, from, other)?
        }
    };
    let instead_of = evidence.cancels(lost, from, request.source);
    Ok(Choice { lost, from: from.clone(), instead_of, source: request.source, discards, warning })
}

impl<'a> Evidence<'a> {
    /// Returns a survivor that cannot be compared with another copy until its etcd runs, as just after a boot.
    pub fn awaited(&self, source: Source) -> Option<&'a NodeName> {
        let named = if let Source::Backup { age, .. } = source { Some(age) } else { None };
        let usable = || self.disks.iter().filter(|disk| disk.data == Data::Usable);
        let is_undecided = |disk: &&Disk| {
            let others = usable().filter(|other| other.name != disk.name).map(|other| other.age);
            let mut copies = others.chain(named).chain(self.backup.map(|it| it.age));
            let may_start = self.sealed().is_none_or(|id| disk.survives(Some(id)));
            !disk.runs() && may_start && copies.any(|age| disk.age.compare(&age).is_none())
        };
        usable().find(is_undecided).filter(|_| self.cluster.etcd_ids().is_empty()).map(|disk| &disk.name)
    }

    fn in_force(&self) -> Option<&'a Manifest> {
        self.cluster.newest().map(|(_, found)| &found.manifest)
    }

    fn disk(&self, name: &NodeName) -> Option<&'a Disk> {
        self.disks.iter().find(|disk| disk.name == *name)
    }

    /// Returns the etcd cluster that the latest known generation names.
    fn lost_cluster(&self, source: Source) -> Option<u64> {
        let is_sealed = matches!(self.file.etcd, EtcdPhase::Formed { .. });
        let latest = self.in_force().filter(|it| !is_sealed || it.generation >= self.file.generation);
        let latest = latest.unwrap_or(self.file);
        let mut ages = self.disks.iter().map(|disk| disk.age);
        match (&latest.etcd, source) {
            (_, Source::Backup { age, generation, .. }) if generation >= latest.generation => age.cluster,
            (EtcdPhase::Formed { cluster_id }, _) => Some(*cluster_id),
            // The recovered cluster may have been lost before it was sealed.
            (EtcdPhase::Recovery(order), _) => {
                let since = ages.filter(|age| age.time > Some(latest.issued_at)).filter_map(|age| age.cluster);
                since.into_iter().find(|cluster| *cluster != order.lost).or(Some(order.lost))
            }
            (EtcdPhase::Genesis, Source::Backup { age, .. }) => age.cluster,
            (EtcdPhase::Genesis, _) => ages.find_map(|age| age.cluster),
        }
    }

    /// Returns the server that restores a backup: if possible, one that answers and was a member of the lost cluster.
    fn restorer(&self, lost: Option<u64>) -> Option<&'a NodeName> {
        let rank = |name: &&NodeName| {
            let disk = self.disk(name);
            let is_of_other = disk.is_some_and(|it| it.age.cluster.is_some() && it.age.cluster != lost);
            let is_blank = !super::knows_lost_cluster(name, self.cluster);
            (disk.is_none(), is_blank, is_of_other, disk.is_none_or(|it| !it.survives(lost)), !self.serves(name))
        };
        self.file.servers().map(|server| &server.entry().name).min_by_key(rank)
    }

    /// Refuses to replace an order that may have been carried out on a master which does not answer.
    fn check_order_in_force(&self, request: &Request<'_>, lost: u64, from: &NodeName) -> Result<(), String> {
        match self.in_force().map(|it| &it.etcd) {
            Some(EtcdPhase::Recovery(order))
                if order.lost == lost
                    && self.disk(&order.from).is_none()
                    && (request.from, request.source) == (None, Source::Member) =>
            {
                Err(format!(
                    "a recovery from {0} is in force, and may have finished; switch {0} on. If it is destroyed, run \
                     '{1} --from {from}'",
                    order.from, request.command
                ))
            }
            _ => Ok(()),
        }
    }

    /// Compares the source with the `best` survivor and the newest backup. Returns what it discards, and a warning.
    fn weigh(
        &self,
        request: &Request<'_>,
        from: &NodeName,
        best: Option<&Disk>,
    ) -> Result<(Option<Discards>, Option<String>), String> {
        let (command, disk) = (request.command, self.disk(from));
        let (what, age) = match request.source {
            Source::Member => (from.to_string(), disk.map(|it| it.age)),
            Source::Snapshot(digest) => {
                let found = disk.and_then(|it| it.snapshot).filter(|it| it.0 == digest);
                ("the snapshot".into(), Some(found.map(|it| it.1).unwrap_or_default()))
            }
            Source::Backup { age, .. } => ("this backup".into(), Some(age)),
        };
        // A master that is off for a new address compares its data with the others' itself.
        let backup = self.backup.filter(|it| age.is_some_and(|age| !age.covers(&it.age)));
        let age = age.unwrap_or_default();
        let survivor = best.filter(|it| (request.source, &it.name) != (Source::Member, from) && !age.covers(&it.age));
        let (other, newer, remedy) = match (survivor, backup) {
            (Some(it), _) if backup.is_none_or(|backup| it.age.covers(&backup.age)) => {
                (it.name.to_string(), it.age, format!("'{command}' alone"))
            }
            (_, Some(it)) => ("a backup".into(), it.age, format!("'{command} {}'", it.options)),
            _ => return Ok((None, None)),
        };
        let is_known = age.compare(&newer).is_some();
        let has = if is_known { "has" } else { "may have" };
        let why = format!("{other} {has} newer data ({newer}) than {what} ({age})");
        let is_meant = match (request.source, survivor) {
            // A restore leaves the other backups in the store.
            (Source::Backup { .. }, None) => true,
            (Source::Backup { .. }, Some(it)) => request.discards || request.from == Some(&it.name),
            _ => request.discards,
        };
        if is_meant {
            let is_guarded = survivor.is_some() || !matches!(request.source, Source::Backup { .. });
            return Ok((is_guarded.then_some(Discards::NewerData), Some(why)));
        }
        Err(match is_known {
            true => format!("{why}; run {remedy}. {DISCARD} would lose that data"),
            false => format!(
                "{why}; a master tells its revision while its etcd runs, so repeat this command in a minute. If that \
                 does not help, add {DISCARD}"
            ),
        })
    }

    /// Refuses a recovery of `lost` if `other` has the data of an earlier etcd cluster than the `named` one, and the
    /// manifest has to name that first. Masters accept only the recovery of the cluster in force, and a majority of
    /// the earlier one would start again under any order.
    fn check_earlier(&self, other: &Disk, named: u64, lost: u64) -> Result<(), String> {
        let Some(earlier) = other.age.cluster else { return Ok(()) };
        let members: Vec<_> = self.disks.iter().filter(|disk| disk.survives(Some(earlier))).collect();
        if majority(self.in_force(), self.file, &members).is_none() && self.sealed().is_none_or(|id| id == lost) {
            return Ok(());
        }
        let newer = self.backup.filter(|it| !other.age.covers(&it.age));
        let then = newer.map(|it| format!(". A backup may be newer ({}); go back to it afterwards", it.age));
        Err(format!(
            "{} has the data of the earlier etcd cluster {earlier:016x}. If {named:016x} is lost for good, write \
             'formed: {{ clusterId: \"{earlier:016x}\", follows: \"{named:016x}\" }}' in 'spec.etcd' and apply that; \
             if there is no quorum then, repeat this command{}",
            other.name,
            then.unwrap_or_default()
        ))
    }

    /// Returns the etcd cluster that the manifest in force names.
    fn sealed(&self) -> Option<u64> {
        if let EtcdPhase::Formed { cluster_id } = self.in_force()?.etcd { Some(cluster_id) } else { None }
    }

    /// Returns whether this master's own etcd runs, and it reads the cluster with quorum.
    fn serves(&self, name: &NodeName) -> bool {
        let status = self.cluster.hosts.iter().find(|host| host.master.name == *name).and_then(Host::status);
        self.disk(name).is_some_and(Disk::runs) && status.is_some_and(|it| it.etcd_id().is_some())
    }

    /// Returns the master of an earlier order, which the new one has to cancel.
    fn cancels(&self, lost: u64, from: &NodeName, source: Source) -> Option<NodeName> {
        let order = |it: &'a Manifest| match &it.etcd {
            EtcdPhase::Recovery(order) if order.lost == lost => Some(order),
            _ => None,
        };
        // A mere draft must not turn off a blank master's check for a second cluster.
        let drafted = order(self.file).filter(|it| it.from == *from || source == Source::Member);
        let named = |it: &Recovery| if it.from == *from { it.instead_of.clone() } else { Some(it.from.clone()) };
        let remembered = || {
            let (snapshot, backup, instead_of, discards) = (None, None, None, None);
            let expires_at = jiff::Timestamp::MAX;
            let order = Recovery { lost, from: from.clone(), snapshot, backup, instead_of, expires_at, discards };
            match earlier::judge(&self.disk(from)?.accepted, &order) {
                Earlier::From { master, .. } => Some(master),
                _ => None,
            }
        };
        self.in_force().and_then(order).and_then(named).or_else(remembered).or_else(|| named(drafted?))
    }

    /// Names the newest of the snapshots, the backups, and the data of an earlier etcd cluster.
    fn without_survivor(&self, command: &str) -> String {
        let members = self.disks.iter().filter(|disk| disk.data == Data::Usable);
        let members = members.map(|it| ("another etcd cluster's data", it.age, format!("--from {}", it.name)));
        let snapshots = self.disks.iter().filter_map(|disk| {
            disk.snapshot.map(|(digest, age)| ("a snapshot", age, format!("--from {} --snapshot {digest}", disk.name)))
        });
        let backup = self.backup.map(|it| ("a backup", it.age, it.options.clone()));
        let best = members.chain(snapshots).chain(backup).reduce(|best, other| {
            let order = other.1.compare(&best.1).unwrap_or(other.1.time.cmp(&best.1.time));
            if order.is_gt() { other } else { best }
        });
        let restore = format!("restore a backup with '{command} --backup STORE --identity KEY'");
        match best {
            _ if self.disks.is_empty() => {
                format!(
                    "no master answers; if they are off for new addresses, add '--from NAME'. If all are lost, {restore}"
                )
            }
            Some((what, age, options)) => format!(
                "no master that answers has etcd's data; the newest copy found is {what} ({age}): run '{command} {options}'"
            ),
            None => format!("no master that answers has etcd's data; {restore}"),
        }
    }
}

/// Returns whether a master refuses to start etcd on its files.
pub fn refuses_data(status: &crate::remote::status::Summary) -> bool {
    [Code::DataDamaged, Code::DataRolledBack, Code::DataNotOwn].into_iter().any(|code| status.is_blocked_by(code))
}

/// Returns whether the data comes from the arbiter, and no server that answers has Kubernetes' keys.
pub fn lacks_keys(file: &Manifest, cluster: &Cluster, from: &NodeName) -> bool {
    file.api.is_some() && file.arbiter().is_some_and(|arbiter| arbiter.name == *from) && !cluster.runs_kubeadm()
}

#[cfg(test)]
mod tests;
