//! The other readers of bytes from outside: what lies in drops and on the command line, what the other masters and the
//! daemon say, and what goes into a report.

use crate::{codec, corpus, damage, fuzz, fuzz_with};
use quorate_base::sanitize;
use quorate_etcd::genesis::Attestation;
use quorate_etcd::genesis::machine::Prepare;
use quorate_etcd::marker::Marker;
use quorate_master::intake::source::cmdline;
use quorate_master::status::Status;
use quorate_master::status::notice::Notice;
use quorate_master::support_bundle::redact::redacted;
use quorate_model::pki::bundle::Bundle;
use quorate_model::pki::issue::Authority;
use quorate_model::pki::profile;
use quorate_model::trust::rotation;
use quorate_vrrp::config::Config;
use quorate_vrrp::packet::{Datagram, Family, TTL, Version, decode};
use quorate_vrrp::state::State;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::net::IpAddr;

/// No text of others steers the terminal, the journal or systemd.
fn harmless(text: &str) {
    assert!(text.chars().all(sanitize::is_harmless), "{text:?}");
}

/// Checks that a document is refused in one harmless line, or means the same when it is written again.
fn document<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> bool {
    let Ok(document) = sanitize::json::<T>(bytes).inspect_err(|error| harmless(&error.to_string())) else {
        return false;
    };
    let text = serde_json::to_vec(&document).unwrap();
    assert_eq!(serde_json::to_vec(&serde_json::from_slice::<T>(&text).unwrap()).unwrap(), text);
    true
}

fn bundle(bytes: &[u8]) -> bool {
    let Ok(bundle) = Bundle::read(bytes) else { return false };
    let again = Bundle::read(bundle.to_pem().as_bytes()).unwrap();
    assert_eq!(again, bundle);
    bundle.validity().is_ok() && bundle.authority_validity().is_ok()
}

/// Read as plain YAML and written again as JSON, a trust file has the same version, signers and policy.
fn trust_file(bytes: &[u8]) -> bool {
    let root = match rotation::parse("trust.yaml", bytes) {
        Ok(root) => root,
        Err(error) => {
            assert!(!error.to_string().chars().any(|letter| letter.is_control() && letter != '\n'), "{error}");
            return false;
        }
    };
    let plain = quorate_master::migration::pod::parse(&String::from_utf8_lossy(bytes)).unwrap();
    let again = rotation::parse("trust.yaml", plain.to_string().as_bytes()).unwrap();
    assert_eq!((again.version, &again.keyring), (root.version, &root.keyring), "{plain}");
    !root.keyring.is_empty()
}

/// Checks that a word is never made up, and what is refused shows no password.
fn command_line(bytes: &[u8]) -> bool {
    let line = String::from_utf8_lossy(bytes);
    let words = cmdline::words(&line);
    assert!(words.iter().map(String::len).sum::<usize>() <= line.len());
    cmdline::read(&words).inspect_err(|error| assert!(!error.to_string().contains(":hunter2zz@"), "{error}")).is_ok()
}

/// Whatever stands around it, the line with the secret loses it, and no text becomes a secret by being cleaned twice.
fn report(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let clean = redacted(&format!("{text}\npassword: hunter2zz\n{text}"));
    assert!(!clean.contains("hunter2zz"), "{clean}");
    redacted(&text) != text
}

/// Checks that an accepted advertisement of any family and version is the same when encoded and read again.
fn advertisement(bytes: &[u8]) -> bool {
    let mut accepted = false;
    for (version, source) in [(Version::V3, "10.9.0.11"), (Version::V3, "fe80::11"), (Version::V2, "10.9.0.11")] {
        let source: IpAddr = source.parse().unwrap();
        let datagram = Datagram { source, destination: Family::of(source).group(), ttl: TTL, message: bytes };
        if let Ok(advert) = decode(&datagram, version, TTL) {
            let message = &codec::encoded_again(&advert, source);
            assert_eq!(decode(&Datagram { message, ..datagram }, version, TTL), Ok(advert));
            accepted = true;
        }
    }
    for datagram in [Datagram::from_ipv4(bytes), Datagram::from_ipv6(bytes)].into_iter().flatten() {
        let _ = decode(&datagram, Version::V3, TTL);
    }
    accepted
}

fn daemon_configuration(bytes: &[u8]) -> bool {
    let Ok(config) = Config::parse(bytes) else { return false };
    assert_eq!(Config::parse(&serde_json::to_vec(&config).unwrap()).unwrap(), config);
    true
}

