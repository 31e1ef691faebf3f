//! `quorate diff`: what is said of a change, word for word. The expectations lie in `tests/cli/manifest/diff`.

use super::{compare, here, quorate, transcript};
use std::fs;

/// Backups, before `etcd`.
const BACKUP_AFTER: &str = "  backup: { every: 1h, keep: { hourly: 24 }, to: { directory: /mnt/backup }, recipients: [\"ssh-ed25519 \
                            AAAAC3NzaC1lZDI1NTE5AAAAICQY6+QR0V4uwEJVxVIqp6J8H+XI9tu8O9vhT503XH+v ops@site\"] }\n  etcd:";

/// A name, and what is replaced by what in the example with three masters.
type Case = (&'static str, &'static [(&'static str, &'static str)]);

const CASES: [Case; 24] = [
    ("nothing", &[]),
    ("replacement", &[("name: m3, address: 10.20.0.13", "name: m4, address: 10.20.0.14")]),
    ("moved", &[("10.20.0.13", "10.20.0.23")]),
    (
        "three-to-five",
        &[(
            "  vrrp:",
            "    - { name: m4, address: 10.20.0.14, identity: { hostname: m4 } }\n    - { name: m5, address: 10.20.0.15, \
             identity: { hostname: m5 } }\n  vrrp:",
        )],
    ),
    ("same-address", &[("name: m3,", "name: m4,")]),
    ("two-replacements", &[("10.20.0.12", "10.20.0.22"), ("10.20.0.13", "10.20.0.23")]),
    ("virtual-ip", &[("10.20.0.100", "10.20.0.200"), ("interface: eth0", "interface: bond0")]),
    ("virtual-router", &[("routerId: 51", "routerId: 52"), ("multicast", "unicast"), ("100ms", "1s")]),
    (
        "interface",
        &[(
            "machineId: 0b7e5ac0ffee40d1a1b2c3d4e5f60718 }",
            "machineId: 0b7e5ac0ffee40d1a1b2c3d4e5f60718 }, interface: bond0",
        )],
    ),
    ("migration", &[("    routerId", "    version: v2\n    routerId"), ("100ms", "1s")]),
    ("checksum", &[("    routerId", "    checksum: pseudo-header\n    routerId")]),
    (
        "preferences",
        &[
            ("preempt: false", "preempt: true\n    preemptDelay: 30s"),
            ("fall: 3", "fall: 5"),
            ("prod-east", "prod-west"),
        ],
    ),
    ("formed", &[("phase: genesis", "formed: { clusterId: cdf818194e3a8c32 }")]),
    (
        "paperwork",
        &[
            ("  issuedAt", "  minImageVersion: \"7\"\n  expiresAt: 2030-01-01T00:00:00Z\n  issuedAt"),
            ("environment: production", "environment: test"),
            ("hostname: m3", "hostname: m3b"),
        ],
    ),
    (
        "certificates",
        &[(
            "  etcd:",
            "  pki: { ca: \"sha256:0000000000000000000000000000000000000000000000000000000000000001\" }\n  etcd:",
        )],
    ),
    (
        "image",
        &[(
            "  etcd:",
            "  image: { version: \"7\", canary: m2, window: { days: [tue, wed], from: \"01:00\", for: 180min } }\n  etcd:",
        )],
    ),
    (
        "image-source",
        &[(
            "  etcd:",
            "  image:\n    version: \"7\"\n    source: https://images.example.net/bareos/\n    \
             sha256: 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08\n  etcd:",
        )],
    ),
    ("another-cluster", &[("3f0c6a52", "00000000")]),
    ("before-it-is-sealed", &[("10.20.0.13", "10.20.0.23")]),
    (
        "etcd-settings",
        &[(
            "phase: genesis",
            "phase: genesis\n    quota: 4GiB\n    heartbeat: 250ms\n    snapshotCount: 50000\n    autoCompaction: 1h\n    \
             maxRequestBytes: 3MiB",
        )],
    ),
    (
        "etcd-timing",
        &[(
            "phase: genesis",
            "phase: genesis\n    election: 5s\n    quota: 16GiB\n    defragment: { freeShare: 60%, freeSize: 1GiB }",
        )],
    ),
    ("backup-begins", &[("  etcd:", BACKUP_AFTER)]),
    ("backup-changes", &[("every: 1h", "every: 2h"), ("/mnt/backup", "/srv/backup"), ("hourly: 24", "hourly: 12")]),
    ("second-recovery", &[("from: m2", "from: m3, insteadOf: m2")]),
];

/// Returns what the manifest in force says of etcd, where that is not `phase: genesis`: masters change once the cluster
/// is sealed.
fn in_force(name: &str) -> &'static str {
    match name {
        "replacement" | "same-address" | "moved" | "three-to-five" | "two-replacements" => {
            "formed: { clusterId: cdf818194e3a8c32 }"
        }
        "second-recovery" => "recovery: { lostClusterId: cdf818194e3a8c32, from: m2, expiresAt: 2026-11-22T22:00:00Z }",
        _ => "phase: genesis",
    }
}

#[test]
fn each_change_is_told_in_words_in_order_and_with_its_risk() {
    let example = fs::read_to_string(here("spec/examples/three-masters.yaml")).unwrap();
    let place = tempfile::tempdir().unwrap();
    let mut faults = Vec::new();
    for (name, changes) in CASES {
        let old = example.replace("phase: genesis", in_force(name));
        let old = if name == "backup-changes" { old.replacen("  etcd:", BACKUP_AFTER, 1) } else { old };
        fs::write(place.path().join("old.yaml"), &old).unwrap();
        let mut new = old.replace("generation: 1", "generation: 2");
        for (from, to) in changes {
            assert!(new.contains(from), "{name}: '{from}'");
            new = new.replace(from, to);
        }
        fs::write(place.path().join("new.yaml"), &new).unwrap();
        let output = quorate(place.path(), &["diff", "old.yaml", "new.yaml"]);
        faults.extend(compare(
            &here("tests/cli/manifest/diff").join(name).with_extension("expected"),
            &transcript(&output),
        ));
        // Programs get the same, and the same verdict.
        let json = quorate(place.path(), &["diff", "old.yaml", "new.yaml", "--json"]);
        assert_eq!(json.status.code(), output.status.code(), "{name}");
        let report: serde_json::Value = serde_json::from_slice(&json.stdout).unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        for effect in report["effects"].as_array().unwrap() {
            for key in ["what", "then"] {
                assert!(text.contains(effect[key].as_str().unwrap()), "{name}: {effect}");
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
