//! Drafts a manifest from what runs on this master: etcd, the API server, and keepalived or kube-vip.

pub mod vip;

use crate::migration::flags::{self, Fate, Flags};
use crate::migration::identify::{self, Pods};
use crate::migration::{ADMIN_CONF, Error, Result, old_etcd};
use crate::process::{self, Process};
use crate::vip::link;
use quorate_base::ident::NodeName;
use quorate_etcd::client::{Endpoint, poll};
use quorate_etcd::cluster::list::Listed;
use quorate_etcd::peer_url;
use quorate_etcd::service::version;
use quorate_etcd::service::version::Soundness;
use quorate_model::import::{Draft, Master};
use quorate_model::manifest::migration::Migration;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{IpAddr, TcpStream};
use std::path::Path;

/// Returns the draft. It only reads. `api_vip` takes the place of the endpoint in admin.conf.
///
/// # Errors
/// No etcd runs here that could be taken over, or keepalived's configuration cannot be read.
pub async fn read(api_vip: Option<IpAddr>) -> Result<Draft> {
    let (etcd, old) = old_etcd::discover()?;
    let client = old_etcd::client(&old, &[])?;
    let name: NodeName = "local".parse().map_err(|error| Error::Failed(format!("{error}")))?;
    let view = Endpoint::open(&name, old.address, &client).await?.view().await?;
    let hostname = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().to_lowercase();
    let pods = Pods::read();
    let members: Vec<_> = view.members.iter().flat_map(|member| member.addresses().into_iter().flatten()).collect();
    let (mut draft, vip) = vip::read(&pods, &members, api_vip)?;
    masters(&view.members, old.address, &hostname, &mut draft).await?;
    for (id, member) in poll::poll(&view, &client).await.answers {
        if let Soundness::Named { why } | Soundness::Refused { why } = version::judge(&member.version) {
            draft.note(format!("member {id:x} {why}"));
        }
    }
    draft.etcd.push(format!("formed: {{ clusterId: \"{:016x}\" }}", view.cluster));
    let api = identify::only(process::named("kube-apiserver"))?;
    for (flag, fate) in flags::fates(&etcd.flags(), old.address, &api.map(Process::flags).unwrap_or_default()) {
        match fate {
            Fate::Kept => {}
            Fate::Carried(line) => draft.etcd.push(line),
            Fate::Reported(note) => draft.note(note),
            Fate::Blocking(loss) => draft.note(format!("{loss}. 'quorate migrate' refuses without '--accept {flag}'")),
        }
    }
    draft.note(
        "etcd's other clients, such as backup jobs and monitoring, will need quorate's CA and a certificate of it",
    );
    let api_server = match api {
        Some(api) => {
            old_etcd::serves(etcd, &members, api)?;
            api_settings(&api.flags(), &mut draft);
            Some(pods.service("kube-apiserver", api)?)
        }
        None => None,
    };
    let kubeadm = api_server.is_some() && Path::new(ADMIN_CONF).exists();
    let from = Migration { etcd: pods.service("etcd", etcd)?, vip, shared_vip: !draft.switched, api_server, kubeadm };
    let authorities = pem::parse_many(client.material.ca()).map_err(|error| Error::Failed(error.to_string()))?;
    let authorities: BTreeSet<_> =
        authorities.iter().filter(|block| block.tag() == "CERTIFICATE").map(pem::encode).collect();
    draft.migration = Some((from, authorities.into_iter().collect()));
    Ok(draft)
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
    if let link::Observed::Links(links) = link::kernel::observe().await {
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

fn api_settings(flags: &Flags, draft: &mut Draft) {
    let port =
        flags.get("secure-port").and_then(|port| port.parse().ok()).unwrap_or(quorate_model::manifest::parse::API_PORT);
    // That file can switch anonymous requests off too.
    let may_refuse = flags.get("anonymous-auth").is_some_and(|it| flags::is_false(it))
        || flags.contains_key("authentication-config");
    let expect = if may_refuse { ", expect: [200, 401]" } else { "" };
    draft.spec.extend([format!("api: {{ port: {port} }}"), "health:".into()]);
    draft.spec.push(format!("  - {{ https: \"https://127.0.0.1:{port}/livez\"{expect} }}"));
    draft.note("'spec.health' probes this master's API server");
    let front = identify::endpoint().and_then(|at| at.rsplit(':').next()?.parse::<u16>().ok());
    if let Some(front) = front.filter(|front| *front != port && TcpStream::connect(("127.0.0.1", *front)).is_ok()) {
        draft.spec.push(format!("  - {{ tcp: \"127.0.0.1:{front}\" }}"));
        draft.note(format!("the balancer at port {front} keeps running, and 'spec.health' probes it too"));
    }
}
