//! The plan of the whole host: each subject's plan in the order in which one rests on the other.

use super::{Action, Desired, Observed, firewall};
use crate::vip;
use crate::vip::link;
use quorate_base::code::Code;
use quorate_base::file::ObservedFile;
use quorate_base::plan::{Blocked, Hold, Part, Plan, Step};
use quorate_etcd as etcd;
use quorate_etcd::CareStep;
use quorate_etcd::cluster::claim::Claimed;
use quorate_etcd::marker::{Marker, MarkerState};
use quorate_model::manifest::{EtcdPhase, Master, Transport};
use quorate_model::pki;
use quorate_model::reboot_lock::{Maintenance, Operation};
use quorate_system::systemd;
use quorate_system::systemd::{Unit, UnitAction, UnitState, Verb};
use quorate_vrrp::machine::State;
use quorate_vrrp::state::ObservedState;
use serde::{Deserialize, Serialize};

/// Returns what has to be done on this host, and what is not done, from one observation.
///
/// Network and VRRP never wait for etcd, nor etcd for them: the VIP must not depend on the cluster behind it. Only the
/// data of a given-up cluster keeps it away.
pub fn plan(desired: &Desired, observed: &Observed) -> Plan<Action> {
    let plan = super::api_server::add(by_the_manifest(desired, observed), desired, observed);
    let mut plan = super::beside::restrict(plan, desired, observed);
    if let Some(newest) = desired.manifest().stands_in_for {
        // The CAs that are installed are those of the newer generation.
        plan.steps.retain(|step| !matches!(step.action, Action::Pki(pki::Action::Trust { .. })));
        if plan.steps.iter().any(|step| matches!(&step.action, Action::Etcd(action) if changes_membership(action))) {
            plan.steps.retain(|step| step.action.part() != Part::Etcd);
            plan.block(Code::ManifestTooNew.refused(
                FROZEN,
                format!("this version of quorate cannot read generation {newest}, which this host accepted"),
                "run the version that accepted it, or deliver a later generation that this version reads",
            ));
        }
    }
    plan
}

/// Returns whether a step forms, joins, leaves or gives up a cluster.
pub(super) fn changes_membership(action: &etcd::Action) -> bool {
    use etcd::Action::{ArchiveData, FormCluster, Members, NoteFormers, Recovery, WriteMarker};
    matches!(
        action,
        Members(_) | Recovery(_) | FormCluster { .. } | NoteFormers { .. } | WriteMarker { .. } | ArchiveData { .. }
    )
}

fn by_the_manifest(desired: &Desired, observed: &Observed) -> Plan<Action> {
    if desired.is_leaving() {
        return leave(desired, observed);
    }
    let mut plan = Plan::default();
    plan.extend(vip(desired, observed));
    match &desired.kept {
        Some((kept, _)) => plan.extend(await_address(desired, observed, kept)),
        None => plan.extend(pki::plan::plan(&desired.pki(), &observed.pki).map(Action::Pki)),
    }
    if let (Some(desired), Some(seen)) = (desired.api(), &observed.api) {
        plan.extend(pki::hand_over::plan(&desired, &observed.pki.installed, seen).map(Action::Pki));
    }
    // What is installed decides, and nothing that was dropped: a refused file withholds nothing, nor does a renewal
    // that fails.
    if is_stopped_for_maintenance(observed) {
        plan.block(Code::EtcdInMaintenance.waiting(
            "etcd stays stopped",
            "it was stopped during maintenance",
            "'quorate maintenance end' on this host",
        ));
    } else if awaits_renumbering(desired, observed) {
        plan.block(Code::AddressChangePending.waiting(
            "etcd is not started",
            "the manifest recovers its cluster at new addresses",
            "this host having its new address",
        ));
    } else if pki::plan::usable(&desired.pki(), &observed.pki) {
        plan.extend(member(&desired.etcd(), &observed.etcd, VipRole::of(observed)).map(Action::Etcd));
    } else {
        plan.block(Code::EtcdNeedsCertificate.waiting(
            "etcd is not started",
            "this master's key and certificate are not in place",
            "this master's 'node.pem' being installed, see 'pki'",
        ));
    }
    plan
}

/// Returns whether etcd stays stopped until the address has changed. Masters that boot together would otherwise take writes
/// at their old addresses, and the one that is to recover could fall behind.
fn awaits_renumbering(desired: &Desired, observed: &Observed) -> bool {
    let is_given_up = |own: u64| matches!(&desired.manifest().etcd, EtcdPhase::Recovery(order) if order.lost == own);
    desired.kept.as_ref().is_some_and(|(_, own)| is_given_up(*own)) && observed.etcd.unit == UnitState::Inactive
}

