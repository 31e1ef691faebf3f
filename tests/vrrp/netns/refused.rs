//! Refusals of the kernel: sending, and sockets. Who cannot take part says why, in its state and once in its log.

use crate::lab::{Lab, VIP, on_wires, router};
use crate::wait::until_true;
use quorate_vrrp::machine::{Obstacle, State};
use serde_json::json;
use std::process::Command;

const OUTPUT: &str = "nft 'add table inet fw; add chain inet fw out { type filter hook output priority 0; policy drop; }; \
                      add rule inet fw out meta l4proto { tcp, udp, icmp } accept'";

#[test]
fn who_cannot_send_is_not_active_and_says_why() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        lab.hosts.iter().for_each(|host| drop(host.sh(OUTPUT)));
        lab.start(&json!({}));
        for host in &lab.hosts {
            until_true("the refusal to be reported", || {
                host.router().is_some_and(|router| router.obstacle == Some(Obstacle::CannotSend))
            });
        }
        std::thread::sleep(std::time::Duration::from_secs(2));
        for host in &lab.hosts {
            assert_eq!(host.router().unwrap().state, State::Backup, "no master pretends");
            assert!(!host.has(VIP));
            let log = host.log();
            let lines = log.lines().filter(|line| line.contains("Operation not permitted")).count();
            assert!((1..=11).contains(&lines), "{log}");
        }
        // The first one that may send again takes the address; then the others know.
        lab.hosts[1].sh("nft delete table inet fw");
        lab.hosts[1].comes_to(State::Active);
        until_true("the address to be there", || lab.hosts[1].has(VIP));
        assert_eq!(lab.hosts[1].router().unwrap().obstacle, None);
        lab.hosts[0].sh("nft delete table inet fw");
        assert_eq!(lab.settled(), 1);
        // An Active whose sending is cut off lets go, and another takes over.
        lab.hosts[1].sh(OUTPUT);
        lab.hosts[0].comes_to(State::Active);
        lab.hosts[1].comes_to(State::Backup);
        until_true("the address to be gone", || !lab.hosts[1].has(VIP));
    });
}

#[test]
fn an_active_whose_host_drops_what_it_sent_lets_go_and_says_why() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        lab.start(&json!({}));
        let active = lab.settled();
        let host = &lab.hosts[active];
        host.sh(
            "nft 'add table netdev out; add chain netdev out out { type filter hook egress device eth0 priority 0; }; \
             add rule netdev out out meta l4proto 112 drop'",
        );
        lab.hosts[1 - active].comes_to(State::Active);
        let obstacle = || host.router().and_then(|router| router.obstacle);
        until_true("the drop to be reported", || {
            host.comes_to(State::Backup);
            obstacle() == Some(Obstacle::CannotSend)
        });
        assert!(host.log().contains("this host drops it"), "{}", host.log());
        host.sh("nft delete table netdev out");
        until_true("the obstacle to be gone", || obstacle().is_none());
        assert_eq!(lab.settled(), 1 - active);
    });
}

#[test]
fn sockets_that_could_not_be_had_are_asked_for_again_and_named_meanwhile() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        lab.hosts[0].configure(&[router(254, &json!({}))]);
        lab.hosts[0].start();
        lab.hosts[0].comes_to(State::Active);
        let host = &lab.hosts[0];
        let limit = |files: usize| {
            let (pid, files) = (host.pid().to_string(), format!("--nofile={files}:4096"));
            assert!(Command::new("prlimit").args(["--pid", &pid, &files]).status().unwrap().success());
        };
        // A link of that name comes back while no descriptor is left.
        host.sh("ip link set eth0 down; ip link set eth0 name eth9");
        until_true("the link to be missed", || {
            host.router().is_some_and(|router| router.obstacle == Some(Obstacle::LinkMissing))
        });
        limit(3);
        host.sh("ip link set eth9 name eth0; ip link set eth0 up");
        // The state document needs a descriptor as well, so only the log can tell.
        until_true("the lack of a socket to be reported", || {
            host.log().contains("cannot open a VRRP socket on 'eth0'")
        });
        assert!(host.log().contains("Too many open files"), "{}", host.log());
        limit(1024);
        host.comes_to(State::Active);
    });
}
