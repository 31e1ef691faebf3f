//! Other virtual routers with the same id on the link (spec/vrrp.md, Strangers).

use super::Router;
use crate::config::Transport;
use crate::machine::{MOST_VOTERS, Report};
use crate::packet::Advert;
use crate::packet::report::Tag;
use crate::time::Time;
use std::net::IpAddr;

/// A router that advertises only addresses that this one lacks.
#[derive(Debug)]
pub(super) struct Stranger {
    source: IpAddr,
    addresses: Vec<IpAddr>,
    /// The end of its third interval of silence.
    until: Time,
}

impl Router {
    /// Returns whether `advert` is a stranger's, and remembers it if so. A listed peer is none, whatever it advertises:
    /// its addresses of the other family move along unseen.
    pub(super) fn meet_stranger(&mut self, source: IpAddr, advert: &Advert<'_>, now: Time) -> bool {
        self.strangers.retain(|stranger| stranger.source != source && now < stranger.until);
        let is_common = |address| self.config.own_addresses().any(|own| own == address);
        if self.config.transport != Transport::Multicast || advert.addresses().any(is_common) {
            return false;
        }
        let until = now.after(advert.interval.span() * 3);
        self.strangers.truncate(usize::from(MOST_VOTERS) - 1);
        self.strangers.insert(0, Stranger { source, addresses: advert.addresses().collect(), until });
        true
    }

    /// Returns whether `report` is a stranger's. A master of this cluster is none, even while a VIP is replaced.
    pub(super) fn is_strangers(&self, source: IpAddr, report: &Report, tags: Option<&[Tag]>, now: Time) -> bool {
        if self.config.transport != Transport::Multicast {
            return false;
        }
        // A release up to 0.7.0 names its addresses only while it holds them.
        let Some(tags) = tags else {
            let advertises = self.strangers.iter().any(|stranger| stranger.source == source && now < stranger.until);
            return advertises || self.is_seat_taken(source, report.seat.rank);
        };
        let clusters = self.config.incarnation.zip(report.incarnation);
        !clusters.is_some_and(|(own, theirs)| own.cluster == theirs.cluster)
            && !tags.iter().any(|tag| self.tags.contains(tag))
    }

    /// Returns whether a stranger holds `address`. With a configuration that has it, this router becomes its peer.
    pub fn stranger_holds(&self, address: IpAddr, now: Time) -> bool {
        self.strangers.iter().any(|stranger| now < stranger.until && stranger.addresses.contains(&address))
    }
}
