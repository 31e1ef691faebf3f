//! Drafts a manifest from what runs on this master: etcd, the API server, and keepalived or kube-vip.

use super::{Draft, Master, Router, files};
use crate::etcd::client::{Endpoint, poll};
use crate::etcd::cluster::list::Listed;
use crate::etcd::service::version::{self, Soundness};
use crate::etcd::{CLIENT_PORT, peer_url};
use crate::ident::NodeName;
use crate::manifest::migration::{Migration, Service};
use crate::migration::process::{self, Process};
use crate::migration::{ADMIN_CONF, Error, Result, old_etcd, pod};
use crate::network;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{IpAddr, TcpStream};
use std::path::{Path, PathBuf};

/// Returns the draft. It only reads.
///
/// # Errors
/// No etcd runs here that could be taken over, or keepalived's configuration cannot be read.
pub async fn read() -> Result<Draft> {
    let (etcd, old) = old_etcd::discover()?;
    let client = old_etcd::client(&old, &[])?;
    let name: NodeName = "local".parse().map_err(|error| Error::Failed(format!("{error}")))?;
    let view = Endpoint::open(&name, old.address, &client).await?.view().await?;
    let hostname = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().to_lowercase();
    let pods = static_pods();
    let (mut draft, vip) = vip(&pods, &hostname)?;
    masters(&view.members, old.address, &hostname, &mut draft).await?;
    for (id, member) in poll::poll(&view, &client).await.answers {
        if let Soundness::Named { why } | Soundness::Refused { why } = version::judge(&member.version) {
            draft.note(format!("member {id:x} {why}"));
        }
    }
    draft.etcd.push(format!("formed: {{ clusterId: \"{:016x}\" }}", view.cluster));
    etcd_settings(&etcd.flags(), &mut draft);
    if old.port != CLIENT_PORT {
        draft.note(format!("etcd's client port changes from {} to {CLIENT_PORT}; open that in firewalls", old.port));
    }
    draft.note(
        "etcd's other clients, such as backup jobs and monitoring, will need quorate's CA and a certificate of it",
    );
    let api_server = match process::named("kube-apiserver").next() {
        Some(api) => {
            api_settings(&api.flags(), &mut draft);
            Some(service(&pods, "kube-apiserver", api)?)
        }
        None => None,
    };
    let kubeadm = api_server.is_some() && Path::new(ADMIN_CONF).exists();
    let from = Migration { etcd: service(&pods, "etcd", etcd)?, vip, shared_vip: !draft.switched, api_server, kubeadm };
    let authorities = pem::parse_many(client.material.ca()).map_err(|error| Error::Failed(error.to_string()))?;
    let authorities: BTreeSet<_> =
        authorities.iter().filter(|block| block.tag() == "CERTIFICATE").map(pem::encode).collect();
    draft.migration = Some((from, authorities.into_iter().collect()));
    Ok(draft)
}

fn yaml(file: &Path) -> Option<Value> {
    pod::parse(str::from_utf8(&crate::limited::read(file, 1 << 20).ok()?).ok()?).ok()
}

/// kubelet reads one file, or every file of a directory whose name begins with no dot.
fn static_pods() -> BTreeMap<PathBuf, Value> {
    let flags = process::named("kubelet").next().map(Process::flags).unwrap_or_default();
    let configured = || Some(yaml(Path::new(flags.get("config")?))?["staticPodPath"].as_str()?.to_owned());
    let place = flags
        .get("pod-manifest-path")
        .cloned()
        .or_else(configured)
        .unwrap_or_else(|| "/etc/kubernetes/manifests".into());
    let entries = fs::read_dir(&place).into_iter().flatten().flatten();
    let files = entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.')).map(|entry| entry.path());
    files.chain([place.into()]).filter_map(|file| Some((file.clone(), yaml(&file)?))).collect()
}

