//! The thread that writes: the state document, the log, and the notifications to systemd.
//!
//! The VRRP loop waits for no disk and no journal, so it drops notes here without waiting; if the queue is full a note
//! is lost and counted, never an advertisement. The loop repeats a router's state until it is queued. The watchdog is
//! answered only while the loop itself turns.

mod limiter;
mod note;
mod record;
mod tally;

pub use note::{Backlog, Note, Notes, RouterReport};

use super::address::Found;
use super::config::{Config, Fence};
use super::counters::Counters;
use super::fact::{EventQueue, Fact};
use super::firewall::keeper::Report;
use super::netlink::NetlinkError;
use super::state::{Complaint, Conflict, FirewallState, Foreign, Restored, State, Transition};
use limiter::{Limiter, more};
use quorate_base::durable;
use quorate_base::ident::Digest;
use quorate_base::journal::chain;
use quorate_base::message::Message;
use quorate_base::notify::{self, State as ForSystemd};
use quorate_base::warning;
use record::Record;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// The age that the state document gets at most.
const STATE_EVERY: Duration = Duration::from_secs(2);

/// The least time from one state document to the next.
const STATE_GAP: Duration = Duration::from_millis(20);
/// One log line about a damaged fence in this time.
const TELL_AGAIN: Duration = Duration::from_secs(10);

/// The part that the reporter shares with the loop.
#[derive(Debug, Default)]
pub struct Pulse {
    /// Turns of the loop; the watchdog is answered only if it grew.
    pub turns: AtomicU64,
    /// Extensions of the kernel lease.
    pub lease_extended: AtomicU64,
}

/// The reporter.
#[derive(Debug)]
pub struct Reporter {
    /// The configuration file.
    pub config_path: PathBuf,
    /// The state document.
    pub state_path: PathBuf,
    /// Takes a configuration that was read again to the loop.
    pub event_queue: EventQueue,
    /// Shared with the loop.
    pub pulse: Arc<Pulse>,
    /// Shared with the senders of notes.
    pub backlog: Arc<Backlog>,
}

/// The state that it has in hand while it runs.
#[derive(Debug, Default)]
struct Draft {
    digest: Option<Digest>,
    records: Vec<Record>,
    unassigned: Arc<Counters>,
    unhealthy: Vec<Complaint>,
    unhealthy_routers: Vec<Complaint>,
    conflicts: Vec<Conflict>,
    held_back: Option<Digest>,
    fence: Option<(Fence, Option<String>)>,
    restored: Option<Restored>,
    foreign: Vec<Foreign>,
    /// The time when a restored fence was logged last.
    restored_told: Option<Instant>,
    firewall: Option<Report>,
    firewall_restored: Option<Restored>,
    firewall_told: Option<Instant>,
    changed: bool,
    closed: bool,
    turns_seen: u64,
    lost_seen: u64,
    limiter: Limiter,
}

