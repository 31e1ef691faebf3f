//! Approves the kubelets' serving certificates that the manifest justifies.

use super::{Local, certificates, files, programs};
use quorate_model::kubernetes::serving::{SIGNER, judge};
use quorate_model::kubernetes::{Error, Result};
use std::collections::BTreeMap;

/// Status names this many requests. A kubelet can make any number.
const MOST_RECORDED: usize = 20;

impl Local<'_> {
    /// Approves them if the manifest asks for that, and records the others for status.
    ///
    /// # Errors
    /// The API does not answer.
    pub fn approve_kubelets(&self) -> Result {
        let (manifest, record) = (self.site.manifest, self.paths.kubelets_unapproved());
        if !manifest.api.as_ref().is_some_and(|api| api.kubelet_certificates) {
            return files::remove(&record);
        }
        let requests = programs::get(self.paths, &["csr", &format!("--field-selector=spec.signerName={SIGNER}")])?;
        let (mut approved, mut others) = (Vec::new(), BTreeMap::new());
        for (name, verdict) in judge(&requests, manifest) {
            match verdict {
                Ok(()) => approved.push(name),
                Err(why) => others.extend((others.len() < MOST_RECORDED).then_some((name, why))),
            }
        }
        files::save(&record, &others)?;
        // The requester chooses the name, which must not become an option.
        approved.retain(|name| name.starts_with(|first: char| first.is_ascii_alphanumeric()));
        if !approved.is_empty() {
            programs::kubectl(self.paths, &[&["certificate", "approve"], approved.as_slice()].concat())?;
        }
        Ok(())
    }

    /// Checks that the API server reaches the kubelet of a Node, as `kubectl logs` does.
    ///
    /// # Errors
    /// It does not yet.
    pub fn reach_kubelet(&self, node: &str) -> Result {
        let ask = |()| programs::kubectl(self.paths, &["get", &format!("--raw=/api/v1/nodes/{node}/proxy/healthz")]);
        let answer = self.approve_kubelets().and_then(ask);
        answer
            .map(drop)
            .map_err(|error| Error::Waiting(format!("the API server does not reach kubelet on {node}: {error}")))
    }

    /// Waits until this master's own kubelet has its certificate, in a cluster whose API servers verify that.
    pub(super) fn await_own_certificate(&self) -> Result {
        let approves = self.site.manifest.api.as_ref().is_some_and(|api| api.kubelet_certificates);
        if !approves || !self.settings()?.verifies_kubelets() {
            return Ok(());
        }
        let node = certificates::node_name(self.paths)?;
        programs::wait(|| self.reach_kubelet(&node))
    }
}
