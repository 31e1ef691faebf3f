//! The control plane as planned downtime sees it.

use super::{Local, certificates, work};
use quorate_base::clock::now;
use quorate_model::kubernetes::change::Edit;
use quorate_model::kubernetes::state::Urgency;
use quorate_model::kubernetes::{Error, Result, Upgrade, Work};

/// kubeadm's control plane on this master, or on a machine of the simulator.
pub(crate) trait Kubeadm {
    /// Returns the urgency of the most urgent certificate.
    fn urgency(&self) -> Urgency;
    /// Checks that kubeadm can sign.
    fn check_ca(&self) -> Result;
    /// Returns the components that have to run after a renewal, because they do now.
    fn running(&self) -> Vec<&'static str>;
    fn has_begun(&self, work: Work) -> Result<bool>;
    fn begin(&self, work: Work) -> Result;
    fn end(&self, work: Work) -> Result;
    /// Renews the certificates and restarts the components.
    async fn renew(&self) -> Result;
    async fn await_components(&self, names: &[&str]) -> Result;
    /// Restarts the API server for `spec.api.service`, and waits for it.
    async fn switch_service(&self) -> Result;
    /// Replaces the components, and waits for all of them.
    async fn upgrade(&self, upgrade: Upgrade) -> Result;
    /// Begins [`Work::Configure`] with a record of all that `edit` replaces.
    fn begin_change(&self, edit: &Edit) -> Result;
    /// Installs it, and waits for the components.
    async fn install(&self, edit: &Edit) -> Result;
    /// Puts the recorded files back.
    fn restore(&self) -> Result;
    /// Waits for the components that ran before the change.
    async fn await_restored(&self) -> Result;
}

impl Kubeadm for Local<'_> {
    fn urgency(&self) -> Urgency {
        certificates::all(self.paths).flatten().map(|it| it.urgency(now())).max().unwrap_or(Urgency::None)
    }

    fn check_ca(&self) -> Result {
        let missing = || Error::Refused("/etc/kubernetes/pki/ca.key is missing; renew with your external CA".into());
        self.paths.kubernetes().join("pki/ca.key").exists().then_some(()).ok_or_else(missing)
    }

    fn running(&self) -> Vec<&'static str> {
        self.running_components(self.urgency() == Urgency::Expired)
    }

    fn has_begun(&self, work: Work) -> Result<bool> {
        work::has_begun(self.paths, work)
    }

    fn begin(&self, work: Work) -> Result {
        work::begin(self.paths, work)
    }

    fn end(&self, work: Work) -> Result {
        work::end(self.paths, work)
    }

    async fn renew(&self) -> Result {
        self.renew_certificates()
    }

    async fn await_components(&self, names: &[&str]) -> Result {
        self.verify_renewal(names)
    }

    async fn switch_service(&self) -> Result {
        self.switch_reconciler()
    }

    async fn upgrade(&self, upgrade: Upgrade) -> Result {
        self.replace_control_plane(upgrade)
    }

    fn begin_change(&self, edit: &Edit) -> Result {
        self.save_before(edit)
    }

    async fn install(&self, edit: &Edit) -> Result {
        self.install_edit(edit)
    }

    fn restore(&self) -> Result {
        self.restore_before()
    }

    async fn await_restored(&self) -> Result {
        self.await_before()
    }
}
