//! The flags of `quorate init` that describe real servers, and the part of the manifest that they give.

use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::{Mac, NodeName};
use quorate_model::manifest::host::BondMode;
use quorate_model::manifest::host::proxy::ProxyUrl;
use quorate_model::manifest::host::scalar::Server;
use quorate_model::manifest::scalar::{Cidr, HostName};
use quorate_model::yaml::read::Scalar;
use quorate_workstation::remote::plan::site::Entry;
use quorate_workstation::remote::ssh::Login;
use quorate_workstation::{bail_as, masters};
use serde_json::json;
use std::net::IpAddr;
use std::path::PathBuf;

/// The servers and their network.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "A manifest that needs no editing")]
#[group(requires_all = ["vip", "servers"], conflicts_with = "masters")]
#[command(group = clap::ArgGroup::new("servers").args(["hosts", "master"]))]
pub(super) struct Site {
    /// Running Linux hosts: ask them over SSH for their names and links, and leave their network as it is
    #[arg(long, value_name = "ADDRESS,...", value_delimiter = ',', value_parser = scalar::<IpAddr>, conflicts_with_all = [
        "ssh_key", "gateway", "dns", "search", "ntp", "dhcp", "bond", "vlan", "mtu",
    ])]
    pub(super) hosts: Vec<IpAddr>,
    /// The VIP; with --master, add the prefix length of the subnet: 10.20.0.100/24. For dual stack, one of each family
    #[arg(long, value_name = "ADDRESS/LENGTH", value_delimiter = ',', value_parser = address)]
    vip: Vec<Address>,
    /// A server for the image, with its address (two for dual stack) and the MAC address of its port, or of each port of its bond;
    /// once for each master
    #[arg(long, value_name = "NAME,ADDRESS,MAC", value_parser = master, requires = "ssh_key")]
    pub(super) master: Vec<Master>,
    /// With --hosts: running Linux hosts that become workers
    #[arg(long, value_name = "ADDRESS,...", value_delimiter = ',', value_parser = scalar::<IpAddr>, requires_all = ["hosts", "kubernetes"], conflicts_with = "master")]
    workers: Vec<IpAddr>,
    /// A worker for the image, in the form of --master; once for each
    #[arg(long, value_name = "NAME,ADDRESS,MAC", value_parser = master, requires_all = ["master", "kubernetes"], conflicts_with = "hosts")]
    worker: Vec<Master>,
    /// A file with public keys that may log in as root; may be repeated
    #[arg(long, value_name = "FILE")]
    ssh_key: Vec<PathBuf>,
    /// The default gateway; one of each family
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',', value_parser = scalar::<IpAddr>)]
    gateway: Vec<IpAddr>,
    /// The gateway is on the masters' link although it is outside their subnet
    #[arg(long, requires = "gateway")]
    on_link: bool,
    /// DNS servers
    #[arg(long, value_name = "ADDRESS,...", value_delimiter = ',', value_parser = scalar::<IpAddr>)]
    dns: Vec<IpAddr>,
    /// DNS search domains
    #[arg(long, value_name = "DOMAIN,...", value_delimiter = ',', value_parser = scalar::<HostName>)]
    search: Vec<HostName>,
    /// The HTTP proxy for containerd and quorate's downloads
    #[arg(long, value_name = "URL", value_parser = scalar::<ProxyUrl>)]
    proxy: Option<ProxyUrl>,
    /// NTP servers
    #[arg(long, value_name = "SERVER,...", value_delimiter = ',', value_parser = scalar::<Server>)]
    ntp: Vec<Server>,
    /// DHCP reservations give the masters their addresses
    #[arg(long)]
    dhcp: bool,
    /// Bond each master's ports: active-backup or 802.3ad
    #[arg(long, value_name = "MODE", value_parser = scalar::<BondMode>)]
    bond: Option<BondMode>,
    /// The VLAN id, if the switch ports are tagged
    #[arg(long, value_name = "ID")]
    vlan: Option<u16>,
    /// The MTU [default: 1500]
    #[arg(long, value_name = "BYTES")]
    mtu: Option<u16>,
    /// A DNS name that resolves to the VIP, for kubeconfigs and the API's certificate
    #[arg(long, value_name = "NAME", requires = "kubernetes", value_parser = scalar::<HostName>)]
    api_endpoint: Option<HostName>,
    /// The address ranges of pods
    #[arg(long, value_name = "RANGE,...", value_delimiter = ',', value_parser = scalar::<Cidr>)]
    pods: Vec<Cidr>,
    /// The address ranges of services [default: 10.96.0.0/12 or fd00:10:96::/112]
    #[arg(long, value_name = "RANGE,...", value_delimiter = ',', value_parser = scalar::<Cidr>)]
    services: Vec<Cidr>,
}

