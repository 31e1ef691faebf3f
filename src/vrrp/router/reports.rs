//! Sends and receives a router's pre-vote reports.
//!
//! Peers' addresses are learned from their reports, so the pre-vote needs no configuration and no ARP.

use super::Router;
use crate::links::Links;
use crate::machine::{Event, MOST_VOTERS, Report, Seat, State, VoteView};
use crate::packet::Datagram;
use crate::packet::report::{self, Prefix};
use crate::time::Time;
use quorate_base::ident::Mac;
use std::net::IpAddr;
use std::time::Duration;

/// While a voter is not heard, a report also goes to the destinations of advertisements this often.
const DISCOVER_EVERY: Duration = Duration::from_secs(1);
/// A path's fault is shown after this many intervals, more than a starting master needs to be heard.
const CONFIRMED_AFTER: u32 = 5;

/// The addresses of the peers, and the view for status.
#[derive(Debug, Default)]
pub(super) struct Contacts {
    by_rank: [Option<(IpAddr, Mac)>; MOST_VOTERS as usize],
    /// The last sender of each rank whose report named this router's addresses or cluster.
    proven: [Option<IpAddr>; MOST_VOTERS as usize],
    discovered: Option<Time>,
    sampled: (Time, VoteView),
    shown: VoteView,
}

impl Contacts {
    fn mac_of(&self, source: IpAddr) -> Option<Mac> {
        self.by_rank.iter().flatten().find(|(known, _)| *known == source).map(|(_, mac)| *mac)
    }
}

impl Router {
    fn prefix(&self) -> Prefix {
        Prefix::new(self.config.vrid, self.config.version, self.config.password.as_ref())
    }

    /// Handles a UDP datagram that arrived `at` from `sender`. One that fails a check changes nothing. Returns until
    /// when it supersedes this master, if it is of a later incarnation.
    pub fn handle_report(&mut self, datagram: &Datagram<'_>, sender: Mac, at: Time, now: Time) -> Option<Time> {
        let ((report, tags), source) = (report::decode(self.prefix(), datagram)?, datagram.source);
        let runs = self.machine.state() != State::Initialize;
        let is_admitted = datagram.ttl >= self.config.ttl_min && self.config.accepts(source);
        if !runs || !is_admitted || self.is_strangers(source, &report, tags, now) {
            return None;
        }
        let moment = self.moment(at, now);
        self.handle(Event::Report(report), moment);
        if self.config.seat().is_some() && report.seat != Seat::NONE && !self.machine.is_predecessor(source) {
            let rank = usize::from(report.seat.rank);
            self.contacts.by_rank[rank] = Some((source, sender));
            self.contacts.proven[rank] = tags.map(|_| source).or(self.contacts.proven[rank]);
            if let Some(priority) = report.advert.filter(|_| report.interval == self.config.advert_interval_cs) {
                self.peer = Some(sender);
                self.note_rival(source, priority, now);
            }
        }
        self.machine.superseded_until(&report, moment)
    }

    /// Returns whether `source` is unknown, and claims the rank of this master or of a proven peer.
    pub(super) fn is_seat_taken(&self, source: IpAddr, rank: u8) -> bool {
        let is_own = self.config.seat().is_some_and(|seat| seat.rank == rank);
        (is_own || self.contacts.proven[usize::from(rank)].is_some()) && self.contacts.mac_of(source).is_none()
    }

    /// Returns whether reports have come from `mac`.
    pub fn is_voter(&self, mac: Mac) -> bool {
        self.contacts.by_rank.iter().flatten().any(|(_, known)| *known == mac)
    }

    fn send_to(&self, links: &Links, report: &Report, to: IpAddr, mac: Mac) {
        let Some(port) = self.families.first().and_then(|outlet| links.port_of(self.link, outlet.family)) else {
            return;
        };
        if let Some(packet) = report::encode(self.prefix(), report, &self.tags, to, &mut [0; report::LONGEST]) {
            // The peers notice a lost report, and status names the path.
            let _ = port.send_packet(packet, mac);
        }
    }

    /// Returns the destinations of its advertisements, in the family of its reports.
    fn destinations(&self) -> impl Iterator<Item = IpAddr> {
        self.families.iter().take(1).flat_map(|outlet| outlet.destinations.iter().copied())
    }

    /// Sends a report to the destinations of advertisements.
    pub fn proclaim(&self, links: &Links, report: &Report) {
        for to in self.destinations() {
            self.send_to(links, report, to, self.contacts.mac_of(to).unwrap_or_else(|| group_mac(to)));
        }
    }

    /// Sends a report to each peer.
    pub fn send_report(&mut self, links: &Links, report: &Report, now: Time) {
        let ranks = (0..report.seat.voters).filter(|rank| *rank != report.seat.rank);
        // While manifests differ, a peer may have any rank.
        let known = (0..MOST_VOTERS).filter(|rank| report.is_plain || ranks.clone().any(|other| other == *rank));
        let contacts = known.map(|rank| self.contacts.by_rank[usize::from(rank)]);
        contacts.flatten().for_each(|(to, mac)| self.send_to(links, report, to, mac));
        let is_due = self.contacts.discovered.is_none_or(|last| now.since(last) >= DISCOVER_EVERY);
        // The warning ahead of an advertisement without a mandate must reach unknown rivals too.
        let is_warning = report.holding().is_some() && report.advert.is_none();
        if (is_due || is_warning) && !ranks.clone().all(|rank| report.hears(rank)) {
            self.contacts.discovered = Some(now);
            self.destinations().for_each(|to| self.send_to(links, report, to, group_mac(to)));
        }
    }

    /// Returns the view of the voters that status shows.
    pub fn sample_view(&mut self, now: Time) -> Option<VoteView> {
        let Contacts { sampled, shown, .. } = &mut self.contacts;
        let present = self.machine.vote_view(now).filter(|_| self.machine.state() != State::Initialize)?;
        if now.since(sampled.0) >= self.config.advert_interval_cs.span() * CONFIRMED_AFTER {
            *shown = std::mem::replace(sampled, (now, present.clone())).1;
        }
        *shown = present.confirmed_by(shown);
        Some(shown.clone())
    }
}

/// Returns the MAC address of a multicast group (RFC 1112 §6.4, RFC 2464 §7), or broadcast for a single host.
fn group_mac(to: IpAddr) -> Mac {
    match to {
        IpAddr::V4(group) if group.is_multicast() => {
            let [_, a, b, c] = group.octets();
            Mac([0x01, 0, 0x5e, a & 0x7f, b, c])
        }
        IpAddr::V6(group) if group.is_multicast() => {
            let [.., a, b, c, d] = group.octets();
            Mac([0x33, 0x33, a, b, c, d])
        }
        _ => Mac([0xff; 6]),
    }
}
