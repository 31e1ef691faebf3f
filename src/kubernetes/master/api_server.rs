//! The API server's static pod, as planned work stops and starts it.

use super::kubelet::Kubelet;
use super::{files, pods, programs};
use crate::kubernetes::presence::{self, Presence};
use crate::kubernetes::{Result, service};
use crate::paths::Paths;
use crate::pki::handshake;
use std::net::{IpAddr, SocketAddr};

/// Returns its part for pods. Status reports a file that cannot be read.
pub fn presence(paths: &Paths) -> Presence {
    pods::read(paths, pods::API_SERVER).ok().flatten().as_ref().map(Presence::of).unwrap_or_default()
}

/// Returns whether `spec.api.service` has taken it out of the Service. A site may have set the same flag itself, which
/// only the API can tell.
pub fn is_switched(paths: &Paths) -> bool {
    let words = ["get", "endpointslice", service::OWN_SLICE, "--namespace=default", "--ignore-not-found"];
    pods::read(paths, pods::API_SERVER).ok().flatten().is_some_and(|pod| !service::is_listed(&pod))
        && !programs::kubectl_unscoped(paths, &words).is_ok_and(|found| found.trim().is_empty())
}

/// Has kubelet stop it. Returns false if kubelet is down.
///
/// # Errors
/// Its file cannot be changed.
pub fn stop(paths: &Paths) -> Result<bool> {
    edit(paths, presence::stop)?;
    Ok(Kubelet::read(paths)?.answers() != Some(false))
}

/// Has kubelet start it.
///
/// # Errors
/// Its file cannot be changed.
pub fn start(paths: &Paths) -> Result {
    edit(paths, presence::start)
}

fn edit(paths: &Paths, change: fn(&str) -> Result<String>) -> Result {
    let file = pods::file(paths, pods::API_SERVER);
    files::write(&file, &change(&files::required(&file)?)?)
}

/// Returns whether the API server of the master at `address` answers; none if it is slow, or its host is silent.
pub fn answers(paths: &Paths, address: IpAddr) -> Option<bool> {
    let own = pods::read(paths, pods::API_SERVER).ok().flatten().as_ref().and_then(pods::probed);
    handshake::answers(SocketAddr::new(address, own.map_or(crate::manifest::parse::API_PORT, |own| own.port())))
}

/// Returns whether one of the `others` may serve this master's clients. A slow server counts: that is better for them
/// than one without its etcd.
pub fn has_relief(paths: &Paths, mut others: impl Iterator<Item = IpAddr>) -> bool {
    others.any(|address| answers(paths, address) != Some(false))
}
