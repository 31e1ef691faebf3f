//! Renews kubeadm's certificates on this master. It needs no working API.

use super::{Local, certificates, files, pods, programs, work};
use crate::clock::now;
use crate::kubernetes::{Error, Result, Work, document, yaml};

impl Local<'_> {
    /// Returns whether a renewal is due or was interrupted.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn is_renewal_due(&self) -> Result<bool> {
        Ok(work::has_begun(self.paths, Work::Renew)?
            || certificates::all(self.paths).flatten().any(|it| it.is_due(now())))
    }

    /// Checks that kubeadm can sign, and that an early renewal would not stop the only working API server.
    ///
    /// # Errors
    /// One of these is false.
    pub fn may_renew(&self) -> Result {
        if !self.paths.kubernetes().join("pki/ca.key").exists() {
            return Err(Error::Refused("/etc/kubernetes/pki/ca.key is missing; renew with your external CA".into()));
        }
        let (me, masters) = (self.site.me, &self.site.manifest.masters);
        let is_urgent = certificates::all(self.paths).flatten().any(|it| now() >= it.warned_from());
        let has_relief = || masters.iter().any(|master| master.name != me.name && self.serves(master).is_ok());
        let has_begun = work::has_begun(self.paths, Work::Renew)?;
        if is_urgent || has_begun || masters.len() == 1 || has_relief() || self.serves(me).is_err() {
            return Ok(());
        }
        Err(Error::Waiting("no other master has a ready API server; see 'quorate status --all'".into()))
    }

    /// Renews the certificates and restarts the control plane. The API server reloads its files, but makes its internal
    /// loopback certificate only when it starts.
    ///
    /// # Errors
    /// kubeadm fails, or the control plane does not come back.
    pub fn renew(&self) -> Result {
        self.sign(&["certs", "renew", "all"])?;
        work::sync(self.paths)?;
        pods::ALL.iter().try_for_each(|name| pods::restart(self.paths, name))?;
        let bootstrap = self.paths.kubernetes().join("bootstrap-kubelet.conf");
        if !certificates::of_kubelet(self.paths).is_ok_and(|found| found.is_some_and(|it| it.not_after > now())) {
            // kubelet asks for a new certificate with these credentials. The VIP's API server may still be expired.
            let mut admin = document(&files::required(&self.paths.kubernetes().join("admin.conf"))?)?;
            if let Some(server) = admin.pointer_mut("/clusters/0/cluster/server") {
                *server = self.site.server(self.site.me).into();
            }
            files::write(&bootstrap, &yaml(&admin)?)?;
            programs::run("systemctl", &["restart", "kubelet"])?;
        }
        self.verify()?;
        files::remove(&bootstrap)
    }
}
