//! The faults that may happen in the explored world, and how far.

use super::super::{Preempt, Rules, Seat};
use super::clock::{self, TICKS};
use crate::packet::{Family, Version};
use crate::time::Interval;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// A thing that may go wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// The daemon stops for any time; its state stays, the kernel keeps its lease, and packets wait.
    Freeze,
    /// The host is gone, without a word; it may come back at any time.
    Crash,
    /// The daemon is gone: the lease ends and a resignation is sent in its name.
    Kill,
    /// The probes change their mind.
    Flip,
    /// A configuration comes into force that gives the host the priority and rank of the next one, or its own back.
    Reload,
    /// The kernel refuses the addresses, for any time.
    Refuse,
    /// The kernel refuses to send, for any time.
    Gag,
    /// One packet is lost.
    Lose,
    /// One packet arrives and is still on its way.
    Repeat,
    /// One host stops hearing another, for any time.
    CutOneWay,
    /// Two hosts stop hearing each other, for any time.
    CutPair,
    /// One host stops hearing all others, and they it, for any time.
    CutOff,
    /// The first two hosts are parted from all others, for any time.
    CutTwo,
    /// No packet arrives anywhere, for any time.
    CutAll,
}

/// Within what bounds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    pub(super) routers: u8,
    pub(super) preempt: Preempt,
    /// d: ticks until a packet has arrived.
    pub(super) delay: u8,
    /// Ticks by which a timer may be late at any time.
    pub(super) late: u8,
    /// r, of each host: how much its clock gains in a tick, in thousandths.
    pub(super) drift: [i32; 5],
    /// Ticks for which the kernel keeps a lease too long.
    pub(super) slack: u8,
    /// S: ticks for which a claim stands.
    pub(super) settling: u8,
    pub(super) faults: u8,
    pub(super) kinds: &'static [Fault],
    /// Ticks for which two may answer.
    pub(super) together: u8,
    /// True when all hosts start at any time, and not with a first Active that all heard.
    pub(super) cold: bool,
    /// The first Active.
    pub(super) first: u8,
    /// True when the hosts take part in a pre-vote.
    pub(super) votes: bool,
    /// True when each host has an etcd member, which reads while it exchanges packets with a majority.
    pub(super) etcd: bool,
    /// True when a host becomes unhealthy once its member has had no quorum for a while.
    pub(super) strands: bool,
    /// A host that has died before the first fault, for good.
    pub(super) dead: Option<u8>,
    /// The host that only votes.
    pub(super) arbiter: Option<u8>,
}

pub(super) fn address(at: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 9, 0, 11 + at))
}

/// Skews of 4, 8, 12, … ticks; unhealthy, 96 less.
pub(super) fn rules(at: u8, bounds: &Bounds) -> Rules {
    let priority = 224 - 32 * at.min(2) - 8 * at.saturating_sub(2);
    Rules {
        version: Version::V3,
        priority,
        unhealthy_priority: priority - 96,
        healthy_from: 144,
        seat: bounds.votes.then_some(Seat { rank: at, voters: bounds.routers }),
        only_votes: bounds.arbiter == Some(at),
        sealed: false,
        incarnation: None,
        interval: Interval::SECOND,
        preempt: bounds.preempt,
        lead: Family::V4,
        settling: clock::tick() * u32::from(bounds.settling),
        lifetime: Duration::from_secs(10),
    }
}

/// Returns the ticks after which one answers again: a down interval, and a listening of one interval before it; with a
/// kernel that refused, the 30 s for which its master starts nothing.
pub(super) fn bound_of_silence(bounds: &Bounds) -> u16 {
    let ticks = u16::try_from(TICKS).unwrap();
    let held_off = if bounds.kinds.contains(&Fault::Refuse) && bounds.faults > 1 { 30 * ticks } else { 0 };
    // After a break, voters must hear each other for two intervals, and say so in a third.
    let reconnecting = if bounds.votes { 3 * ticks } else { 0 };
    held_off + reconnecting + 4 * ticks + ticks + 2 * u16::from(bounds.delay + bounds.late)
}
