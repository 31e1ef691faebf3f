//! The last messages from each of the other voters, and their times.

use super::report::{Holder, Mandate, Report, Seat};
use crate::machine::{Heard, Rules};
use crate::packet::{Family, NO_CLAIM, RESIGNING};
use crate::time::{Interval, Time};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::time::Duration;

/// This many advertisements in a row without their copies, or the reverse, show a filter and not random loss.
const FILTERED_AFTER: u8 = 10;

/// The reason why a master follows plain VRRP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Fallback {
    /// Advertisements arrive without reports: from keepalived, from an older release, or through a filter.
    NoReports,
    /// The masters disagree on their list or on the interval.
    SettingsDiffer,
    /// It has not exchanged reports with a majority since it started, and its cluster may be new.
    NoMajorityYet,
}

/// One other voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in crate::machine) struct Peer {
    pub report: Report,
    /// The arrival of that report.
    pub reported: Time,
    /// The first report after the last break.
    pub since: Time,
    /// The priority and arrival of its last advertisement, while it is Active.
    pub advertised: Option<(u8, Time)>,
}

/// All other voters.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::machine) struct Peers {
    pub seat: Seat,
    pub interval: Interval,
    lead: Family,
    /// Indexed by rank.
    pub table: Vec<Option<Peer>>,
    pub adverts_without_copy: u8,
    pub copies_without_advert: u8,
    /// Until this time, a peer is known to run other settings.
    pub differ_until: Time,
    /// True once a majority is known to have existed.
    pub had_majority: bool,
}

impl Peers {
    pub fn new(seat: Seat, rules: &Rules) -> Self {
        Self {
            seat,
            interval: rules.interval,
            lead: rules.lead,
            table: vec![None; seat.voters.into()],
            adverts_without_copy: 0,
            copies_without_advert: 0,
            differ_until: Time::default(),
            had_majority: rules.sealed,
        }
    }

    /// Returns whether the table was made for these rules.
    pub fn fits(&self, rules: &Rules) -> bool {
        (Some(self.seat), self.interval, self.lead) == (rules.seat, rules.interval, rules.lead)
    }

    /// Returns how long a message counts. A vote on silence then arrives half an interval before the down timer ends.
    pub fn lifetime(&self) -> Duration {
        self.interval.span() * 5 / 2
    }

    /// Records a report. If its sender runs other settings, its ranks mean nothing here.
    pub fn record_report(&mut self, report: Report, now: Time) {
        let Seat { rank, voters } = report.seat;
        let before = self.fresh(now).find(|peer| peer.report.seat.rank == rank).copied();
        let is_other = |peer: Peer| peer.report.sources.of(self.lead) != report.sources.of(self.lead);
        let is_taken = rank == self.seat.rank || before.is_some_and(is_other);
        if is_taken || (voters, report.interval) != (self.seat.voters, self.interval) {
            self.differ_until = now.after(report.interval.span().max(self.interval.span()) * 3);
            return;
        }
        let advertised = match report.advert {
            Some(priority) => {
                self.adverts_without_copy = 0;
                self.copies_without_advert = (self.copies_without_advert + 1).min(FILTERED_AFTER);
                Some((priority, now))
            }
            None => before.and_then(|peer| peer.advertised).filter(|_| report.holding().is_some()),
        };
        let since = before.map_or(now, |peer| peer.since);
        // Its advertisements would keep the row of its former rank alive.
        for row in &mut self.table {
            row.take_if(|peer| peer.report.sources.of(self.lead) == report.sources.of(self.lead));
        }
        self.table[usize::from(rank)] = Some(Peer { report, reported: now, since, advertised });
        self.had_majority |= self.is_majority(self.connected(now).count());
        if self.back_us(now) {
            (self.adverts_without_copy, self.copies_without_advert) = (0, 0);
        }
    }

    /// Records an advertisement that came by VRRP.
    pub fn record_advert(&mut self, heard: Heard, now: Time) {
        if heard.priority == NO_CLAIM {
            return;
        }
        self.copies_without_advert = 0;
        let lifetime = self.lifetime();
        let Some(peer) = self.table.iter_mut().flatten().find(|peer| peer.sends_from(heard.source)) else {
            // A voter's first report follows its advertisements in both families, so only a third one shows a stranger.
            self.adverts_without_copy = (self.adverts_without_copy + 1).clamp(FILTERED_AFTER - 2, FILTERED_AFTER);
            return;
        };
        let follows = peer.advertised.replace((heard.priority, now)).is_some_and(|(_, at)| now.since(at) < lifetime);
        if Family::of(heard.source) == self.lead && self.adverts_without_copy < FILTERED_AFTER {
            self.adverts_without_copy = if follows { self.adverts_without_copy + 1 } else { 1 };
        }
    }

