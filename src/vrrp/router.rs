//! One virtual router as the daemon runs it: its state machine, link, health and counters.

mod fitness;
mod reports;
mod strangers;
mod yielding;

use super::address_worker::Place;
use super::client_list::Terms;
use super::client_news::{Key, Position};
use super::config::{self, Fence, Transport};
use super::counters::Counters;
use super::fact::LinkView;
use super::health::ProbeTable;
use super::health::damping::Damping;
use super::health::probation::Probation;
use super::health::stranding::Stranding;
use super::links::{Links, Sockets};
use super::machine::{Action, AddressesChanged, Event, Heard, Machine, Obstacle, Preempt, Rules, Sources, State};
use super::packet::report::{self, Tag};
use super::packet::{self, ChecksumForm, Datagram, Discard, Family, NO_CLAIM, OWNER, Outgoing, Remark, Version};
use super::recording::{Entry, Recording, Track};
use super::reporter::RouterReport;
use super::source;
use super::time::Time;
use quorate_base::ident::Mac;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// The first packet to a neighbour may only wait for its address, whatever becomes of it then.
const TRIES: u8 = 3;

/// The time that a switch port may take to forward after the carrier returns. Classic spanning tree takes 30 to 50 s.
const FORWARDS_WITHIN: Duration = Duration::from_secs(60);

/// A virtual router.
#[derive(Debug)]
pub struct Router {
    /// As configured.
    pub config: config::Router,
    /// Its machine, to look at: what happens goes through [`Router::handle`].
    pub machine: Machine,
    /// The place of its link among the links.
    pub link: usize,
    /// The link on which its addresses are kept; the last place known, so that they can be taken off a link that went
    /// down.
    pub place: Option<Place>,
    /// Its addresses.
    pub addresses: Arc<[IpAddr]>,
    /// The fence is made for them too; not for those of a router that the configuration has no longer.
    pub fenced: bool,
    /// Its counters.
    pub counters: Arc<Counters>,
    /// True until its addresses are known to be free or in VRRP's hands. It does not claim them meanwhile.
    pub unchecked: bool,
    /// The MAC address of the last other router that advertised.
    pub peer: Option<Mac>,
    yielding: yielding::Evidence,
    families: Vec<Outlet>,
    /// The kernel refused the last advertisement, to all or to another Active: so many have to leave until it counts as
    /// able to send again.
    silenced: u8,
    /// The last other router that advertised, and when: a Backup's Active, or an Active's rival.
    rival: Option<(IpAddr, Time)>,
    /// The time of the last advertisement, if its sender was healthy.
    healthy_rival: Option<Time>,
    obstacle: Option<Obstacle>,
    fence: Fence,
    /// Its link was down and has not been usable since.
    was_down: bool,
    /// The time when its link came back, until any switch port would forward.
    returned: Option<Time>,
    probes: ProbeTable,
    probation: Probation,
    damping: Damping,
    stranding: Stranding,
    is_stranded: bool,
    contacts: reports::Contacts,
    /// Its own addresses, as reports name them.
    tags: Vec<Tag>,
    strangers: Vec<strangers::Stranger>,
    transitions: u64,
    /// The rule for preemption that the machine has.
    preempt: Preempt,
    told: Option<RouterReport>,
    /// The last news for the client worker.
    stood: Option<(State, Option<Place>, Sources, Option<u16>)>,
    track: Option<Track>,
}

/// A family that it advertises in.
#[derive(Debug)]
struct Outlet {
    family: Family,
    addresses: Vec<IpAddr>,
    destinations: Vec<IpAddr>,
}

/// The result of an advertisement that was to be sent.
#[derive(Debug, Default)]
pub struct Sent {
    /// It left in at least one family, to at least one destination.
    pub left: bool,
    /// It was refused to another router that advertises itself, which so learns of no other Active.
    pub rival_unreached: bool,
    /// A destination for which the kernel refused it, and why.
    pub refused: Option<(IpAddr, io::Error)>,
}

/// An accepted datagram.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Accepted {
    /// The oddities of it.
    pub remarks: [Option<Remark>; 2],
    /// True when the machine waits long enough for the sender's next advertisement.
    pub is_followed: bool,
}

