use super::*;
use crate::manifest::host::testing::{edited, network, with_links};
use crate::manifest::{Manifest, change};
use crate::yaml::read::Scalar;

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
        ("prefixLength: 24", "dhcp: false", "needs 'prefixLength' or 'dhcp: true'"),
        ("10.20.0.100", "10.20.0.255", "VIP 10.20.0.255 is the network or broadcast"),
        ("10.20.0.12", "10.20.0.0", "address 10.20.0.0 is the network or broadcast"),
        ("gateways: [10.20.0.1]", "gateways: [10.20.0.0]", "gateway 10.20.0.0 is the network"),
        ("mtu: 1500", "ports: [525400000001]", "several masters use the port with the MAC address 52:54:00:00:00:01"),
        ("mtu: 1500", "ports: [52-54-00-00-01]", "malformed MAC"),
        ("mtu: 1500", "ports: [enp3s0f0, 5254O00A0B01]\n      bond: lacp", "'5254O00A0B01' is a malformed MAC"),
        ("mtu: 1500", "ports: [a, a]\n      bond: lacp", "twice"),
        ("mtu: 1500", "links: [{ name: storage, vlan: 3 }]", "has addresses on the links []"),
        ("mtu: 1500", "routes: [{ to: 10.5.0.0/16, via: 10.21.0.1 }]", "10.21.0.1 is outside"),
        ("mtu: 1500", "routes: [{ to: 10.5.0.1/16, via: 10.20.0.1 }]", "names a host in 10.5.0.0/16"),
        ("mtu: 1500", "routes: [{ to: 'fd00::/8', via: 10.20.0.1 }]", "other address family"),
        ("ntp.example.net", "10.20.0.300", "neither an address nor"),
        ("dns: [10.20.0.1]", "proxy: { url: 'http://me:secret@proxy' }", "takes no password"),
        ("dns: [10.20.0.1]", "proxy: { url: \"http://proxy\\nA=b\" }", "proxy"),
        ("dns: [10.20.0.1]", "proxy: { url: 'socks5://proxy:1080' }", "a host and a port"),
        (
            "peerSync: true",
            "routers: [{ vip: { addresses: [10.9.0.1], interface: auto }, vrrp: { routerId: 9 } }]",
            "VIP 10.9.0.1 is outside",
        ),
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
    for text in [format!("{key}\n{key}"), format!("{key} ops{key}"), String::new()] {
        assert!(SshKey::from_text(&text).is_err(), "{text}");
    }
}

#[test]
fn an_ssh_key_keeps_the_options_that_sshd_accepts() {
    let with = |options: &str| SshKey::from_text(&format!("{options} {} ops", SshKey::EXAMPLE));
    for options in ["cert-authority", r#"from="10.0.0.0/8,!10.1.*",No-Pty"#, r#"command="echo \"a,  b\"""#] {
        assert_eq!(with(options).unwrap().line, format!("{options} {}", SshKey::EXAMPLE));
    }
    for options in [
        "cert_authority",
        "from=\"10.9.0.5/24\"",
        "from=10.0.0.1",
        "from=\"a",
        "command=\"a\nb\"",
        "pty, restrict",
        "#",
        "m1.lan",
    ] {
        assert!(with(options).is_err(), "{options}");
    }
}

#[test]
fn a_further_link_must_differ_from_the_main_one_and_fit_on_it() {
    for (link, cause) in
        [("mtu: 1500", "same network"), ("vlan: 3, mtu: 9000", "larger MTU"), ("vlan: 3, bond: lacp", "different ways")]
    {
        let refused = with_links(&format!("[{{ name: storage, {link} }}]")).unwrap_err();
        assert!(refused.contains(cause), "{link}: {refused}");
    }
}

#[test]
fn diff_explains_each_setting_of_a_site() {
    for (after, words) in [
        (with_links("[{ name: storage, vlan: 30 }]"), "10.30.0.11/24 on 52:54:00:00:00:01, VLAN 30"),
        (
            edited(&[("mtu: 1500", "routes: [{ to: 10.5.0.0/16, via: 10.20.0.2 }]")]),
            "route to 10.5.0.0/16 via 10.20.0.2",
        ),
        (edited(&[("mtu: 1500", "onLink: true")]), "(on-link)"),
        (edited(&[("dns:", "search: [lan]\n    dns:")]), "search domains are [lan]"),
        (edited(&[("dns:", "proxy: { url: 10.20.0.2:3128 }\n    dns:")]), "proxy http://10.20.0.2:3128"),
        (edited(&[("- ssh-", "- cert-authority ssh-")]), "(cert-authority) may log in"),
        (edited(&[("peerSync", "api: { endpoint: k.lan }\n  peerSync")]), "endpoint is k.lan"),
        (edited(&[("peerSync", "api: { names: [k.lan] }\n  peerSync")]), "covers [k.lan]"),
    ] {
        let effects = change::effects(&edited(&[]).unwrap(), &after.unwrap());
        assert!(effects.iter().any(|effect| effect.what.contains(words)), "{words}: {effects:?}");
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

#[test]
fn masters_share_the_subnet_of_a_further_link() {
    let own = |n, address| format!("name: m{n}, host: {{ links: [{{ name: s, addresses: [{address}/24] }}] }},");
    let (first, second) = (own(1, "10.30.0.11"), own(2, "10.31.0.12"));
    let refused =
        edited(&[("mtu: 1500", "links: [{ name: s, vlan: 3 }]"), ("name: m1,", &first), ("name: m2,", &second)]);
    assert!(refused.unwrap_err().contains("[10.31.0.12/24] and [10.30.0.11/24] are on the same link"));
}

#[test]
fn diff_names_the_pods_that_need_a_restart() {
    let api = ("peerSync", "api: {}\n  peerSync");
    for (edit, pod) in [
        (("dns: [10.20.0.1]", "dns: [10.20.0.2]"), Some("coredns")),
        (("mtu: 1500", "vlan: 7"), Some("CNI plugin")),
        (("mtu: 1500", "routes: [{ to: 10.5.0.0/16, via: 10.20.0.2 }]"), None),
    ] {
        let effects = change::effects(&edited(&[api]).unwrap(), &edited(&[api, edit]).unwrap());
        let risk = effects[0].risk.as_deref();
        assert!(pod.map_or(risk.is_none(), |pod| risk.unwrap().contains(pod)), "{effects:?}");
    }
}
