//! The status document for Prometheus' text-file collector.
//!
//! Names, units and types follow the Prometheus conventions; `promtool check metrics` reads every case of
//! `tests/cli/status`. Labels are bounded by the manifest (master names, probe targets) or by the words of this program.
//! What is not known has no sample: absent is not 0. The cluster's name stands in `quorate_manifest_info` alone, to be
//! joined `on (instance)`, as the convention for such labels is.

use super::findings::speaks_until;
use super::room::{Room, room};
use super::{Certificate, EtcdStatus, Health, Phase, Status, VoteStatus, VrrpCounters, VrrpRole};
use quorate_base::plan::{Hold, Part};
use quorate_etcd::cluster::alarm::Kind;
use quorate_etcd::measure::Measured;
use quorate_model::pki::serving::Seen;
use quorate_vrrp::packet::Discard;
use std::collections::BTreeSet;
use std::fmt::{self, Write};
use std::time::Duration;

/// Returns the metrics file, in the text exposition format.
pub fn render(status: &Status) -> String {
    let mut page = Page { out: String::new() };
    // Writing to a String cannot fail; the Result is the trait's.
    let _ = page.all(status);
    page.out
}

/// The file being written.
struct Page {
    out: String,
}

const PHASES: [(Phase, &str); 6] = [
    (Phase::NoManifest, "no-manifest"),
    (Phase::Converging, "converging"),
    (Phase::Converged, "converged"),
    (Phase::Waiting, "waiting"),
    (Phase::Refused, "refused"),
    (Phase::Failed, "failed"),
];
const PARTS: [Part; 5] = [Part::Manifest, Part::Pki, Part::Network, Part::Vrrp, Part::Etcd];
const HOLDS: [(Hold, &str); 2] = [(Hold::Waiting, "waiting"), (Hold::Refused, "refused")];
const ETCD_STATES: [&str; 4] = ["unformed", "quorate", "no-quorum", "unknown"];

impl Page {
    fn all(&mut self, status: &Status) -> fmt::Result {
        self.gauge("build_info", "Version of quorate that wrote this file, as a label on a constant 1.")?;
        self.sample("build_info", &[("version", env!("CARGO_PKG_VERSION"))], 1)?;
        self.gauge("last_observation_timestamp_seconds", "When reconcile last looked at this host, in Unix time.")?;
        self.sample("last_observation_timestamp_seconds", &[], status.at.as_second())?;
        self.gauge("valid_until_timestamp_seconds", "When this file becomes stale, in Unix time.")?;
        self.sample("valid_until_timestamp_seconds", &[], speaks_until(status).as_second())?;
        self.gauge("phase", "1 for the phase that this host is in, 0 for the others.")?;
        for (phase, word) in PHASES {
            self.sample("phase", &[("phase", word)], u8::from(status.phase == phase))?;
        }
        if let Some(built) = status.image_built_at {
            self.gauge("image_build_timestamp_seconds", "The day on which the running image was built, in Unix time.")?;
            self.sample("image_build_timestamp_seconds", &[], built.as_second())?;
        }
        self.manifest(status)?;
        self.plan(status)?;
        if status.worker.is_none() {
            self.etcd(status)?;
            self.masters(status)?;
        }
        self.host(status)
    }

    fn manifest(&mut self, status: &Status) -> fmt::Result {
        self.gauge("refused_drops", "Dropped manifests that were refused and are still in a drop directory.")?;
        self.sample("refused_drops", &[], status.refused_drops.len())?;
        let Some(manifest) = &status.manifest else { return Ok(()) };
        self.gauge("manifest_generation", "Generation of the manifest in force.")?;
        self.sample("manifest_generation", &[], manifest.generation)?;
        self.gauge("manifest_info", "Cluster that the manifest in force describes, as labels on a constant 1.")?;
        let labels = [("cluster", manifest.cluster.as_str()), ("cluster_id", manifest.cluster_id.as_str())];
        self.sample("manifest_info", &labels, 1)
    }

    fn plan(&mut self, status: &Status) -> fmt::Result {
        self.gauge("pending_steps", "Steps that the last plan still wants to take.")?;
        self.sample("pending_steps", &[], status.pending.len())?;
        self.gauge("failed_steps", "Steps of the last run that failed.")?;
        self.sample("failed_steps", &[], status.failed.len())?;
        self.gauge("blocked_items", "Blocked items of the last plan, by part and hold.")?;
        for part in PARTS {
            for (hold, word) in HOLDS {
                let blocked = status.blocked.iter().filter(|blocked| blocked.part == part && blocked.hold == hold);
                self.sample("blocked_items", &[("part", &part.to_string()), ("hold", word)], blocked.count())?;
            }
        }
        Ok(())
    }

