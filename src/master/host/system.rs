//! Hands the rendered network to systemd-networkd.

use super::store::{put, save};
use super::{Record, lease, links, networkd, plan};
use crate::netlink;
use crate::vip::link;
use crate::vip::link::Link;
use ipnet::IpNet;
use nix::net::if_::if_nametoindex;
use quorate_base::paths::Paths;
use quorate_model::manifest::host::Network;
use quorate_system::systemd::bus::{Bus, Restart};
use rtnetlink::{Handle, LinkUnspec, RouteMessageBuilder};
use serde::Serialize;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;
use std::{fs, io};
use zbus::zvariant::DynamicType;

const CALL_LIMIT: Duration = Duration::from_secs(30);
const NETWORKD: &str = "systemd-networkd.service";
/// The time in which a restarted networkd takes over the routes of its files.
const SETTLE: Duration = Duration::from_secs(3);

/// Makes systemd-networkd run `network`; for `None`, the host's own configuration.
///
/// # Errors
/// Names the file or the service.
pub async fn set_network(paths: &Paths, network: Option<&Network>, record: &Record) -> io::Result<()> {
    let (place, files) = (paths.networkd_settings(), networkd::files(network));
    let found = if place.try_exists()? { fs::read_dir(&place)?.collect::<io::Result<_>>()? } else { Vec::new() };
    let found = found.iter().filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: BTreeSet<String> =
        found.filter(|name| name.starts_with(networkd::PREFIX) && !name.ends_with(".d")).collect();
    names.extend(files.keys().cloned().chain([networkd::NO_DHCP.to_owned()]));
    // Present from the first write until networkd has reloaded, so that the next run finishes an interrupted one.
    let unfinished = paths.network_unfinished();
    let differs = |name: &String| fs::read_to_string(place.join(name)).ok().as_ref() != files.get(name);
    if !names.iter().any(differs) && !unfinished.exists() {
        return save(&paths.networks_applied(), &[network]);
    }
    protect_foreign_routes(paths).await?;
    let applied = fs::read(paths.networks_applied()).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let mut applied: Vec<Option<Network>> = applied.unwrap_or_else(|| vec![None]);
    // Before version 250, networkd does not notice a changed drop-in, such as those for DHCP.
    let rewrites_all = unfinished.exists() || network.is_some_and(|network| network.dhcp);
    applied.push(network.cloned());
    applied.dedup();
    save(&paths.networks_applied(), &applied)?;
    put(&unfinished, Some(""))?;
    for name in names.iter().filter(|name| rewrites_all || differs(name)) {
        // networkd reconfigures only the links whose files are new.
        put(&place.join(name), None)?;
        put(&place.join(name), files.get(name).map(String::as_str))?;
        put(&place.join(format!("{name}.d/match.conf")), files.get(name).and_then(|text| networkd::older_match(text)))?;
    }
    let (kernel, present) = (netlink::connect()?, links().await?);
    let first = network.and_then(|network| links::port(network.ports.first()?, true, &present));
    let mac = first.and_then(|port| port.permanent_macs.first().copied().or(port.mac));
    for (name, text) in networkd::dhcp_drop_ins(network, lease::stored(paths).as_ref(), mac) {
        put(&place.join(name), text.as_deref())?;
    }
    // networkd neither changes nor removes a bond or VLAN that exists.
    let stacked: Vec<&str> = present
        .iter()
        .map(|link| link.name.as_str())
        .filter(|name| plan::is_outdated(name, &applied, network))
        .collect();
    // The index is looked up late: a VLAN goes with its bond.
    for index in stacked.iter().filter_map(|name| if_nametoindex(*name).ok()) {
        kernel.link().del_ifindex(index).execute().await.map_err(io::Error::other)?;
    }
    let used = network.map_or(Ok(Vec::new()), |network| links::ports(network, &present));
    let is_unused = |name: &str| used.as_ref().is_ok_and(|used| used.iter().all(|port| port.name != name));
    for (name, mtu) in record.original_mtus.iter().filter(|(name, _)| is_unused(name)) {
        let Ok(index) = if_nametoindex(name.as_str()) else { continue };
        let link = LinkUnspec::new_with_ifindex(index).mtu(*mtu).build();
        kernel.link().set(link).execute().await.map_err(io::Error::other)?;
    }
    for (to, via) in plan::outdated_routes(&applied, network) {
        delete_route(&kernel, to, via).await?;
    }
    if stacked.is_empty() {
        call("network1", ".Manager", "Reload", &()).await?;
    } else {
        // A reload can overtake the kernel's news of the removal, and networkd then never creates the links again.
        call("systemd1", ".Manager", "RestartUnit", &(NETWORKD, "replace")).await?;
    }
    save(&paths.networks_applied(), &[network])?;
    put(&unfinished, None).map(drop)
}

