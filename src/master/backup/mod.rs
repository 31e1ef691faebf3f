//! Takes backups of etcd, and keeps them on each server or in the manifest's store (spec/etcd.md, "Backup").
//!
//! `turn` decides who takes one, `proof` whether it is good, and `keep` which ones stay. `take` streams a snapshot through
//! the encryption (`sealed`) into the `store`, reads it back, and restores it (`scratch`). Only a restored backup counts.
//! The masters share nothing but the store's records.
//!
//! It may use the folders `intake` and `kubernetes`.

pub mod context;
pub mod keep;
pub mod kubernetes;
pub mod local;
mod paced;
pub mod proof;
pub mod scratch;
pub mod sealed;
pub mod sharing;
pub mod store;
pub mod take;
pub mod turn;

use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::{ClusterId, ClusterName, Digest, Generation, NodeName};
use quorate_model::manifest::{Backup, Store};
use quorate_model::protocol::BackupCopy;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The version of the record's form.
pub const SCHEMA: &str = "quorate/backup/v1";

/// The remedy for [`State::cleanup_error`].
pub const CLEANUP_REMEDY: &str = "let the masters delete in the store (in S3, s3:DeleteObject); if it is append-only, remove old backups there yourself";

/// The file beside each backup that says what it is. It holds no secret in the clear.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// [`SCHEMA`].
    pub schema: String,
    /// The cluster that it is of.
    pub cluster: ClusterId,
    /// The cluster's name, for people.
    pub name: ClusterName,
    /// The manifest that was in force.
    pub generation: Generation,
    /// The etcd cluster id, 16 hexadecimal digits: what a recovery names as lost.
    pub etcd: String,
    /// The members at that time, by name.
    pub members: Vec<String>,
    /// The master that took it.
    pub by: NodeName,
    /// The time at which it began.
    pub taken_at: Timestamp,
    /// SHA-256 of the encrypted file.
    pub object: Digest,
    /// Size of the encrypted file, in bytes.
    pub bytes: u64,
    /// SHA-256 of the decrypted snapshot: what 'recovery.backup' of a manifest names.
    pub snapshot: Digest,
    /// Size of the decrypted snapshot, in bytes.
    pub snapshot_bytes: u64,
    /// The result of its restoration; none before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven: Option<Proven>,
    /// Kubernetes' keys, encrypted by [`kubernetes::seal`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes_keys: Option<String>,
    /// SHA-256 of the file that [`context::seal`] wrote; none from releases up to 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<Digest>,
}

/// The content of a backup as its restoration showed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Proven {
    /// The time of it.
    pub at: Timestamp,
    /// The newest revision in it.
    pub revision: i64,
    /// The number of keys in it.
    pub keys: u64,
    /// etcd's hash of its keys at that revision.
    pub hash: u32,
}

impl Record {
    /// Returns the name of its files, without their ends: when it was taken, and by whom.
    pub fn stem(&self) -> String {
        format!("{}-{}", self.taken_at.strftime("%Y%m%dT%H%M%SZ"), self.by)
    }

    /// Returns the name of the encrypted file.
    pub fn object_name(&self) -> String {
        format!("{}.age", self.stem())
    }
}

/// Returns the newest proven one. A record from the future is of a clock that was off, and speaks for no time.
pub fn newest_proven(records: &[Record], now: Timestamp) -> Option<&Record> {
    let come = records.iter().filter(|record| record.proven.is_some() && record.taken_at <= now);
    come.max_by_key(|record| record.taken_at)
}

/// The backups as this master sees them; its only writer is 'quorate backup take'.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct State {
    /// The time of this master's last look.
    pub at: Timestamp,
    /// Since when this master looks at this store.
    pub since: Timestamp,
    /// The store.
    pub store: String,
    /// `every` of the manifest, in seconds.
    pub every_s: u64,
    /// The newest proven one, by whichever master.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest: Option<Newest>,
    /// The hindrance to taking one that is due, or to seeing the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<Trouble>,
    /// The reason why this master could not remove old backups or unfinished uploads. Backups go on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup_error: Option<String>,
    /// True if the store is this master's own disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_local: bool,
    /// True if its share of that disk holds only one backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_history_short: bool,
    /// True if no operator's key can open the backups.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_recipient: bool,
    /// A master that has a newer backup in what should be the same store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_shared_with: Option<NodeName>,
    /// The newest copy that a workstation has taken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<BackupCopy>,
}

