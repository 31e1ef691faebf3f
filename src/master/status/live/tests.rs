use super::*;
use crate::status::findings::{Verdict, findings, verdict};
use crate::vip::link::{Carrier, Link};
use quorate_base::code::Code;
use quorate_base::ident::Digest;
use quorate_vrrp::config::Fence;
use quorate_vrrp::counters::Counted;
use quorate_vrrp::machine::{self, Reason};
use quorate_vrrp::state::Transition;

fn at(second: i64) -> Timestamp {
    // 2026-11-22T20:00:00Z, when the cases were seen.
    Timestamp::from_second(1_795_377_600 + second).unwrap()
}

/// Returns the whole cluster as m2 saw it: m1 is active.
fn document() -> Status {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/cli/status/cases/converged/status.json");
    let status: Status = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let host = Some("m2".parse().unwrap());
    let mut status = Status { host, at: at(0), ..status };
    status.certificates.clear();
    status.masters[0].vrrp = VrrpRole::Active;
    status.masters[1].vrrp = VrrpRole::Backup;
    status.vip.as_mut().unwrap().active = Some("m1".parse().unwrap());
    status
}

fn daemon_of_m2(to: machine::State, active: &str, moved: i64, updated: i64) -> ObservedState {
    let recent = Transition { at: at(moved), from: machine::State::Backup, to, why: Reason::Silence };
    ObservedState::Present(Box::new(State {
        config_digest: Digest::of(b""),
        updated: at(updated),
        fence: Fence::Lease,
        fence_problem: None,
        firewall: None,
        fence_refreshes: 0,
        unhealthy_routers: Vec::new(),
        conflicts: Vec::new(),
        held_back: None,
        fence_restored: Default::default(),
        foreign: Vec::new(),
        unhealthy: Vec::new(),
        routers: vec![RouterState {
            vote: None,
            etcd_stranded: false,
            hears_successor: false,
            vrid: 51.try_into().unwrap(),
            link: "eth0".into(),
            state: to,
            since: at(moved),
            why: Some(Reason::Silence),
            obstacle: None,
            priority: 253,
            active: Some(active.parse().unwrap()),
            transitions: 2,
            recent: vec![recent],
            lately: None,
            addresses: Vec::new(),
            counters: Counted::default(),
        }],
        unassigned: Counted::default(),
    }))
}

fn links(carrier: Carrier, addresses: &[String]) -> Observed {
    Observed::Links(vec![Link {
        name: "eth0".into(),
        alt_names: Vec::new(),
        mac: None,
        permanent_macs: Vec::new(),
        carrier,
        addresses: addresses.iter().map(|text| text.parse().unwrap()).collect(),
        gateways: Vec::new(),
    }])
}

/// Nothing else was asked.
fn live() -> Live {
    let network = Observed::Unknown { why: "not asked".into() };
    Live {
        vrrp: ObservedState::Absent,
        network,
        units: Vec::new(),
        storage: Vec::new(),
        protection: Protection::default(),
        members: None,
    }
}

fn own(status: &Status) -> String {
    format!("{}/24", status.masters[1].address)
}

fn vips(status: &Status) -> Vec<String> {
    let width = |address: &IpAddr| if address.is_ipv4() { 32 } else { 128 };
    status.vip.iter().flat_map(|vip| &vip.addresses).map(|vip| format!("{vip}/{}", width(vip))).collect()
}

fn told(status: &Status, now: Timestamp) -> Vec<String> {
    findings(status, now).into_iter().map(|finding| finding.what).collect()
}

#[test]
fn an_old_document_is_never_fine_past_the_last_local_event() {
    let document = document();
    assert_eq!(verdict(&document, at(41)), Verdict::Fine, "by itself it would be");
    let m2 = document.masters[1].address.to_string();
    let vrrp = daemon_of_m2(machine::State::Active, &m2, 39, 41);
    let held = [vec![own(&document)], vips(&document)].concat();
    let seen = overlay(document, &Live { vrrp, network: links(Carrier::Present, &held), ..live() }, at(41));
    assert_eq!(verdict(&seen, at(41)), Verdict::Converging);
    assert_eq!(told(&seen, at(41)), ["this host became active"]);
    assert_eq!(seen.vip.as_ref().unwrap().active, Some("m2".parse().unwrap()));
    let roles: Vec<_> = seen.masters.iter().map(|master| master.vrrp).take(2).collect();
    assert_eq!(roles, [VrrpRole::Unknown, VrrpRole::Active], "what m1 is now is not known");
}

#[test]
fn what_did_not_change_since_stays_fine() {
    let document = document();
    let m1 = document.masters[0].address.to_string();
    let vrrp = daemon_of_m2(machine::State::Backup, &m1, -60, 41);
    let network = links(Carrier::Present, &[own(&document)]);
    let seen = overlay(document, &Live { vrrp, network, ..live() }, at(41));
    assert_eq!((verdict(&seen, at(41)), told(&seen, at(41))), (Verdict::Fine, Vec::new()));
}

