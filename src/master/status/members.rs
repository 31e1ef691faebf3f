//! Puts what etcd's members answer now in place of what the last reconcile run saw. Pure.

use super::compose::{faults, line, shown};
use super::{Asked, Certificate, EtcdStatus, MasterStatus, Status};
use jiff::Timestamp;
use quorate_base::ident::NodeName;
use quorate_etcd::cluster::condition::MemberReport;
use quorate_etcd::cluster::sample::Sample;
use quorate_etcd::marker::{Marker, MarkerState};
use quorate_etcd::survey::summary::{MemberSummary, Quorum, Summary};
use quorate_etcd::{Role, peer_url};
use quorate_model::quorum;
use std::net::IpAddr;

/// Returns the name and address of every master.
pub fn targets(status: &Status) -> Vec<(NodeName, IpAddr)> {
    status.masters.iter().map(|master| (master.name.clone(), master.address)).collect()
}

/// Returns the etcd cluster whose members count: the one that the last run read, or else the one in the marker.
pub fn cluster(status: &Status, marker: &MarkerState) -> Option<u64> {
    match (&status.etcd, marker) {
        (EtcdStatus::Quorate { cluster_id, .. }, _) => u64::from_str_radix(cluster_id, 16).ok(),
        (_, MarkerState::Marker(Marker::Formed { etcd, .. } | Marker::Joining { etcd, .. })) => Some(*etcd),
        _ => None,
    }
}

/// Returns whether the last run knew a cluster that this host can ask. If not, the document says why.
pub fn can_be_asked(status: &Status, now: Timestamp) -> bool {
    let has_expired = status.certificates.iter().any(|it| it.certificate == Certificate::Node && it.not_after < now);
    status.host.is_some()
        && matches!(status.etcd, EtcdStatus::Quorate { .. } | EtcdStatus::NoQuorum { .. })
        && !has_expired
}

/// Shows the members as they answered, or notes why they are shown as in the document.
pub(super) fn overlay(status: &mut Status, sample: &Result<Sample, String>, now: Timestamp) {
    let summary = match sample.as_ref().map_err(String::clone).and_then(|sample| summary(status, sample)) {
        Ok(summary) => summary,
        Err(why) => return status.asked = Some(Asked::No { why }),
    };
    let active = status.vip.as_ref().and_then(|vip| vip.active.as_ref());
    for master in &mut status.masters {
        let new = line((&master.name, master.address, master.role), false, active, None, Some(&summary), None);
        let vrrp = if Some(&master.name) == status.host.as_ref() { master.vrrp } else { new.vrrp };
        *master = MasterStatus { vrrp, generation: new.generation.or(master.generation), ..new };
    }
    (status.faults, status.fence) = (faults(&summary), summary.fence);
    status.etcd = match (summary.quorum, &status.etcd) {
        (Quorum::Held, _) => shown(&summary, Quorum::Held, None),
        (_, EtcdStatus::Quorate { voters, cluster_id, .. }) => {
            let answering = summary.members.iter().filter(|member| member.role == Some(Role::Voter)).count();
            if answering < quorum::quorum(*voters) {
                shown(&Summary { cluster: Some(cluster_id.clone()), ..summary }, Quorum::Lost, None)
            } else {
                // One second is too short to tell an election or a slow disk from a lost quorum.
                let why = "most voters answer, but none has read with quorum; they may be electing a leader".into();
                EtcdStatus::Unknown { why }
            }
        }
        (_, before) => before.clone(),
    };
    status.asked = Some(Asked::Yes { at: now });
}

/// Returns the sample in the form that a run gives, or why it does not cover the cluster.
fn summary(status: &Status, sample: &Sample) -> Result<Summary, String> {
    let view = sample.view.as_ref();
    let listed = view.map_or(&[][..], |view| &view.members);
    let entry = |master: &MasterStatus| listed.iter().find(|entry| entry.peer_urls.contains(&peer_url(master.address)));
    if status.masters.iter().filter_map(entry).count() < listed.len() {
        return Err("etcd has a member that is not in the manifest".into());
    }
    let unasked: Result<MemberReport, String> = Err("it was not asked".into());
    let member = |master: &MasterStatus| {
        let answer = sample.answers.get(&master.name).unwrap_or(&unasked);
        MemberSummary::judged(master.name.to_string(), view, entry(master), answer)
    };
    Ok(Summary {
        cluster: view.map(|view| format!("{:016x}", view.cluster)),
        quorum: if view.is_some() { Quorum::Held } else { Quorum::Unknown },
        members: status.masters.iter().map(member).collect(),
        advice: Vec::new(),
        alarms: None,
        fence: view.and_then(|view| view.fence),
        measured: None,
        turn: None,
        released: None,
        notices: sample.notices.clone(),
        api_servers: Default::default(),
    })
}

#[cfg(test)]
mod tests;
