//! Masters hear what arrives on their link, whatever else their hosts make of it.

use crate::lab::{Host, Lab, VIP, on_wires, router};
use crate::wait::until_true;
use quorate_vrrp::machine::{Obstacle, State};
use serde_json::json;
use std::time::Duration;

/// An ordinary firewall that nobody told about protocol 112.
const INPUT: &str = "nft 'add table inet fw; add chain inet fw in { type filter hook input priority 0; policy drop; }; \
                     add rule inet fw in meta l4proto { tcp, udp, icmp, ipv6-icmp } accept'";
/// The way back to the peers leads over another link, so the kernel takes what comes in by the first for forged.
const REVERSE_PATH: &str = "ip link add eth1 type veth peer name far; ip link set eth1 up; ip link set far up; \
                            ip addr add 10.88.0.9/24 dev eth1; ip route add 10.77.0.0/24 dev eth1; \
                            sysctl -qw net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.eth0.rp_filter=1";
/// Two hosts were made from one image: the kernel drops what seems to come from itself.
const CLONED: &str = "ip addr flush dev eth0 scope global; ip addr add 10.77.0.1/16 dev eth0";

#[test]
fn no_rule_of_a_host_makes_a_second_active_of_it() {
    on_wires(|| {
        let v6 = json!({ "addresses": ["fe80::70:33", "fd00:77::100"] });
        let v4 = json!({});
        let rows = [(INPUT, &v4), (INPUT, &v6), (REVERSE_PATH, &v4), (CLONED, &v4)];
        for (line, changes) in rows {
            let mut lab = Lab::new(2);
            lab.hosts.iter().for_each(|host| drop(host.sh(line)));
            lab.start(changes);
            let active = lab.settled();
            // Three times as long as a Backup that hears nothing waits.
            std::thread::sleep(Duration::from_secs(1));
            assert_eq!(lab.settled(), active, "{line}");
            let backup = lab.hosts[1 - active].router().unwrap();
            assert!(backup.counters.received > 0 && backup.transitions == 1, "{line}: {backup:?}");
        }
    });
}

#[test]
fn advertisements_that_a_switch_sends_back_are_no_other_master() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        lab.wires.switch.run("bridge link set dev p0 hairpin on");
        lab.start(&json!({ "addresses": [VIP, "fe80::70:33"] }));
        lab.hosts[0].comes_to(State::Active);
        let sent = || lab.hosts[0].router().map_or(0, |router| router.counters.sent);
        until_true("some of them to be sent", || sent() > 20);
        let counters = lab.hosts[0].router().unwrap().counters;
        assert!(counters.received == 0 && counters.remarks.is_empty(), "{counters:?}");
    });
}

#[test]
fn an_active_that_may_not_send_to_another_one_leaves_it_the_address() {
    on_wires(|| {
        let mut lab = Lab::new(3);
        // Plain VRRP: reports would carry the advertisements past the firewall.
        lab.drop_at_switch(&["udp dport 2383"]);
        lab.hosts[0].sh("nft 'add table inet fw; add chain inet fw out { type filter hook output priority 0; }; \
             add rule inet fw out ip daddr 10.77.0.3 meta l4proto 112 drop'");
        for at in 0..3 {
            let peers: Vec<_> = (0..3).filter(|other| *other != at).map(|other| lab.hosts[other].address()).collect();
            let transport = json!({ "unicast": { "source": lab.hosts[at].address(), "peers": peers } });
            let priority = 254 - u8::try_from(at).unwrap();
            // With conflict detection, the master that hears nothing might never become the second Active.
            lab.hosts[at].configure(&[router(priority, &json!({ "transport": transport, "ignoreConflicts": true }))]);
            lab.hosts[at].start();
        }
        let is = |host: &Host, state, obstacle| {
            host.router().is_some_and(|router| (router.state, router.obstacle) == (state, obstacle))
        };
        until_true("the one that all can hear", || {
            is(&lab.hosts[0], State::Backup, Some(Obstacle::CannotSend))
                && is(&lab.hosts[1], State::Backup, None)
                && is(&lab.hosts[2], State::Active, None)
        });
        until_true("the address to be gone", || !lab.hosts[0].has(VIP));
        // Nobody has to restart anything once the rule is gone.
        lab.hosts[0].sh("nft delete table inet fw");
        until_true("the obstacle to be gone", || is(&lab.hosts[0], State::Backup, None));
        assert_eq!(lab.settled(), 2);
    });
}

#[test]
fn a_master_whose_link_returns_leaves_the_vip_with_the_working_active() {
    const SNOOPING: &str = "type bridge mcast_snooping 1 mcast_query_response_interval 10 mcast_querier 1";
    on_wires(|| {
        let (v4, v6) = (json!({}), json!({ "addresses": ["fe80::70:33", "fd00:77::100"] }));
        for (changes, forwards_late) in [(&v6, false), (&v6, true), (&v4, true)] {
            let mut lab = Lab::new(3);
            lab.wires.switch.run("ip address add fe80::ff/64 dev br0 nodad");
            lab.wires.switch.run(&format!("ip link set br0 {SNOOPING}"));
            lab.start(changes);
            assert_eq!(lab.settled(), 0);
            // Snooping is in force by now. From here on a host may take a minute to answer a query.
            lab.wires.switch.run("ip link set br0 type bridge mcast_query_response_interval 6000");
            lab.port(0, "down");
            let is_active = |at: &usize| lab.hosts[*at].router().is_some_and(|router| router.state == State::Active);
            let holder = crate::wait::until("a successor", || (1..3).find(is_active));
            lab.hosts[0].comes_to(State::Initialize);
            let own_moves = lab.hosts[0].router().unwrap().transitions;
            let moves = lab.hosts[holder].router().unwrap().transitions;
            if forwards_late {
                lab.port(0, "nomaster up");
                lab.hosts[0].comes_to(State::Active);
            }
            lab.port(0, "master br0 up");
            let heard = || lab.hosts[0].router().map_or(0, |router| router.counters.received);
            let before = heard();
            until_true("the returned master to hear the Active", || heard() > before + 10);
            assert_eq!(lab.settled(), holder, "{changes}");
            assert_eq!(lab.hosts[holder].router().unwrap().transitions, moves, "{changes}");
            assert!(forwards_late || lab.hosts[0].router().unwrap().transitions == own_moves + 1, "it became Active");
        }
    });
}

#[test]
fn masters_whose_links_all_return_elect_one_active_and_keep_it() {
    on_wires(|| {
        let mut lab = Lab::new(3);
        lab.start(&json!({}));
        lab.settled();
        (0..3).for_each(|at| lab.port(at, "down"));
        lab.hosts.iter().for_each(|host| host.comes_to(State::Initialize));
        lab.port(2, "up");
        lab.hosts[2].comes_to(State::Active);
        (0..2).for_each(|at| lab.port(at, "up"));
        lab.settled();
        // Three times as long as a Backup needs to preempt.
        std::thread::sleep(Duration::from_secs(1));
        assert_eq!(lab.settled(), 2);
    });
}