/// An address, with its prefix length if one was typed.
#[derive(Debug, Clone, Copy)]
struct Address {
    ip: IpAddr,
    prefix: Option<u8>,
}

#[derive(Debug, Clone)]
pub(super) struct Master {
    name: NodeName,
    /// Never empty; etcd uses the first.
    addresses: Vec<Address>,
    /// Never empty.
    ports: Vec<Mac>,
}

fn scalar<T: Scalar>(text: &str) -> Result<T, String> {
    let example = if T::words().is_empty() { T::EXAMPLE.to_owned() } else { T::words().join(" or ") };
    T::from_text(text.trim()).map_err(|why| format!("'{text}' is not {}, such as {example}. {why}", T::WHAT))
}

fn address(text: &str) -> Result<Address, String> {
    Ok(Address { ip: scalar(text)?, prefix: Cidr::from_text(text.trim()).ok().map(|cidr| cidr.prefix) })
}

fn master(text: &str) -> Result<Master, String> {
    let usage = "write its name, address and MAC address, such as m1,10.20.0.11,52:54:00:00:00:01";
    let words: Vec<&str> = text.split(',').collect();
    let [name, first, rest @ ..] = words.as_slice() else { return Err(usage.into()) };
    let mut master = Master { name: scalar(name)?, addresses: vec![address(first)?], ports: Vec::new() };
    for word in rest {
        match address(word) {
            Ok(second) if second.ip.is_ipv4() != master.addresses[0].ip.is_ipv4() => master.addresses.push(second),
            _ => master.ports.push(scalar(word)?),
        }
    }
    if master.ports.is_empty() { Err(usage.into()) } else { Ok(master) }
}

/// Returns `spec.api` for a new cluster with kubeadm.
pub(super) fn api(endpoint: Option<&HostName>) -> String {
    let endpoint = endpoint.map(|name| format!(", endpoint: {}", json!(name.0))).unwrap_or_default();
    let features = "renew: true, hardened: true, service: vip, kubeletCertificates: true, withdrawPods: true";
    format!("api: {{ port: 6443{endpoint}, {features} }}")
}

/// Returns a YAML list of quoted texts.
fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    json!(items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>()).to_string()
}

/// Returns `key` with its list; none for an empty list.
fn entry<T: ToString>(key: &str, items: impl IntoIterator<Item = T>) -> Option<String> {
    let mut items = items.into_iter().peekable();
    items.peek().is_some().then(|| format!("{key}: {}", list(items)))
}

/// Returns `key` with a mapping of these entries; none if there are none.
fn mapping<const N: usize>(key: &str, entries: [Option<String>; N]) -> Option<String> {
    let entries: Vec<String> = entries.into_iter().flatten().collect();
    (!entries.is_empty()).then(|| format!("{key}: {{ {} }}", entries.join(", ")))
}

impl Site {
    /// Returns the lines of `spec` for these servers; none when no flag was given.
    pub(super) fn spec(&self, kubernetes: bool, login: &Login) -> Result<Option<String>> {
        let vips = list(self.vip.iter().map(|vip| vip.ip));
        let mut lines = vec![format!("vip: {{ addresses: {vips}, interface: auto }}")];
        lines.push("masters:   # in order of preference for the VIP".into());
        match self.master.first() {
            Some(first) => lines.extend(self.for_image(first.addresses[0].ip)?),
            None if self.hosts.is_empty() => return Ok(None),
            None => lines.extend(self.for_hosts(login)?),
        }
        lines.push("peerSync: true   # a master that was off fetches newer generations from its peers".into());
        if kubernetes {
            lines.push(api(self.api_endpoint.as_ref()));
            lines.push(format!("health: [{}]", super::API_PROBE));
        }
        let is_default = kubernetes && self.pods.is_empty() && self.hosts.first().is_some_and(IpAddr::is_ipv4);
        let pods = if is_default { entry("pods", ["10.244.0.0/16"]) } else { entry("pods", &self.pods) };
        lines.extend(mapping("networks", [pods, entry("services", &self.services)]));
        Ok(Some(lines.iter().map(|line| format!("  {line}\n")).collect()))
    }