/// Returns the static pod or the unit that starts a program.
fn service(pods: &BTreeMap<PathBuf, Value>, program: &str, process: Process) -> Result<Service> {
    let files: Vec<_> =
        pods.iter().filter(|(_, it)| pod::container(it, program).is_some()).map(|(file, _)| file).collect();
    let wrapper = format!("{program}-container.service");
    let wrapper = Path::new("/etc/systemd/system").join(&wrapper).exists().then_some(wrapper);
    match (files.as_slice(), wrapper.or(process.unit().filter(|unit| unit.contains(program)))) {
        ([file], _) => Ok(Service::Pod((*file).clone())),
        ([], Some(unit)) => Ok(Service::Unit(unit)),
        ([], None) => Err(Error::Refused(format!(
            "no static pod or unit of its own starts {process}; add '{program}-container.service' as docs/migration.md shows"
        ))),
        ([one, other, ..], _) => Err(Error::Refused(format!(
            "both '{}' and '{}' start {program}; move the copy out of that directory",
            one.display(),
            other.display()
        ))),
    }
}

fn vip(pods: &BTreeMap<PathBuf, Value>, hostname: &str) -> Result<(Draft, Option<Service>)> {
    if let Some(keepalived) = process::named("keepalived").next() {
        let flags = keepalived.flags();
        let flag = |long: &str, short: &str| flags.get(long).or(flags.get(short)).map(String::as_str);
        let usual = ["/etc/keepalived/keepalived.conf", "/usr/local/etc/keepalived/keepalived.conf"];
        let file = flag("use-file", "f").into_iter().chain(usual).find_map(|file| keepalived.on_host(file));
        let host = flag("config-id", "i").or(hostname.split('.').next());
        let draft = files::keepalived(&[file.unwrap_or_else(|| usual[0].into())], host);
        let draft = draft.map_err(|why| Error::Refused(crate::foreign::sentence(&why)))?;
        return Ok((draft, Some(service(pods, "keepalived", keepalived)?)));
    }
    let mut draft = Draft { switched: true, ..Draft::default() };
    let kube_vip = pods.iter().find_map(|(file, it)| Some((file, pod::container(it, "kube-vip")?)));
    let variable = |name: &str| kube_vip?.1["env"].as_array()?.iter().find(|it| it["name"] == name)?["value"].as_str();
    let addresses = variable("address").or(variable("vip_address")).unwrap_or_default();
    let addresses: Vec<_> = addresses.split(',').filter_map(|address| address.trim().parse().ok()).collect();
    if addresses.is_empty() {
        draft.note(
            "neither keepalived nor a static pod of kube-vip names a VIP here; write it into 'spec.vip.addresses'",
        );
    }
    for (name, lost) in [
        ("svc_enable", "addresses of Services; run a kube-vip for them after the migration"),
        ("lb_enable", "load balancing; the VIP's holder serves all requests"),
        ("bgp_enable", "BGP; the masters and the VIP must share one subnet"),
    ] {
        if variable(name) == Some("true") {
            draft.note(format!("quorate does not take over kube-vip's {lost}"));
        }
    }
    let interface = variable("vip_interface").filter(|name| !name.is_empty()).unwrap_or("auto").to_owned();
    draft.routers.push(Router { interface, addresses, ..Router::default() });
    Ok((draft, kube_vip.map(|(file, _)| Service::Pod(file.clone()))))
}

