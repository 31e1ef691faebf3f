//! The status document for people: one screen, the answer first, what to do about it last.

use super::findings::{Cause, Finding, Verdict, backup_line, causes, findings, is_stale, verdict};
use super::{
    Certificate, EtcdStatus, Health, MasterStatus, MemberRole, Phase, Status, VipStatus, VrrpCounters, VrrpRole,
    elapsed,
};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_model::reboot_lock::RebootLock;
use quorate_system::systemd::UnitState;
use std::fmt::{self, Write};

/// Terminal colours; off for pipes and files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Paint {
    /// No escape sequences.
    Plain,
    /// ANSI colours.
    Colour,
}

/// The tone of a word.
#[derive(Debug, Clone, Copy)]
pub enum Tone {
    /// As it should be.
    Good,
    /// On its way.
    Watch,
    /// It works, with less in reserve.
    Less,
    /// Does not work.
    Bad,
    /// Less important.
    Faint,
    /// A heading.
    Strong,
}

impl Paint {
    /// Returns the code in brackets for the end of a headline, or nothing if it is unknown.
    pub fn code(self, code: Code) -> String {
        if code == Code::Unknown { String::new() } else { self.tone(Tone::Faint, &format!(" [{code}]")) }
    }

    /// Returns `text` in the colour of `tone`.
    pub fn tone(self, tone: Tone, text: &str) -> String {
        let code = match tone {
            Tone::Good => "32",
            Tone::Watch => "33",
            Tone::Less => "35",
            Tone::Bad => "31",
            Tone::Faint => "2",
            Tone::Strong => "1",
        };
        match self {
            Paint::Plain => text.to_owned(),
            Paint::Colour => format!("\x1b[{code}m{text}\x1b[0m"),
        }
    }
}

impl Verdict {
    /// Returns how the word is coloured.
    pub fn tone(self) -> Tone {
        match self {
            Verdict::Fine => Tone::Good,
            Verdict::Converging | Verdict::Waiting => Tone::Watch,
            Verdict::Degraded => Tone::Less,
            Verdict::Refused | Verdict::Failed | Verdict::Down | Verdict::Unknown => Tone::Bad,
        }
    }
}

/// Returns the whole screen. `now` dates the document: an old one is a finding of its own.
pub fn render(status: &Status, now: Timestamp, paint: Paint) -> String {
    let mut out = String::new();
    // Writing to a String cannot fail; the Result is the trait's.
    let _ = screen(&mut out, status, now, paint);
    out
}

/// Draws for a window that cannot hold [`render`]: the answer, what to do about it, and the masters last.
pub fn render_urgent(status: &Status, now: Timestamp, paint: Paint) -> String {
    let mut out = String::new();
    let found = findings(status, now);
    // Writing to a String cannot fail; the Result is the trait's.
    let _ = headline(&mut out, status, now, &found, paint)
        .and_then(|()| advice(&mut out, &causes(status, now), status.activity.is_some(), paint))
        .and_then(|()| table(&mut out, status, paint));
    out
}

fn headline(out: &mut String, status: &Status, now: Timestamp, found: &[Finding], paint: Paint) -> fmt::Result {
    let verdict = verdict(status, now);
    let cluster = status.manifest.as_ref().map_or("quorate", |manifest| manifest.cluster.as_str());
    let word = paint.tone(verdict.tone(), &verdict.to_string());
    writeln!(out, "{}  {word}: {}", paint.tone(Tone::Strong, cluster), answer(status, verdict, found))
}

