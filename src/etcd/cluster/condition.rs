//! The health of a member: it answers as itself, follows the leader, has the same list, raised no alarm, and has
//! applied every committed entry. Pure.
//!
//! The one judge of a member: the plan counts by it, and status, metrics and page show it.

use super::alarm::Alarm;
use super::list::Listed;
use super::{Condition, MemberList};
use crate::LocalStatus;
use std::collections::BTreeSet;

/// A member's report about itself and, if it votes, about the others.
#[derive(Debug, Clone)]
pub struct MemberReport {
    /// Its own status.
    pub status: LocalStatus,
    /// The member list as it has it; a learner serves none.
    pub members: Option<Vec<Listed>>,
    /// The result of a linearizable read at its endpoint.
    pub read: Read,
}

/// The result of a linearizable read at one member. etcd answers it only once that member has applied the leader's
/// commit index. Heartbeats prove less: they reach a member that receives no entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Read {
    /// A learner, or a member without a leader, serves none.
    NotAsked,
    /// The member is up to date.
    Current,
    /// It is up to date, but its master has reported that its files are gone.
    FilesGone,
    /// It did not catch up before the deadline.
    Behind,
    /// The read failed with this error.
    Failed(String),
}

impl MemberReport {
    /// Returns whether the member is up to date and has its files, as far as it could be asked.
    pub fn is_current(&self) -> bool {
        self.by_its_read() == Condition::Healthy
    }

    fn by_its_read(&self) -> Condition {
        match &self.read {
            Read::NotAsked | Read::Current => Condition::Healthy,
            Read::FilesGone => unhealthy("its data files were deleted while it ran"),
            Read::Behind => unhealthy(&format!(
                "it lags behind the leader at entry {}; the likely cause is a link that drops large packets (compare \
                 the MTU of the masters and their switch ports) or a stalled disk",
                self.status.applied
            )),
            Read::Failed(why) => unhealthy(why),
        }
    }
}

pub(crate) fn unhealthy(why: &str) -> Condition {
    Condition::Unhealthy { why: why.to_owned() }
}

/// Returns how a member is, from what it said or why it said nothing. `place` is its entry in the list that was read
/// with quorum; without one, a member that knows a leader and raised no alarm is healthy.
pub(crate) fn judge(place: Option<(&MemberList, &Listed)>, answer: &Result<MemberReport, String>) -> Condition {
    let Some((view, listed)) = place else { return judge_alone(answer) };
    let seat = |listed: &Listed| (listed.id, listed.role, listed.peer_urls.clone());
    let seats = |members: &[Listed]| members.iter().map(seat).collect::<BTreeSet<_>>();
    match answer.as_ref().map(|answer| (&answer.status, &answer.members)) {
        Err(why) => unhealthy(why),
        Ok((status, _)) if (status.cluster, status.member) != (view.cluster, listed.id) => {
            unhealthy("another member answers in its place")
        }
        Ok((status, _)) if status.leader != Some(view.leader) => unhealthy("it follows no leader, or another one"),
        Ok((status, _)) if is_alarmed(status) => unhealthy(&status.alarms.join(", ")),
        // A member that was removed and is there again, or a voter that is a learner again (fault 18); and for a moment
        // one that has not applied the last change.
        Ok((_, Some(members))) if seats(members) != seats(&view.members) => unhealthy("its member list differs"),
        Ok(_) => answer.as_ref().map_or_else(|why| unhealthy(why), MemberReport::by_its_read),
    }
}

fn judge_alone(answer: &Result<MemberReport, String>) -> Condition {
    match answer.as_ref().map(|answer| &answer.status) {
        Err(why) => unhealthy(why),
        Ok(status) if status.leader.is_none() => unhealthy("it knows no leader"),
        Ok(status) if is_alarmed(status) => unhealthy(&status.alarms.join(", ")),
        Ok(_) => Condition::Healthy,
    }
}

/// Returns whether one of its own alarms is raised; only its own make it unhealthy.
fn is_alarmed(status: &LocalStatus) -> bool {
    status.alarms.iter().any(|alarm| [0, status.member].contains(&Alarm::read(alarm).member))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Role;

    fn listed(id: u64, role: Role) -> Listed {
        let peer_urls = vec![format!("https://10.0.0.{id}:2380")];
        Listed { id, name: format!("m{id}"), peer_urls, client_urls: Vec::new(), role }
    }

    #[test]
    fn fault_18_a_member_whose_list_has_a_zombie_or_a_reverted_learner_is_not_healthy() {
        let members = vec![listed(1, Role::Voter), listed(2, Role::Voter)];
        let view = MemberList { cluster: 1, ..crate::plan::tests::view(members.clone()).unwrap() };
        let status = LocalStatus {
            cluster: 1,
            member: 2,
            version: "3.5.30".into(),
            role: Role::Voter,
            leader: Some(1),
            term: 1,
            applied: 9,
            database_bytes: 0,
            in_use_bytes: 0,
            alarms: Vec::new(),
        };
        let judged = |members: Option<Vec<Listed>>| {
            judge(
                Some((&view, &listed(2, Role::Voter))),
                &Ok(MemberReport { status: status.clone(), members, read: Read::Current }),
            )
        };
        for (read, says) in
            [(Read::Behind, "MTU"), (Read::FilesGone, "deleted"), (Read::Failed("reset".into()), "reset")]
        {
            let answer = Ok(MemberReport { status: status.clone(), members: Some(members.clone()), read });
            let found = judge(Some((&view, &members[1])), &answer);
            assert!(matches!(&found, Condition::Unhealthy { why } if why.contains(says)), "{found:?}");
        }
        assert_eq!(judged(Some(members.clone())), Condition::Healthy);
        assert_eq!(judged(None), Condition::Healthy, "a learner shows no list");
        let zombie = [members.clone(), vec![listed(3, Role::Voter)]].concat();
        let reverted = vec![listed(1, Role::Voter), listed(2, Role::Learner)];
        for list in [zombie, reverted, vec![listed(1, Role::Voter)]] {
            assert!(matches!(judged(Some(list)), Condition::Unhealthy { .. }));
        }
        let renamed = vec![listed(1, Role::Voter), Listed { name: "new".into(), ..listed(2, Role::Voter) }];
        assert_eq!(judged(Some(renamed)), Condition::Healthy, "names are compared where it counts whose it is");
    }
}
