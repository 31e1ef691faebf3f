//! The configuration files of systemd-networkd.

use super::Lease;
use quorate_base::ident::Mac;
use quorate_model::manifest::host::{BondMode, Link, Network, Port};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The start of the names of quorate's networkd files. It sorts early: the first file that matches a link wins.
pub const PREFIX: &str = "05-quorate-";
/// The drop-in that ends the image's DHCP on the remaining ports.
pub const NO_DHCP: &str = "89-bareos-dhcp.network.d/05-quorate-off.conf";

/// The settings of a link without addresses.
const BARE: &str = "LinkLocalAddressing=no\nIPv6AcceptRA=no\n";
/// Above the 1024 of a current lease's route, which therefore wins.
const STORED_ROUTE_METRIC: u32 = 2048;

/// Returns the name of the VLAN or bond that holds the addresses of `links[at]`; none if its port does.
pub fn device(links: &[Link], at: usize) -> Option<String> {
    vlan(links, at).or_else(|| bond(links, at)).map(|name| format!("quorate-{name}"))
}

/// Returns the names of the bond and the VLAN that `links[at]` needs.
pub fn created(links: &[Link], at: usize) -> impl Iterator<Item = String> + use<> {
    bond(links, at).into_iter().chain(vlan(links, at)).map(|name| format!("quorate-{name}"))
}

pub(super) fn vlan(links: &[Link], at: usize) -> Option<String> {
    links[at].vlan.map(|id| if at == 0 { "vlan".into() } else { format!("v{id}") })
}

pub(super) fn bond(links: &[Link], at: usize) -> Option<String> {
    let first = links.iter().position(|link| link.ports == links[at].ports)?;
    links[at].bond.map(|_| if first == 0 { "bond".into() } else { format!("bond{first}") })
}

/// Returns the files below `/run/systemd/network`, by name.
pub fn files(network: Option<&Network>) -> BTreeMap<String, String> {
    let Some(network) = network else { return BTreeMap::new() };
    let mut files = BTreeMap::from([(NO_DHCP.to_owned(), format!("[Network]\nDHCP=no\nKeepConfiguration=no\n{BARE}"))]);
    let mut add = |name: String, text: String| files.insert(format!("{PREFIX}{name}"), text);
    let (links, mut numbers) = (network.all_links(), 0_usize..);
    for (first, link) in links.iter().enumerate() {
        if links[..first].iter().any(|earlier| earlier.ports == link.ports) {
            continue;
        }
        // From the top down: each layer leaves the settings that attach it to the layer below.
        let (mut settings, mut untagged, mut mtu) = (String::new(), BARE.to_owned(), 0);
        for (at, sharing) in links.iter().enumerate().filter(|(_, other)| other.ports == link.ports) {
            let own = addressing(network, at, sharing);
            mtu = mtu.max(sharing.mtu);
            if let Some((name, id)) = vlan(&links, at).zip(sharing.vlan) {
                add(format!("{name}.netdev"), format!("[NetDev]\nName=quorate-{name}\nKind=vlan\n\n[VLAN]\nId={id}\n"));
                add(format!("{name}.network"), network_file(&format!("Name=quorate-{name}"), sharing.mtu, &own));
                settings += &format!("VLAN=quorate-{name}\n");
            } else {
                untagged = own;
            }
        }
        settings += &untagged;
        if let Some((name, mode)) = bond(&links, first).zip(link.bond) {
            add(format!("{name}.netdev"), bond_file(&name, mode, link.ports.first()));
            add(format!("{name}.network"), network_file(&format!("Name=quorate-{name}"), mtu, &settings));
            settings = format!("Bond=quorate-{name}\n");
        }
        for (port, number) in link.ports.iter().zip(&mut numbers) {
            let matches = match port {
                Port::Name(name) => format!("Name={name}"),
                // A bond overwrites the current address of its ports.
                Port::Mac(mac) if link.bond.is_some() => format!("PermanentMACAddress={mac}"),
                Port::Mac(mac) => format!("MACAddress={mac}\nKind=!bond bridge ipvlan vlan"),
            };
            add(format!("port{number}.network"), network_file(&matches, mtu, &settings));
        }
    }
    files
}

