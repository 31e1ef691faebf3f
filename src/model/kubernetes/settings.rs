//! kubeadm's configuration: the user's documents, completed by the values that the manifest decides.

use super::version::Version;
use super::{Result, Upgrade, documents, encryption, hardening, items};
use crate::manifest::role::Server;
use crate::manifest::{Manifest, Master, api};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

/// The kind of the settings that all masters share.
pub const CLUSTER: &str = "ClusterConfiguration";
/// The kind of kubelet's settings.
pub const KUBELET: &str = "KubeletConfiguration";
/// The kind of kube-proxy's settings.
pub const PROXY: &str = "KubeProxyConfiguration";
/// The kind of the first master's own settings.
pub const INIT: &str = "InitConfiguration";
pub(super) const JOIN: &str = "JoinConfiguration";
pub(super) const UPGRADE: &str = "UpgradeConfiguration";
/// The key of quorate's own choices, which reach joining masters and backups with kubeadm's documents.
const OWN: &str = "quorate";
pub(super) const API_VERSION: &str = "kubeadm.k8s.io/v1beta4";
/// The folder of kubeadm's certificates.
pub const PKI: &str = "/etc/kubernetes/pki";

const LEADER_TIMES: [&str; 3] =
    ["leader-elect-lease-duration", "leader-elect-renew-deadline", "leader-elect-retry-period"];

/// kubeadm's documents by kind.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings(pub BTreeMap<String, Value>);

impl Settings {
    /// Reads documents that quorate has generated. [`super::input`] reads those of users.
    ///
    /// # Errors
    /// The text is no YAML.
    pub fn read(text: &str) -> Result<Self> {
        let by_kind = |document: Value| (document["kind"].as_str().unwrap_or_default().to_owned(), document);
        Ok(Self(documents(text)?.into_iter().map(by_kind).collect()))
    }

    /// Returns these settings with the documents of `newer` in place of their own. quorate's own choices add up.
    pub fn with(mut self, newer: &Self) -> Self {
        for (kind, document) in &newer.0 {
            match kind.as_str() {
                OWN => self.choose(document),
                _ => drop(self.0.insert(kind.clone(), document.clone())),
            }
        }
        self
    }

    /// Returns whether masters take ordinary pods.
    pub fn is_schedulable(&self) -> bool {
        self.0.get(OWN).is_some_and(|own| own["schedulable"] == true)
    }

    /// Records whether masters take ordinary pods.
    pub fn set_schedulable(&mut self, is_schedulable: bool) {
        self.choose(&json!({ "schedulable": is_schedulable }));
    }

    /// Returns whether the cluster was created with the defaults of `spec.api.hardened`.
    pub fn is_hardened(&self) -> bool {
        self.0.get(OWN).is_some_and(|own| own["hardened"] == true)
    }

    /// Records that the cluster has the defaults of `spec.api.hardened`.
    pub fn harden(&mut self) {
        self.choose(&json!({ "hardened": true }));
    }

    /// Returns whether the cluster was created with `spec.api.kubeletCertificates`.
    pub fn verifies_kubelets(&self) -> bool {
        self.0.get(OWN).is_some_and(|own| own["verifiesKubelets"] == true)
    }

    /// Has kubelets request serving certificates and the API servers verify them, unless the user's settings forbid that.
    pub fn verify_kubelets(&mut self) {
        if self.of(KUBELET)["serverTLSBootstrap"] != false {
            self.choose(&json!({ "verifiesKubelets": true }));
        }
    }

    /// Returns the endpoint's DNS name, if that came from the manifest.
    pub fn endpoint_name(&self) -> Option<&str> {
        self.0.get(OWN)?["endpoint"].as_str()
    }

    /// Records the manifest's name for the endpoint.
    pub fn set_endpoint_name(&mut self, manifest: &Manifest) {
        self.choose(&json!({ "endpoint": manifest.api.as_ref().and_then(|api| api.endpoint.as_ref()) }));
    }

    /// Returns the paths of the files that the user has delivered.
    pub fn files(&self) -> impl Iterator<Item = &str> {
        self.0.get(OWN).into_iter().flat_map(|own| items(&own["files"])).filter_map(Value::as_str)
    }

    /// Records more of them, so that joins and backups include them.
    pub fn add_files(&mut self, files: &super::change::Files) {
        self.choose(&json!({ "files": files.0.keys().collect::<Vec<_>>() }));
    }

    fn choose(&mut self, choice: &Value) {
        merge(self.0.entry(OWN.into()).or_default(), choice);
    }

    /// Returns the `controlPlaneEndpoint`.
    pub fn endpoint(&self) -> Option<&str> {
        self.0.get(CLUSTER)?["controlPlaneEndpoint"].as_str().filter(|endpoint| !endpoint.is_empty())
    }

    /// Returns the pod ranges, as a list with commas.
    pub fn pod_ranges(&self) -> Option<&str> {
        let cluster = self.0.get(CLUSTER)?;
        let flag = items(&cluster["controllerManager"]["extraArgs"]).find(|flag| flag["name"] == "cluster-cidr");
        flag.map_or(&cluster["networking"]["podSubnet"], |flag| &flag["value"]).as_str().filter(|it| !it.is_empty())
    }

