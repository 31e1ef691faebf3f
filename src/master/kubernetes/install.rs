//! Installs a change's files and restarts what reads them, or puts the earlier files back.

use super::{Local, certificates, eviction, files, logs, pods, programs, work};
use crate::api_client::{self, Api};
use quorate_model::kubernetes::change::Edit;
use quorate_model::kubernetes::pod::API_SERVER;
use quorate_model::kubernetes::{Error, Result, Work, items, pod, workloads};
use quorate_model::manifest::api::port;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The state before a change, as the record of its work.
#[derive(Default, Serialize, Deserialize)]
struct Before {
    /// Each file that changes; none for a new one.
    files: BTreeMap<PathBuf, Option<String>>,
    restarts_kubelet: bool,
    /// The components that ran.
    running: Vec<String>,
}

impl Local<'_> {
    /// Makes the files that `edit` replaces durable in the record of the work.
    pub(super) fn save_before(&self, edit: &Edit) -> Result {
        let touched =
            edit.files.0.keys().cloned().chain(edit.pods.iter().map(|(name, _)| pods::file(self.paths, name)));
        let read = |path: PathBuf| Ok((path.clone(), path.exists().then(|| files::possibly_empty(&path)).transpose()?));
        let before = Before {
            files: touched.map(read).collect::<Result<_>>()?,
            restarts_kubelet: edit.restarts_kubelet,
            running: self.running_components(false).into_iter().map(str::to_owned).collect(),
        };
        files::save(&work::record(self.paths, Work::Configure), &before)
    }

    /// Installs `edit`, and waits for the restarted components.
    pub(super) fn install_edit(&self, edit: &Edit) -> Result {
        let before: Before = files::load(&work::record(self.paths, Work::Configure))?;
        // A repair changes no flag or key, so undoing it would mend no token or Secret.
        let needs_proof = edit.restarts_api_server() && !edit.is_repair;
        let witness = if needs_proof { self.witness()? } else { None };
        edit.files.0.iter().try_for_each(|(path, text)| files::write(path, text))?;
        if edit.restarts_kubelet {
            programs::run("systemctl", &["restart", "kubelet"])?;
        }
        let mut required: Vec<&str> = before.running.iter().map(String::as_str).collect();
        let has_server = edit.restarts_api_server() || required.contains(&API_SERVER);
        // A kubelet that has just started may run the old pod beside the new one.
        let health = if edit.restarts_kubelet { Self::reported_health_of } else { Self::health_of };
        // The other two need the API server, so they follow only one that works. A repair has nothing to undo.
        let goes_first = |(name, _): &&(&str, _)| edit.is_repair || *name == API_SERVER;
        let (first, rest): (Vec<_>, Vec<_>) = edit.pods.iter().partition(goes_first);
        for group in [first, rest].iter().filter(|group| !group.is_empty()) {
            let restarted: Vec<_> = group.iter().map(|(name, _)| *name).collect();
            let names = [has_server.then_some(API_SERVER).as_slice(), &restarted].concat();
            let write = || group.iter().try_for_each(|(name, pod)| pods::write(self.paths, name, pod.clone()));
            self.replace_pods(&restarted, write, || health(self, &names))?;
            if needs_proof && restarted.contains(&API_SERVER) {
                self.prove(witness.as_ref(), || Ok(()))?;
            }
            required.extend(restarted);
        }
        if !edit.pods.is_empty() || edit.restarts_kubelet {
            programs::wait(|| health(self, &required)).map_err(|error| logs::explain(self.paths, error))?;
        }
        // The server reads a new certificate without a restart.
        if let Some(name) = edit.difference.names.iter().find(|name| !name.contains('*')).filter(|_| has_server) {
            let server = SocketAddr::new(self.site.me.address, port(self.site.manifest));
            programs::wait(|| api_client::check_name(self.paths, server, name))?;
        }
        if edit.renumbers && has_server { self.restart_node_agents() } else { Ok(()) }
    }

    /// Calls `write` for the static pods with these `names`, and waits for their `health` unless one keeps exiting.
    pub(super) fn replace_pods(
        &self,
        names: &[&str],
        write: impl FnOnce() -> Result,
        health: impl FnMut() -> Result,
    ) -> Result {
        let earlier: Vec<_> = names.iter().flat_map(|name| logs::folders(self.paths, name)).collect();
        write()?;
        let crashes = || names.iter().find_map(|name| logs::crashes(self.paths, name, &earlier));
        programs::wait_unless(health, crashes).map_err(|error| logs::explain(self.paths, error))
    }

    /// Records that this master runs settings that the cluster has yet to store.
    ///
    /// # Errors
    /// The record cannot be written.
    pub fn note_ahead(&self) -> Result {
        let all = pods::all(self.paths)?;
        let fields: BTreeMap<_, _> = all.iter().map(|(name, pod)| (name, pod::fields(pod))).collect();
        files::save(&self.paths.kubernetes_ahead(), &fields)
    }

    /// Puts the earlier files back, and restarts only what the change has reached.
    pub(super) fn restore_before(&self) -> Result {
        let before: Before = files::load(&work::record(self.paths, Work::Configure))?;
        let is_pod = |path: &PathBuf| path.parent() == pods::file(self.paths, API_SERVER).parent();
        // A pod that starts reads the other files.
        for pods in [false, true] {
            for (path, text) in before.files.iter().filter(|(path, _)| is_pod(path) == pods) {
                match text {
                    Some(text) if files::read(path)?.as_ref() != Some(text) => files::write(path, text)?,
                    Some(_) => {}
                    None => files::remove(path).and_then(|()| files::sync(path))?,
                }
            }
        }
        if before.restarts_kubelet {
            programs::run("systemctl", &["restart", "kubelet"])?;
        }
        Ok(())
    }

    /// Waits for the components that ran before the change.
    pub(super) fn await_before(&self) -> Result {
        let before: Before = files::load(&work::record(self.paths, Work::Configure))?;
        let names: Vec<_> = before.running.iter().map(String::as_str).collect();
        programs::wait(|| self.health_of(&names)).map_err(|error| logs::explain(self.paths, error))
    }

    /// Replaces this node's DaemonSet pods on the host's network. A CNI plugin reads the node's address only at its start.
    fn restart_node_agents(&self) -> Result {
        let (name, api) =
            (certificates::node_name(self.paths)?, Api::at(self.paths, &self.site.server(&self.site.me))?);
        programs::wait(|| {
            let node = quorate_model::kubernetes::Node::read(&api.get(&api_client::node(&name))?);
            node.addresses
                .contains(&self.site.me.address)
                .then_some(())
                .ok_or_else(|| Error::Failed("the node lacks its new address".into()))
        })?;
        for (namespace, name) in items(&eviction::on_node(&api, &name)?["items"]).filter_map(workloads::node_agent) {
            api.delete(&format!("/api/v1/namespaces/{namespace}/pods/{name}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_base::paths::Paths;
    use quorate_model::kubernetes::change::Files;
    use quorate_model::kubernetes::settings::{Settings, Site};
    use std::fs;

    #[test]
    fn an_undo_restores_changed_emptied_and_empty_files_and_removes_new_ones() {
        let (root, example) = (tempfile::tempdir().unwrap(), include_bytes!("../../../spec/examples/servers.yaml"));
        let (paths, manifest) =
            (Paths::below(root.path()), quorate_model::manifest::parse::parse("", example).unwrap().manifest);
        let site = Site { manifest: &manifest, me: manifest.servers().next().unwrap(), generated: Settings::default() };
        let local = Local { paths: &paths, site, given: Settings::default() };
        let all = ["changed", "emptied", "empty", "new"].map(|name| paths.kubernetes().join(name));
        all.iter().zip(["old", "old", ""]).for_each(|(path, text)| files::write(path, text).unwrap());
        let edit = Edit { files: Files(all.clone().map(|path| (path, "new".into())).into()), ..Edit::default() };
        local.save_before(&edit).and_then(|()| local.install_edit(&edit)).unwrap();
        fs::write(&all[1], "").unwrap();
        assert_eq!(work::has_begun(&paths, Work::Configure), Ok(true));
        local.restore_before().unwrap();
        let found = all.map(|path| fs::read_to_string(path).ok());
        assert_eq!(found.each_ref().map(Option::as_deref), [Some("old"), Some("old"), Some(""), None]);
    }
}
