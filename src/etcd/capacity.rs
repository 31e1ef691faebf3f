//! The thresholds of disk space for etcd: the database's quota, the room that a member needs, and when status warns.

use quorate_model::manifest::scalar::Size;

/// The free space that a member needs to start: etcd allocates two log segments of 64 MB each. With less, a new member
/// would fail while it joins, as a learner that blocks all others.
pub const ROOM_MIB: u64 = 128;
/// A running member stops when it cannot allocate its next log segment.
const FULL_BELOW_BYTES: u64 = 64_000_000;
/// Status warns below this share, at which a snapshot and a night of logs still fit.
const LOW_BELOW_PERCENT: u64 = 10;
/// The part of the quota that has to be free after a compaction. With less, the database would soon be full again.
const HEADROOM: u64 = 10;

const MIB: u64 = 1 << 20;

/// etcd's documentation calls more than this unusual.
const QUOTA: Size = Size(8 << 30);
/// The quota that etcd takes by itself, in bytes. No disk that holds it twice gets less: a database may have grown to
/// it.
const OF_ETCD: u64 = 2 << 30;
/// Part of the file system that the database may fill where the manifest names no quota. Beside it lie its log, its
/// copy while it is defragmented, and the snapshots and archives of quorate.
const SHARE: u64 = 4;
/// Part of the file system that no database may exceed: defragmentation writes it anew beside the old one.
const COPIES: u64 = 2;

/// Returns how large the database may grow, in bytes, on a file system of `disk_bytes`; of an unknown one, no more than
/// etcd takes by itself. What the disk decides is a power of two of mebibytes: no file system changes its size that
/// often.
pub fn quota_bytes(wanted: Option<Size>, disk_bytes: Option<u64>) -> u64 {
    let Some(disk_bytes) = disk_bytes else { return wanted.unwrap_or(Size(OF_ETCD)).0.min(OF_ETCD) };
    let half = stepped(disk_bytes / COPIES);
    match wanted {
        Some(Size(wanted)) => wanted.min(half),
        None => QUOTA.0.min(stepped(disk_bytes / SHARE).max(OF_ETCD.min(half))),
    }
}

/// Returns the largest power of two of mebibytes that is not above `bytes`, at least 16.
fn stepped(bytes: u64) -> u64 {
    let mebibytes = (bytes / MIB).max(16);
    (1 << mebibytes.ilog2()) * MIB
}

/// Returns whether a database of this size would be full again in a moment.
pub fn is_nearly_full(bytes: u64, quota_bytes: u64) -> bool {
    bytes >= quota_bytes - quota_bytes / HEADROOM
}

/// Returns the cause and the remedy if the arbiter's database could be full before a server's. It takes the servers' disks
/// for unlimited: a later replacement may have a larger one.
pub(crate) fn judge_arbiter(
    wanted: Option<Size>,
    disk: Option<u64>,
    free: Option<u64>,
    database: Option<u64>,
) -> Option<(String, String)> {
    let (needed, own) = (quota_bytes(wanted, Some(u64::MAX)), quota_bytes(wanted, disk));
    // A defragmentation needs a second copy.
    let room = free.map_or(own, |free| own.min(free / 2));
    if room < needed {
        let fits = quota_bytes(Some(Size(needed)), free.or(disk));
        let remedy = if database.is_some_and(|bytes| is_nearly_full(bytes, fits)) {
            format!("replace the arbiter by one with {} of free disk space", Size(2 * needed))
        } else {
            format!("use a larger disk, or set 'spec.etcd.quota' to {} and run 'quorate apply --key KEY'", Size(fits))
        };
        return Some((
            format!(
                "the arbiter's disk has room for a database of {}, and a server's may grow to {}",
                Size(room),
                Size(needed)
            ),
            remedy,
        ));
    }
    database.filter(|bytes| is_nearly_full(*bytes, own)).map(|bytes| {
        (
            format!("the database has {} MiB, and would fill the arbiter's quota of {}", bytes >> 20, Size(own)),
            "raise 'spec.etcd.quota', and give the arbiter a disk of twice that size".into(),
        )
    })
}

