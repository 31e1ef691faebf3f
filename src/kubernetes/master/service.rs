//! Keeps the `kubernetes` Service as `spec.api.service` says.

use super::{Local, files, pods, programs};
use crate::kubernetes::Result;
use crate::kubernetes::service::{self, Change, OWN_SLICE, SERVICE};
use crate::kubernetes::settings::CLUSTER;
use crate::manifest::api::service_vip;
use serde_json::json;
use std::net::SocketAddr;

impl Local<'_> {
    /// Updates the Service's endpoints. Returns whether this master's API server still has to be switched.
    ///
    /// # Errors
    /// That server does not answer, or refuses the change.
    pub fn keep_endpoints(&self) -> Result<bool> {
        let Some(pod) = pods::read(self.paths, pods::API_SERVER)? else { return Ok(false) };
        let selector = format!("--selector=kubernetes.io/service-name={SERVICE}");
        let slices = programs::json(&self.ask("default", &["get", "endpointslices", &selector, "--output=json"])?)?;
        let plan =
            service::plan(self.service_endpoint(), service::is_listed(&pod), &slices, self.site.manifest.masters.len());
        match plan.change {
            Some(Change::Publish(vip)) => {
                let file = programs::private_file(self.paths, &service::objects(vip).to_string())?;
                let file = format!("--filename={}", file.path().display());
                self.ask(
                    "default",
                    &["apply", "--server-side", "--force-conflicts", "--field-manager=quorate", &file],
                )?;
            }
            Some(Change::Retract) => {
                self.ask("default", &["delete", "endpointslice", OWN_SLICE, "--ignore-not-found"])?;
            }
            None => {}
        }
        Ok(plan.restarts)
    }

    /// Records for status why the Service is not yet as the manifest says, or that it is.
    ///
    /// # Errors
    /// The record cannot be written.
    pub fn note_pending_service(&self, why: Option<&str>) -> Result {
        let record = self.paths.kubernetes_service();
        why.map_or_else(|| files::remove(&record), |why| files::write(&record, why))
    }

    /// Restarts the API server with the reconciler switched. One write changes the pod, so an interruption leaves nothing
    /// to repair.
    pub(super) fn switch_reconciler(&self) -> Result {
        // A master that still had the last generation may have retracted the VIP.
        if !self.keep_endpoints()? {
            return Ok(());
        }
        let is_listed = self.service_endpoint().is_none();
        self.switch_stored_settings(is_listed)?;
        pods::restart_with(self.paths, pods::API_SERVER, |pod| service::switch_pod(pod, is_listed))?;
        programs::wait(|| self.health_of(&[pods::API_SERVER]))?;
        self.keep_endpoints().and_then(|_| self.refresh())
    }

    fn switch_stored_settings(&self, is_listed: bool) -> Result {
        let (map, mut cluster) = self.read_map("kube-system", "kubeadm-config", CLUSTER)?;
        service::switch_settings(&mut cluster, is_listed);
        self.write_map(&map, CLUSTER, &cluster, &json!({}))
    }

    fn service_endpoint(&self) -> Option<SocketAddr> {
        Some(SocketAddr::new(service_vip(self.site.manifest)?, self.site.manifest.api.as_ref()?.port))
    }

    /// Runs kubectl against this master's own server: admin.conf may name a VIP that the manifest has replaced.
    pub(super) fn ask(&self, namespace: &str, words: &[&str]) -> Result<String> {
        let server = self.site.server(self.site.me);
        programs::kubectl_unscoped(self.paths, &[words, &["--namespace", namespace, "--server", &server]].concat())
    }
}