    /// Returns the further names of the API servers' certificates.
    pub fn names(&self) -> Vec<String> {
        items(&self.of(CLUSTER)["apiServer"]["certSANs"]).filter_map(Value::as_str).map(str::to_owned).collect()
    }

    /// Gives the API server the encryption configuration that an edit by hand has given it, so that a restore has it.
    pub fn use_encryption(&mut self, value: &str, on_host: &Path) {
        if self.api_flag(encryption::FLAG) != Some(value) && self.patches().is_none() {
            let volume = json!({ "name": "encryption", "hostPath": on_host, "mountPath": value, "readOnly": true });
            let volumes: Vec<_> = (!Path::new(value).starts_with(PKI)).then_some(volume).into_iter().collect();
            let flags = [json!({ "name": encryption::FLAG, "value": value })];
            self.amend(CLUSTER, &json!({ "apiServer": { "extraArgs": flags, "extraVolumes": volumes } }));
        }
    }

    /// Lays `over` on the document of this kind.
    pub fn amend(&mut self, kind: &str, over: &Value) {
        let mut document = self.of(kind);
        merge(&mut document, over);
        self.0.insert(kind.into(), document);
    }

    /// Returns the API server's `--etcd-prefix`, if the settings have one.
    pub fn etcd_prefix(&self) -> Option<&str> {
        self.api_flag("etcd-prefix")
    }

    /// Returns the last value of one of the API server's flags. One that is no string is empty.
    pub fn api_flag(&self, name: &str) -> Option<&str> {
        let flag = items(&self.0.get(CLUSTER)?["apiServer"]["extraArgs"]).filter(|it| it["name"] == name).last()?;
        Some(flag["value"].as_str().unwrap_or_default())
    }

    /// Returns the directory of kubeadm's patches.
    pub fn patches(&self) -> Option<&str> {
        self.0.get(INIT)?["patches"]["directory"].as_str()
    }

    /// Returns the file for `kubeadm upgrade`, which forgets patches that it is not given again.
    pub fn upgrade(&self, to: Version) -> Value {
        let patches = self.patches().map(|directory| json!({ "directory": directory }));
        let mut upgrade = json!({ "apply": { "patches": patches }, "node": { "patches": patches } });
        merge(&mut upgrade, &self.of(UPGRADE));
        merge(&mut upgrade, &json!({ "apply": { "kubernetesVersion": to.to_string() } }));
        upgrade
    }

    /// Returns these settings of the cluster as kubeadm writes static pods from them in an `upgrade` with the `given`
    /// ones. None if those ask it to leave out a part of its work.
    pub fn after_upgrade(mut self, given: &Self, upgrade: Upgrade) -> Option<Self> {
        let own = &given.upgrade(upgrade.to)[if upgrade.is_first { "apply" } else { "node" }];
        let is_whole =
            items(&own["skipPhases"]).next().is_none() && own["dryRun"] != true && own["certificateRenewal"] != false;
        self.amend(CLUSTER, &json!({ "kubernetesVersion": upgrade.to.to_string() }));
        self.amend(INIT, &json!({ "patches": own["patches"] }));
        is_whole.then_some(self)
    }

    /// Returns the document of this kind, or an empty one.
    pub fn of(&self, kind: &str) -> Value {
        self.0.get(kind).cloned().unwrap_or_else(|| json!({ "apiVersion": API_VERSION, "kind": kind }))
    }
}

/// The values that the manifest and the host give one master.
#[derive(Debug)]
pub struct Site<'a> {
    /// The manifest in force.
    pub manifest: &'a Manifest,
    /// This master.
    pub me: Server<'a>,
    /// The output of `quorate kubeadm`.
    pub generated: Settings,
}

