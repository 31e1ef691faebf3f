use super::*;
use quorate_base::file::{Owner, RenderedFile};
use quorate_base::ident::{Digest, Vrid};
use quorate_vrrp::config::Fence;
use quorate_vrrp::counters::Counted;
use quorate_vrrp::machine::{Obstacle, State as MachineState};
use quorate_vrrp::state::State;

fn desired() -> Desired {
    let content = b"{}".to_vec();
    Desired {
        config: RenderedFile { path: "/run/quorate/vrrpd.json".into(), mode: 0o644, owner: Owner::Root, content },
    }
}

fn written() -> ObservedFile {
    ObservedFile::Present { digest: desired().config.digest(), mode: 0o644 }
}

fn running_with(digest: Digest, state: MachineState, obstacle: Option<Obstacle>) -> ObservedState {
    let router = RouterState {
        vote: None,
        etcd_stranded: false,
        hears_successor: false,
        vrid: Vrid::try_from(51).unwrap(),
        link: "eth0".into(),
        state,
        since: jiff::Timestamp::UNIX_EPOCH,
        why: None,
        obstacle,
        priority: 254,
        active: None,
        transitions: 0,
        recent: Vec::new(),
        lately: None,
        addresses: Vec::new(),
        counters: Counted::default(),
    };
    ObservedState::Present(Box::new(State {
        config_digest: digest,
        updated: jiff::Timestamp::UNIX_EPOCH,
        fence: Fence::Lease,
        fence_problem: None,
        firewall: None,
        fence_restored: None,
        foreign: Vec::new(),
        fence_refreshes: 0,
        unhealthy_routers: Vec::new(),
        conflicts: Vec::new(),
        held_back: None,
        unhealthy: Vec::new(),
        routers: vec![router],
        unassigned: Counted::default(),
    }))
}

#[test]
fn each_observation_leads_to_its_steps_or_says_why_not() {
    let current = desired().config.digest();
    let old = Digest::of(b"old");
    let active = running_with(current, MachineState::Active, None);
    let table: [(ObservedFile, UnitState, ObservedState, &[&str], &str); 9] = [
        (
            ObservedFile::Absent,
            UnitState::Inactive,
            ObservedState::Absent,
            &["write /run/quorate/vrrpd.json", "start quorate-vrrpd.service"],
            "",
        ),
        (written(), UnitState::Inactive, ObservedState::Absent, &["start quorate-vrrpd.service"], ""),
        (written(), UnitState::Active, active, &[], ""),
        (written(), UnitState::Active, running_with(current, MachineState::Backup, None), &[], ""),
        (
            ObservedFile::Present { digest: old, mode: 0o644 },
            UnitState::Active,
            running_with(old, MachineState::Backup, None),
            &["write /run/quorate/vrrpd.json", "reload quorate-vrrpd.service"],
            "",
        ),
        (
            written(),
            UnitState::Active,
            running_with(current, MachineState::Initialize, Some(Obstacle::LinkDown)),
            &[],
            "there is no carrier on 'eth0'",
        ),
        (
            written(),
            UnitState::Active,
            running_with(current, MachineState::Backup, Some(Obstacle::CannotSend)),
            &[],
            "the kernel refuses to send advertisements on 'eth0'",
        ),
        (written(), UnitState::Active, ObservedState::Absent, &[], "quorate-vrrpd has not written its state yet"),
        (
            written(),
            UnitState::Active,
            ObservedState::Unknown { why: "torn".into() },
            &[],
            "the state of quorate-vrrpd cannot be read: torn",
        ),
    ];
    for (config_file, unit, state, steps, why) in table {
        let observed = Observed { config_file, unit, state };
        let plan = plan(&desired(), &observed);
        let found: Vec<String> = plan.steps.iter().map(|step| step.action.to_string()).collect();
        assert_eq!(found, steps, "{observed:?}");
        assert_eq!(plan.blocked.first().map_or("", |blocked| blocked.why.as_str()), why, "{observed:?}");
    }
}

#[test]
fn a_master_that_hears_a_later_incarnation_says_so_once() {
    let mut state = running_with(desired().config.digest(), MachineState::Backup, None);
    let ObservedState::Present(present) = &mut state else { panic!() };
    present.routers = vec![RouterState { hears_successor: true, ..present.routers[0].clone() }; 2];
    let plan = plan(&desired(), &Observed { config_file: written(), unit: UnitState::Active, state });
    assert_eq!(plan.blocked.iter().map(|blocked| blocked.code).collect::<Vec<_>>(), [Code::VipSuperseded]);
}