/// Returns whether an administrator has this host in maintenance; a network trial or a renewal is none.
pub(super) fn is_in_maintenance(observed: &Observed) -> bool {
    observed.maintenance.as_ref().is_some_and(|maintenance| {
        maintenance.owner() != Operation::Network && !maintenance.owner().ends_with_process()
    })
}

/// Returns whether etcd has run in this boot and was stopped in maintenance. Its disk may be half moved.
pub(super) fn is_stopped_for_maintenance(observed: &Observed) -> bool {
    let etcd::Observed { files, places, unit, .. } = &observed.etcd;
    let has_run = matches!(files.get(&places.run.join("environment")), Some(ObservedFile::Present { .. }));
    let is_stopped =
        *unit == UnitState::Inactive || matches!(unit, UnitState::Failed { result, .. } if result == "timeout");
    is_in_maintenance(observed) && has_run && is_stopped
}

/// Keeps the certificate of a master whose new address does not exist here: that address may be mistyped.
fn await_address(desired: &Desired, observed: &Observed, kept: &Master) -> Plan<Action> {
    let wanted = desired.me().address;
    let why = format!("the manifest moves this master to {wanted}, which this host does not have");
    let mut plan = Plan::default();
    // Masters that keep their address now advertise to the new one only, so this one would become a second Active.
    let stays = |master: &Master| {
        let mut listed = observed.etcd.view.iter().flat_map(|view| &view.members);
        listed.any(|listed| listed.name == master.name.as_str() && listed.peer_urls == [etcd::peer_url(master.address)])
    };
    let is_missing = link::plan::carrier(&desired.network(), &observed.network).is_err();
    if is_missing
        && desired.manifest().vrrp.transport == Transport::Unicast
        && desired.manifest().voters.iter().any(stays)
    {
        plan = systemd::plan::stopped(Unit::Vrrpd, &observed.vrrp.unit, Part::Vrrp, &why)
            .map(|action| Action::Vrrp(vip::Action::Unit(action)));
    }
    plan.block(Code::AddressChangePending.waiting(
        &format!("this master keeps its certificate and its etcd member at {}", kept.address),
        why,
        format!("this host having {wanted}, or a generation that corrects the address"),
    ));
    plan
}

/// Returns what has to be done about the etcd member of this host, which may hold the VIP.
pub fn member(desired: &etcd::Desired, seen: &etcd::Observed, role: VipRole) -> Plan<etcd::Action> {
    let mut plan = etcd::plan::plan(desired, seen);
    // The arbiter may be the only member that reaches both servers; under either of them, the other would be stranded.
    if role.sees_broken_path || !role.is_backup {
        plan.steps.retain(|step| !matches!(step.action, etcd::Action::Care(CareStep::HandBack { .. })));
    }
    if let Some(why) = seen.view.as_ref().and_then(|view| view.unreadable.as_ref())
        && plan.steps.iter().any(|step| changes_membership(&step.action))
    {
        let unblock = "run the version of quorate that wrote it; if it is damaged, restore its value from a backup";
        return Plan { steps: Vec::new(), blocked: vec![Code::RecordUnreadable.refused(FROZEN, why, unblock)] };
    }
    vip_first(plan, done_before(seen).as_deref(), role)
}

/// Lets the VIP leave before this master's member goes for a moment: the API server beside it answers nothing then, and
/// its probe takes seconds to notice. The claim in the same plan says that every other master is well. The step is
/// of etcd's part, so that a claim that is not granted moves no VIP; the next look starts the daemon again.
///
/// It moves once for a defragmentation of all: its holder waits for the followers `before` it. A Backup leaves the
/// election for a restart too: a stopping member passes its probe for seconds, so that master could win the VIP.
fn vip_first(mut plan: Plan<etcd::Action>, before: Option<&str>, role: VipRole) -> Plan<etcd::Action> {
    let claims = |step: &Step<etcd::Action>| matches!(step.action, etcd::Action::Care(CareStep::Take { .. }));
    // A full member restarts without a claim, beside a quorum that has room.
    let is_full = plan.steps.iter().any(|it| matches!(it.action, etcd::Action::Care(CareStep::ClearNoSpace { .. })));
    let goes = |step: &Step<etcd::Action>| super::api_server::interrupts(&step.action);
    let defragments = plan.steps.iter().any(|step| step.action == etcd::Action::Care(CareStep::Defragment));
    if let Some(before) = before.filter(|_| role.holds_vip && defragments) {
        return Plan {
            steps: Vec::new(),
            blocked: vec![Code::DefragmentPending.waiting(
                "the database of etcd is not defragmented",
                "this master holds the VIP, and followers without it are defragmented first",
                format!("{before} being done"),
            )],
        };
    }
    if let Some(at) = plan.steps.iter().position(goes)
        && (role.holds_vip || (role.is_backup && !defragments))
        && (is_full || plan.steps[..at].iter().any(claims))
    {
        let action = etcd::Action::Unit(UnitAction { unit: Unit::Vrrpd, verb: Verb::Stop });
        plan.steps.insert(at, Step { action, why: if role.holds_vip { VIP_FIRST } else { VIP_KEPT_AWAY }.to_owned() });
    }
    plan
}