fn screen(out: &mut String, status: &Status, now: Timestamp, paint: Paint) -> fmt::Result {
    let found = findings(status, now);
    headline(out, status, now, &found, paint)?;
    writeln!(out)?;
    // While a master is missing, rows without news would push the cause off the screen.
    let is_brief =
        status.masters.iter().any(|it| it.health == Health::Unhealthy && Some(&it.name) != status.host.as_ref());
    row(out, "host", &host(status, now, paint))?;
    if let Some(manifest) = &status.manifest {
        let origin = manifest
            .origin
            .as_ref()
            .filter(|_| !is_brief)
            .map_or_else(String::new, |origin| format!(", from {origin}"));
        row(out, "manifest", &format!("generation {} ({}){origin}", manifest.generation, manifest.digest.short()))?;
    }
    if let Some(vip) = &status.vip {
        row(out, "vip", &address(vip, paint))?;
        moves(out, vip, if is_brief { 1 } else { MOVES_SHOWN }, now, paint)?;
        if let Some(counters) = vip.counters.as_ref().filter(|_| !is_brief) {
            row(out, "vrrp", &adverts(counters))?;
        }
    }
    if status.manifest.is_some() && status.worker.is_none() {
        row(out, "etcd", &etcd(status, paint))?;
    }
    if let Some(servers) = super::servers::Servers::of(status) {
        row(out, "api", &servers.to_string())?;
    }
    if let Some(turn) = &status.turn {
        row(out, "turn", &held(turn, now))?;
    }
    if let Some(image) = &status.image {
        let runs = image.here.runs.as_ref().map_or_else(|| "one without a version".to_owned(), ToString::to_string);
        row(out, "image", &format!("{runs}; {}", image.in_words()))?;
        image.story().map_or(Ok(()), |story| row(out, "", &story))?;
        image.last.as_ref().map_or(Ok(()), |last| row(out, "", &last.to_string()))?;
    }
    if let Some(state) = &status.backup {
        row(out, "backup", &backup_line(state, now))?;
        super::findings::backup_copy_line(state, now).map_or(Ok(()), |line| row(out, "", &line))?;
    }
    if !is_brief {
        units(out, status, paint)?;
        guarded(out, status, paint)?;
        certificates(out, status, now, paint)?;
        probes(out, status, paint)?;
    }
    if !status.masters.is_empty() {
        table(out, status, paint)?;
    }
    work(out, status, now, paint)?;
    advice(out, &causes(status, now), status.activity.is_some(), paint)
}

/// Returns the master that is away on purpose, for what, and for how long.
fn held(turn: &RebootLock, now: Timestamp) -> String {
    let reason = if turn.reason.is_empty() { String::new() } else { format!(": {}", turn.reason) };
    let age = elapsed::words(elapsed::seconds(turn.since, now));
    format!("{} for {age} ({}{reason})", turn.holder, turn.purpose)
}

/// Returns what the daemon counted, without what never occurred.
fn adverts(counters: &VrrpCounters) -> String {
    // How often the lease was extended is in --json; it means nothing to a reader.
    let VrrpCounters { received, sent, send_failures, late, fence_refreshes: _, discards } = counters;
    let discarded = discards.values().sum();
    let told = [(*late, "late"), (*send_failures, "refused by the kernel"), (discarded, "discarded")];
    let odd: String =
        told.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!(", {count} {word}")).collect();
    format!("{sent} adverts sent, {received} heard{odd}")
}

/// Returns the one fact that matters most, behind the verdict in the first line.
pub fn answer(status: &Status, verdict: Verdict, found: &[Finding]) -> String {
    // A cause comes first, whatever follows from it.
    let cause = found.first().filter(|first| found.iter().any(|finding| finding.verdict > first.verdict));
    let worst = cause.or_else(|| found.iter().find(|finding| finding.verdict == verdict));
    match (verdict, &status.etcd, worst) {
        (Verdict::Fine, EtcdStatus::Quorate { may_lose, .. }, _) => may_lose_words(*may_lose),
        (Verdict::Fine, ..) => "as the manifest asks".into(),
        (Verdict::Converging, ..) if let Some(activity) = &status.activity => match activity.progress.as_str() {
            "" => activity.step.clone(),
            progress => format!("{}; {progress}", activity.step),
        },
        (Verdict::Converging, _, None) => "reconcile is running".into(),
        // For whom it waits is the answer, and so is what broke; both stand in the first line of the reason.
        (Verdict::Waiting | Verdict::Failed, _, Some(finding)) => {
            format!("{}: {}", finding.what, finding.why.lines().next().unwrap_or_default())
        }
        (_, _, Some(finding)) => finding.what.clone(),
        (_, _, None) => "the last reconcile run did not converge".into(),
    }
}

