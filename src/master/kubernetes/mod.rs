//! Runs kubeadm on this host, asks the API, and reads and edits the control plane's files. The model plans these steps.
//!
//! It may use the folders `intake` and `pki`.

pub mod api_server;
pub mod certificates;
mod configure;
mod eviction;
mod files;
mod fleet;
mod health;
mod install;
pub mod keys;
mod kubeadm;
mod kubelet;
mod kubelet_access;
pub mod logs;
mod pods;
mod probe;
mod programs;
mod proxy;
mod publish;
mod renew;
mod retire;
pub mod roll;
mod service;
mod serving;
mod set_up;
mod upgrade;
mod witness;
pub mod work;
pub mod worker;
mod workloads;

pub use health::{nodes, observe, track_nodes};
pub(crate) use kubeadm::Kubeadm;

use crate::api_client::Api;
use quorate_base::ident::Digest;
use quorate_base::paths::Paths;
use quorate_model::kubernetes::service::SERVICE;
use quorate_model::kubernetes::settings::{CLUSTER, KUBELET, Settings, Site};
use quorate_model::kubernetes::{Result, Survey, document, kubeconfig, older, plan};
use quorate_model::manifest::api::port;
use std::net::SocketAddr;
use std::time::Duration;

/// The stored copy of kubeadm's configuration is refreshed at this age.
const REFRESH_AFTER: Duration = Duration::from_secs(3600);

/// The API's path of the namespace kube-system.
const SYSTEM: &str = "/api/v1/namespaces/kube-system";

/// This master.
#[derive(Debug)]
pub struct Local<'a> {
    /// Its files.
    pub paths: &'a Paths,
    /// Its values from the manifest.
    pub site: Site<'a>,
    /// The documents of the request.
    pub given: Settings,
}

impl Local<'_> {
    /// Returns this master's state.
    ///
    /// # Errors
    /// A file cannot be read, or a program is missing.
    pub fn survey(&self, holds_vip: bool, etcd_has_cluster: bool, is_upgrading: bool) -> Result<Survey> {
        Ok(Survey {
            name: self.site.me.name.clone(),
            holds_vip,
            etcd_has_cluster,
            ca: files::read(&self.paths.kubernetes().join("pki/ca.crt"))?.map(|ca| Digest::of(ca.as_bytes())),
            control_plane: pods::oldest(self.paths)?,
            kubeadm: programs::kubeadm_version("kubeadm")?,
            kubelet: programs::kubelet_version()?,
            unfinished: work::unfinished(self.paths)?,
            upgrading_to: self.upgrade_target().filter(|_| is_upgrading),
            unhealthy: self.health().err().map(|error| logs::explain(self.paths, error).to_string()),
        })
    }

    /// Returns whether kubeadm has written a static pod here, even if the set-up has not ended.
    pub fn has_pods(&self) -> bool {
        pods::any(self.paths)
    }

    /// Returns whether this master's set-up has ended.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn is_member(&self) -> Result<bool> {
        Ok(plan::is_member(pods::oldest(self.paths)?.is_some(), &work::unfinished(self.paths)?))
    }

    /// Returns a new kubeconfig for an administrator. It has the cluster's stored endpoint, since the manifest's may not
    /// work before `configure`.
    ///
    /// # Errors
    /// kubeadm fails.
    pub fn kubeconfig(&self) -> Result<String> {
        let (issued, stored) = (self.sign_admin()?, self.stored()?);
        Ok(match kubeconfig::server(&issued).zip(stored.endpoint().map(quorate_model::kubernetes::endpoint::url)) {
            Some((manifests, clusters)) => issued.replacen(&manifests, &clusters, 1),
            None => issued,
        })
    }

    /// Returns kubeadm's settings as the cluster has them now. While the API is down, the stored copy serves to repair it.
    ///
    /// # Errors
    /// There is neither.
    pub fn current_settings(&self) -> Result<Settings> {
        let refreshed = self.refresh();
        let stored = self.stored()?;
        match refreshed {
            Err(error) if !stored.0.contains_key(CLUSTER) || self.serves(&self.site.me).is_ok() => Err(error),
            _ => Ok(stored),
        }
    }

    /// Returns the client of this master's own server: admin.conf may name a VIP that the manifest has replaced.
    fn own_api(&self) -> Result<Api> {
        self.api_at(SocketAddr::new(self.site.me.address, port(self.site.manifest)))
    }

    /// Returns the client of `server`. kubeadm's certificates always have the Service's name, but may lack a new address.
    fn api_at(&self, server: SocketAddr) -> Result<Api> {
        let pod = pods::read(self.paths, pods::API_SERVER)?;
        let names = certificates::served_names(self.paths, pod.as_ref()).ok().flatten().unwrap_or_default();
        match names.iter().any(|name| name == SERVICE) {
            true => Api::named(self.paths, server, SERVICE),
            false => Api::at(self.paths, &format!("https://{server}")),
        }
    }

    fn sign_admin(&self) -> Result<String> {
        self.sign(&["kubeconfig", "user", "--client-name=kubernetes-admin", "--org=kubeadm:cluster-admins"])
    }

    /// Copies kubeadm's configuration from the cluster, for a renewal or restore without an API server.
    ///
    /// # Errors
    /// The API does not answer.
    pub fn refresh(&self) -> Result {
        let mut settings = self.stored()?;
        let read = |api: Result<Api>| -> Result<_> {
            let (api, path) = (api?, |name| format!("{SYSTEM}/configmaps/{name}"));
            Ok([api.get(&path("kubeadm-config"))?, api.get(&path("kubelet-config"))?])
        };
        let [kubeadm, kubelet] = read(self.own_api()).or_else(|_| read(Api::new(self.paths)))?;
        for (map, key, kind) in [(kubeadm, CLUSTER, CLUSTER), (kubelet, "kubelet", KUBELET)] {
            if let Some(text) = map["data"][key].as_str() {
                settings.0.insert(kind.into(), document(text)?);
            }
        }
        files::save(&self.paths.kubeadm_settings(), &settings)
    }

    /// Returns whether that copy is missing or old.
    pub fn needs_refresh(&self) -> bool {
        let age =
            files::modified(&self.paths.kubeadm_settings()).map(|at| quorate_base::clock::now().duration_since(at));
        age.is_none_or(|age| age.unsigned_abs() > REFRESH_AFTER)
    }

    fn settings(&self) -> Result<Settings> {
        Ok(self.stored()?.with(&self.given))
    }

    /// Stores the request's documents.
    fn remember(&self) -> Result {
        files::save(&self.paths.kubeadm_settings(), &self.settings()?)
    }

    fn stored(&self) -> Result<Settings> {
        stored(self.paths)
    }

    /// Runs a kubeadm command that signs certificates, with or without a working API.
    fn sign(&self, words: &[&str]) -> Result<String> {
        let _the_stored_copy_serves = self.refresh();
        self.kubeadm(words, &self.site.signing(&self.settings()?, programs::kubeadm_version("kubeadm")?))
    }

    fn kubeadm(&self, words: &[&str], configuration: &str) -> Result<String> {
        programs::configured(self.paths, "kubeadm", words, configuration)
    }
}

/// Returns this master's copy of kubeadm's settings. An older kubeadm may have written the cluster's.
fn stored(paths: &Paths) -> Result<Settings> {
    let mut settings = files::load(&paths.kubeadm_settings())?;
    older::convert(&mut settings);
    Ok(settings)
}
