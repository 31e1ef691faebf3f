//! The loop of the daemon: it waits in epoll, feeds the machines and does what they say.
//!
//! It decides nothing and waits for nothing but epoll. Everything that may take time (addresses, links, files, log,
//! probes) is done by other threads, which it hands values to and gets [`Fact`]s from. Per wake-up, in this order:
//! datagrams first, since an advertisement that is waiting proves that the Active is alive; then facts and signals;
//! then timers.

pub(super) mod conflicts;
mod perform;
mod reload;
mod stop;

use super::{DriverError, kernel};
use crate::address::{self, Found};
use crate::address_worker::Work;
use crate::client_news::NewsQueue;
use crate::config::{Fence, Probe};
use crate::counters::Counters;
use crate::fact::{Acceptance, EventQueue, Fact, LinkView};
use crate::firewall::Firewall;
use crate::health::{ProbeTable, prober::Prober};
use crate::lease::Claim;
use crate::links::Links;
use crate::machine::{AddressesChanged, Event, State};
use crate::packet::{Discard, Remark, report};
use crate::recording::Recording;
use crate::reporter::{Note, Notes, Pulse};
use crate::router::{Accepted, Router};
use crate::socket::{self, Buffer};
use crate::time::Time;
use crate::watch::Watch;
use nix::sys::epoll::{Epoll, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::eventfd::EventFd;
use nix::sys::signal::Signal;
use nix::sys::signalfd::SignalFd;
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{Expiration, TimerFd, TimerSetTimeFlags};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, Sender, SyncSender};
use std::time::Duration;

/// Datagrams taken from one socket per wake-up, so that a flood cannot keep the timers from running.
const DATAGRAMS_PER_TURN: usize = 512;
/// The loop turns at least this often, so that the watchdog can tell idle from stuck.
const TURN_AT_LEAST_MS: u16 = 1000;
/// So long the loop works without a rest: far less than the unit's `LimitRTTIME=` grants.
const BUSY_AT_MOST: Duration = Duration::from_millis(50);
/// A rest: the shortest sleep that is one.
const REST: Duration = Duration::from_micros(100);
/// The daemon requests missing sockets again this often.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// One log line per reason in this time (R14).
const TELL_AGAIN: Duration = Duration::from_secs(10);

pub(super) const TIMER: u64 = 0;
pub(super) const WAKE_UP: u64 = 1;
pub(super) const SIGNALS: u64 = 2;
/// Tokens of sockets begin here.
pub(super) const PORTS: u64 = 3;

/// The parts that the loop works with; put together by [`super::run`].
pub(super) struct Loop {
    pub(super) links: Links,
    pub(super) routers: Vec<Router>,
    /// Of datagrams that belong to no router.
    pub(super) unassigned: Arc<Counters>,
    pub(super) fence: Fence,
    pub(super) epoll: Epoll,
    pub(super) timer: TimerFd,
    /// The time that the timer is set to.
    pub(super) armed: Option<Time>,
    pub(super) inbox: Receiver<Fact>,
    pub(super) event_queue: EventQueue,
    /// The latest time at which it resigns, once a signal has asked for that.
    pub(super) stops_at: Option<Time>,
    pub(super) wake_up: Arc<EventFd>,
    pub(super) signals: SignalFd,
    pub(super) commands: SyncSender<Work>,
    pub(super) claims: SyncSender<Claim>,
    pub(super) firewall: Sender<Option<Firewall>>,
    pub(super) news: NewsQueue,
    pub(super) notes: Notes,
    pub(super) watch: Watch,
    pub(super) prober: Prober,
    /// The probes of routers that have none of their own.
    pub(super) probes: Vec<Probe>,
    pub(super) conflicts: conflicts::Conflicts,
    pub(super) pulse: Arc<Pulse>,
    pub(super) recording: Option<Recording>,
    /// The time when the loop slept last.
    pub(super) rested: Time,
    /// The time when missing sockets were requested last.
    pub(super) asked: Option<Time>,
    /// The time when each reason for a discard, and each remark behind them, was last logged, and the number left out
    /// since.
    pub(super) told: [Option<(Time, u64)>; Discard::ALL.len() + Remark::ALL.len()],
}

