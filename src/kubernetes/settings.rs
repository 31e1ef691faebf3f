//! kubeadm's configuration: the user's documents, completed by the values that the manifest decides.

use super::version::Version;
use super::{Error, Result, documents, items};
use crate::foreign;
use crate::manifest::parse::API_PORT;
use crate::manifest::{Manifest, Master};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The kind of the settings that all masters share.
pub const CLUSTER: &str = "ClusterConfiguration";
/// The kind of kubelet's settings.
pub const KUBELET: &str = "KubeletConfiguration";
const PROXY: &str = "KubeProxyConfiguration";
const INIT: &str = "InitConfiguration";
const JOIN: &str = "JoinConfiguration";
const UPGRADE: &str = "UpgradeConfiguration";
/// The key of quorate's own choices, which reach joining masters and backups with kubeadm's documents.
const OWN: &str = "quorate";
const API_VERSION: &str = "kubeadm.k8s.io/v1beta4";

/// Fields that differ between masters, hold secrets, or would move files that quorate reads.
const RESERVED: [&str; 8] = [
    "/localAPIEndpoint/advertiseAddress",
    "/nodeRegistration/name",
    "/controlPlane",
    "/discovery",
    "/certificateKey",
    "/bootstrapTokens",
    "/etcd/local",
    "/dryRun",
];
/// Fields that may only repeat the manifest's value, if it has one.
const DECIDED: [&str; 5] =
    ["/controlPlaneEndpoint", "/etcd", "/networking/podSubnet", "/networking/serviceSubnet", "/certificatesDir"];

/// The API server's flags that would break a master, each with its harmless values and what to do instead.
const API_FLAGS: [(&str, &[&str], &str); 5] = [
    ("advertise-address", &[], "each master advertises its address from the manifest"),
    ("bind-address", &["0.0.0.0", "::"], "the server has to answer at the VIP and on loopback"),
    ("secure-port", &[], "write the port into 'spec.api.port' of the manifest"),
    ("etcd-servers", &[], "each server uses its own master's member"),
    (
        "anonymous-auth",
        &["true"],
        "the health probes are anonymous, so limit that access with 'authentication-config' (docs/kubernetes.md#which-probe)",
    ),
];

/// kubeadm's documents by kind.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings(pub BTreeMap<String, Value>);

impl Settings {
    /// Reads a file for kubeadm's `--config`.
    ///
    /// # Errors
    /// A document is malformed, repeated, or of another kind or version.
    pub fn read(text: &str) -> Result<Self> {
        let mut settings = Self::default();
        for document in documents(text)? {
            let kind = foreign::line(document["kind"].as_str().unwrap_or_default());
            let kinds = [CLUSTER, INIT, JOIN, UPGRADE, KUBELET, PROXY];
            if !kinds.contains(&kind.as_str()) {
                return Err(Error::Refused(format!("a document has the kind '{kind}'; use {}", kinds.join(", "))));
            }
            if kind != KUBELET && kind != PROXY && document["apiVersion"] != API_VERSION {
                return Err(Error::Refused(format!(
                    "{kind} needs 'apiVersion: {API_VERSION}'; 'kubeadm config migrate' converts an older file"
                )));
            }
            if settings.0.insert(kind.clone(), document).is_some() {
                return Err(Error::Refused(format!("{kind} appears twice; merge the two documents")));
            }
        }
        if settings.0.is_empty() {
            return Err(Error::Refused("it has no YAML document; write kubeadm's settings into it".into()));
        }
        Ok(settings)
    }

    /// Checks the user's settings against those that `quorate kubeadm` has `generated`.
    ///
    /// # Errors
    /// They set a field that quorate decides.
    pub fn check(&self, generated: &Self) -> Result {
        let mut own = generated.of(CLUSTER);
        merge(&mut own, &json!({ "certificatesDir": "/etc/kubernetes/pki" }));
        for (kind, document) in &self.0 {
            let differs = |at: &&str| document.pointer(at).zip(own.pointer(at)).is_some_and(|(a, b)| a != b);
            let reserved = RESERVED.into_iter().find(|at| document.pointer(at).is_some());
            let node_ip = items(&document["nodeRegistration"]["kubeletExtraArgs"]).any(|it| it["name"] == "node-ip");
            if let Some(at) = reserved.or(DECIDED.into_iter().find(differs)).or(node_ip.then_some("/node-ip")) {
                let field = at[1..].replace('/', ".");
                let instead = match at {
                    "/controlPlaneEndpoint" => ", and write a DNS name into 'spec.api.endpoint' of the manifest",
                    "/networking/podSubnet" | "/networking/serviceSubnet" => {
                        ", or change 'spec.networks' of the manifest"
                    }
                    _ => "",
                };
                return Err(Error::Refused(format!(
                    "{kind} sets '{field}', which quorate decides; remove it{instead}"
                )));
            }
        }
        let is_harmful = |name, harmless: &[&str]| self.api_flag(name).is_some_and(|value| !harmless.contains(&value));
        match API_FLAGS.into_iter().find(|(name, harmless, _)| is_harmful(name, harmless)) {
            Some((name, _, why)) => Err(Error::Refused(format!("remove '{name}' from 'apiServer.extraArgs': {why}"))),
            None => Ok(()),
        }
    }