/// Returns a drop-in for systemd before 251, which ignores `Kind=` and would match a VLAN by its port's MAC address.
/// The file itself stays as it is, because a change would make an upgraded master reconfigure its links.
pub fn older_match(file: &str) -> Option<&'static str> {
    file.contains("\nKind=!").then_some("[Match]\nType=!bond bridge vlan\n")
}

fn network_file(matches: &str, mtu: u64, settings: &str) -> String {
    format!("[Match]\n{matches}\n\n[Link]\nMTUBytes={mtu}\n\n[Network]\n{settings}")
}

fn bond_file(name: &str, mode: BondMode, first: Option<&Port>) -> String {
    // A DHCP reservation for the first port then holds for the bond.
    let mac = if let Some(Port::Mac(mac)) = first { format!("MACAddress={mac}\n") } else { String::new() };
    let lacp = if mode == BondMode::Lacp { "LACPTransmitRate=fast\nTransmitHashPolicy=layer3+4\n" } else { "" };
    format!("[NetDev]\nName=quorate-{name}\nKind=bond\n{mac}\n[Bond]\nMode={mode}\nMIIMonitorSec=100ms\n{lacp}")
}

/// Static addresses and routes get no `KeepConfiguration=`: a revert has to remove those of the failed trial.
fn addressing(network: &Network, at: usize, link: &Link) -> String {
    let is_on_link = |router: IpAddr| network.on_link && !link.reaches(router);
    let gateways = network.gateways.iter().copied().filter(|gateway| network.link_of(*gateway) == at);
    let (outside, inside): (Vec<IpAddr>, Vec<IpAddr>) = gateways.partition(|gateway| is_on_link(*gateway));
    let mut text: String = link.addresses.iter().map(|address| format!("Address={address}\n")).collect();
    text.extend(inside.iter().map(|gateway| format!("Gateway={gateway}\n")));
    let has_ipv6 = at == 0 && (network.dhcp || link.addresses.iter().any(|address| address.addr().is_ipv6()));
    text += &format!("IPv6AcceptRA={}\n", has_ipv6 && !network.gateways.iter().any(IpAddr::is_ipv6));
    if network.dhcp && at == 0 {
        text += "DHCP=yes\n\n[DHCPv4]\nClientIdentifier=mac\nUseHostname=no\n\n[DHCPv6]\nDUIDType=link-layer\nUseHostname=no\n";
    }
    text.extend(outside.iter().map(|gateway| format!("\n[Route]\nGateway={gateway}\nGatewayOnLink=yes\n")));
    for route in network.routes.iter().filter(|route| network.link_of(route.via) == at) {
        let on_link = is_on_link(route.via);
        text += &format!("\n[Route]\nDestination={}\nGateway={}\nGatewayOnLink={on_link}\n", route.to, route.via);
    }
    // etcd refuses a peer whose source address is not in its certificate.
    text + "\n[IPv6AcceptRA]\nUseAutonomousPrefix=no\n"
}

/// Returns the drop-ins that keep a master up without its DHCP server; none for each that has to go. `mac` is the first
/// port's. They are apart from [`files`] because a new lease must not reconfigure a running link.
pub fn dhcp_drop_ins(
    network: Option<&Network>,
    lease: Option<&Lease>,
    mac: Option<Mac>,
) -> [(String, Option<String>); 4] {
    let network = network.filter(|network| network.dhcp);
    let lease = lease.filter(|lease| Some(&lease.network) == network);
    ["port0.network", "bond.network", "vlan.network", "bond.netdev"].map(|file| {
        let text = network.and_then(|network| match (file, network.vlan, network.bond) {
            ("bond.netdev", _, Some(_)) => Some(format!("[NetDev]\nMACAddress={}\n", mac.or_else(|| lease?.mac)?)),
            ("vlan.network", Some(_), _) | ("bond.network", None, Some(_)) | ("port0.network", None, None) => {
                Some(without_server(network, lease))
            }
            _ => None,
        });
        (format!("{PREFIX}{file}.d/dhcp.conf"), text)
    })
}