/// Returns whether a finding's remedy is something awaited, not something to do.
pub fn awaited(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Converging | Verdict::Waiting)
}

/// Returns how many masters may still be lost.
pub fn may_lose_words(may_lose: usize) -> String {
    match may_lose {
        0 => "may lose no further master".into(),
        1 => "may lose 1 more master".into(),
        many => format!("may lose {many} more masters"),
    }
}

fn row(out: &mut String, name: &str, text: &str) -> fmt::Result {
    writeln!(out, "  {name:<8}  {text}")
}

fn host(status: &Status, now: Timestamp, paint: Paint) -> String {
    let worker = status.worker.as_ref().map(|it| format!("{}, a worker", it.name));
    let name =
        worker.as_deref().or(status.host.as_ref().map(|name| name.as_str())).unwrap_or("not named by a manifest");
    let phase = match status.phase {
        Phase::Converged => paint.tone(Tone::Good, "converged"),
        Phase::Converging => paint.tone(Tone::Watch, "converging"),
        Phase::Waiting => paint.tone(Tone::Watch, "waiting"),
        Phase::NoManifest => paint.tone(Tone::Watch, "no manifest"),
        Phase::Refused => paint.tone(Tone::Bad, "refused"),
        Phase::Failed => paint.tone(Tone::Bad, "failed"),
    };
    let age_s = elapsed::seconds(status.at, now);
    let tone = if is_stale(status, now) { Tone::Bad } else { Tone::Faint };
    format!("{name}, {phase}, {}", paint.tone(tone, &format!("checked {} ago", elapsed::words(age_s))))
}

fn address(vip: &VipStatus, paint: Paint) -> String {
    let addresses = vip.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let link = vip.link.as_ref().map(|link| format!(" on {link}")).unwrap_or_default();
    let active = match &vip.active {
        Some(name) => format!("active on {}", paint.tone(Tone::Good, name.as_str())),
        None => paint.tone(Tone::Watch, "no active master known"),
    };
    format!("{addresses}{link}, {active}")
}

/// More belong into the journal.
const MOVES_SHOWN: usize = 3;
/// Older moves explain nothing that is on this screen; the page keeps them.
const MOVES_WITHIN_S: i64 = 60 * 60;

fn moves(out: &mut String, vip: &VipStatus, most: usize, now: Timestamp, paint: Paint) -> fmt::Result {
    let recent = vip.transitions.iter().rev().filter(|moved| elapsed::seconds(moved.at, now) <= MOVES_WITHIN_S);
    for moved in recent.take(most) {
        let ago = elapsed::words(elapsed::seconds(moved.at, now));
        let text = format!("{ago} ago here: {} → {}, {}", vrrp(moved.from).0, vrrp(moved.to).0, moved.why);
        row(out, "", &paint.tone(Tone::Faint, &text))?;
    }
    Ok(())
}

fn etcd(status: &Status, paint: Paint) -> String {
    match &status.etcd {
        EtcdStatus::Unformed => paint.tone(Tone::Watch, "not formed yet"),
        EtcdStatus::Quorate { cluster_id, voters, healthy, may_lose } => {
            let tone = if *may_lose == 0 { Tone::Less } else { Tone::Good };
            let lose = paint.tone(tone, &may_lose_words(*may_lose));
            let leader = status.masters.iter().find(|master| master.member == MemberRole::Leader);
            let led = leader.map(|master| format!(", led by {}", master.name)).unwrap_or_default();
            format!("quorate{led}, {healthy} of {voters} voters healthy, {lose} (cluster {cluster_id})")
        }
        EtcdStatus::NoQuorum { why } => paint.tone(Tone::Bad, &format!("no quorum: {why}")),
        EtcdStatus::Unknown { why } => paint.tone(Tone::Watch, &format!("unknown: {why}")),
    }
}

