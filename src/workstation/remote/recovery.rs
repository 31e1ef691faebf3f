//! The requests of a recovery: the data that a master has, the backups that it sees, and the delivery of one.

use super::cluster::{Cluster, Host};
use super::plan::recovery::age::Age;
use super::plan::recovery::refuses_data;
use super::plan::recovery::remains::{Data, Disk};
use super::ssh::{Connection, Limit, SLOW, in_parallel};
use super::{Error, Result};
use jiff::Timestamp;
use quorate_base::ident::{ClusterId, Digest, Generation};
use quorate_model::protocol::{Delivery, Receipt};
use quorate_model::trust::chain::TrustChain;
use serde::{Deserialize, Serialize};
use std::io::Read;
use std::net::IpAddr;

/// The advice for an error of [`Cluster::disks`]. That master may have the newest data, so it is not left out.
pub const UNREAD_DISK: &str = "cannot read a master's data; if that master stays broken, switch it off and try again";
/// Fails unless a backup of $0 MiB leaves etcd 128 MiB, also after its restore to the same disk.
const HAS_ROOM: &str = include_str!("scripts/has-room.sh");
const BACKUP: &str = "/var/lib/quorate/drop/backup.db";
const VOTERS: &str = "/var/lib/quorate/etcd/voters.json";
/// Prints the time of the member's last quorum, and whether it is still joining.
const MARKS: &str = include_str!("scripts/etcd-marks.sh");
/// The time for listing a backup store, which may have died with the masters.
const LISTED_WITHIN_S: u32 = 20;

/// The output of `quorate etcd position`: what a running member tells without a quorum.
#[derive(Debug, Serialize, Deserialize)]
pub struct Position {
    /// Its etcd cluster.
    pub cluster: u64,
    /// The revision of its data.
    pub revision: Option<i64>,
    /// The addresses of the voters in its member list.
    pub voters: Vec<IpAddr>,
}

/// The fields of a backup's record that a recovery needs.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Label {
    /// The cluster that it is of.
    pub cluster: ClusterId,
    /// The generation that was in force.
    pub generation: Generation,
    /// The digest of the decrypted snapshot.
    pub snapshot: Digest,
    /// The text of that generation; only in a decrypted backup.json, and not from releases up to 0.6.0.
    pub manifest: Option<String>,
    /// Its signatures.
    pub signature: Option<String>,
    /// The cluster's history.
    pub history: Option<String>,
    /// The signers; not from releases up to 0.7.0.
    pub trust: Option<TrustChain>,
    etcd: String,
    taken_at: Timestamp,
    proven: Option<Proven>,
}

#[derive(Debug, Deserialize)]
struct Proven {
    revision: i64,
}

impl Label {
    /// Returns the age of the backup.
    pub fn age(&self) -> Age {
        let (cluster, revision) =
            (u64::from_str_radix(&self.etcd, 16).ok(), self.proven.as_ref().map(|it| it.revision));
        Age { cluster, revision, entry: None, time: Some(self.taken_at) }
    }
}

impl Cluster {
    /// Returns the data of each master that answers.
    pub fn disks(&self) -> Result<Vec<Disk>> {
        let hosts: Vec<_> = self.hosts.iter().filter(|host| host.answer.is_ok()).collect();
        in_parallel(&hosts, |host| disk(host)).into_iter().collect()
    }

    /// Returns the age of the newest proven backup, as each master that can list its store sees it.
    pub fn newest_backups(&self) -> Vec<Option<Age>> {
        let servers: Vec<_> =
            self.in_force().filter(|(host, found)| found.manifest.backup_of(&host.master).is_some()).collect();
        let listed = in_parallel(&servers, |(host, _)| host.connection.newest_backup()).into_iter().flatten();
        listed.map(|label| label.as_ref().map(Label::age)).collect()
    }
}

