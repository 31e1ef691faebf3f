//! A model of the workers, and its laws. The shipped code judges their manifests, patches their Nodes and edits the claims.
//!
//! As on a master, the files `off`, `containers` and `pods` in a worker's folder are its state.

use super::masters::Masters;
use super::world::World;
use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::Digest;
use quorate_master::intake::{Mode, intake, trust_files};
use quorate_model::kubernetes::settings::merge;
use quorate_model::kubernetes::workers::claims::{Claims, Facts};
use quorate_model::kubernetes::workers::node::{Listing, WorkerNode};
use quorate_model::kubernetes::workers::{Call, Request, Task};
use quorate_model::manifest::Manifest;
use quorate_model::trust::clock::Clock;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::Arc;

const JOINED: &str = "etc/kubernetes/kubelet.conf";

#[derive(Default)]
pub struct Host {
    manifest: Option<Arc<Manifest>>,
    trust: u64,
    pub boots: usize,
    /// The image that it runs, and the one in its spare slot.
    pub image: usize,
    staged: Option<usize>,
    /// No new image boots on it.
    pub is_incompatible: bool,
    has_failed: bool,
    has_rejoined: bool,
    /// The minor release of its installed kubelet, if that is not the cluster's.
    pub kubelet: Option<u16>,
    /// A disruption budget keeps its pods.
    pub is_pinned: bool,
    server: String,
}

#[derive(Default)]
pub struct Model {
    pub hosts: BTreeMap<String, Host>,
    pub nodes: BTreeMap<String, Value>,
    pub claims: Claims,
    tokens: BTreeSet<String>,
    invitations: usize,
    /// The lead of the masters' clocks, by which leases end without a wait.
    pub ahead: SignedDuration,
    pub is_api_down: bool,
    /// The most workers that were out of service at once.
    pub most_out: usize,
    pub package_upgrades: usize,
    broken_laws: Vec<String>,
}

pub fn address(name: &str) -> String {
    let number: usize = name[1..].parse().unwrap();
    format!("10.20.{}.{}", (number - 1) / 250 + 1, (number - 1) % 250 + 1)
}

pub fn entry(name: &str) -> String {
    format!(
        "    - {{ name: {name}, address: {}, identity: {{ hostname: {name} }}, labels: {{ own: {name} }} }}",
        address(name)
    )
}

fn version() -> Value {
    json!({ "minor": 34, "patch": 3 })
}

impl Model {
    fn require(&mut self, holds: bool, law: &str, name: &str) {
        self.broken_laws.extend((!holds).then(|| format!("law: {law}: {name}")));
    }

    fn register(&mut self, name: &str) {
        let status =
            json!({ "addresses": [{ "address": address(name) }], "nodeInfo": { "kubeletVersion": "v1.34.3" } });
        self.nodes.entry(name.into()).or_insert(json!({ "metadata": { "name": name }, "status": status }));
    }

    fn patch(&mut self, name: &str, wanted: &Listing) {
        let Some(node) = self.nodes.get_mut(name) else { return };
        if let Some(patch) = WorkerNode::read(node).patch(wanted) {
            node["spec"]["taints"] = Value::Null;
            merge(node, &patch);
            node["metadata"]["labels"].as_object_mut().unwrap().retain(|_, value| !value.is_null());
        }
    }

    pub fn cordoned(&self) -> Vec<&String> {
        self.nodes.iter().filter(|(_, node)| node["spec"]["unschedulable"] == true).map(|(name, _)| name).collect()
    }
}

impl Masters {
    pub fn add_worker(&self, name: &str) {
        self.add_blank(name);
        self.workers.lock().unwrap().hosts.insert(name.into(), Host { image: 1, ..Host::default() });
    }

    /// Makes `name` a Node, as `kubeadm join` does.
    pub fn join(&self, model: &mut Model, name: &str, server: &str) {
        fs::create_dir_all(self.file(name, "etc/kubernetes")).unwrap();
        [JOINED, "containers", "pods"].iter().for_each(|file| fs::write(self.file(name, file), "1").unwrap());
        model.hosts.get_mut(name).unwrap().server = server.into();
        model.register(name);
    }

    /// Makes all workers of `manifest` up to date, without a command.
    #[allow(dead_code, reason = "the benchmark uses it")]
    pub fn settle(&self, manifest: &Arc<Manifest>) {
        let mut model = self.workers.lock().unwrap();
        for worker in &manifest.workers {
            self.join(&mut model, worker.name.as_str(), &format!("https://{}:6443", manifest.vip.addresses[0]));
            model.hosts.get_mut(worker.name.as_str()).unwrap().manifest = Some(manifest.clone());
            model.patch(worker.name.as_str(), &Listing::of(worker));
        }
    }

    fn worker_node(&self, model: &Model, name: &str) -> Option<WorkerNode> {
        let mut node = WorkerNode::read(model.nodes.get(name)?);
        node.node.is_ready =
            self.is_on(name) && self.file(name, JOINED).exists() && !self.file(name, "kubelet-is-down").exists();
        Some(WorkerNode { boot: model.hosts[name].boots.to_string(), ..node })
    }

