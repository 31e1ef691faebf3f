//! Keeps the `kubernetes` Service as `spec.api.service` says.

use super::api_server::CONNECT_LIMIT;
use super::{Local, files, pods, programs};
use quorate_model::kubernetes::service::{Change, OWN_SLICE, Plan, SERVICE};
use quorate_model::kubernetes::settings::CLUSTER;
use quorate_model::kubernetes::{Result, service};
use quorate_model::manifest::api;
use serde_json::json;
use std::net::{SocketAddr, TcpStream};

/// The API's path of the Service's EndpointSlices.
pub(super) const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";

impl Local<'_> {
    /// Updates the Service's endpoints. Returns the plan, of which the restart is left to do.
    ///
    /// # Errors
    /// That server does not answer, or refuses the change.
    pub fn keep_endpoints(&self) -> Result<Plan> {
        let Some(pod) = pods::read(self.paths, pods::API_SERVER)? else { return Ok(Plan::default()) };
        let own = self.own_api()?;
        let slices = own.get(&format!("{SLICES}?labelSelector=kubernetes.io/service-name={SERVICE}"))?;
        let manifest = self.site.manifest;
        let vips: Vec<_> = api::service_vips(manifest).map(|vip| SocketAddr::new(vip, api::port(manifest))).collect();
        let published = service::published(&slices);
        let held = vips.iter().copied().find(|vip| self.is_held(*vip, published.contains(vip)));
        let plan =
            service::plan(vips.first().copied(), held, service::is_listed(&pod), &slices, manifest.servers().count());
        match plan.change {
            Some(Change::Publish(vip)) => {
                let [first, second, endpoints] = service::objects(vip);
                own.apply(&format!("{SLICES}/{OWN_SLICE}"), &first)?;
                own.apply(&format!("{SLICES}/{SERVICE}"), &second)?;
                own.apply(&format!("/api/v1/namespaces/default/endpoints/{SERVICE}"), &endpoints)?;
            }
            Some(Change::Retract) => own.delete(&format!("{SLICES}/{OWN_SLICE}"))?,
            None => {}
        }
        Ok(plan)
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
        if !self.keep_endpoints()?.restarts {
            return Ok(());
        }
        let is_listed = api::service_vip(self.site.manifest).is_none();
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

    /// Returns whether this cluster's API answers at `vip`. For one that `is_published`, an open port is enough.
    fn is_held(&self, vip: SocketAddr, is_published: bool) -> bool {
        TcpStream::connect_timeout(&vip, CONNECT_LIMIT).is_ok()
            && (is_published || self.api_at(vip).and_then(|api| api.check("/version")).is_ok())
    }
}