/// Identifies masters by host name if members are named after their hosts, and otherwise by MAC address.
async fn masters(members: &[Listed], own: IpAddr, hostname: &str, draft: &mut Draft) -> Result {
    let mut names = BTreeMap::new();
    for member in members {
        let address = member.addresses().into_iter().flatten().find(|at| member.peer_urls == [peer_url(*at)]);
        let command = format!("etcdctl member update {:x} --peer-urls=https://IP:2380", member.id);
        let why = format!("member {} needs one peer URL with its IP address; run '{command}'", member.label());
        names.insert(address.ok_or(Error::Refused(why))?, &member.name);
    }
    let by_name = names.get(&own).is_some_and(|name| *name == hostname);
    let neighbours = fs::read_to_string("/proc/net/arp").unwrap_or_default();
    let neighbour = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [address, _, flags, mac, ..] if flags != "0x0" => Some((address.parse().ok()?, mac.to_owned())),
        _ => None,
    };
    let mut macs: BTreeMap<IpAddr, String> = neighbours.lines().filter_map(neighbour).collect();
    if let network::Observed::Links(links) = network::kernel::observe().await {
        macs.extend(links.iter().find(|link| link.holds(own)).and_then(|link| Some((own, link.mac?.to_string()))));
    }
    draft.masters.clear();
    for (number, (address, name)) in (1..).zip(names) {
        let mut master = Master::example(number, address);
        match macs.remove(&address) {
            _ if by_name => (master.name, master.identity) = (name.clone(), ("hostname", name.clone())),
            Some(mac) => master.identity = ("mac", mac),
            None => draft.note(format!("write the host name of {address} into its 'identity'")),
        }
        if master.name != *name {
            draft.note(format!(
                "member '{name}' becomes '{}' and keeps its id; you may choose another name",
                master.name
            ));
        }
        draft.masters.push(master);
    }
    Ok(())
}

fn etcd_settings(flags: &BTreeMap<String, String>, draft: &mut Draft) {
    // Parts of the flags that quorate sets itself.
    const OWN: [&str; 8] =
        ["name", "data-dir", "-urls", "-file", "initial-cluster", "cert-auth", "log", "strict-reconfig"];
    for (flag, value) in flags {
        match (flag.as_str(), value.parse::<u64>().ok().filter(|number| *number > 0)) {
            ("heartbeat-interval", Some(ms)) => draft.etcd.push(format!("heartbeat: {ms}ms")),
            ("election-timeout", Some(ms)) => draft.etcd.push(format!("election: {ms}ms")),
            ("snapshot-count", Some(count)) => draft.etcd.push(format!("snapshotCount: {count}")),
            ("quota-backend-bytes", Some(bytes)) => draft.etcd.push(format!("quota: {}MiB", bytes.div_ceil(1 << 20))),
            ("max-request-bytes", Some(bytes)) => {
                draft.etcd.push(format!("maxRequestBytes: {}KiB", bytes.div_ceil(1024)))
            }
            ("enable-v2", _) if value == "true" => {
                draft.note("quorate's etcd has no v2 API; move its clients, such as flannel, off it first")
            }
            ("listen-metrics-urls", _) if value != "http://127.0.0.1:2381" => {
                draft.note("etcd's metrics move to 127.0.0.1:2381")
            }
            _ if OWN.iter().any(|part| flag.contains(part)) => {}
            _ => draft
                .note(format!("etcd's --{flag} is not carried over; 'spec.etcd' has the settings that quorate offers")),
        }
    }
}

fn api_settings(flags: &BTreeMap<String, String>, draft: &mut Draft) {
    let port = flags.get("secure-port").and_then(|port| port.parse().ok()).unwrap_or(crate::manifest::parse::API_PORT);
    let expect = if flags.get("anonymous-auth").is_some_and(|it| it == "false") { ", expect: [200, 401]" } else { "" };
    draft.spec.extend([format!("api: {{ port: {port} }}"), "health:".into()]);
    draft.spec.push(format!("  - {{ https: \"https://127.0.0.1:{port}/livez\"{expect} }}"));
    draft.note("'spec.health' probes this master's API server");
    let kubeconfig = yaml(Path::new(ADMIN_CONF)).unwrap_or_default();
    let server = kubeconfig["clusters"][0]["cluster"]["server"].as_str().unwrap_or_default();
    let Some((host, Ok(front))) = server.rsplit_once(':').map(|(host, port)| (host, port.parse::<u16>())) else {
        return;
    };
    if let Ok(vip) = host.trim_start_matches("https://").trim_matches(['[', ']']).parse() {
        draft.routers.sort_by_key(|router| !router.addresses.contains(&vip));
    }
    if front != port && TcpStream::connect(("127.0.0.1", front)).is_ok() {
        draft.spec.push(format!("  - {{ tcp: \"127.0.0.1:{front}\" }}"));
        draft.note(format!("the balancer at port {front} keeps running, and 'spec.health' probes it too"));
    }
}
