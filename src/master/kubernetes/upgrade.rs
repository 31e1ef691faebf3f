//! Upgrades this master's control plane.

use super::witness::Witness;
use super::{Local, certificates, files, nodes, pods, programs, work};
use quorate_model::kubernetes::settings::CLUSTER;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::{Error, Result, UPLOADED_KUBEADM, Upgrade, Work};
use std::path::Path;

/// The record of the version that the last upgrade went for.
const TARGET: &str = "upgrade-target.json";

impl Local<'_> {
    /// Runs kubeadm's checks and pulls the missing images.
    ///
    /// # Errors
    /// kubeadm has another version, or a check fails.
    pub fn prepare(&self, upgrade: Upgrade, is_upgrading: bool) -> Result {
        let (found, to) = (programs::kubeadm_version(kubeadm(upgrade))?, upgrade.to);
        if found.minor != to.minor || found < to {
            return Err(Error::Refused(format!("kubeadm is {found}; download that of {to} and add '--kubeadm FILE'")));
        }
        // The checks of an interrupted upgrade have passed, and may fail on its half-written files.
        if self.is_upgraded(upgrade)? || (is_upgrading && self.upgrade_target() == Some(to)) {
            return Ok(());
        }
        if work::has_begun(self.paths, Work::Upgrade)? {
            work::begin(self.paths, Work::Upgrade)?;
        }
        self.run_upgrade(upgrade, &["upgrade", "apply", "phase", "preflight", "--yes"])
    }

    /// Returns whether this upgrade has ended here.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn is_upgraded(&self, upgrade: Upgrade) -> Result<bool> {
        Ok(pods::oldest(self.paths)? == Some(upgrade.to) && !work::has_begun(self.paths, Work::Upgrade)?)
    }

    /// Returns the target of the last upgrade. If it is unknown, the next one backs up and checks again.
    pub(super) fn upgrade_target(&self) -> Option<Version> {
        files::load(&self.paths.kubernetes_work().join(TARGET)).unwrap_or_default()
    }

    pub(super) fn replace_control_plane(&self, upgrade: Upgrade) -> Result {
        files::save(&self.paths.kubernetes_work().join(TARGET), &upgrade.to)?;
        // After a power cut, kubeadm would find the node not Ready yet.
        let name = certificates::node_name(self.paths)?;
        programs::wait(|| match nodes(self.paths)?.iter().any(|node| node.name == name && node.is_ready) {
            true => Ok(()),
            false => Err(Error::Failed(format!("the node {name} is not Ready"))),
        })?;
        let witness = self.witness()?;
        let has_started = self.start_new_pods(upgrade, witness.as_ref())?;
        let mut words = if upgrade.is_first { vec!["upgrade", "apply", "--yes"] } else { vec!["upgrade", "node"] };
        // The checks have passed in 'prepare'. One waits only 15 s for a controller manager that has no lease yet.
        words.extend(has_started.then_some("--skip-phases=preflight"));
        self.run_upgrade(upgrade, &words)?;
        work::sync(self.paths)?;
        if pods::oldest(self.paths)? != Some(upgrade.to) {
            let check = "check kubernetesVersion in the ConfigMap kubeadm-config, and your patches";
            return Err(Error::Failed(format!("kubeadm did not write static pods of {}; {check}", upgrade.to)));
        }
        self.prove(witness.as_ref(), || work::restore_pods(self.paths, Work::Upgrade))?;
        self.verify()?;
        self.remember()?;
        self.refresh()?;
        files::remove(Path::new(UPLOADED_KUBEADM))
    }

    /// Starts the new release's pods ahead of kubeadm, which waits for kubelet's slow report of each in turn. kubeadm then
    /// finds its own files in place. If one fails, the earlier pods come back. Returns false if it leaves them to kubeadm.
    fn start_new_pods(&self, upgrade: Upgrade, witness: Option<&Witness>) -> Result<bool> {
        self.refresh()?;
        // kubeadm keeps the address and the port of the running server.
        let is_listed = pods::read(self.paths, pods::API_SERVER)?.is_some_and(|it| self.site.is_endpoint_of(&it));
        let settings = self.stored()?.after_upgrade(&self.settings()?, upgrade);
        let Some(settings) = settings.filter(|_| is_listed) else { return Ok(false) };
        let (stage, configuration) = (self.stage()?, self.site.init_with(&settings.of(CLUSTER), &settings, &[]));
        // 'kubeadm init' refuses some settings that an upgrade accepts, such as a feature gate that has ended.
        if let Err(error) = programs::stage_pods(self.paths, kubeadm(upgrade), &configuration, stage.path()) {
            programs::report(format_args!("kubeadm restarts the components in turn: {error}"));
            return Ok(false);
        }
        // kubeadm renews only the certificates of the pods that it replaces.
        self.sign(&["certs", "renew", "all"])?;
        work::sync(self.paths)?;
        let write = |name: &&str| {
            let (text, file) =
                (files::required(&stage.path().join(format!("{name}.yaml")))?, pods::file(self.paths, name));
            if files::read(&file)?.as_ref() == Some(&text) { Ok(()) } else { files::write(&file, &text) }
        };
        // No component may be newer than its API server.
        let (server, others) = pods::ALL.split_at(1);
        let started = self
            .replace_pods(server, || server.iter().try_for_each(write), || self.health_of(server))
            .and_then(|()| self.prove(witness, || Ok(())))
            .and_then(|()| self.replace_pods(others, || others.iter().try_for_each(write), || self.health()));
        started.or_else(|error| work::restore_pods(self.paths, Work::Upgrade).and(Err(error)))?;
        // kubeadm upgrades the add-ons once kubelets have reported the new release for all API servers.
        programs::wait(|| self.reported_health_of(server)).map(|()| true)
    }

    fn run_upgrade(&self, upgrade: Upgrade, words: &[&str]) -> Result {
        programs::configured(self.paths, kubeadm(upgrade), words, &self.settings()?.upgrade(upgrade.to).to_string())
            .map(drop)
    }
}

pub(super) fn kubeadm(upgrade: Upgrade) -> &'static str {
    if upgrade.is_uploaded { UPLOADED_KUBEADM } else { "kubeadm" }
}