    fn etcd(&mut self, status: &Status) -> fmt::Result {
        let state = match &status.etcd {
            EtcdStatus::Unformed => "unformed",
            EtcdStatus::Quorate { .. } => "quorate",
            EtcdStatus::NoQuorum { .. } => "no-quorum",
            EtcdStatus::Unknown { .. } => "unknown",
        };
        self.gauge("etcd_state", "1 for the state of the etcd cluster as seen from here, 0 for the others.")?;
        for word in ETCD_STATES {
            self.sample("etcd_state", &[("state", word)], u8::from(word == state))?;
        }
        if let Some(alarms) = &status.alarms {
            self.gauge("etcd_alarm", "1 while etcd has an alarm of this kind.")?;
            for name in [Kind::NoSpace, Kind::Corrupt, Kind::Other(String::new())].map(|kind| kind.name()) {
                self.sample("etcd_alarm", &[("alarm", name)], u8::from(alarms.contains(name)))?;
            }
        }
        if let Some(measured) = &status.measured {
            self.measured(measured)?;
        }
        if let Some(turn) = &status.turn {
            self.gauge(
                "turn_taken_timestamp_seconds",
                "When the holder took the reboot lock, in Unix time; absent while the lock is free.",
            )?;
            let labels = [("master", turn.holder.as_str()), ("purpose", &turn.purpose.to_string())];
            self.sample("turn_taken_timestamp_seconds", &labels, turn.since.as_second())?;
        }
        if let EtcdStatus::Quorate { voters, healthy, may_lose, .. } = &status.etcd {
            self.gauge("etcd_voters", "Voters of the etcd cluster.")?;
            self.sample("etcd_voters", &[], voters)?;
            self.gauge("etcd_healthy_voters", "Voters that answer.")?;
            self.sample("etcd_healthy_voters", &[], healthy)?;
            self.gauge("etcd_expendable_voters", "Voters that may still be lost before quorum is lost.")?;
            self.sample("etcd_expendable_voters", &[], may_lose)?;
        }
        if let Some(servers) = super::servers::Servers::of(status) {
            self.gauge("api_expendable_servers", "Servers that may still be lost before the API stops.")?;
            self.sample("api_expendable_servers", &[], servers.may_lose)?;
        }
        Ok(())
    }

    fn measured(&mut self, measured: &Measured) -> fmt::Result {
        let seconds = |us: u64| format!("{:.6}", Duration::from_micros(us).as_secs_f64());
        if let Some(sync) = measured.sync {
            self.gauge(
                "disk_sync_seconds",
                "Time of a small write with fdatasync under etcd's data, measured before the member began.",
            )?;
            self.sample("disk_sync_seconds", &[("percentile", "50")], seconds(sync.median_us))?;
            self.sample("disk_sync_seconds", &[("percentile", "99")], seconds(sync.p99_us))?;
        }
        if !measured.round_trip_us.is_empty() {
            self.gauge(
                "round_trip_seconds",
                "Shortest round trip to another master, measured before the member began.",
            )?;
            for (name, us) in &measured.round_trip_us {
                self.sample("round_trip_seconds", &[("master", name.as_str())], seconds(*us))?;
            }
        }
        Ok(())
    }

    fn masters(&mut self, status: &Status) -> fmt::Result {
        let known = |health: &Health| *health != Health::Unknown;
        let active = status.vip.as_ref().and_then(|vip| vip.active.as_ref());
        // Only a host whose own daemon listens knows that no master holds it.
        let listens = status.masters.iter().any(|master| {
            Some(&master.name) == status.host.as_ref() && matches!(master.vrrp, VrrpRole::Active | VrrpRole::Backup)
        });
        if active.is_some() || listens {
            self.gauge("vip_active", "1 for the master that holds the VIP, as seen from here, 0 for the others.")?;
            for master in &status.masters {
                let answers = u8::from(active == Some(&master.name));
                self.sample("vip_active", &[("master", master.name.as_str())], answers)?;
            }
        }
        if status.masters.iter().any(|master| known(&master.health)) {
            self.gauge("etcd_member_healthy", "1 when the master's etcd member answers at its own endpoint.")?;
            for master in status.masters.iter().filter(|master| known(&master.health)) {
                let healthy = u8::from(master.health == Health::Healthy);
                self.sample("etcd_member_healthy", &[("master", master.name.as_str())], healthy)?;
            }
        }
        Ok(())
    }

