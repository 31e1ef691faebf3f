//! The flags of `quorate init` that describe real servers, and the part of the manifest that they give.

use crate::cli::{Exit, report};
use crate::foreign;
use crate::ident::{Mac, NodeName};
use crate::manifest::host::BondMode;
use crate::manifest::host::scalar::{Server, SshKey};
use crate::manifest::scalar::Cidr;
use crate::yaml::read::Scalar;
use anyhow::{Context, Result, anyhow};
use serde_json::json;
use std::net::IpAddr;
use std::path::PathBuf;

/// The servers and their network.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "A manifest that needs no editing")]
#[group(requires_all = ["vip", "master", "ssh_key"], conflicts_with = "masters")]
pub(super) struct Site {
    /// The VIP, with the prefix length of the masters' subnet: 10.20.0.100/24
    #[arg(long, value_name = "ADDRESS/LENGTH", value_parser = scalar::<Cidr>)]
    vip: Option<Cidr>,
    /// A master, with the MAC address of its network port, or of each port of its bond; once for each master
    #[arg(long, value_name = "NAME,ADDRESS,MAC", value_parser = master)]
    pub(super) master: Vec<Master>,
    /// A file with public keys that may log in as root; may be repeated
    #[arg(long, value_name = "FILE")]
    ssh_key: Vec<PathBuf>,
    /// The default gateway
    #[arg(long, value_name = "ADDRESS")]
    gateway: Option<IpAddr>,
    /// DNS servers
    #[arg(long, value_name = "ADDRESS,...", value_delimiter = ',')]
    dns: Vec<IpAddr>,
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
    /// The masters will run kubeadm's API servers: give them etcd certificates, and let the VIP follow their health
    #[arg(long)]
    kubernetes: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Master {
    name: NodeName,
    address: IpAddr,
    ports: Vec<Mac>,
}

fn scalar<T: Scalar>(text: &str) -> Result<T, String> {
    T::from_text(text.trim()).map_err(|why| format!("'{text}' is not {}, such as {}. {why}", T::WHAT, T::EXAMPLE))
}

fn master(text: &str) -> Result<Master, String> {
    match text.split(',').collect::<Vec<_>>().as_slice() {
        [name, address, ports @ ..] if !ports.is_empty() => Ok(Master {
            name: scalar(name)?,
            address: scalar(address)?,
            ports: ports.iter().map(|mac| scalar(mac)).collect::<Result<_, _>>()?,
        }),
        _ => Err("write its name, address and MAC address, such as m1,10.20.0.11,52:54:00:00:00:01".into()),
    }
}

/// Returns a YAML list of quoted texts.
fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    json!(items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>()).to_string()
}

impl Site {
    /// Returns the lines of `spec` for these servers; none when no flag was given.
    pub(super) fn spec(&self) -> Result<Option<String>> {
        let Some(vip) = self.vip else { return Ok(None) };
        let mut lines = vec![format!("vip: {{ addresses: {}, interface: auto }}", list([vip.address]))];
        lines.push("masters:   # in order of preference for the VIP".into());
        for Master { name, address, ports } in &self.master {
            let host = if ports.len() > 1 { format!(", host: {{ ports: {} }}", list(ports)) } else { String::new() };
            lines.push(format!(
                r#"  - {{ name: "{name}", address: "{address}", identity: {{ mac: "{}" }}{host} }}"#,
                ports[0]
            ));
        }
        lines.extend(["host:".into(), "  network:".into()]);
        lines.push(if self.dhcp { "    dhcp: true".into() } else { format!("    prefixLength: {}", vip.prefix) });
        lines.extend(self.gateway.map(|gateway| format!("    gateways: {}", list([gateway]))));
        lines.extend(self.bond.map(|mode| format!("    bond: {mode}")));
        lines.extend(self.vlan.map(|id| format!("    vlan: {id}")));
        lines.extend(self.mtu.map(|mtu| format!("    mtu: {mtu}")));
        lines.push(format!("  dns: {}", list(&self.dns)));
        lines.push(format!("  ntp: {}", list(self.ntp.iter().map(|server| &server.0))));
        lines.push("  sshKeys:".into());
        lines.extend(self.keys()?.iter().map(|key| format!("    - {}", json!(key))));
        lines.push("peerSync: true   # a master that was off fetches newer generations from its peers".into());
        if self.kubernetes {
            lines.push("api: { port: 6443 }".into());
            lines.push(format!("health: [{}]", super::API_PROBE));
        }
        Ok(Some(lines.iter().map(|line| format!("  {line}\n")).collect()))
    }

    fn keys(&self) -> Result<Vec<String>> {
        let mut keys = Vec::new();
        for file in &self.ssh_key {
            let text = String::from_utf8_lossy(&report::read(file)?).into_owned();
            let (shown, before) = (foreign::path(file), keys.len());
            let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim));
            for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
                // The line is not shown: it may be part of a private key.
                let wrong = |why| anyhow!("line {number} of '{shown}' is not a public key: {why}; name a .pub file");
                SshKey::from_text(line).map_err(wrong).context(Exit::Usage)?;
                keys.push(line.split_whitespace().collect::<Vec<_>>().join(" "));
            }
            if keys.len() == before {
                return Err(anyhow!("'{shown}' holds no public key; name a .pub file")).context(Exit::Usage);
            }
        }
        Ok(keys)
    }
}
