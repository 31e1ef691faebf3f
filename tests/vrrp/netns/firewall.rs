//! The firewall of etcd's ports with a real kernel: whom it lets in, over IPv4 and IPv6, and that it stays.

use crate::lab::{Host, Lab, on_wires, router};
use crate::wait::until_true;
use nix::sys::signal::Signal;
use quorate_vrrp::machine::State;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

const PORTS: [u16; 3] = [2379, 2380, 2382];
/// A connection on one switch takes less than a millisecond; a dropped one never comes, however long it is waited for.
const DROPPED: Duration = Duration::from_millis(400);
/// On a busy machine.
const ANSWERED: Duration = Duration::from_secs(10);

fn v4(host: u8) -> IpAddr {
    [10, 77, 0, host + 1].into()
}

fn v6(host: u8) -> IpAddr {
    format!("fd00:77::{}", host + 1).parse().unwrap()
}

/// Lets both addresses of a host reach every port.
fn master(host: u8) -> Vec<Value> {
    [v4(host), v6(host)].map(|from| json!({ "from": from, "ports": PORTS })).to_vec()
}

fn document(admitted: Vec<Value>) -> Value {
    json!({ "routers": [router(254, &json!({}))], "firewall": { "ports": PORTS, "admitted": admitted } })
}

fn connects(from: &Host, to: IpAddr, port: u16, patience: Duration) -> Option<TcpStream> {
    from.wire.namespace.within(|| TcpStream::connect_timeout(&SocketAddr::new(to, port), patience).ok())
}

/// Of the first host another one reaches these ports and no others, over both families.
fn reaches(from: &Host, open: &[u16], who: &str) {
    for to in [v4(0), v6(0)] {
        for port in PORTS.into_iter().chain([6443]) {
            let expected = open.contains(&port);
            let patience = if expected { ANSWERED } else { DROPPED };
            assert_eq!(connects(from, to, port, patience).is_some(), expected, "{who}: {to} port {port}");
        }
    }
}

fn in_force(host: &Host) -> bool {
    host.state().and_then(|state| state.firewall).is_some_and(|firewall| firewall.problem.is_none())
}

fn restored(host: &Host) -> u64 {
    host.state().and_then(|state| state.firewall?.restored).map_or(0, |restored| restored.times)
}

fn table(host: &Host) -> String {
    let text = host.sh("nft -s list table inet quorate_ports");
    text.lines().map(str::trim).collect::<Vec<_>>().join("\n")
}

/// Makes four hosts: the guarded one, with a service at each port and one beside them; a master; a client; a stranger.
fn guarded() -> (Lab, Vec<TcpListener>) {
    let lab = Lab::new(4);
    for (at, host) in (0..).zip(&lab.hosts) {
        host.sh(&format!("ip addr add {}/64 dev eth0 nodad", v6(at)));
    }
    let listeners = lab.hosts[0]
        .wire
        .namespace
        .within(|| PORTS.into_iter().chain([6443]).map(|port| TcpListener::bind(("::", port)).unwrap()).collect());
    (lab, listeners)
}