    fn vrrp(&mut self, counters: &VrrpCounters) -> fmt::Result {
        let VrrpCounters { received, sent, send_failures, late, fence_refreshes, discards } = counters;
        for (name, help, count) in [
            ("vrrp_adverts_received_total", "Advertisements that this host's daemon accepted.", received),
            ("vrrp_adverts_sent_total", "Advertisements that this host's daemon sent.", sent),
            ("vrrp_advert_send_failures_total", "Advertisements that the kernel refused to send.", send_failures),
            ("vrrp_adverts_late_total", "Advertisements sent late by a tenth of their interval or more.", late),
            ("vrrp_fence_refreshes_total", "Times that the kernel lease on the VIP was extended.", fence_refreshes),
        ] {
            self.head(name, "counter", help)?;
            self.sample(name, &[], count)?;
        }
        self.head("vrrp_discards_total", "counter", "Datagrams that were not acted upon, by reason.")?;
        for reason in Discard::ALL {
            let count = discards.get(reason).copied().unwrap_or_default();
            self.sample("vrrp_discards_total", &[("reason", reason.word())], count)?;
        }
        Ok(())
    }

    fn votes(&mut self, votes: &[VoteStatus]) -> fmt::Result {
        let routers: Vec<_> = votes.iter().map(|vote| (format!("{}/{}", vote.link, vote.router_id), vote)).collect();
        self.gauge("vrrp_holders", "Masters that hold a virtual router, by the reports that this host gets.")?;
        for (router, vote) in &routers {
            self.sample("vrrp_holders", &[("router", router)], vote.holders.len())?;
        }
        self.gauge("vrrp_prevote_complete", "1 when every master takes part in the pre-vote.")?;
        for (router, vote) in &routers {
            let is_complete = vote.fallback.is_none() && vote.silent.is_empty();
            self.sample("vrrp_prevote_complete", &[("router", router)], u8::from(is_complete))?;
        }
        let paths = votes.iter().flat_map(|vote| &vote.broken);
        let paths: BTreeSet<_> = paths.map(|path| [("from", path.from.as_str()), ("to", path.to.as_str())]).collect();
        if !paths.is_empty() {
            self.gauge("vrrp_path_broken", "1 when one master does not hear another.")?;
        }
        paths.iter().try_for_each(|labels| self.sample("vrrp_path_broken", labels, 1))
    }

    fn host(&mut self, status: &Status) -> fmt::Result {
        if !status.votes.is_empty() {
            self.votes(&status.votes)?;
        }
        if let Some(total) = status.vip.as_ref().and_then(|vip| vip.transitions_total) {
            self.head("vrrp_transitions_total", "counter", "Changes of this host's VRRP state.")?;
            self.sample("vrrp_transitions_total", &[], total)?;
        }
        if let Some(lately) = status.vip.as_ref().and_then(|vip| vip.lately) {
            self.gauge("vrrp_recent_transitions", "Changes of this host's VRRP state in the last 15 minutes.")?;
            self.sample("vrrp_recent_transitions", &[], lately.transitions)?;
        }
        if let Some(counters) = status.vip.as_ref().and_then(|vip| vip.counters.as_ref()) {
            self.vrrp(counters)?;
        }
        if status.probes.iter().any(|probe| probe.health != Health::Unknown) {
            self.gauge("probe_healthy", "1 when the health probe of this host succeeds.")?;
            for probe in status.probes.iter().filter(|probe| probe.health != Health::Unknown) {
                let healthy = u8::from(probe.health == Health::Healthy);
                self.sample("probe_healthy", &[("target", &probe.target)], healthy)?;
            }
        }
        if !status.storage.is_empty() {
            self.gauge("storage_full", "1 when a file system that this host writes to is full, or soon will be.")?;
            for volume in &status.storage {
                let path = volume.path.to_string_lossy();
                self.sample("storage_full", &[("path", &path)], u8::from(room(volume) == Room::Full))?;
            }
        }
        if let Some(backup) = &status.backup {
            self.gauge(
                "backup_proven_timestamp_seconds",
                "When the newest proven backup was taken, in Unix time; while there is none, since when one is awaited.",
            )?;
            self.sample("backup_proven_timestamp_seconds", &[], backup.stands_since().as_second())?;
            self.gauge("backup_every_seconds", "How often a backup is due.")?;
            self.sample("backup_every_seconds", &[], backup.every_s)?;
            self.gauge("backup_trouble", "1 when this master can take no backup.")?;
            self.sample("backup_trouble", &[], u8::from(backup.trouble.is_some()))?;
            self.gauge("backup_cleanup_failed", "1 when this master could not remove old backups.")?;
            self.sample("backup_cleanup_failed", &[], u8::from(backup.cleanup_error.is_some()))?;
        }
        self.certificates(status)?;
        self.kubernetes(status)
    }