impl Reporter {
    /// Writes until [`Note::Stopping`], then removes the state document: a daemon that is not there has no state.
    #[expect(clippy::disallowed_methods, reason = "a driver: it paces its writing by the clock")]
    pub fn run(self, notes: &Receiver<Note>) {
        let watchdog = sd_notify::watchdog_enabled().map_or(STATE_EVERY, |limit| limit / 3);
        let mut draft = Draft::default();
        let (mut written, mut answered) = (Instant::now(), Instant::now());
        while !draft.closed {
            let patience = if draft.changed { STATE_GAP } else { STATE_EVERY.min(watchdog) };
            match notes.recv_timeout(patience) {
                Ok(note) => self.take(note, &mut draft),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            // A burst of transitions is one document: write when the queue is empty.
            while let Ok(note) = notes.try_recv() {
                self.take(note, &mut draft);
            }
            // A storm of transitions is no storm of documents.
            if (draft.changed && written.elapsed() >= STATE_GAP) || written.elapsed() >= STATE_EVERY {
                self.write(&mut draft);
                written = Instant::now();
            }
            if answered.elapsed() >= watchdog {
                self.answer_watchdog(&mut draft);
                answered = Instant::now();
            }
        }
        // Gone already when it was never written.
        let _ = std::fs::remove_file(&self.state_path);
    }

    fn take(&self, note: Note, draft: &mut Draft) {
        self.backlog.waiting.fetch_sub(1, Ordering::Relaxed);
        match note {
            Note::Running { config, digest, counters } => self.running(draft, &config, digest, counters),
            Note::ReadConfig => self.read_config(),
            Note::Moved { router, from, to, why } => {
                let Some(record) = draft.records.get_mut(router) else { return };
                record.moved(Transition { at: quorate_base::clock::now(), from, to, why }, moment());
                draft.changed = true;
                let kind = format!("transitions of virtual router {} on {}", record.vrid, record.link);
                let Some(more) = draft.limiter.admits(&kind, moment()) else { return };
                tracing::info!(
                    message_id = Message::RouterMoved.id(),
                    vrid = record.vrid.octet(),
                    link = record.link,
                    "virtual router {} on {}: {from:?} -> {to:?}, because {}{more}",
                    record.vrid,
                    record.link,
                    why.text()
                );
            }
            Note::Reported { router, report } => {
                if let Some(record) = draft.records.get_mut(router) {
                    if report.is_stranded && !record.report.is_stranded {
                        warning!(ProbeFailing, "unhealthy: this master's etcd member has lost its leader");
                    }
                    record.reported(report, quorate_base::clock::now(), moment());
                    draft.changed = true;
                }
            }
            Note::Votes(views) => {
                for (record, view) in draft.records.iter_mut().zip(views) {
                    draft.changed |= record.vote != view;
                    record.vote = view;
                }
            }
            Note::Discarded { reason, source, untold } => match source {
                Some(source) => {
                    let more = more(untold);
                    warning!(VrrpBadPacket, %source, "a datagram from {source} is discarded: {}{more}", reason.text());
                }
                None => warning!(VrrpBadPacket, "a datagram is discarded: {}{}", reason.text(), more(untold)),
            },
            Note::Remarked { remark, source, untold } => {
                warning!(VrrpBadPacket, %source, "an advertisement from {source} is odd: {}{}", remark.text(), more(untold));
            }
            Note::Unsent { router, destination, error } => {
                let Some(record) = draft.records.get(router) else { return };
                let kind = format!("advertisements of virtual router {} that the kernel did not send", record.vrid);
                let Some(more) = draft.limiter.admits(&kind, moment()) else { return };
                tracing::error!(
                    vrid = record.vrid.octet(),
                    "virtual router {} on {}: the kernel refuses to send to {destination}: {error}{}{more}",
                    record.vrid,
                    record.link,
                    what_helps(&error, &record.link)
                );
            }
            Note::AddressCommandFailed { vrid, address, error } => {
                let Some(more) = draft.limiter.admits(&format!("failures of virtual router {vrid}"), moment()) else {
                    return;
                };
                let link = draft.records.iter().find(|record| record.vrid == vrid).map_or("", |record| &record.link);
                let help = if error.is(libc::EACCES) && address.is_ipv6() {
                    format!("; IPv6 is switched off there, as 'sysctl net.ipv6.conf.{link}.disable_ipv6' shows")
                } else {
                    String::new()
                };
                tracing::error!(
                    vrid = vrid.octet(),
                    "virtual router {vrid} on {link}, address {address}: {}{help}{more}",
                    chain(&error)
                );
            }
            Note::PortFailed { link, error } => {
                let Some(more) = draft.limiter.admits(&format!("sockets refused on {link}"), moment()) else { return };
                tracing::error!(
                    link,
                    "cannot open a VRRP socket on '{link}', trying again every second: {error}{more}"
                );
            }
            Note::Conflicts { found, held_back } => {
                for conflict in &found {
                    if let Some(more) = draft.limiter.admits("address conflicts", moment()) {
                        warning!(AddressConflict, "{conflict}{more}");
                    }
                }
                (draft.conflicts, draft.held_back, draft.changed) = (found, held_back, true);
                if held_back.is_some() {
                    // Ends the reload that systemd waits for.
                    self.write(draft);
                    notify(&[ForSystemd::Ready]);
                }
            }
            Note::Unhealthy { common: complaints, own } => {
                draft.unhealthy_routers = own;
                // At the start there is nothing to tell: no probe, or none that failed yet.
                let news = complaints != draft.unhealthy;
                if news && let Some(more) = draft.limiter.admits("changes of health", moment()) {
                    match complaints.as_slice() {
                        [] => tracing::info!("every probe passes{more}"),
                        complaints => warning!(
                            ProbeFailing,
                            "unhealthy: {}{more}",
                            complaints.iter().map(Complaint::to_string).collect::<Vec<_>>().join("; ")
                        ),
                    }
                }
                draft.unhealthy = complaints;
                draft.changed = true;
            }
            Note::Fenced { fence, problem } => {
                if let Some(more) = draft.limiter.admits("changes of the fence", moment()) {
                    match &problem {
                        None => tracing::info!("the kernel lease is in force{more}"),
                        Some(problem) if fence == Fence::Lease => {
                            warning!(FencePartial, "the kernel lease is in force, but {problem}{more}")
                        }
                        Some(problem) => {
                            warning!(FenceUnavailable, "only the address lifetime fences the VIP: {problem}{more}")
                        }
                    }
                }
                draft.fence = Some((fence, problem));
                draft.changed = true;
            }
            Note::FenceRestored(damage) => {
                Draft::restored(&mut draft.restored, &mut draft.restored_told, "fence", damage);
                draft.changed = true;
            }
            Note::Firewall(report) => {
                let news = report != draft.firewall;
                if news && let Some(more) = draft.limiter.admits("changes of the firewall", moment()) {
                    match &report {
                        None => tracing::info!("the configuration has no firewall{more}"),
                        Some(Report { problem: None, .. }) => tracing::info!("the firewall is in force{more}"),
                        Some(Report { problem: Some(problem), .. }) => {
                            warning!(FirewallPending, "the firewall is not in force as asked for: {problem}{more}");
                        }
                    }
                }
                draft.firewall = report;
                draft.changed = true;
            }
            Note::FirewallRestored(damage) => {
                Draft::restored(&mut draft.firewall_restored, &mut draft.firewall_told, "firewall", damage);
                draft.changed = true;
            }
            Note::Stranger { link, found, removed, error } => draft.stranger(link, found, removed, error.as_ref()),
            Note::ClientsReset { addresses, reset, error } => {
                let Some(more) = draft.limiter.admits("resets of clients", moment()) else { return };
                let at = addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
                match error {
                    None => tracing::info!("{reset} connections to {at} are reset: the address is released{more}"),
                    Some(error) => warning!(
                        VrrpWarning,
                        "{reset} connections to {at} are reset, the others must time out: {}{more}",
                        chain(&error)
                    ),
                }
            }
            Note::ClientsTold { vrid, clients } => {
                if let Some(more) = draft.limiter.admits("clients of another master", moment()) {
                    tracing::info!(
                        "virtual router {vrid}: {clients} clients of the former Active are made to reconnect{more}"
                    );
                }
            }
            Note::ClientsShed { port, clients } => {
                if let Some(more) = draft.limiter.admits("clients of a failing server", moment()) {
                    tracing::info!("the API server or its etcd fails: reset {clients} clients of port {port}{more}");
                }
            }
            Note::Warning(text) => {
                if let Some(more) = draft.limiter.admits("warnings", moment()) {
                    warning!(VrrpWarning, "{text}{more}");
                }
            }
            Note::Stopping => draft.closed = true,
        }
    }

    fn running(&self, draft: &mut Draft, config: &Config, digest: Digest, mut counters: Vec<Arc<Counters>>) {
        let mut old = std::mem::take(&mut draft.records);
        draft.unassigned = counters.pop().unwrap_or_default();
        for (router, counters) in config.routers.iter().zip(counters) {
            let record = match old.iter().position(|record| record.is_of(router)) {
                Some(same) => old.swap_remove(same).reconfigured(router, counters),
                None => Record::new(router, counters, quorate_base::clock::now()),
            };
            draft.records.push(record);
        }
        draft.digest = Some(digest);
        // What still stands there is found again at once.
        draft.foreign.clear();
        // Before READY: whoever waits for the reload reads the digest next.
        self.write(draft);
        let status = format!("{} virtual routers, configuration {}", draft.records.len(), digest.short());
        notify(&[ForSystemd::Ready, ForSystemd::Status(&status)]);
        tracing::info!("running {status}");
    }

    /// Reads the file on this thread, since a disk may be slow; the loop takes it over between two advertisements.
    fn read_config(&self) {
        notify(&[ForSystemd::Reloading]);
        let read = std::fs::read(&self.config_path).map_err(|error| error.to_string());
        let parsed = read.and_then(|bytes| {
            Config::parse(&bytes).map(|config| (config, Digest::of(&bytes))).map_err(|error| chain(&error))
        });
        match parsed {
            Ok((config, digest)) => self.event_queue.tell(Fact::Config { config, digest }),
            Err(error) => {
                tracing::error!("cannot load '{}', keeping the old configuration: {error}", self.config_path.display());
                notify(&[ForSystemd::Ready]);
            }
        }
    }

    fn write(&self, draft: &mut Draft) {
        draft.changed = false;
        let Some(config_digest) = draft.digest else { return };
        let (fence, fence_problem) = draft.fence.clone().unwrap_or((Fence::LifetimeOnly, None));
        let state = State {
            config_digest,
            updated: quorate_base::clock::now(),
            fence,
            fence_problem,
            firewall: draft.firewall.clone().map(|Report { firewall, problem }| FirewallState {
                rules: firewall,
                problem,
                restored: draft.firewall_restored.clone(),
            }),
            foreign: draft.foreign.clone(),
            fence_restored: draft.restored.clone(),
            fence_refreshes: self.pulse.lease_extended.load(Ordering::Relaxed),
            unhealthy: draft.unhealthy.clone(),
            unhealthy_routers: draft.unhealthy_routers.clone(),
            conflicts: draft.conflicts.clone(),
            held_back: draft.held_back,
            routers: draft.records.iter().map(|record| record.state(moment())).collect(),
            unassigned: draft.unassigned.read(),
        };
        let written = serde_json::to_vec_pretty(&state)
            .map_err(|error| error.to_string())
            .and_then(|text| durable::replace(&self.state_path, &text, 0o644, None).map_err(|error| chain(&error)));
        if let Err(error) = written {
            // An old one would tell what was; and on a full disk it takes the place of the next one.
            let _ = std::fs::remove_file(&self.state_path);
            if let Some(more) = draft.limiter.admits("failures to write the state", moment()) {
                tracing::error!("cannot write the state file, so status is out of date: {error}{more}");
            }
        }
        for (kind, lines) in draft.limiter.unwritten(moment()) {
            warning!(VrrpWarning, "{kind}: {lines} more lines are not written");
        }
        let lost = self.backlog.lost.load(Ordering::Relaxed);
        if lost > draft.lost_seen
            && let Some(more) = draft.limiter.admits("lost notes", moment())
        {
            warning!(
                VrrpWarning,
                "{} log messages were lost, because writing could not keep up{more}",
                lost - draft.lost_seen
            );
            draft.lost_seen = lost;
        }
    }

    fn answer_watchdog(&self, draft: &mut Draft) {
        let turns = self.pulse.turns.load(Ordering::Relaxed);
        if turns != draft.turns_seen {
            draft.turns_seen = turns;
            notify(&[ForSystemd::Watchdog]);
        }
    }
}

impl Draft {
    /// A virtual address that something else put on a link: logged once, since a network service may put it there again
    /// and again.
    fn stranger(&mut self, link: String, found: Found, removed: bool, error: Option<&NetlinkError>) {
        let Found { address, prefix, .. } = found;
        let foreign = Foreign { address, prefix, link, last: quorate_base::clock::now(), removed };
        let same = |known: &Foreign| {
            (known.address, known.prefix, &known.link) == (address, prefix, &foreign.link) && known.removed == removed
        };
        if !self.foreign.iter().any(same) {
            let done = match (removed, error) {
                (true, _) => "it is taken off".to_owned(),
                (false, None) => {
                    "it stays, because removing it would remove the link's own address; only the fence silences it"
                        .to_owned()
                }
                (false, Some(error)) => format!("it stays, and only the fence silences it: {}", chain(error)),
            };
            let link = &foreign.link;
            warning!(
                VipConfiguredElsewhere,
                link,
                "{address}/{prefix} on '{link}' is a virtual address that something else configured: {done}; take it out of \
                 this host's network configuration"
            );
        }
        self.foreign.retain(|known| (known.address, known.prefix, &known.link) != (address, prefix, &foreign.link));
        self.foreign.push(foreign);
        self.changed = true;
    }

