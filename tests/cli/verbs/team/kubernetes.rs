//! A model of Kubernetes, and its laws. These files in a master's folder are its state:
//!
//! - `etc/kubernetes/admin.conf`: it has a control plane, which has run on the etcd cluster in `cache`.
//! - `containers` run on it, and `pods` among them have not been evicted.
//! - `node` is its Node, and says whether that has the control plane's label.

use super::masters::Masters;
use super::world::World;
use serde_json::{Value, json};
use std::fs;

const CONTROL_PLANE: &str = "etc/kubernetes/admin.conf";

impl Masters {
    /// Returns Kubernetes' part of a master's status.
    pub fn control_plane(&self, name: &str) -> Option<Value> {
        let unfinished = Vec::from_iter(self.paths(name).kubernetes_stale().exists().then_some("restart"));
        self.file(name, CONTROL_PLANE).exists().then(|| json!({ "unfinished": unfinished, "drift": [] }))
    }

    fn nodes(&self) -> Vec<Value> {
        let node = |number: u8| {
            let name = format!("m{number}");
            let is_master = fs::read_to_string(self.file(&name, "node")).ok()? == "labelled";
            // A former master's kubelet has lost its API server.
            let is_ready = self.is_on(&name) && self.manifest(&name)?.master(&name.parse().unwrap()).is_some();
            let addresses = [format!("10.20.0.{}", 10 + number)];
            Some(json!({ "name": name, "is_master": is_master, "is_ready": is_ready, "addresses": addresses }))
        };
        (1..100).filter_map(node).collect()
    }

    /// Answers a step of `quorate kubernetes`; a text is an error. The files of a change are kept in `configured`.
    pub fn step(&self, name: &str, request: &Value) -> Value {
        let (step, version) = (&request["step"], json!({ "minor": 34, "patch": 3 }));
        let kind = step.as_str().unwrap_or_else(|| step.as_object().unwrap().keys().next().unwrap());
        let (node, id) = (step[kind].as_str().unwrap_or_default(), self.etcd.lock().unwrap().id.to_string());
        let write = |name, file, text: &str| fs::write(self.file(name, file), text).unwrap();
        let has_control_plane = self.control_plane(name).is_some();
        match kind {
            "Survey" => {
                return json!({
                    "name": name, "holds_vip": false, "etcd_has_cluster": !self.nodes().is_empty(), "unfinished": [],
                    "control_plane": has_control_plane.then_some(&version), "kubeadm": version, "kubelet": version,
                });
            }
            "Validate" => {}
            "Init" | "Join" => {
                fs::create_dir_all(self.file(name, "etc/kubernetes/manifests")).unwrap();
                for (file, text) in [
                    (CONTROL_PLANE, "client-key-data: a"),
                    ("cache", &id),
                    ("containers", "1"),
                    ("pods", ""),
                    ("node", "labelled"),
                ] {
                    write(name, file, text);
                }
            }
            "Workers" if !has_control_plane && step[kind] == "List" => {}
            _ if !has_control_plane => return json!("this master has no control plane"),
            "Workers" => return self.serve_call(name, serde_json::from_value(step[kind].clone()).unwrap()),
            "Drain" | "RemoveNode" | "RemoveNodeIfOff" if node.starts_with('w') => return self.on_node(kind, node),
            "Nodes" if self.workers.lock().unwrap().is_api_down => return json!("the API does not answer"),
            "Nodes" => return json!(self.nodes()),
            "Keys" => return json!({ "cluster": request["cluster"], "files": {}, "settings": {} }),
            "Settings" => {
                let flag =
                    json!({ "name": "encryption-provider-config", "value": "/etc/kubernetes/pki/encryption.yaml" });
                return json!({ "ClusterConfiguration": { "apiServer": { "extraArgs": [flag] } } });
            }
            "Compare" => return json!({ "names": [], "lines": ["replace the file"], "lost": [] }),
            "Configure" => write(name, "configured", &step[kind]["files"].to_string()),
            "Apply" => write(name, "applied", step[kind].as_str().unwrap()),
            "Publish" => return json!([]),
            "Renew" => write(name, "cache", &id),
            "Restart" => {
                write(name, "cache", &id);
                return json!(fs::remove_file(self.paths(name).kubernetes_stale()).is_ok());
            }
            "Drain" => drop(fs::remove_file(self.file(node, "pods"))),
            "RemoveNodeIfOff" if self.is_on(node) => return json!("its address still answers"),
            "RemoveNode" | "RemoveNodeIfOff" => {
                if self.is_on(node) && self.file(node, "containers").exists() {
                    write(node, "ran-without-node", "");
                }
                fs::remove_file(self.file(node, "node")).unwrap();
            }
            _ => return json!("the model lacks this step"),
        }
        Value::Null
    }
}

impl World {
    /// Returns a sealed cluster that runs Kubernetes.
    pub fn with_kubernetes() -> Self {
        let world = Self::new();
        world.must("a", "quorate kubernetes up");
        world
    }

    /// Checks the state after a finished `apply`.
    pub fn check_kubernetes(&self) {
        let (manifest, live, id) = (self.in_force(), self.live(), self.masters.etcd.lock().unwrap().id);
        let has = |name: &str, file| self.masters.file(name, file).exists();
        for name in self.machines().filter(|_| has("m1", "cache")) {
            assert!(!has(&name, "ran-without-node"), "law: a Node outlasts its containers: {name}");
            assert!(has(&name, "containers") || !has(&name, "pods"), "law: pods are evicted before they stop: {name}");
            if live.contains(&name) {
                let cache = fs::read_to_string(self.masters.file(&name, "cache")).ok();
                assert_eq!(cache, Some(id.to_string()), "law: each control plane serves the present etcd: {name}");
                assert!(has(&name, "node") && has(&name, "containers"), "law: a master keeps its Node: {name}");
            } else if manifest.master(&name.parse().unwrap()).is_none() {
                let has_keys = self.masters.is_on(&name) && has(&name, CONTROL_PLANE);
                assert!(!has_keys, "law: a former master that answers is no administrator: {name}");
                let runs = self.masters.is_on(&name) && has(&name, "containers");
                assert!(!runs && !has(&name, "node"), "law: a former master leaves no container and no Node: {name}");
            }
        }
    }
}