    fn kubernetes(&mut self, status: &Status) -> fmt::Result {
        let Some(seen) = &status.kubernetes else { return Ok(()) };
        let name = "kubernetes_certificate_not_after_timestamp_seconds";
        self.gauge(name, "End of the validity of a control plane certificate, in Unix time.")?;
        for it in &seen.certificates {
            self.sample(name, &[("certificate", &it.name)], it.not_after.as_second())?;
        }
        let name = "kubernetes_certificate_warning_timestamp_seconds";
        self.gauge(name, "When the renewal of a control plane certificate is overdue, in Unix time.")?;
        for it in &seen.certificates {
            self.sample(name, &[("certificate", &it.name)], it.warned_from().as_second())?;
        }
        self.gauge(
            "kubernetes_component_up",
            "1 when this master's kubelet, runtime, scheduler or controller manager answers.",
        )?;
        for (name, is_up) in &seen.components {
            self.sample("kubernetes_component_up", &[("component", name)], u8::from(*is_up))?;
        }
        let has_failed = seen.failed_renewal.is_some() || seen.failed_drain.is_some() || !seen.unfinished.is_empty();
        self.gauge("kubernetes_work_failed", "1 when work on this master's Kubernetes has failed or is unfinished.")?;
        self.sample("kubernetes_work_failed", &[], u8::from(has_failed))?;
        self.gauge("kubernetes_keys_backed_up", "1 when the newest proven backup has Kubernetes' keys.")?;
        self.sample("kubernetes_keys_backed_up", &[], u8::from(status.has_kubernetes_backup()))
    }

    fn certificates(&mut self, status: &Status) -> fmt::Result {
        if status.certificates.is_empty() {
            return Ok(());
        }
        let word = |certificate| match certificate {
            Certificate::Node => "node",
            Certificate::ClusterCa => "cluster-ca",
        };
        let mut all: Vec<_> = status
            .certificates
            .iter()
            .map(|seen| (word(seen.certificate), seen.not_after, seen.renewed_from))
            .collect();
        if let Some(Seen::Certificate { not_after, renewed_from, .. }) = status.api.as_ref().map(|api| &api.shown) {
            all.push(("api-server", *not_after, *renewed_from));
        }
        self.gauge("certificate_not_after_timestamp_seconds", "End of a certificate's validity, in Unix time.")?;
        for (word, not_after, _) in &all {
            self.sample("certificate_not_after_timestamp_seconds", &[("certificate", word)], not_after.as_second())?;
        }
        let due: Vec<_> = all.into_iter().filter_map(|(word, _, from)| Some((word, from?))).collect();
        if !due.is_empty() {
            self.gauge(
                "certificate_renewal_timestamp_seconds",
                "When a certificate is due for renewal, in Unix time.",
            )?;
        }
        for (word, from) in due {
            self.sample("certificate_renewal_timestamp_seconds", &[("certificate", word)], from.as_second())?;
        }
        Ok(())
    }

    fn gauge(&mut self, name: &str, help: &str) -> fmt::Result {
        self.head(name, "gauge", help)
    }

    fn head(&mut self, name: &str, kind: &str, help: &str) -> fmt::Result {
        writeln!(self.out, "# HELP quorate_{name} {help}\n# TYPE quorate_{name} {kind}")
    }

    fn sample(&mut self, name: &str, labels: &[(&str, &str)], value: impl fmt::Display) -> fmt::Result {
        write!(self.out, "quorate_{name}")?;
        for (at, (label, text)) in labels.iter().enumerate() {
            let open = if at == 0 { '{' } else { ',' };
            write!(self.out, "{open}{label}=\"{}\"", escaped(text))?;
        }
        writeln!(self.out, "{} {value}", if labels.is_empty() { "" } else { "}" })
    }
}

/// Returns a label value as the text format wants it.
fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_cannot_end_its_own_quotes() {
        assert_eq!(escaped("a\"b\\c\nd"), "a\\\"b\\\\c\\nd");
    }
}
