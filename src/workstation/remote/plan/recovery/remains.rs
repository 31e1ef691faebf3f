//! The data that the masters have after a loss, and whether it can still form a quorum.

use super::age::Age;
use crate::remote::cluster::Cluster;
use quorate_base::ident::{Digest, NodeName};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::host::joined;
use quorate_model::quorum::quorum;
use std::fmt;
use std::net::IpAddr;

/// The state of etcd's files on a master that answers.
#[derive(Debug, Clone)]
pub struct Disk {
    /// The master.
    pub name: NodeName,
    /// The state of its member's files.
    pub data: Data,
    /// Their age. Its cluster, entry and time are recorded outside the data, and outlive it.
    pub age: Age,
    /// The addresses of the voters in its member's own list, or as it last read them with quorum.
    pub voters: Option<Vec<IpAddr>>,
    /// True if it has not seen its member become a voter.
    pub is_joining: bool,
    /// Its newest snapshot, if it has no data.
    pub snapshot: Option<(Digest, Age)>,
    /// The manifests that it has accepted, oldest first.
    pub accepted: Vec<Manifest>,
}

/// The state of a member's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Data {
    /// There are none.
    Missing,
    /// The master does not start etcd on them.
    Refused,
    /// They can be used.
    Usable,
}

impl Disk {
    /// Returns whether its etcd runs.
    pub fn runs(&self) -> bool {
        self.age.revision.is_some()
    }

    /// Returns whether it has usable data that may be of `cluster`.
    pub fn survives(&self, cluster: Option<u64>) -> bool {
        self.data == Data::Usable && self.age.cluster.is_none_or(|own| Some(own) == cluster)
    }
}

impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, age, .. } = self;
        match (self.data, age.cluster) {
            (Data::Usable, Some(cluster)) => write!(f, "{name}  has etcd cluster {cluster:016x}: {age}")?,
            (Data::Usable, None) => write!(f, "{name}  has etcd data of unknown age")?,
            (Data::Refused, _) => write!(f, "{name}  refuses its etcd data; 'quorate status --on {name}' says why")?,
            (Data::Missing, Some(_)) => {
                write!(f, "{name}  has lost its etcd data; if a disk is only not mounted, mount it instead")?;
            }
            (Data::Missing, None) => write!(f, "{name}  has never been an etcd member")?,
        }
        self.snapshot.iter().try_for_each(|(_, age)| write!(f, "\n{name}  has a snapshot: {age}"))
    }
}

/// Returns the disk with the newest data. Of equal ones, a server of `file` comes before its arbiter.
pub(super) fn newest<'a>(file: &Manifest, disks: impl Iterator<Item = &'a Disk>) -> Option<&'a Disk> {
    let rank = |it: &Disk| (file.servers().any(|server| server.name == it.name), it.age.entry);
    disks.reduce(|best, other| {
        let order = other.age.compare(&best.age).unwrap_or(std::cmp::Ordering::Equal);
        if order.then(rank(other).cmp(&rank(best))).is_gt() { other } else { best }
    })
}

/// Returns the masters of `file` that cannot be given a manifest, if they are enough to keep a quorum without it.
pub(super) fn unreached_majority(file: &Manifest, cluster: &Cluster) -> Option<String> {
    let is_reached = |name: &NodeName| cluster.in_force().any(|(host, _)| host.master.name == *name);
    let unreached: Vec<_> = file.voters.iter().map(|it| &it.name).filter(|name| !is_reached(name)).collect();
    (unreached.len() >= quorum(file.voters.len())).then(|| joined(unreached, ", "))
}

/// Returns the names of the `survivors`, if they are a majority of etcd's voters. A master that `file` moves to another
/// address cannot be reached by the others.
pub(super) fn majority(before: Option<&Manifest>, file: &Manifest, survivors: &[&Disk]) -> Option<String> {
    let voting = |voters: &Vec<IpAddr>| {
        let votes = |name: &&NodeName| {
            let address = |manifest: &Manifest| manifest.master(name).map(|master| master.address);
            address(file).is_some_and(|it| voters.contains(&it) && before.is_none_or(|was| address(was) == Some(it)))
        };
        let voting: Vec<_> = survivors.iter().map(|it| &it.name).filter(votes).collect();
        (voting.len() >= quorum(voters.len())).then(|| joined(voting, ", "))
    };
    possible_voters(before, file, survivors).iter().map(voting).collect::<Option<Vec<_>>>()?.pop()
}

/// Returns etcd's voters. If no survivor knows them, it returns each list that etcd may have: a manifest changes nothing
/// without a quorum, so all count from the one that was in force at the last known quorum.
fn possible_voters(before: Option<&Manifest>, file: &Manifest, survivors: &[&Disk]) -> Vec<Vec<IpAddr>> {
    let informed = survivors.iter().copied().filter(|it| it.voters.is_some());
    if let Some(voters) = newest(file, informed).and_then(|it| it.voters.clone()) {
        return vec![voters];
    }
    let Some((before, disk)) = before.zip(newest(file, survivors.iter().copied())) else { return Vec::new() };
    let since = disk.accepted.iter().rposition(|it| Some(it.issued_at) <= disk.age.time).unwrap_or_default();
    let learns = |name: &NodeName| survivors.iter().any(|it| it.name == *name && it.is_joining);
    let voters = |it: &Manifest| it.voters.iter().filter(|it| !learns(&it.name)).map(|it| it.address).collect();
    disk.accepted[since..].iter().chain([before]).map(voters).collect()
}
