//! `quorate import keepalived`.

use quorate_model::manifest::parse::parse;
use quorate_model::manifest::{Manifest, Transport, VrrpChecksum, VrrpVersion};
use std::fs;
use std::process::Command;

const PASS: &str = include_str!("../../lab/migration/keepalived/pass.conf");
const TWO: &str = include_str!("../../lab/migration/keepalived/two-routers.conf");

/// Imports these files, beside `extra.inc`. Returns the manifest, unless they are refused, and standard error.
fn import(files: &[&str]) -> (Option<Manifest>, String) {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("extra.inc"), PASS).unwrap();
    fs::write(folder.path().join(".hidden.inc"), TWO).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(["import", "keepalived"]);
    for (at, text) in files.iter().enumerate() {
        let file = folder.path().join(format!("{at}.conf"));
        fs::write(&file, text).unwrap();
        command.arg(file);
    }
    let output = command.output().unwrap();
    let notes = String::from_utf8(output.stderr).unwrap();
    assert!(!notes.contains("zebra"), "{notes}");
    (output.status.success().then(|| parse("imported", &output.stdout).unwrap().manifest), notes)
}

#[test]
fn pass_is_carried_over_and_scripts_are_not() {
    for text in [PASS, &format!("\u{feff}{}", PASS.replace('\n', "\r\n")), "include *.inc"] {
        let (manifest, notes) = import(&[text]);
        let Manifest { vip, vrrp, health, .. } = manifest.expect(&notes);
        assert_eq!((vip.interface.as_str(), vip.addresses[0].to_string().as_str()), ("ens3", "10.20.0.100"));
        assert_eq!((vrrp.router_id.octet(), vrrp.advertise_interval_cs, vrrp.version), (77, 200, VrrpVersion::V2));
        assert_eq!(&vrrp.password.unwrap().octets(), b"zebra424");
        assert!(
            health.is_empty() && notes.contains(":23: 'track_script'") && notes.contains("'notify_master'"),
            "{notes}"
        );
    }
}

#[test]
fn ah_becomes_version_3() {
    let (manifest, notes) = import(&[&PASS.replace("PASS", "AH")]);
    let vrrp = manifest.unwrap().vrrp;
    assert_eq!((vrrp.version, vrrp.password, vrrp.advertise_interval_cs), (VrrpVersion::V3, None, 10));
    assert!(notes.contains("AH authentication"), "{notes}");
}

#[test]
fn a_setting_that_may_change_the_packets_prevents_sharing() {
    for line in [
        "old_unicast_checksum",
        "auth_hmac {\n}",
        "@m1 version 3",
        "include none",
        "authentication {\nauth_pass a\\#b\n}",
    ] {
        let (manifest, notes) = import(&[&PASS.replace("virtual_ipaddress", &format!("{line}\nvirtual_ipaddress"))]);
        assert_eq!(manifest.expect(&notes).vrrp.advertise_interval_cs, 10, "{line}");
    }
}

#[test]
fn parameters_copies_and_scripts_are_read_as_keepalived_reads_them() {
    let (first, copy) = (PASS.replace("77", "$ID"), PASS.replace("0.100", "0.90"));
    let (manifest, notes) =
        import(&[&format!("$ID=$LATER\n$LATER=9\n{first}{copy}vrrp_script a {{\nscript \"x {{{{.A}}}}\"\n}}")]);
    let manifest = manifest.expect(&notes);
    assert_eq!((manifest.vrrp.router_id.octet(), manifest.routers.len()), (9, 0));
}

#[test]
fn further_instances_become_routers_and_unicast_peers_masters() {
    let (manifest, notes) = import(&[TWO]);
    let Manifest { vrrp, routers, voters: masters, .. } = manifest.expect(&notes);
    assert_eq!(
        (vrrp.transport, vrrp.checksum, vrrp.advertise_interval_cs),
        (Transport::Unicast, VrrpChecksum::PseudoHeader, 29)
    );
    assert_eq!((routers[0].vip.interface.as_str(), routers[0].vip.addresses.len()), ("bond0.30", 2));
    assert_eq!((masters.len(), masters[0].address.to_string().as_str()), (3, "10.20.0.12"));
    assert!(notes.contains("IPVS"), "{notes}");
}

#[test]
fn bad_input_is_refused_with_its_place() {
    for (files, expected) in [
        (&[""][..], "has 0 'vrrp_instance'"),
        (&["include missing/*"], "0.conf:1: 'include'"),
        (&["include 0.conf"], "loop"),
        (&["a {\n"], "0.conf:1: this block is never closed"),
        (&[&"a {".repeat(100)], "nested too deeply"),
        (&["$A=${A}${A}\n$A"], "parameters form a loop"),
        (&[&format!("$A={}\n$B={}\n$C=\n$A", "${B}".repeat(9999), "${C}".repeat(9999))], "exceeds 1 MiB"),
        (&[&"include none\n".repeat(300)], "more than 256 includes"),
        (&["include /*/*/*/none"], "narrow"),
        (&[&" ".repeat(2 << 20)], "larger than"),
        (&[&PASS.replace("77", "${ID}")], "0.conf:13: '${ID}' is not a number"),
        (&[&PASS.replace("77", "{{ id }}")], "template"),
        (&[PASS, &PASS.replace("zebra4", "zebra5")], "1.conf:9: an earlier instance"),
        (&[&TWO.replace("id 12", "id 11")], "router id 11 too"),
    ] {
        let (manifest, notes) = import(files);
        assert!(manifest.is_none() && notes.contains(expected), "{expected}: {notes}");
    }
}

#[test]
fn a_support_bundle_hides_even_weak_passwords() {
    for password in ["42", "1111", "k8s", "password", "secret", "a b", "K8SHA_KA"] {
        for line in [
            format!("  password: \"{password}\"\n"),
            format!("  password: {password}\n"),
            format!("\"password\": \"{password}\"\n"),
        ] {
            let hidden = quorate_master::support_bundle::redact::redacted(&line);
            assert!(!hidden.split_once(':').unwrap().1.contains(password), "{hidden}");
        }
    }
}
