//! Updates the cluster's own records of the endpoint and of kubeadm's settings, once all masters run them.

use super::{Local, files};
use crate::api_client::STRATEGIC;
use quorate_base::sanitize;
use quorate_model::kubernetes::change::Reach;
use quorate_model::kubernetes::settings::{CLUSTER, merge};
use quorate_model::kubernetes::{Result, document, endpoint, pod, yaml};
use quorate_model::manifest::api;
use serde_json::{Value, json};

const SYSTEM: &str = "kube-system";
/// Marks the endpoint that quorate has given kube-proxy. In the pods' template it has them replaced, one at a time.
const ENDPOINT: &str = "quorate/endpoint";

impl Local<'_> {
    /// Updates the records, and returns the changes in words. kubeadm-config comes last, because status compares that.
    ///
    /// # Errors
    /// This master's API server does not answer, or refuses a change.
    pub fn publish(&self, reach: Reach, is_dry_run: bool) -> Result<Vec<String>> {
        let (mut settings, mut lines) = (self.settings()?, Vec::new());
        let wanted = endpoint::wanted(self.site.manifest, &settings);
        let mark = json!({ "annotations": { ENDPOINT: wanted } });
        for (namespace, name, key) in
            [("kube-public", "cluster-info", "kubeconfig"), (SYSTEM, "kube-proxy", "kubeconfig.conf")]
        {
            let (map, mut config) = self.read_map(namespace, name, key)?;
            let Some(server) = config.pointer_mut("/clusters/0/cluster/server") else { continue };
            let old = server.as_str().unwrap_or_default().to_owned();
            let url = endpoint::replacement(&old, &wanted, None);
            if let Some(url) = &url {
                lines.push(format!("{name}: use {url}"));
                *server = url.as_str().into();
            }
            if url.is_some() && !is_dry_run {
                self.write_map(&map, key, &config, &mark)?;
            }
            let is_marked = url.is_some() || map["metadata"]["annotations"][ENDPOINT] == *wanted;
            if name == "kube-proxy" && is_marked && !is_dry_run {
                self.restart_proxy(&mark)?;
                // A rolling update stops at the first node that has lost the API with the old endpoint.
                if url.is_some() && endpoint::is_gone(self.site.manifest, old.trim_start_matches("https://")) {
                    self.own_api()?.delete(&format!("{}/pods?labelSelector=k8s-app=kube-proxy", super::SYSTEM))?;
                }
            }
        }
        let (map, stored) = self.read_map(SYSTEM, "kubeadm-config", CLUSTER)?;
        let mut cluster = if reach == Reach::Settings { self.running_cluster(&settings)? } else { stored.clone() };
        if settings.endpoint().is_none_or(|old| !endpoint::is_same(old, &wanted)) {
            cluster["controlPlaneEndpoint"] = wanted.into();
        }
        merge(&mut cluster, &json!({ "apiServer": { "certSANs": api::names(self.site.manifest, []) } }));
        // From 1.35 on, kubeadm stores this copy of the endpoints. Dropping it would show as a change.
        if let Some(copy) = stored.pointer("/etcd/external/httpEndpoints")
            && *copy == cluster["etcd"]["external"]["endpoints"]
        {
            merge(&mut cluster, &json!({ "etcd": { "external": { "httpEndpoints": copy } } }));
        }
        let (old, new) = (pod::fields(&stored), pod::fields(&cluster));
        let describe = |path| sanitize::line(&format!("kubeadm-config: {}", pod::describe(path, &old, &new)));
        lines.extend(pod::differing(&old, &new).map(describe));
        if !is_dry_run {
            self.keep_endpoints()?;
            if old != new {
                self.write_map(&map, CLUSTER, &cluster, &json!({}))?;
            }
            settings.0.insert(CLUSTER.into(), cluster);
            settings.set_endpoint_name(self.site.manifest);
            files::save(&self.paths.kubeadm_settings(), &settings)?;
            if reach == Reach::Settings {
                files::remove(&self.paths.kubernetes_ahead())?;
            }
        }
        Ok(lines)
    }

    fn restart_proxy(&self, mark: &Value) -> Result {
        let (api, path) = (self.own_api()?, "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy");
        if !api.find(path)?.is_null() {
            api.patch(path, STRATEGIC, &json!({ "spec": { "template": { "metadata": mark } } }))?;
        }
        Ok(())
    }

    /// Returns a ConfigMap and the YAML document under its `key`; both are null if it does not exist.
    pub(super) fn read_map(&self, namespace: &str, name: &str, key: &str) -> Result<(Value, Value)> {
        let map = self.own_api()?.find(&map_path(namespace, name))?;
        let content = document(map["data"][key].as_str().unwrap_or_default())?;
        Ok((map, content))
    }

    /// Replaces that document, unless the ConfigMap has changed since it was read.
    pub(super) fn write_map(&self, map: &Value, key: &str, content: &Value, metadata: &Value) -> Result {
        let text = |field: &str| map["metadata"][field].as_str().unwrap_or_default();
        let mut patch = json!({ "metadata": metadata, "data": { key: yaml(content)? } });
        patch["metadata"]["resourceVersion"] = text("resourceVersion").into();
        self.own_api()?.patch(&map_path(text("namespace"), text("name")), STRATEGIC, &patch)
    }
}

fn map_path(namespace: &str, name: &str) -> String {
    format!("/api/v1/namespaces/{namespace}/configmaps/{name}")
}
