//! The steps of the reconciler about the daemon: its configuration first, then the unit, then a reload if it runs an
//! older one.
//!
//! Whether the VIP is here is no question of the plan: a Backup is as converged as an Active. A daemon that cannot take
//! part (its link is down) is waited for, since nothing the reconciler does would help.

use super::{Action, Desired, Observed};
use quorate_base::code::Code;
use quorate_base::file::ObservedFile;
use quorate_base::plan::{Blocked, Part, Plan};
use quorate_system::systemd::plan::running;
use quorate_system::systemd::{Unit, UnitAction, UnitState, Verb};
use quorate_vrrp::machine;
use quorate_vrrp::state::{ObservedState, RouterState};

const PATH_PASSES: &str = "IP protocol 112 and UDP port 2383 reaching this host from the other masters";
const SUPERSEDED: &str = "another master serves an etcd cluster that has replaced the one of this master's data";
const REJOINED: &str = "this master getting the latest manifest, and joining that cluster";
const GIVEN_UP: &str = "that host giving the address up, or a generation with a free one; if it is a router with proxy ARP, \
                        one with 'detectConflicts: false' under 'vip'";

/// Returns the steps that bring the daemon to the desired configuration.
pub fn plan(desired: &Desired, observed: &Observed) -> Plan<Action> {
    let mut plan = Plan::default();
    let written = observed.config_file.is(&desired.config);
    if !written {
        let why = match &observed.config_file {
            ObservedFile::Absent => "no configuration is rendered yet".into(),
            ObservedFile::Present { .. } => "the rendered configuration differs".into(),
            ObservedFile::Unknown { why } => format!("the rendered configuration cannot be read: {why}"),
        };
        plan.step(Action::WriteConfig(desired.config.clone()), why);
    }
    plan.extend(running(Unit::Vrrpd, &observed.unit, Part::Vrrp, "the VIP needs its daemon").map(Action::Unit));
    if observed.unit != UnitState::Active {
        return plan;
    }
    match &observed.state {
        ObservedState::Present(state)
            if ![Some(state.config_digest), state.held_back].contains(&Some(desired.config.digest())) =>
        {
            let reload = UnitAction { unit: Unit::Vrrpd, verb: Verb::Reload };
            plan.step(Action::Unit(reload), "the daemon runs another configuration");
        }
        ObservedState::Present(state) => {
            state.routers.iter().filter_map(waiting).for_each(|blocked| plan.block(blocked));
            if state.routers.iter().any(|router| router.hears_successor) {
                plan.block(blocked(Code::VipSuperseded, SUPERSEDED, REJOINED));
            }
            for conflict in state.conflicts.iter().filter(|conflict| !conflict.held) {
                let (code, unblock) = if conflict.is_master {
                    (Code::VrrpPathBroken, PATH_PASSES)
                } else {
                    (Code::AddressConflict, GIVEN_UP)
                };
                plan.block(blocked(code, &conflict.to_string(), unblock));
            }
        }
        ObservedState::Absent => {
            plan.block(blocked(Code::VrrpStateUnknown, "quorate-vrrpd has not written its state yet", "its state file"))
        }
        ObservedState::Unknown { why } => {
            plan.block(blocked(
                Code::VrrpStateUnknown,
                &format!("the state of quorate-vrrpd cannot be read: {why}"),
                "a state document that can be read",
            ));
        }
    }
    plan
}

/// Returns a router that does not take part, and why.
fn waiting(router: &RouterState) -> Option<Blocked> {
    let silenced = router.obstacle == Some(machine::Obstacle::CannotSend);
    if router.state != machine::State::Initialize && !silenced {
        return None;
    }
    let (why, awaited) = match router.obstacle {
        Some(machine::Obstacle::LinkMissing) => ("there is no link", "a link of that name"),
        Some(machine::Obstacle::LinkDown) => ("there is no carrier on", "its carrier"),
        Some(machine::Obstacle::NoIpv4Source) => ("there is no IPv4 address on", "an address to advertise from"),
        Some(machine::Obstacle::NoIpv6Source) => {
            ("there is no usable link-local IPv6 address on", "a link-local address that passed duplicate detection")
        }
        Some(machine::Obstacle::NoSocket) => (
            "quorate-vrrpd cannot open a socket (its journal has the reason) on",
            "a socket; the daemon tries every second",
        ),
        Some(machine::Obstacle::CannotSend) => {
            ("the kernel refuses to send advertisements on", "an output policy that lets IP protocol 112 out")
        }
        Some(machine::Obstacle::SourceMissing) => (
            "this master's address from the manifest, which its peers expect, is missing on",
            "the address of this master in spec.masters",
        ),
        None => ("the daemon is only starting on", "its first check of the link"),
    };
    Some(blocked(Code::VrrpNotReady, &format!("{why} '{}'", router.link), awaited))
}

fn blocked(code: Code, why: &str, unblock: &str) -> Blocked {
    code.waiting("this master does not take the VIP over", why, unblock)
}

#[cfg(test)]
mod tests;
