//! Compares two copies of etcd's data: a member's, a snapshot or a backup.

use jiff::{SignedDuration, Timestamp};
use std::cmp::Ordering;
use std::fmt;

/// A master notes its quorum once in a period of its timer, so its data can be this much newer than that note.
const NOTED_WITHIN: SignedDuration = SignedDuration::from_secs(90);

/// The known facts about the age of a copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Age {
    /// The etcd cluster that it is of.
    pub cluster: Option<u64>,
    /// Its last revision.
    pub revision: Option<i64>,
    /// For a member: the log entry that it had applied when it last noted a quorum.
    pub entry: Option<u64>,
    /// The time of that note, or at which the copy was taken.
    pub time: Option<Timestamp>,
}

impl Age {
    /// Returns `Greater` if this copy is the newer one, and none if that is unknown.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        let times = self.time.zip(other.time);
        // Revisions and entries of two clusters count from different points.
        if self.cluster.zip(other.cluster).is_some_and(|(one, other)| one != other) {
            return times.map(|(one, other)| one.cmp(&other));
        }
        let revisions = self.revision.zip(other.revision).map(|(one, other)| one.cmp(&other));
        let entries = self.entry.zip(other.entry).map(|(one, other)| one.cmp(&other));
        let times = times.filter(|(one, other)| one.duration_since(*other).abs() > NOTED_WITHIN);
        revisions.or(entries).or(times.map(|(one, other)| one.cmp(&other)))
    }

    /// Returns whether this copy is known to have every write that `other` has.
    pub fn covers(&self, other: &Self) -> bool {
        self.compare(other).is_some_and(Ordering::is_ge)
    }
}

impl fmt::Display for Age {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let revision = self.revision.map_or("unknown".into(), |revision| revision.to_string());
        let time = self.time.map_or("time unknown".into(), |time| format!("{time:.0}"));
        write!(f, "revision {revision}, {time}")
    }
}
