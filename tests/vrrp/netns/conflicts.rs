//! A host without VRRP that has a virtual address.

use crate::lab::{Lab, VIP, on_wires, router};
use crate::wait::until_true;
use nix::sys::signal::Signal;
use quorate_vrrp::machine::State;
use serde_json::json;
use std::time::Duration;

fn await_conflicts(lab: &Lab, count: usize, held: bool) {
    let mac = lab.hosts[2].mac();
    until_true("the other host's MAC in the state", || {
        let found = lab.hosts[0].state().map(|state| state.conflicts).unwrap_or_default();
        found.iter().filter(|conflict| conflict.mac.to_string() == mac && conflict.held == held).count() == count
    });
}

#[test]
fn a_taken_address_delays_only_the_first_claim() {
    on_wires(|| {
        let mut lab = Lab::new(3);
        let both = json!({ "addresses": [VIP, "fe80::70:33", "fd00:77::100"] });
        let other = |lab: &Lab, verb: &str| {
            lab.hosts[2].sh(&format!("ip address {verb} {VIP}/24 dev eth0"));
            lab.hosts[2].sh(&format!("ip address {verb} fd00:77::100/64 dev eth0 nodad"));
        };
        other(&lab, "add");
        lab.hosts[0].configure(&[router(254, &both)]);
        lab.hosts[0].start();
        await_conflicts(&lab, 2, false);
        std::thread::sleep(Duration::from_secs(1));
        assert!(!lab.hosts[0].has(VIP));
        other(&lab, "delete");
        lab.hosts[0].comes_to(State::Active);

        lab.hosts[1].configure(&[router(253, &both)]);
        lab.hosts[1].start();
        std::thread::sleep(Duration::from_secs(5));
        other(&lab, "add");
        await_conflicts(&lab, 2, true);
        assert!(lab.hosts[0].has(VIP));
        lab.hosts[0].kill();
        lab.hosts[1].comes_to(State::Active);
    });
}

#[test]
fn a_reload_to_a_taken_address_keeps_the_old_one_unless_detection_is_off() {
    on_wires(|| {
        const TAKEN: &str = "10.77.0.101";
        let mut lab = Lab::new(3);
        lab.hosts[2].sh(&format!("ip address add {TAKEN}/24 dev eth0"));
        lab.hosts[0].configure(&[router(254, &json!({}))]);
        lab.hosts[0].start();
        let host = &lab.hosts[0];
        host.comes_to(State::Active);
        host.configure(&[router(254, &json!({ "addresses": [TAKEN] }))]);
        host.signal(Signal::SIGHUP);
        await_conflicts(&lab, 1, false);
        assert!(host.has(VIP) && !host.has(TAKEN) && host.state().unwrap().held_back.is_some());
        host.configure(&[router(254, &json!({ "addresses": [TAKEN], "ignoreConflicts": true }))]);
        host.signal(Signal::SIGHUP);
        until_true("the new address", || host.has(TAKEN) && !host.has(VIP));
    });
}

#[test]
fn a_master_with_another_password_is_not_heard_and_takes_nothing() {
    on_wires(|| {
        let mut lab = Lab::new(3);
        for (at, password) in [(2, "12345678"), (1, "12345678-cut"), (0, "1234567")] {
            let changes = json!({ "version": "v2", "advertIntervalCs": 100, "password": password });
            lab.hosts[at].configure(&[router(254, &changes)]);
            lab.hosts[at].start();
            lab.hosts[2].comes_to(State::Active);
        }
        await_conflicts(&lab, 1, false);
        until_true("an accepted advertisement", || lab.hosts[1].router().is_some_and(|it| it.active.is_some()));
        until_true("a discard", || lab.hosts[0].log().contains("authentication differs"));
        assert!(!lab.hosts[0].log().contains("1234567"));
    });
}
