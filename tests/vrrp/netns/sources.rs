//! The source of unicast advertisements: the address by which the peers know a master, whatever else the host has.

use crate::lab::{Lab, VIP, on_wires, router};
use crate::wait::until_true;
use quorate_vrrp::machine::{Obstacle, State};
use serde_json::{Value, json};

const V4: &str = "10.77.0.";

/// Starts every host of the lab with unicast to the others under these addresses; the source is named, or to be found.
fn start(lab: &mut Lab, own: &dyn Fn(usize) -> String, named: bool, vips: &[&str]) {
    let hosts = lab.hosts.len();
    for (at, host) in lab.hosts.iter_mut().enumerate() {
        let peers: Vec<String> = (0..hosts).filter(|other| *other != at).map(own).collect();
        let source = if named { json!(own(at)) } else { Value::Null };
        let transport = json!({ "unicast": { "source": source, "peers": peers } });
        let changes = json!({ "transport": transport, "addresses": vips });
        host.configure(&[router(254 - u8::try_from(at).unwrap(), &changes)]);
        host.start();
    }
}

/// One is Active, nothing was discarded, and it stays like that for several intervals.
fn agreed(lab: &Lab) {
    let active = lab.settled();
    std::thread::sleep(std::time::Duration::from_secs(1));
    assert_eq!(lab.settled(), active);
    for host in &lab.hosts {
        let counters = host.router().unwrap().counters;
        assert!(counters.discards.is_empty(), "{:?}", counters.discards);
    }
}

#[test]
fn unicast_over_ipv6_comes_from_the_address_that_the_peers_know() {
    on_wires(|| {
        for named in [true, false] {
            let mut lab = Lab::new(3);
            for (at, host) in lab.hosts.iter().enumerate() {
                host.sh(&format!("ip addr add fd00:77::{}/64 dev eth0 nodad", at + 1));
            }
            start(&mut lab, &|at| format!("fd00:77::{}", at + 1), named, &["fe80::70:33", "fd00:77::100"]);
            agreed(&lab);
        }
    });
}

#[test]
fn unicast_comes_from_the_masters_own_address_whatever_else_the_host_has() {
    on_wires(|| {
        // Another network before it, another primary of its network, another link with the same network.
        let others = [
            "ip addr flush dev eth0 scope global; ip addr add 192.168.7.9/24 dev eth0; ip addr add OWN/16 dev eth0",
            "ip addr flush dev eth0 scope global; ip addr add 10.77.9.9/16 dev eth0; ip addr add OWN/16 dev eth0",
            "ip link add other type veth peer name far; ip link set other up; ip addr add 10.77.9.9/24 dev other",
        ];
        for line in others {
            let mut lab = Lab::new(2);
            for (at, host) in lab.hosts.iter().enumerate() {
                host.sh(&line.replace("OWN", &host.address().to_string()).replace("9.9/", &format!("9.{}/", at + 1)));
            }
            start(&mut lab, &|at| format!("10.77.0.{}", at + 1), true, &[VIP]);
            agreed(&lab);
        }
    });
}

#[test]
fn an_unnamed_source_is_the_address_that_is_like_those_of_the_peers() {
    on_wires(|| {
        // By autoconfiguration, a primary in the same network, host addresses as clouds give them, one on loopback.
        let rows = [
            ("ip addr add OWN/64 dev eth0 nodad; ip addr add fd00:77::5054:ff:fe00:9/64 dev eth0 nodad", "fd00:77::"),
            ("ip addr flush dev eth0 scope global; ip addr add 10.77.9.9/16 dev eth0; ip addr add OWN/16 dev eth0", V4),
            (
                "ip addr flush dev eth0 scope global; ip addr add 192.168.9.9/32 dev eth0; ip addr add OWN/32 dev eth0; \
                 ip route add 10.77.0.0/16 dev eth0",
                V4,
            ),
            ("ip addr add OWN/32 dev lo; ip route add 10.99.0.0/24 dev eth0", "10.99.0."),
        ];
        for (line, network) in rows {
            let own = |at: usize| format!("{network}{}", at + 1);
            let mut lab = Lab::new(2);
            for (at, host) in lab.hosts.iter().enumerate() {
                host.sh(&line.replace("OWN", &own(at)).replace("9.9/", &format!("9.{}/", at + 1)));
            }
            let vips: &[&str] = if network == "fd00:77::" { &["fe80::70:33", "fd00:77::100"] } else { &[VIP] };
            start(&mut lab, &own, false, vips);
            agreed(&lab);
        }
    });
}

#[test]
fn a_unicast_master_without_its_own_address_takes_no_part_and_says_why() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        lab.hosts[1].sh("ip addr add 10.77.9.9/16 dev eth0; ip addr del 10.77.0.2/16 dev eth0");
        start(&mut lab, &|at| format!("10.77.0.{}", at + 1), true, &[VIP]);
        lab.hosts[0].comes_to(State::Active);
        until_true("the missing address to be named", || {
            lab.hosts[1].router().is_some_and(|router| router.obstacle == Some(Obstacle::SourceMissing))
        });
        lab.hosts[1].sh("ip addr add 10.77.0.2/16 dev eth0");
        lab.hosts[1].comes_to(State::Backup);
        agreed(&lab);
    });
}
