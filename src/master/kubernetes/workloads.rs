//! Prepares the cluster for pods: schedulable masters and the user's CNI plugin.

use super::fleet::until_stored;
use super::kubelet::{Kubelet, flags_file};
use super::{Local, SYSTEM, certificates, eviction, files, nodes, programs};
use crate::api_client::{self, Api, MERGE};
use quorate_etcd::capacity::quota_bytes;
use quorate_model::kubernetes::marks::CONTROL_PLANE;
use quorate_model::kubernetes::settings::Settings;
use quorate_model::kubernetes::{Error, Result, items, marks, workloads};
use serde_json::{Value, json};

const DNS: &str = "?labelSelector=k8s-app=kube-dns";

impl Local<'_> {
    /// Lets ordinary pods run on this master, or keeps new ones off, and records that for masters that join later.
    ///
    /// # Errors
    /// kubelet or the API does not answer.
    pub fn schedule(&self, is_schedulable: bool) -> Result {
        let (api, path) = (Api::new(self.paths)?, api_client::node(&certificates::node_name(self.paths)?));
        if is_schedulable {
            let node = api.get(&path)?;
            let is_tainted = items(&node["spec"]["taints"]).any(|taint| taint["key"] == CONTROL_PLANE);
            // The taint goes last, so it also shows that an earlier attempt may have missed the restart.
            if self.reserve_memory()? || is_tainted {
                programs::run("systemctl", &["restart", "kubelet"])?;
                let kubelet = Kubelet::read(self.paths)?;
                let silent = || Error::Failed("kubelet does not answer".into());
                programs::wait(|| (kubelet.answers() == Some(true)).then_some(()).ok_or_else(silent))?;
            }
        }
        until_stored(|| api.patch(&path, MERGE, &marks::scheduling(&api.get(&path)?, is_schedulable)))?;
        let mut stored: Settings = files::load(&self.paths.kubeadm_settings())?;
        stored.set_schedulable(is_schedulable);
        files::save(&self.paths.kubeadm_settings(), &stored)
    }

    /// Gives this master's Node the labels and taints of a join, if it lacks the control plane's label. Returns whether
    /// it did.
    ///
    /// # Errors
    /// The API does not answer, or refuses the change.
    pub fn mark_node(&self) -> Result<bool> {
        let (api, path) = (Api::new(self.paths)?, api_client::node(&certificates::node_name(self.paths)?));
        let Some(patch) = marks::patch(&api.find(&path)?, &self.stored()?) else { return Ok(false) };
        api.patch(&path, MERGE, &patch).map(|()| true)
    }

    /// Returns whether kubelet's flags have changed.
    fn reserve_memory(&self) -> Result<bool> {
        let host = nix::sys::sysinfo::sysinfo()
            .map_err(|error| Error::Failed(format!("cannot read the memory size: {error}")))?;
        let Kubelet { config, flags } = Kubelet::read(self.paths)?;
        let quota = quota_bytes(self.site.manifest.settings.quota, Some(u64::MAX));
        match workloads::reserve(&flags, &config, quota, host.ram_total()) {
            None => Ok(false),
            Some(reserved) if reserved == flags => {
                Err(files::unreadable(&flags_file(self.paths), "it needs a line KUBELET_KUBEADM_ARGS=\"…\""))
            }
            Some(reserved) => files::write(&flags_file(self.paths), &reserved).map(|()| true),
        }
    }

    /// Applies the user's objects on the server side, because large definitions exceed the client side's annotation.
    ///
    /// # Errors
    /// The API refuses one. A custom resource waits for its definition, which may come from an operator in the same file.
    pub fn apply(&self, objects: &str) -> Result {
        let file = programs::private_file(self.paths, objects)?;
        let path = file.path().to_string_lossy();
        let applied = programs::kubectl(self.paths, &["apply", "--server-side", "--filename", &path]);
        applied.map(drop).map_err(|error| workloads::refusal(&error.to_string().replace(&*path, "the file"), objects))
    }

    /// Has one CoreDNS pod scheduled anew. All start on the first node to become Ready, whose reboot would stop DNS.
    ///
    /// # Errors
    /// The API does not answer.
    pub fn spread_dns(&self) -> Result {
        let api = Api::new(self.paths)?;
        let pods = api.get(&format!("{SYSTEM}/pods{DNS}"))?;
        let Some(pod) = workloads::crowded(&pods).filter(|_| self.site.manifest.servers().count() > 1) else {
            return Ok(());
        };
        api.delete_and_wait(&format!("{SYSTEM}/pods/{pod}"), 120)
    }

    /// Checks that pods can use Services and DNS.
    ///
    /// # Errors
    /// They cannot yet, or the API does not answer.
    pub fn check_ready(&self) -> Result {
        let look = || -> Result<Option<String>> {
            let mut masters = nodes(self.paths)?;
            masters.retain(|node| self.site.manifest.servers().any(|it| node.addresses.contains(&it.address)));
            let api = Api::new(self.paths)?;
            let dns = api.get(&format!("/apis/apps/v1/namespaces/kube-system/deployments{DNS}"))?;
            let is_elsewhere = |pod: &&Value| masters.iter().all(|node| pod["spec"]["nodeName"] != node.name);
            let mut pods = Vec::new();
            for node in &masters {
                let on_node = eviction::on_node(&api, &node.name)?;
                pods.extend(items(&on_node["items"]).cloned());
            }
            pods.extend(items(&api.get(&format!("{SYSTEM}/pods{DNS}"))?["items"]).filter(is_elsewhere).cloned());
            Ok(workloads::obstacle(&masters, &dns, &json!({ "items": pods })))
        };
        look().unwrap_or_else(|error| Some(error.to_string())).map_or(Ok(()), |why| Err(Error::Waiting(why)))
    }
}
