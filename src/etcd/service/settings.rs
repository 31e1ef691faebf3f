//! The settings that a member is started with: the settings of the manifest in etcd's own words, and how large its
//! database may grow on this disk. Pure.
//!
//! A changed value reaches a member with its next start. [`record`] says with which values the running one was started;
//! it lies beside the environment, under /run, and is written before a start and at no other time. The disk's share in
//! the quota is left out of it: a file system that grows is no reason to restart a member.

use super::material::TlsCredentials;
use crate::capacity::quota_bytes;
use crate::{METRICS_PORT, Places, metrics_url};
use quorate_base::file::{Owner, RenderedFile};
use quorate_model::manifest::scalar::{Keeping, Size};
use quorate_model::manifest::settings::EtcdSettings;
use quorate_model::yaml::read::Scalar as _;
use std::net::{IpAddr, SocketAddr};

/// The name of the record.
pub const RECORD: &str = "settings";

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