    /// Notes restored rules: counted always, logged now and then, since a firewall that fights for its
    /// rules does so for hours.
    #[expect(clippy::disallowed_methods, reason = "a driver: it paces its log by the clock")]
    fn restored(known: &mut Option<Restored>, told: &mut Option<Instant>, what: &str, damage: String) {
        let times = known.as_ref().map_or(0, |restored| restored.times) + 1;
        if told.is_none_or(|told| told.elapsed() >= TELL_AGAIN) {
            warning!(NftablesRestored, times, "the {what} was damaged and is restored: {damage}");
            *told = Some(Instant::now());
        }
        *known = Some(Restored { times, last: quorate_base::clock::now(), damage });
    }
}

/// Returns what to do about a refusal to send, for the log.
fn what_helps(error: &std::io::Error, link: &str) -> String {
    match error.raw_os_error() {
        Some(libc::EPERM | libc::EACCES) => "; a firewall here has to let IP protocol 112 out".into(),
        Some(libc::ENETUNREACH | libc::EHOSTUNREACH) => {
            "; this host has no route there, as 'ip route get' shows".into()
        }
        Some(libc::EMSGSIZE) => format!("; all addresses have to fit the MTU of '{link}' in one advertisement"),
        Some(libc::ENOBUFS | libc::EAGAIN) => {
            format!(
                "; this host drops it on the way to the link: see 'tc -s qdisc show dev {link}' and 'nft list ruleset'"
            )
        }
        _ => String::new(),
    }
}

/// Notifies systemd, where there is one.
fn notify(states: &[ForSystemd<'_>]) {
    if let Err(error) = notify::send(states) {
        tracing::debug!("cannot notify systemd, ignoring: {error}");
    }
}

#[expect(clippy::disallowed_methods, reason = "a driver: it counts lines by the clock")]
fn moment() -> Instant {
    Instant::now()
}