    /// Answers a master's part of the work on workers.
    pub fn serve_call(&self, master: &str, call: Call) -> Value {
        let (manifest, mut model) = (self.manifest(master).unwrap(), self.workers.lock().unwrap());
        match call {
            _ if model.is_api_down => json!("the API does not answer"),
            Call::List => {
                let nodes: BTreeMap<_, _> =
                    model.nodes.keys().map(|name| (name, self.worker_node(&model, name))).collect();
                let (ca, endpoint) = (Digest::of(b"ca"), format!("{}:6443", manifest.vip.addresses[0]));
                json!({ "nodes": nodes, "claims": model.claims, "ca": ca, "endpoint": endpoint, "servers": [version()], "settings": {} })
            }
            Call::Node(name) => json!(self.worker_node(&model, &name)),
            Call::Mark(_, nodes) => {
                nodes.iter().for_each(|(name, wanted)| model.patch(name, wanted));
                Value::Null
            }
            Call::Invite => {
                model.invitations += 1;
                let id = model.invitations.to_string();
                model.tokens.insert(id.clone());
                json!({ "id": id, "kubeconfig": format!("https://{}:6443", manifest.vip.addresses[0]) })
            }
            Call::Withdraw(id) => {
                model.tokens.remove(&id);
                Value::Null
            }
            Call::Reach(_) => Value::Null,
            Call::Claim(edit) => {
                let (node, now) =
                    (edit.node().and_then(|name| self.worker_node(&model, name)), Timestamp::now() + model.ahead);
                match model.claims.edit(&edit, Facts { now, generation: manifest.generation, node: node.as_ref() }) {
                    Err(quorate_model::kubernetes::Error::Waiting(why)) => return json!(format!("waits: {why}")),
                    Err(error) => return json!(error.to_string()),
                    Ok(false) => {}
                    Ok(true) => {
                        let name = edit.node().unwrap();
                        model.nodes.get_mut(name).unwrap()["spec"]["unschedulable"] = false.into();
                        fs::write(self.file(name, "pods"), "").unwrap();
                    }
                }
                json!(model.claims)
            }
        }
    }

    /// Drains or deletes a worker's Node.
    pub fn on_node(&self, step: &str, name: &str) -> Value {
        let mut model = self.workers.lock().unwrap();
        let has = |file| self.file(name, file).exists();
        if step == "Drain" {
            let is_claimed = model.claims.out.contains_key(name);
            model.require(is_claimed, "a drain has a claim", name);
            model.nodes.get_mut(name).unwrap()["spec"]["unschedulable"] = true.into();
            model.most_out = model.most_out.max(model.cordoned().len());
            if model.hosts[name].is_pinned {
                return json!("waits for a disruption budget");
            }
            let _ = fs::remove_file(self.file(name, "pods"));
        } else if step == "RemoveNodeIfOff" && self.is_on(name) {
            return json!("its address still answers");
        } else {
            model.require(!self.is_on(name) || !has("containers"), "a Node outlasts its containers", name);
            model.require(!self.is_on(name) || !has("pods"), "pods are evicted before they stop", name);
            model.nodes.remove(name);
        }
        Value::Null
    }

    /// Takes in what was dropped on a worker, and answers its `request`; without one, with its status.
    pub fn on_worker(&self, name: &str, request: Option<Value>) -> Value {
        let (paths, mut model) = (self.paths(name), self.workers.lock().unwrap());
        if fs::read_dir(paths.run_drop()).unwrap().next().is_some() {
            let taken = intake(&paths, Clock { now: Timestamp::now(), trusted: true }, Mode::Store).unwrap().in_force;
            let host = model.hosts.get_mut(name).unwrap();
            host.manifest = taken.map(|it| Arc::new(it.manifest.get().clone()));
            host.trust = trust_files::roots(&paths).unwrap().current.version;
            host.manifest
                .iter()
                .for_each(|it| fs::write(paths.worker(), format!("{} {name}\n", it.cluster_id)).unwrap());
        }
        let Some(Request { task, .. }) = request.map(|it| serde_json::from_value(it).unwrap()) else {
            let manifest = model.hosts[name]
                .manifest
                .as_ref()
                .map(|it| json!({ "digest": it.digest, "generation": it.generation }));
            return json!({ "worker": { "name": name, "node": name }, "manifest": manifest });
        };
        let wanted =
            model.hosts[name].manifest.as_ref().and_then(|it| it.image.as_ref()?.version.to_string().parse().ok());
        match task {
            Task::Survey | Task::Upgrade(..) => {}
            Task::Join(invitation, _) => {
                let is_valid = model.tokens.contains(&invitation.id);
                model.require(is_valid, "a join has a token", name);
                self.join(&mut model, name, &invitation.kubeconfig);
            }
            Task::NoteRejoin => model.hosts.get_mut(name).unwrap().has_rejoined = true,
            Task::Reconnect { endpoint } => self.join(&mut model, name, &format!("https://{endpoint}")),
            Task::Stage => model.hosts.get_mut(name).unwrap().staged = wanted,
            Task::Reboot(boot) if boot == model.hosts[name].boots.to_string() => {
                model.require(!self.file(name, "pods").exists(), "a worker is drained before it reboots", name);
                let host = model.hosts.get_mut(name).unwrap();
                (host.boots, host.has_rejoined) = (host.boots + 1, false);
                host.has_failed = host.is_incompatible && host.staged.is_some();
                host.image = host.staged.take().filter(|_| !host.has_failed).unwrap_or(host.image);
            }
            Task::Reboot(_) => {}
        }
        let host = &model.hosts[name];
        let membership = json!({ "node": name, "ca": Digest::of(b"ca"), "server": host.server, "has_expired": false });
        let kubelet = host.kubelet.map_or(version(), |minor| json!({ "minor": minor, "patch": 0 }));
        let slot = if host.staged.is_some() {
            "ready"
        } else if host.has_failed {
            "failed"
        } else {
            "absent"
        };
        json!({
            "manifest": host.manifest.as_ref().map(|it| (&it.cluster_id, it.digest)), "name": name, "is_master": false,
            "trust": host.trust, "boot": host.boots.to_string(), "has_rejoined": host.has_rejoined, "settings": "Applied",
            "lacks_recovery_key": false, "kubeadm": version(), "kubelet": kubelet,
            "membership": self.file(name, JOINED).exists().then_some(membership),
            "image": { "runs": host.image.to_string(), "is_on_trial": false, "slot": slot },
        })
    }
}