/// Returns the largest copy of the database that leaves etcd and the host room to go on.
pub fn largest_copy(size_bytes: u64, available_bytes: u64) -> u64 {
    available_bytes.saturating_sub((ROOM_MIB * MIB).min(size_bytes / 10))
}

/// The free space on a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Room {
    /// Enough.
    Enough,
    /// Enough for now.
    Low,
    /// etcd stops, or will at its next log.
    Full,
}

/// Judges the free space on a file system.
pub fn room(size_bytes: u64, available_bytes: u64) -> Room {
    match available_bytes.saturating_mul(100) / size_bytes.max(1) {
        _ if available_bytes < FULL_BELOW_BYTES.min(size_bytes / 50) => Room::Full,
        ..LOW_BELOW_PERCENT => Room::Low,
        _ => Room::Enough,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn a_disk_is_full_below_one_log_segment_and_low_below_a_tenth() {
        for (size, available, expected) in [
            (100 * GIB, 10 * GIB, Room::Enough),
            (100 * GIB, 10 * GIB - 1, Room::Low),
            (100 * GIB, 64_000_000, Room::Low),
            (100 * GIB, 63_999_999, Room::Full),
            (100 * MIB, 50 * MIB, Room::Enough),
            (100 * MIB, MIB, Room::Full),
        ] {
            assert_eq!(room(size, available), expected, "{available} of {size}");
        }
    }

    #[test]
    fn the_quota_is_what_the_manifest_says_and_no_more_than_half_the_disk() {
        // Wanted, the file system, what comes of it; all in gibibytes.
        let table = [
            (None, Some(500), 8),
            (None, Some(32), 8),
            (None, Some(31), 4),
            (None, Some(8), 2),
            // A database may have grown to etcd's own 2 GiB there.
            (None, Some(5), 2),
            (None, Some(3), 1),
            (None, None, 2),
            (Some(4), Some(500), 4),
            (Some(16), Some(500), 16),
            (Some(16), Some(20), 8),
            (Some(3), Some(10), 3),
            (Some(3), None, 2),
            (Some(1), None, 1),
        ];
        for (wanted, disk, expected) in table {
            let quota = quota_bytes(wanted.map(|size: u64| Size(size * GIB)), disk.map(|size: u64| size * GIB));
            assert_eq!(quota, expected * GIB, "{wanted:?} on {disk:?}");
        }
        for disk_mib in [0, 1, 31, 32, 100, 200, 1000, 5000, 40_000, 1 << 30] {
            let quota = quota_bytes(None, Some(disk_mib * MIB));
            assert!(quota >= 16 * MIB && (quota <= disk_mib * MIB / 2 || disk_mib < 32), "{disk_mib}: {quota}");
        }
    }

    #[test]
    fn a_file_system_that_grows_a_little_changes_nothing() {
        let quotas: std::collections::BTreeSet<u64> =
            (0..1000).map(|step| quota_bytes(None, Some(18 * GIB + step * MIB))).collect();
        assert_eq!(quotas.len(), 1);
    }

    #[test]
    fn the_arbiter_needs_room_for_the_whole_quota() {
        let gib = |count: u64| Some(count << 30);
        for (quota, disk, free, database, remedy) in [
            (None, 32, 30, None, None),
            (None, 29, 28, None, Some("to 8GiB")),
            (gib(8), 29, 28, gib(1), None),
            (None, 7, 6, None, Some("to 2GiB")),
            (gib(2), 7, 6, None, None),
            (None, 100, 3, None, Some("to 1GiB")),
            (gib(2), 7, 6, gib(3), Some("raise")),
            (gib(4), 7, 6, gib(2), Some("replace the arbiter by one with 8GiB")),
        ] {
            let found = judge_arbiter(quota.map(Size), gib(disk), gib(free), database);
            assert_eq!(found.is_some(), remedy.is_some(), "{quota:?} {disk} {free}: {found:?}");
            assert!(found.unwrap_or_default().1.contains(remedy.unwrap_or_default()), "{remedy:?}");
        }
    }
}