impl Loop {
    /// Turns until a signal ends it.
    pub(super) fn run(&mut self) -> Result<(), DriverError> {
        let mut events = [EpollEvent::empty(); 64];
        let mut buffer = Buffer::default();
        loop {
            self.arm()?;
            let Some(ready) = self.wait(&mut events)? else { continue };
            self.pulse.turns.fetch_add(1, Ordering::Relaxed);
            for event in &events[..ready] {
                if event.data() >= PORTS {
                    self.drain(event.data() - PORTS, &mut buffer)?;
                }
            }
            for event in &events[..ready] {
                match event.data() {
                    // Read only to fall silent; the deadlines are the machines'.
                    TIMER => {
                        let _ = self.timer.wait();
                    }
                    WAKE_UP => self.hear()?,
                    SIGNALS => self.signalled()?,
                    _ => {}
                }
            }
            let now = socket::now().map_err(kernel("read the clock"))?;
            if self.stop_if_due(now) {
                return Ok(());
            }
            self.ask_again(now);
            for at in 0..self.routers.len() {
                if self.routers[at].next_timeout().is_some_and(|deadline| deadline <= now) {
                    self.routers[at].handle_timeout(now);
                    self.perform(at);
                }
                if self.routers[at].machine.report_due().is_some_and(|due| due <= now) {
                    self.routers[at].handle(Event::ReportDue, now);
                    self.perform(at);
                }
            }
            self.search_if_due(now);
        }
    }

    /// Waits for events; nothing when a signal came between. Under a flood something is always ready, and a thread that
    /// never sleeps is killed by the limit on real-time work (`LimitRTTIME=` of the unit): it rests now and then all
    /// the same.
    fn wait(&mut self, events: &mut [EpollEvent]) -> Result<Option<usize>, DriverError> {
        let clock = || socket::now().map_err(kernel("read the clock"));
        let waited = match self.epoll.wait(events, EpollTimeout::ZERO) {
            Ok(0) => {
                let waited = self.epoll.wait(events, EpollTimeout::from(TURN_AT_LEAST_MS));
                self.rested = clock()?;
                waited
            }
            Ok(ready) => {
                if clock()?.since(self.rested) >= BUSY_AT_MOST {
                    std::thread::sleep(REST);
                    self.rested = clock()?;
                }
                Ok(ready)
            }
            error => error,
        };
        match waited {
            Ok(ready) => Ok(Some(ready)),
            Err(nix::errno::Errno::EINTR) => Ok(None),
            Err(error) => Err(kernel("wait for events")(error)),
        }
    }

    /// Sets the timer to the earliest deadline.
    fn arm(&mut self) -> Result<(), DriverError> {
        let deadlines = self.routers.iter().flat_map(|router| [router.next_timeout(), router.machine.report_due()]);
        let earliest = deadlines.flatten().chain(self.stops_at).min();
        if earliest == self.armed {
            return Ok(());
        }
        self.armed = earliest;
        let set = match earliest {
            // A deadline of zero would disarm it.
            Some(deadline) => {
                let at = TimeSpec::from(Duration::from_nanos(deadline.nanos().max(1)));
                self.timer.set(Expiration::OneShot(at), TimerSetTimeFlags::TFD_TIMER_ABSTIME)
            }
            None => self.timer.unset(),
        };
        set.map_err(kernel("set the timer"))
    }