impl World {
    /// Returns a cluster with so many workers. w99 has joined by hand, and is never listed.
    pub fn with_workers(count: usize) -> Self {
        let mut world = Self::with_kubernetes();
        world.masters.add_worker("w99");
        world.masters.join(&mut world.masters.workers.lock().unwrap(), "w99", "by hand");
        let entries: Vec<_> = (0..count).map(|_| world.new_worker()).collect();
        world.change("a", &format!("sed -i 's/^spec:/&\\n  workers:\\n{}/' manifest.yaml", entries.join("\\n")));
        world.must("a", "cp manifest.yaml* ../b; cp manifest.yaml* ../c");
        world
    }

    /// Returns the entry of a new, blank worker.
    pub fn new_worker(&self) -> String {
        let name = format!("w{}", self.masters.workers.lock().unwrap().hosts.len());
        self.masters.add_worker(&name);
        entry(&name)
    }

    /// Returns the workers that are off.
    pub fn dead_workers(&self) -> Vec<String> {
        let all = self.masters.workers.lock().unwrap().hosts.keys().cloned().collect::<Vec<_>>();
        all.into_iter().filter(|name| !self.masters.is_on(name)).collect()
    }

    /// Ends the leases and tokens of an interrupted run, as time does.
    pub fn let_time_pass(&self) {
        let mut model = self.masters.workers.lock().unwrap();
        model.ahead += SignedDuration::from_secs(31);
        model.tokens.clear();
    }

    /// Checks the state after a finished `apply`.
    pub fn check_workers(&self) {
        let (manifest, model) = (self.in_force(), self.masters.workers.lock().unwrap());
        assert_eq!(model.broken_laws, [""; 0]);
        assert!(model.tokens.is_empty(), "law: no token outlasts its join");
        for (name, host) in &model.hosts {
            let (node, has) = (self.masters.worker_node(&model, name), |file| self.masters.file(name, file).exists());
            assert!(!has("run/quorate/drop/node.pem"), "law: a worker gets no key: {name}");
            match manifest.worker(&name.parse().unwrap()) {
                _ if name == "w99" => assert!(
                    has("pods") && node.is_some_and(|it| it.listing.is_none() && !it.is_cordoned),
                    "law: a Node that was never listed is left alone"
                ),
                None => assert!(
                    node.is_none() && (has("off") || !has("containers")),
                    "law: a former worker leaves nothing: {name}"
                ),
                Some(_) if has("off") => {}
                Some(worker) => {
                    let node = node.unwrap_or_else(|| panic!("law: a listed worker has a Node"));
                    assert!(
                        !node.is_cordoned && !model.claims.out.contains_key(name),
                        "law: no worker stays out: {name}"
                    );
                    assert_eq!(node.marks, worker.marks, "law: a Node has its labels and taints");
                    assert_eq!(
                        host.manifest.as_ref().unwrap().digest,
                        manifest.digest,
                        "law: a worker catches up: {name}"
                    );
                    assert!(
                        host.server.contains(&format!("{}:", manifest.vip.addresses[0])),
                        "law: kubelet follows the VIP"
                    );
                    let image = manifest.image.as_ref().map_or("1".into(), |it| it.version.to_string());
                    assert_eq!(host.image.to_string(), image, "law: a worker runs the image: {name}");
                    assert!(
                        host.boots < host.image + model.package_upgrades,
                        "law: a worker reboots once for an image or packages: {name}"
                    );
                }
            }
        }
    }
}
