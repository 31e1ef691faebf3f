//! The words of the virtual router: its states, its inputs, its outputs, and the reasons of its transitions.

use super::{Incarnation, Report, Seat};
use crate::packet::{Family, OWNER, Remark, Version};
use crate::time::{Interval, Time};
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

/// The three states of RFC 9568 §6.4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// Not taking part: the link or the source address is missing.
    Initialize,
    /// Watching the Active.
    Backup,
    /// Holding the addresses.
    Active,
}

/// The rule by which a Backup takes over from an Active that works but advertises less than it has itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Preempt {
    /// Not at all, except from an unhealthy one ([`Rules::healthy_from`]). An owner always does (§6.1).
    Never,
    /// At once: Preempt_Mode of RFC 9568 §6.1.
    AtOnce,
    /// After it has been better for so long (F20).
    AfterMs(u32),
}

/// The part of the configuration that the machine needs.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rules {
    /// The version spoken: VRRPv2 has its own skew and stays silent towards a lower priority.
    pub version: Version,
    /// Advertised priority while healthy, 1 to 255.
    pub priority: u8,
    /// Advertised priority while unhealthy.
    pub unhealthy_priority: u8,
    /// An Active that advertises less is unhealthy: a healthy Backup takes over even where preemption is off.
    pub healthy_from: u8,
    /// Its position in the pre-vote; without one it follows plain VRRP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seat: Option<Seat>,
    /// True if it never claims.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_votes: bool,
    /// True if its cluster exists already, so that a start without a majority means that it is cut off.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sealed: bool,
    /// The incarnation of this master's data, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<Incarnation>,
    /// The interval between advertisements of the Active.
    pub interval: Interval,
    /// The rule for taking over from a working Active.
    pub preempt: Preempt,
    /// The family in which two Actives of one priority compare addresses; one, so that both come to one answer.
    pub lead: Family,
    /// The time that a claim stands before the addresses are held ([`settling`](super::settling())).
    pub settling: Duration,
    /// The time that an installed address stays without being renewed.
    pub lifetime: Duration,
}

impl Rules {
    /// Returns whether a master that advertises `priority` is unhealthy. The range leaves room for a longer list of
    /// masters, which may reach others first. Lower priorities, such as keepalived's 100, say nothing of health.
    pub(super) fn is_unhealthy(&self, priority: u8) -> bool {
        let lowest = self.healthy_from.saturating_sub(self.step().saturating_mul(2)).saturating_add(1);
        (lowest..self.healthy_from.min(OWNER - self.step())).contains(&priority)
    }

    /// Returns whether a master of this cluster can advertise `priority`.
    pub fn is_of_cluster(&self, priority: u8) -> bool {
        [priority, priority.saturating_add(self.step())].iter().any(|it| (self.healthy_from..OWNER).contains(it))
    }

    /// Returns how much less an unhealthy master advertises.
    fn step(&self) -> u8 {
        self.priority.saturating_sub(self.unhealthy_priority)
    }
}

/// The source addresses of the interface, by family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Sources {
    /// Primary IPv4 address.
    pub v4: Option<Ipv4Addr>,
    /// IPv6 address: the link-local one for multicast, for unicast the one that the peers know.
    pub v6: Option<Ipv6Addr>,
}

impl Sources {
    /// Returns the source for one family.
    pub fn of(&self, family: Family) -> Option<IpAddr> {
        match family {
            Family::V4 => self.v4.map(IpAddr::from),
            Family::V6 => self.v6.map(IpAddr::from),
        }
    }
}

/// An obstacle that keeps the router from taking part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Obstacle {
    /// There is no such link.
    LinkMissing,
    /// The link is down or has no carrier.
    LinkDown,
    /// The link has no IPv4 address to send from.
    NoIpv4Source,
    /// The link has no usable link-local IPv6 address to send from; duplicate detection may still be running.
    NoIpv6Source,
    /// The kernel gives no socket on the link; the daemon asks again every second.
    NoSocket,
    /// The kernel refuses to send: a firewall, or no route. It is tried again after each down interval.
    CannotSend,
    /// The host does not have the address by which its unicast peers know it.
    SourceMissing,
}

/// The news of another router: an advertisement that passed every check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Heard {
    /// Its sender.
    pub source: IpAddr,
    /// Its priority.
    pub priority: u8,
    /// Its interval.
    pub interval: Interval,
}

