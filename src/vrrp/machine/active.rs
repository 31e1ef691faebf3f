//! The machine as Active (RFC 9568 §6.4.3): advertising, announcing, and meeting another Active.

use super::words::{Action, Heard, Reason};
use super::{Health, Machine, Mandate, Phase, SILENT_INTERVALS, Wait};
use crate::packet::{Family, OWNER, RESIGNING, Remark, Version};
use crate::time::{Interval, Time};
use std::time::Duration;

/// After promotion the addresses are announced at once and again after each of these spans: a network that loses half
/// of what it carries loses all six once in 64 times.
const ANNOUNCE_AGAIN: [Duration; 5] = [
    Duration::from_millis(100),
    Duration::from_millis(200),
    Duration::from_millis(400),
    Duration::from_millis(800),
    Duration::from_millis(1600),
];
/// An equal that goes on for so many advertisements in the other family does not follow the lead family: two holders
/// there.
const DEFIANCE: u8 = 10;
/// And then this often, for whoever missed them all, or was won by a master that is cut off from the others and not
/// from clients: its neighbours would ask it for 11 to 16 s more, until they doubt what they learned (RFC 4861 §10).
const ANNOUNCE_REFRESH: Duration = Duration::from_secs(5);
/// The pause after giving way, for each master that is preferred. Two masters that do not hear each other would otherwise
/// claim and give way together, again and again.
const NEXT_IN_RANK: Duration = Duration::from_millis(500);

/// The time when the addresses are announced next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Announcement {
    pub(super) at: Time,
    /// The time when they were announced last.
    pub(super) last: Time,
    /// The number of [`ANNOUNCE_AGAIN`] that are done.
    pub(super) repeated: usize,
}

impl Machine {
    /// §6.4.3.
    pub(super) fn heard_as_active(&mut self, heard: Heard, now: Time) {
        let own = self.priority();
        if heard.priority == RESIGNING {
            // F12. Whoever resigns beside us held the addresses: its neighbours have to be won back.
            if self.answers.take(self.rules.interval, now) {
                self.advertise(now, now);
            }
            self.announce_soon(now);
            return;
        }
        let lead = Family::of(heard.source) == self.rules.lead;
        let source = self.sources.of(Family::of(heard.source));
        if heard.priority == OWNER && own == OWNER {
            self.actions.push_back(Action::Remark(Remark::RivalOwner));
        }
        // F13. Addresses of one family compare as unsigned integers in network order.
        let why = match heard.priority.cmp(&own) {
            std::cmp::Ordering::Greater
                if self.health == Health::Unhealthy && heard.priority >= self.rules.healthy_from =>
            {
                Some(Reason::Unhealthy)
            }
            std::cmp::Ordering::Greater => Some(Reason::HigherPriority),
            std::cmp::Ordering::Equal if source.is_some_and(|own| heard.source > own) && (lead || self.is_defied()) => {
                Some(Reason::GreaterAddress)
            }
            std::cmp::Ordering::Equal | std::cmp::Ordering::Less => None,
        };
        let why = self.is_outvoted_by(heard, now).map_or(why, |outvoted| outvoted.then_some(Reason::Outvoted));
        if let Some(why) = why {
            // The last word is for a winner that has not heard us yet: its neighbours have to be won back from us.
            self.let_go(why);
            // An outvoted master resigns instead, because its priority could beat the winner's.
            self.actions
                .push_back(Action::SendAdvert { priority: if why == Reason::Outvoted { RESIGNING } else { own } });
            let interval = self.believed(heard, now);
            self.watch(why, now, interval);
            self.follow(heard.source);
            return;
        }
        if source == Some(heard.source) {
            // F15
            self.actions.push_back(Action::Remark(Remark::DuplicateSource));
            return;
        }
        // The other family of an equal router is decided in the lead family.
        if heard.priority == own && !lead {
            return;
        }
        // F14: answer at once, keep the timer. VRRPv2 knows no such answer (RFC 3768 §6.4.3).
        if self.rules.version == Version::V3 && self.answers.take(self.rules.interval, now) {
            let Phase::Active { advert, .. } = self.phase else { return };
            self.send(now);
            if let Phase::Active { advert: timer, .. } = &mut self.phase {
                *timer = advert;
            }
        }
        // Neighbours may have learned the loser's MAC (B8).
        self.announce_soon(now);
    }

