//! The host's own settings, from `spec.host`: quorate renders files, and systemd's services and sshd do the work.
//!
//! Host name, DNS, NTP, proxy and SSH keys apply at once. A network change is a trial: it lives in `/run` until the peers and
//! the gateway have answered over it, so that a crash or a power cut returns to the last network that worked.
//!
//! It may use the folder `vip`.

pub mod change;
pub mod chrony;
pub mod lease;
pub mod links;
pub mod networkd;
mod plan;
pub mod probe;
pub mod render;
pub mod services;
pub mod store;
pub mod system;

use ipnet::IpNet;
use quorate_base::ident::{Digest, Mac};
use quorate_model::manifest::host::{Network, Route};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The unit that applies the settings.
pub const UNIT: &str = "quorate-host.service";

/// The progress of `spec.host` on this master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The manifest that this report is about.
    pub digest: Digest,
    /// The state of its settings.
    pub state: State,
    /// The cause of any state but `applied`.
    pub why: String,
}

/// The state of a manifest's host settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The host is configured as the manifest says.
    Applied,
    /// The network change waits for the reboot lock, or is on trial.
    Pending,
    /// The network change failed its trial; the previous network is in use.
    Reverted,
    /// A setting could not be applied; each run of reconcile tries again.
    Failed,
}

/// The durable record of this host's network.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Record {
    /// The network that each boot starts with; none while quorate leaves the links alone.
    pub confirmed: Option<Network>,
    /// The host name that each boot starts with, before the network card that identifies the host has a driver.
    pub hostname: Option<String>,
    /// The last manifest whose network failed its trial, with the cause.
    pub rejected: Option<(Digest, String)>,
    /// The MTU of each port before quorate first set it. networkd does not restore it.
    pub original_mtus: BTreeMap<String, u32>,
}

/// The last DHCP lease of this master's address. A boot uses it while no DHCP server answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The network on which it was granted. It counts for no other.
    pub network: Network,
    /// The MAC address that it was granted to.
    pub mac: Option<Mac>,
    /// The master's address, with the prefix length of its subnet.
    pub address: IpNet,
    /// Routes, the default route included.
    pub routes: Vec<Route>,
    /// DNS servers.
    pub dns: Vec<IpAddr>,
    /// NTP servers.
    pub ntp: Vec<IpAddr>,
}