    /// Returns these settings with the documents of `newer` in place of their own.
    pub fn with(mut self, newer: &Self) -> Self {
        self.0.extend(newer.0.clone());
        self
    }

    /// Returns whether masters take ordinary pods.
    pub fn is_schedulable(&self) -> bool {
        self.0.get(OWN).is_some_and(|own| own["schedulable"] == true)
    }

    /// Records whether masters take ordinary pods.
    pub fn set_schedulable(&mut self, is_schedulable: bool) {
        merge(self.0.entry(OWN.into()).or_default(), &json!({ "schedulable": is_schedulable }));
    }

    /// Returns the API server's `--etcd-prefix`, if the settings have one.
    pub fn etcd_prefix(&self) -> Option<&str> {
        self.api_flag("etcd-prefix")
    }

    /// Returns the last value of one of the API server's flags. One that is no string is empty.
    fn api_flag(&self, name: &str) -> Option<&str> {
        let flag = items(&self.0.get(CLUSTER)?["apiServer"]["extraArgs"]).filter(|it| it["name"] == name).last()?;
        Some(flag["value"].as_str().unwrap_or_default())
    }

    /// Returns the directory of kubeadm's patches.
    pub fn patches(&self) -> Option<&str> {
        self.0.get(INIT)?["patches"]["directory"].as_str()
    }

    /// Returns the file for `kubeadm upgrade`, which forgets patches that it is not given again.
    pub fn upgrade(&self, to: Version) -> String {
        let patches = self.patches().map(|directory| json!({ "directory": directory }));
        let mut upgrade = json!({ "apply": { "patches": patches }, "node": { "patches": patches } });
        merge(&mut upgrade, &self.of(UPGRADE));
        merge(&mut upgrade, &json!({ "apply": { "kubernetesVersion": to.to_string() } }));
        upgrade.to_string()
    }

    fn of(&self, kind: &str) -> Value {
        self.0.get(kind).cloned().unwrap_or_else(|| json!({ "apiVersion": API_VERSION, "kind": kind }))
    }
}

/// The values that the manifest and the host give one master.
#[derive(Debug)]
pub struct Site<'a> {
    /// The manifest in force.
    pub manifest: &'a Manifest,
    /// This master.
    pub me: &'a Master,
    /// The output of `quorate kubeadm`.
    pub generated: Settings,
}

impl Site<'_> {
    /// Returns the file for `kubeadm init`. Without a version, kubeadm would ask the internet for one.
    pub fn init(&self, settings: &Settings, kubeadm: Version, skip: &[&str]) -> String {
        let mut cluster = json!({ "kubernetesVersion": kubeadm.to_string() });
        merge(&mut cluster, &settings.of(CLUSTER));
        let mut generated = self.generated.of(CLUSTER);
        if let Some(flags) = generated.pointer_mut("/apiServer/extraArgs").and_then(Value::as_array_mut) {
            flags.retain(|flag| flag["name"].as_str().and_then(|name| settings.api_flag(name)).is_none());
        }
        merge(&mut cluster, &generated);
        let mut init = settings.of(INIT);
        merge(&mut init, &self.registration(skip));
        // kubeadm always creates a token. Masters join without it.
        merge(&mut init, &json!({ "localAPIEndpoint": self.endpoint(), "bootstrapTokens": [{ "ttl": "1m" }] }));
        let components = [KUBELET, PROXY].into_iter().filter_map(|kind| settings.0.get(kind));
        [&init, &cluster].into_iter().chain(components).map(|document| format!("---\n{document}\n")).collect()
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
        join["controlPlane"] = json!({ "localAPIEndpoint": self.endpoint() });
        join["discovery"] = json!({ "file": { "kubeConfigPath": kubeconfig } });
        join.to_string()
    }

    /// Returns the URL of the API server of `master`.
    pub fn server(&self, master: &Master) -> String {
        format!("https://{}", std::net::SocketAddr::new(master.address, self.port()))
    }

    fn port(&self) -> u16 {
        self.manifest.api.as_ref().map_or(API_PORT, |api| api.port)
    }

    fn endpoint(&self) -> Value {
        json!({ "advertiseAddress": self.me.address, "bindPort": self.port() })
    }

    fn registration(&self, skip: &[&str]) -> Value {
        let own = self.me.address;
        let network = self.manifest.host.as_ref().and_then(|host| host.networks.get(&self.me.name));
        let mut further = network.into_iter().flat_map(|network| &network.addresses).map(ipnet::IpNet::addr);
        let other = further.find(|address| address.is_ipv4() != own.is_ipv4());
        let addresses = other.map_or_else(|| own.to_string(), |other| format!("{own},{other}"));
        let flags = json!([{ "name": "node-ip", "value": addresses }]);
        json!({ "nodeRegistration": { "name": self.me.name, "kubeletExtraArgs": flags }, "skipPhases": skip })
    }
}

/// Lays `over` on `base`: mappings merge, lists gain the missing items, and other values are replaced.
pub(super) fn merge(base: &mut Value, over: &Value) {
    match (base, over) {
        (Value::Object(base), Value::Object(over)) => {
            over.iter().for_each(|(key, value)| merge(base.entry(key).or_insert(Value::Null), value));
        }
        (Value::Array(base), Value::Array(over)) => {
            base.retain(|item| !over.contains(item));
            base.extend_from_slice(over);
        }
        (base, over) => *base = over.clone(),
    }
}