    /// Takes what waits on one socket.
    fn drain(&mut self, token: u64, buffer: &mut Buffer) -> Result<(), DriverError> {
        let overhears = self.routers.iter().any(|router| router.config.yields);
        for _ in 0..DATAGRAMS_PER_TURN {
            let Some((link, port)) = self.links.port(token) else { return Ok(()) };
            let received = match port.receive(buffer) {
                Ok(Some(received)) => received,
                Ok(None) => return Ok(()),
                // The link went down, or to another network namespace and back: the socket may be deaf from now on.
                Err(_) => {
                    self.links.close(token);
                    return Ok(());
                }
            };
            let now = socket::now().map_err(kernel("read the clock"))?;
            let source = received.datagram.ok().or(received.report).map(|datagram| datagram.source);
            if source.is_some_and(|source| self.links.is_echo(link, received.sender, source)) {
                continue;
            }
            if let Some(datagram) = received.report {
                let router = report::vrid(&datagram).and_then(|vrid| self.links.router(link, vrid));
                if let Some((at, sender)) = router.zip(received.sender) {
                    let superseded = self.routers[at].handle_report(&datagram, sender, received.at, now);
                    self.perform(at);
                    superseded.into_iter().for_each(|until| self.stand_down(until, now));
                }
                continue;
            }
            if let (true, Ok(datagram), Some(sender)) = (overhears, &received.datagram, received.sender) {
                self.routers.iter_mut().for_each(|router| router.overhear(datagram.message, sender));
            }
            let outcome = match received.datagram {
                Err(reason) => Err((None, reason)),
                Ok(datagram) => match datagram.vrid().and_then(|vrid| self.links.router(link, vrid)) {
                    None => Err((None, if datagram.message.len() < 8 { Discard::Length } else { Discard::Vrid })),
                    Some(at) => self.routers[at]
                        .handle_datagram(&datagram, received.at, now)
                        .map(|outcome| (at, outcome))
                        .map_err(|reason| (Some(at), reason)),
                },
            };
            match outcome {
                Ok((at, Accepted { remarks, is_followed })) => {
                    self.routers[at].peer = received.sender.filter(|_| is_followed);
                    for remark in remarks.into_iter().flatten() {
                        self.remark(at, remark, source, now);
                    }
                    self.perform(at);
                }
                Err((at, reason)) => {
                    at.map_or(&self.unassigned, |at| &self.routers[at].counters).discarded(reason);
                    if let Some(untold) = self.is_due(reason as usize, now) {
                        self.notes.tell(Note::Discarded { reason, source, untold });
                    }
                }
            }
        }
        Ok(())
    }

    /// Tells every router of a later incarnation, which may have other routers or be heard on only one link.
    fn stand_down(&mut self, until: Time, now: Time) {
        for at in 0..self.routers.len() {
            self.routers[at].handle(Event::Superseded(until), now);
            self.perform(at);
        }
    }

    fn remark(&mut self, at: usize, remark: Remark, source: Option<IpAddr>, now: Time) {
        self.routers[at].counters.remarked(remark);
        if let Some(source) = source
            && let Some(untold) = self.is_due(Discard::ALL.len() + remark as usize, now)
        {
            self.notes.tell(Note::Remarked { remark, source, untold });
        }
    }

    /// Returns whether something should be logged again by now, and then how often it was left out since; if so it
    /// counts as logged.
    fn is_due(&mut self, what: usize, now: Time) -> Option<u64> {
        match &mut self.told[what] {
            Some((told, untold)) if now.since(*told) < TELL_AGAIN => {
                *untold += 1;
                None
            }
            told => Some(told.replace((now, 0)).map_or(0, |(_, untold)| untold)),
        }
    }

    /// Takes the facts that wait.
    fn hear(&mut self) -> Result<(), DriverError> {
        // Before the facts: one that is put while they are taken wakes the loop again.
        let _ = self.wake_up.read();
        while let Ok(fact) = self.inbox.try_recv() {
            let now = socket::now().map_err(kernel("read the clock"))?;
            match fact {
                Fact::Link { name, view } => self.link_changed(&name, view, now),
                Fact::OtherWay { name } => {
                    for at in 0..self.routers.len() {
                        if self.routers[at].config.link == name {
                            self.routers[at].handle(Event::MisledNeighbours, now);
                            self.perform(at);
                        }
                    }
                }
                Fact::Addresses(found) => self.meet_strangers(&found),
                Fact::AddressGone { index, address } => {
                    for at in 0..self.routers.len() {
                        if self.routers[at].misses(index, address) {
                            self.routers[at].handle(Event::VipLost, now);
                            self.perform(at);
                        }
                    }
                }
                Fact::Vip { vrid, index, answer } => {
                    let of = |router: &Router| {
                        router.config.vrid == vrid && router.place.is_some_and(|place| place.index == index)
                    };
                    if let Some(at) = self.routers.iter().position(of) {
                        let event = match answer {
                            Acceptance::Accepted => Event::VipAccepted,
                            Acceptance::Refused => Event::VipRefused,
                        };
                        self.routers[at].handle(event, now);
                        self.perform(at);
                    }
                }
                Fact::Config { config, digest } => self.reload(config, digest, now),
                Fact::Searched(searches) => self.searched(&searches, now),
                Fact::Health(table) => self.health_changed(&table, now),
                Fact::Etcd { etcd, interval } => {
                    for at in 0..self.routers.len() {
                        self.routers[at].handle_etcd(etcd, interval, now);
                        self.perform(at);
                    }
                }
                Fact::Saturated => self.routers.iter_mut().for_each(|router| router.handle_saturation(now)),
                Fact::Fence { fence, problem } => self.fenced(fence, problem, now),
                Fact::Lull => self.stops_at = Some(now),
                Fact::Blind(error) => return Err(DriverError::Blind(error)),
            }
        }
        Ok(())
    }