#[test]
fn strangers_are_dropped_and_masters_clients_and_the_host_itself_are_not() {
    on_wires(|| {
        let (mut lab, listeners) = guarded();
        let all = [2379, 2380, 2382, 6443];
        reaches(&lab.hosts[3], &all, "nothing is guarded yet");
        let mut old = connects(&lab.hosts[3], v4(0), 2379, ANSWERED).unwrap();
        let mut admitted = master(1);
        admitted.push(json!({ "from": "10.77.0.3", "ports": [2379] }));
        admitted.push(json!({ "from": "fd00:77::3/128", "ports": [2379] }));
        lab.hosts[0].configure_whole(&document(admitted));
        lab.hosts[0].start();
        until_true("the firewall", || in_force(&lab.hosts[0]));
        reaches(&lab.hosts[1], &all, "a master");
        reaches(&lab.hosts[2], &[2379, 6443], "a client");
        reaches(&lab.hosts[3], &[6443], "a stranger");
        reaches(&lab.hosts[0], &all, "the host itself");
        for loopback in ["127.0.0.1", "::1"] {
            assert!(connects(&lab.hosts[0], loopback.parse().unwrap(), 2380, ANSWERED).is_some(), "{loopback}");
        }
        // What a stranger opened before is of no use any more.
        let peer = old.local_addr().unwrap();
        let mut taken = loop {
            let (taken, from) = listeners[0].accept().unwrap();
            if from.port() == peer.port() && from.ip().to_canonical() == peer.ip() {
                break taken;
            }
        };
        old.write_all(b"hello").unwrap();
        taken.set_read_timeout(Some(DROPPED)).unwrap();
        assert!(taken.read(&mut [0; 8]).is_err(), "it is heard");
        // The text for people is what the daemon loads.
        let loaded = table(&lab.hosts[0]);
        let config = lab.hosts[0].config.display().to_string();
        lab.hosts[0].sh(&format!("{} --fence {config} | nft -f -", env!("CARGO_BIN_EXE_quorate-vrrpd")));
        assert_eq!(table(&lab.hosts[0]), loaded);
    });
}

#[test]
fn a_reload_admits_who_is_added_and_an_absent_firewall_is_taken_away() {
    on_wires(|| {
        let (mut lab, _listeners) = guarded();
        lab.hosts[0].configure_whole(&document(master(1)));
        lab.hosts[0].start();
        until_true("the firewall", || in_force(&lab.hosts[0]));
        let mut kept = connects(&lab.hosts[1], v6(0), 2380, ANSWERED).unwrap();
        let reload = |document: &Value| {
            lab.hosts[0].configure_whole(document);
            lab.hosts[0].signal(Signal::SIGHUP);
        };
        reload(&document([master(1), master(3)].concat()));
        until_true("the newcomer to be admitted", || connects(&lab.hosts[3], v4(0), 2380, DROPPED).is_some());
        kept.write_all(b"hello").unwrap();
        reload(&document(master(3)));
        until_true("the one that left to be shut out", || connects(&lab.hosts[1], v4(0), 2380, DROPPED).is_none());
        reload(&json!({ "routers": [router(254, &json!({}))] }));
        until_true("the firewall to be gone", || lab.hosts[0].state().is_some_and(|state| state.firewall.is_none()));
        reaches(&lab.hosts[2], &[2379, 2380, 2382, 6443], "whoever it is");
        assert_eq!(lab.hosts[0].router().unwrap().transitions, 2, "the VIP was not touched by any of it");
    });
}

#[test]
fn a_damaged_firewall_is_whole_again_and_no_damage_to_the_fence() {
    on_wires(|| {
        let (mut lab, _listeners) = guarded();
        lab.hosts[0].configure_whole(&document(master(1)));
        lab.hosts[0].start();
        let host = &lab.hosts[0];
        host.comes_to(State::Active);
        until_true("the firewall", || in_force(host));
        let whole = table(host);
        let damages = [
            "flush ruleset",
            "delete table inet quorate_ports",
            "flush chain inet quorate_ports in",
            "delete chain inet quorate_ports in",
            "insert rule inet quorate_ports in accept",
            "insert rule inet quorate_ports in tcp dport 2380 drop",
            "add table inet quorate_ports { flags dormant; }",
        ];
        for damage in damages {
            let before = restored(host);
            host.sh(&format!("nft '{damage}'"));
            until_true(&format!("'{damage}' to be noticed"), || restored(host) > before);
            assert_eq!(table(host), whole, "{damage}");
            assert!(in_force(host), "{damage}");
        }
        reaches(&lab.hosts[3], &[6443], "a stranger");
        reaches(&lab.hosts[1], &[2379, 2380, 2382, 6443], "a master");
        let fence = host.state().unwrap().fence_restored.map(|restored| restored.times);
        assert_eq!(fence, Some(1), "only 'flush ruleset' was any damage to the fence");
        lab.hosts[0].stop();
        lab.hosts[0].release();
        reaches(&lab.hosts[3], &[2379, 2380, 2382, 6443], "the unit's last step takes it away");
    });
}
