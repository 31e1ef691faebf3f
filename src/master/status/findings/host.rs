//! The faults on this host: its document, its drops, its certificates, its plan.

use super::{Finding, Verdict};
use crate::status::hindrance::LocalFault;
use crate::status::room::{Room, out_of_files, room};
use crate::status::{Asked, Certificate, Phase, Status, Taken, Usage, Volume, elapsed};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::plan::{Hold, Part};
use std::path::Path;

/// A document older than this was not renewed: three times what the timer and a run may take (a test reads
/// `quorate-reconcile.timer`).
const STALE_AFTER_S: i64 = 180;

/// Returns whether the document is too old to be believed. One that says what is under way, and until when, speaks for
/// the whole of that time: a wait with nothing new to tell does not rewrite it.
pub fn is_stale(status: &Status, now: Timestamp) -> bool {
    elapsed::seconds(speaks_until(status), now) > 0
}

/// Returns until when a document speaks for its host; [`is_stale`] from then on.
pub fn speaks_until(status: &Status) -> Timestamp {
    let deadline = status.activity.as_ref().and_then(|activity| activity.deadline);
    let spoken_for = deadline.map_or(status.at, |deadline| deadline.max(status.at));
    spoken_for.checked_add(jiff::SignedDuration::from_secs(STALE_AFTER_S)).unwrap_or(Timestamp::MAX)
}

/// Returns the cause itself, where no plan says it yet.
pub(super) fn hindered(hindrance: &LocalFault) -> Finding {
    let code = if hindrance.part == Part::Network { Code::HostIsolated } else { Code::CertificateUnusable };
    let remedy = match hindrance.part {
        Part::Network => "check the cable, the switch port and the network service ('networkctl')",
        _ => "copy this master's new node.pem to /run/quorate/drop ('quorate pki issue' makes it)",
    };
    Finding {
        code,
        verdict: Verdict::Degraded,
        part: Some(hindrance.part),
        what: hindrance.what.clone(),
        why: "this master cannot query the others, so their state is unknown".into(),
        remedy: remedy.into(),
    }
}

pub(super) fn stale(status: &Status, now: Timestamp) -> Option<Finding> {
    let age_s = elapsed::seconds(status.at, now);
    is_stale(status, now).then(|| Finding {
        code: Code::StatusStale,
        verdict: Verdict::Unknown,
        part: None,
        what: format!("reconcile has not reported for {}", elapsed::words(age_s)),
        why: match status.asked {
            Some(Asked::Yes { .. }) => "its timer fires at least once a minute; etcd's members were asked just now",
            _ => "its timer fires at least once a minute; everything else on this screen is as old as that",
        }
        .into(),
        remedy: "'systemctl status quorate-reconcile.timer quorate-reconcile.service', \
                 then 'journalctl -u quorate-reconcile -n 50'"
            .into(),
    })
}

/// Returns what happened here since the document was written: all that only a run asks is older than that.
pub(super) fn since(status: &Status, now: Timestamp) -> Option<Finding> {
    let event = status.since.as_ref()?;
    let ago = elapsed::words(elapsed::seconds(event.at, now));
    let age = elapsed::words(elapsed::seconds(status.at, now));
    let (code, verdict, remedy) = match event.hold {
        Hold::Waiting => (
            Code::VrrpChanged,
            Verdict::Converging,
            "the next run of reconcile, within a minute ('quorate reconcile' at once)",
        ),
        Hold::Refused => {
            (Code::VipMisplaced, Verdict::Degraded, "'systemctl status quorate-vrrpd' and 'ip address show' here")
        }
    };
    Some(Finding {
        code,
        verdict,
        part: Some(Part::Vrrp),
        what: event.what.clone(),
        why: match status.asked {
            Some(Asked::Yes { .. }) => format!("{ago} ago; the last reconcile run was {age} ago"),
            _ => format!("{ago} ago; etcd and the other masters are shown as they were {age} ago"),
        },
        remedy: remedy.into(),
    })
}

