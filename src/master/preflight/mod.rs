//! Tests whether the masters reach each other, before quorate depends on that.

mod datagrams;
pub mod render;
mod tcp;

pub use datagrams::exchange;
pub use tcp::ports;

use crate::manifest::{Manifest, Vip};
use crate::network;
use crate::virtual_router::derive;
use quorate_vrrp::config::Router;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// A kind of traffic between masters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Traffic {
    /// A TCP port.
    Tcp(u16),
    /// A UDP port.
    Udp(u16),
    /// IP protocol 112.
    Vrrp,
}

/// A result that needs the operator. Masters are given by their addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Problem {
    /// Packets do not arrive.
    Blocked {
        /// The receiver.
        to: IpAddr,
        /// The packets.
        traffic: Traffic,
        /// The sender.
        from: IpAddr,
    },
    /// Another program listens at quorate's own port on this master.
    PortTaken(IpAddr),
}

/// Returns the virtual routers of the master at `own`, on the links of this host.
///
/// # Errors
/// A link cannot carry its VIP.
pub async fn routers(manifest: &Manifest, own: IpAddr) -> Result<Vec<Router>, String> {
    let me = manifest.voters.iter().find(|master| master.address == own).ok_or("this host is no master")?;
    let links = network::kernel::observe().await;
    let link = |label, vip: &Vip| {
        let wanted = network::Desired { label, address: own, vips: vip.addresses.clone(), subnets: Vec::new() };
        let found = network::plan::carrier(&wanted, &links).map(|link| link.name.as_str());
        found.map_err(|all| all.iter().take(1).map(|it| format!("{}; {}", it.why, it.unblock)).collect::<String>())
    };
    let mut routers =
        derive::config(manifest, me, link(manifest.interface_of(me).clone(), &manifest.vip)?, None).routers;
    for further in &manifest.routers {
        routers.push(derive::further(manifest, me, link(further.vip.interface.clone(), &further.vip)?, further));
    }
    Ok(routers)
}