    fn health_changed(&mut self, table: &ProbeTable, now: Time) {
        let own: Vec<Probe> = self.routers.iter().filter_map(|router| router.config.probes.clone()).flatten().collect();
        self.notes
            .tell(Note::Unhealthy { common: table.of(&self.probes).complaints(), own: table.of(&own).complaints() });
        for at in 0..self.routers.len() {
            let probes = table.of(self.routers[at].config.probes.as_ref().unwrap_or(&self.probes));
            let damped = self.routers[at].is_damped();
            self.routers[at].handle_health(&probes, now);
            if !damped && self.routers[at].is_damped() {
                self.notes.tell(Note::Warning(format!(
                    "virtual router {}: the probes are slow, but the VIP stays, because it has just moved, this host \
                     is saturated, or etcd is slow on all masters; if this lasts, reduce the API's load, or spread it \
                     with a load balancer",
                    self.routers[at].config.vrid,
                )));
            }
            self.perform(at);
        }
    }

    /// Another fence is in force: addresses live longer behind a lease than without.
    fn fenced(&mut self, fence: Fence, problem: Option<String>, now: Time) {
        self.fence = fence;
        for router in &mut self.routers {
            router.apply_rules(fence, AddressesChanged::No, now);
        }
        self.notes.tell(Note::Fenced { fence, problem });
    }

    /// A virtual address that something else put on a link goes: the VIP has one writer, and this host would answer for
    /// it beside the Active whenever the fence is not there.
    fn meet_strangers(&mut self, found: &[Found]) {
        let (mut held, mut carriers) = (BTreeSet::new(), BTreeSet::new());
        carriers.extend(self.routers.iter().filter_map(|router| Some(router.place?.index)));
        for router in self.routers.iter().filter(|router| router.machine.state() == State::Active) {
            let Some(place) = router.place else { continue };
            held.extend(router.addresses.iter().map(|address| (place.index, *address)));
        }
        let vips = self.routers.iter().flat_map(|router| router.addresses.iter().copied()).collect();
        for stranger in address::strangers(found, &vips, &held, &carriers) {
            self.evict(stranger);
        }
    }

    fn signalled(&mut self) -> Result<(), DriverError> {
        while let Some(signal) = self.signals.read_signal().map_err(kernel("read a signal"))? {
            if i32::try_from(signal.ssi_signo) == Ok(Signal::SIGHUP as i32) {
                self.notes.tell(Note::ReadConfig);
            } else {
                self.begin_stop(socket::now().map_err(kernel("read the clock"))?);
            }
        }
        Ok(())
    }

    /// Requests what the kernel refused, sockets and sending: no event tells when it has descriptors or memory again,
    /// or when a firewall was changed.
    fn ask_again(&mut self, now: Time) {
        if self.asked.is_some_and(|asked| now.since(asked) < ASK_AGAIN) {
            return;
        }
        self.asked = Some(now);
        for (name, view) in self.links.lacking() {
            self.link_changed(&name, view, now);
        }
        for at in 0..self.routers.len() {
            self.routers[at].ask_to_send(&self.links);
            self.routers[at].attend_health(now);
            self.routers[at].attend_return(&self.links, now);
            self.perform(at);
        }
        self.notes.offer(Note::Votes(self.routers.iter_mut().map(|router| router.sample_view(now)).collect()));
    }

    fn link_changed(&mut self, name: &str, view: LinkView, now: Time) {
        let Some(link) = self.links.find(name) else { return };
        let opened = self.links.change(link, view, |token, port| {
            Ok(self.epoll.add(port, EpollEvent::new(EpollFlags::EPOLLIN, PORTS + token))?)
        });
        // Kernels before 6.16 take a chain away with its link.
        self.claim(Claim::Look);
        if let Err(error) = opened {
            self.notes.tell(Note::PortFailed { link: name.to_owned(), error });
        }
        for at in 0..self.routers.len() {
            if self.routers[at].link == link {
                self.routers[at].handle_link(&self.links.view(link), self.links.sockets(link), now);
                self.routers[at].attend_return(&self.links, now);
                self.perform(at);
            }
        }
    }
}
