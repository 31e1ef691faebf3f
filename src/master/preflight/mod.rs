//! Tests whether the masters reach each other, before quorate depends on that.
//!
//! It may use the folder `vip`.

mod datagrams;
mod tcp;

pub use datagrams::exchange;
pub use tcp::ports;

use crate::vip::{derive, link};
use quorate_model::manifest::{Manifest, Vip};
use quorate_vrrp::config::Router;
use std::net::IpAddr;

/// Returns the virtual routers of the master at `own`, on the links of this host.
///
/// # Errors
/// A link cannot carry its VIP.
pub async fn routers(manifest: &Manifest, own: IpAddr) -> Result<Vec<Router>, String> {
    let me = manifest.voters.iter().find(|master| master.address == own).ok_or("this host is no master")?;
    let links = link::kernel::observe().await;
    let link = |label, vip: &Vip| {
        let wanted = link::Desired { label, address: own, vips: vip.addresses.clone(), subnets: Vec::new() };
        let found = link::plan::carrier(&wanted, &links).map(|link| link.name.as_str());
        found.map_err(|all| all.iter().take(1).map(|it| format!("{}; {}", it.why, it.unblock)).collect::<String>())
    };
    let mut routers =
        derive::config(manifest, me, link(manifest.interface_of(me).clone(), &manifest.vip)?, None).routers;
    for further in &manifest.routers {
        routers.push(derive::further(manifest, me, link(further.vip.interface.clone(), &further.vip)?, further));
    }
    Ok(routers)
}