#[test]
fn a_silent_daemon_a_cable_and_a_misplaced_vip_are_seen_at_once() {
    let document = document();
    let m1 = document.masters[0].address.to_string();
    let backup = |updated| daemon_of_m2(machine::State::Backup, &m1, -60, updated);
    let present = links(Carrier::Present, &[own(&document)]);
    let both = links(Carrier::Present, &[vec![own(&document)], vips(&document)].concat());
    let m2 = document.masters[1].address.to_string();
    let bare = daemon_of_m2(machine::State::Active, &m2, -60, 41);
    let table = [
        (backup(20), present.clone(), "the VRRP daemon has written nothing for 21 s"),
        (ObservedState::Absent, present.clone(), "the VRRP daemon does not run"),
        (backup(41), links(Carrier::Absent, &[]), "eth0 has no carrier"),
        (backup(41), both, "is on eth0, though this host is not active"),
        (bare, present, "is on no link, though this host is active"),
    ];
    for (vrrp, network, what) in table {
        let seen = overlay(document.clone(), &Live { vrrp, network, ..live() }, at(41));
        let told = told(&seen, at(41));
        assert!(told[0].contains(what), "{what}: {told:?}");
        assert!(verdict(&seen, at(41)) > Verdict::Fine, "{what}");
    }
}

#[test]
fn behind_a_pulled_cable_nobody_is_down() {
    let document = document();
    let m1 = document.masters[0].address.to_string();
    let vrrp = daemon_of_m2(machine::State::Backup, &m1, -60, 41);
    let seen = overlay(document, &Live { vrrp, network: links(Carrier::Absent, &[]), ..live() }, at(41));
    assert!(seen.masters.iter().all(|master| master.health == Health::Unknown));
    assert!(matches!(seen.etcd, EtcdStatus::Unknown { .. }), "{:?}", seen.etcd);
    assert!(verdict(&seen, at(41)) < Verdict::Down);
}

fn unit(name: &str, state: UnitState, since: i64) -> UnitSeen {
    UnitSeen { unit: name.into(), state, since: Some(at(since)) }
}

/// Returns how m2 sees itself 41 s after its document, with one unit like that and the others as they should be.
fn with_unit(name: &str, state: &UnitState, since: i64) -> Status {
    let document = document();
    let m1 = document.masters[0].address.to_string();
    let vrrp = daemon_of_m2(machine::State::Backup, &m1, -60, 41);
    let network = links(Carrier::Present, &[own(&document)]);
    let seen = |unit_name: &str| match unit_name == name {
        true => unit(name, state.clone(), since),
        false => unit(unit_name, UnitState::Active, -300),
    };
    let units = UNITS.into_iter().map(seen).collect();
    overlay(
        document,
        &Live { vrrp, network, units, storage: Vec::new(), protection: Protection::default(), members: None },
        at(41),
    )
}

#[test]
fn a_unit_that_does_not_run_is_seen_at_once_and_is_one_finding() {
    let failed = UnitState::Failed { result: "signal".into(), status: None };
    let table = [
        (Unit::Etcd.name(), UnitState::Inactive, "quorate-etcd.service does not run"),
        (Unit::Etcd.name(), failed.clone(), "quorate-etcd.service has failed (signal)"),
        (Unit::Vrrpd.name(), failed, "quorate-vrrpd.service has failed (signal)"),
        (Unit::Vrrpd.name(), UnitState::Inactive, "quorate-vrrpd.service does not run"),
        (TIMER, UnitState::Inactive, "quorate-reconcile.timer does not run"),
        (TIMER, UnitState::Missing, "quorate-reconcile.timer is masked, or missing from this image"),
    ];
    for (name, state, what) in table {
        let status = with_unit(name, &state, 30);
        assert_eq!(verdict(&status, at(41)), Verdict::Degraded, "{name} {state:?}");
        let mut told = told(&status, at(41));
        // Without this vote the two others need each other, which is a fact of its own.
        told.retain(|what| !what.starts_with("no spare left"));
        assert_eq!(told, [what], "{name} {state:?}");
    }
    for (name, state) in UNITS
        .map(|name| (name, UnitState::Active))
        .into_iter()
        .chain(UNITS.map(|name| (name, UnitState::Unknown { why: "no bus".into() })))
    {
        let status = with_unit(name, &state, -300);
        assert_eq!(verdict(&status, at(41)), Verdict::Fine, "{name} {state:?}: unknown is not down");
    }
}

#[test]
fn a_vote_that_is_away_is_not_counted_and_one_that_was_needed_leaves_the_quorum_unknown() {
    let status = with_unit(Unit::Etcd.name(), &UnitState::Inactive, 30);
    assert!(matches!(status.etcd, EtcdStatus::Quorate { healthy: 2, may_lose: 0, .. }), "{:?}", status.etcd);
    assert_eq!(status.masters[1].health, Health::Unhealthy);
    let mut document = document();
    document.etcd = EtcdStatus::Quorate { cluster_id: "cdf818194e3a8c32".into(), voters: 3, healthy: 2, may_lose: 0 };
    let units = vec![unit(Unit::Etcd.name(), UnitState::Inactive, 30)];
    let status = overlay(document, &Live { units, ..live() }, at(41));
    assert!(matches!(status.etcd, EtcdStatus::Unknown { .. }), "{:?}", status.etcd);
}

