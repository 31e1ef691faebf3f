//! The meaning of a status document: how bad it is, why, and what to do on call.
//!
//! The screen, the page, the exit code and `--json` all show these findings, so that none of them can disagree.
//! Pure: the document and the time of reading go in. A finding names a cause before its effects, and every finding
//! has a remedy; it never guesses what the document does not say.

mod api;
mod backup;
mod causes;
mod cluster;
mod encryption;
mod host;
mod image;
mod kubernetes;
mod settings;
mod storage;
mod turn;
mod units;
mod vote;

pub use backup::{copy_line as backup_copy_line, line as backup_line};
pub use causes::Cause;
pub use host::{is_stale, speaks_until};
pub use units::fallen;

use super::servers::Servers;
use super::{Phase, Status, elapsed, storm};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::plan::{Hold, Part};
use serde::Serialize;
use std::fmt;

/// The state of the cluster as seen from one host, from well to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// As desired, and whole.
    Fine,
    /// A run is at work.
    Converging,
    /// Something named is on its way.
    Waiting,
    /// It works, with less in reserve than it should have.
    Degraded,
    /// Something was refused; it stays so until the manifest or the host is changed.
    Refused,
    /// A step failed, or a file system is full.
    Failed,
    /// No quorum, or no master holds the VIP.
    Down,
    /// The document is too old to say anything.
    Unknown,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Verdict::Fine => "fine",
            Verdict::Converging => "converging",
            Verdict::Waiting => "waiting",
            Verdict::Degraded => "degraded",
            Verdict::Refused => "refused",
            Verdict::Failed => "failed",
            Verdict::Down => "down",
            Verdict::Unknown => "unknown",
        })
    }
}

/// One thing to know or to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The stable code of the cause.
    pub code: Code,
    /// The severity; [`Verdict::Fine`] is worth knowing and changes no exit code.
    pub verdict: Verdict,
    /// The part it concerns; none for the host as a whole.
    pub part: Option<Part>,
    /// The fact, as a sentence without its end.
    pub what: String,
    /// The known cause.
    pub why: String,
    /// The act of an administrator that helps; while waiting or converging, what is awaited.
    pub remedy: String,
}

/// The document with what it means: what `quorate status --json` prints.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Account<'a> {
    /// The version of the program that answers.
    pub version: &'static str,
    /// The verdict over all.
    pub verdict: Verdict,
    /// The age of the document, in seconds.
    pub age_seconds: i64,
    /// The API's reserve, in a cluster with an arbiter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub servers: Option<Servers>,
    /// Worst first, and each cause before its effects.
    pub findings: Vec<Finding>,
    /// The document as reconcile wrote it.
    #[serde(flatten)]
    pub status: &'a Status,
}

impl<'a> Account<'a> {
    /// Returns the account of `status` as of `now`.
    pub fn new(status: &'a Status, now: Timestamp) -> Self {
        Self {
            version: quorate_base::release::VERSION,
            verdict: verdict(status, now),
            age_seconds: elapsed::seconds(status.at, now),
            servers: Servers::of(status),
            findings: findings(status, now),
            status,
        }
    }
}

/// Returns what the whole document amounts to.
pub fn verdict(status: &Status, now: Timestamp) -> Verdict {
    let phase = match status.phase {
        Phase::Converged => Verdict::Fine,
        Phase::Converging => Verdict::Converging,
        Phase::NoManifest | Phase::Waiting => Verdict::Waiting,
        Phase::Refused => Verdict::Refused,
        Phase::Failed => Verdict::Failed,
    };
    unfolded(status, now).iter().map(|finding| finding.verdict).fold(phase, Verdict::max)
}

/// Returns all findings, each cause before its effects.
pub fn findings(status: &Status, now: Timestamp) -> Vec<Finding> {
    causes(status, now).into_iter().flat_map(|cause| [cause.finding].into_iter().chain(cause.effects)).collect()
}

/// Returns the same findings, grouped by cause.
pub fn causes(status: &Status, now: Timestamp) -> Vec<Cause> {
    causes::fold(status, &unfolded(status, now))
}

/// Returns everything worth saying: first what keeps this host from knowing or doing the rest, by dependency and not by
/// severity; then worst first, and among equals the cause before its effects.
fn unfolded(status: &Status, now: Timestamp) -> Vec<Finding> {
    let mut found = Vec::new();
    found.extend(host::stale(status, now));
    // Before what fails because of it.
    host::storage(status, &mut found);
    let mut own = Vec::new();
    host::certificates(status, now, &mut own);
    host::blocked(status, Hold::Refused, &mut own);
    host::blocked(status, Hold::Waiting, &mut own);
    let (mut causes, mut rest): (Vec<_>, Vec<_>) = own.into_iter().partition(|finding| is_cause(status, finding));
    if causes.is_empty() {
        causes.extend(status.hindrance.as_ref().map(host::hindered));
    }
    let (mut first, reminders): (Vec<_>, Vec<_>) =
        found.into_iter().chain(causes).partition(|finding| finding.verdict > Verdict::Fine);
    // A wait of the plan comes after what already fails, the rest of the host before the cluster.
    let waits = rest.iter().position(|finding| finding.verdict == Verdict::Waiting).unwrap_or(rest.len());
    let waits = rest.split_off(waits);
    let mut found = reminders;
    host::failed(status, &mut found);
    host::refused_drops(status, &mut found);
    found.extend(rest);
    found.extend(settings::settings(status));
    units::units(status, &mut found);
    found.extend(host::since(status, now));
    found.extend(cluster::etcd(status));
    found.extend(cluster::vip(status, now));
    turn::turn(status, now, &mut found);
    found.extend(image::roll(status));
    found.extend(image::age(status, now));
    encryption::disk(status, &mut found);
    cluster::masters(status, &mut found);
    found.extend(storm::finding(status, now));
    cluster::generations(status, &mut found);
    found.extend(cluster::reserve(status));
    vote::votes(status, &mut found);
    cluster::probes(status, &mut found);
    found.extend(cluster::spare_server(status));
    api::shown(status, now, &mut found);
    backup::backup(status, now, &mut found);
    kubernetes::control_plane(status, now, &mut found);
    kubernetes::worker(status, &mut found);
    found.extend(waits);
    found.extend(host::no_manifest(status));
    host::warnings(status, &mut found);
    found.extend(host::not_asked(status, now));
    // Stable: the order above stays among equals.
    found.sort_by_key(|finding| std::cmp::Reverse(finding.verdict));
    first.extend(found);
    first
}

/// Returns the first fault of this host itself. The other masters do not count on a host that has one.
pub fn local_fault(status: &Status, now: Timestamp) -> Option<String> {
    let mut found = Vec::new();
    host::storage(status, &mut found);
    host::certificates(status, now, &mut found);
    cluster::probes(status, &mut found);
    found.into_iter().find(|finding| finding.verdict > Verdict::Fine).map(|finding| finding.what)
}

/// Returns whether this finding says why the host cannot ask the others.
fn is_cause(status: &Status, finding: &Finding) -> bool {
    let part = status.hindrance.as_ref().map(|hindrance| hindrance.part);
    part.is_some() && part == finding.part && finding.verdict > Verdict::Fine
}
