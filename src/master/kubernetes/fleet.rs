//! A master's part of the work on workers: their tokens, their Nodes, and the record of those that are out of service.

use super::{Local, SYSTEM, eviction, files, pods, programs};
use crate::api_client::{self, Api, MERGE};
use quorate_base::clock::now;
use quorate_model::kubernetes::workers::claims::{self, Claims, Edit, Facts, OBJECT};
use quorate_model::kubernetes::workers::node::{Listing, WorkerNode};
use quorate_model::kubernetes::workers::{self, Call, Fleet, Invitation};
use quorate_model::kubernetes::{Error, Result, document, endpoint, items};
use serde_json::{Value, json};

/// The attempts at a write that fails if the object has changed since it was read.
const ATTEMPTS: usize = 10;

impl Local<'_> {
    /// Carries out `call`, and returns its answer.
    ///
    /// # Errors
    /// The API does not answer, or refuses.
    pub fn serve(&self, call: Call) -> Result<Value> {
        match call {
            Call::List => return Ok(json!(self.is_member()?.then(|| self.fleet()).transpose()?)),
            Call::Node(name) => return Ok(json!(self.worker_node(&name)?.0)),
            Call::Invite => return Ok(json!(self.invite()?)),
            Call::Claim(edit) => return Ok(json!(until_stored(|| self.edit_claims(&edit))?)),
            Call::Withdraw(id) => self.kubeadm_token(&["delete", &id]).map(drop)?,
            Call::Reach(name) => self.reach_kubelet(&name).map_err(|error| self.blame_proxy(&name).unwrap_or(error))?,
            Call::Mark(generation, nodes) => {
                claims::check_generation(generation, self.site.manifest.generation)?;
                // One Node's failure does not keep the others from their labels.
                let marked = nodes.iter().map(|(name, wanted)| until_stored(|| self.mark(name, wanted)));
                marked.fold(Ok(()), Result::and)?;
            }
        }
        Ok(Value::Null)
    }

    /// Returns the error that no wait ends, if this master's API server sends its requests for `node` to a proxy.
    fn blame_proxy(&self, node: &str) -> Option<Error> {
        let server = pods::read(self.paths, pods::API_SERVER).ok()??;
        let node = WorkerNode::read(&Api::new(self.paths).ok()?.get(&api_client::node(node)).ok()?);
        let address = node.addresses.iter().find(|it| quorate_model::kubernetes::proxy::is_proxied(&server, **it))?;
        Some(Error::Refused(format!("the API servers send their requests for {address} to the proxy")))
    }

    fn fleet(&self) -> Result<Fleet> {
        let (nodes, settings) = (Api::new(self.paths)?.get("/api/v1/nodes")?, self.current_settings()?);
        Ok(Fleet {
            nodes: items(&nodes["items"]).map(WorkerNode::read).map(|node| (node.name.clone(), node)).collect(),
            claims: self.claims()?.0,
            ca: super::certificates::authority(self.paths)?,
            endpoint: settings
                .endpoint()
                .map_or_else(|| endpoint::wanted(self.site.manifest, &settings), str::to_owned),
            servers: pods::server_versions(self.paths)?,
            settings: workers::shared(&settings),
        })
    }

    /// Returns a Node and its resource version.
    fn worker_node(&self, name: &str) -> Result<(Option<WorkerNode>, Value)> {
        let object = Api::new(self.paths)?.find(&api_client::node(name))?;
        Ok(((!object.is_null()).then(|| WorkerNode::read(&object)), object["metadata"]["resourceVersion"].clone()))
    }

    fn mark(&self, name: &str, wanted: &Listing) -> Result {
        let (node, version) = self.worker_node(name)?;
        let Some(mut patch) = node.filter(|it| !it.is_master).and_then(|it| it.patch(wanted)) else { return Ok(()) };
        patch["metadata"]["resourceVersion"] = version;
        Api::new(self.paths)?.patch(&api_client::node(name), MERGE, &patch)
    }

    fn kubeadm_token(&self, words: &[&str]) -> Result<String> {
        let admin = format!("--kubeconfig={}", self.paths.kubernetes().join("admin.conf").display());
        programs::run("kubeadm", &[&["token"], words, &[&admin]].concat())
    }

    fn invite(&self) -> Result<Invitation> {
        let admin = document(&files::required(&self.paths.kubernetes().join("admin.conf"))?)?;
        let mut cluster = admin["clusters"][0]["cluster"].clone();
        if let Some(stored) = self.stored()?.endpoint() {
            cluster["server"] = endpoint::url(stored).into();
        }
        let token = self.kubeadm_token(&["create", "--ttl=10m", "--description=quorate joins a worker"])?;
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "join",
            "clusters": [{ "name": "join", "cluster": cluster }],
            "users": [{ "name": "join", "user": { "token": token.trim() } }],
            "contexts": [{ "name": "join", "context": { "cluster": "join", "user": "join" } }],
        });
        let (id, _) = token.trim().split_once('.').ok_or_else(|| Error::Failed("kubeadm printed no token".into()))?;
        Ok(Invitation { id: id.into(), kubeconfig: kubeconfig.to_string() })
    }

    /// Returns the claims and their resource version.
    fn claims(&self) -> Result<(Claims, Value)> {
        let object = Api::new(self.paths)?.find(&format!("{SYSTEM}/configmaps/{OBJECT}"))?;
        let mut claims: Claims = serde_json::from_str(object["data"][OBJECT].as_str().unwrap_or("{}")).map_err(|_| {
            Error::Failed(format!(
                "the ConfigMap {OBJECT} is damaged; run 'kubectl -n kube-system delete configmap {OBJECT}', and uncordon \
                 the workers that it named"
            ))
        })?;
        claims.expire(now());
        Ok((claims, object["metadata"]["resourceVersion"].clone()))
    }

    fn edit_claims(&self, edit: &Edit) -> Result<Claims> {
        let (mut claims, version) = self.claims()?;
        let node = edit.node().map(|name| self.worker_node(name)).transpose()?.and_then(|(node, _)| node);
        let facts = Facts { now: now(), generation: self.site.manifest.generation, node: node.as_ref() };
        let api = Api::new(self.paths)?;
        if claims.edit(edit, facts)? {
            eviction::cordon(&api, edit.node().unwrap_or_default(), false)?;
        }
        let (metadata, data) =
            (json!({ "name": OBJECT, "resourceVersion": version }), json!({ OBJECT: json!(claims).to_string() }));
        let object = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data });
        match version.is_null() {
            true => api.create(&format!("{SYSTEM}/configmaps"), &object).map(drop)?,
            false => api.patch(&format!("{SYSTEM}/configmaps/{OBJECT}"), MERGE, &object)?,
        }
        Ok(claims)
    }
}

/// Repeats `write` while another writer came first. After many such conflicts, the workstation asks again later.
pub(super) fn until_stored<T>(write: impl Fn() -> Result<T>) -> Result<T> {
    for _ in 0..ATTEMPTS {
        match write() {
            Err(error) if api_client::is_conflict(&error) => {}
            ended => return ended,
        }
    }
    Err(Error::Waiting("other clients keep changing the same object".into()))
}