#[test]
fn a_service_that_was_started_since_is_an_event() {
    for (state, what) in [(UnitState::Active, "was started"), (UnitState::Changing, "is being started or stopped")] {
        let status = with_unit(Unit::Etcd.name(), &state, 30);
        assert_eq!(verdict(&status, at(41)), Verdict::Converging);
        assert_eq!(told(&status, at(41)), [format!("quorate-etcd.service {what}")]);
    }
    assert_eq!(verdict(&with_unit(TIMER, &UnitState::Active, 30), at(41)), Verdict::Fine, "it runs; that is all");
}

#[test]
fn a_disk_that_filled_since_is_seen_at_once() {
    let volume = Volume {
        fault: None,
        path: "/var/lib/quorate".into(),
        size_bytes: 9_000_000_000,
        available_bytes: 0,
        available_files: Some(9),
        mount: Some("/var".into()),
        usage: None,
    };
    let document = document();
    let m1 = document.masters[0].address.to_string();
    let vrrp = daemon_of_m2(machine::State::Backup, &m1, -60, 41);
    let network = links(Carrier::Present, &[own(&document)]);
    let status = overlay(
        document,
        &Live {
            vrrp,
            network,
            units: Vec::new(),
            storage: vec![volume],
            protection: Protection::default(),
            members: None,
        },
        at(41),
    );
    assert_eq!(told(&status, at(41)), ["the file system at '/var' is full"]);
}

#[test]
fn what_else_holds_the_vip_stays_a_finding_of_the_live_view() {
    let document = document();
    let m1 = document.masters[0].address.to_string();
    let ObservedState::Present(mut state) = daemon_of_m2(machine::State::Backup, &m1, -60, 41) else { return };
    state.foreign = vec![quorate_vrrp::state::Foreign {
        address: "10.20.0.100".parse().unwrap(),
        prefix: 24,
        link: "eth0".into(),
        last: at(0),
        removed: true,
    }];
    let network = links(Carrier::Present, &[own(&document)]);
    let status = overlay(document, &Live { vrrp: ObservedState::Present(state), network, ..live() }, at(41));
    let told = told(&status, at(41));
    assert!(told[0].contains("was configured by something else"), "{told:?}");
}

#[test]
fn in_a_storm_the_moment_is_no_event() {
    let document = document();
    let m2 = document.masters[1].address.to_string();
    let ObservedState::Present(mut state) = daemon_of_m2(machine::State::Active, &m2, 39, 41) else { return };
    state.routers[0].lately = Some(quorate_vrrp::state::Lately { transitions: 5065, within_s: 900 });
    // Active a moment ago, and the VIP is on no link any more.
    let network = links(Carrier::Present, &[own(&document)]);
    let status = overlay(document, &Live { vrrp: ObservedState::Present(state), network, ..live() }, at(41));
    let told = told(&status, at(41));
    assert_eq!(told, ["this host changed its VRRP state 5065 times within 15 min"]);
}

#[test]
fn what_guards_this_host_is_told_as_the_daemon_says_it_now() {
    use quorate_vrrp::firewall::Firewall;
    use quorate_vrrp::state::FirewallState;
    let guarded = |problem: Option<&str>, updated| {
        let ObservedState::Present(mut state) = daemon_of_m2(machine::State::Backup, "10.20.0.11", 0, updated) else {
            panic!("no state")
        };
        let problem = problem.map(str::to_owned);
        state.firewall = Some(FirewallState { rules: Firewall::default(), problem, restored: None });
        ObservedState::Present(state)
    };
    let table = [
        (daemon_of_m2(machine::State::Backup, "10.20.0.11", 0, 41), None),
        (guarded(None, 41), Some(true)),
        (guarded(Some("no nftables"), 41), Some(false)),
        // It stopped writing: what it said is not known any more.
        (guarded(None, 1), None),
    ];
    for (vrrp, expected) in table {
        let seen = overlay(document(), &Live { vrrp, ..live() }, at(42));
        assert_eq!(seen.protection.and_then(|protection| protection.firewall), expected);
    }
    let protection = Protection { secure_boot: Some(true), ..Protection::default() };
    let seen = overlay(document(), &Live { protection: protection.clone(), ..live() }, at(41));
    assert_eq!(seen.protection, Some(protection));
}

#[test]
fn a_vip_that_is_held_from_a_former_address_is_not_down() {
    let moving = Status { blocked: vec![Code::MembersDiffer.waiting("", "", "")], ..document() };
    let mut lacks_address = moving.clone();
    lacks_address.blocked[0].part = Part::Network;
    let table = [
        (moving, machine::State::Backup, false),
        (lacks_address, machine::State::Active, false),
        (document(), machine::State::Backup, true),
    ];
    for (status, role, down) in table {
        let seen = Live { vrrp: daemon_of_m2(role, "10.20.0.73", -5, 1), ..live() };
        assert_eq!(verdict(&overlay(status, &seen, at(1)), at(1)) == Verdict::Down, down, "{role:?}");
    }
}
