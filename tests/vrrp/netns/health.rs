//! Probes move the VIP to a healthier master, and never take it away from all masters.

use crate::lab::{Lab, VIP, on_wires, router};
use crate::wait::until_true;
use quorate_vrrp::machine::State;
use serde_json::json;
use std::net::TcpListener;
use std::time::Duration;

const PORT: u16 = 6443;

/// Serves something to probe in a host's namespace; a listening socket answers without an accept.
fn serve(lab: &Lab, at: usize) -> TcpListener {
    lab.hosts[at].wire.namespace.within(|| TcpListener::bind(("127.0.0.1", PORT)).unwrap())
}

#[test]
fn an_unhealthy_active_is_relieved_and_all_unhealthy_keep_the_vip() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        let mut servers: Vec<_> = (0..2).map(|at| Some(serve(&lab, at))).collect();
        for (at, priority) in [(0, 254), (1, 253)] {
            lab.hosts[at].configure_whole(&json!({
                "routers": [router(priority, &json!({ "healthyFrom": 253 }))],
                "probes": [{ "target": { "tcp": format!("127.0.0.1:{PORT}") }, "intervalMs": 50, "fall": 3, "rise": 2 }]
            }));
            lab.hosts[at].start();
        }
        let priority_is = |lab: &Lab, at: usize, wanted: u8| {
            until_true(&format!("priority {wanted}"), || {
                lab.hosts[at].router().is_some_and(|router| router.priority == wanted)
            });
        };
        priority_is(&lab, 0, 254);
        priority_is(&lab, 1, 253);
        let active = lab.settled();
        servers[active] = None;
        lab.hosts[1 - active].comes_to(State::Active);
        lab.hosts[active].comes_to(State::Backup);
        let complaint = lab.hosts[active].state().unwrap().unhealthy[0].to_string();
        assert!(complaint.contains("127.0.0.1:6443"), "{complaint}");
        // Now no master is healthy: it stays where it is.
        servers[1 - active] = None;
        until_true("the other to be unhealthy", || {
            lab.hosts[1 - active].state().is_some_and(|s| !s.unhealthy.is_empty())
        });
        std::thread::sleep(Duration::from_secs(1));
        assert_eq!(lab.settled(), 1 - active);
        assert!(lab.hosts[1 - active].has(VIP));
        // The first one recovers and takes it back from the unhealthy one.
        servers[active] = Some(serve(&lab, active));
        lab.hosts[active].comes_to(State::Active);
    });
}

#[test]
fn a_dead_service_loses_the_vip_without_further_attempts_and_a_crash_loop_does_not_bring_it_back() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        let mut servers: Vec<_> = (0..2).map(|at| Some(serve(&lab, at))).collect();
        for (at, priority) in [(0, 254), (1, 253)] {
            lab.hosts[at].configure_whole(&json!({
                // At the usual 100 ms, a machine that pauses for 300 ms would move the VIP too.
                "routers": [router(priority, &json!({ "healthyFrom": 253, "preempt": "atOnce", "advertIntervalCs": 100 }))],
                // So many failures would take over four minutes.
                "probes": [{ "target": { "tcp": format!("127.0.0.1:{PORT}") }, "intervalMs": 1000, "fall": 255, "rise": 2 }]
            }));
            lab.hosts[at].start();
        }
        let priority_is = |at: usize, wanted: u8| {
            until_true(&format!("priority {wanted}"), || {
                lab.hosts[at].router().is_some_and(|it| it.priority == wanted)
            });
        };
        // A router that is still starting shows its configured priority, although no probe has succeeded yet.
        lab.hosts[0].comes_to(State::Active);
        priority_is(0, 254);
        priority_is(1, 253);
        lab.hosts[0].comes_to(State::Active);
        let mut transitions = Vec::new();
        for _ in 0..3 {
            servers[0] = None;
            priority_is(0, 238);
            lab.hosts[1].comes_to(State::Active);
            servers[0] = Some(serve(&lab, 0));
            priority_is(0, 254);
            // Longer than preemption takes.
            std::thread::sleep(Duration::from_secs(4));
            transitions.push(lab.hosts[1].router().unwrap().transitions);
        }
        assert_eq!(transitions, [transitions[0]; 3], "{}\n{}", lab.hosts[0].log(), lab.hosts[1].log());
        // It still replaces an Active whose own service dies.
        servers[1] = None;
        lab.hosts[0].comes_to(State::Active);
    });
}

#[test]
fn a_probe_that_succeeds_on_no_master_leaves_the_vip_with_one_and_each_says_so() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        for (at, priority) in [(0, 254), (1, 253)] {
            lab.hosts[at].configure_whole(&json!({
                "routers": [router(priority, &json!({ "healthyFrom": 253 }))],
                "probes": [{ "target": { "tcp": format!("127.0.0.1:{PORT}") }, "intervalMs": 50, "fall": 3, "rise": 2 }]
            }));
            lab.hosts[at].start();
        }
        let active = lab.settled();
        let moves = |lab: &Lab| lab.hosts[active].router().map(|router| router.transitions);
        let before = moves(&lab);
        std::thread::sleep(Duration::from_secs(4));
        assert_eq!((lab.settled(), moves(&lab)), (active, before));
        assert!(lab.hosts[active].has(VIP));
        for host in &lab.hosts {
            let complaint = host.state().unwrap().unhealthy[0].to_string();
            assert!(complaint.contains("127.0.0.1:6443"), "{complaint}");
        }
    });
}
