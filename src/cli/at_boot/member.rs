//! Checks that etcd starts in an image that a rollout has booted. A rollout reboots only a master whose member works.

use crate::status::room::{Room, room};
use crate::status::{EtcdStatus, Status};
use crate::systemd::bus::Bus;
use crate::systemd::{Unit, UnitSeen, UnitState};
use anyhow::{Result, ensure};
use std::time::Duration;

/// A member that is active from one look to the next has started.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Two minutes, after the run at boot has waited for the member too.
const LOOKS: usize = 24;

/// The course of etcd's unit between two looks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Course {
    Runs,
    /// It was not started, or its process has not found a leader.
    Waits,
    /// It changed, so it starts or restarts.
    Unsteady,
    Failed,
}

fn course(earlier: &UnitSeen, later: &UnitSeen) -> Course {
    match later.state {
        UnitState::Failed { .. } | UnitState::Missing => Course::Failed,
        _ if earlier != later => Course::Unsteady,
        UnitState::Active => Course::Runs,
        UnitState::Inactive | UnitState::Changing | UnitState::Unknown { .. } => Course::Waits,
    }
}

/// Returns whether the image is to blame. The old one would not start with a full disk or without a quorum either.
fn blames_image(course: Course, etcd: &EtcdStatus, is_full: bool) -> bool {
    match course {
        Course::Runs => false,
        Course::Waits => !is_full && !matches!(etcd, EtcdStatus::NoQuorum { .. }),
        Course::Unsteady | Course::Failed => !is_full,
    }
}

/// Watches the member after the run that ended with `status`.
pub(in crate::cli) async fn check(status: &Status) -> Result<()> {
    let bus = Bus::connect().await?;
    let (mut earlier, mut worst) = (bus.look(Unit::Etcd.name()).await, Course::Waits);
    for _ in 0..LOOKS {
        tokio::time::sleep(LOOK_EVERY).await;
        let later = bus.look(Unit::Etcd.name()).await;
        match course(&earlier, &later) {
            Course::Waits => {}
            other => worst = other,
        }
        if matches!(worst, Course::Runs | Course::Failed) {
            break;
        }
        earlier = later;
    }
    let is_full = status.storage.iter().any(|volume| room(volume) == Room::Full);
    ensure!(
        !blames_image(worst, &status.etcd, is_full),
        "etcd does not start, although it ran before the rollout; see 'journalctl -u quorate-etcd'"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_does_not_run_blames_the_image_unless_the_disk_or_the_peers_explain_it() {
        let seen = |state: &UnitState, since| UnitSeen {
            unit: String::new(),
            state: state.clone(),
            since: jiff::Timestamp::from_second(since).ok(),
        };
        let quorate = EtcdStatus::Quorate { cluster_id: String::new(), voters: 3, healthy: 2, may_lose: 0 };
        let (unknown, lost) = (EtcdStatus::Unknown { why: String::new() }, EtcdStatus::NoQuorum { why: String::new() });
        for (state, restarted_at, expected) in [
            (UnitState::Active, 0, [false; 3]),
            (UnitState::Active, 3, [true; 3]),
            (UnitState::Changing, 3, [true; 3]),
            (UnitState::Failed { result: "exit-code".into(), status: Some(1) }, 0, [true; 3]),
            (UnitState::Changing, 0, [true, true, false]),
            (UnitState::Inactive, 0, [true, true, false]),
        ] {
            let course = course(&seen(&state, 0), &seen(&state, restarted_at));
            assert_eq!(
                [&quorate, &unknown, &lost].map(|etcd| blames_image(course, etcd, false)),
                expected,
                "{state:?}"
            );
            assert!(!blames_image(course, &quorate, true));
        }
    }
}
