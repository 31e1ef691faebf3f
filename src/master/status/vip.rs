//! The VIP in the status document: its holder, and this host's part in its virtual router.

use quorate_base::ident::NodeName;
use quorate_vrrp::packet::Discard;
use quorate_vrrp::state::Lately;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The VIP as this host sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VipStatus {
    /// Its addresses.
    pub addresses: Vec<IpAddr>,
    /// The link that carries it here, when one can.
    pub link: Option<String>,
    /// The master that holds it, as far as this host's VRRP daemon knows.
    pub active: Option<NodeName>,
    /// The latest changes of this host's own part, oldest first: as many as its daemon keeps.
    #[serde(default)]
    pub transitions: Vec<Transition>,
    /// The number of times that this host's part has changed since its daemon started; none while the daemon is not
    /// heard.
    #[serde(default)]
    pub transitions_total: Option<u64>,
    /// The number of such changes lately; none while the daemon is not heard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lately: Option<Lately>,
    /// The counters of this host's daemon since it started; none while the daemon is not heard.
    #[serde(default)]
    pub counters: Option<VrrpCounters>,
}

/// The counters of this host's VRRP daemon since it started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VrrpCounters {
    /// Advertisements accepted.
    pub received: u64,
    /// Advertisements sent, once per family and peer.
    pub sent: u64,
    /// Advertisements that the kernel refused to send.
    pub send_failures: u64,
    /// Advertisements sent late by a tenth of their interval or more.
    pub late: u64,
    /// Times that the kernel lease on the VIP was extended.
    pub fence_refreshes: u64,
    /// Datagrams not acted upon, by reason.
    pub discards: BTreeMap<Discard, u64>,
}

/// One change of this host's part in the virtual router.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Transition {
    /// The time.
    pub at: jiff::Timestamp,
    /// The part before.
    pub from: VrrpRole,
    /// The part since.
    pub to: VrrpRole,
    /// The daemon's reason, in words.
    pub why: String,
}

/// The part of a master in the virtual router.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum VrrpRole {
    /// It holds the VIP (RFC 9568 Active).
    Active,
    /// It is ready to take over.
    Backup,
    /// Its daemon runs but cannot take part (RFC 9568 Initialize).
    Initialize,
    /// Not known from here.
    Unknown,
}
