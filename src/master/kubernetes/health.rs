//! The health of this master's control plane: a quick look for status, and the proof after a change.

use super::kubelet::Kubelet;
use super::{Local, SYSTEM, certificates, files, logs, pods, programs, work};
use crate::api_client::{Api, escaped};
use crate::pki::handshake;
use quorate_base::paths::Paths;
use quorate_model::kubernetes::state::{ControlPlane, KUBELET, RUNTIME};
use quorate_model::kubernetes::{Error, Node, Result, Work, drift, items, kubeconfig, plan, workloads};
use quorate_model::manifest::{Manifest, Master};
use quorate_model::reboot_lock::Operation;
use serde_json::Value;
use std::collections::BTreeMap;

/// Looks at the files and ports, without the API. Returns none where kubeadm has set up no control plane.
pub fn observe(paths: &Paths, place: Option<(&Manifest, &Master)>) -> Option<ControlPlane> {
    if !paths.kubernetes().join("admin.conf").try_exists().unwrap_or(true) || !pods::any(paths) {
        return None;
    }
    let mut seen = ControlPlane::default();
    for certificate in certificates::all(paths) {
        match certificate {
            Ok(certificate) => seen.certificates.push(certificate),
            Err(error) => seen.unreadable.push(error.to_string()),
        }
    }
    // The VRRP daemon probes the API server.
    for name in pods::ALL.into_iter().filter(|name| *name != pods::API_SERVER) {
        match pods::read(paths, name) {
            Ok(pod) => seen.components.extend(pod.as_ref().map_or(Some(false), answers).map(|up| (name.into(), up))),
            Err(error) => seen.unreadable.push(error.to_string()),
        }
    }
    match Kubelet::read(paths) {
        Ok(kubelet) => {
            let services = [(KUBELET, kubelet.answers()), (RUNTIME, kubelet.has_runtime(paths))];
            seen.components.extend(services.into_iter().filter_map(|(name, is_up)| Some((name.into(), is_up?))));
        }
        Err(error) => seen.unreadable.push(error.to_string()),
    }
    seen.not_ready = tracked(paths).into_iter().filter_map(|(name, is_ready)| (!is_ready).then_some(name)).collect();
    seen.unapproved = files::load(&paths.kubelets_unapproved()).unwrap_or_default();
    match work::interrupted(paths) {
        Ok(unfinished) => seen.unfinished = unfinished.iter().map(ToString::to_string).collect(),
        Err(error) => seen.unreadable.push(error.to_string()),
    }
    seen.unfinished.extend(paths.kubernetes_stale().exists().then(|| quorate_model::kubernetes::RESTART.to_owned()));
    let recent = |owner| work::failure(paths, owner).filter(|failure| failure.is_recent(quorate_base::clock::now()));
    (seen.failed_renewal, seen.failed_drain) = (recent(Operation::KubernetesRenewal), recent(Operation::Image));
    let is_unfinished = seen.unfinished.contains(&Work::Configure.to_string());
    seen.failed_undo = recent(Operation::KubernetesConfiguration).filter(|_| is_unfinished);
    seen.pending_service = files::read(&paths.kubernetes_service()).unwrap_or_else(|error| Some(error.to_string()));
    // Without `spec.api` the manifest says nothing of Kubernetes, and a migration has its own checks.
    if let Some((manifest, me)) = place.filter(|(manifest, _)| manifest.api.is_some() && manifest.migration.is_none()) {
        match found(paths) {
            Ok(found) => seen.drift = found.map(|found| drift::find(manifest, me, &found)).unwrap_or_default(),
            Err(error) if seen.unreadable.contains(&error.to_string()) => {}
            Err(error) => seen.unreadable.push(error.to_string()),
        }
    }
    Some(seen)
}

/// Reads the files to compare; none while work changes them, or for a release that `configure` does not support.
fn found(paths: &Paths) -> Result<Option<drift::Found>> {
    if !work::unfinished(paths)?.is_empty() || pods::oldest(paths).is_ok_and(|it| it < Some(plan::OLDEST)) {
        return Ok(None);
    }
    let pods = pods::all(paths)?;
    Ok(Some(drift::Found {
        names: certificates::served_names(paths, pods.get(pods::API_SERVER))?,
        pods,
        addresses: pods::host_addresses(),
        can_sign: paths.kubernetes().join("pki/ca.key").exists(),
        server: files::read(&paths.kubernetes().join("admin.conf"))?.as_deref().and_then(kubeconfig::server),
        stored: super::stored(paths)?,
        is_ahead: paths.kubernetes_ahead().exists(),
    }))
}