impl Router {
    /// Returns a router in Initialize; it stays there until the first news of its link.
    pub fn new(config: &config::Router, link: usize, fence: Fence) -> Self {
        Self {
            machine: Machine::new(config.rules(fence)),
            link,
            place: None,
            addresses: config.addresses.clone().into(),
            fenced: true,
            unchecked: !config.ignore_conflicts && config.priority != OWNER,
            peer: None,
            yielding: yielding::Evidence::default(),
            counters: Arc::default(),
            silenced: 0,
            rival: None,
            healthy_rival: None,
            families: outlets(config),
            obstacle: Some(Obstacle::LinkMissing),
            fence,
            was_down: false,
            returned: None,
            probes: ProbeTable::default(),
            probation: Probation::default(),
            damping: Damping::default(),
            stranding: Stranding::default(),
            is_stranded: false,
            contacts: reports::Contacts::default(),
            tags: config.own_addresses().map(report::tag).collect(),
            strangers: Vec::new(),
            transitions: 0,
            preempt: config.preempt,
            told: None,
            stood: None,
            track: None,
            config: config.clone(),
        }
    }

    /// Has everything written down from here on; nothing has happened to it yet.
    pub fn record(&mut self, recording: &mut Recording, fence: Fence) {
        let config::Router { vrid, link, .. } = &self.config;
        self.track = Some(recording.begin(*vrid, link.clone(), self.config.rules(fence)));
    }

    /// Hands an event to its machine.
    pub fn handle(&mut self, event: Event, now: Time) {
        if let Some(track) = &self.track {
            track.note(Entry::Event { at: now, what: event.clone() });
        }
        self.machine.handle(event, now);
    }

    /// Returns the next thing that its machine wants done; poll until there is none.
    pub fn poll_action(&mut self) -> Option<Action> {
        let action = self.machine.poll_action()?;
        if let Some(track) = &self.track {
            track.note(Entry::Action(action));
        }
        self.transitions += u64::from(matches!(action, Action::Moved { .. }));
        Some(action)
    }

    /// Returns whether `config` is a later configuration of this router.
    pub fn is(&self, config: &config::Router) -> bool {
        self.config.vrid == config.vrid && self.config.link == config.link
    }

    /// Takes over a later configuration; returns addresses that it no longer has, if it holds them.
    pub fn reconfigure(&mut self, config: &config::Router, fence: Fence, now: Time) -> Option<Arc<[IpAddr]>> {
        let stale: Arc<[IpAddr]> =
            self.addresses.iter().copied().filter(|address| !config.addresses.contains(address)).collect();
        let changed =
            if self.config.addresses == config.addresses { AddressesChanged::No } else { AddressesChanged::Yes };
        let held = self.machine.state() == State::Active;
        // Masters that got the new addresses first may have chosen a holder among themselves.
        if config.own_addresses().any(|new| !self.addresses.contains(&new) && self.stranger_holds(new, now)) {
            self.give_way(now);
            self.await_search();
        }
        self.config = config.clone();
        self.tags = config.own_addresses().map(report::tag).collect();
        self.unchecked &= !config.ignore_conflicts || config.yields;
        self.addresses = config.addresses.clone().into();
        self.families = outlets(config);
        self.stood = None;
        self.apply_rules(fence, changed, now);
        (held && !stale.is_empty()).then_some(stale)
    }

    /// Gives the machine the rules that apply now, behind this fence.
    pub fn apply_rules(&mut self, fence: Fence, changed: AddressesChanged, now: Time) {
        self.fence = fence;
        self.preempt = self.probation.preempt(self.config.preempt, now);
        let rules = Rules { preempt: self.preempt, ..self.config.rules(fence) };
        self.handle(Event::Reconfigured(rules, changed), now);
    }

    /// Repeats the MLD report after the link came back: a snooping switch has forgotten the group, and drops reports
    /// until the port forwards.
    pub fn attend_return(&mut self, links: &Links, now: Time) {
        self.returned.take_if(|since| now.since(*since) >= FORWARDS_WITHIN);
        if let Some(port) = self.returned.and_then(|_| links.port_of(self.link, Family::V6)) {
            // The next call, a second later, tries again.
            let _ = port.report_group();
        }
    }

    /// Its link was seen.
    pub fn handle_link(&mut self, view: &LinkView, sockets: Sockets, now: Time) {
        let before = self.place;
        if let LinkView::Up { index, mac, .. } = view {
            self.place = Some(Place { index: *index, mac: *mac });
        }
        let sources = match sockets {
            Sockets::Open => source::choose(&self.config, view),
            Sockets::Refused => source::choose(&self.config, view).and(Err(Obstacle::NoSocket)),
        };
        let is_known = |sources: &Sources| source::is_known(&self.config, self.machine.sources(), *sources);
        match sources.and_then(|sources| is_known(&sources).then_some(sources).ok_or(Obstacle::SourceMissing)) {
            Ok(sources) => {
                self.obstacle = None;
                if std::mem::take(&mut self.was_down) {
                    self.returned = Some(now);
                }
                self.handle(Event::Link(sources), now);
                match (before, self.place) {
                    // Another link of the same name, and its coming and going passed unseen: it has nothing of ours.
                    (Some(before), Some(place)) if before.index != place.index => {
                        self.handle(Event::VipAccepted, now);
                        self.handle(Event::VipLost, now);
                    }
                    (Some(before), Some(place)) if before.mac != place.mac => {
                        self.handle(Event::MisledNeighbours, now);
                    }
                    _ => {}
                }
            }
            Err(obstacle) => {
                self.obstacle = Some(obstacle);
                self.was_down |= obstacle == Obstacle::LinkDown;
                self.handle(Event::Obstacle(obstacle), now);
            }
        }
    }

