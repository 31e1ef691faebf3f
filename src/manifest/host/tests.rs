use super::*;
use crate::manifest::parse::parse;
use crate::manifest::{Manifest, change};
use crate::yaml::read::Scalar;

const EXAMPLE: &str = include_str!("../../../spec/examples/servers.yaml");

fn edited(edits: &[(&str, &str)]) -> Result<Manifest, String> {
    let text = edits.iter().fold(EXAMPLE.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to)
    });
    parse("m.yaml", text.as_bytes()).map(|parsed| parsed.manifest).map_err(|findings| findings.to_string())
}

pub(crate) fn network(edits: &[(&str, &str)]) -> Network {
    edited(edits).unwrap().host.unwrap().networks.pop_first().unwrap().1
}

#[test]
fn a_master_gets_its_port_from_its_own_entry_then_the_cluster_then_its_identity() {
    assert_eq!(network(&[]).to_string(), "10.20.0.11/24 on 52:54:00:00:00:01, gateway 10.20.0.1, MTU 1500");
    let shared = ("mtu: 1500", "ports: [eno1]");
    assert_eq!(network(&[shared]).ports, [Port::Name("eno1".into())]);
    let own = ("name: m1,", "name: m1, host: { ports: [eno2], addresses: [\"fd00::11/64\"] },");
    assert_eq!(
        network(&[shared, own]).to_string(),
        "10.20.0.11/24 and fd00::11/64 on eno2, gateway 10.20.0.1, MTU 1500"
    );
}

#[test]
fn a_network_that_cannot_work_is_refused_with_its_cause() {
    for (from, to, cause) in [
        ("prefixLength: 24", "dhcp: false", "exactly one of"),
        ("mtu: 1500", "dhcp: true", "exactly one of"),
        ("prefixLength: 24", "prefixLength: 64", "too long"),
        ("prefixLength: 24", "prefixLength: 28", "VIP 10.20.0.100 is outside"),
        ("gateways: [10.20.0.1]", "gateways: [10.21.0.1]", "gateway 10.21.0.1 is outside"),
        ("gateways: [10.20.0.1]", "gateways: [10.20.0.12]", "a master or the VIP"),
        ("gateways: [10.20.0.1]", "gateways: [10.20.0.1, 10.20.0.2]", "two gateways"),
        ("mtu: 1500", "ports: [eno1, eno2]", "no bond"),
        ("mtu: 1500", "ports: [\"en*\"]", "a port's name"),
        ("mac: \"52:54:00:00:00:01\"", "hostname: m1", "no network port"),
        ("interface: auto", "interface: eth0", "interface: auto"),
        ("ntp.example.net", "\"a b\"", "letters, digits"),
        ("name: m1,", "name: m1, host: { name: m2 },", "same host name"),
        ("name: m1,", "name: m1, host: { addresses: [10.20.0.100/24] },", "used twice"),
    ] {
        let refused = edited(&[(from, to)]).unwrap_err();
        assert!(refused.contains(cause), "{to}: {refused}");
    }
}

#[test]
fn an_ssh_key_is_one_key_and_nothing_else_reaches_authorized_keys() {
    let key = SshKey::EXAMPLE;
    assert_eq!(SshKey::from_text(&format!(" {key}\tops\nrubbish\r\n")).unwrap().line, key);
    for text in [format!("{key}\n{key}"), format!("{key} ops{key}"), format!("command=\"x\" {key}"), String::new()] {
        assert!(SshKey::from_text(&text).is_err(), "{text}");
    }
}

#[test]
fn diff_warns_when_the_last_ssh_key_goes() {
    let before = edited(&[]).unwrap();
    let keyless = Host { ssh_keys: Vec::new(), ..before.host.clone().unwrap() };
    for host in [Some(keyless), None] {
        let effects = change::effects(&before, &Manifest { host, ..before.clone() });
        assert!(effects.iter().filter_map(|effect| effect.risk.as_ref()).any(|risk| risk.contains("last SSH key")));
    }
    assert_eq!(change::effects(&before, &before), []);
}
