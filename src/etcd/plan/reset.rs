//! The conditions under which an administrator may archive this master's data or reset its bootstrap.

use super::plan;
use crate::cluster::alarm::{Alarm, Kind};
use crate::cluster::{Evidence, evidence};
use crate::marker::{Marker, MarkerState};
use crate::{DataDirectory, Desired, Local, Observed};
use quorate_base::code::Code;
use quorate_model::manifest::EtcdPhase;
use quorate_system::systemd::UnitState;

/// The refusals whose remedy offers `quorate etcd archive`.
const ENDED_BY_ARCHIVING: [Code; 4] =
    [Code::MarkerUnreadable, Code::HighWaterUnreadable, Code::DataNotOwn, Code::DataOfOtherCluster];

/// Allows archiving where the plan names it as a remedy, so that the command cannot cost a working vote.
///
/// # Errors
/// The reason for the refusal.
pub fn may_archive(desired: &Desired, seen: &Observed) -> Result<(), String> {
    if matches!(seen.held, MarkerState::Unknown { .. }) && (seen.view.is_none() || seen.unit == UnitState::Active) {
        return Err("the data may still be needed; when all other masters are healthy, run 'systemctl stop \
                    quorate-etcd' here and repeat this command"
            .into());
    }
    let is_corrupt = matches!(&seen.local, Local::Answers(status)
        if status.alarms.iter().any(|text| Alarm::read(text) == Alarm { member: status.member, kind: Kind::Corrupt }));
    if is_corrupt || plan(desired, seen).blocked.iter().any(|blocked| ENDED_BY_ARCHIVING.contains(&blocked.code)) {
        return Ok(());
    }
    Err("this master's etcd data needs no archiving; 'quorate status' shows what to do".into())
}

/// Allows a reset unless the cluster is sealed, or this master holds or sees one that has formed.
///
/// # Errors
/// The reason for the refusal, and its remedy.
pub fn may_reset(desired: &Desired, seen: &Observed) -> Result<(), String> {
    if desired.phase != EtcdPhase::Genesis {
        return Err("the cluster is sealed and is never bootstrapped again; see 'quorate help recovery'".into());
    }
    let cluster = match (&seen.data, &seen.held, evidence(seen.view.as_ref(), &seen.peers)) {
        (DataDirectory::Unknown { why }, ..) => return Err(why.clone()),
        (DataDirectory::HasWal, MarkerState::Marker(Marker::Formed { etcd, .. }), _) => *etcd,
        (.., Evidence::Quorum(view)) => view.cluster,
        (.., Evidence::NoQuorum { cluster }) => cluster,
        _ => return Ok(()),
    };
    Err(format!(
        "etcd cluster {cluster:016x} has formed; seal it ('quorate apply --key KEY') and change one master per generation, or see \
         'quorate help recovery' if it has lost its quorum"
    ))
}
