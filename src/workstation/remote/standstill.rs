//! Recognises a master that refuses a part of a manifest and gets no further with the rest.
//!
//! Its phase does not show that: while it also waits for something, it is `converging` or `waiting`.

use super::progress::{STUCK_FOR, runs};
use super::status::Report;
use jiff::Timestamp;
use quorate_model::manifest::Manifest;
use serde_json::Value;
use std::time::Duration;

/// The refusal of one master, as its successive status documents show it.
#[derive(Debug, Default)]
pub struct Standstill {
    /// The codes of all that it refuses or waits for, and the time when they were first seen.
    since: Option<(Vec<Value>, Duration)>,
}

impl Standstill {
    /// Takes the master's answer at `now`. Returns its refusal once nothing has changed for [`STUCK_FOR`].
    pub fn observe(
        &mut self,
        report: Option<&Report>,
        manifest: &Manifest,
        delivered: Timestamp,
        now: Duration,
    ) -> Option<String> {
        let before = self.since.take();
        let Report { summary, document, .. } =
            report.filter(|it| it.summary.at >= Some(delivered) && runs(&it.summary, manifest))?;
        // A refused step is tried again in each round, so work neither ends a refusal nor confirms it.
        if summary.phase == "converging" && document["pending"].as_array().is_some_and(|steps| !steps.is_empty()) {
            self.since = before;
            return None;
        }
        let refused = summary.blocked.iter().find(|it| it.hold == "refused")?;
        let codes: Vec<_> = summary.blocked.iter().map(|it| it.code.clone()).collect();
        let since = before.filter(|(earlier, _)| *earlier == codes).map_or(now, |(_, since)| since);
        self.since = Some((codes, since));
        (now.saturating_sub(since) >= STUCK_FOR).then(|| format!("refused: {}", refused.why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::manifest::host::testing::edited;
    use serde_json::json;

    #[test]
    fn only_a_lasting_refusal_without_other_progress_is_a_standstill() {
        let (manifest, at) = (edited(&[]).unwrap(), "2026-12-01T00:00:00Z");
        let report = |phase: &str, blocked: &[(&str, &str)], pending: &[&str]| {
            let blocked: Vec<_> = blocked.iter().map(|(hold, code)| json!({ "hold": hold, "code": code })).collect();
            let accepted = json!({ "digest": manifest.digest });
            let document =
                json!({ "at": at, "phase": phase, "manifest": accepted, "blocked": blocked, "pending": pending });
            Some(Report { summary: serde_json::from_value(document.clone()).unwrap(), document, code: 0 })
        };
        let (link, peers) = (("refused", "interface-missing"), ("waiting", "no-quorum"));
        let mixed = |phase| report(phase, &[link, peers], &[]);
        let working = || report("converging", &[link, peers], &["restore"]);
        let waiting = || report("waiting", &[peers], &[]);
        for (case, reports, expected) in [
            ("it also waits", [mixed("converging"), mixed("waiting"), mixed("converging")], true),
            ("it tries a step again", [mixed("waiting"), working(), mixed("waiting")], true),
            ("it is at work", [mixed("waiting"), working(), working()], false),
            ("it only waits", [waiting(), waiting(), waiting()], false),
            ("it refuses for moments", [mixed("waiting"), waiting(), mixed("waiting")], false),
            ("its wait ends", [mixed("waiting"), mixed("waiting"), report("refused", &[link], &[])], false),
            ("it was silent", [mixed("waiting"), None, mixed("waiting")], false),
        ] {
            let mut standstill = Standstill::default();
            let observe = |(report, step): (&Option<Report>, u32)| {
                standstill.observe(report.as_ref(), &manifest, at.parse().unwrap(), STUCK_FOR * step).is_some()
            };
            assert_eq!(reports.iter().zip(0..).map(observe).collect::<Vec<_>>()[2], expected, "{case}");
        }
    }
}