/// Returns the units as they are now, by their short names.
fn units(out: &mut String, status: &Status, paint: Paint) -> fmt::Result {
    if status.units.is_empty() {
        return Ok(());
    }
    let seen = status.units.iter().map(|seen| {
        let (word, tone) = match seen.state {
            UnitState::Active => ("active", Tone::Good),
            UnitState::Changing => ("changing", Tone::Watch),
            UnitState::Unknown { .. } => ("unknown", Tone::Watch),
            UnitState::Inactive => ("inactive", Tone::Less),
            UnitState::Failed { .. } => ("failed", Tone::Bad),
            UnitState::Missing => ("missing", Tone::Bad),
        };
        format!("{} {}", seen.unit.trim_end_matches(".service"), paint.tone(tone, word))
    });
    row(out, "units", &seen.collect::<Vec<_>>().join(", "))
}

fn guarded(out: &mut String, status: &Status, paint: Paint) -> fmt::Result {
    let words = status.protection.clone().unwrap_or_default().words(status.disk.as_ref());
    if words.is_empty() {
        return Ok(());
    }
    let word = |(word, strict): &(&str, bool)| paint.tone(if *strict { Tone::Good } else { Tone::Faint }, word);
    row(out, "guarded", &words.iter().map(word).collect::<Vec<_>>().join(", "))
}

fn certificates(out: &mut String, status: &Status, now: Timestamp, paint: Paint) -> fmt::Result {
    if status.certificates.is_empty() {
        return Ok(());
    }
    let own = status.certificates.iter().map(|seen| {
        let name = match seen.certificate {
            Certificate::Node => "node",
            Certificate::ClusterCa => "cluster CA",
        };
        (name, seen.not_after)
    });
    let seen =
        own.chain(status.api_ends().map(|ends| ("API server", ends))).map(
            |(name, not_after)| match elapsed::days_until(not_after, now) {
                ..0 => format!("{name} {}", paint.tone(Tone::Bad, "expired")),
                days => format!("{name} {days} days"),
            },
        );
    row(out, "certs", &seen.collect::<Vec<_>>().join(", "))
}

fn probes(out: &mut String, status: &Status, paint: Paint) -> fmt::Result {
    for probe in &status.probes {
        let (word, tone) = health(probe.health);
        row(out, "probe", &format!("{} {}", probe.target, paint.tone(tone, word)))?;
    }
    Ok(())
}

fn table(out: &mut String, status: &Status, paint: Paint) -> fmt::Result {
    let widest = status.masters.iter().map(|master| master.name.as_str().len()).max().unwrap_or(0).max(6);
    let addresses: Vec<String> = status.masters.iter().map(|master| master.address.to_string()).collect();
    let address = addresses.iter().map(String::len).max().unwrap_or(0).max(7);
    writeln!(out)?;
    let header = format!("  {:widest$}  {:address$}  {:10}  {:8}  HEALTH", "MASTER", "ADDRESS", "VRRP", "ETCD");
    writeln!(out, "{}", paint.tone(Tone::Strong, &header))?;
    for master in &status.masters {
        let (role, member, health) = words(master);
        let here = if Some(&master.name) == status.host.as_ref() { "  (this host)" } else { "" };
        writeln!(
            out,
            "  {:widest$}  {:address$}  {}  {}  {}{}",
            master.name.as_str(),
            master.address.to_string(),
            paint.tone(role.1, &format!("{:10}", role.0)),
            paint.tone(member.1, &format!("{:8}", member.0)),
            paint.tone(health.1, health.0),
            paint.tone(Tone::Faint, here),
        )?;
    }
    Ok(())
}

