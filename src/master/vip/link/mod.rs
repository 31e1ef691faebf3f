//! Finds the link that the manifest names for the VIP, and checks it and this master's own address.
//!
//! The host's network service configures links, and only `quorate-vrrpd` adds or removes the VIP.

pub mod kernel;
pub mod plan;

use ipnet::IpNet;
use quorate_base::ident::{LinkLabel, Mac};
use quorate_model::manifest::{Manifest, Master};
use std::fmt;
use std::net::IpAddr;

/// The network that the manifest asks of this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Desired {
    /// The manifest's name for the link of the VIP.
    pub label: LinkLabel,
    /// This master's own address; etcd and its peers use it.
    pub address: IpAddr,
    /// The VIP, one address per family.
    pub vips: Vec<IpAddr>,
    /// The addresses that `spec.host` gives the link, which it may not have yet.
    pub subnets: Vec<IpNet>,
}

impl Desired {
    /// Returns what `manifest` asks of the host that is `me`.
    pub fn new(manifest: &Manifest, me: &Master) -> Self {
        let network = manifest.host.as_ref().and_then(|host| host.networks.get(&me.name));
        let subnets = network.map(|network| network.addresses.clone()).unwrap_or_default();
        Self {
            label: manifest.interface_of(me).clone(),
            address: me.address,
            vips: manifest.vip.addresses.clone(),
            subnets,
        }
    }
}

/// The kernel's answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observed {
    /// All links of this network namespace.
    Links(Vec<Link>),
    /// The kernel could not be asked.
    Unknown {
        /// The error, as text.
        why: String,
    },
}

/// One link with its addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// The kernel's name for it.
    pub name: String,
    /// Its alternative names.
    pub alt_names: Vec<String>,
    /// Its hardware address, when it has one of six octets.
    pub mac: Option<Mac>,
    /// Those that it does not lose when it is given another: of its hardware, and from before it became a port of a
    /// bond.
    pub permanent_macs: Vec<Mac>,
    /// The carrier: frames pass, or do not.
    pub carrier: Carrier,
    /// Its addresses, each with its prefix length.
    pub addresses: Vec<IpNet>,
    /// The routers that routes over it name.
    pub gateways: Vec<IpAddr>,
}

/// The carrier of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Carrier {
    /// Switched off by an administrator.
    AdminDown,
    /// Switched on, but without a carrier.
    Absent,
    /// Up.
    Present,
}

impl Link {
    /// Returns whether `address` is one of its own.
    pub fn holds(&self, address: IpAddr) -> bool {
        self.addresses.iter().any(|net| net.addr() == address)
    }

    /// Returns whether `label` means this link: its name, an alternative name, or its MAC address.
    pub fn answers_to(&self, label: &LinkLabel) -> bool {
        let label = label.as_str();
        self.name == label
            || self.alt_names.iter().any(|name| name == label)
            || self.mac.is_some_and(|mac| label.parse() == Ok(mac))
    }
}

impl fmt::Display for Link {
    /// Returns one line that lets an administrator recognise the link.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        if let Some(mac) = self.mac {
            write!(f, " [{mac}]")?;
        }
        for name in &self.alt_names {
            write!(f, " ={name}")?;
        }
        f.write_str(match self.carrier {
            Carrier::AdminDown => " down",
            Carrier::Absent => " no carrier",
            Carrier::Present => " up",
        })?;
        self.addresses.iter().try_for_each(|address| write!(f, " {address}"))
    }
}
