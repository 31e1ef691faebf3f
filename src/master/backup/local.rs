//! The space that backups may take on a server's own disk, which etcd and pods need more. Pure.

use super::{Record, kubernetes, newest_proven};
use jiff::Timestamp;

/// Left to etcd and the host while a backup is restored for its proof.
const SPARE_BYTES: u64 = 256 << 20;
/// kubelet evicts pods when less than this share of its images' disk is free.
const EVICTION_PERCENT: u64 = 15;
/// The backups' share of a disk with room, and of one that is filling up.
const SHARE_PERCENT: (u64, u64) = (10, 2);
/// They shrink to the smaller share in order to keep this much free.
const FREE_PERCENT: u64 = 20;

/// A file system.
#[derive(Debug, Clone, Copy)]
pub struct Disk {
    /// Its size.
    pub size_bytes: u64,
    /// Its free space.
    pub available_bytes: u64,
}

impl Disk {
    fn percent(self, share: u64) -> u64 {
        self.size_bytes / 100 * share
    }

    /// Returns the free space that a backup of this database needs: the snapshot and its restored copy, and the backup
    /// itself if it `stays` here. A backup that is large for this disk must not cause evictions.
    pub fn needed(self, database_bytes: u64, stays: bool) -> u64 {
        let copies = database_bytes.saturating_mul(2 + u64::from(stays));
        let for_pods = if stays && copies > self.percent(1) { self.percent(EVICTION_PERCENT) } else { 0 };
        copies.saturating_add(SPARE_BYTES.max(for_pods))
    }

    /// Returns the space that these backups may take together.
    pub fn budget(self, records: &[Record]) -> u64 {
        let usable = records.iter().map(|it| it.bytes).fold(self.available_bytes, u64::saturating_add);
        let (most, least) = SHARE_PERCENT;
        usable.saturating_sub(self.percent(FREE_PERCENT)).clamp(self.percent(least), self.percent(most))
    }
}

/// Returns the oldest backups, as many as exceed the `budget`. The newest proven one stays, and so does the newest with
/// Kubernetes' keys.
pub fn beyond(budget: u64, records: &[Record], now: Timestamp) -> Vec<String> {
    let needed = [newest_proven(records, now), kubernetes::newest(records)];
    let mut spare: Vec<_> = records.iter().filter(|it| !needed.contains(&Some(it))).collect();
    spare.sort_by_key(|it| (it.proven.is_some(), it.taken_at));
    let mut total = records.iter().map(|it| it.bytes).fold(0, u64::saturating_add);
    let goes = |it: &&Record| {
        let is_over = total > budget;
        total = total.saturating_sub(it.bytes);
        is_over
    };
    spare.into_iter().take_while(goes).map(Record::stem).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::tests::record;

    const GIB: u64 = 1 << 30;

    fn disk(available: u64) -> Disk {
        Disk { size_bytes: 100 * GIB, available_bytes: available * GIB }
    }

    #[test]
    fn the_share_shrinks_as_the_disk_fills() {
        assert_eq!([80, 25, 5].map(|free| disk(free).budget(&[]) / GIB), [10, 5, 2]);
    }

    #[test]
    fn a_large_backup_stays_clear_of_kubelets_evictions() {
        assert_eq!(disk(0).needed(2 * GIB, true), 21 * GIB);
        assert_eq!(disk(0).needed(2 * GIB, false), 4 * GIB + SPARE_BYTES);
        assert_eq!(disk(0).needed(1000, true), 3000 + SPARE_BYTES);
    }

    #[test]
    fn the_oldest_go_until_the_rest_fits_but_never_the_newest() {
        let hours = ["01", "02", "03", "04"].map(|hour| format!("2027-01-09T{hour}:00:00Z"));
        let all = hours.map(|at| Record { bytes: 10, ..record(&at, true) });
        let now = "2027-01-10T00:00:00Z".parse().unwrap();
        let stems = |count| all.iter().take(count).map(Record::stem).collect::<Vec<_>>();
        assert_eq!([40, 25, 0].map(|budget| beyond(budget, &all, now)), [0, 2, 3].map(stems));
    }
}