    pub fn fallback(&self, now: Time) -> Option<Fallback> {
        if now < self.differ_until {
            Some(Fallback::SettingsDiffer)
        } else if self.adverts_without_copy >= FILTERED_AFTER {
            Some(Fallback::NoReports)
        } else {
            (!self.had_majority).then_some(Fallback::NoMajorityYet)
        }
    }

    /// Returns whether reports are to be ignored. A master that has not met a majority yet still heeds those it gets.
    pub fn is_plain(&self, now: Time) -> bool {
        matches!(self.fallback(now), Some(Fallback::NoReports | Fallback::SettingsDiffer))
    }

    pub fn misses_adverts(&self) -> bool {
        self.copies_without_advert >= FILTERED_AFTER
    }

    /// Returns whether this master and so many `others` are a majority.
    pub fn is_majority(&self, others: usize) -> bool {
        others >= usize::from(self.seat.voters / 2)
    }

    /// Returns whether the masters that ran within `age`, by this one's and its peers' account, are a majority
    /// with none to spare.
    pub fn was_bare_majority(&self, age: Duration, now: Time) -> bool {
        let ranks = self.within(age, now).fold(0, |all, peer| all | peer.report.hears | 1 << peer.report.seat.rank);
        let others = (0..self.seat.voters).filter(|rank| *rank != self.seat.rank && ranks & 1 << rank != 0).count();
        self.is_majority(others) && !self.is_majority(others.saturating_sub(1))
    }

    /// Returns whether a majority backs this master as the holder.
    pub fn back_us(&self, now: Time) -> bool {
        let backed = self.fresh(now).filter_map(|peer| peer.report.backs);
        self.is_majority(backed.filter(|holder| holder.rank == self.seat.rank).count())
    }

    /// Returns the peers whose last report is younger than `age`.
    pub fn within(&self, age: Duration, now: Time) -> impl Iterator<Item = &Peer> {
        self.table.iter().flatten().filter(move |peer| now.since(peer.reported) < age)
    }

    /// Returns the peers whose last report still counts.
    pub fn fresh(&self, now: Time) -> impl Iterator<Item = &Peer> {
        self.within(self.lifetime(), now)
    }

    /// Returns the peers heard for two intervals. After an outage of the network, the holder is heard sooner than that.
    pub fn steady(&self, now: Time) -> impl Iterator<Item = &Peer> {
        self.fresh(now).filter(move |peer| now.since(peer.since) >= self.interval.span() * 2)
    }

    /// Returns the steady peers that also hear this master.
    pub fn connected(&self, now: Time) -> impl Iterator<Item = &Peer> {
        self.steady(now).filter(|peer| peer.report.hears(self.seat.rank))
    }

    /// Returns the holders that this master hears directly, each with the time when that lapses.
    pub fn holders(&self, now: Time) -> impl Iterator<Item = (Holder, Time)> {
        self.table.iter().flatten().filter_map(move |peer| {
            let (priority, at) = peer.advertised?;
            // Any lesser mandate is reported ahead of the advertisement.
            let mandate = peer.report.holding().map_or(Mandate::Current, |holder| holder.mandate);
            let lapses = at.after(self.lifetime());
            let holder = Holder { rank: peer.report.seat.rank, priority, mandate };
            (priority != RESIGNING && now < lapses).then_some((holder, lapses))
        })
    }

    /// Returns the other holder that `peer` backs, unless this master has direct, and so newer, news of that one.
    pub fn hearsay(&self, peer: &Peer, now: Time) -> Option<Holder> {
        let is_direct = |rank| rank == self.seat.rank || self.fresh(now).any(|peer| peer.report.seat.rank == rank);
        peer.report.backs.filter(|holder| !is_direct(holder.rank))
    }
}

impl Peer {
    pub fn sends_from(&self, source: IpAddr) -> bool {
        self.report.sources.of(Family::of(source)) == Some(source)
    }
}
