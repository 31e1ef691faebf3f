//! The furthest state of this master's member, noted outside its data directory, against data that went back in time.
//!
//! A member that is started on an older copy of its own data has forgotten entries and votes that the others count on
//! (fault 5): together with one more mishap, acknowledged writes are gone. So each run notes how far the member is
//! ([`Mark`]), and before a stopped member is started its log on disk ([`Log`]) has to be at least as far, and has to
//! be its own.
//!
//! Where the mark went back together with the data, the machine's TPM knows, if it has one: it counts once an hour, and
//! the count is noted with the mark. The cluster remembers a second mark, which this master reads where it asks the
//! others anyhow; a start does not wait for that (spec/etcd.md says what is left). It counts only with this master's
//! own [`seal`].

pub mod mark;
pub mod seal;

use super::wal::tail::Log;
use crate::LocalStatus;
use quorate_system::tpm::Count;
use seal::Sealed;
use serde::{Deserialize, Serialize};

/// The furthest state in which a member was seen. What is applied is in its log on disk before, so a log that ends
/// earlier has lost it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Mark {
    /// The etcd cluster.
    pub cluster: u64,
    /// The member.
    pub member: u64,
    /// Its raft term.
    pub term: u64,
    /// The index of the last entry that it had applied.
    pub applied: u64,
}

impl Mark {
    /// Returns what `status` shows.
    pub fn of(status: &LocalStatus) -> Self {
        let LocalStatus { cluster, member, term, applied, .. } = *status;
        Self { cluster, member, term, applied }
    }
}

/// The known past of this master's data; looked at only while etcd is stopped.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// The mark, if there is one that can be read.
    pub mark: Option<Mark>,
    /// The error, if there is a mark that cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreadable: Option<String>,
    /// The key with which this master seals the marks that the cluster remembers; without it none of those counts.
    pub secret: Option<seal::Secret>,
    /// The log on disk, if it could be read. etcd judges a damaged one by itself.
    pub log: Option<Log>,
    /// The count of this machine's TPM that was noted with the mark.
    pub counted: Option<Count>,
    /// The count that the TPM says, if it says one.
    pub tpm: Option<Count>,
}

impl Seen {
    /// Returns why the whole disk, mark and secret included, is an earlier one of this machine: its TPM has counted
    /// further since.
    fn disk_went_back(&self) -> Option<String> {
        let (noted, now) = (self.counted?, self.tpm?);
        (noted.counter == now.counter && noted.count < now.count).then(|| {
            format!(
                "the whole disk went back in time: it was written at count {} of this machine's TPM, which is at {}",
                noted.count, now.count
            )
        })
    }
}

/// A fault of the data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// It is another member's, or of another cluster.
    NotItsOwn {
        /// The one that is meant.
        why: String,
    },
    /// No readable mark shows that it is current.
    Unproven {
        /// The mark that cannot be read.
        why: String,
    },
    /// It is older than it was.
    WentBack {
        /// By how much.
        why: String,
    },
}

/// Returns whether the data can be that of member `member` of etcd cluster `cluster`, as far as it has come by its own
/// mark and by the one that the cluster `remembers`.
pub fn judge(seen: &Seen, remembers: Option<&Sealed>, cluster: u64, member: u64) -> Option<Fault> {
    let log = seen.log.as_ref()?;
    if (log.cluster, log.member) != (cluster, member) {
        let why = format!(
            "the data is that of member {:x} of etcd cluster {:x}, this master is member {member:x} of {cluster:x}",
            log.member, log.cluster
        );
        return Some(Fault::NotItsOwn { why });
    }
    let is_of_member = seen.mark.as_ref().is_some_and(|mark| (mark.cluster, mark.member) == (cluster, member));
    if let Some(why) = seen.disk_went_back().filter(|_| is_of_member) {
        return Some(Fault::WentBack { why });
    }
    let remembers = remembers.and_then(|sealed| seen.secret.as_ref()?.open(sealed));
    let marks = seen.mark.as_ref().into_iter().chain(remembers);
    let mut ahead = marks.filter(|mark| {
        (mark.cluster, mark.member) == (cluster, member) && (log.last < mark.applied || log.term < mark.term)
    });
    ahead.next().map(|mark| Fault::WentBack {
        why: format!(
            "the data went back in time: its log ends at entry {} of term {}, and this member was at entry {} of term {}",
            log.last, log.term, mark.applied, mark.term
        ),
    })
}