const FROZEN: &str = "the membership of etcd is not changed";
const VIP_FIRST: &str = "the next step silences the API server here: the VIP goes to another master first";
const VIP_KEPT_AWAY: &str = "the next step silences the API server here: this master must not take the VIP meanwhile";

/// Returns a follower that is to be defragmented before a master that holds the VIP; none once this master has begun.
/// The leader is none: it waits for every other one.
fn done_before(seen: &etcd::Observed) -> Option<String> {
    let (etcd::Local::Answers(status), Some(view)) = (&seen.local, &seen.view) else { return None };
    let own = view.member(status.member)?;
    let is_other = |id: u64| id != own.id && id != view.leader;
    let begun = matches!(&view.claimed, Claimed::By(claim) if claim.holder.as_str() == own.name);
    let other = view.members.iter().find(|listed| is_other(listed.id) && seen.fragmented.contains(&listed.id));
    other.filter(|_| !begun).map(|listed| listed.name.clone())
}

/// This host's part in the election of the VIP, as its daemon says. The default is none.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VipRole {
    holds_vip: bool,
    /// Absent in the recorded decisions of earlier releases.
    #[serde(default)]
    is_backup: bool,
    /// True if two running masters do not hear each other.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    sees_broken_path: bool,
}

impl VipRole {
    pub(super) fn of(observed: &Observed) -> Self {
        let router = match &observed.vrrp.state {
            ObservedState::Present(state) => state.routers.first(),
            ObservedState::Absent | ObservedState::Unknown { .. } => None,
        };
        let state = router.map(|router| router.state);
        let sees_broken_path =
            router.and_then(|router| router.vote.as_ref()).is_some_and(|vote| !vote.unheard.is_empty());
        Self { holds_vip: state == Some(State::Active), is_backup: state == Some(State::Backup), sees_broken_path }
    }
}

/// Returns a host that the manifest no longer names gives the VIP up at once, and its membership once the others can
/// spare it.
fn leave(desired: &Desired, observed: &Observed) -> Plan<Action> {
    let why = format!("generation {} does not name this master", desired.manifest().generation);
    let mut plan = systemd::plan::stopped(Unit::Vrrpd, &observed.vrrp.unit, Part::Vrrp, &why)
        .map(|action| Action::Vrrp(vip::Action::Unit(action)));
    // The VIP leaves before, in the same plan.
    plan.extend(member(&desired.etcd(), &observed.etcd, VipRole::default()).map(Action::Etcd));
    plan
}

/// In maintenance the VIP stays away, over any number of boots.
fn kept_away(observed: &Observed, maintenance: &Maintenance) -> Plan<Action> {
    let why = maintenance.to_string();
    let mut plan = systemd::plan::stopped(Unit::Vrrpd, &observed.vrrp.unit, Part::Vrrp, &why)
        .map(|action| Action::Vrrp(vip::Action::Unit(action)));
    let (code, until) = match maintenance.owner() {
        Operation::Network => (Code::NetworkTrial, "the end of that trial"),
        Operation::KubernetesRenewal => (Code::InMaintenance, "the end of the renewal"),
        Operation::KubernetesService => (Code::InMaintenance, "the restart of the API server"),
        Operation::KubernetesConfiguration => (Code::InMaintenance, "the end of the change to the control plane"),
        Operation::KubernetesUpgrade => (Code::InMaintenance, quorate_model::reboot_lock::proof::UPGRADE_ENDS),
        Operation::Migration => (Code::InMaintenance, "'quorate migrate' on this host"),
        _ => (Code::InMaintenance, "'quorate maintenance end' on this host"),
    };
    plan.block(code.waiting("this master does not take the VIP over", why, until));
    plan
}