/// Returns a note that the cluster is shown as the last run saw it.
pub(super) fn not_asked(status: &Status, now: Timestamp) -> Option<Finding> {
    let Some(Asked::No { why }) = &status.asked else { return None };
    let age = elapsed::words(elapsed::seconds(status.at, now));
    Some(Finding {
        code: Code::EtcdNotAsked,
        verdict: Verdict::Fine,
        part: Some(Part::Etcd),
        what: format!("etcd and the other masters are shown as they were {age} ago"),
        why: why.clone(),
        remedy: "'quorate etcd members' as root asks them now".into(),
    })
}

pub(super) fn storage(status: &Status, found: &mut Vec<Finding>) {
    found.extend(status.storage_faults.iter().filter_map(|fault| super::storage::fault(status, fault)));
    for volume in &status.storage {
        let (code, verdict, word) = match room(volume) {
            Room::Full => (Code::DiskFull, Verdict::Failed, "is full"),
            Room::Low => (Code::DiskLow, Verdict::Fine, "is nearly full"),
            Room::Enough => continue,
        };
        let Volume { path, size_bytes, available_bytes, available_files, mount, usage, .. } = volume;
        let place = mount.clone().unwrap_or_else(|| path.display().to_string());
        let mib = |bytes: &u64| bytes >> 20;
        let files = available_files.map_or_else(String::new, |files| format!(" and {files} files"));
        let taken = usage.as_ref().map_or_else(String::new, |usage| taken(usage, volume));
        found.push(Finding {
            code,
            verdict,
            part: None,
            what: format!("the file system at '{place}' {word}"),
            why: format!(
                "{} of {} MiB{files} are left{taken}; etcd stops when it cannot write, and no manifest can be accepted",
                mib(available_bytes),
                mib(size_bytes)
            ),
            remedy: format!("{}; quorate then resumes by itself", freed(volume, &place)),
        });
    }
}

/// Returns where the room went, in words.
fn taken(usage: &Usage, volume: &Volume) -> String {
    let at_least = if usage.whole { "" } else { "at least " };
    let told = usage.largest.iter().map(|taken| {
        let Taken { directory, bytes, files } = taken;
        let size = if out_of_files(volume) { format!("{files} files") } else { format!("{} MiB", bytes >> 20) };
        format!("{directory} holds {at_least}{size}")
    });
    let told: Vec<_> = told.collect();
    if told.is_empty() { String::new() } else { format!("; {}", told.join(", ")) }
}

/// The directories in which quorate and etcd keep what must not be deleted.
const OWN: [&str; 3] = ["/var/lib/etcd", "/var/lib/quorate-etcd", "/var/lib/quorate"];

/// Returns what frees room, for the directory that holds most of it.
fn freed(volume: &Volume, mount: &str) -> String {
    const JOURNAL: &str = "/var/log/journal";
    let most = volume.usage.as_ref().and_then(|usage| usage.largest.first());
    let place = most.map_or(mount, |most| most.directory.as_str());
    let shown = if out_of_files(volume) { "du --inodes -xd2" } else { "du -xhd2" };
    // As one word of a shell, whatever the name holds.
    let word = if place.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-".contains(letter)) {
        place.to_owned()
    } else {
        format!("\"{}\"", place.replace(['"', '$', '`', '\\', '!'], "?"))
    };
    if place.starts_with(JOURNAL) {
        return format!(
            "free space there: 'journalctl --vacuum-size=200M' removes old journals, '{shown} {word}' shows them"
        );
    }
    let is_own = |own: &&str| Path::new(own).starts_with(place) || Path::new(place).starts_with(own);
    let own = if OWN.iter().any(is_own) {
        " (do not delete the files of etcd or quorate; if they fill it, enlarge the file system)"
    } else {
        ""
    };
    format!("free space there: '{shown} {word}' shows what takes it{own}")
}