    /// Returns a datagram with its id arrived on its link.
    ///
    /// # Errors
    /// The check that it failed; nothing has changed then (R13).
    pub fn handle_datagram(&mut self, datagram: &Datagram<'_>, at: Time, now: Time) -> Result<Accepted, Discard> {
        let advert =
            packet::decode_with(datagram, self.config.version, self.config.ttl_min, self.config.password.as_ref())?;
        if !self.config.accepts(datagram.source) {
            return Err(Discard::Source);
        }
        if self.meet_stranger(datagram.source, &advert, now) {
            return Err(Discard::Stranger);
        }
        let same_interval = advert.interval == self.config.advert_interval_cs;
        if self.config.version == Version::V2 && !same_interval {
            return Err(Discard::IntervalMismatch);
        }
        if self.machine.state() == State::Initialize {
            return Err(Discard::Initialize);
        }
        self.counters.received();
        let mut accepted = Accepted::default();
        let family = Family::of(datagram.source);
        let other_form = self.config.checksum == ChecksumForm::MessageOnly;
        if family == Family::V4 && advert.checksum == ChecksumForm::PseudoHeader && other_form {
            accepted.remarks[0] = Some(Remark::PseudoHeader);
        }
        let own = self.families.iter().find(|outlet| outlet.family == family);
        if !own.is_some_and(|own| own.addresses.iter().copied().eq(advert.addresses())) {
            accepted.remarks[1] = Some(Remark::Addresses);
        }
        let priority = self.weigh(advert.priority, now);
        let heard = Heard { source: datagram.source, priority, interval: advert.interval };
        let moment = self.moment(at, now);
        self.handle(Event::Heard(heard), moment);
        if self.machine.is_predecessor(datagram.source) {
            return Ok(accepted);
        }
        self.note_rival(datagram.source, advert.priority, now);
        // Until the machine believes a longer interval, it would time out between two advertisements of the holder.
        let outwaits = self.machine.next_timeout().is_some_and(|at| at > moment.after(advert.interval.span()));
        accepted.is_followed = outwaits || advert.interval.span() <= self.config.advert_interval_cs.span();
        self.unchecked &= !accepted.is_followed || accepted.remarks[1].is_some();
        Ok(accepted)
    }

    /// Returns the time for the machine of a message that arrived `at`. A Backup counts from the arrival; an Active
    /// must not send on the strength of an old one.
    fn moment(&self, at: Time, now: Time) -> Time {
        if self.machine.state() == State::Backup { at.min(now) } else { now }
    }

    fn note_rival(&mut self, source: IpAddr, priority: u8, now: Time) {
        self.rival = (priority > NO_CLAIM).then_some((source, now));
        if priority != NO_CLAIM {
            self.healthy_rival = (priority >= self.config.healthy_from).then_some(now);
        }
    }

    /// Returns the next deadline of the machine; none while it may not claim the addresses.
    pub fn next_timeout(&self) -> Option<Time> {
        self.machine.next_timeout().filter(|_| !self.unchecked || self.machine.advert_due().is_some())
    }

    /// A deadline of the machine has passed.
    pub fn handle_timeout(&mut self, now: Time) {
        if self.must_search(now) {
            return self.await_search();
        }
        let silence = self.config.advert_interval_cs.span() * 3;
        self.rival = self.rival.filter(|(_, heard)| now.since(*heard) <= silence);
        if let Some(due) = self.machine.advert_due().filter(|due| *due <= now) {
            self.counters.lateness(now.since(due), self.config.advert_interval_cs.span());
        }
        self.handle(Event::Timeout, now);
    }

    /// Returns whether `address` on the link with `index` is one that it holds.
    pub fn misses(&self, index: u32, address: IpAddr) -> bool {
        self.machine.state() == State::Active
            && self.place.is_some_and(|place| place.index == index)
            && self.addresses.contains(&address)
    }

