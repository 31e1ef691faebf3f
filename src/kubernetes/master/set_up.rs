//! Gives a blank master its control plane. kubeadm's preflight refuses a half-made one, so it runs only before the
//! first attempt; the other phases can be repeated.

use super::{Local, files, keys, nodes, programs, work};
use crate::kubernetes::settings::Settings;
use crate::kubernetes::{Error, Keys, Result, Work};

const NOT_READY: &str = r#"{"status":{"conditions":[{"type":"Ready","status":"Unknown","reason":"Rejoining"}]}}"#;

impl Local<'_> {
    /// Creates the cluster.
    ///
    /// # Errors
    /// etcd holds one that this master did not begin, or kubeadm fails.
    pub fn init(&self, etcd_has_cluster: bool) -> Result {
        if !work::has_begun(self.paths, Work::Init)? {
            if etcd_has_cluster {
                return Err(Error::Refused("etcd holds a Kubernetes cluster by now".into()));
            }
            files::save(&self.paths.kubeadm_settings(), &self.given)?;
        }
        self.start(Work::Init, &[])?;
        // A whole init uploads this master's 'resolvConf', which a worker without systemd-resolved lacks.
        self.upload_kubelet_config(&self.settings()?)?;
        self.finish()
    }

    /// Starts a control plane for the cluster in etcd.
    ///
    /// # Errors
    /// kubeadm fails.
    pub fn restore(&self, keys: &Keys) -> Result {
        keys::install(self.paths, keys)?;
        self.start(Work::Restore, &["upload-config", "bootstrap-token", "addon"])?;
        // Before 1.34 this phase also notes the runtime's socket on the Node, which an upgrade needs.
        self.refresh()?;
        self.upload_kubelet_config(&files::load(&self.paths.kubeadm_settings())?)?;
        self.finish()
    }

    /// Joins the running cluster. With the CA's key this master signs its own admin.conf, and so needs no token.
    ///
    /// # Errors
    /// kubeadm fails.
    pub fn join(&self, keys: &Keys) -> Result {
        keys::install(self.paths, keys)?;
        let (settings, admin) = (self.settings()?, self.paths.kubernetes().join("admin.conf"));
        files::write(&admin, &self.kubeconfig()?)?;
        let configuration = |skip: &[&str]| self.site.join(&settings, &admin.to_string_lossy(), skip);
        if !work::has_begun(self.paths, Work::Join)? {
            self.kubeadm(&["join", "phase", "preflight"], &configuration(&[]))?;
        }
        work::begin(self.paths, Work::Join)?;
        // kubeadm refuses the name of a Ready node, even if that is this master's earlier attempt or installation.
        programs::run("systemctl", &["stop", "kubelet"])?;
        let (name, address) = (self.site.me.name.as_str(), &self.site.me.address);
        if nodes(self.paths)?.iter().any(|node| node.name == name && node.addresses.contains(address)) {
            programs::kubectl(self.paths, &["patch", "node", name, "--subresource=status", "--patch", NOT_READY])?;
        }
        self.kubeadm(&["join"], &configuration(&["preflight"]))?;
        self.finish()
    }

    /// Has kubeadm check the settings for a new cluster. Its `init` only warns of a misspelt field.
    ///
    /// # Errors
    /// They are wrong.
    pub fn validate(&self) -> Result {
        let whole = self.site.init(&self.settings()?, programs::kubeadm_version("kubeadm")?, &[]);
        self.kubeadm(&["config", "validate"], &whole).map(drop)
    }

    fn start(&self, work: Work, skip: &[&str]) -> Result {
        let (settings, version) = (self.settings()?, programs::kubeadm_version("kubeadm")?);
        let whole = self.site.init(&settings, version, &[]);
        if !work::has_begun(self.paths, work)? {
            self.kubeadm(&["init", "phase", "preflight"], &whole)?;
        }
        work::begin(self.paths, work)?;
        // The CA has to be on the disk before etcd holds anything that depends on it.
        self.kubeadm(&["init", "phase", "certs", "all"], &whole)?;
        work::sync(self.paths)?;
        let skip = [&["preflight", "show-join-command"], skip].concat();
        self.kubeadm(&["init", "--skip-token-print"], &self.site.init(&settings, version, &skip)).map(drop)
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
        work::unfinished(self.paths)?.into_iter().try_for_each(|done| work::end(self.paths, done))
    }
}