/// A word with the way it is meant.
pub type Word = (&'static str, Tone);

/// Returns a part in the virtual router.
pub fn vrrp(role: VrrpRole) -> Word {
    match role {
        VrrpRole::Active => ("active", Tone::Good),
        VrrpRole::Backup => ("backup", Tone::Faint),
        VrrpRole::Initialize => ("initialize", Tone::Watch),
        VrrpRole::Unknown => ("unknown", Tone::Watch),
    }
}

/// Returns whether something answers.
pub fn health(health: Health) -> Word {
    match health {
        Health::Healthy => ("healthy", Tone::Good),
        Health::Unhealthy => ("unhealthy", Tone::Bad),
        Health::Unknown => ("unknown", Tone::Watch),
    }
}

/// Returns the three words of a master: virtual router, etcd membership, health.
pub fn words(master: &MasterStatus) -> (Word, Word, Word) {
    let member = match master.member {
        MemberRole::Leader => ("leader", Tone::Good),
        MemberRole::Voter => ("voter", Tone::Good),
        MemberRole::Learner => ("learner", Tone::Watch),
        MemberRole::Absent => ("absent", Tone::Bad),
        MemberRole::Unknown => ("unknown", Tone::Watch),
    };
    let (word, tone) = vrrp(master.vrrp);
    ((if master.role.is_server() { word } else { "arbiter" }, tone), member, health(master.health))
}

fn work(out: &mut String, status: &Status, now: Timestamp, paint: Paint) -> fmt::Result {
    if let Some(activity) = &status.activity {
        let since = elapsed::words(elapsed::seconds(activity.since, now));
        let limit = activity.deadline.map_or(String::new(), |deadline| {
            format!(", gives up in {}", elapsed::words(elapsed::seconds(now, deadline)))
        });
        writeln!(out, "\n{} {}", paint.tone(Tone::Strong, "at work"), activity.step)?;
        let progress = if activity.progress.is_empty() { "it has just begun" } else { &activity.progress };
        indented(out, "", &format!("{progress} (for {since}{limit})"))?;
    }
    let at_work = status.activity.as_ref().map(|activity| &activity.step);
    let mut pending = status.pending.iter().filter(|step| Some(*step) != at_work).peekable();
    if pending.peek().is_some() {
        writeln!(out, "\n{}", paint.tone(Tone::Strong, "pending"))?;
        pending.try_for_each(|step| indented(out, "", step))?;
    }
    Ok(())
}

fn advice(out: &mut String, found: &[Cause], at_work: bool, paint: Paint) -> fmt::Result {
    if found.is_empty() {
        let words = if at_work { "nothing to do but wait" } else { "nothing to do" };
        return writeln!(out, "\n{}", paint.tone(Tone::Faint, words));
    }
    for Cause { finding, effects } in found {
        let (word, tone) = match finding.verdict {
            Verdict::Fine => ("note".to_owned(), Tone::Faint),
            verdict => (verdict.to_string(), verdict.tone()),
        };
        let part = finding.part.map(|part| format!("{part}: ")).unwrap_or_default();
        let awaited = awaited(finding.verdict);
        let code = paint.code(finding.code);
        writeln!(out, "\n{} {part}{}{code}", paint.tone(tone, &word), finding.what)?;
        if !finding.why.is_empty() {
            indented(out, if awaited { "why    " } else { "why  " }, &finding.why)?;
        }
        indented(out, if awaited { "until  " } else { "do   " }, &finding.remedy)?;
        let also = effects.iter().map(|effect| format!("{}{}\n", effect.what, paint.code(effect.code)));
        indented(out, if awaited { "also   " } else { "also " }, &also.collect::<String>())?;
    }
    Ok(())
}

/// `text` below a heading; further lines of it stand under the first.
fn indented(out: &mut String, label: &str, text: &str) -> fmt::Result {
    let mut label = label.to_owned();
    for line in text.lines() {
        writeln!(out, "  {label}{line}")?;
        label = " ".repeat(label.len());
    }
    Ok(())
}