pub(super) fn failed(status: &Status, found: &mut Vec<Finding>) {
    found.extend(status.failed.iter().map(|failed| {
        let what = format!("could not {}", failed.step);
        // The error begins with its step, and systemd's does so once more.
        let why = failed.error.replace(&format!("systemd {what}: "), "").replace(&format!("{what}: "), "");
        let remedy =
            format!("{}; the next run tries again by itself, 'quorate reconcile' at once", cure(&failed.error));
        Finding { code: Code::StepFailed, verdict: Verdict::Failed, part: None, what, why, remedy }
    }));
}

/// Returns what helps against an error of the host itself, by the kernel's words for it.
fn cure(error: &str) -> &'static str {
    const CURES: [(&str, &str); 4] = [
        ("No space left on device", "free space on that file system ('df -h', 'df -i')"),
        ("Read-only file system", "make that file system writable ('findmnt', 'dmesg' for why it is not)"),
        (
            "Permission denied",
            "check the file's permissions and the unit's sandbox ('systemctl cat quorate-reconcile')",
        ),
        ("Input/output error", "replace the storage ('dmesg')"),
    ];
    CURES.iter().find(|(words, _)| error.contains(words)).map_or("remove the cause", |(_, cure)| cure)
}

/// Returns with how many days left the screen reminds of a certificate, and with how many the reserve for a missed
/// renewal is used up: 30 and 7, and the same share of a shorter time.
pub(super) fn reserve_days(not_after: Timestamp, renewed_from: Option<Timestamp>) -> (i64, i64) {
    let soon = renewed_from.map_or(30, |from| elapsed::days_until(not_after, from));
    (soon, soon * 7 / 30)
}

pub(super) fn certificates(status: &Status, now: Timestamp, found: &mut Vec<Finding>) {
    let ca = status.certificates.iter().find(|seen| seen.certificate == Certificate::ClusterCa);
    // A new certificate would end with the CA as well.
    let ends_with_ca = |not_after| ca.is_some_and(|ca| ca.not_after == not_after);
    for seen in status.certificates.iter().filter(|seen| Some(*seen) == ca || !ends_with_ca(seen.not_after)) {
        let days = elapsed::days_until(seen.not_after, now);
        let (soon, at_once) = reserve_days(seen.not_after, seen.renewed_from);
        let soon = if Some(seen) == ca { quorate_model::pki::profile::CA_WARNING_DAYS } else { soon };
        let (name, remedy) = match seen.certificate {
            Certificate::Node if seen.not_renewed.is_some() => (
                "this master's certificate",
                "repair the renewal service, which this master retries every hour; or run 'quorate enrol' here, sign \
                 the request with 'quorate pki sign' and deliver node.pem",
            ),
            Certificate::Node => (
                "this master's certificate",
                "run 'quorate apply --key KEY' on the workstation; without SSH, run 'quorate pki issue' there, and drop the new \
                 node.pem here",
            ),
            Certificate::ClusterCa => ("the cluster CA", "plan its replacement: 'quorate help trust'"),
        };
        let (verdict, what, why) = match days {
            ..0 => (
                match seen.certificate {
                    Certificate::Node => Verdict::Degraded,
                    Certificate::ClusterCa => Verdict::Down,
                },
                format!("{name} has expired"),
                "the other masters and all clients refuse it, so this master can ask none of them",
            ),
            _ if days < at_once => (
                Verdict::Degraded,
                format!("{name} expires in {}", left(days)),
                "without it this master drops out of etcd",
            ),
            _ if days < soon => (
                Verdict::Fine,
                format!("{name} expires in {}", left(days)),
                "there is time to renew it in office hours",
            ),
            _ => continue,
        };
        let code = if seen.certificate == Certificate::Node { Code::CertificateExpiry } else { Code::CaExpiry };
        let refused = seen.not_renewed.as_ref().map(|refused| format!("; {refused}")).unwrap_or_default();
        let why = format!("valid until {}; {why}{refused}", seen.not_after);
        found.push(Finding { code, verdict, part: Some(Part::Pki), what, why, remedy: remedy.into() });
    }
}

