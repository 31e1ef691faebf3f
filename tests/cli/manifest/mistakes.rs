//! Mistakes that the workstation catches before they reach a seed.

use super::Workstation;

const INIT: &str = "init --vip 10.20.0.100/24";
const SIGN: &str = "quorate sign --key ed25519";

#[test]
fn init_takes_ordinary_spellings_and_has_no_remarks_on_them() {
    let desk = Workstation::new();
    for (script, text) in [
        (format!("{INIT} --bond LACP"), "bond: 802.3ad"),
        (format!("{INIT} --dns '10.20.0.1, 10.20.0.2'"), r#"["10.20.0.1","10.20.0.2"]"#),
        (format!("{INIT} --dns 10.20.0.1 --ntp clock --search lan --kubernetes"), "52:54:00:00:00:03"),
        (format!("{INIT} --gateway 169.254.0.1 --on-link --proxy 10.1.1.1:3128"), "http://10.1.1.1:3128"),
        ("init --vip 10.20.0.100 --dhcp --ntp clock".into(), "dhcp: true"),
        (format!("SECOND=fd00::; {INIT} --vip fd00::100/64 --gateway 10.20.0.1,fe80::1"), "fd00::12/64"),
        (
            format!("ssh-keygen -e -f ecdsa.pub | sed 's/$/\\r/' >putty; {INIT} --ssh-key putty"),
            "ecdsa-sha2-nistp256 AAAA",
        ),
    ] {
        assert_eq!(desk.shell(&script), "exit code 0\n");
        desk.expect("cat manifest.yaml", 0, text);
    }
}

#[test]
fn init_names_the_flag_to_correct() {
    let desk = Workstation::new();
    for (script, code, text) in [
        ("init --vip 10.20.0.100".to_owned(), 2, "--vip 10.20.0.100/24"),
        ("init --vip 10.20.0.0/24".into(), 2, "whole network"),
        ("init --vip 10.20.0.127/25".into(), 6, "correct --vip"),
        (
            "quorate init --test --ssh-key ecdsa.pub --vip 10.0.0.9/24 --master a,10.0.0.2/25,525400000001".into(),
            2,
            "/25",
        ),
        (format!("SECOND=5254000001; {INIT}"), 6, "--bond active-backup"),
        (format!("{INIT} --vip fd00::100/64"), 6, "--master m1,10.20.0.11,ADDRESS"),
        (format!("{INIT} --gateway 10.21.0.1"), 6, "--on-link"),
        (format!("{INIT} --vlan 5000"), 6, "--vlan"),
        (format!("{INIT} --kubernetes --workers 10.20.0.21"), 2, "cannot be used with"),
        (format!("{INIT} --ntp ntp.example.net"), 0, "--dns"),
    ] {
        desk.expect(&script, code, text);
    }
}

#[test]
fn init_check_sign_and_seed_give_the_same_warning() {
    let desk = Workstation::new();
    for (script, text) in [
        (format!("{INIT} --dns 127.0.0.53"), "cannot reach '127.0.0.53'"),
        (format!("{INIT} --dns 10.1.1.1"), "no gateway or route"),
        (format!("{INIT} --ntp ntp.example.net"), "no DNS server"),
        (format!("{INIT} --dns 10.20.0.1 --ntp clock"), "search domain"),
        ("NET=10.100.0.; init --vip 10.100.0.9/24 --kubernetes".into(), "default service range 10.96.0.0/12 overlaps"),
        (format!("{INIT} --gateway 10.20.0.1 --dns 10.99.0.1 --kubernetes"), "overlaps 10.99.0.1"),
        (format!("{INIT} --pods 10.244.0.0/23"), "too small for 3 nodes"),
        (format!("{INIT} --pods 10.244.0.0/16 --services 10.244.8.0/24"), "overlaps 10.244.8.0/24"),
        (format!("{INIT} --services fd00::/112"), "address family of the masters"),
        (format!("{INIT} --services 172.30.0.0/16,fd00::/64"), "too large or too small"),
    ] {
        for verb in [&script, "quorate check manifest.yaml", SIGN, "quorate seed --cloud-init --no-bundle"] {
            desk.expect(verb, 0, text);
        }
    }
}

#[test]
fn check_warns_of_edits_that_defeat_the_probe_or_have_no_effect() {
    let desk = Workstation::new();
    for (edit, rule) in [
        ("s/1:6443/1:8443/", "api-without-probe"),
        (r"s/health: .(.*)./health: [\1, \1]/", "probe-twice"),
        ("s,10.20.0.12,&/25,", "other-prefix"),
    ] {
        desk.expect(
            &format!("{INIT} --kubernetes; sed -Ei '{edit}' manifest.yaml; quorate check manifest.yaml"),
            0,
            rule,
        );
    }
}

#[test]
fn a_placeholder_of_import_is_not_signed() {
    let script = format!("sed -i 's/hostname: m2/hostname: replace-me-2/' manifest.yaml; {SIGN}");
    Workstation::new().expect(&script, 6, "'replace-me-2' is a placeholder");
}

#[test]
fn a_bundle_and_a_signature_that_windows_has_saved_give_the_same_seed() {
    let (desk, seed) = (Workstation::new(), "quorate seed --cloud-init");
    desk.expect(&format!("{INIT}; quorate pki init; quorate pki issue; {SIGN}; {seed}; mv seeds clean"), 0, "m2");
    let save = "for file in pki/nodes/m2/node.pem *.sig; do iconv -t UTF-16 $file >saved; mv saved $file; done";
    desk.expect(&format!("{save}; {seed}; diff -r clean seeds"), 0, "m2.user-data");
}

#[test]
fn seed_refuses_a_damaged_or_stale_bundle_and_its_remedy_works() {
    for (change, text) in [
        ("truncate -s 400 pki/nodes/m2/node.pem", "does not fit m2"),
        (": >pki/nodes/m2/node.pem", "does not fit m2"),
        (r"sed -i 's/0\.100/0.101/' manifest.yaml", "lacks 10.20.0.101"),
        ("echo '  api: {}' >>manifest.yaml", "client certificate for etcd"),
    ] {
        let desk = Workstation::new();
        desk.expect(
            &format!("{INIT}; quorate pki init; quorate pki issue; {change}; {SIGN}; quorate seed --cloud-init"),
            3,
            text,
        );
        desk.expect("test ! -e seeds; quorate pki issue; quorate seed --cloud-init", 0, "m2.user-data");
    }
}

#[test]
fn the_names_of_the_api_reach_kubeadm_and_the_serving_certificate() {
    let desk = Workstation::new();
    let script = format!(
        "{INIT} --kubernetes --api-endpoint API.example.net --services 10.96.0.0/12
         sed -i 's/port: 6443/&, serving: true, names: [old.lan, 10.1.1.1]/; s/\"m1\",/& host: {{ name: m1.lan }},/' manifest.yaml
         quorate pki init; quorate pki issue; quorate kubeadm"
    );
    desk.expect(&script, 0, "controlPlaneEndpoint: \"api.example.net:6443\"");
    for (kind, name) in [("DNS", "api.example.net"), ("DNS", "old.lan"), ("DNS", "m1.lan"), ("IP Address", "10.1.1.1")]
    {
        desk.expect("quorate kubeadm", 0, &format!("- \"{name}\""));
        desk.expect(
            "openssl crl2pkcs7 -nocrl -certfile pki/nodes/m1/node.pem | openssl pkcs7 -print_certs -text",
            0,
            &format!("{kind}:{name}"),
        );
    }
}

#[test]
fn ipv6_masters_get_an_ipv6_service_range() {
    let script = "NET=fd00::; init --vip fd00::100/64 --kubernetes; quorate kubeadm";
    Workstation::new().expect(script, 0, "serviceSubnet: \"fd00:10:96::/112\"");
}
