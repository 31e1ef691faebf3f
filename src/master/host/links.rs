//! Finds the kernel's links that a network of the manifest means.

use super::networkd;
use crate::vip::link::Link;
use quorate_model::manifest::host::{Network, Port, joined};
use std::net::IpAddr;

/// Returns the link that is `port`.
pub fn port<'a>(port: &Port, is_bonded: bool, links: &'a [Link]) -> Option<&'a Link> {
    match port {
        Port::Name(name) => links.iter().find(|link| link.name == *name || link.alt_names.contains(name)),
        Port::Mac(mac) => {
            let permanent = links.iter().find(|link| link.permanent_macs.contains(mac));
            permanent.or_else(|| links.iter().find(|link| link.mac == Some(*mac) && !is_bonded))
        }
    }
}

/// Returns the links that `network` uses as ports.
///
/// # Errors
/// Names a port that this host lacks: networkd would ignore it, and the next boot would have no network.
pub fn ports<'a>(network: &Network, links: &'a [Link]) -> Result<Vec<&'a Link>, String> {
    let mut found = Vec::new();
    for wanted in network.all_links() {
        for name in &wanted.ports {
            let missing = || format!("this host has no network port '{name}'; it has: {}", joined(links, "; "));
            found.push(port(name, wanted.bond.is_some(), links).ok_or_else(missing)?);
        }
    }
    Ok(found)
}

/// Returns the kernel's link for each of [`Network::all_links`]. The first holds the master's `address`.
///
/// # Errors
/// An address is missing or on another link: peers that answer then prove nothing about the new configuration.
pub fn carriers<'a>(network: Option<&Network>, address: IpAddr, links: &'a [Link]) -> Result<Vec<&'a Link>, String> {
    let holder =
        |name: Option<&str>, address: IpAddr| match links.iter().filter(|link| link.holds(address)).collect::<Vec<_>>()
            [..]
        {
            [link] if name.is_none_or(|name| link.name == name) => Ok(link),
            _ => Err(format!(
                "{} did not come up with {address}; links: {}",
                name.unwrap_or("the network"),
                joined(links, "; ")
            )),
        };
    let Some(network) = network else { return holder(None, address).map(|link| vec![link]) };
    ports(network, links)?;
    let wanted = network.all_links();
    let each = wanted.iter().enumerate().map(|(at, link)| {
        let name =
            networkd::device(&wanted, at).or_else(|| Some(port(link.ports.first()?, false, links)?.name.clone()));
        holder(name.as_deref(), link.addresses.first().filter(|_| at > 0).map_or(address, |net| net.addr()))
    });
    each.collect()
}
