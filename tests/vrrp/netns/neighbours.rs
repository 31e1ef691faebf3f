//! The lease beside other users of nftables: it needs no transaction, and only the daemon renews it.

use crate::lab::{Host, Lab, VIP, on_wires};
use crate::wait::until_true;
use nix::sys::signal::Signal;
use quorate_vrrp::machine::State;
use quorate_vrrp::renewal::{Order, frames};
use quorate_vrrp::socket::FrameSocket;
use serde_json::json;
use std::net::UdpSocket;
use std::thread::sleep;
use std::time::Duration;

const VIP6: &str = "fe80::70:33";

/// Returns the number that each nftables transaction raises (`NFT_MSG_GETGEN`).
fn generation(host: &Host) -> u32 {
    host.wire.namespace.within(|| {
        let socket = netlink_sys::Socket::new(netlink_sys::protocols::NETLINK_NETFILTER).unwrap();
        let request = [&20_u32.to_ne_bytes()[..], &0x0a10_u16.to_ne_bytes(), &1_u16.to_ne_bytes(), &[0; 12]].concat();
        socket.send(&request, 0).unwrap();
        u32::from_be_bytes(socket.recv_from_full().unwrap().0[24..28].try_into().unwrap())
    })
}

/// Returns the number of held keys in all three tables.
fn held(host: &Host) -> usize {
    let rules = host.sh("nft list ruleset");
    rules.matches(" timeout ").count() - rules.matches(" update @").count()
}

#[test]
fn holding_and_moving_the_vip_commit_no_transaction() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        // The default interval. After a stall of half the lease, a transaction is the daemon's intended fallback.
        lab.start(&json!({ "addresses": [VIP, VIP6], "advertIntervalCs": 100 }));
        let first = lab.settled();
        let (active, backup) = (&lab.hosts[first], &lab.hosts[1 - first]);
        until_true("the lease", || held(active) == 7);
        let before = [active, backup].map(generation);
        sleep(Duration::from_secs(4));
        assert_eq!([active, backup].map(held), [7, 0]);
        assert_eq!([active, backup].map(generation), before, "while the VIP was held");
        lab.port(first, "down");
        until_true("the lease to move", || [active, backup].map(held) == [0, 7]);
        assert_eq!([active, backup].map(generation), before);
        active.sh("nft add table ip other");
        assert_eq!(generation(active), before[0] + 1);
    });
}

/// `init` writes 100 ms. A stall may cost a transaction there, so this asks for one whole second, over three leases, without any.
#[test]
fn the_lease_of_a_new_cluster_is_renewed_without_transactions() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        lab.start(&json!({ "addresses": [VIP, VIP6], "advertIntervalCs": 10 }));
        let host = &lab.hosts[0];
        until_true("a second of renewals without a transaction", || {
            let before = (held(host), generation(host));
            sleep(Duration::from_secs(1));
            before.0 == 7 && (held(host), generation(host)) == before
        });
    });
}

#[test]
fn only_marked_frames_on_loopback_renew_the_lease() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        let other = lab.hosts.pop().unwrap();
        lab.start(&json!({ "addresses": [VIP, VIP6], "advertIntervalCs": 100 }));
        let host = &lab.hosts[0];
        let pod = other.wire.namespace.path();
        host.sh(&format!("ip link add cni0 up type veth peer name pod0 netns {pod}"));
        other.sh("ip link set pod0 up");
        until_true("the lease", || held(host) == 7 && host.has(VIP));
        host.signal(Signal::SIGSTOP);
        until_true("the lease to end", || held(host) == 0);
        let mark = Order::for_lease(Duration::from_millis(2750))[0].mark();
        // Even if some rule gives a pod's packets our mark.
        host.sh(&format!(
            "nft 'add table netdev cni; add chain netdev cni in {{ type filter hook ingress device cni0 priority 0; }}; \
             add rule netdev cni in meta mark set {mark}'"
        ));
        let send = |from: &Host, link: &str, mark| {
            from.wire.namespace.within(|| {
                let socket = FrameSocket::open(nix::net::if_::if_nametoindex(link).unwrap()).unwrap();
                socket.mark(mark).unwrap();
                for frame in [VIP, VIP6].into_iter().flat_map(|vip| frames(vip.parse().unwrap())) {
                    socket.send(&frame).unwrap();
                }
            });
        };
        send(&other, "eth0", mark);
        send(&other, "pod0", mark);
        send(&other, "lo", mark);
        send(host, "lo", 0);
        host.wire.namespace.within(|| UdpSocket::bind("0.0.0.0:0").unwrap().send_to(b"", (VIP, 9)).unwrap());
        assert_eq!(held(host), 0);
        send(host, "lo", mark);
        assert_eq!(held(host), 5);
    });
}

#[test]
fn transactions_renew_the_lease_while_loopback_is_filtered() {
    on_wires(|| {
        let mut lab = Lab::new(1);
        lab.hosts[0].sh("nft 'add table arp other; add chain arp other in { type filter hook input priority -900; }; \
                         add rule arp other in iif lo drop'");
        lab.start(&json!({ "advertIntervalCs": 3 }));
        let host = &lab.hosts[0];
        host.comes_to(State::Active);
        until_true("the lease", || held(host) == 3);
        until_true("the warning", || host.log().contains("frames on 'lo' do not renew"));
        host.signal(Signal::SIGSTOP);
        until_true("the lease to end", || held(host) == 0);
    });
}