#[test]
fn damaged_bundles_are_refused() {
    let now = "2026-11-22T20:00:00Z".parse().unwrap();
    let issued = Authority::create(&profile::authority(now)).unwrap().issue(&profile::etcd_client(now)).unwrap();
    fuzz("bundle", bundle, &[issued.to_pem().as_bytes().to_vec()]);
}

#[test]
fn damaged_trust_files_are_refused() {
    let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7f0xk5K2b9yQmS1l8sVwXh3nq0aTzJr5uEoPcDgLhi";
    let text = format!("kind: TrustRoot\nversion: 2\nthreshold: 1\nsigners: |\n  ops {key}\n");
    // The key's own type name has an ESC, which the error quotes.
    assert!(!trust_file(text.replace("AAAAC3NzaC1lZDI1NTE5", "AAAAC3NzaBtlZDI1NTE5").as_bytes()));
    fuzz("trust_file", trust_file, &[text.into_bytes()]);
}

#[test]
fn no_command_line_panics_its_reader() {
    let line = "quiet root=LABEL=\"a b\" quorate.manifest=https://ops:hunter2zz@10.0.0.1/m.yaml quorate.ca=sha256:7f83";
    fuzz("command_line", command_line, &[line.into(), b"quorate.manifest=/run/m.yaml".to_vec()]);
}

#[test]
fn nothing_around_a_secret_saves_it_from_the_report() {
    fuzz(
        "report",
        report,
        &[b"m1 quorate[1]: 'token' \"a\\\"b\": [ {x: $6$y$z} ]\n  - name: |\ntoken=abc123\n".to_vec()],
    );
}

#[test]
fn no_datagram_panics_its_reader() {
    let seeds: Vec<_> = codec::seeds().into_iter().map(|(.., message)| message).collect();
    fuzz_with("advertisement", advertisement, &seeds, |input, other, chance| {
        damage(input, other, chance);
        codec::mend(input, ["10.9.0.11", "fe80::11"][chance.below(2)].parse().unwrap());
    });
}

#[test]
fn damaged_configurations_are_refused() {
    let text = br#"{"routers":[{"vrid":51,"link":"eth0","priority":254,"unhealthyPriority":238,"healthyFrom":252,
        "advertIntervalCs":10,"preempt":"never","transport":"multicast","addresses":["10.77.0.100"]}]}"#;
    fuzz("daemon_configuration", daemon_configuration, &[text.to_vec()]);
}

#[test]
fn what_another_master_says_is_understood_or_refused() {
    let cluster = "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10";
    let round = json!({ "cluster": cluster, "members": { "m1": "10.9.0.11" }, "nonce": DIGEST[..32] });
    let marker = json!({ "state": "prepared", "round": round });
    fuzz_document::<Attestation>(
        "words_of_masters",
        json!({ "node": "m1", "cluster": cluster, "generation": 1, "digest": DIGEST,
            "data": { "state": "empty" }, "held": { "marker": marker }, "clockS": 1 }),
    );
    fuzz_document::<Prepare>("prepare", json!({ "generation": 1, "digest": DIGEST, "round": round }));
    fuzz_document::<Marker>("marker", marker);
    let status = serde_json::from_str(include_str!("../../cli/status/cases/converged/status.json")).unwrap();
    fuzz_document::<Notice>("notice", json!(Notice::of(&status)));
}

const DIGEST: &str = "7f83b1657ff1fc53b92dc18148a1d65dfc2d4b1fa3d677284addd200126d9069";

fn fuzz_document<T: Serialize + DeserializeOwned>(name: &str, seed: serde_json::Value) {
    fuzz(name, document::<T>, &[seed.to_string().into()]);
}

#[test]
fn damaged_documents_are_refused() {
    fuzz("documents", document::<Status>, &corpus(&["tests/cli/status/cases/converged"], ".json"));
    let (at, counters) = ("2026-11-22T20:00:00Z", quorate_vrrp::counters::Counted::default());
    let router = json!({ "vrid": 51, "link": "eth0", "state": "active", "since": at, "priority": 254,
        "transitions": 1, "addresses": ["10.9.0.100"], "counters": counters });
    fuzz_document::<State>(
        "daemon_state",
        json!({ "configDigest": DIGEST, "updated": at, "fence": "lease", "fenceRefreshes": 1, "unhealthy": [],
            "routers": [router], "unassigned": counters }),
    );
}
