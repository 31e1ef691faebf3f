//! Sends and receives a router's pre-vote reports.
//!
//! Peers' addresses are learned from their reports, so the pre-vote needs no configuration and no ARP.

use super::Router;
use crate::links::Links;
use crate::machine::{Event, MOST_VOTERS, Report, State, VoteView};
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
    discovered: Option<Time>,
    sampled: (Time, VoteView),
    shown: VoteView,
}

impl Router {
    fn prefix(&self) -> Prefix {
        Prefix::new(self.config.vrid, self.config.version, self.config.password.as_ref())
    }

    /// Handles a UDP datagram that arrived `at` from `sender`. One that fails a check changes nothing.
    pub fn handle_report(&mut self, datagram: &Datagram<'_>, sender: Mac, at: Time, now: Time) {
        let Some(report) = report::decode(self.prefix(), datagram) else { return };
        let votes = self.config.seat().is_some() && self.machine.state() != State::Initialize;
        if !votes || datagram.ttl < self.config.ttl_min || !self.config.accepts(datagram.source) {
            return;
        }
        self.contacts.by_rank[usize::from(report.seat.rank)] = Some((datagram.source, sender));
        let moment = self.moment(at, now);
        if let Some(priority) = report.advert.filter(|_| report.interval == self.config.advert_interval_cs) {
            self.peer = Some(sender);
            self.note_rival(datagram.source, priority, now);
        }
        self.handle(Event::Report(report), moment);
    }

    /// Returns whether reports have come from `mac`.
    pub fn is_voter(&self, mac: Mac) -> bool {
        self.contacts.by_rank.iter().flatten().any(|(_, known)| *known == mac)
    }

    /// Sends a report to each peer.
    pub fn send_report(&mut self, links: &Links, report: &Report, now: Time) {
        let Some(outlet) = self.families.first() else { return };
        let Some(port) = links.port_of(self.link, outlet.family) else { return };
        let prefix = self.prefix();
        let send = |to: IpAddr, mac: Mac| {
            if let Some(packet) = report::encode(prefix, report, to, &mut [0; report::LONGEST]) {
                // The peers notice a lost report, and status names the path.
                let _ = port.send_packet(packet, mac);
            }
        };
        let ranks = (0..report.seat.voters).filter(|rank| *rank != report.seat.rank);
        // While manifests differ, a peer may have any rank.
        let known = (0..MOST_VOTERS).filter(|rank| report.is_plain || ranks.clone().any(|other| other == *rank));
        let contacts = known.map(|rank| self.contacts.by_rank[usize::from(rank)]);
        contacts.flatten().for_each(|(to, mac)| send(to, mac));
        let is_due = self.contacts.discovered.is_none_or(|last| now.since(last) >= DISCOVER_EVERY);
        // The warning ahead of an advertisement without a mandate must reach unknown rivals too.
        let is_warning = report.holding().is_some() && report.advert.is_none();
        if (is_due || is_warning) && !ranks.clone().all(|rank| report.hears(rank)) {
            self.contacts.discovered = Some(now);
            outlet.destinations.iter().for_each(|to| send(*to, group_mac(*to)));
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