fn left(days: i64) -> String {
    match days {
        0 => "less than a day".into(),
        1 => "1 day".into(),
        days => format!("{days} days"),
    }
}

/// The end of the path of the manifest that a host accepted last.
const ACCEPTED: &str = "manifests/current/manifest.yaml";

pub(super) fn refused_drops(status: &Status, found: &mut Vec<Finding>) {
    let force = match &status.manifest {
        Some(manifest) => format!("generation {} stays in force", manifest.generation),
        None => "no manifest is in force".into(),
    };
    found.extend(status.refused_drops.iter().map(|drop| {
        // An image that trusts other keys refuses what the one before accepted; that was not dropped anew.
        let (code, what, remedy) = match Path::new(&drop.origin).ends_with(ACCEPTED) {
            true => (
                Code::StoredManifestRefused,
                format!("the manifest that was accepted here is refused now; {force}"),
                "have a signer of this image sign it too ('quorate sign --append --key KEY') and drop it again, or go back to \
                 the previous image",
            ),
            false => (
                Code::ManifestRefused,
                format!("the manifest dropped in {} is refused; {force}", drop.origin),
                "correct it ('quorate check FILE'), sign it again and replace the drop, or remove the drop",
            ),
        };
        let (part, why) = (Some(Part::Manifest), drop.why.clone());
        Finding { code, verdict: Verdict::Refused, part, what, why, remedy: remedy.into() }
    }));
}

pub(super) fn blocked(status: &Status, hold: Hold, found: &mut Vec<Finding>) {
    let verdict = match hold {
        Hold::Waiting => Verdict::Waiting,
        Hold::Refused => Verdict::Refused,
    };
    found.extend(status.blocked.iter().filter(|blocked| blocked.hold == hold).map(|blocked| Finding {
        code: blocked.code,
        verdict,
        part: Some(blocked.part),
        what: blocked.what.clone(),
        why: blocked.why.clone(),
        remedy: blocked.unblock.clone(),
    }));
}

pub(super) fn no_manifest(status: &Status) -> Option<Finding> {
    let untold = status.refused_drops.is_empty() && status.blocked.is_empty();
    (status.phase == Phase::NoManifest && untold).then(|| Finding {
        code: Code::NoManifest,
        verdict: Verdict::Waiting,
        part: Some(Part::Manifest),
        what: "no manifest was ever accepted here".into(),
        why: "none of the drop directories holds one".into(),
        remedy: "manifest.yaml, manifest.yaml.sig and this master's node.pem are in /etc/quorate/drop ('quorate help \
             genesis')"
            .into(),
    })
}

pub(super) fn warnings(status: &Status, found: &mut Vec<Finding>) {
    found.extend(status.warnings.iter().map(|warning| Finding {
        code: warning.code,
        verdict: if matches!(warning.code, Code::AddressConflict | Code::ArbiterDiskSmall) {
            Verdict::Degraded
        } else {
            Verdict::Fine
        },
        part: Some(warning.part),
        what: warning.what.clone(),
        why: String::new(),
        remedy: warning.remedy.clone(),
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_is_stale_only_after_the_timer_came_twice_in_vain() {
        let timer = include_str!("../../../../units/quorate-reconcile.timer");
        let seconds = |key: &str| -> i64 {
            let value = timer.lines().find_map(|line| line.strip_prefix(key)).unwrap();
            value.strip_prefix('=').and_then(|value| value.strip_suffix('s')).unwrap().parse().unwrap()
        };
        let period_s = seconds("OnUnitInactiveSec") + seconds("RandomizedDelaySec") + seconds("AccuracySec");
        assert!(period_s < 60, "the screen says 'at least once a minute'");
        assert!(3 * period_s <= STALE_AFTER_S);
    }
}
