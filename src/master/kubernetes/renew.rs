//! Renews kubeadm's certificates on this master. It needs no working API.

use super::{Local, certificates, files, logs, pods, programs, work};
use quorate_base::clock::now;
use quorate_model::kubernetes::{Result, document, yaml};

const BOOTSTRAP: &str = "bootstrap-kubelet.conf";

impl Local<'_> {
    /// Renews the certificates and restarts the control plane. The API server reloads its files, but makes its internal
    /// loopback certificate only when it starts.
    pub(super) fn renew_certificates(&self) -> Result {
        self.sign(&["certs", "renew", "all"])?;
        work::sync(self.paths)?;
        pods::ALL.iter().try_for_each(|name| pods::restart(self.paths, name))?;
        if !self.has_kubelet_certificate() {
            // kubelet asks for a new certificate with these credentials. The VIP's API server may still be expired.
            let mut admin = document(&files::required(&self.paths.kubernetes().join("admin.conf"))?)?;
            if let Some(server) = admin.pointer_mut("/clusters/0/cluster/server") {
                *server = self.site.server(&self.site.me).into();
            }
            files::write(&self.paths.kubernetes().join(BOOTSTRAP), &yaml(&admin)?)?;
            programs::run("systemctl", &["restart", "kubelet"])?;
        }
        Ok(())
    }

    /// Waits for these components. The credentials stay until kubelet has used them.
    pub(super) fn verify_renewal(&self, names: &[&str]) -> Result {
        let has_credentials = self.paths.kubernetes().join(BOOTSTRAP).exists();
        let health = || if has_credentials { self.reported_health_of(names) } else { self.health_of(names) };
        let verified = programs::wait(health).map_err(|error| logs::explain(self.paths, error));
        if self.has_kubelet_certificate() {
            files::remove(&self.paths.kubernetes().join(BOOTSTRAP))?;
        }
        verified
    }

    fn has_kubelet_certificate(&self) -> bool {
        certificates::of_kubelet(self.paths).is_ok_and(|found| found.is_some_and(|it| it.not_after > now()))
    }
}
