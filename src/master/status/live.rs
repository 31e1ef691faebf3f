//! Status of this very host, as it is now and not as the last run of reconcile saw it. Pure.
//!
//! The daemon's own document and the kernel's links cost nothing to read, and root can ask etcd's members. The rest
//! keeps the age of the document; when something happened here since, that is a finding, so that no old document is
//! ever called fine.

use super::compose::{counters, fence, role, strangers, transitions, with_failing};
use super::findings::fallen;
use super::hindrance::{LocalFault, link};
use super::protection::Protection;
use super::{EtcdStatus, Health, MemberRole, Status, Volume, VrrpRole, elapsed, members, room, storm, vote};
use crate::vip::link::Observed;
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::plan::{Hold, Part};
use quorate_etcd::cluster::sample::Sample;
use quorate_model::quorum;
use quorate_system::systemd::{TIMER, Unit, UnitSeen, UnitState};
use quorate_vrrp::state::{ObservedState, RouterState, State};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The daemon writes every two seconds: one that has written nothing for so long is gone or stuck.
const SILENT_AFTER_S: i64 = 10;

/// The facts that were read of this host at the moment of looking.
#[derive(Debug, Clone)]
pub struct Live {
    /// The document of the VRRP daemon.
    pub vrrp: ObservedState,
    /// The kernel's links.
    pub network: Observed,
    /// The units of [`UNITS`]; empty when systemd was not asked.
    pub units: Vec<UnitSeen>,
    /// The file systems that are written to; empty when they were not asked.
    pub storage: Vec<Volume>,
    /// The protection of this host against strangers, but for its firewall; nothing when that was not looked at.
    pub protection: Protection,
    /// The answers of etcd's members, or why this reader cannot ask them; none when that was not tried.
    pub members: Option<Result<Sample, String>>,
}

/// The units that are looked at.
pub const UNITS: [&str; 3] = [Unit::Vrrpd.name(), Unit::Etcd.name(), TIMER];

/// Something that happened on this host after the document was written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    /// The time when it happened, or when it was seen.
    pub at: Timestamp,
    /// The fact.
    pub what: String,
    /// The kind of hold: it ends with the next look of reconcile, or needs an act of an administrator.
    pub hold: Hold,
}

/// Returns `status` with what is local as it is `now`.
pub fn overlay(mut status: Status, live: &Live, now: Timestamp) -> Status {
    status.units.clone_from(&live.units);
    let protection = Protection { firewall: firewall(&live.vrrp, now), ..live.protection.clone() };
    status.protection = (protection != Protection::default()).then_some(protection);
    status.storage = room::renewed(std::mem::take(&mut status.storage), &live.storage);
    if !live.storage.is_empty() {
        status.storage_faults = super::StorageFault::of(&live.storage);
    }
    let Some(host) = status.host.clone() else { return status };
    let before = status.masters.iter().find(|master| master.name == host).map(|master| master.vrrp);
    let address = status.masters.iter().find(|master| master.name == host).map(|master| master.address);
    let stands = |unit: Unit| live.units.iter().any(|seen| seen.unit == unit.name() && fallen(&seen.state).is_some());
    let mut events: Vec<Event> = live.units.iter().filter_map(|seen| changed(seen, status.at)).collect();
    match heard(&live.vrrp, now) {
        // Its unit is a finding of its own, and what it wrote last is no news.
        _ if stands(Unit::Vrrpd) => silent(&mut status),
        Ok(state) => {
            let part = state.routers.first();
            events.extend(part.and_then(|part| moved(part, status.at)));
            daemon(&mut status, &live.vrrp, part);
        }
        Err(why) => {
            silent(&mut status);
            if before.is_some_and(|role| role != VrrpRole::Unknown) {
                events.push(Event { at: now, what: why, hold: Hold::Refused });
            }
        }
    }
    if let Some(sample) = &live.members {
        members::overlay(&mut status, sample, now);
    }
    if is_in_maintenance(&status) {
        active_by_notice(&mut status);
    }
    if stands(Unit::Etcd) {
        member_stopped(&mut status);
    }
    // In a storm the next moment shows something else: the storm itself is the event, and status names it.
    let stormy = storm::goes_on(&status, now);
    if stormy {
        events.clear();
    }
    let vip_link = status.vip.as_ref().and_then(|vip| vip.link.clone());
    let cause = address
        .filter(|_| status.hindrance.is_none())
        .and_then(|address| link(address, |link| Some(&link.name) == vip_link.as_ref(), &live.network));
    if let Some(cause) = cause {
        events.push(Event { at: now, what: cause.what.clone(), hold: Hold::Waiting });
        hinder(&mut status, cause);
    }
    events.extend(misplaced(&status, &live.network, now).filter(|_| !stormy));
    status.since = events.into_iter().max_by_key(|event| event.at);
    status
}