impl Site<'_> {
    /// Returns the `ClusterConfiguration`. Without a version, kubeadm would ask the internet for one.
    pub fn cluster(&self, settings: &Settings, kubeadm: Version) -> Value {
        let mut cluster = json!({ "kubernetesVersion": kubeadm.to_string() });
        merge(&mut cluster, &settings.of(CLUSTER));
        let mut generated = self.generated.of(CLUSTER);
        if settings.is_hardened() {
            merge(&mut generated, &hardening::defaults());
        }
        if settings.verifies_kubelets() {
            let flag = json!({ "name": "kubelet-certificate-authority", "value": format!("{PKI}/ca.crt") });
            merge(&mut generated, &json!({ "apiServer": { "extraArgs": [flag] } }));
        }
        // The user's flags, volumes and cluster name replace ours.
        for at in
            ["apiServer/extraArgs", "apiServer/extraVolumes", "controllerManager/extraArgs", "scheduler/extraArgs"]
        {
            let at = format!("/{at}");
            if let Some((Value::Array(ours), theirs)) = generated.pointer_mut(&at).zip(cluster.pointer(&at)) {
                let is_same = |one: &Value, other: &Value| {
                    // The three times of a leader election must fit each other.
                    let is_timing = |it: &Value| LEADER_TIMES.iter().any(|name| it["name"] == *name);
                    (is_timing(one) && is_timing(other))
                        || one["name"] == other["name"]
                        || one.get("mountPath").is_some_and(|it| *it == other["mountPath"])
                };
                ours.retain(|item| !items(theirs).any(|it| is_same(item, it)));
            }
        }
        if let Some(name) = cluster.get("clusterName") {
            generated["clusterName"] = name.clone();
        }
        cluster["etcd"] = Value::Null;
        merge(&mut cluster, &generated);
        cluster
    }

    /// Returns the file for `kubeadm init`.
    pub fn init(&self, settings: &Settings, kubeadm: Version, skip: &[&str]) -> String {
        self.init_with(&self.cluster(settings, kubeadm), settings, skip)
    }

    /// Returns the same file with this `ClusterConfiguration`.
    pub fn init_with(&self, cluster: &Value, settings: &Settings, skip: &[&str]) -> String {
        let mut init = settings.of(INIT);
        merge(&mut init, &self.registration(skip));
        // kubeadm always creates a token. Masters join without it.
        merge(&mut init, &json!({ "localAPIEndpoint": self.endpoint(), "bootstrapTokens": [{ "ttl": "1m" }] }));
        let mut settings = settings.clone();
        if settings.verifies_kubelets() {
            settings
                .amend(KUBELET, &json!({ "apiVersion": "kubelet.config.k8s.io/v1beta1", "serverTLSBootstrap": true }));
        }
        let components = [KUBELET, PROXY].into_iter().filter_map(|kind| settings.0.get(kind));
        [&init, cluster].into_iter().chain(components).map(|document| format!("---\n{document}\n")).collect()
    }

    /// Returns the file for commands that only sign certificates. They may run with a kubeadm of another version.
    pub fn signing(&self, settings: &Settings, kubeadm: Version) -> String {
        let mut cluster = settings.of(CLUSTER);
        merge(&mut cluster, &json!({ "kubernetesVersion": kubeadm.to_string(), "featureGates": null }));
        self.init(&Settings([(CLUSTER.into(), cluster)].into()), kubeadm, &[])
    }

    /// Returns the file for `kubeadm join`, which finds the cluster by `kubeconfig`.
    pub fn join(&self, settings: &Settings, kubeconfig: &str, skip: &[&str]) -> String {
        let (init, mut join) = (settings.of(INIT), json!({}));
        for key in ["nodeRegistration", "patches", "timeouts"] {
            join[key] = init[key].clone();
        }
        merge(&mut join, &settings.of(JOIN));
        merge(&mut join, &self.registration(skip));
        merge(&mut join, &json!({ "controlPlane": { "localAPIEndpoint": self.endpoint() } }));
        join["discovery"] = json!({ "file": { "kubeConfigPath": kubeconfig } });
        join.to_string()
    }

    /// Returns the URL of the API server of `master`.
    pub fn server(&self, master: &Master) -> String {
        format!("https://{}", std::net::SocketAddr::new(master.address, self.port()))
    }

    /// Returns whether this API `server` has the manifest's address and port.
    pub fn is_endpoint_of(&self, server: &Value) -> bool {
        let has = |flag, value: String| super::pod::flag(server, flag) == Some(&value);
        has("advertise-address", self.me.address.to_string()) && has("secure-port", self.port().to_string())
    }

    fn port(&self) -> u16 {
        api::port(self.manifest)
    }

    fn endpoint(&self) -> Value {
        json!({ "advertiseAddress": self.me.address, "bindPort": self.port() })
    }

    /// Returns the value of kubelet's `--node-ip`.
    pub fn node_ip(&self) -> String {
        node_ip(self.me.address, self.manifest.host.as_ref().and_then(|host| host.networks.get(&self.me.name)))
    }

    fn registration(&self, skip: &[&str]) -> Value {
        let flags = json!([{ "name": "node-ip", "value": self.node_ip() }]);
        json!({ "nodeRegistration": { "name": self.me.name, "kubeletExtraArgs": flags }, "skipPhases": skip })
    }
}

/// Returns kubelet's `--node-ip` for a host with the address `own`: that, and one of the other family.
pub(super) fn node_ip(own: std::net::IpAddr, network: Option<&crate::manifest::host::Network>) -> String {
    let mut further = network.into_iter().flat_map(|network| &network.addresses).map(ipnet::IpNet::addr);
    let other = further.find(|address| address.is_ipv4() != own.is_ipv4());
    other.map_or_else(|| own.to_string(), |other| format!("{own},{other}"))
}

/// Lays `over` on `base`: mappings merge, lists gain the missing items, and other values are replaced.
pub fn merge(base: &mut Value, over: &Value) {
    match (base, over) {
        (Value::Object(base), Value::Object(over)) => {
            over.iter().for_each(|(key, value)| merge(base.entry(key).or_insert(Value::Null), value));
        }
        (Value::Array(base), Value::Array(over)) => {
            let missing: Vec<_> = over.iter().filter(|item| !base.contains(item)).cloned().collect();
            base.extend(missing);
        }
        (base, over) => *base = over.clone(),
    }
}
