//! Hands the rendered files to systemd's services.

use super::store::put;
use super::{Record, render};
use crate::manifest::host::{Host, Network};
use crate::paths::Paths;
use nix::net::if_::if_nametoindex;
use rtnetlink::{Handle, LinkUnspec};
use serde::Serialize;
use std::collections::BTreeSet;
use std::time::Duration;
use std::{fs, io};
use zbus::zvariant::DynamicType;

const CALL_LIMIT: Duration = Duration::from_secs(30);

/// Applies DNS and NTP servers and the host name.
///
/// # Errors
/// Names the file or the service.
pub async fn set_basics(paths: &Paths, host: &Host, hostname: Option<&String>) -> io::Result<()> {
    if let Some(name) = hostname.filter(|name| !nix::unistd::gethostname().is_ok_and(|now| now == name.as_str())) {
        call("hostname1", "", "SetHostname", &(name, false)).await?;
    }
    for (path, text, unit) in [
        (paths.resolved_settings(), render::resolved(host), "systemd-resolved.service"),
        (paths.timesyncd_settings(), render::timesyncd(host), "systemd-timesyncd.service"),
    ] {
        if put(&path, text.as_deref())?
            && let Err(error) = call("systemd1", ".Manager", "RestartUnit", &(unit, "replace")).await
        {
            // Otherwise the next run would find nothing to do, and report success.
            put(&path, None)?;
            return Err(error);
        }
    }
    Ok(())
}

/// Makes systemd-networkd run `network`; for `None`, the host's own configuration.
///
/// # Errors
/// Names the file or the service.
pub async fn set_network(paths: &Paths, network: Option<&Network>, record: &Record) -> io::Result<()> {
    let (place, files) = (paths.networkd_settings(), render::networkd(network));
    let found =
        fs::read_dir(&place).into_iter().flatten().filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let mut names: BTreeSet<String> = found.filter(|name| name.starts_with(render::PREFIX)).collect();
    names.extend(files.keys().cloned().chain([render::NO_DHCP.to_owned()]));
    // Present from the first write until networkd has reloaded, so that the next run finishes an interrupted one.
    let unfinished = paths.network_unfinished();
    let differs = |name: &String| fs::read_to_string(place.join(name)).ok().as_ref() != files.get(name);
    if !names.iter().any(differs) && !unfinished.exists() {
        return Ok(());
    }
    put(&unfinished, Some(""))?;
    for name in &names {
        // networkd reconfigures only the links whose files are new.
        put(&place.join(name), None)?;
        put(&place.join(name), files.get(name).map(String::as_str))?;
    }
    let kernel = netlink()?;
    // networkd neither changes nor removes a bond or VLAN that exists.
    let stacked: Vec<u32> =
        [render::VLAN, render::BOND].into_iter().filter_map(|name| if_nametoindex(name).ok()).collect();
    for &index in &stacked {
        kernel.link().del(index).execute().await.map_err(io::Error::other)?;
    }
    for (name, mtu) in record.original_mtus.iter().filter(|_| network.is_none()) {
        let Ok(index) = if_nametoindex(name.as_str()) else { continue };
        let link = LinkUnspec::new_with_index(index).mtu(*mtu).build();
        kernel.link().set(link).execute().await.map_err(io::Error::other)?;
    }
    if stacked.is_empty() {
        call("network1", ".Manager", "Reload", &()).await?;
    } else {
        // A reload can overtake the kernel's news of the removal, and networkd then never creates the links again.
        call("systemd1", ".Manager", "RestartUnit", &("systemd-networkd.service", "replace")).await?;
    }
    put(&unfinished, None).map(drop)
}

/// Checks that systemd-networkd runs.
///
/// # Errors
/// It does not answer.
pub async fn has_networkd() -> io::Result<()> {
    call("network1", ".Manager", "ListLinks", &()).await
}

/// Returns the MTU of a link.
pub fn mtu(link: &str) -> Option<u32> {
    fs::read_to_string(format!("/sys/class/net/{link}/mtu")).ok()?.trim().parse().ok()
}

/// Opens a netlink connection, which ends with its handle.
pub(super) fn netlink() -> io::Result<Handle> {
    let (connection, handle, _) = rtnetlink::new_connection()?;
    tokio::spawn(connection);
    Ok(handle)
}

async fn call(service: &str, interface: &str, method: &str, body: &(impl Serialize + DynamicType)) -> io::Result<()> {
    let (name, path) = (format!("org.freedesktop.{service}"), format!("/org/freedesktop/{service}"));
    let interface = format!("{name}{interface}");
    let reply = async {
        zbus::Connection::system().await?.call_method(Some(&*name), &*path, Some(&*interface), method, body).await
    };
    match tokio::time::timeout(CALL_LIMIT, reply).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(io::Error::other(format!("{method} of {name} failed: {error}"))),
        Err(_) => Err(io::Error::other(format!("{name} does not answer"))),
    }
}
