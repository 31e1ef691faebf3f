//! The proof of a backup: restored, it is what the cluster held.
//!
//! The digest shows that the store holds what etcd sent, and the restore that etcd can serve it. Key count and hash are
//! a cross-check against the member. They are read before the snapshot, so no later compaction affects them.

use super::Proven;
use jiff::Timestamp;
use quorate_base::ident::Digest;
use quorate_etcd::cluster::compare::Hash;

/// The snapshot as it was taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Taken {
    /// SHA-256 of what etcd streamed.
    pub snapshot: Digest,
    /// The member's revision before and after.
    pub revisions: (i64, i64),
    /// The member's content at the first of them.
    pub held: Held,
}

/// The backup as it was read back and restored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    /// SHA-256 of what was decrypted.
    pub snapshot: Digest,
    /// The newest revision in it.
    pub revision: i64,
    /// The number of keys in it.
    pub keys: u64,
    /// etcd's hash of its keys at that revision.
    pub hash: Hash,
}

/// The content of an etcd at the revision before the snapshot. A part is none if a compaction took that revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Held {
    /// The number of keys.
    pub keys: Option<u64>,
    /// etcd's hash of them; also none for a large database.
    pub hash: Option<Hash>,
}

/// Judges the restored backup, which has `held` at the revision before the snapshot; returns the proof, with its time.
///
/// # Errors
/// The difference.
pub fn judge(taken: &Taken, restored: &Restored, held: &Held, at: Timestamp) -> Result<Proven, String> {
    let Restored { snapshot, revision, keys, hash } = restored;
    if *snapshot != taken.snapshot {
        return Err(format!("the stored snapshot has the SHA-256 {snapshot}, and etcd sent {}", taken.snapshot));
    }
    let (least, most) = taken.revisions;
    if !(least..=most).contains(revision) {
        return Err(format!("it was restored at revision {revision}, and was taken between {least} and {most}"));
    }
    if let Some((copy, member)) = held.keys.zip(taken.held.keys)
        && copy != member
    {
        return Err(format!("it holds {copy} keys at revision {least}, and the member {member}"));
    }
    // etcd hashes the history since the last compaction, so hashes after different compactions differ anyway.
    if let Some((copy, member)) = held.hash.zip(taken.held.hash)
        && copy.compacted == member.compacted
        && copy.hash != member.hash
    {
        return Err(format!(
            "its keys have the hash {:08x} at revision {least}, and those of the member {:08x}",
            copy.hash, member.hash
        ));
    }
    Ok(Proven { at, revision: *revision, keys: *keys, hash: hash.hash })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_proven_when_digest_revision_keys_and_hash_agree_and_only_then() {
        let at = Timestamp::UNIX_EPOCH;
        let hash = Hash { hash: 7, compacted: 2 };
        let held = Held { keys: Some(4), hash: Some(hash) };
        let taken = Taken { snapshot: Digest::of(b"sent"), revisions: (10, 12), held };
        let good = Restored { snapshot: Digest::of(b"sent"), revision: 11, keys: 5, hash };
        let compacted = Held { hash: Some(Hash { hash: 9, compacted: 3 }), ..held };
        let gone = Held { keys: None, hash: None };
        for held in [held, compacted, gone] {
            assert_eq!(judge(&taken, &good, &held, at), Ok(Proven { at, revision: 11, keys: 5, hash: 7 }));
        }
        let rows = [
            (Restored { snapshot: Digest::of(b"other"), ..good.clone() }, gone, "has the SHA-256"),
            (Restored { revision: 9, ..good.clone() }, held, "at revision 9"),
            (Restored { revision: 13, ..good.clone() }, held, "at revision 13"),
            (good.clone(), Held { keys: Some(3), ..compacted }, "holds 3 keys"),
            (good.clone(), Held { hash: Some(Hash { hash: 8, compacted: 2 }), ..held }, "have the hash"),
        ];
        for (restored, held, part) in rows {
            let why = judge(&taken, &restored, &held, at).unwrap_err();
            assert!(why.contains(part), "{part}: {why}");
        }
    }
}
