//! An address that is let go, and the clients that are connected to it: when each of them gets a reset.
//!
//! A client that waits in silence learns nothing from an address that moves. It gets a reset instead, and has to meet
//! the successor when it comes back. So the order is: the lease ends, and with it nothing comes in any more (resets
//! still get out); the successor has its time to begin and to announce itself; the connections are reset, while the
//! address is still on the link, since the kernel sends nothing from an address that it lacks; then the address goes.
//! The fence would drop a client that came back before the successor answers, and the client would ask again a whole
//! second later.
//!
//! Without a fence the address must not stay for a moment, so there is no pause: reset, then gone.

use super::machine::{Reason, Rules};
use super::packet::Version;
use super::time::{Interval, Time};
use std::time::Duration;

/// The time that a successor needs from the end of its wait until the neighbours know it: the address on the link, the
/// lease, the announcement.
const SETTLING: Duration = Duration::from_millis(20);

/// Returns how long the clients of a router that lets go for this reason wait for a successor to be there.
pub fn pause(why: Reason, rules: &Rules) -> Duration {
    match why {
        // It is there already, and its claim stands for a moment.
        Reason::HigherPriority
        | Reason::Unhealthy
        | Reason::GreaterAddress
        | Reason::Outvoted
        | Reason::Superseded
        | Reason::Displaced => rules.settling + SETTLING,
        // It heard the resignation, and starts after its skew.
        Reason::Stopped | Reason::VipRefused | Reason::Alone => skew(rules) + SETTLING,
        // It starts on its own, if there is one; else we do, and then no client is reset.
        Reason::LateWake
        | Reason::CannotSend
        | Reason::Obstacle(_)
        | Reason::Started
        | Reason::Owner
        | Reason::Silence
        | Reason::ActiveUnhealthy
        | Reason::Resignation => rules.interval.span() + skew(rules) + SETTLING,
    }
}

/// Returns the longest skew in the cluster: that of its last master, unhealthy (§6.1; VRRPv2 counts it in seconds
/// whatever the interval).
fn skew(rules: &Rules) -> Duration {
    let penalty = rules.priority.saturating_sub(rules.unhealthy_priority);
    let lowest = rules.healthy_from.min(rules.priority).saturating_sub(penalty).max(1);
    match rules.version {
        Version::V3 => rules.interval.skew(lowest),
        Version::V2 => Interval::SECOND.skew(lowest),
    }
}

/// The answer to whether a client that comes back can still reach this host under the address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Gate {
    /// Nothing fences the address.
    Open,
    /// It is being shut, and shuts by itself when the lease has run out.
    Closing,
    /// Nothing comes in for it.
    Shut,
}

/// An address that was let go while clients were connected to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Departure {
    /// The time when the successor has settled.
    pub settled: Time,
    /// The time when the lease has run out by itself.
    pub expired: Time,
}

/// The next act.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Nothing before then.
    Wait(Time),
    /// Reset the connections, take the address off, and reset what came in between.
    Leave,
}

impl Departure {
    /// Returns what to do about an address to which `clients` are connected, if that could be seen.
    pub fn next(&self, clients: Option<usize>, gate: Gate, now: Time) -> Next {
        let unused = clients.unwrap_or(0) == 0;
        let at = match gate {
            Gate::Open => return Next::Leave,
            _ if unused => return Next::Leave,
            Gate::Shut => self.settled,
            // Looked at again when it should be shut, and then when it certainly is.
            Gate::Closing if now < self.settled => self.settled,
            Gate::Closing => self.settled.max(self.expired),
        };
        if at > now { Next::Wait(at) } else { Next::Leave }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::{Obstacle, Preempt};
    use crate::packet::Family;

    fn rules(version: Version, centiseconds: u16) -> Rules {
        Rules {
            version,
            priority: 254,
            unhealthy_priority: 238,
            healthy_from: 252,
            seat: None,
            only_votes: false,
            sealed: false,
            incarnation: None,
            interval: centiseconds.try_into().unwrap(),
            preempt: Preempt::Never,
            lead: Family::V4,
            settling: Duration::from_millis(7),
            lifetime: Duration::from_secs(10),
        }
    }

    #[test]
    fn clients_wait_for_as_long_as_a_successor_may_need() {
        let ms = Duration::from_millis;
        // The last of three masters, unhealthy, has priority 236: its skew is 20/256 of the interval. A claim stands
        // for 7 ms.
        let table = [
            (Reason::HigherPriority, Version::V3, 10, ms(27)),
            (Reason::GreaterAddress, Version::V3, 100, ms(27)),
            (Reason::Stopped, Version::V3, 10, Duration::from_micros(27_812) + Duration::from_nanos(500)),
            (Reason::VipRefused, Version::V3, 100, Duration::from_micros(98_125)),
            (Reason::Alone, Version::V3, 100, Duration::from_micros(98_125)),
            (Reason::Stopped, Version::V2, 300, Duration::from_micros(98_125)),
            (Reason::LateWake, Version::V3, 100, Duration::from_micros(1_098_125)),
            (Reason::Obstacle(Obstacle::LinkDown), Version::V3, 100, Duration::from_micros(1_098_125)),
            (Reason::CannotSend, Version::V3, 100, Duration::from_micros(1_098_125)),
        ];
        for (why, version, centiseconds, expected) in table {
            assert_eq!(pause(why, &rules(version, centiseconds)), expected, "{why:?} {version:?} {centiseconds}");
        }
    }

    #[test]
    fn no_client_is_reset_before_the_fence_is_shut_and_the_successor_has_settled() {
        use {Gate::*, Next::*};
        let at = |ms: u64| Time::from_nanos(ms * 1_000_000);
        let departure = Departure { settled: at(30), expired: at(300) };
        // Clients, the gate, now, and what is done.
        let table = [
            (Some(3), Shut, 0, Wait(at(30))),
            (Some(3), Shut, 29, Wait(at(30))),
            (Some(3), Shut, 30, Leave),
            (Some(3), Closing, 0, Wait(at(30))),
            (Some(3), Closing, 30, Wait(at(300))),
            (Some(3), Closing, 299, Wait(at(300))),
            (Some(3), Closing, 300, Leave),
            // Two holders would be worse than a client that comes back too early.
            (Some(3), Open, 0, Leave),
            (None, Open, 0, Leave),
            // Without a client the address goes at once, and so it does where none can be seen.
            (Some(0), Shut, 0, Leave),
            (Some(0), Closing, 0, Leave),
            (None, Closing, 0, Leave),
        ];
        for (clients, gate, now, expected) in table {
            assert_eq!(departure.next(clients, gate, at(now)), expected, "{clients:?} {gate:?} at {now} ms");
        }
    }
}