/// Returns those of `spec.routers` whose link can carry them, and the obstacles of the others.
fn further_routers(desired: &Desired, observed: &Observed) -> (Vec<quorate_vrrp::config::Router>, Vec<Blocked>) {
    let (mut routers, mut obstacles) = (Vec::new(), Vec::new());
    for router in &desired.manifest().routers {
        let (label, vips) = (router.vip.interface.clone(), router.vip.addresses.clone());
        match link::plan::carrier(&link::Desired { label, vips, ..desired.network() }, &observed.network) {
            Ok(link) => routers.push(vip::derive::further(desired.manifest(), desired.me(), &link.name, router)),
            Err(blocked) => obstacles.extend(blocked.into_iter().map(|blocked| Blocked {
                what: format!("virtual router {}: {}", router.vrrp.router_id, blocked.what),
                unblock: match blocked.hold {
                    Hold::Refused => "correct its 'vip' in 'spec.routers'".into(),
                    Hold::Waiting => blocked.unblock,
                },
                ..blocked
            })),
        }
    }
    (routers, obstacles)
}

/// Decides the virtual router, which rests on the link that was found for it.
fn vip(desired: &Desired, observed: &Observed) -> Plan<Action> {
    if let Some(maintenance) = &observed.maintenance {
        return kept_away(observed, maintenance);
    }
    // The API server here may still pass its probe, and would answer from the given-up cluster's data.
    if let Some(blocked) = etcd::recovery::current::obstacle(&desired.etcd(), &observed.etcd) {
        let mut plan = systemd::plan::stopped(Unit::Vrrpd, &observed.vrrp.unit, Part::Vrrp, &blocked.why)
            .map(|action| Action::Vrrp(vip::Action::Unit(action)));
        plan.block(Blocked { part: Part::Vrrp, what: "this master does not take the VIP".into(), ..blocked });
        return plan;
    }
    match link::plan::carrier(&desired.network(), &observed.network) {
        Ok(link) => {
            let (firewall, held) = firewall::firewall(desired, observed);
            let not_in_force = |config| firewall::not_in_force(firewall.as_ref(), &config, &observed.vrrp.state);
            let (further, obstacles) = further_routers(desired, observed);
            let wanted = desired.vrrp(&link.name, firewall.clone(), further, served_cluster(&observed.etcd));
            let mut plan = vip::plan::plan(&wanted, &observed.vrrp).map(Action::Vrrp);
            plan.blocked.extend(held.or_else(|| not_in_force(wanted.config.digest())));
            plan.blocked.extend(obstacles);
            // The daemon does it, since the VIP has one writer.
            let elsewhere = link::plan::configured_elsewhere(&desired.network(), &observed.network);
            if let (Some(step), [(link, net), ..]) = (plan.steps.last_mut(), elsewhere.as_slice()) {
                step.why.push_str(&format!("; it takes the VIP {net}, configured by something else, off '{link}'"));
            }
            plan
        }
        // What runs stays: the daemon itself gives the VIP up when its link goes, and takes it back when it returns.
        Err(blocked) if !blocked.iter().all(|it| matches!(it.code, Code::VipOutsideSubnet | Code::VipReserved)) => {
            Plan { steps: Vec::new(), blocked }
        }
        Err(blocked) => Plan { blocked, ..without_refused_vips(desired, observed).map(Action::Vrrp) },
    }
}

/// Keeps the daemon running although a VIP is refused: with its last configuration, or after a boot with the other VIPs.
fn without_refused_vips(desired: &Desired, observed: &Observed) -> Plan<vip::Action> {
    if desired.kept.is_some() {
        return Plan::default();
    }
    if observed.vrrp.config_file != ObservedFile::Absent {
        let why = "the VIPs of its last configuration need it";
        return systemd::plan::running(Unit::Vrrpd, &observed.vrrp.unit, Part::Vrrp, why).map(vip::Action::Unit);
    }
    let carrier = |vips| link::plan::carrier(&link::Desired { vips, ..desired.network() }, &observed.network);
    let mut usable = desired.manifest().clone();
    usable.vip.addresses.retain(|vip| carrier(vec![*vip]).is_ok());
    let (Ok(link), false) = (carrier(Vec::new()), usable.vip.addresses.is_empty()) else { return Plan::default() };
    let (firewall, further) = (firewall::firewall(desired, observed).0, further_routers(desired, observed).0);
    let wanted = desired.vrrp_of(&usable, &link.name, firewall, further, served_cluster(&observed.etcd));
    vip::plan::plan(&wanted, &observed.vrrp)
}

