//! A worker's part of reconcile. It has no plan: quorate-host.service applies its settings, and the workstation does the rest.

use super::observe;
use crate::intake;
use crate::kubernetes::worker as node;
use crate::status::worker::WorkerStatus;
use quorate_base::durable::{self, DurableError};
use quorate_base::ident::NodeName;
use quorate_base::paths::Paths;
use quorate_etcd::marker::{MarkerState, store};
use quorate_model::manifest::worker::Worker;
use quorate_model::manifest::{Manifest, identity};

/// Returns the worker that this host is. A former master is none, and so still leaves etcd and the VIP in order.
pub async fn me<'a>(manifest: &'a Manifest, paths: &Paths) -> Option<&'a Worker> {
    if manifest.workers.is_empty() || has_masters_files(paths) {
        return None;
    }
    let facts = observe::facts(paths).await;
    let me = manifest.worker(&identity::which_host(manifest, &facts).ok()?.name)?;
    (paths.worker().exists() || intake::named_before(paths, manifest, &facts).is_none()).then_some(me)
}

/// Returns whether this host may hold a secret of the control plane.
pub fn has_masters_files(paths: &Paths) -> bool {
    let keys = [paths.node_pki().join(quorate_model::pki::KEY), paths.kubernetes().join("pki/sa.key")];
    store::read(paths) != MarkerState::Nothing || keys.iter().any(|key| key.try_exists().unwrap_or(true))
}

/// Records which worker this host is, for the intake and for commands that read no manifest. None ends that.
pub(super) fn record(paths: &Paths, manifest: &Manifest, me: Option<&Worker>) -> Result<(), DurableError> {
    let (file, text) = (paths.worker(), me.map(|me| format!("{} {}\n", manifest.cluster_id, me.name)));
    match text {
        _ if std::fs::read_to_string(&file).ok() == text => Ok(()),
        Some(text) => durable::replace(&file, text.as_bytes(), 0o600, None),
        None => std::fs::remove_file(&file).map_err(durable::failed("remove", &file)),
    }
}

/// Returns the state of this worker's kubelet.
pub(super) fn status(paths: &Paths, name: &NodeName) -> WorkerStatus {
    let look = || {
        let node = node::membership(paths)?.filter(|it| !it.has_expired).map(|it| it.node);
        let down = if node.is_some() { node::down(paths)? } else { Vec::new() };
        Ok::<_, quorate_model::kubernetes::Error>((node, down))
    };
    let (unreadable, (node, down)) =
        look().map_or_else(|error| (Some(error.to_string()), Default::default()), |it| (None, it));
    let image = intake::trust_files::image_version(paths).ok().flatten();
    quorate_base::sanitize::document(WorkerStatus { name: name.clone(), image, node, down, unreadable })
}
