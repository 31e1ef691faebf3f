//! `quorate preflight` on three hosts behind nftables.

use quorate_testkit::wire::{Lab, world};
use std::process::{Command, Stdio};

/// Returns the headings that the hosts print, after their exit codes.
fn preflight(lab: &Lab, transport: &str) -> Vec<String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, crate::manifest("addresses: [10.77.1.0]", &format!("routerId: 5, transport: {transport}")))
        .unwrap();
    let start =
        || Command::new(env!("CARGO_BIN_EXE_quorate")).arg("preflight").arg(file.path()).stdout(Stdio::piped()).spawn();
    let children: Vec<_> = lab.hosts.iter().map(|host| host.namespace.within(start).unwrap()).collect();
    let mut lines = Vec::new();
    for output in children.into_iter().map(|child| child.wait_with_output().unwrap()) {
        lines.push(output.status.code().unwrap().to_string());
        lines.extend(
            String::from_utf8_lossy(&output.stdout)
                .lines()
                .filter_map(|line| Some(line.split_once(". ")?.0.to_owned())),
        );
    }
    lines
}

#[test]
fn dropped_and_rejected_traffic_is_named() {
    world::test("preflight::dropped_and_rejected_traffic_is_named", &["nft"], || {
        let lab = Lab::new(3);
        for rule in [
            "table inet site",
            "chain inet site in { type filter hook input priority 0 ; }",
            "chain inet site out { type filter hook output priority 0 ; }",
            "rule inet site out ip daddr 224.0.0.18 drop",
        ] {
            lab.hosts[2].namespace.run(&format!("nft add {rule}"));
        }
        assert_eq!(preflight(&lab, "unicast"), ["0", "0", "0"]);
        for rule in ["1 tcp dport 2379 drop", "2 tcp dport 2382 reject", "1 udp dport 2383 drop"] {
            lab.hosts[2].namespace.run(&format!("nft add rule inet site in ip saddr 10.77.0.{rule}"));
        }
        assert_eq!(
            preflight(&lab, "multicast"),
            [
                "3",
                "VRRP from m3 does not reach m1",
                "port 2379/tcp of m3 is blocked for m1",
                "3",
                "VRRP from m3 does not reach m2",
                "port 2382/tcp of m3 is blocked for m2",
                "3",
                "port 2383/udp of m3 is blocked for m1",
            ]
        );
    });
}