    /// Leaves the addresses to other software. It does not resign, because that would make a Backup claim them.
    pub fn give_way(&mut self, now: Time) {
        if matches!(self.phase, Phase::Active { .. }) {
            self.let_go(Reason::Displaced);
            self.watch(Reason::Displaced, now, self.rules.interval);
            self.rearm(NEXT_IN_RANK * u32::from((OWNER - 1).saturating_sub(self.rules.priority)), Wait::Silence, now);
        }
    }

    /// F11: sends, and arms the timer one interval after it was due, so that lateness does not add up.
    pub(super) fn advertise(&mut self, due: Time, now: Time) {
        self.send(now);
        let span = self.pace().span();
        self.paced();
        if let Phase::Active { advert, .. } = &mut self.phase {
            let next = due.after(span);
            *advert = if next > now { next } else { now.after(span) };
        }
    }

    /// Sends one advertisement and what hangs on it: the lease, and the lifetime of the addresses when it is due.
    pub(super) fn send(&mut self, now: Time) {
        let priority = self.priority();
        let interval = self.pace();
        let Phase::Active { sent, carried, before, unsent, renewed, claimed, .. } = &mut self.phase else { return };
        *before = (*sent, *carried);
        *unsent = false;
        (*sent, *carried) = (now, interval);
        self.actions.push_back(Action::SendAdvert { priority });
        if claimed.is_some() {
            return;
        }
        self.actions.push_back(Action::ExtendLease { until: now.after(lease(interval)) });
        if now.since(*renewed) >= self.rules.lifetime / 3 {
            *renewed = now;
            self.actions.push_back(Action::RenewVip);
        }
    }

    pub(super) fn announce(&mut self, repeated: usize, now: Time) {
        if self.is_settling() {
            return;
        }
        let next = now.after(ANNOUNCE_AGAIN.get(repeated).copied().unwrap_or(ANNOUNCE_REFRESH));
        let waits = self.health == Health::Unhealthy && self.started_cut_off(now);
        if let Phase::Active { announcement, .. } = &mut self.phase {
            if waits {
                *announcement = Announcement { at: now.after(ANNOUNCE_AGAIN[0]), repeated, ..*announcement };
                return;
            }
            *announcement = Announcement { at: next, last: now, repeated: repeated + 1 };
            // One that is unhealthy or stalled may be cut off from its peers: it does not win back clients from them
            // again and again.
            if repeated <= ANNOUNCE_AGAIN.len() || (self.health == Health::Healthy && !self.stalled) {
                self.actions.push_back(Action::Announce);
            }
        }
    }

    /// The link has another hardware address, or another way to its switch: what neighbours and switches learned is
    /// wrong.
    pub fn handle_misled_neighbours(&mut self, now: Time) {
        self.demote_if_late(now);
        self.announce(0, now);
    }

    /// Announces now, or when an interval has passed since the last time, and then again as after a promotion: the
    /// other one lets go in between, and a flood of losers causes no flood of announcements.
    pub(super) fn announce_soon(&mut self, now: Time) {
        let gap = self.rules.interval.span().min(ANNOUNCE_AGAIN[0]);
        // The rival's report follows its advertisement, and may show that this master has to yield.
        let now = if self.mandate(now) < Mandate::Current { now.after(gap / 4) } else { now };
        if let Phase::Active { announcement, claimed: None, .. } = &mut self.phase {
            let at = announcement.last.after(gap).max(now);
            *announcement = Announcement { at: announcement.at.min(at), repeated: 0, ..*announcement };
        }
    }

    /// Counts an equal that has a greater address in a family that does not decide, and went on all the same. A speaker
    /// with one machine for each family does so for ever (keepalived): the addresses of both families are left to it.
    fn is_defied(&mut self) -> bool {
        self.defied = self.defied.saturating_add(1);
        self.defied >= DEFIANCE
    }
}

/// Returns how long one advertisement allows answering for the addresses: three intervals, which no peer's
/// Active_Down_Interval undercuts, less a quarter of one for the way to the kernel, and less at least 5 ms because
/// kernel timeouts are as coarse as its tick (4 ms at 250 Hz).
pub fn lease(interval: Interval) -> Duration {
    let margin = (interval.span() / 4).max(Duration::from_millis(5));
    interval.span() * SILENT_INTERVALS - margin
}
