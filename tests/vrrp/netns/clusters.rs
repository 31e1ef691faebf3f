//! The VIP knows its cluster: masters of an etcd cluster that was given up, strangers, and a start without peers.

use crate::lab::{Host, Lab, VIP, on_wires, router};
use crate::votes::serve_etcd;
use crate::wait::until_true;
use nix::sys::signal::Signal;
use quorate_vrrp::machine::{Reason, State};
use quorate_vrrp::packet::Discard;
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::Duration;

const OTHER_VIP: &str = "10.77.0.200";
/// Longer than a master without a majority waits.
const LONG: Duration = Duration::from_secs(4);

/// Returns the router of a master that watches etcd, and has no probe.
fn watching(rank: u8, changes: &Value) -> Value {
    let mut router = router(254 - rank, changes);
    router["etcd"] = json!({ "http": "http://127.0.0.1:2381" });
    router
}

fn incarnation(etcd: u64, generation: u64) -> Value {
    json!({ "cluster": 1, "etcd": etcd, "issuedAtUs": 0, "generation": generation })
}

fn reload(host: &Host, routers: &[Value]) {
    let before = host.state().unwrap().config_digest;
    host.configure(routers);
    host.signal(Signal::SIGHUP);
    until_true("the new configuration", || host.state().unwrap().config_digest != before);
}

fn states(host: &Host) -> Vec<(State, bool)> {
    host.state().unwrap().routers.iter().map(|router| (router.state, router.hears_successor)).collect()
}

#[test]
fn a_returning_majority_leaves_every_router_to_the_recovered_master() {
    on_wires(|| {
        let mut lab = Lab::new(3);
        lab.drop_at_switch(&["iifname p1", "oifname p1"]);
        for (rank, host) in (0..).zip(&mut lab.hosts) {
            serve_etcd(host);
            let own = if rank == 1 { incarnation(20, 3) } else { incarnation(10, 2) };
            let first = watching(rank, &json!({ "incarnation": own }));
            // The recovered cluster no longer has this one.
            let further = router(254 - rank, &json!({ "incarnation": own, "vrid": 52, "addresses": [OTHER_VIP] }));
            host.configure(&[first, further][..if rank == 1 { 1 } else { 2 }]);
            host.start();
            if rank < 2 {
                until_true("a holder", || states(host).iter().all(|it| *it == (State::Active, false)));
            }
        }
        sleep(Duration::from_secs(1));
        let [old, recovered, third] = &lab.hosts[..] else { panic!() };
        let moves = recovered.router().unwrap().transitions;
        lab.drop_at_switch(&[]);
        let is_out = |host| states(host) == [(State::Backup, true); 2];
        until_true("the old pair to stand down", || is_out(old) && is_out(third));
        assert_eq!(old.router().unwrap().why, Some(Reason::Superseded));
        reload(recovered, &[watching(1, &json!({ "incarnation": incarnation(20, 4) }))]);
        sleep(LONG);
        assert!(is_out(old) && is_out(third) && !old.has(VIP) && !old.has(OTHER_VIP) && recovered.has(VIP));
        assert_eq!(recovered.router().unwrap().transitions, moves);
        // Nothing outlasts the packets.
        lab.drop_at_switch(&["iifname p1", "oifname p1"]);
        until_true("the old pair to go on", || {
            [old, third].iter().any(|host| states(host)[0] == (State::Active, false))
        });
    });
}

#[test]
fn two_clusters_with_one_router_id_each_keep_a_holder_and_fail_over() {
    on_wires(|| {
        let mut lab = Lab::new(6);
        let addresses = [[VIP, "fe80::70:33", "fd77::100"], [OTHER_VIP, "fe80::70:33", "fd77::200"]];
        for (cluster, addresses) in lab.hosts.chunks_mut(3).zip(addresses) {
            for (rank, host) in (0..).zip(&mut *cluster) {
                host.configure(&[router(254 - rank, &json!({ "addresses": addresses }))]);
                host.start();
                host.comes_to(if rank == 0 { State::Active } else { State::Backup });
            }
        }
        sleep(LONG);
        for host in &lab.hosts {
            let (router, state) = (host.router().unwrap(), host.state().unwrap());
            let view = router.vote.unwrap();
            assert_eq!((view.fallback, view.holders, state.conflicts), (None, [0].into(), Vec::new()));
            assert!(router.counters.discards.contains_key(&Discard::Stranger));
        }
        for (cluster, [vip, ..]) in lab.hosts.chunks_mut(3).zip(addresses) {
            assert_eq!(cluster[0].router().unwrap().transitions, 2);
            cluster[0].stop();
            until_true("a successor", || cluster[1..].iter().filter(|host| host.has(vip)).count() == 1);
        }
    });
}

#[test]
fn a_holder_that_gets_a_new_vip_last_leaves_it_to_the_master_that_has_it() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        lab.hosts[0].configure(&[router(254, &json!({}))]);
        lab.hosts[1].configure(&[router(253, &json!({ "addresses": [OTHER_VIP] }))]);
        lab.hosts.iter_mut().for_each(Host::start);
        lab.hosts.iter().for_each(|host| host.comes_to(State::Active));
        sleep(Duration::from_secs(1));
        reload(&lab.hosts[0], &[router(254, &json!({ "addresses": [OTHER_VIP] }))]);
        sleep(Duration::from_secs(1));
        assert!(!lab.hosts[0].has(VIP) && !lab.hosts[0].has(OTHER_VIP) && lab.hosts[1].has(OTHER_VIP));
        assert_eq!(lab.hosts[1].router().unwrap().transitions, 2);
    });
}

#[test]
fn in_a_sealed_cluster_a_master_that_starts_cut_off_answers_only_after_a_recovery() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        lab.drop_at_switch(&[""]);
        let quorum: Vec<_> = lab.hosts.iter().map(serve_etcd).collect();
        for (at, unsealed) in [false, true].into_iter().enumerate() {
            quorum[at].store(false, Ordering::SeqCst);
            lab.hosts[at].configure(&[watching(0, &json!({ "unsealed": unsealed }))]);
            lab.hosts[at].start();
        }
        lab.hosts[1].comes_to(State::Active);
        sleep(LONG);
        assert_eq!((lab.hosts[0].router().unwrap().transitions, lab.hosts[0].has(VIP)), (1, false));
        quorum[0].store(true, Ordering::SeqCst);
        lab.hosts[0].comes_to(State::Active);
    });
}