/// Returns the daemon's document, if it is alive.
fn heard(state: &ObservedState, now: Timestamp) -> Result<&State, String> {
    match state {
        ObservedState::Present(state) => match elapsed::seconds(state.updated, now) {
            ..=SILENT_AFTER_S => Ok(state),
            silent_s => Err(format!("the VRRP daemon has written nothing for {}", elapsed::words(silent_s))),
        },
        ObservedState::Absent => Err("the VRRP daemon does not run".into()),
        ObservedState::Unknown { why } => Err(format!("the VRRP daemon's state cannot be read: {why}")),
    }
}

/// Returns a service that was started after the document was written, or is on its way up or down since.
fn changed(seen: &UnitSeen, document: Timestamp) -> Option<Event> {
    let at = seen.since.filter(|since| *since > document && seen.unit != TIMER)?;
    let what = match seen.state {
        UnitState::Active => format!("{} was started", seen.unit),
        UnitState::Changing => format!("{} is being started or stopped", seen.unit),
        _ => return None,
    };
    Some(Event { at, what, hold: Hold::Waiting })
}

/// Returns the last change of this host's part, when the document is older.
fn moved(part: &RouterState, document: Timestamp) -> Option<Event> {
    let last = part.recent.last().filter(|moved| moved.at > document)?;
    let became = match role(last.to) {
        VrrpRole::Active => "this host became active",
        VrrpRole::Backup => "this host became backup",
        VrrpRole::Initialize | VrrpRole::Unknown => "this host left the virtual router",
    };
    Some(Event { at: last.at, what: became.into(), hold: Hold::Waiting })
}

fn daemon(status: &mut Status, state: &ObservedState, part: Option<&RouterState>) {
    let active: Option<IpAddr> = part.and_then(|part| part.active);
    let named = status.masters.iter().find(|master| Some(master.address) == active).map(|master| master.name.clone());
    let named = named.or(status.host.clone().filter(|_| part.is_some_and(|part| role(part.state) == VrrpRole::Active)));
    let names: Vec<_> = status.masters.iter().map(|master| &master.name).collect();
    let named = named.or_else(|| vote::holder(part?, &names).cloned());
    status.votes = vote::votes(state, &names);
    for master in &mut status.masters {
        master.vrrp = match part {
            Some(part) if Some(&master.name) == status.host.as_ref() => role(part.state),
            _ if Some(&master.name) == named.as_ref() => VrrpRole::Active,
            // It was, and what it has become since is not known from here.
            _ if master.vrrp == VrrpRole::Active => VrrpRole::Unknown,
            _ => master.vrrp,
        };
    }
    if let Some(vip) = &mut status.vip {
        vip.active = named;
        vip.transitions = part.map_or_else(Vec::new, transitions);
        vip.transitions_total = part.map(|part| part.transitions);
        vip.lately = part.and_then(|part| part.lately);
        vip.counters = counters(state);
    }
    status.probes = with_failing(status.probes.drain(..).map(|seen| seen.target).collect(), Some(state));
    status.warnings.retain(|warning| warning.part != Part::Vrrp);
    status.warnings.extend(fence(state).into_iter().chain(strangers(state)));
}

/// Returns whether the firewall is in force; none where the manifest has none, and where the daemon is silent.
fn firewall(vrrp: &ObservedState, now: Timestamp) -> Option<bool> {
    let firewall = heard(vrrp, now).ok()?.firewall.as_ref()?;
    Some(firewall.problem.is_none())
}