/// A proven backup, as status shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Newest {
    /// The name of the encrypted file.
    pub object: String,
    /// The master that took it.
    pub by: NodeName,
    /// The time of it.
    pub taken_at: Timestamp,
    /// SHA-256 of the decrypted snapshot.
    pub snapshot: Digest,
    /// Size of the encrypted file, in bytes.
    pub bytes: u64,
    /// The newest revision in it.
    pub revision: i64,
    /// The number of keys in it.
    pub keys: u64,
    /// True when it has Kubernetes' keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kubernetes_keys: bool,
    /// The time at which its proof ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven_at: Option<Timestamp>,
}

/// Something that keeps a backup from being taken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Trouble {
    /// The fact.
    pub what: String,
    /// The act of an administrator that ends it.
    pub remedy: String,
}

impl State {
    /// Returns the state before the first look.
    pub fn new(backup: &Backup, now: Timestamp) -> Self {
        Self {
            at: now,
            since: now,
            store: backup.to.to_string(),
            every_s: backup.every.as_secs(),
            newest: None,
            trouble: None,
            cleanup_error: None,
            is_local: backup.to == Store::Local,
            is_history_short: false,
            lacks_recipient: false,
            not_shared_with: None,
            copy: None,
        }
    }

    /// Since when there is no newer proven backup, or none at all.
    pub fn stands_since(&self) -> Timestamp {
        self.newest.as_ref().map_or(self.since, |newest| newest.taken_at)
    }

    /// Returns whether the newest proven backup is older than two periods: one more than `every` allows for.
    pub fn is_late(&self, now: Timestamp) -> bool {
        let limit = SignedDuration::try_from(Duration::from_secs(self.every_s.saturating_mul(2)));
        limit.is_ok_and(|limit| now.duration_since(self.stands_since()) > limit)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns a record of m2, taken at `text`.
    pub fn record(text: &str, proven: bool) -> Record {
        let taken_at: Timestamp = text.parse().unwrap();
        Record {
            schema: SCHEMA.into(),
            cluster: "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap(),
            name: "prod-east".parse().unwrap(),
            generation: Generation(3),
            etcd: "cdf818194e3a8c32".into(),
            members: vec!["m1".into(), "m2".into(), "m3".into()],
            by: "m2".parse().unwrap(),
            taken_at,
            object: Digest::of(b"object"),
            bytes: 6,
            snapshot: Digest::of(b"snapshot"),
            snapshot_bytes: 8,
            proven: proven.then_some(Proven { at: taken_at, revision: 7, keys: 5, hash: 9 }),
            kubernetes_keys: None,
            context: None,
        }
    }

    #[test]
    fn a_backup_is_named_for_its_time_and_its_master() {
        assert_eq!(record("2026-11-22T20:00:01Z", true).object_name(), "20261122T200001Z-m2.age");
    }

    #[test]
    fn a_record_reads_back_and_newer_programs_may_add_to_it() {
        let written = record("2026-11-22T20:00:00Z", true);
        let mut json = serde_json::to_value(&written).unwrap();
        json["later"] = "key".into();
        assert_eq!(serde_json::from_value::<Record>(json).unwrap(), written);
    }

    #[test]
    fn only_a_proven_backup_that_was_taken_by_now_speaks_for_a_time() {
        let now: Timestamp = "2026-11-22T21:00:00Z".parse().unwrap();
        let records = [
            record("2026-11-22T18:00:00Z", true),
            record("2026-11-22T19:00:00Z", true),
            record("2026-11-22T20:00:00Z", false),
            record("2027-11-22T20:00:00Z", true),
        ];
        assert_eq!(newest_proven(&records, now), Some(&records[1]));
        assert_eq!(newest_proven(&records[2..], now), None);
    }

    #[test]
    fn backups_are_late_after_two_periods_also_where_there_never_was_one() {
        let at = |text: &str| -> Timestamp { text.parse().unwrap() };
        let newest = Newest {
            object: "o".into(),
            by: "m2".parse().unwrap(),
            taken_at: at("2026-11-22T20:00:00Z"),
            snapshot: Digest::of(b""),
            bytes: 1,
            revision: 1,
            keys: 1,
            kubernetes_keys: false,
            proven_at: None,
        };
        let state = |newest| State { newest, ..State::new(&Backup::default(), at("2026-11-22T18:00:00Z")) };
        for (newest, now, late) in [
            (Some(newest.clone()), "2026-11-22T22:00:00Z", false),
            (Some(newest.clone()), "2026-11-22T22:00:01Z", true),
            (Some(newest), "2026-11-22T19:00:00Z", false),
            (None, "2026-11-22T20:00:00Z", false),
            (None, "2026-11-22T20:00:01Z", true),
        ] {
            assert_eq!(state(newest).is_late(at(now)), late, "{now}");
        }
    }
}
