//! Gives a blank master its control plane. kubeadm's preflight refuses a half-made one, so it runs only before the
//! first attempt; the other phases can be repeated.

use super::{Local, files, keys, kubelet_access, logs, nodes, pods, programs, work};
use crate::api_client::{self, Api, STRATEGIC};
use quorate_model::kubernetes::change::Files;
use quorate_model::kubernetes::settings::{CLUSTER, Settings};
use quorate_model::kubernetes::{Error, Keys, Result, Work, change, drift, encryption, hardening};
use serde_json::Value;
use std::path::Path;
use zeroize::Zeroizing;

impl Local<'_> {
    /// Creates the cluster.
    ///
    /// # Errors
    /// etcd holds one that this master did not begin, or kubeadm fails.
    pub fn init(&self, etcd_has_cluster: bool) -> Result {
        let mut settings = self.settings()?;
        if !work::has_begun(self.paths, Work::Init)? {
            if etcd_has_cluster {
                return Err(Error::Refused("etcd holds a Kubernetes cluster by now".into()));
            }
            settings = self.given.clone();
            settings.set_endpoint_name(self.site.manifest);
            if self.site.manifest.api.as_ref().is_some_and(|api| api.hardened) {
                settings.harden();
            }
            if self.site.manifest.api.as_ref().is_some_and(|api| api.kubelet_certificates) {
                settings.verify_kubelets();
            }
        }
        files::save(&self.paths.kubeadm_settings(), &settings)?;
        self.start(Work::Init, &[], etcd_has_cluster)?;
        // A whole init uploads this master's 'resolvConf', which a worker without systemd-resolved lacks.
        self.upload_kubelet_config(&self.settings()?)?;
        self.await_own_certificate()?;
        self.finish()
    }

    /// Starts a control plane for the cluster in etcd.
    ///
    /// # Errors
    /// kubeadm fails.
    pub fn restore(&self, keys: &Keys) -> Result {
        keys::install(self.paths, keys)?;
        self.remember()?;
        self.start(Work::Restore, &["upload-config", "bootstrap-token", "addon"], true)?;
        self.prove(None, || self.withdraw())?;
        kubelet_access::grant(self.paths)?;
        // Before 1.34 this phase also notes the runtime's socket on the Node, which an upgrade needs.
        self.refresh()?;
        self.upload_kubelet_config(&self.stored()?)?;
        self.finish()
    }

    /// Joins the running cluster. With the CA's key this master signs its own admin.conf, and so needs no token.
    ///
    /// # Errors
    /// kubeadm fails.
    pub fn join(&self, keys: &Keys) -> Result {
        keys::install(self.paths, keys)?;
        self.remember()?;
        let (settings, admin) = (self.settings()?, self.paths.kubernetes().join("admin.conf"));
        files::write(&admin, &self.sign_admin()?)?;
        let configuration = |skip: &[&str]| self.site.join(&settings, &admin.to_string_lossy(), skip);
        if !work::has_begun(self.paths, Work::Join)? {
            self.kubeadm(&["join", "phase", "preflight"], &configuration(&[]))?;
        }
        work::begin(self.paths, Work::Join)?;
        // kubeadm refuses the name of a Ready node, even if that is this master's earlier attempt or installation.
        programs::run("systemctl", &["stop", "kubelet"])?;
        let (name, address) = (self.site.me.name.as_str(), &self.site.me.address);
        if nodes(self.paths)?.iter().any(|node| node.name == name && node.addresses.contains(address)) {
            let unknown = serde_json::json!({ "type": "Ready", "status": "Unknown", "reason": "Rejoining" });
            let patch = serde_json::json!({ "status": { "conditions": [unknown] } });
            Api::new(self.paths)?.patch(&format!("{}/status", api_client::node(name)), STRATEGIC, &patch)?;
        }
        kubelet_access::grant(self.paths)?;
        let witness = self.witness()?;
        self.kubeadm(&["join"], &configuration(&["preflight"])).map_err(|error| logs::explain(self.paths, error))?;
        self.prove(witness.as_ref(), || self.withdraw())?;
        self.finish()
    }

    /// Stops an unfit API server, which would otherwise take the VIP and pods' requests. The next attempt writes it anew.
    fn withdraw(&self) -> Result {
        let pod = pods::file(self.paths, pods::API_SERVER);
        files::write(&self.paths.kubernetes_work().join("unfit-kube-apiserver.yaml"), &files::required(&pod)?)?;
        files::remove(&pod).and_then(|()| files::sync(&pod))
    }

    /// Returns the shared files for a master that joins.
    ///
    /// # Errors
    /// kubeadm would give that master an API server without this one's encryption.
    pub fn keys_for_join(&self) -> Result<Option<Keys>> {
        self.refresh()?;
        if let Some(server) = pods::read(self.paths, pods::API_SERVER)?
            && let Some(why) = drift::unstored_encryption(&server, &self.stored()?)
        {
            let remedy = "put the flag and its volume into your kubeadm file, and run 'quorate kubernetes configure --config FILE'";
            return Err(Error::Refused(format!("{why}; {remedy}")));
        }
        keys::collect(self.paths, &self.site.manifest.cluster_id, keys::Scope::All)
    }

    /// Has kubeadm check the request's settings for each of its uses; `init` only warns of a misspelt field.
    ///
    /// # Errors
    /// They are wrong.
    pub fn validate(&self) -> Result {
        let version = programs::kubeadm_version("kubeadm")?;
        let (init, join) = (self.site.init(&self.given, version, &[]), self.site.join(&self.given, "/dev/null", &[]));
        self.kubeadm(&["config", "validate"], &format!("{init}---\n{join}\n---\n{}\n", self.given.upgrade(version)))
            .map(drop)
    }

    /// Stores the user's files before the set-up.
    ///
    /// # Errors
    /// This master is set up already, or one would replace the key of a set-up that has begun.
    pub fn place(&self, given: &Files) -> Result {
        let encryption = pods::read(self.paths, pods::API_SERVER)?.and_then(|server| pods::encryption_file(&server));
        for (path, text) in &given.0 {
            change::check_path(path)?;
            if self.is_member()? {
                return Err(Error::Refused("this master is set up; use 'quorate kubernetes configure'".into()));
            }
            if let Some(old) = files::read(&self.paths.at(path))?.filter(|_| Some(path) == encryption.as_ref()) {
                encryption::check_keys_stay(&old, text)?;
            }
            files::write(&self.paths.at(path), text)?;
        }
        Ok(())
    }

    /// Writes the files that the defaults of `spec.api.hardened` name. A key is made only while etcd holds no cluster.
    fn place_defaults(&self, cluster: Value, etcd_has_cluster: bool) -> Result {
        let settings = Settings([(CLUSTER.into(), cluster)].into());
        let is_missing = |flag, path: &str| -> Result<bool> {
            Ok(settings.api_flag(flag) == Some(path) && files::read(&self.paths.at(Path::new(path)))?.is_none())
        };
        if is_missing(hardening::POLICY_FLAG, hardening::POLICY)? {
            files::write(&self.paths.at(Path::new(hardening::POLICY)), hardening::POLICY_TEXT)?;
        }
        if is_missing(encryption::FLAG, hardening::ENCRYPTION)? {
            if etcd_has_cluster {
                let path = hardening::ENCRYPTION;
                return Err(Error::Refused(format!(
                    "{path} is missing, and Secrets may need its key; restore that file"
                )));
            }
            let failed = |error| Error::Failed(format!("cannot make a key: {error}"));
            let mut key = Zeroizing::new([0; 32]);
            getrandom::fill(key.as_mut()).map_err(failed)?;
            let text = Zeroizing::new(hardening::encryption(&key, getrandom::u32().map_err(failed)?));
            files::write(&self.paths.at(Path::new(hardening::ENCRYPTION)), &text)?;
        }
        Ok(())
    }

    fn start(&self, work: Work, skip: &[&str], etcd_has_cluster: bool) -> Result {
        let (settings, version) = (self.settings()?, programs::kubeadm_version("kubeadm")?);
        let whole = self.site.init(&settings, version, &[]);
        if !work::has_begun(self.paths, work)? {
            self.kubeadm(&["init", "phase", "preflight"], &whole)?;
        }
        work::begin(self.paths, work)?;
        if settings.is_hardened() {
            self.place_defaults(self.site.cluster(&settings, version), etcd_has_cluster)?;
        }
        // kubeadm would keep an earlier attempt's certificate, although the names may have been corrected since.
        let pki = self.paths.kubernetes().join("pki");
        if pki.join("ca.key").exists() {
            ["apiserver.crt", "apiserver.key"].iter().try_for_each(|name| files::remove(&pki.join(name)))?;
        }
        // The CA and the key have to be on the disk before etcd holds anything that depends on them.
        self.kubeadm(&["init", "phase", "certs", "all"], &whole)?;
        work::sync(self.paths)?;
        let skip = [&["preflight", "show-join-command"], skip].concat();
        let init = || self.kubeadm(&["init", "--skip-token-print"], &self.site.init(&settings, version, &skip));
        let started = logs::explaining(self.paths, init);
        started.map(drop).map_err(|error| logs::explain(self.paths, error))
    }

    fn upload_kubelet_config(&self, settings: &Settings) -> Result {
        let configuration = self.site.init(settings, programs::kubeadm_version("kubeadm")?, &[]);
        self.kubeadm(&["init", "phase", "upload-config", "kubelet"], &configuration).map(drop)
    }

    fn finish(&self) -> Result {
        self.verify()?;
        self.keep_endpoints()?;
        if self.settings()?.is_schedulable() {
            self.schedule(true)?;
        }
        self.refresh()?;
        let _or_by_the_timer = self.approve_kubelets();
        work::unfinished(self.paths)?.into_iter().try_for_each(|done| work::end(self.paths, done))
    }
}
