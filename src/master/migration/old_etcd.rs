//! Finds the etcd that other software runs on this host.

use super::flags::{authorities, is_false};
use super::identify::{only, resolve};
use super::{Error, OldEtcd, Result};
use crate::process::{self, Process};
use quorate_base::durable::failed;
use quorate_etcd::PEER_PORT;
use quorate_etcd::client::migration::Mixed;
use quorate_etcd::service::material::TlsCredentials;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Returns its process. A second etcd at other ports, as for events, is not it.
pub fn running() -> Option<Process> {
    candidates().next()
}

fn candidates() -> impl Iterator<Item = Process> {
    let has_port = |urls: &String| authorities(urls).any(|at| at.ends_with(&format!(":{PEER_PORT}")));
    let is_proxy = |etcd: &Process| etcd.words().get(1).is_some_and(|word| word == "grpc-proxy" || word == "gateway");
    process::named("etcd")
        .filter(move |etcd| !is_proxy(etcd) && etcd.flags().get("listen-peer-urls").is_none_or(has_port))
}

/// Checks that the API server keeps its data in `etcd`, whose members have these addresses.
///
/// # Errors
/// Names the other server.
pub fn serves(etcd: Process, members: &[IpAddr], api: Process) -> Result {
    let list = |process: Process, flag: &str| process.flags().remove(flag).unwrap_or_default();
    let listens: Vec<_> = authorities(&list(etcd, "listen-client-urls")).flat_map(resolve).collect();
    let is_member = |at: &SocketAddr| {
        let reaches = |own: &SocketAddr| {
            own == at || members.contains(&at.ip()) || (own.ip().is_unspecified() && at.ip().is_loopback())
        };
        listens.iter().any(|own| own.port() == at.port() && reaches(own))
    };
    match authorities(&list(api, "etcd-servers")).find(|server| !resolve(server).iter().any(is_member)) {
        None => Ok(()),
        Some(other) => Err(Error::Refused(format!(
            "the API server's --etcd-servers names '{}', which is no member of {etcd}; list only its members there, or \
             start from a snapshot of the other etcd ('quorate migrate --help')",
            quorate_base::sanitize::line(other)
        ))),
    }
}

/// Reads its layout from the running process.
///
/// # Errors
/// None runs, or it cannot be taken over in place.
pub fn discover() -> Result<(Process, OldEtcd)> {
    let etcd = only(candidates())?.ok_or_else(|| {
        Error::Refused(format!("no etcd with peer port {PEER_PORT} runs here; run this as root on a working master"))
    })?;
    let flags = etcd.flags();
    let unfit = |why: String| {
        Error::Refused(format!("{etcd} {why}; change that, or start from a snapshot ('quorate migrate --help')"))
    };
    if let Some(flag) =
        ["config-file", "wal-dir", "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "force-new-cluster"]
            .into_iter()
            .find(|flag| flags.get(*flag).is_some_and(|value| !is_false(value)))
    {
        return Err(unfit(format!("runs with --{flag}")));
    }
    let flag = |name: &str| flags.get(name).ok_or_else(|| unfit(format!("runs without --{name}")));
    let path =
        |name: &str| etcd.on_host(flag(name)?).ok_or_else(|| unfit(format!("has a --{name} that is not on the host")));
    let urls = flag("advertise-client-urls")?.split(',');
    let client = urls
        .filter_map(|url| url.strip_prefix("https://")?.parse::<SocketAddr>().ok())
        .find(|at| !at.ip().is_loopback());
    let client = client.ok_or_else(|| unfit("advertises no client URL like https://IP:PORT".into()))?;
    let data = path("data-dir")?;
    let member = fs::metadata(data.join("member")).map_err(failed("examine", &data))?;
    let layout = OldEtcd {
        address: client.ip(),
        port: client.port(),
        owner: (member.uid(), member.gid()),
        data,
        ca_files: [path("trusted-ca-file")?, path("peer-trusted-ca-file")?].into(),
        certificate: path("peer-cert-file")?,
        key: path("peer-key-file")?,
    };
    Ok((etcd, layout))
}

/// Returns a client with the old member's certificate, which trusts the old CAs and the PEM text `also`.
///
/// # Errors
/// Names the file that cannot be read.
pub fn client(old: &OldEtcd, also: &[u8]) -> Result<Mixed> {
    let read = |path: &Path| fs::read(path).map_err(failed("read", path));
    let mut authorities = also.to_vec();
    for file in &old.ca_files {
        authorities.push(b'\n');
        authorities.extend(read(file)?);
    }
    Ok(Mixed {
        material: TlsCredentials::new(read(&old.key)?, read(&old.certificate)?, authorities),
        old_port: old.port,
    })
}