/// Returns a fault if one copy of the mark is unreadable and the other cannot take its place. `in_etcd` is the error of
/// the cluster's copy. Any master can write that one, so it never overrules a readable mark on this disk.
pub fn unproven(seen: &Seen, remembers: Option<&Sealed>, in_etcd: Option<&String>) -> Option<Fault> {
    let (log, error) = (seen.log.as_ref()?, seen.unreadable.as_ref().or(in_etcd)?);
    let remembers = remembers.and_then(|sealed| seen.secret.as_ref()?.open(sealed));
    let has_copy =
        seen.mark.iter().chain(remembers).any(|mark| (mark.cluster, mark.member) == (log.cluster, log.member));
    (!has_copy).then(|| Fault::Unproven { why: format!("the data may be an older copy: {error}") })
}

#[cfg(test)]
mod tests {
    use super::seal::Secret;
    use super::*;

    #[test]
    fn data_is_started_only_as_its_own_and_as_far_as_it_was() {
        let log = |cluster, member, term, last| Some(Log { cluster, member, term, commit: last, last });
        let mark = |term, applied| Some(Mark { cluster: 1, member: 2, term, applied });
        let table = [
            ("nothing known", None, None, None),
            ("no log read", None, mark(3, 100), None),
            ("no mark", log(1, 2, 1, 1), None, None),
            ("as far", log(1, 2, 3, 100), mark(3, 100), None),
            ("further", log(1, 2, 4, 101), mark(3, 100), None),
            ("an entry less", log(1, 2, 3, 99), mark(3, 100), Some("back")),
            ("an older term", log(1, 2, 2, 100), mark(3, 100), Some("back")),
            ("another member", log(1, 3, 3, 100), mark(3, 100), Some("other")),
            ("another cluster", log(7, 2, 3, 100), None, Some("other")),
        ];
        for (what, log, mark, expected) in table {
            let word = |fault: Fault| match fault {
                Fault::NotItsOwn { .. } => "other",
                Fault::WentBack { .. } => "back",
                Fault::Unproven { .. } => "unproven",
            };
            let secret = || Some(Secret::of([1; 32]));
            assert_eq!(judge(&Seen { mark, log, ..Seen::default() }, None, 1, 2).map(word), expected, "{what}");
            let sealed = mark.map(|mark| Secret::of([1; 32]).seal(mark));
            let seen = Seen { log, secret: secret(), ..Seen::default() };
            assert_eq!(judge(&seen, sealed.as_ref(), 1, 2).map(word), expected, "{what}, remembered");
            // Whoever wrote it, it was not this master.
            let forged = mark.map(|mark| Secret::of([2; 32]).seal(mark));
            let own_log = expected.filter(|word| *word == "other");
            assert_eq!(judge(&seen, forged.as_ref(), 1, 2).map(word), own_log, "{what}, forged");
            let lost = Seen { secret: None, ..seen };
            assert_eq!(judge(&lost, sealed.as_ref(), 1, 2).map(word), own_log, "{what}, without a secret");
        }
        let former = Some(Mark { cluster: 1, member: 9, term: 30, applied: 1000 });
        let secret = Secret::of([1; 32]);
        let sealed = former.map(|mark| secret.seal(mark));
        assert_eq!(
            judge(
                &Seen { mark: former, log: log(1, 2, 3, 1), secret: Some(secret), ..Seen::default() },
                sealed.as_ref(),
                1,
                2
            ),
            None,
            "a former membership no longer counts"
        );
    }

    #[test]
    fn a_disk_is_as_old_as_the_count_of_the_machines_tpm_that_is_noted_on_it() {
        let count = |counter: &[u8], count| Some(Count { counter: quorate_base::ident::Digest::of(counter), count });
        let table = [
            ("no TPM", None, None, false),
            ("it has never counted for this disk", None, count(b"ours", 7), false),
            ("the TPM does not say", count(b"ours", 7), None, false),
            ("as far", count(b"ours", 7), count(b"ours", 7), false),
            ("the power was cut before the TPM counted", count(b"ours", 8), count(b"ours", 7), false),
            ("an earlier disk", count(b"ours", 6), count(b"ours", 7), true),
            ("another machine, or a cleared TPM", count(b"ours", 6), count(b"another", 7), false),
        ];
        for (what, counted, tpm, went_back) in table {
            let log = Some(Log { cluster: 1, member: 2, term: 3, commit: 100, last: 100 });
            let mark = Mark { cluster: 1, member: 2, term: 3, applied: 100 };
            let seen = Seen { mark: Some(mark), log, counted, tpm, ..Seen::default() };
            assert_eq!(matches!(judge(&seen, None, 1, 2), Some(Fault::WentBack { .. })), went_back, "{what}");
            let former = Seen { mark: Some(Mark { member: 9, ..mark }), ..seen };
            assert_eq!(judge(&former, None, 1, 2), None, "{what}, noted for a former member");
        }
    }
}
