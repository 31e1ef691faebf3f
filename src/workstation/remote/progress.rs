//! Judges from a master's status document how far it has come with a manifest.

use super::status::{Finding, Summary};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::exit::Exit;
use quorate_model::manifest::Manifest;
use std::time::Duration;

/// A master that is stuck for longer than a period of its timer has tried again in vain.
pub const STUCK_FOR: Duration = Duration::from_secs(45);
/// A skipped master that is only restarting is healthy again by then.
const SKIPPED_FOR: Duration = Duration::from_secs(20);

/// Findings that masters have while they join, leave or restart. None of them is itself what a run waits for.
const EXPECTED: [Code; 11] = [
    Code::UnitDown,
    Code::UnitChanging,
    Code::ProbeFailing,
    Code::NoSpareServer,
    Code::MemberAbsent,
    Code::MemberUnhealthy,
    Code::EtcdStranded,
    Code::KubernetesComponentDown,
    Code::KubernetesNodeNotReady,
    Code::KubernetesDrift,
    Code::KubernetesWorkUnfinished,
];

/// The progress of one master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The manifest is in force, and nothing is left to do.
    Converged,
    /// The master works or waits.
    Pending,
    /// The master reverted the network change.
    Reverted,
    /// A step failed or was refused; a later run may succeed.
    Stuck,
}

/// Decides when the wait for one master ends.
#[derive(Debug, Default)]
pub struct Watch {
    last_pending: Duration,
    last_free: Duration,
}

impl Watch {
    /// Takes the master's `progress` at `now`, and returns none while the wait goes on. It `is_held_up` if only a restart
    /// is left, which waits for a skipped master or a later step.
    pub fn verdict(&mut self, progress: Progress, is_held_up: bool, now: Duration) -> Option<Exit> {
        if !is_held_up {
            self.last_free = now;
        }
        match progress {
            Progress::Converged => Some(Exit::Fine),
            Progress::Reverted => Some(Exit::Reverted),
            Progress::Pending => {
                self.last_pending = now;
                (now.saturating_sub(self.last_free) >= SKIPPED_FOR).then_some(Exit::Pending)
            }
            Progress::Stuck => (now.saturating_sub(self.last_pending) >= STUCK_FOR).then_some(Exit::Failed),
        }
    }
}

/// Returns the progress and a line about it. A document from before `delivered` has not seen the node bundle.
pub fn progress(status: &Summary, manifest: &Manifest, delivered: Timestamp) -> (Progress, String) {
    let digest = manifest.digest.to_string();
    if status.at < Some(delivered) {
        return (Progress::Pending, "delivered".into());
    }
    if !runs(status, manifest) {
        return match (&status.manifest, status.refusal("manifest.yaml", delivered)) {
            (Some(other), _) if other.generation >= manifest.generation => {
                (Progress::Stuck, format!("it runs generation {} of another delivery", other.generation))
            }
            (_, Some(why)) => (Progress::Stuck, format!("it refuses the manifest: {why}")),
            _ => (Progress::Pending, "delivered".into()),
        };
    }
    let is_forming = !matches!(manifest.etcd, quorate_model::manifest::EtcdPhase::Formed { .. });
    let is_expected = |it: &Finding| {
        (it.verdict == "degraded" && EXPECTED.iter().any(|code| it.code == code.name()))
            || [Code::NoSpare, Code::GenerationsDiffer].iter().any(|code| it.code == code.name())
            || (is_forming && it.code == Code::NoQuorum.name())
            || (status.phase == "converging" && it.code == Code::CertificateUnusable.name())
    };
    let first = status.findings.iter().find(|it| it.verdict != "fine" && !is_expected(it));
    // During a recovery, the lost quorum comes first in status, and would hide a refusal.
    let is_stuck = matches!(status.phase.as_str(), "refused" | "failed");
    let first = status.findings.iter().find(|it| is_stuck && it.verdict == status.phase).or(first);
    let has_settings = manifest.host.is_some() || status.host_settings.is_some();
    let settings = status.host_settings.clone().unwrap_or_default();
    if has_settings && settings.digest != Some(digest) {
        let cause = settings.why.filter(|why| !why.is_empty()).or_else(|| Some(first?.what.clone()));
        return (
            Progress::Pending,
            format!("applying spec.host{}", cause.map(|it| format!(" ({it})")).unwrap_or_default()),
        );
    }
    let finding = match first {
        Some(finding) => format!("{} ({})", finding.what, finding.why.as_deref().unwrap_or_default()),
        None => status.phase.clone(),
    };
    let remedy = first.and_then(|finding| finding.remedy.as_deref()).unwrap_or_default();
    let awaits_migrate = manifest.migration.is_some()
        && status.blocked.iter().all(|it| it.hold == "waiting" && (it.part == "vrrp" || it.part == "etcd"));
    let why = settings.why.unwrap_or_default();
    match (settings.state.as_str(), status.phase.as_str()) {
        ("pending", _) => (Progress::Pending, format!("network change: {why}")),
        ("reverted", _) => (Progress::Reverted, format!("network change reverted: {why}")),
        ("failed", _) => (Progress::Stuck, format!("spec.host is not applied: {why}")),
        (_, "converged") => (Progress::Converged, "converged".into()),
        (_, "waiting") if awaits_migrate => (Progress::Converged, "ready for 'quorate migrate'".into()),
        (_, "refused" | "failed") => (Progress::Stuck, format!("{finding}; {remedy}")),
        _ => (Progress::Pending, finding),
    }
}