/// The reason why a machine changed its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Reason {
    /// The link and its source addresses are there (§6.4.1).
    Started,
    /// We own the addresses (§6.4.1).
    Owner,
    /// Nothing acceptable was heard for a whole Active_Down_Interval (§6.4.2).
    Silence,
    /// The Active resigned and our skew has passed (§6.4.2).
    Resignation,
    /// The Active advertised that it is unhealthy, and we are healthy.
    ActiveUnhealthy,
    /// We are unhealthy, and a healthy master has claimed the addresses.
    Unhealthy,
    /// Another Active has a higher priority (§6.4.3).
    HigherPriority,
    /// Another Active has our priority and a greater address (§6.4.3).
    GreaterAddress,
    /// A majority backs another Active.
    Outvoted,
    /// A master of a later incarnation is heard.
    Superseded,
    /// We woke up so late that a peer may have taken over.
    LateWake,
    /// The kernel kept refusing the addresses (B5).
    VipRefused,
    /// The kernel refuses to send the advertisements.
    CannotSend,
    /// Its probes fail, and it has lost the majority.
    Alone,
    /// Other software holds the addresses too, during a migration.
    Displaced,
    /// The router cannot take part any more.
    Obstacle(Obstacle),
    /// Told to stop.
    Stopped,
}

impl Reason {
    /// Returns it for people, behind "because" or a comma.
    pub fn text(self) -> &'static str {
        match self {
            Reason::Started => "the link and its addresses are there",
            Reason::Owner => "it owns the addresses",
            Reason::Silence => "no active master was heard",
            Reason::Resignation => "the active master resigned",
            Reason::ActiveUnhealthy => "the active master's health probes fail",
            Reason::Unhealthy => "its health probes fail and another master is healthy",
            Reason::HigherPriority => "another master has a higher priority",
            Reason::GreaterAddress => "another master has the same priority and a greater address",
            Reason::Outvoted => "most masters follow another holder",
            Reason::Superseded => "another master serves an etcd cluster that has replaced this one's",
            Reason::LateWake => "it woke up so late that another one may have taken over",
            Reason::VipRefused => "the kernel refuses the addresses",
            Reason::CannotSend => "the kernel refuses to send its advertisements",
            Reason::Alone => "its probes fail and it hears no majority of the masters",
            Reason::Displaced => "other software holds the addresses",
            Reason::Obstacle(Obstacle::NoSocket) => "the kernel gives no socket on the link",
            Reason::Obstacle(Obstacle::CannotSend) => "the kernel refuses to send its advertisements",
            Reason::Obstacle(Obstacle::LinkMissing) => "the link is missing",
            Reason::Obstacle(Obstacle::LinkDown) => "the link is down",
            Reason::Obstacle(Obstacle::NoIpv4Source) => "the link has no IPv4 address",
            Reason::Obstacle(Obstacle::NoIpv6Source) => "the link has no usable link-local IPv6 address",
            Reason::Obstacle(Obstacle::SourceMissing) => "the host lacks the address by which its peers know it",
            Reason::Stopped => "it was stopped by a command",
        }
    }
}

/// An act for the driver, in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// Send one advertisement in every family.
    SendAdvert {
        /// 0 to resign.
        priority: u8,
    },
    /// Send a report to each other voter.
    SendReport(Report),
    /// Send a report to the destinations of advertisements, where masters of other incarnations hear it too.
    Proclaim(Report),
    /// The advertisement just sent allows answering for the addresses until then, and no longer.
    ExtendLease {
        /// Before any peer's Active_Down_Interval can have passed.
        until: Time,
    },
    /// Put the addresses on the link.
    InstallVip,
    /// Extend the lifetime of the addresses on the link.
    RenewVip,
    /// End the lease, and take the addresses off the link when their clients are reset.
    RemoveVip {
        /// The reason why they are let go.
        why: Reason,
    },
    /// Gratuitous ARP and unsolicited neighbour advertisements.
    Announce,
    /// The state changed.
    Moved {
        /// Before.
        from: State,
        /// After.
        to: State,
        /// The reason.
        why: Reason,
    },
    /// Something odd was heard and acted upon.
    Remark(Remark),
}

/// The answer to whether the addresses of a router are other ones now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AddressesChanged {
    /// They are.
    Yes,
    /// They are as before.
    No,
}