fn without_server(network: &Network, lease: Option<&Lease>) -> String {
    // systemd 257 calls this value 'dynamic', and still reads the name that earlier versions know.
    let mut text = "[Network]\nKeepConfiguration=dhcp\n".to_owned();
    if let Some(lease) = lease {
        if network.addresses.iter().all(|net| net.addr() != lease.address.addr()) {
            text += &format!("Address={}\n", lease.address);
        }
        text.extend(lease.dns.iter().map(|server| format!("DNS={server}\n")));
        text.extend(lease.ntp.iter().map(|server| format!("NTP={server}\n")));
        for route in &lease.routes {
            let (to, via) = (route.to, route.via);
            text += &format!(
                "\n[Route]\nDestination={to}\nGateway={via}\nGatewayOnLink=yes\nMetric={STORED_ROUTE_METRIC}\n"
            );
        }
    }
    if network.addresses.iter().any(|net| net.addr().is_ipv6()) {
        // A leased IPv6 address would expire whatever KeepConfiguration= says, and has no subnet for the VIP.
        text += "\n[DHCPv6]\nUseAddress=no\nWithoutRA=information-request\n";
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::manifest::host::testing::{network, with_links};

    #[test]
    fn only_the_top_link_gets_the_address_and_every_link_gets_the_mtu() {
        for (settings, top, links) in [
            ("", "port0", 1),
            ("vlan: 7", "vlan", 2),
            ("bond: 802.3ad\n      ports: [a, b]", "bond", 3),
            ("bond: active-backup\n      ports: [a, b]\n      vlan: 7", "vlan", 4),
        ] {
            let files = files(Some(&network(&[("mtu: 1500", &format!("mtu: 9000\n      {settings}"))])));
            let with =
                |line: &str| files.iter().filter(|file| file.1.contains(line)).map(|file| file.0).collect::<Vec<_>>();
            assert_eq!(with("Address=10.20.0.11/24\nGateway=10.20.0.1\n"), [&format!("{PREFIX}{top}.network")]);
            assert_eq!(with("MTUBytes=9000\n").len(), links);
        }
    }

    #[test]
    fn a_further_vlan_shares_the_bond_and_gets_the_routes_of_its_subnet() {
        let settings =
            "bond: lacp\n      ports: [a, b]\n      vlan: 7\n      routes: [{ to: 10.50.0.0/16, via: 10.30.0.1 }]";
        let links = format!("[{{ name: storage, vlan: 30, mtu: 9000 }}]\n      {settings}");
        let files = files(with_links(&links).unwrap().host.unwrap().networks.values().next());
        let file = |name: &str| &files[&format!("{PREFIX}{name}.network")];
        assert!(file("bond").contains("MTUBytes=9000\n\n[Network]\nVLAN=quorate-vlan\nVLAN=quorate-v30\n"));
        assert!(file("vlan").contains("MTUBytes=1500") && !file("vlan").contains("10.50.0.0"));
        assert!(file("v30").contains("Address=10.30.0.11/24") && file("v30").contains("Destination=10.50.0.0/16"));
        assert!(!file("v30").contains("10.20.0.1"));
        assert_eq!(files.keys().filter(|name| name.contains("port")).count(), 2);
    }

    #[test]
    fn a_bond_of_named_ports_asks_for_dhcp_with_the_mac_address_of_its_first_port() {
        let network = network(&[("prefixLength: 24", "dhcp: true\n      bond: lacp\n      ports: [a, b]")]);
        let drop_ins = BTreeMap::from(dhcp_drop_ins(Some(&network), None, "52:54:00:00:00:07".parse().ok()));
        let file = |name: &str| drop_ins[&format!("{PREFIX}{name}.d/dhcp.conf")].as_deref();
        assert_eq!(file("bond.netdev"), Some("[NetDev]\nMACAddress=52:54:00:00:00:07\n"));
        assert_eq!([file("bond.network"), file("port0.network")], [Some("[Network]\nKeepConfiguration=dhcp\n"), None]);
    }
}
