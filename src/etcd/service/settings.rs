//! The settings that a member is started with: the settings of the manifest in etcd's own words, and how large its
//! database may grow on this disk. Pure.
//!
//! A changed value reaches a member with its next start. [`record`] says with which values the running one was started;
//! it lies beside the environment, under /run, and is written before a start and at no other time. The disk's share in
//! the quota is left out of it: a file system that grows is no reason to restart a member.

use super::material::TlsCredentials;
use crate::{METRICS_PORT, Places, metrics_url};
use quorate_base::file::{Owner, RenderedFile};
use quorate_model::manifest::scalar::{Keeping, Size};
use quorate_model::manifest::settings::EtcdSettings;
use quorate_model::yaml::read::Scalar as _;
use std::net::{IpAddr, SocketAddr};

/// The name of the record.
pub const RECORD: &str = "settings";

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

/// Returns the settings in the environment of a member.
pub fn variables(settings: &EtcdSettings, disk_bytes: Option<u64>) -> Vec<(&'static str, String)> {
    let EtcdSettings { quota, heartbeat, election, snapshot_count, auto_compaction, max_request, .. } = settings;
    let mut variables = vec![
        ("ETCD_QUOTA_BACKEND_BYTES", quota_bytes(*quota, disk_bytes).to_string()),
        ("ETCD_HEARTBEAT_INTERVAL", heartbeat.as_millis().to_string()),
        ("ETCD_ELECTION_TIMEOUT", election.as_millis().to_string()),
        ("ETCD_SNAPSHOT_COUNT", snapshot_count.to_string()),
        ("ETCD_MAX_REQUEST_BYTES", max_request.0.to_string()),
    ];
    if let Keeping::For(time) = auto_compaction {
        variables.push(("ETCD_AUTO_COMPACTION_MODE", "periodic".into()));
        // A number without a unit would be hours.
        variables.push(("ETCD_AUTO_COMPACTION_RETENTION", format!("{}s", time.as_secs())));
    }
    variables
}

/// Returns the variable that adds a metrics listener at the member's `address`, if the manifest asks for one.
pub fn metrics(settings: &EtcdSettings, address: IpAddr) -> Option<(&'static str, String)> {
    let urls = format!("{},http://{}", metrics_url(address), SocketAddr::new(address, METRICS_PORT));
    (settings.metrics && !address.is_loopback()).then_some(("ETCD_LISTEN_METRICS_URLS", urls))
}

/// Returns with which settings a member that is started now runs, in the words of the manifest.
///
/// Of the CAs there is a line while more than one counts: etcd reads them at its start only. Members of before that
/// line was written go on as they are.
pub fn record(settings: &EtcdSettings, places: &Places, material: Option<&TlsCredentials>) -> RenderedFile {
    let EtcdSettings { quota, heartbeat, election, snapshot_count, auto_compaction, max_request, revoked, .. } =
        settings;
    let quota = quota.map_or_else(|| "by the disk".to_owned(), |size| size.to_string());
    let (heartbeat, election) = (heartbeat.as_millis(), election.as_millis());
    let authorities = material.map(TlsCredentials::authorities).unwrap_or_default();
    let trust = if authorities.len() > 1 { format!("trust: {}\n", authorities.join(", ")) } else { String::new() };
    // A restart ends the connections of whoever has the key.
    let revoked: Vec<String> = revoked.iter().map(ToString::to_string).collect();
    let refuses = if revoked.is_empty() { String::new() } else { format!("revoked: {}\n", revoked.join(", ")) };
    let metrics = if settings.metrics { "metrics: true\n" } else { "" };
    let memory = if settings.pageable { "lockMemory: false\n" } else { "" };
    let text = format!(
        "quota: {quota}\nheartbeat: {heartbeat}ms\nelection: {election}ms\nsnapshotCount: {snapshot_count}\n\
         autoCompaction: {auto_compaction}\nmaxRequestBytes: {max_request}\n{trust}{refuses}{metrics}{memory}"
    );
    RenderedFile { path: places.run.join(RECORD), mode: 0o644, owner: Owner::Root, content: text.into_bytes() }
}

/// Returns the quota that the content of a [`record`] stands for.
pub fn recorded_quota(record: &[u8], disk_bytes: Option<u64>) -> Option<u64> {
    let wanted = std::str::from_utf8(record).ok()?.lines().next()?.strip_prefix("quota: ")?;
    Some(quota_bytes(Size::from_text(wanted).ok(), disk_bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const GIB: u64 = 1 << 30;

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
    fn each_setting_has_its_variable_and_its_line_in_the_record() {
        let settings = EtcdSettings {
            quota: Some(Size(3 * GIB)),
            heartbeat: Duration::from_millis(250),
            election: Duration::from_secs(3),
            snapshot_count: 5000,
            auto_compaction: Keeping::For(Duration::from_secs(5400)),
            max_request: Size(3 << 20),
            ..EtcdSettings::default()
        };
        let variables = variables(&settings, Some(500 * GIB));
        let text: Vec<String> = variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(
            text,
            [
                "ETCD_QUOTA_BACKEND_BYTES=3221225472",
                "ETCD_HEARTBEAT_INTERVAL=250",
                "ETCD_ELECTION_TIMEOUT=3000",
                "ETCD_SNAPSHOT_COUNT=5000",
                "ETCD_MAX_REQUEST_BYTES=3145728",
                "ETCD_AUTO_COMPACTION_MODE=periodic",
                "ETCD_AUTO_COMPACTION_RETENTION=5400s",
            ]
        );
        let places = Places { run: "/run/quorate/etcd".into(), data: "/var/lib/etcd".into() };
        let record =
            |settings: &EtcdSettings| String::from_utf8(record(settings, &places, None).content.clone()).unwrap();
        assert_eq!(
            record(&settings),
            "quota: 3GiB\nheartbeat: 250ms\nelection: 3000ms\nsnapshotCount: 5000\nautoCompaction: 90min\n\
             maxRequestBytes: 3MiB\n"
        );
        let default = EtcdSettings::default();
        assert!(!super::variables(&default, None).iter().any(|(name, _)| name.contains("COMPACTION")));
        assert!(record(&default).starts_with("quota: by the disk\nheartbeat: 100ms\nelection: 1000ms\n"));
    }
}