/// Restarts a networkd that started before quorate's package was installed. It reads its own settings only at start, and
/// would delete a CNI plugin's routes and rules.
async fn protect_foreign_routes(paths: &Paths) -> io::Result<()> {
    let changed = |path| fs::symlink_metadata(path).ok().map(|found| (found.ctime(), found.ctime_nsec()));
    if changed(paths.networkd_invocation()).is_some_and(|started| Some(started) < changed(paths.networkd_drop_in())) {
        async { Bus::connect().await?.restart(NETWORKD, Restart::IfRunning).await }.await.map_err(io::Error::other)?;
        tokio::time::sleep(SETTLE).await;
    }
    Ok(())
}

/// Deletes a static route of the main table, if it exists.
async fn delete_route(kernel: &Handle, to: IpNet, via: IpAddr) -> io::Result<()> {
    let route = RouteMessageBuilder::<IpAddr>::new_static().destination_prefix(to.addr(), to.prefix_len()).gateway(via);
    match kernel.route().del(route.build()).execute().await {
        Err(rtnetlink::Error::NetlinkError(error)) if error.to_io().raw_os_error() == Some(libc::ESRCH) => Ok(()),
        deleted => deleted.map_err(io::Error::other),
    }
}

/// Checks that systemd-networkd runs.
///
/// # Errors
/// It does not answer.
pub async fn has_networkd() -> io::Result<()> {
    call("network1", ".Manager", "ListLinks", &()).await.map(drop)
}

/// Returns networkd's description of a link.
pub(super) async fn describe(link: &str) -> io::Result<serde_json::Value> {
    let reply = call("network1", ".Manager", "DescribeLink", &(if_nametoindex(link)?.cast_signed(),)).await?;
    Ok(serde_json::from_str(reply.body().deserialize().map_err(io::Error::other)?)?)
}

/// Returns the kernel's links.
///
/// # Errors
/// The kernel cannot be asked.
pub async fn links() -> io::Result<Vec<Link>> {
    match link::kernel::observe().await {
        link::Observed::Links(links) => Ok(links),
        link::Observed::Unknown { why } => Err(io::Error::other(why)),
    }
}

/// Returns the MTU of a link.
pub fn mtu(link: &str) -> Option<u32> {
    fs::read_to_string(format!("/sys/class/net/{link}/mtu")).ok()?.trim().parse().ok()
}

pub(super) async fn call(
    service: &str,
    interface: &str,
    method: &str,
    body: &(impl Serialize + DynamicType),
) -> io::Result<zbus::Message> {
    let (name, path) = (format!("org.freedesktop.{service}"), format!("/org/freedesktop/{service}"));
    let interface = format!("{name}{interface}");
    let reply = async {
        zbus::Connection::system().await?.call_method(Some(&*name), &*path, Some(&*interface), method, body).await
    };
    match tokio::time::timeout(CALL_LIMIT, reply).await {
        Ok(Ok(reply)) => Ok(reply),
        Ok(Err(error)) => Err(io::Error::other(format!("{method} of {name} failed: {error}"))),
        Err(_) => Err(io::Error::other(format!("{name} does not answer"))),
    }
}