    /// Returns the masters and the settings of their operating system.
    fn for_image(&self, first: IpAddr) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        for master in &self.master {
            lines.push(self.master_line(master)?);
        }
        lines.extend((!self.worker.is_empty()).then(|| "workers:".into()));
        for worker in &self.worker {
            lines.push(self.master_line(worker)?);
        }
        lines.extend(["host:".into(), "  network:".into()]);
        lines.extend(self.dhcp.then(|| "    dhcp: true".into()));
        let prefix = if self.dhcp { self.typed_prefix(first)? } else { Some(self.prefix(first)?) };
        lines.extend(prefix.map(|prefix| format!("    prefixLength: {prefix}")));
        lines.extend(entry("    gateways", &self.gateway));
        lines.extend(self.on_link.then(|| "    onLink: true".into()));
        lines.extend(self.bond.map(|mode| format!("    bond: {mode}")));
        lines.extend(self.vlan.map(|id| format!("    vlan: {id}")));
        lines.extend(self.mtu.map(|mtu| format!("    mtu: {mtu}")));
        lines.push(format!("  dns: {}", list(&self.dns)));
        lines.extend(entry("  search", self.search.iter().map(|domain| &domain.0)));
        lines.push(format!("  ntp: {}", list(self.ntp.iter().map(|server| &server.0))));
        lines.extend(self.proxy.iter().map(|proxy| format!("  proxy: {{ url: {} }}", json!(proxy.url))));
        lines.push("  sshKeys:".into());
        for file in &self.ssh_key {
            lines.extend(super::keys::read(file)?.iter().map(|key| format!("    - {}", json!(key))));
        }
        Ok(lines)
    }

    /// Returns the masters as the running hosts describe themselves.
    fn for_hosts(&self, login: &Login) -> Result<Vec<String>> {
        let vips: Vec<_> = self.vip.iter().map(|vip| vip.ip).collect();
        let line = |Entry { name, address, identity: (key, value), hostname }| {
            // With 'spec.host', quorate would set the host name to the master's.
            let kept = hostname.filter(|_| self.proxy.is_some()).map(|name: String| format!("name: {}", json!(name)));
            let host = mapping(", host", [kept]).unwrap_or_default();
            format!(r#"  - {{ name: "{name}", address: "{address}", identity: {{ {key}: "{value}" }}{host} }}"#)
        };
        let proxy = self.proxy.iter().map(|proxy| format!("host: {{ proxy: {{ url: {} }} }}", json!(proxy.url)));
        let masters = masters::discover(login, &self.hosts, &vips, &[])?;
        let workers = masters::discover(login, &self.workers, &vips, &masters)?;
        let heading = (!workers.is_empty()).then(|| "workers:".to_owned());
        Ok(masters.into_iter().map(line).chain(heading).chain(workers.into_iter().map(line)).chain(proxy).collect())
    }

    fn master_line(&self, Master { name, addresses, ports }: &Master) -> Result<String> {
        let lacks = |vip: &&Address| addresses.iter().all(|own| own.ip.is_ipv4() != vip.ip.is_ipv4());
        if let Some(vip) = self.vip.iter().find(lacks) {
            let advice = format!("write '--master {name},{},ADDRESS,{}'", addresses[0].ip, ports[0]);
            bail_as!(Invalid, "{name} has no address in the subnet of the VIP {}; {advice}", vip.ip);
        }
        let further = addresses[1..].iter().map(|own| Ok(format!("{}/{}", own.ip, self.prefix(own.ip)?)));
        let further = entry("addresses", further.collect::<Result<Vec<_>>>()?);
        let host = mapping(", host", [entry("ports", ports).filter(|_| ports.len() > 1), further]).unwrap_or_default();
        let (address, mac) = (addresses[0].ip, ports[0]);
        Ok(format!(r#"  - {{ name: "{name}", address: "{address}", identity: {{ mac: "{mac}" }}{host} }}"#))
    }

    /// Returns the one prefix length that was typed for the family of `like`.
    fn typed_prefix(&self, like: IpAddr) -> Result<Option<u8>> {
        let all = self.vip.iter().chain(self.master.iter().flat_map(|master| &master.addresses));
        let mut typed =
            all.filter(|one| one.ip.is_ipv4() == like.is_ipv4()).filter_map(|one| Some((one.ip, one.prefix?)));
        let Some((first, prefix)) = typed.next() else { return Ok(None) };
        match typed.find(|(_, other)| *other != prefix) {
            None => Ok(Some(prefix)),
            Some((second, other)) => bail_as!(
                Usage,
                "{first}/{prefix} and {second}/{other} differ in prefix length; give --vip and --master that of their subnet"
            ),
        }
    }

    fn prefix(&self, like: IpAddr) -> Result<u8> {
        let usual = if like.is_ipv4() { 24 } else { 64 };
        let vip = self.vip.iter().find(|vip| vip.ip.is_ipv4() == like.is_ipv4());
        let example =
            vip.map_or_else(|| format!("{like}/{usual} in --master"), |vip| format!("'--vip {}/{usual}'", vip.ip));
        let missing = || anyhow!("the prefix length of the masters' subnet is missing; write it as in {example}");
        self.typed_prefix(like)?.ok_or_else(missing).context(Exit::Usage)
    }
}
