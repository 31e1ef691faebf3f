//! Finds the unit or static pod behind a running program, and the address at which clients reach the API.

use super::flags::authorities;
use super::{ADMIN_CONF, Error, Result, pod};
use crate::process::{self, Process};
use quorate_model::manifest::migration::Service;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

/// The static pods of this host, by file.
#[derive(Debug)]
pub struct Pods(BTreeMap<PathBuf, Value>);

fn yaml(file: &Path) -> Option<Value> {
    pod::parse(str::from_utf8(&quorate_base::limited::read(file, 1 << 20).ok()?).ok()?).ok()
}

/// Returns the addresses of `HOST:PORT`; none if the name does not resolve.
pub fn resolve(authority: &str) -> Vec<SocketAddr> {
    authority.to_socket_addrs().into_iter().flatten().collect()
}

/// Returns the API's endpoint as `HOST:PORT`, from the current context of kubeadm's admin.conf.
pub fn endpoint() -> Option<String> {
    let file = yaml(Path::new(ADMIN_CONF))?;
    let named = |list: &str, name: &Value| file[list].as_array()?.iter().find(|it| it["name"] == *name);
    let current =
        named("contexts", &file["current-context"]).and_then(|it| named("clusters", &it["context"]["cluster"]));
    let host = authorities(current.unwrap_or(&file["clusters"][0])["cluster"]["server"].as_str()?).next()?;
    Some(if host.contains(':') && !host.ends_with(']') { host.to_owned() } else { format!("{host}:443") })
}

/// Returns the one process of a program, if it runs.
///
/// # Errors
/// Two run.
pub fn only(mut processes: impl Iterator<Item = Process>) -> Result<Option<Process>> {
    match (processes.next(), processes.next()) {
        (Some(one), Some(other)) => {
            Err(Error::Refused(format!("both {one} and {other} could be this cluster's; stop the one that is not")))
        }
        (one, _) => Ok(one),
    }
}

/// Returns the control plane's addresses, given the variables of a kube-vip.
fn kube_vip_addresses(variable: impl Fn(&str) -> Option<String>) -> Vec<IpAddr> {
    let listed = variable("address")
        .or(variable("vip_address"))
        .filter(|_| variable("cp_enable").is_none_or(|it| it != "false"));
    let hosts = listed.iter().flat_map(|listed| listed.split(',')).map(str::trim);
    hosts.flat_map(|host| (host, 0).to_socket_addrs().into_iter().flatten()).map(|at| at.ip()).collect()
}

/// Returns a process of the pod in `file` that holds VIPs. A DaemonSet of the same program has other variables.
pub(super) fn vip_process(file: &Path) -> Option<Process> {
    let pod = yaml(file)?;
    ["keepalived", "kube-vip"].into_iter().find_map(|program| {
        let container = pod::container(&pod, program)?;
        process::named(program).find(|process| {
            own_unit(program, *process).is_none()
                && pod::variables(container).all(|(name, value)| process.variable(name).as_deref() == Some(value))
        })
    })
}

fn own_unit(program: &str, process: Process) -> Option<String> {
    process.unit().filter(|unit| unit.contains(program) || process.is_child_of_init())
}

/// A static pod of kube-vip.
#[derive(Debug)]
pub struct KubeVip {
    /// Its file.
    pub file: PathBuf,
    /// The control plane's addresses.
    pub addresses: Vec<IpAddr>,
    /// Its settings.
    pub variables: BTreeMap<String, String>,
}

impl Pods {
    /// Reads them as kubelet does: one file, or every file of a directory whose name begins with no dot.
    pub fn read() -> Self {
        let flags = process::named("kubelet").next().map(Process::flags).unwrap_or_default();
        let configured = || Some(yaml(Path::new(flags.get("config")?))?["staticPodPath"].as_str()?.to_owned());
        let place = flags.get("pod-manifest-path").cloned().or_else(configured);
        let place = place.unwrap_or_else(|| "/etc/kubernetes/manifests".into());
        let entries = fs::read_dir(&place).into_iter().flatten().flatten();
        let files =
            entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.')).map(|entry| entry.path());
        Self(files.chain([place.into()]).filter_map(|file| Some((file.clone(), yaml(&file)?))).collect())
    }

