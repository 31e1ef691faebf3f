//! The node's part in a reboot or image roll: version skew, drain, the wait for Ready, and the check of kubelet at boot.

use super::kubelet::Kubelet;
use super::{certificates, eviction, files, pods, programs};
use crate::api_client::{self, Api};
use quorate_base::paths::Paths;
use quorate_model::kubernetes::state::Certificate;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::{Error, Node, Result, plan};
use quorate_model::reboot_lock::BootId;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::time::{Duration, Instant};

/// Shorter than the two minutes for which the lock waits for the reboot.
const DRAIN_LIMIT: &str = "--timeout=90s";
/// kubelet opens its port before some of its fatal checks, so it has to answer for this long.
const STEADY_FOR: Duration = Duration::from_secs(12);

/// The things left to do when this master is back.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Departure {
    drains: bool,
    /// False for a node that an administrator had cordoned.
    uncordons: bool,
    /// False for a node that was not Ready before, as without a CNI plugin.
    awaits_ready: bool,
    /// True once a reboot has evicted what it could, so that the shutdown does not wait for the rest again.
    #[serde(default)]
    has_evicted: bool,
}

/// Plans the reboot into an image with the kubelet `next`.
///
/// # Errors
/// That kubelet is outside the skew, or the API does not answer.
pub fn plan(paths: &Paths, next: Option<Version>) -> Result<Departure> {
    let drains = plan::drains(programs::kubelet_version()?, next, &pods::server_versions(paths)?)?;
    let node = Api::new(paths)?.get(&api_client::node(&certificates::node_name(paths)?))?;
    Ok(Departure { drains, ..departure(paths, &node, drains)? })
}

/// Adds to the record of a departure that is under way.
fn departure(paths: &Paths, node: &Value, cordons: bool) -> Result<Departure> {
    let mut departure: Departure = files::load(&paths.kubernetes_roll())?;
    departure.uncordons |= cordons && node["spec"]["unschedulable"] != true;
    departure.awaits_ready |= Node::read(node).is_ready;
    Ok(departure)
}

/// Records that a Ready node has to be Ready again. Before a reboot, it also `evicts` the node's pods. The inner error
/// names a pod that Kubernetes does not let go.
///
/// # Errors
/// The API does not answer.
pub fn prepare(paths: &Paths, evicts: bool) -> Result<std::result::Result<(), String>> {
    let Some((name, node)) = own_node(paths)?.filter(|(_, node)| Node::read(node).is_ready) else { return Ok(Ok(())) };
    let before = departure(paths, &node, evicts)?;
    files::save(&paths.kubernetes_roll(), &before)?;
    if !evicts || before.has_evicted {
        return Ok(Ok(()));
    }
    let api = Api::new(paths)?;
    if let Err(left) = eviction::evict(&api, &name) {
        if let Err(error) = eviction::evict_rest(&api, &name) {
            return Ok(Err(error.to_string()));
        }
        quorate_base::warnln!("going on although pods may still run on this master: {left}");
    }
    files::save(&paths.kubernetes_roll(), &Departure { has_evicted: true, ..before }).map(Ok)
}

/// Returns this master's node and its name; none without kubeadm's files, or if the node was deleted.
fn own_node(paths: &Paths) -> Result<Option<(String, Value)>> {
    if !paths.kubernetes().join("admin.conf").try_exists().unwrap_or(true) {
        return Ok(None);
    }
    let name = certificates::node_name(paths)?;
    let node = Api::new(paths)?.find(&api_client::node(&name))?;
    Ok((!node.is_null()).then_some((name, node)))
}

/// Records the departure, and drains the node if it says so.
///
/// # Errors
/// A pod cannot be evicted in time.
pub fn leave(paths: &Paths, departure: &Departure) -> Result {
    files::save(&paths.kubernetes_roll(), departure)?;
    if departure.drains {
        let name = certificates::node_name(paths)?;
        programs::kubectl(paths, &["drain", &name, "--ignore-daemonsets", "--delete-emptydir-data", DRAIN_LIMIT])?;
    }
    Ok(())
}

/// Undoes [`leave`] or [`prepare`]; after a reboot, only once the node is Ready in that `boot`.
///
/// # Errors
/// It is not, or the API does not answer.
pub fn come_back(paths: &Paths, boot: Option<&BootId>) -> Result {
    let Some(departure) = files::load::<Option<Departure>>(&paths.kubernetes_roll())? else { return Ok(()) };
    let Some((name, node)) = own_node(paths)? else { return files::remove(&paths.kubernetes_roll()) };
    if departure.awaits_ready && boot.is_some() {
        let reported = node["status"]["nodeInfo"]["bootID"].as_str().and_then(BootId::read);
        if reported.as_ref() != boot || !Node::read(&node).is_ready {
            return Err(Error::Waiting(format!("kubelet has not reported {name} as Ready since the boot")));
        }
    }
    if departure.uncordons {
        eviction::cordon(&Api::new(paths)?, &name, false)?;
    }
    files::remove(&paths.kubernetes_roll())
}

/// Checks that this image's kubelet runs within the skew. A valid client certificate shows that one ran before.
///
/// # Errors
/// It does not.
#[expect(clippy::disallowed_methods, reason = "the wall clock may step at boot")]
pub fn check_kubelet(paths: &Paths) -> Result {
    // An image without Kubernetes lacks the link /etc/kubernetes, but kubelet's own folder stays.
    if super::kubelet::flags_file(paths).exists() {
        programs::kubelet_version()?;
        programs::kubeadm_version("kubeadm")?;
        programs::run("kubectl", &["version", "--client"])?;
    }
    let is_valid = |it: Option<Certificate>| it.is_some_and(|it| !it.is_due(quorate_base::clock::now()));
    if !certificates::of_kubelet(paths).is_ok_and(is_valid) && !paths.kubernetes_roll().exists() {
        return Ok(());
    }
    let running = Kubelet::read(paths)?;
    let mut since = Instant::now();
    programs::wait(|| {
        if running.answers() == Some(false) {
            since = Instant::now();
        }
        (since.elapsed() >= STEADY_FOR).then_some(()).ok_or_else(|| Error::Failed("kubelet does not run".into()))
    })?;
    let kubelet = programs::kubelet_version()?;
    plan::drains(kubelet, Some(kubelet), pods::oldest(paths)?.as_slice()).map(drop)
}