/// Nothing is known of what only the daemon knows.
fn silent(status: &mut Status) {
    // In maintenance the run had no daemon either, and took the others' roles from their notices.
    let was_heard = !is_in_maintenance(status);
    for master in &mut status.masters {
        if Some(&master.name) == status.host.as_ref() || (was_heard && master.vrrp == VrrpRole::Active) {
            master.vrrp = VrrpRole::Unknown;
        }
    }
    if let Some(vip) = &mut status.vip {
        (vip.active, vip.transitions_total, vip.lately, vip.counters) = (None, None, None, None);
    }
    status.votes.clear();
    for probe in &mut status.probes {
        (probe.health, probe.why) = (Health::Unknown, None);
    }
}

fn is_in_maintenance(status: &Status) -> bool {
    status.blocked.iter().any(|blocked| matches!(blocked.code, Code::InMaintenance | Code::NetworkTrial))
}

/// Names the one master that reports being active, for a host that hears no advertisements.
fn active_by_notice(status: &mut Status) {
    let mut claims = status.masters.iter().filter(|master| master.vrrp == VrrpRole::Active);
    if let (Some(vip), Some(only), None) = (&mut status.vip, claims.next(), claims.next()) {
        vip.active.get_or_insert_with(|| only.name.clone());
    }
}

/// The member of this host does not run: its vote is away, whatever the document says.
fn member_stopped(status: &mut Status) {
    let here = status.masters.iter_mut().find(|master| Some(&master.name) == status.host.as_ref());
    let Some(here) = here.filter(|here| here.health == Health::Healthy) else { return };
    (here.health, here.why) = (Health::Unhealthy, Some(format!("{} does not run", Unit::Etcd)));
    let votes = matches!(here.member, MemberRole::Leader | MemberRole::Voter);
    // Another member leads by now, or none.
    if here.member == MemberRole::Leader {
        here.member = MemberRole::Voter;
    }
    let EtcdStatus::Quorate { voters, healthy, may_lose, .. } = &mut status.etcd else { return };
    if votes {
        *healthy = healthy.saturating_sub(1);
        let needed = quorum::quorum(*voters);
        *may_lose = healthy.saturating_sub(needed);
        if *healthy < needed {
            let why = format!("{} does not run here, and its vote was needed at the last look", Unit::Etcd);
            status.etcd = EtcdStatus::Unknown { why };
        }
    }
}

/// The cause is here now: what the document says of the others cannot be asked any longer.
fn hinder(status: &mut Status, cause: LocalFault) {
    for master in &mut status.masters {
        (master.health, master.why) = (Health::Unknown, Some(cause.what.clone()));
    }
    if status.etcd != EtcdStatus::Unformed {
        status.etcd = EtcdStatus::Unknown { why: format!("{}: the members cannot be asked", cause.what) };
    }
    status.hindrance = Some(cause);
}

/// Returns the kernel and the daemon disagree on whether this host holds the VIP.
fn misplaced(status: &Status, network: &Observed, now: Timestamp) -> Option<Event> {
    let (Observed::Links(links), Some(vip), Some(host)) = (network, &status.vip, &status.host) else { return None };
    let here = status.masters.iter().find(|master| master.name == *host)?.vrrp;
    let on = |address: &IpAddr| links.iter().find(|link| link.addresses.iter().any(|net| net.addr() == *address));
    let what = match here {
        VrrpRole::Active => {
            let missing = vip.addresses.iter().find(|address| on(address).is_none())?;
            format!("the VIP {missing} is on no link, though this host is active")
        }
        VrrpRole::Unknown if status.blocked.iter().any(|it| it.code == Code::MigrationUnfinished) => {
            return None;
        }
        VrrpRole::Backup | VrrpRole::Initialize | VrrpRole::Unknown => {
            let (address, link) = vip.addresses.iter().find_map(|address| Some((address, on(address)?)))?;
            format!("the VIP {address} is on {}, though this host is not active", link.name)
        }
    };
    Some(Event { at: now, what, hold: Hold::Refused })
}

#[cfg(test)]
mod tests;
