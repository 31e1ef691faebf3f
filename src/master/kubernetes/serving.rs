//! Approves the kubelets' serving certificates that the manifest justifies.

use super::{Local, certificates, files, programs};
use crate::api_client::{self, Api, MERGE, escaped};
use quorate_model::kubernetes::serving::{SIGNER, judge};
use quorate_model::kubernetes::{Error, Result, items};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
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
        let api = Api::new(self.paths)?;
        let requests = api.get(&format!("{REQUESTS}?fieldSelector=spec.signerName={SIGNER}"))?;
        let (mut approved, mut others) = (BTreeSet::new(), BTreeMap::new());
        for (name, verdict) in judge(&requests, manifest) {
            match verdict {
                Ok(()) => approved.extend([name]),
                Err(why) => others.extend((others.len() < MOST_RECORDED).then_some((name, why))),
            }
        }
        files::save(&record, &others)?;
        let condition = json!({ "type": "Approved", "status": "True", "reason": "ListedInManifest" });
        let all = items(&requests["items"]).map(|request| &request["metadata"]);
        let approvals = all.filter_map(|it| {
            let name = it["name"].as_str().filter(|name| approved.contains(name))?;
            // The requester could have replaced it since it was judged. Every master approves, so another may come first.
            let judged = json!({ "resourceVersion": it["resourceVersion"] });
            let patch = json!({ "metadata": judged, "status": { "conditions": [condition] } });
            api.patch(&format!("{REQUESTS}/{}/approval", escaped(name)), MERGE, &patch).err()
        });
        approvals.filter(|error| !api_client::is_conflict(error)).last().map_or(Ok(()), Err)
    }

    /// Checks that the API server reaches the kubelet of a Node, as `kubectl logs` does.
    ///
    /// # Errors
    /// It does not yet.
    pub fn reach_kubelet(&self, node: &str) -> Result {
        let ask = |()| Api::new(self.paths)?.check(&format!("{}/proxy/healthz", api_client::node(node)));
        let answer = self.approve_kubelets().and_then(ask);
        answer.map_err(|error| Error::Waiting(format!("the API server does not reach kubelet on {node}: {error}")))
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
