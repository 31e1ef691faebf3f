//! The configuration files of systemd-networkd, resolved, timesyncd and sshd.

use crate::manifest::host::{BondMode, Host, Network, Port, joined};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The start of the names of quorate's networkd files. It sorts early: the first file that matches a link wins.
pub const PREFIX: &str = "05-quorate-";
/// The drop-in that ends the image's DHCP on the remaining ports.
pub const NO_DHCP: &str = "89-bareos-dhcp.network.d/05-quorate-off.conf";
/// The name of the bond.
pub const BOND: &str = "quorate-bond";
/// The name of the VLAN link.
pub const VLAN: &str = "quorate-vlan";

/// The settings of a link without addresses.
const BARE: &str = "LinkLocalAddressing=no\nIPv6AcceptRA=no\n";

/// Returns the files below `/run/systemd/network`, by name.
pub fn networkd(network: Option<&Network>) -> BTreeMap<String, String> {
    let Some(network) = network else { return BTreeMap::new() };
    let mut files = BTreeMap::from([(NO_DHCP.to_owned(), format!("[Network]\nDHCP=no\nKeepConfiguration=no\n{BARE}"))]);
    let mut add = |name: &str, text: String| files.insert(format!("{PREFIX}{name}"), text);
    let link = |matches: &str, settings: &str| {
        format!("[Match]\n{matches}\n\n[Link]\nMTUBytes={}\n\n[Network]\n{settings}", network.mtu)
    };
    // From the top down: each layer leaves the settings that attach it to the layer below.
    let mut settings = addressing(network);
    if let Some(id) = network.vlan {
        add("vlan.netdev", format!("[NetDev]\nName={VLAN}\nKind=vlan\n\n[VLAN]\nId={id}\n"));
        add("vlan.network", link(&format!("Name={VLAN}"), &settings));
        settings = format!("VLAN={VLAN}\n{BARE}");
    }
    if let Some(mode) = network.bond {
        // A DHCP reservation for the first port then holds for the bond.
        let mac = if let Some(Port::Mac(mac)) = network.ports.first() {
            format!("MACAddress={mac}\n")
        } else {
            String::new()
        };
        let lacp = if mode == BondMode::Lacp { "LACPTransmitRate=fast\nTransmitHashPolicy=layer3+4\n" } else { "" };
        add(
            "bond.netdev",
            format!("[NetDev]\nName={BOND}\nKind=bond\n{mac}\n[Bond]\nMode={mode}\nMIIMonitorSec=100ms\n{lacp}"),
        );
        add("bond.network", link(&format!("Name={BOND}"), &settings));
        settings = format!("Bond={BOND}\n");
    }
    for (number, port) in network.ports.iter().enumerate() {
        let matches = match port {
            Port::Name(name) => format!("Name={name}"),
            // A bond overwrites the current address of its ports.
            Port::Mac(mac) if network.bond.is_some() => format!("PermanentMACAddress={mac}"),
            Port::Mac(mac) => format!("MACAddress={mac}\nKind=!bond bridge ipvlan vlan"),
        };
        add(&format!("port{number}.network"), link(&matches, &settings));
    }
    files
}

/// Without `KeepConfiguration=`: a revert has to remove the addresses and routes of the failed trial.
fn addressing(network: &Network) -> String {
    let mut text: String = network.addresses.iter().map(|address| format!("Address={address}\n")).collect();
    text.extend(network.gateways.iter().map(|gateway| format!("Gateway={gateway}\n")));
    let has_ipv6 = network.dhcp || network.addresses.iter().any(|address| address.addr().is_ipv6());
    text += &format!("IPv6AcceptRA={}\n", has_ipv6 && !network.gateways.iter().any(IpAddr::is_ipv6));
    if network.dhcp {
        text += "DHCP=yes\n\n[DHCPv4]\nClientIdentifier=mac\nUseHostname=no\n\n[DHCPv6]\nDUIDType=link-layer\nUseHostname=no\n";
    }
    // etcd refuses a peer whose source address is not in its certificate.
    text + "\n[IPv6AcceptRA]\nUseAutonomousPrefix=no\n"
}

/// Returns the drop-in of systemd-resolved.
pub fn resolved(host: &Host) -> Option<String> {
    (!host.dns.is_empty()).then(|| format!("[Resolve]\nDNS=\nDNS={}\nDomains=~.\n", joined(&host.dns, " ")))
}

/// Returns the drop-in of systemd-timesyncd.
pub fn timesyncd(host: &Host) -> Option<String> {
    (!host.ntp.is_empty()).then(|| format!("[Time]\nNTP=\nNTP={}\n", host.ntp.join(" ")))
}

/// Returns root's authorized keys.
pub fn authorized_keys(host: &Host) -> Option<String> {
    (!host.ssh_keys.is_empty()).then(|| host.ssh_keys.iter().map(|key| format!("{}\n", key.line)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::host::tests::network;

    #[test]
    fn only_the_top_link_gets_the_address_and_every_link_gets_the_mtu() {
        for (settings, top, links) in [
            ("", "port0", 1),
            ("vlan: 7", "vlan", 2),
            ("bond: 802.3ad\n      ports: [a, b]", "bond", 3),
            ("bond: active-backup\n      ports: [a, b]\n      vlan: 7", "vlan", 4),
        ] {
            let files = networkd(Some(&network(&[("mtu: 1500", &format!("mtu: 9000\n      {settings}"))])));
            let with =
                |line: &str| files.iter().filter(|file| file.1.contains(line)).map(|file| file.0).collect::<Vec<_>>();
            assert_eq!(with("Address=10.20.0.11/24\nGateway=10.20.0.1\n"), [&format!("{PREFIX}{top}.network")]);
            assert_eq!(with("MTUBytes=9000\n").len(), links);
        }
    }

    #[test]
    fn without_the_section_nothing_is_rendered() {
        assert!(networkd(None).is_empty());
        assert_eq!([resolved, timesyncd, authorized_keys].map(|render| render(&Host::default())), [None, None, None]);
    }
}