    /// Sends one advertisement in every family to every destination.
    pub fn send(&mut self, links: &Links, sources: Sources, priority: u8) -> Sent {
        let mut sent = Sent::default();
        for outlet in &self.families {
            for destination in &outlet.destinations {
                self.send_one(links, sources, priority, outlet, *destination, &mut sent);
            }
        }
        self.silenced = if sent.left && !sent.rival_unreached { 0 } else { TRIES };
        sent
    }

    /// Tests whether the kernel still refuses to send, as a Backup that has no other reason to. Its advertisement goes to
    /// the Active alone, and changes nothing there.
    pub fn ask_to_send(&mut self, links: &Links) {
        if self.silenced > 0
            && self.machine.state() == State::Backup
            && let Some(active) = self.machine.active()
        {
            let mut sent = Sent::default();
            if let Some(outlet) = self.families.iter().find(|outlet| outlet.family == Family::of(active)) {
                self.send_one(links, self.machine.sources(), NO_CLAIM, outlet, active, &mut sent);
            }
            self.silenced = if sent.left { self.silenced - 1 } else { TRIES };
        }
    }

    fn send_one(&self, links: &Links, sources: Sources, priority: u8, outlet: &Outlet, to: IpAddr, sent: &mut Sent) {
        let Some(source) = sources.of(outlet.family) else { return };
        let Some(port) = links.port_of(self.link, outlet.family) else { return };
        let message = Outgoing {
            version: self.config.version,
            vrid: self.config.vrid,
            priority,
            interval: self.config.advert_interval_cs,
            checksum: self.config.checksum,
            addresses: &outlet.addresses,
            source,
            destination: to,
        };
        let mut buffer = [0; packet::LONGEST];
        let result = port.send(message.encode_with(&mut buffer, self.config.password.as_ref()), source, to);
        self.counters.sent(&result);
        match result {
            Ok(()) => sent.left = true,
            Err(error) => {
                sent.rival_unreached |= self.rival.is_some_and(|(rival, _)| rival == to);
                sent.refused = Some((to, error));
            }
        }
    }

    /// Returns how it stands, if that was not told before.
    pub fn news(&mut self) -> Option<RouterReport> {
        let report = RouterReport {
            state: self.machine.state(),
            priority: self.machine.priority(),
            active: self.machine.active(),
            obstacle: self.obstacle.or((self.silenced > 0).then_some(Obstacle::CannotSend)),
            transitions: self.transitions,
            is_stranded: self.is_stranded,
            hears_successor: self.machine.hears_successor(),
        };
        (self.told.replace(report) != Some(report)).then_some(report)
    }

    /// Makes [`Self::news`] return the report again, because the reporter's queue was full.
    pub fn unreported(&mut self) {
        self.told = None;
    }

    /// Returns how it stands as far as its clients are concerned, if that was not told before.
    pub fn position(&mut self) -> Option<Position> {
        /// A list is sent every second: three in a row may be lost.
        const LOST: Duration = Duration::from_secs(3);
        let state = self.machine.state();
        let failing_port = self.failing_port();
        let stand = (state, self.place, self.machine.sources(), failing_port);
        if self.stood.replace(stand) == Some(stand) {
            return None;
        }
        let (outlet, place) = (self.families.first()?, self.place?);
        let others = self.config.healthy_from < OWNER - 1;
        let peers = match &self.config.transport {
            Transport::Multicast => None,
            Transport::Unicast { peers, .. } => Some(peers.clone().into()),
        };
        Some(Position {
            key: Key { link: self.config.link.clone(), vrid: self.config.vrid },
            state,
            failing_port,
            has_api: self.config.api.is_some(),
            has_strangers: self.config.yields || self.machine.has_unknown_voter(),
            index: place.index,
            family: outlet.family,
            source: self.machine.sources().of(outlet.family),
            destinations: if others { outlet.destinations.clone().into() } else { Arc::default() },
            terms: Terms {
                vips: Arc::clone(&self.addresses),
                ttl_min: self.config.ttl_min,
                peers,
                // From the last list to the end of the silence: three intervals and a skew of at most one.
                keep: self.config.advert_interval_cs.span() * 4 + LOST,
            },
        })
    }

    /// Takes back the last answer of [`Router::position`], which did not arrive: it tells it again.
    pub fn untold(&mut self) {
        self.stood = None;
    }
}

fn outlets(config: &config::Router) -> Vec<Outlet> {
    let outlet =
        |family| Outlet { family, addresses: config.addresses_of(family), destinations: config.destinations(family) };
    config.families().into_iter().map(outlet).collect()
}

#[cfg(test)]
mod tests;