/// Returns whether a master runs `manifest`, and sees exactly its masters as voters. A leaving master votes for a while.
pub fn has_only_listed_members(status: &Summary, manifest: &Manifest) -> bool {
    let voters = status.masters.iter().filter(|master| master.member == "voter" || master.member == "leader").count();
    runs(status, manifest) && voters == manifest.voters.len() && status.etcd.voters == Some(voters)
}

/// Returns whether a host has `manifest` in force, and finds itself among its masters.
pub fn is_master_of(status: &Summary, manifest: &Manifest) -> bool {
    runs(status, manifest) && manifest.voters.iter().any(|it| Some(it.name.as_str()) == status.host.as_deref())
}

/// Returns whether a master has `manifest` in force.
pub fn runs(status: &Summary, manifest: &Manifest) -> bool {
    status.manifest.as_ref().is_some_and(|accepted| accepted.digest == manifest.digest.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::manifest::parse::parse;
    use serde_json::json;

    #[test]
    fn the_wait_ends_once_a_master_is_stuck_or_held_up_without_a_break() {
        use Progress::{Converged, Pending, Reverted, Stuck};
        for (looks, expected) in [
            (&[(Converged, false, 0)][..], Some(Exit::Fine)),
            (&[(Reverted, false, 0)], Some(Exit::Reverted)),
            (&[(Pending, false, 600)], None),
            (&[(Pending, false, 10), (Stuck, false, 54)], None),
            (&[(Pending, false, 10), (Stuck, false, 30), (Stuck, false, 55)], Some(Exit::Failed)),
            (&[(Stuck, false, 10), (Pending, false, 40), (Stuck, false, 55)], None),
            (&[(Pending, false, 10), (Pending, true, 29)], None),
            (&[(Pending, false, 10), (Pending, true, 20), (Pending, true, 30)], Some(Exit::Pending)),
        ] {
            let mut watch = Watch::default();
            let verdicts = looks.iter().map(|&(it, held, at)| watch.verdict(it, held, Duration::from_secs(at)));
            assert_eq!(verdicts.collect::<Vec<_>>().pop().unwrap(), expected, "{looks:?}");
        }
    }

    #[test]
    fn a_failing_probe_does_not_hide_why_a_master_waits() {
        let manifest = parse("", include_bytes!("../../../spec/examples/servers.yaml")).unwrap().manifest;
        let (digest, at) = (manifest.digest, "2026-12-01T00:00:00Z");
        let status = json!({
            "at": at, "phase": "waiting", "manifest": { "digest": digest }, "hostSettings": { "digest": digest },
            "findings": [
                { "code": quorate_base::code::Code::ProbeFailing, "verdict": "degraded", "what": "the probe fails" },
                { "code": Code::NoSpare, "verdict": "converging", "what": "no spare left" },
                { "code": Code::GenerationsDiffer, "verdict": "waiting", "what": "m1 runs generation 1" },
                { "verdict": "converging", "what": "start etcd", "why": "m1 has not formed a cluster" },
            ],
        });
        let shown = progress(&serde_json::from_value(status).unwrap(), &manifest, at.parse().unwrap());
        assert_eq!(shown, (Progress::Pending, "start etcd (m1 has not formed a cluster)".into()));
    }

    #[test]
    fn a_lost_quorum_does_not_hide_why_its_recovery_is_refused() {
        let manifest = parse("", include_bytes!("../../../spec/examples/servers.yaml")).unwrap().manifest;
        let (digest, at) = (manifest.digest, "2026-12-01T00:00:00Z");
        let status = json!({
            "at": at, "phase": "refused", "manifest": { "digest": digest }, "hostSettings": { "digest": digest },
            "findings": [{ "verdict": "down", "what": "no quorum" }, { "verdict": "refused", "what": "newer data" }],
        });
        let (_, line) = progress(&serde_json::from_value(status).unwrap(), &manifest, at.parse().unwrap());
        assert!(line.starts_with("newer data"), "{line}");
    }

    #[test]
    fn only_a_fresh_document_with_this_digest_and_applied_settings_is_converged() {
        let manifest = parse("", include_bytes!("../../../spec/examples/servers.yaml")).unwrap().manifest;
        let (digest, at) = (manifest.digest, "2026-12-01T00:00:00Z");
        for (pointer, value, expected) in [
            ("/phase", "converged", Progress::Converged),
            ("/phase", "waiting", Progress::Pending),
            ("/phase", "refused", Progress::Stuck),
            ("/at", "2026-11-30T00:00:00Z", Progress::Pending),
            ("/manifest/digest", "other", Progress::Pending),
            ("/hostSettings/digest", "other", Progress::Pending),
            ("/hostSettings/state", "pending", Progress::Pending),
            ("/hostSettings/state", "reverted", Progress::Reverted),
            ("/hostSettings/state", "failed", Progress::Stuck),
        ] {
            let settings = json!({ "digest": digest, "state": "applied" });
            let mut status =
                json!({ "at": at, "phase": "converged", "manifest": { "digest": digest }, "hostSettings": settings });
            *status.pointer_mut(pointer).unwrap() = value.into();
            let status = serde_json::from_value(status).unwrap();
            assert_eq!(progress(&status, &manifest, at.parse().unwrap()).0, expected, "{pointer}: {value}");
        }
    }
}