/// Returns the record of the nodes. [`track_nodes`] replaces a damaged one.
fn tracked(paths: &Paths) -> BTreeMap<String, bool> {
    files::load(&paths.kubernetes_nodes()).unwrap_or_default()
}

/// Records which nodes are Ready, so that reconcile need not ask the API. It reads the table, a fraction of the objects.
///
/// # Errors
/// The API does not answer; the last record then stays.
pub fn track_nodes(paths: &Paths) -> Result {
    let before = tracked(paths);
    let now = workloads::track(&before, &Api::new(paths)?.table("/api/v1/nodes")?);
    if now == before { Ok(()) } else { files::save(&paths.kubernetes_nodes(), &now) }
}

pub(super) fn answers(pod: &Value) -> Option<bool> {
    handshake::answers(pods::probed(pod)?)
}

/// Returns whether the pod's component passes its readiness probe, or without one, its liveness probe.
fn passes_probe(pod: &Value) -> bool {
    let path = |probe: &str| pod["spec"]["containers"][0][probe]["httpGet"]["path"].as_str();
    let ask = || {
        let api = Api::anonymous(handshake::unverified().ok()?, &format!("https://{}", pods::probed(pod)?)).ok()?;
        api.check(path("readinessProbe").or_else(|| path("livenessProbe"))?).ok()
    };
    ask().is_some()
}

/// Lists the cluster's nodes.
///
/// # Errors
/// The API does not answer.
pub fn nodes(paths: &Paths) -> Result<Vec<Node>> {
    Ok(items(&Api::new(paths)?.get("/api/v1/nodes")?["items"]).map(Node::read).collect())
}

impl Local<'_> {
    /// Waits until the control plane is healthy.
    ///
    /// # Errors
    /// It is not in time.
    pub fn verify(&self) -> Result {
        programs::wait(|| self.health()).map_err(|error| logs::explain(self.paths, error))
    }

    /// Checks that this master's own API server is ready, and that all three pods run as their files say.
    pub(super) fn health(&self) -> Result {
        self.health_of(&pods::ALL)
    }

    /// Returns the components that run. With expired certificates, the API server's readiness cannot be read.
    pub(super) fn running_components(&self, is_expired: bool) -> Vec<&'static str> {
        let runs = |name: &&str| match pods::read(self.paths, name) {
            Ok(Some(_)) if *name == pods::API_SERVER => is_expired || self.serves(&self.site.me).is_ok(),
            Ok(Some(pod)) => answers(&pod) != Some(false),
            Ok(None) | Err(_) => false,
        };
        pods::ALL.into_iter().filter(runs).collect()
    }

    /// Checks these components; without the API server among them, only their ports. kubelet probes a new pod only after
    /// 10 to 20 s, so one that passes the same probe now counts too.
    pub(super) fn health_of(&self, names: &[&str]) -> Result {
        self.check_components(names, |name, pod| logs::has_started(self.paths, name) && passes_probe(pod))
    }

    /// Does the same by kubelet's reports alone, which also proves that kubelet reaches the API.
    pub(super) fn reported_health_of(&self, names: &[&str]) -> Result {
        self.check_components(names, |_, _| false)
    }

    fn check_components(&self, names: &[&str], is_proven: impl Fn(&str, &Value) -> bool) -> Result {
        let mut wanted = Vec::new();
        for name in names {
            let pod = pods::read(self.paths, name)?.filter(|pod| answers(pod) != Some(false));
            wanted.push((name, pod.ok_or_else(|| Error::Failed(format!("{name} is not running")))?));
        }
        if !names.contains(&pods::API_SERVER) {
            return Ok(());
        }
        let here =
            format!("{SYSTEM}/pods?fieldSelector=spec.nodeName={}", escaped(&certificates::node_name(self.paths)?));
        let mirrors = Api::at(self.paths, &self.site.server(&self.site.me))?.get(&here)?;
        let is_reported = |pod| items(&mirrors["items"]).any(|mirror| pods::is_ready(pod, mirror));
        match wanted.iter().find(|(name, pod)| !is_reported(pod) && !is_proven(name, pod)) {
            Some((name, _)) => Err(Error::Failed(format!("{name} is not ready"))),
            None => self.serves(&self.site.me),
        }
    }

    pub(super) fn serves(&self, master: &Master) -> Result {
        Api::at(self.paths, &self.site.server(master))?.check("/readyz")
    }
}