/// Returns the etcd cluster of this master's data. During a recovery, only the running member knows its id.
fn served_cluster(seen: &etcd::Observed) -> Option<u64> {
    match (&seen.held, &seen.local) {
        (MarkerState::Marker(Marker::Recovering { .. }), etcd::Local::Answers(status)) => Some(status.cluster),
        _ => seen.data_cluster(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_etcd::cluster::claim::{Claim, Work};

    #[tokio::test]
    async fn a_refused_second_vip_does_not_keep_the_daemon_stopped() {
        use crate::reconcile::host::Host as _;
        use crate::reconcile::sim;
        let (mut host, desired) =
            (sim::SimHost::new(), sim::desired(&[("10.20.0.100", "10.20.0.100, \"fd00:20::100\"")]));
        for case in ["after a boot", "after a trial"] {
            host.vrrpd = UnitState::Inactive;
            let plan = vip(&desired, &host.observe(&desired).await);
            for Step { action, .. } in &plan.steps {
                if let Action::Vrrp(vip::Action::WriteConfig(file)) = action {
                    assert!(!String::from_utf8_lossy(&file.content).contains("fd00"));
                }
                host.effect(&desired, action);
            }
            assert_eq!((&host.vrrpd, plan.blocked[0].code), (&UnitState::Active, Code::VipOutsideSubnet), "{case}");
        }
    }

    #[test]
    fn the_vip_leaves_before_the_member_does_and_only_with_the_claim() {
        let unit = |unit, verb| etcd::Action::Unit(UnitAction { unit, verb });
        let claim = Claim { holder: "m1".parse().unwrap(), work: Work::Defragment };
        let take = etcd::Action::Care(CareStep::Take { claim: claim.clone() });
        let give = etcd::Action::Care(CareStep::Give { claim });
        let defragment = etcd::Action::Care(CareStep::Defragment);
        let (stop, start) = (unit(Unit::Etcd, Verb::Stop), unit(Unit::Etcd, Verb::Start));
        let vip = unit(Unit::Vrrpd, Verb::Stop);
        let clear = etcd::Action::Care(CareStep::ClearNoSpace { member: 1, through: "m2".parse().unwrap() });
        // The steps on the member, and those of the master that holds the VIP.
        let table = [
            (vec![&take, &defragment], vec![&take, &vip, &defragment]),
            (vec![&take, &stop, &start], vec![&take, &vip, &stop, &start]),
            (vec![&stop, &clear, &start], vec![&vip, &stop, &clear, &start]),
            // A leader hands leadership on first, and goes after another look.
            (vec![&take], vec![&take]),
            (vec![&give], vec![&give]),
            // No other master is known to be well: the probe decides.
            (vec![&stop, &start], vec![&stop, &start]),
            (vec![&start], vec![&start]),
        ];
        let plan = |steps: &[&etcd::Action]| {
            let mut plan = Plan::default();
            steps.iter().for_each(|action| plan.step((*action).clone(), ""));
            plan
        };
        let actions = |plan: Plan<etcd::Action>| plan.steps.into_iter().map(|step| step.action).collect::<Vec<_>>();
        let holder = VipRole { holds_vip: true, is_backup: false, ..VipRole::default() };
        let backup = VipRole { holds_vip: false, is_backup: true, ..VipRole::default() };
        for (steps, with_vip) in table {
            let as_backup = if steps.contains(&&stop) { &with_vip } else { &steps };
            assert_eq!(actions(vip_first(plan(&steps), Some("m2"), backup)), actions(plan(as_backup)), "{steps:?}");
            assert_eq!(actions(vip_first(plan(&steps), None, holder)), actions(plan(&with_vip)), "{steps:?}");
            for before in [None, Some("m2")] {
                let without = vip_first(plan(&steps), before, VipRole::default());
                assert_eq!(actions(without), actions(plan(&steps)), "no VIP here: {steps:?}");
            }
        }
        let waits = vip_first(plan(&[&take, &defragment]), Some("m2"), holder);
        assert!(waits.steps.is_empty() && waits.blocked[0].unblock == "m2 being done", "{waits:?}");
        let restarts = vip_first(plan(&[&take, &stop, &start]), Some("m2"), holder);
        assert_eq!(restarts.steps.len(), 4, "a restart has no such order: {restarts:?}");
    }
}