    /// Returns the static pod or the unit that started `process`.
    ///
    /// # Errors
    /// There is none, or there are two.
    pub fn service(&self, program: &str, process: Process) -> Result<Service> {
        if let Some(unit) = own_unit(program, process) {
            return Ok(Service::Unit(unit));
        }
        let running = process.words();
        let is_literal = |word: &&str| word.starts_with("--") && !word.contains(['$', '"', '\'', ';']);
        let agrees = |container: &Value| {
            let mut flags = pod::words(container).filter(is_literal);
            flags.all(|flag| running.iter().any(|word| word.split_whitespace().next() == Some(flag)))
                && pod::variables(container)
                    .all(|(name, value)| !name.starts_with("ETCD_") || process.variable(name).as_deref() == Some(value))
        };
        let files = self.0.iter().filter(|(_, it)| pod::container(it, program).is_some_and(agrees));
        let mut found = files.map(|(file, _)| self.alone(file)).collect::<Result<Vec<_>>>()?;
        let wrapper = format!("{program}-container.service");
        found.extend(Path::new("/etc/systemd/system").join(&wrapper).exists().then(|| Service::Unit(wrapper.clone())));
        match found.as_slice() {
            [one] => Ok(one.clone()),
            [] => Err(Error::Refused(format!(
                "no unit of its own and no static pod with its flags starts {process}; add '{wrapper}' as 'quorate migrate --help' shows"
            ))),
            [one, other, ..] => Err(Error::Refused(format!(
                "both '{one}' and '{other}' could have started {process}; move the one that did not out of its directory"
            ))),
        }
    }

    /// Returns the pod in `file` as a service.
    ///
    /// # Errors
    /// Another file has a pod of the same name, which kubelet would start in its place.
    pub fn alone(&self, file: &Path) -> Result<Service> {
        let name = |pod: &Value| [pod["metadata"]["name"].clone(), pod["metadata"]["namespace"].clone()];
        match self.0.iter().find(|(other, pod)| *other != file && self.0.get(file).map(name) == Some(name(pod))) {
            None => Ok(Service::Pod(file.to_owned())),
            Some((other, _)) => Err(Error::Refused(format!(
                "'{}' and '{}' define the same pod; move the copy out of that directory",
                file.display(),
                other.display()
            ))),
        }
    }

    /// Returns the pods of kube-vip that serve a control plane.
    pub fn kube_vips(&self) -> Vec<KubeVip> {
        let read = |(file, pod): (&PathBuf, &Value)| {
            let variables = pod::variables(pod::container(pod, "kube-vip")?);
            let variables: BTreeMap<_, _> =
                variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            let addresses = kube_vip_addresses(|name| variables.get(name).cloned());
            (!addresses.is_empty()).then(|| KubeVip { file: file.clone(), addresses, variables })
        };
        self.0.iter().filter_map(read).collect()
    }

    /// Checks that every kube-vip that serves `vip` is a static pod.
    ///
    /// # Errors
    /// One is not, so the migration could not stop it.
    pub fn no_daemon_set(&self, vip: IpAddr) -> Result {
        let serves = |process: &Process| {
            process.variable("cp_enable").is_some()
                && own_unit("kube-vip", *process).is_none()
                && kube_vip_addresses(|name| process.variable(name)).contains(&vip)
        };
        let pods = self.kube_vips().iter().filter(|pod| pod.addresses.contains(&vip)).count();
        if process::named("kube-vip").filter(serves).count() <= pods {
            return Ok(());
        }
        Err(Error::Refused(format!(
            "a kube-vip DaemonSet serves {vip}, and the migration cannot stop it; give each master a static pod for that \
             address ('kube-vip manifest pod'), then run 'kubectl -n kube-system set env daemonset/NAME cp_enable=false'"
        )))
    }
}
