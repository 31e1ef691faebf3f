//! The daemon's account of itself: a JSON document that only it writes, and that `quorate status` and the planner read.

use super::config::{Fence, Target};
use super::counters::Counted;
use super::firewall::Firewall;
use super::machine::{self, Obstacle, Reason, VoteView};
use quorate_base::ident::{Digest, Mac, Vrid};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;

/// The daemon, at one moment. It is written at every transition and every two seconds, so an old one means that the
/// daemon is gone or stuck.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct State {
    /// Digest of the configuration file it runs.
    pub config_digest: Digest,
    /// The time when this was written.
    pub updated: jiff::Timestamp,
    /// The fence that keeps a frozen daemon from answering for the VIP.
    pub fence: Fence,
    /// The reason why the fence is no better than that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence_problem: Option<String>,
    /// The last time that the daemon restored a damaged fence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence_restored: Option<Restored>,
    /// The firewall, when the configuration has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub firewall: Option<FirewallState>,
    /// Virtual addresses that something else put on a link of this host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub foreign: Vec<Foreign>,
    /// The number of times that the kernel lease was extended.
    pub fence_refreshes: u64,
    /// Probes that say this master is unhealthy.
    pub unhealthy: Vec<Complaint>,
    /// Failing probes that belong to one router each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unhealthy_routers: Vec<Complaint>,
    /// Other hosts that answer for virtual addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<Conflict>,
    /// A configuration that is not run yet, because another host holds an address that it adds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_back: Option<Digest>,
    /// The virtual routers, in the order of the configuration.
    pub routers: Vec<RouterState>,
    /// Datagrams that belong to none of them.
    pub unassigned: Counted,
}

/// Another host that answers for a virtual address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflict {
    /// The address.
    pub address: IpAddr,
    /// The link on which it answers.
    pub link: String,
    /// The other host.
    pub mac: Mac,
    /// True when this host holds the address too; otherwise it waits.
    pub held: bool,
    /// True when that host has reported as a master before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_master: bool,
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { address, link, mac, .. } = self;
        if self.is_master && !self.held {
            return write!(f, "the master with MAC {mac} holds {address} on '{link}', and this one does not hear it");
        }
        write!(f, "address conflict: the host with MAC {mac} answers for {address} on '{link}'")
    }
}

/// The reason why a probe says that this master is unhealthy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Complaint {
    /// The target of the probe, as the configuration has it.
    pub target: Target,
    /// Its last failure.
    pub why: String,
}

impl fmt::Display for Complaint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.target, self.why)
    }
}

/// A virtual address that was put on a link by something else than the daemon: by the host's own network configuration,
/// usually.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Foreign {
    /// The address.
    pub address: IpAddr,
    /// Length of its prefix.
    pub prefix: u8,
    /// The link.
    pub link: String,
    /// The time when it was last found there.
    pub last: jiff::Timestamp,
    /// True when the daemon took it off; otherwise only the fence keeps this host from answering for it.
    pub removed: bool,
}

/// A firewall of the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FirewallState {
    /// Its rules.
    pub rules: Firewall,
    /// The reason why they are not in force, or why that is not known; in force without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The last time that the daemon restored damaged rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<Restored>,
}

/// Rules that another program damaged and the daemon restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Restored {
    /// The number of times since the daemon started.
    pub times: u64,
    /// The time when it was last.
    pub last: jiff::Timestamp,
    /// The damage then, in words.
    pub damage: String,
}

/// One virtual router.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RouterState {
    /// Its id.
    pub vrid: Vrid,
    /// Its link.
    pub link: String,
    /// Its state (RFC 9568 §6.4).
    pub state: machine::State,
    /// The time when it came to that state.
    pub since: jiff::Timestamp,
    /// The reason why it did; nothing before the first transition.
    pub why: Option<Reason>,
    /// The obstacle that keeps it in Initialize.
    pub obstacle: Option<Obstacle>,
    /// The priority it advertises, or would.
    pub priority: u8,
    /// The address of the Active as known here: our own, or the source of the last accepted advertisement.
    pub active: Option<IpAddr>,
    /// The number of times that it became Active, Backup or neither.
    pub transitions: u64,
    /// The latest of them, oldest first, at most [`RECENT_KEPT`].
    #[serde(default)]
    pub recent: Vec<Transition>,
    /// The number of recent transitions; none from a daemon that does not count them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lately: Option<Lately>,
    /// The virtual addresses.
    pub addresses: Vec<IpAddr>,
    /// The counters of sent, received and discarded advertisements.
    pub counters: Counted,
    /// Its view of the other voters; none if it takes no part in a pre-vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vote: Option<VoteView>,
    /// True when it advertises bad health, because its etcd member has no leader and that is not true of all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub etcd_stranded: bool,
    /// True while this master hears a later incarnation of its cluster, and so neither holds the addresses nor votes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hears_successor: bool,
}

/// A night of flapping, in a document that is rewritten at every transition.
pub const RECENT_KEPT: usize = 32;

/// The window of [`Lately`], in seconds: long enough for whoever is woken by a storm to see it still.
pub const LATELY_S: u32 = 15 * 60;

/// The number of times that a virtual router changed its state within a while: a storm exceeds what
/// [`RouterState::recent`] can hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Lately {
    /// Changes.
    pub transitions: u32,
    /// Within so many seconds.
    pub within_s: u32,
}

/// One change of a virtual router's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Transition {
    /// The time.
    pub at: jiff::Timestamp,
    /// The state before.
    pub from: machine::State,
    /// The state since.
    pub to: machine::State,
    /// The reason.
    pub why: Reason,
}

/// The content that an observer found where the state document belongs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ObservedState {
    /// No document: the daemon has not run yet, or stopped in order.
    Absent,
    /// The document.
    Present(Box<State>),
    /// It could not be read.
    Unknown {
        /// The error, as text.
        why: String,
    },
}