fn disk(host: &Host) -> Result<Disk> {
    let master = &host.connection;
    let data = match master.has_data()? {
        true if host.status().is_some_and(refuses_data) => Data::Refused,
        true => Data::Usable,
        false => Data::Missing,
    };
    let reached = match master.reached() {
        Err(Error::Unreadable(..)) => None,
        reached => reached?,
    };
    let (time, is_joining) = master.answer(&["sh", "-c", MARKS], &[])?;
    // A blank host runs no member, and may not have quorate yet.
    let is_blank = data == Data::Missing && host.answer.as_ref().is_ok_and(|it| it.in_force.is_none());
    let ask = || master.answer_within::<Option<Position>>(Limit::of(SLOW), &["quorate", "etcd", "position"], &[]);
    let position = match (!is_blank).then(ask) {
        Some(Err(error @ Error::Unreachable(_))) => return Err(error),
        answer => answer.and_then(Result::ok).flatten(),
    };
    // The note is of the cluster before, until a master has had a quorum in its new one.
    let reached = reached.filter(|it| position.as_ref().is_none_or(|now| now.cluster == it.cluster));
    let age = Age {
        cluster: position.as_ref().map(|it| it.cluster).or(reached.map(|it| it.cluster)),
        revision: position.as_ref().and_then(|it| it.revision),
        entry: reached.map(|it| it.applied),
        time: reached.and(time),
    };
    let snapshot = if data == Data::Usable { None } else { master.newest_snapshot()? };
    let snapshot = snapshot.map(|(digest, time)| (digest, Age { time: Some(time), ..Age::default() }));
    let mut accepted = master.earlier()?;
    accepted.sort_by_key(|manifest| manifest.generation);
    let noted = || master.read_json::<Position>(VOTERS).ok().flatten().filter(|it| Some(it.cluster) == age.cluster);
    let (name, voters) = (host.master.name.clone(), position.or_else(noted).map(|it| it.voters));
    Ok(Disk { name, data, age, voters, is_joining, snapshot, accepted })
}

impl Connection {
    /// Returns the newest proven backup in the store of the master's manifest.
    fn newest_backup(&self) -> Result<Option<Label>> {
        let words = ["timeout", "--kill-after=1", &LISTED_WITHIN_S.to_string(), "quorate", "backup", "newest"];
        self.answer_within(Limit::of(super::ssh::ORDINARY), &words, &[])
    }

    /// Returns whether the master has the backup with this digest in its drop directory.
    pub fn has_backup(&self, digest: Digest) -> Result<bool> {
        self.has_file(BACKUP, digest)
    }

    /// Puts a backup of so many `bytes` there, if it fits and arrives with this digest.
    pub fn copy_backup(&self, digest: Digest, bytes: u64, file: impl Read + Send) -> Result {
        self.output(&["sh", "-c", HAS_ROOM, &bytes.div_ceil(1 << 20).to_string(), "/var/lib/quorate"], &[])?;
        self.upload(BACKUP, digest, "600", bytes, file)
    }

    /// Fails if the master's release can neither raise nor lift a fence.
    pub fn knows_fence(&self) -> Result {
        let help = self.output(&["quorate", "receive", "--help"], &[])?;
        String::from_utf8_lossy(&help).contains("--fence").then_some(()).ok_or_else(|| Error::TooOld(self.name.clone()))
    }

    /// Has the source of a return fence the live cluster, and go on with the return for some seconds.
    pub fn fence(&self, delivery: &Delivery) -> Result {
        self.answer_within::<Receipt>(Limit::of(SLOW), &["quorate", "receive", "--fence"], &self.json(delivery)?)
            .map(drop)
    }

    /// Removes the copy of the backup, which has all of the cluster's secrets.
    pub fn remove_backup(&self) -> Result {
        self.output(&["rm", "-f", BACKUP], &[]).map(drop)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #[test]
    #[expect(clippy::disallowed_methods, reason = "a real shell runs the check, as on a master")]
    fn a_backup_that_does_not_fit_is_refused_with_the_missing_size() {
        let run = |mebibytes| {
            let words = ["-c", super::HAS_ROOM, mebibytes, env!("CARGO_MANIFEST_DIR")];
            std::process::Command::new("sh").args(words).output().unwrap()
        };
        assert!(run("1").status.success());
        let refused = run("900000000");
        assert!(!refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("do not fit; free "));
    }
}
