//! The machine as Backup (RFC 9568 §6.4.2): whom it heeds, whom it preempts, and how long it waits.

use super::words::{Action, Heard, Preempt};
use super::{Health, Machine, Phase, SILENT_INTERVALS, Wait};
use crate::packet::{Family, OWNER, RESIGNING, Remark, Version};
use crate::time::{Interval, Time};
use std::net::IpAddr;
use std::time::Duration;

impl Machine {
    /// §6.4.2.
    pub(super) fn heard_as_backup(&mut self, heard: Heard, now: Time) {
        let is_former = self.knows_another(heard.source);
        let Phase::Backup { interval, better_since, down, .. } = &mut self.phase else { return };
        if heard.priority == RESIGNING {
            // F7. A former Active that died frozen is resigned for when its successor is Active already: heeding that
            // would start a third one over a successor that happens not to answer at once.
            if is_former {
                return;
            }
            // The sender is leaving, so no Active is known.
            let (interval, end) = (*interval, *down);
            *better_since = None;
            self.active = None;
            let skew = self.skew(interval);
            // It never makes us wait longer: a flood of them would keep the addresses from every router.
            if now.after(skew) < end {
                self.rearm(skew, Wait::Resignation, now);
            }
            return;
        }
        if self.preempts(heard.priority, now) {
            // F9: discarded, so that the timer runs out.
            self.follow(heard.source);
            // The last word of one that has yielded to its successor already is no reason to take over from that.
            if !is_former {
                self.relieve(heard.priority, now);
            }
            return;
        }
        // F8, and F10: an equal priority is left alone whatever its address.
        let believed = self.believed(heard, now);
        let Phase::Backup { interval, .. } = &mut self.phase else { return };
        *interval = believed;
        self.follow(heard.source);
        if heard.interval != self.rules.interval {
            self.actions.push_back(Action::Remark(Remark::Interval));
        }
        self.end_candidacy();
        self.rearm(self.down_interval(believed), Wait::Silence, now);
    }

    /// Asks the voters again soon. The skew keeps Backups that wait together from claiming together.
    pub(super) fn postpone(&mut self, now: Time) {
        let again = now.after(self.rules.interval.span() / 4 + self.skew(self.rules.interval));
        self.active = self.known_holder(now);
        if let Phase::Backup { down, .. } = &mut self.phase {
            *down = again;
        }
    }

    /// Remembers who is Active, by its address in the lead family where that is heard: over IPv6 an Active sends from a
    /// link-local address, which the manifest does not know it by.
    pub(super) fn follow(&mut self, source: IpAddr) {
        let leads = |source: IpAddr| Family::of(source) == self.rules.lead;
        if leads(source) || !self.active.is_some_and(leads) {
            self.active = Some(source);
        }
    }

    /// Returns whether the Active is known here, and is another than `source`.
    fn knows_another(&self, source: IpAddr) -> bool {
        self.active.is_some_and(|active| Family::of(active) == Family::of(source) && active != source)
    }

    /// Takes over from an Active that says itself that it is unhealthy after the skew alone, as after a resignation:
    /// three intervals of silence prove that an Active is dead, and this one speaks. It answers until it hears the
    /// claim.
    fn relieve(&mut self, priority: u8, now: Time) {
        let Phase::Backup { interval, down, .. } = self.phase else { return };
        let skew = self.skew(interval);
        if self.health == Health::Healthy && self.rules.is_unhealthy(priority) && now.after(skew) < down {
            self.rearm(skew, Wait::Relief, now);
        }
    }

    /// Returns whether an advertisement of `priority` is one to preempt, minding the delay (F20).
    pub(super) fn preempts(&mut self, priority: u8, now: Time) -> bool {
        let own = self.priority();
        let unhealthy = own >= self.rules.healthy_from && self.rules.is_unhealthy(priority);
        let Phase::Backup { better_since, .. } = &mut self.phase else { return false };
        if priority >= own || self.rules.only_votes {
            *better_since = None;
            return false;
        }
        if own == OWNER || unhealthy {
            return true;
        }
        match self.rules.preempt {
            Preempt::Never => false,
            Preempt::AtOnce => true,
            Preempt::AfterMs(delay) => {
                let since = *better_since.get_or_insert(now);
                now.since(since) >= Duration::from_millis(u64::from(delay))
            }
        }
    }

    pub(super) fn rearm(&mut self, span: Duration, waiting: Wait, now: Time) {
        let end = self.held_off(now.after(span));
        if let Phase::Backup { down, since, wait, .. } = &mut self.phase {
            (*down, *since, *wait) = (end, now, waiting);
        }
    }

    /// Active_Down_Interval from the same moment with another priority or interval of our own.
    pub(super) fn recompute_down_timer(&mut self) {
        if let Phase::Backup { since, wait, interval, .. } = self.phase {
            let interval = if self.active.is_none() { self.rules.interval } else { interval };
            let span = match wait {
                Wait::Silence | Wait::Relief => self.down_interval(interval),
                Wait::Resignation => self.skew(interval),
            };
            let wait = if wait == Wait::Resignation { wait } else { Wait::Silence };
            self.rearm(span, wait, since);
        }
    }

    /// Returns Active_Down_Interval (§6.1).
    pub(super) fn down_interval(&self, interval: Interval) -> Duration {
        interval.span() * SILENT_INTERVALS + self.skew(interval)
    }

    /// Returns Skew_Time (§6.1); VRRPv2 counts it in seconds whatever the interval (RFC 3768 §6.1).
    pub(super) fn skew(&self, interval: Interval) -> Duration {
        match self.rules.version {
            Version::V3 => interval.skew(self.priority()),
            Version::V2 => Interval::SECOND.skew(self.priority()),
        }
    }
}
