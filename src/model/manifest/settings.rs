//! The settings of etcd on every master: the values that a manifest may give, with their defaults.
//!
//! One value for all masters: members that differ in their timing or their quota depose each other or are full one
//! after the other.

use super::scalar::{Keeping, Percent, Size};
use super::serial::CertificateSerial;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// `spec.etcd` beside the phase: what every member is started with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdSettings {
    /// `quota`: bytes that the database may grow to; without one, what `etcd::service::settings` makes of the disk.
    pub quota: Option<Size>,
    /// `heartbeat`: between two heartbeats of the leader.
    pub heartbeat: Duration,
    /// `election`: a follower that hears nothing for this long stands for election.
    pub election: Duration,
    /// `snapshotCount`: log entries between two snapshots of the state on disk.
    pub snapshot_count: u64,
    /// `autoCompaction`: how much of the history etcd keeps when it compacts by itself.
    pub auto_compaction: Keeping,
    /// `maxRequestBytes`: bytes of the largest request.
    pub max_request: Size,
    /// `defragment`: when it is worth it. No member is restarted for it.
    pub defragment: Defragment,
    /// `metrics`: true when other hosts may read them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub metrics: bool,
    /// True for `lockMemory: false`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pageable: bool,
    /// `spec.pki.revoked`: the certificates that no member takes.
    pub revoked: Vec<CertificateSerial>,
}

/// From how much free space on a member's database is written anew; both have to be reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Defragment {
    /// `freeShare` of the file.
    pub share: Percent,
    /// `freeSize` in it.
    pub size: Size,
}

impl Default for Defragment {
    /// Returns a database that is half free is read twice as long as it need be; less than 100 MiB is no burden on any
    /// disk.
    fn default() -> Self {
        Self { share: Percent(45), size: Size(100 << 20) }
    }
}

/// Bounds of `freeShare`: below, a member is always at it; above, it never begins.
pub const FREE_SHARE: std::ops::RangeInclusive<Percent> = Percent(10)..=Percent(90);
/// Bounds of `freeSize`: the pages that etcd allocates at once, and the largest database.
pub const FREE_SIZE: std::ops::RangeInclusive<Size> = Size(16 << 20)..=Size(16 << 30);

/// etcd's own default. Its tuning page wants about the longest round trip between two members: enough for one site.
pub const HEARTBEAT: Duration = Duration::from_millis(100);
/// Elections per heartbeat when only `heartbeat` is given: etcd's own proportion, 1 s for 100 ms.
pub const ELECTION_HEARTBEATS: u32 = 10;
/// etcd starts with no less: a single heartbeat that is late would cost the leader its term.
pub const LEAST_ELECTION_HEARTBEATS: u32 = 5;
/// The largest value that etcd starts with.
pub const MOST_ELECTION: Duration = Duration::from_secs(50);
/// Below this a busy disk or scheduler looks like a dead leader.
pub const LEAST_HEARTBEAT: Duration = Duration::from_millis(10);
/// etcd's default since 3.6 and kubeadm's for every version; 3.5 alone keeps 100,000 entries in memory.
pub const SNAPSHOT_COUNT: u64 = 10_000;
/// etcd's own default, 1.5 MiB, and the least: quorate and Kubernetes rely on it.
pub const MAX_REQUEST: Size = Size(1_536 << 10);

/// The largest that etcd documents; above it, it warns at each start.
pub const MOST_REQUEST: Size = Size(10 << 20);
/// Less fills up with the leases and events of a small Kubernetes cluster.
pub const LEAST_QUOTA: Size = Size(128 << 20);
/// A member reads its whole database when it starts, and a new one receives it whole. etcd warns above 8 GiB.
pub const MOST_QUOTA: Size = Size(16 << 30);
/// Less history than this, and a watch that breaks off for a moment has to begin anew.
pub const LEAST_KEEPING: Duration = Duration::from_secs(5 * 60);
/// More history than this is a backup in the wrong place.
pub const MOST_KEEPING: Duration = Duration::from_secs(7 * 24 * 3600);

impl Default for EtcdSettings {
    fn default() -> Self {
        Self {
            quota: None,
            heartbeat: HEARTBEAT,
            election: HEARTBEAT * ELECTION_HEARTBEATS,
            snapshot_count: SNAPSHOT_COUNT,
            auto_compaction: Keeping::Off,
            max_request: MAX_REQUEST,
            defragment: Defragment::default(),
            metrics: false,
            pageable: false,
            revoked: Vec::new(),
        }
    }
}

/// Returns the election time-out where only the heartbeat is given.
pub fn election_for(heartbeat: Duration) -> Duration {
    (heartbeat * ELECTION_HEARTBEATS).min(MOST_ELECTION)
}
